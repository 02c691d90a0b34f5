//! Removes erased data from the log and from older snapshots on disk.
//!
//! Each replica does this independently, including one that was offline. Twice per [`Config::erasure_deadline`], it takes a snapshot, purges
//! the log up to it, starts a new log file and removes all other snapshots. Data written after a purge is removed by the next one.
//!
//! [`Config::erasure_deadline`]: crate::config::Config::erasure_deadline

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::limits::SNAPSHOT_NICE;
use crate::shard::Replica;
use crate::shards::Inner;
use crate::state_machine::ShardId;

/// The interval between checks for replicas that are due for compaction, which is also the retry delay.
const PAUSE: Duration = Duration::from_secs(1);

/// The time of a replica's next compaction, and the log index that its last compaction covered.
struct CompactionState {
    next: Instant,
    up_to: u64,
}

pub(crate) async fn watch(inner: Arc<Inner>, within: Duration) {
    let mut all: BTreeMap<ShardId, CompactionState> = BTreeMap::new();
    loop {
        tokio::time::sleep(PAUSE.min(within / 4)).await;
        for replica in inner.replicas() {
            // Compact soon after startup, because the data may be old and the node may restart often.
            let cleaned = all.entry(replica.shard).or_insert_with(|| CompactionState {
                next: Instant::now() + within / 8,
                up_to: 0,
            });
            let applied = replica.mark.borrow().index;
            if Instant::now() < cleaned.next || applied == cleaned.up_to {
                continue;
            }
            match replica.clean(&inner, applied).await {
                Ok(()) => {
                    *cleaned = CompactionState {
                        next: Instant::now() + within / 2,
                        up_to: applied,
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
    async fn clean(&self, inner: &Inner, applied: u64) -> Result<(), String> {
        self.fresh_snapshot(applied).await?;
        let purged = self.raft.trigger().purge_log(applied).await;
        purged.map_err(|error| error.to_string())?;
        let (log, snapshots) = (self.log.clone(), self.links.snapshots.clone());
        let clean = move || {
            let stopped = || std::io::Error::other("the replica has stopped");
            log.upgrade().ok_or_else(stopped)?.begin_file()?;
            snapshots.keep_newest()
        };
        let cleaned = inner.blocking.run_in_background("cleaning", SNAPSHOT_NICE, clean).await;
        cleaned.and_then(|done| done).map_err(|error| error.to_string())
    }
}
