//! Deletes the audio of call recordings and voicemails when their retention period ends.

use std::collections::BTreeSet;
use std::time::Duration;

use engine::AppState;
use engine::actors::sink::{Sink, Subscription};
use engine::query::{self, FileState};
use engine::service::records::{Batch, Collection, KeyRange};
use futures::future::BoxFuture;
use protocol::access::Identity;
use routing::ids::{FileId, Millis, TenantId};
use runtime::clock::now_ms;
use runtime::problem::Problem;

/// The files to delete, by hour. One record per file would exhaust a busy tenant's records within a year.
const EXPIRING: Collection<BTreeSet<FileId>> = Collection::new("voice.expiring_audio");
const HOUR_MS: u64 = 3_600_000;
const POLL_INTERVAL: Duration = Duration::from_secs(60);

fn key(hour: u64) -> String {
    format!("{hour:010}")
}

/// Schedules the deletion of `file` for the first full hour that is at least `days` after `from_ms`.
pub(crate) async fn schedule(
    state: &AppState,
    tenant: TenantId,
    file: FileId,
    from_ms: Millis,
    days: u32,
) -> Result<(), Problem> {
    let key = key(from_ms.div_ceil(HOUR_MS) + 24 * u64::from(days));
    let add = |files: Option<BTreeSet<FileId>>| Ok(files.into_iter().flatten().chain([file]).collect());
    state.records(tenant).update(EXPIRING, &key, add).await.map(drop)
}

/// Deletes the files that are due at `at_ms`. A file under a legal hold is checked again a day later.
///
/// # Errors
/// Returns the first failure after trying all files. Those that could not be deleted stay due.
pub(crate) async fn delete_due(state: &AppState, tenant: TenantId, at_ms: Millis) -> Result<(), Problem> {
    let (records, identity) = (state.records(tenant), Identity::operator(tenant, "audio retention"));
    let end = key(at_ms / HOUR_MS + 1);
    let (mut due, mut result) = (KeyRange::between("", end.clone()), Ok(()));
    while let Some(hour) = records.list(EXPIRING, due, 1).await?.pop() {
        // Keys have a fixed length, so a suffix sorts between this hour and the next.
        due = KeyRange::between(format!("{}0", hour.key), end.clone());
        let mut failed = BTreeSet::new();
        for &file in &hour.value {
            let Some(FileState::Whole(head)) = state.query(tenant, query::File(file)).await? else {
                continue;
            };
            match files::routes::delete_file(state, &identity, &head).await {
                Ok(()) => runtime::metrics::voice::event("audio_expired"),
                Err(problem) if problem.code == "legal_hold" => schedule(state, tenant, file, at_ms, 1).await?,
                Err(problem) => {
                    tracing::warn!(%tenant, %file, "failed to delete expired audio: {}", problem.detail);
                    failed.insert(file);
                    result = result.and(Err(problem));
                }
            }
        }
        if !failed.is_empty() {
            let done = &hour.value - &failed;
            if !done.is_empty() {
                let remove = |files: Option<BTreeSet<FileId>>| Ok(&files.unwrap_or_default() - &done);
                records.update(EXPIRING, &hour.key, remove).await?;
            }
            continue;
        }
        let mut batch = Batch::default();
        batch
            .expect(EXPIRING, &hour.key, hour.version)
            .delete(EXPIRING, &hour.key);
        records.commit(batch).await?;
    }
    result
}

/// Deletes a tenant's expired audio on its leader.
pub(crate) struct AudioRetentionSink(pub AppState);

impl Sink for AudioRetentionSink {
    fn kind(&self) -> &'static str {
        "audio_retention"
    }

    fn collection(&self) -> Option<&'static str> {
        Some(EXPIRING.name())
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            while !subscription.is_stopping() {
                let deleted = delete_due(&self.0, subscription.tenant, now_ms()).await;
                deleted.map_err(|problem| anyhow::anyhow!(problem.detail))?;
                subscription.sleep(POLL_INTERVAL).await;
            }
            Ok(())
        })
    }
}
