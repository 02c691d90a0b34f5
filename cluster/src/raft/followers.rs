//! The leader's record of the replicas that are catching up: their progress, and the log entries that they need.
//!
//! A replica that receives the snapshot at index S needs the log after S. openraft would purge it during a long
//! transfer and then start another, so the log is held until the replica has caught up or stops making progress.
//!
//! A voter that is still copying the shard's history is listed while a membership change waits for it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::Raft;
use crate::limits::{CATCH_UP_STALL_TIMEOUT, CAUGHT_UP_ENTRIES};
use crate::state_machine::ShardId;
use crate::status::{CatchUpPhase, CatchUpProgress};
use crate::transport::NodeId;

/// How long a voter stays listed after it has reported that it is incomplete.
const REPORT_LIFETIME: Duration = Duration::from_secs(10);

/// The state of log replication on a leader. It is empty on other replicas.
#[derive(Default)]
pub(crate) struct Replication {
    last_index: u64,
    /// The last log index that each member is known to have.
    matched: BTreeMap<NodeId, u64>,
    learners: BTreeSet<NodeId>,
}

impl Replication {
    pub(crate) fn of(raft: &Raft) -> Self {
        let metrics = raft.metrics();
        let metrics = metrics.borrow_watched();
        let Some(replication) = &metrics.replication else {
            return Self::default();
        };
        let voters: BTreeSet<u64> = metrics.membership_config.voter_ids().collect();
        let learners = replication.keys().filter(|node| !voters.contains(*node));
        let matched = replication.iter();
        Self {
            last_index: metrics.last_log_index.unwrap_or(0),
            matched: matched
                .filter_map(|(&node, &id)| Some((NodeId(node), id?.index)))
                .collect(),
            learners: learners.copied().map(NodeId).collect(),
        }
    }

    fn lag(&self, node: NodeId) -> u64 {
        let matched = self.matched.get(&node).copied();
        self.last_index.saturating_sub(matched.unwrap_or(0))
    }

    /// Returns whether `node` has nearly all of the log.
    pub(crate) fn is_caught_up(&self, node: NodeId) -> bool {
        self.matched.contains_key(&node) && self.lag(node) <= CAUGHT_UP_ENTRIES
    }
}

#[derive(Default)]
struct Follower {
    /// The number and phase of the running transfer.
    transfer: Option<(u64, CatchUpPhase)>,
    /// The index of the snapshot after which the log is held, and when the hold began.
    hold: Option<(u64, Instant)>,
    sent_bytes: u64,
    /// Whether the replica is copying the rows that it lacks after a transfer.
    is_copying_rows: bool,
    matched: Option<u64>,
    applied: u64,
    /// What the replica still has to fetch outside Raft, or `None` while it is applying the log.
    missing_bytes: Option<u64>,
    /// When the replica last reported that it is incomplete, unless it has since reported otherwise.
    incomplete_at: Option<Instant>,
    /// When the replica last made progress.
    advanced: Option<Instant>,
}

/// The replicas of one shard that are catching up. Clones share the same record.
#[derive(Clone)]
pub(crate) struct Followers {
    shard: ShardId,
    all: Arc<Mutex<BTreeMap<NodeId, Follower>>>,
    /// The highest index that no standby replica needs, if the log is retained for one.
    pub(crate) standby_hold: Arc<Mutex<Option<u64>>>,
}

impl Followers {
    pub(crate) fn new(shard: ShardId) -> Self {
        Self {
            shard,
            all: Arc::default(),
            standby_hold: Arc::default(),
        }
    }

    /// Records that `node` has started to receive the snapshot at `index`, and holds the log after that index.
    pub(crate) fn begin_transfer(&self, node: NodeId, number: u64, index: u64) -> Sending {
        let mut all = self.all.lock();
        let follower = all.entry(node).or_default();
        follower.transfer = Some((number, CatchUpPhase::Rows));
        follower.hold = Some((index, follower.hold.map_or_else(Instant::now, |(_, since)| since)));
        Sending {
            followers: self.clone(),
            node,
            number,
        }
    }

    /// Records a member's applied index and the bytes that it still has to fetch outside Raft.
    pub(crate) fn record_report(&self, node: NodeId, applied: u64, missing_bytes: Option<u64>) {
        let mut all = self.all.lock();
        let follower = all.entry(node).or_default();
        let has_advanced = match missing_bytes {
            Some(now) => follower.missing_bytes.is_some_and(|before| now < before),
            None => applied > follower.applied,
        };
        if has_advanced {
            follower.advanced = Some(Instant::now());
        }
        (follower.applied, follower.missing_bytes) = (applied, missing_bytes);
        if let Some(bytes) = missing_bytes {
            follower.incomplete_at = (bytes > 0).then(Instant::now);
        }
    }

    /// Records that `node` was sent a page of the rows that it lacks after a transfer.
    pub(crate) fn record_rows(&self, node: NodeId, bytes: u64, is_last: bool) {
        let mut all = self.all.lock();
        let follower = all.entry(node).or_default();
        follower.sent_bytes += bytes;
        follower.is_copying_rows = !is_last;
        follower.advanced = Some(Instant::now());
    }

