//! Purges a replica's log after snapshots, and starts a snapshot when the log has grown by many bytes.
//!
//! openraft's own purge policy is disabled, because it cannot keep entries for a replica that is receiving a snapshot.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::config::Config;
use crate::raft::followers::{Followers, Replication};
use crate::raft::log_growth::LogGrowth;
use crate::raft::{LogId, Raft};
use crate::storage::LogEngine;
use crate::ticks::next_tick;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The smallest number of entries that is worth a purge.
const PURGE_MIN_ENTRIES: u64 = 64;
/// The largest number of entries in one purge. Log files are deleted on the thread that syncs the log, so deleting many
/// at once would delay commits.
const PURGE_MAX_ENTRIES: u64 = 1_024;
/// The pause between the steps of a large purge.
const PURGE_PAUSE: Duration = Duration::from_millis(20);

/// The settings that determine the length of a log.
#[derive(Clone, Copy)]
pub(crate) struct RetentionPolicy {
    snapshot_entries: u64,
    snapshot_log_bytes: u64,
    retained_entries: u64,
    archive_hold_bytes: Option<u64>,
}

impl RetentionPolicy {
    pub(crate) fn of(config: &Config) -> Self {
        Self {
            snapshot_entries: config.snapshot_entries,
            snapshot_log_bytes: config.snapshot_log_bytes,
            retained_entries: config.retained_log_entries,
            archive_hold_bytes: config.log_archive_hold_bytes,
        }
    }

    /// Returns the index up to which a replica that has just opened may treat its log as archived.
    pub(crate) fn initially_archived(self) -> u64 {
        self.archive_hold_bytes.map_or(u64::MAX, |_| 0)
    }

    /// Returns the highest index to purge, given the indexes of the two newest snapshots. The log reaches back to the
    /// previous snapshot, which is the fallback if the newest one is corrupt.
    fn purge_up_to(self, previous: u64, newest: u64) -> u64 {
        let previous = previous.max(newest.saturating_sub(self.snapshot_entries));
        previous.saturating_sub(self.retained_entries)
    }
}

/// The task that limits the length of one replica's log.
pub(crate) struct LogRetention {
    pub(crate) policy: RetentionPolicy,
    pub(crate) raft: Raft,
    pub(crate) log: Weak<dyn LogEngine>,
    pub(crate) growth: Arc<LogGrowth>,
    pub(crate) followers: Followers,
    /// The highest index that the log archive no longer needs.
    pub(crate) archived: watch::Receiver<u64>,
    /// The free space on the data directory's disk, in bytes.
    pub(crate) free_bytes: Arc<AtomicU64>,
}

impl LogRetention {
    /// Runs until the Raft instance stops.
    pub(crate) async fn run(self) {
        let (mut previous, mut newest, mut requested) = (0, 0, 0);
        let mut next_check = next_tick(CHECK_INTERVAL);
        loop {
            if timeout_at(next_check, self.growth.built.notified()).await.is_ok() {
                // openraft learns of the snapshot a moment later.
                let built = self.growth.built_index.load(Ordering::Relaxed);
                let wait = self.raft.wait(Some(CHECK_INTERVAL));
                let _ = wait
                    .metrics(|now| index(now.snapshot) >= built, "the new snapshot")
                    .await;
            }
            let (snapshot, purged) = {
                let metrics = self.raft.metrics();
                let metrics = metrics.borrow_watched();
                (index(metrics.snapshot), index(metrics.purged))
            };
            if snapshot > newest {
                (previous, newest) = (newest, snapshot);
            }
            let wanted = self.policy.purge_up_to(previous, newest);
            let wanted = self.held_after().map_or(wanted, |held| held.min(wanted));
            let wanted = self.held_for_archive().map_or(wanted, |held| held.min(wanted));
            let wanted = self.held_for_standby().map_or(wanted, |held| held.min(wanted));
            let done = purged.max(requested);
            next_check = next_tick(CHECK_INTERVAL);
            if wanted >= done + PURGE_MIN_ENTRIES {
                requested = wanted.min(done + PURGE_MAX_ENTRIES);
                if self.raft.trigger().purge_log(requested).await.is_err() {
                    return;
                }
                if requested < wanted {
                    next_check = Instant::now() + PURGE_PAUSE;
                }
            }
            let is_due = self.growth.bytes.load(Ordering::Relaxed) >= self.policy.snapshot_log_bytes;
            if is_due && self.raft.trigger().snapshot().await.is_err() {
                return;
            }
        }
    }

    /// Returns the highest index that the log archive allows to be purged, unless the log is too large to wait for it.
    fn held_for_archive(&self) -> Option<u64> {
        // All shards hold their logs during an outage of the archive, so each gets only a part of the free space.
        let limit = self.policy.archive_hold_bytes?;
        let limit = limit.min(self.free_bytes.load(Ordering::Relaxed) / 8);
        (self.log.upgrade()?.bytes() <= limit).then(|| *self.archived.borrow())
    }

    /// Returns the highest index that standby replicas allow to be purged, unless the log is too large to wait for them.
    fn held_for_standby(&self) -> Option<u64> {
        let held = (*self.followers.standby_hold.lock())?;
        (self.log.upgrade()?.bytes() <= self.free_bytes.load(Ordering::Relaxed) / 8).then_some(held)
    }

    /// Returns the highest index that replicas that are catching up allow to be purged, if there are any.
    fn held_after(&self) -> Option<u64> {
        self.followers.update(&Replication::of(&self.raft));
        let held = self.followers.held_after()?;
        // A held log may take half of the space that is left for it, so that it never fills the disk.
        if self.log.upgrade()?.bytes() > self.free_bytes.load(Ordering::Relaxed) {
            self.followers.abandon_holds("disk_space");
            return None;
        }
        Some(held)
    }
}

fn index(id: Option<LogId>) -> u64 {
    id.map_or(0, |id| id.index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_reaches_back_to_the_previous_snapshot() {
        let policy = RetentionPolicy {
            snapshot_entries: 1_000,
            snapshot_log_bytes: u64::MAX,
            retained_entries: 100,
            archive_hold_bytes: None,
        };
        assert_eq!(policy.purge_up_to(0, 1_000), 0);
        assert_eq!(policy.purge_up_to(0, 5_000), 3_900, "the previous snapshot is unknown");
        assert_eq!(
            policy.purge_up_to(4_800, 5_000),
            4_700,
            "large entries caused an early snapshot"
        );
    }
}
