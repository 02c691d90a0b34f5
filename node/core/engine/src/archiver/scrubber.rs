//! The worker that verifies every object against its checksum, so that damage is found while another copy exists.

use std::time::{Duration, Instant};

use super::fetcher::{is_responsible, report, verify_or_repair};
use super::{RETRY_DELAY, Settings, report_failure};
use crate::engine::Engine;

/// The longest wait for the first scrub, because a node may restart more often than the interval.
const FIRST_DELAY: Duration = Duration::from_secs(3600);
/// The rate of a periodic scrub, in bytes per millisecond (20 MB/s).
const BYTES_PER_MS: u64 = 20_000;
const NEVER: Duration = Duration::from_secs(365 * 86_400);

/// Runs until the future is dropped.
pub(super) async fn run(engine: Engine, settings: Settings) {
    let job = engine.archive().scrubbing();
    let mut pause = settings
        .scrub_interval
        .map_or(NEVER, |interval| interval.min(FIRST_DELAY));
    loop {
        let request = job.next_request(pause).await;
        let started = Instant::now();
        scrub(&engine, request.is_some()).await;
        report(&engine);
        if let Some(request) = request {
            job.finish(request, ());
        }
        let interval = settings.scrub_interval.unwrap_or(NEVER);
        pause = interval.saturating_sub(started.elapsed()).max(RETRY_DELAY);
    }
}

/// Verifies all objects. A periodic scrub is paced, and gives way to one that an operator requests.
async fn scrub(engine: &Engine, is_requested: bool) {
    for tenant in engine.local_tenants() {
        if !is_responsible(engine, &tenant) {
            continue;
        }
        for object in tenant.catalog.iter() {
            if let Err(error) = verify_or_repair(engine, &tenant, object).await {
                report_failure("scrub", tenant.id, &error);
                // The fetcher verifies it as soon as it can, and the status shows it as pending until then.
                engine.archive().inventory().mark_suspect(tenant.id, object.id);
            }
            if !is_requested {
                if engine.archive().scrubbing().is_requested() {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(object.bytes / BYTES_PER_MS)).await;
            }
        }
    }
}