    /// Records the progress of log replication, and ends the holds of replicas that have caught up or stalled.
    pub(crate) fn update(&self, replication: &Replication) {
        let mut all = self.all.lock();
        for &learner in &replication.learners {
            all.entry(learner).or_default();
        }
        all.retain(|&node, follower| {
            let matched = replication.matched.get(&node).copied();
            let is_caught_up = replication.is_caught_up(node);
            // Keeping up with new entries is not progress, or a learner that cannot fetch its other data would never
            // time out.
            if matched > follower.matched && !is_caught_up {
                follower.advanced = Some(Instant::now());
                follower.missing_bytes = None;
            }
            follower.matched = matched;
            if let Some((index, since)) = follower.hold {
                let idle = follower.advanced.map_or(since, |at| at.max(since)).elapsed();
                let is_leader = !replication.matched.is_empty();
                if follower.transfer.is_none() && (!is_leader || (is_caught_up && matched >= Some(index))) {
                    follower.hold = None;
                } else if idle >= CATCH_UP_STALL_TIMEOUT {
                    self.abandon(node, follower, "stalled");
                }
            }
            follower.transfer.is_some()
                || follower.hold.is_some()
                || replication.learners.contains(&node)
                || follower.incomplete_at.is_some_and(|at| at.elapsed() < REPORT_LIFETIME)
        });
    }

    /// Returns the highest log index that may be purged, or `None` if the log is not held.
    pub(crate) fn held_after(&self) -> Option<u64> {
        let needed = |follower: &Follower| Some(follower.hold?.0.max(follower.matched.unwrap_or(0)));
        self.all.lock().values().filter_map(needed).min()
    }

    /// Ends all holds early. `reason` is the value of the metric's label.
    pub(crate) fn abandon_holds(&self, reason: &'static str) {
        for (&node, follower) in self.all.lock().iter_mut() {
            self.abandon(node, follower, reason);
        }
    }

    fn abandon(&self, node: NodeId, follower: &mut Follower, reason: &'static str) {
        if follower.hold.take().is_some() {
            let shard = self.shard.to_string();
            tracing::warn!(shard, %node, reason, "no longer holding the log for a replica that is catching up");
            metrics::counter!("kaiwa_raft_log_holds_abandoned_total", "shard" => shard, "reason" => reason)
                .increment(1);
        }
    }

    /// Returns the progress of every replica that is catching up.
    pub(crate) fn progress(&self, replication: &Replication) -> Vec<CatchUpProgress> {
        self.update(replication);
        let progress = |(&node, follower): (&NodeId, &Follower)| CatchUpProgress {
            shard: self.shard,
            node,
            phase: match (follower.transfer, follower.missing_bytes, follower.matched) {
                (Some((_, phase)), _, _) => phase,
                (None, Some(1..), _) if follower.is_copying_rows => CatchUpPhase::Rows,
                (None, Some(1..), _) => CatchUpPhase::Fetch,
                (None, _, Some(_)) => CatchUpPhase::Log,
                (None, _, None) => CatchUpPhase::Waiting,
            },
            sent_bytes: follower.sent_bytes,
            lag: replication.lag(node),
            missing_bytes: follower.missing_bytes.unwrap_or(0),
            idle_ms: follower.advanced.map(|at| at.elapsed().as_millis() as u64),
        };
        self.all.lock().iter().map(progress).collect()
    }
}

/// A running transfer. The log stays held after it is dropped, for the next attempt or for the replay that follows.
pub(crate) struct Sending {
    followers: Followers,
    node: NodeId,
    number: u64,
}

impl Sending {
    fn change(&self, change: impl FnOnce(&mut Follower)) {
        let mut all = self.followers.all.lock();
        if let Some(follower) = all.get_mut(&self.node)
            && follower.transfer.is_some_and(|(number, _)| number == self.number)
        {
            change(follower);
        }
    }

    pub(crate) fn enter(&self, phase: CatchUpPhase) {
        self.change(|follower| follower.transfer = Some((self.number, phase)));
    }

    /// Records that the receiver acknowledged a message with `bytes` of data.
    pub(crate) fn advance(&self, bytes: u64) {
        self.change(|follower| {
            follower.sent_bytes += bytes;
            follower.advanced = Some(Instant::now());
        });
    }
}

impl Drop for Sending {
    fn drop(&mut self) {
        self.change(|follower| follower.transfer = None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEARNER: NodeId = NodeId(4);

    fn replication(matched: Option<u64>) -> Replication {
        let learner = matched.map(|index| (LEARNER, index));
        Replication {
            last_index: 1_000,
            matched: learner.into_iter().chain([(NodeId(1), 1_000)]).collect(),
            learners: BTreeSet::from([LEARNER]),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn log_is_held_until_the_replica_has_caught_up() {
        let followers = Followers::new(ShardId(1));
        let sending = followers.begin_transfer(LEARNER, 0, 100);
        for _ in 0..5 {
            tokio::time::advance(CATCH_UP_STALL_TIMEOUT / 2).await;
            sending.advance(1);
            followers.update(&replication(None));
        }
        drop(sending);
        assert_eq!(followers.held_after(), Some(100));
        followers.update(&replication(Some(500)));
        assert_eq!(followers.held_after(), Some(500));
        followers.update(&replication(Some(990)));
        assert_eq!(followers.held_after(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn hold_ends_when_the_replica_stalls() {
        let followers = Followers::new(ShardId(1));
        followers.begin_transfer(LEARNER, 0, 100).advance(1);
        tokio::time::advance(CATCH_UP_STALL_TIMEOUT).await;
        followers.update(&replication(None));
        assert_eq!(followers.held_after(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn only_fewer_missing_bytes_are_progress_once_the_log_is_replicated() {
        let followers = Followers::new(ShardId(1));
        let report = |index, missing_bytes| {
            followers.record_report(LEARNER, index, Some(missing_bytes));
            let progress = followers.progress(&replication(Some(index)))[0];
            (progress.phase, progress.idle_ms)
        };
        assert_eq!(report(990, 50), (CatchUpPhase::Fetch, None));
        assert_eq!(report(995, 50), (CatchUpPhase::Fetch, None));
        assert_eq!(report(995, 40), (CatchUpPhase::Fetch, Some(0)));
    }
}
