//! Removes erased data from the log and from older snapshots on disk.
//!
//! Each replica does this independently, including one that was offline. Twice per [`Config::erasure_deadline`], it starts a new log file,
//! takes a snapshot, purges the log up to it and removes all other snapshots. Data written after a purge is removed by the next one.
//! A leader that holds its log for another replica postpones this for as long as the deadline allows.
//! The purge waits for the log archive in the same way.
//!
//! A log with entries from before the storage key is compacted at once.
//!
//! [`Config::erasure_deadline`]: crate::config::Config::erasure_deadline

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::limits::SNAPSHOT_NICE;
use crate::shard::Replica;
use crate::shards::Inner;
use crate::state_machine::ShardId;

/// The interval between checks for replicas that are due for compaction, which is also the retry delay.
const PAUSE: Duration = Duration::from_secs(1);
/// How long to wait for the entries of the closed log file to be applied.
const APPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// The time of a replica's next compaction, and the log index that its last compaction covered.
struct CompactionState {
    next: Instant,
    /// Until when the next compaction can wait for a replica that is catching up, or `None` if erased data from before
    /// the last compaction may remain.
    latest: Option<Instant>,
    up_to: u64,
    /// Whether the log's files may have entries from before the storage key.
    awaits_encryption: bool,
}

pub(crate) async fn watch(inner: Arc<Inner>, within: Duration) {
    let mut all: BTreeMap<ShardId, CompactionState> = BTreeMap::new();
    loop {
        crate::ticks::sleep_to_tick(PAUSE.min(within / 4)).await;
        for replica in inner.replicas() {
            let now = Instant::now();
            // The last eighth of the deadline is left for the compaction itself.
            let latest = now + within / 8 * 7;
            // Compact soon after startup, because the data may be old and the node may restart often.
            let cleaned = all.entry(replica.shard).or_insert_with(|| CompactionState {
                next: now + within / 8,
                latest: None,
                up_to: 0,
                awaits_encryption: replica.log.upgrade().is_some_and(|log| log.awaits_encryption()),
            });
            if replica.mark.borrow().index == cleaned.up_to {
                // Nothing has been erased since the last compaction.
                cleaned.latest = cleaned.latest.and(Some(latest));
                continue;
            }
            let is_held = replica.links.followers.held_after().is_some();
            let is_due = now >= cleaned.next || cleaned.awaits_encryption;
            if !is_due || (is_held && cleaned.latest.is_some_and(|latest| now < latest)) {
                continue;
            }
            let purge_by = cleaned.latest.unwrap_or(now).max(now + within / 16);
            match replica.clean(&inner, purge_by).await {
                Ok((up_to, is_complete)) => {
                    *cleaned = CompactionState {
                        next: Instant::now() + within / 2,
                        latest: is_complete.then_some(latest),
                        up_to,
                        awaits_encryption: cleaned.awaits_encryption && !is_complete,
                    }
                }
                Err(why) => {
                    tracing::warn!(shard = %replica.shard, why, "log compaction failed; will retry");
                }
            }
        }
    }
}

impl Replica {
    /// Compacts the log. Returns the index up to which it was purged, and whether that covers all older log files.
    /// Entries that are not archived yet are purged once they are, or at `purge_by`.
    async fn clean(&self, inner: &Inner, purge_by: Instant) -> Result<(u64, bool), String> {
        let (log, snapshots) = (self.log.clone(), self.links.snapshots.clone());
        let begin_file = move || {
            let log = log
                .upgrade()
                .ok_or_else(|| io::Error::other("the replica has stopped"))?;
            log.begin_file()?;
            io::Result::Ok(log.state()?.last.map_or(0, |last| last.index))
        };
        let last = in_background(inner, begin_file).await?;
        let is_complete = self.wait_applied(last, Instant::now() + APPLY_TIMEOUT).await;
        let applied = self.mark.borrow().index;
        self.fresh_snapshot(applied).await?;
        if self.links.followers.held_after().is_some_and(|held| held < applied) {
            self.links.followers.abandon_holds("erasure");
        }
        if *self.archived.borrow() >= applied {
            let purged = self.raft.trigger().purge_log(applied).await;
            purged.map_err(|error| error.to_string())?;
        } else {
            self.purge_when_archived(inner, applied, purge_by);
        }
        in_background(inner, move || snapshots.keep_newest()).await?;
        let discarded = self.inbound.snapshots.discard_up_to(applied).await;
        discarded.map_err(|error| error.to_string())?;
        Ok((applied, is_complete))
    }

    fn purge_when_archived(&self, inner: &Inner, index: u64, deadline: Instant) {
        let (raft, mut archived, stop) = (self.raft.clone(), self.archived.subscribe(), inner.stop.clone());
        inner.tasks.spawn(async move {
            let is_archived = async { archived.wait_for(|archived| *archived >= index).await.is_ok() };
            let waited = tokio::time::timeout_at(deadline, is_archived);
            if stop.run_until_cancelled(waited).await.is_some() {
                // This fails only if the replica has stopped.
                let _ = raft.trigger().purge_log(index).await;
            }
        });
    }
}

async fn in_background<T: Send + 'static>(
    inner: &Inner,
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, String> {
    let done = inner.blocking.run_in_background("cleaning", SNAPSHOT_NICE, work).await;
    done.and_then(|done| done).map_err(|error| error.to_string())
}
