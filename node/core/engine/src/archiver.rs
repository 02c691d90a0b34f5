//! The workers that move closed conversations from the row store to the archive and keep the archive in order.
//!
//! ```text
//!   leader:        local rows   ──► segment ──► bucket, or a majority of the voters ──► UpdateArchive
//!   each replica:  object in the catalog ──► fetch it if needed ──► remove the rows that it covers
//!                  object not in the catalog ──► grace period ──► delete it
//! ```
//!
//! One invariant makes this safe: a block in a segment with log index `i` reflects every row of its conversation that
//! was written at or before `i`. The workers store no progress. Each compares the rows, the catalog and the store, so
//! any step can be interrupted, and a former leader can overlap with its successor.
//!
//! A segment has one encrypted block per conversation (`docs/developers/archive-format.md`). It has one tenant,
//! retention rule and start day, so retention deletes whole objects. A replica removes its rows only once it has the
//! object, so it always has one or the other. The key tree tells which ranges of IDs have lost keys, so the search for
//! erased data reads only those segments (`Keys::erased_between`).

mod cleaner;
mod fetcher;
mod reports;
mod rewrite;
mod rows;
mod scrubber;
mod sealer;
mod segment;
pub(crate) mod survey;

use std::time::Duration;

use runtime::config::NodeConfig;

use crate::engine::Engine;

/// The interval at which the workers look for changes.
const TICK: Duration = Duration::from_secs(1);
/// The delay before failed or postponed work is repeated.
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// The erasure deadline that paces rewrites if the setting disables it. Retention must still free space.
const DEFAULT_ERASURE_DEADLINE: Duration = Duration::from_secs(86_400);

#[derive(Clone, Copy)]
struct Settings {
    seal_after_ms: u64,
    seal_bytes: u64,
    /// The interval between searches for erased data, which leaves most of the erasure deadline for removing it.
    erasure_interval: Duration,
    scrub_interval: Option<Duration>,
}

impl Settings {
    /// Returns the delay of the first periodic pass. It is short, because a node may restart or lose leadership often.
    fn first_pass(&self) -> Duration {
        self.erasure_interval.min(Duration::from_secs(60))
    }
}

/// Starts the workers, which run until the node stops.
pub fn start(engine: &Engine, config: &NodeConfig) {
    let unless_zero = |seconds: u64| (seconds > 0).then(|| Duration::from_secs(seconds));
    let deadline = unless_zero(config.cluster.erasure_deadline_s).unwrap_or(DEFAULT_ERASURE_DEADLINE);
    let settings = Settings {
        seal_after_ms: config.archive.seal_after_s * 1000,
        seal_bytes: config.archive.seal_bytes,
        erasure_interval: deadline / 4,
        scrub_interval: unless_zero(config.archive.scrub_interval_s),
    };
    let workers = engine.workers();
    workers.spawn_with("archive_sealer", engine.clone(), move |engine| {
        sealer::run(engine, settings)
    });
    workers.spawn_with("archive_reports", engine.clone(), reports::run);
    workers.spawn_with("archive_fetcher", engine.clone(), fetcher::run);
    workers.spawn_with("archive_rows", engine.clone(), move |engine| {
        rows::run(engine, settings)
    });
    workers.spawn_with("archive_cleaner", engine.clone(), move |engine| {
        cleaner::run(engine, settings)
    });
    workers.spawn_with("archive_scrubber", engine.clone(), move |engine| {
        scrubber::run(engine, settings)
    });
}

fn report_failure(step: &'static str, tenant: routing::ids::TenantId, error: &dyn std::fmt::Display) {
    runtime::metrics::archive::failed(step);
    tracing::warn!(step, %tenant, %error, "a background operation on the archive failed; will retry");
}
