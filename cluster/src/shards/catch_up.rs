//! Decides when a learner may be promoted or a voter removed, and reports the progress of replicas that are catching up.
//!
//! Raft needs only the snapshot and the log, so a replica votes before it has copied the shard's history. Until then it
//! is *incomplete*. Two rules keep a membership change from losing the history:
//!
//! - After the change, every quorum includes a complete voter.
//! - A voter is not removed while another one that responds lags behind the log, or lacks more than it does.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::Inner;
use crate::raft::followers::Replication;
use crate::raft::frames::{CatchUpResponse, ChangeResponse, kind};
use crate::shard::Replica;
use crate::state_machine::ShardId;
use crate::status::CatchUpProgress;
use crate::transport::NodeId;
use crate::version::EARLY_VOTES;

/// How long a learner waits to apply the leader's entries before it reports that it is behind.
const APPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout for a learner's report, which includes the call to the application's hook.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long progress that another node reported remains in this node's status.
const REPORT_LIFETIME: Duration = Duration::from_secs(3);

/// The progress that leaders recently reported to operations that are waiting on this node.
#[derive(Default)]
pub(super) struct Reports(Mutex<BTreeMap<(ShardId, NodeId), (Instant, CatchUpProgress)>>);

impl Reports {
    pub(super) fn record(&self, progress: CatchUpProgress) {
        let key = (progress.shard, progress.node);
        self.0.lock().insert(key, (Instant::now(), progress));
    }

    pub(super) fn forget(&self, shard: ShardId, node: NodeId) {
        self.0.lock().remove(&(shard, node));
    }
}

impl Inner {
    /// Checks that `learner` has applied the log and is complete.
    pub(super) async fn may_promote(&self, replica: &Replica, learner: NodeId) -> Result<(), ChangeResponse> {
        let leader = replica.leader();
        if leader != Some(self.node) {
            return Err(ChangeResponse::NotLeader(leader));
        }
        let is_voter = replica.voter_sets().iter().any(|voters| voters.contains(&learner));
        if is_voter || !replica.members().contains_key(&learner) {
            return Ok(());
        }
        // A round trip to another site spans many entries, so only the learner's report counts there.
        let is_replicated = self.sites.is_remote(learner) || Replication::of(&replica.raft).is_caught_up(learner);
        if is_replicated && self.missing_bytes_of(replica, learner).await == Some(0) {
            return Ok(());
        }
        Err(catching_up(replica, learner))
    }

    /// Works like [`Self::may_promote`], but also accepts an incomplete learner if enough voters are complete. For a
    /// node that already votes, checks that it is complete.
    pub(super) async fn may_promote_early(&self, replica: &Replica, node: NodeId) -> Result<(), ChangeResponse> {
        let may_be_early = replica.version() >= EARLY_VOTES
            && replica.leader() == Some(self.node)
            && replica.members().contains_key(&node)
            && !self.stays_learner(replica, node);
        if !may_be_early {
            return self.may_promote(replica, node).await;
        }
        let sets = replica.voter_sets();
        let is_allowed = if sets.iter().all(|voters| voters.contains(&node)) {
            self.missing_bytes_of(replica, node).await == Some(0)
        } else if sets.iter().any(|voters| voters.contains(&node)) {
            // The step only completes a change that a previous leader began.
            true
        } else if Replication::of(&replica.raft).is_caught_up(node) {
            match self.missing_bytes_of(replica, node).await {
                None => false,
                Some(0) => true,
                Some(_) => {
                    let (voters, reports) = self.voter_reports(replica).await;
                    is_in_every_quorum(count_complete(&reports), voters.len() + 1)
                }
            }
        } else {
            false
        };
        match is_allowed {
            true => Ok(()),
            false => Err(catching_up(replica, node)),
        }
    }

    /// Checks that no other voter still needs the history that `old` has, and that enough complete voters remain.
    pub(super) async fn may_remove(&self, replica: &Replica, old: NodeId) -> Result<(), ChangeResponse> {
        let is_voter = replica.voter_sets().iter().any(|voters| voters.contains(&old));
        if !is_voter || replica.version() < EARLY_VOTES {
            return Ok(());
        }
        let leader = replica.leader();
        if leader != Some(self.node) {
            return Err(ChangeResponse::NotLeader(leader));
        }
        let (mut left, mut reports) = self.voter_reports(replica).await;
        left.remove(&old);
        // The least complete voter can be removed, so a failed addition can be undone.
        let own = reports.remove(&old).flatten().unwrap_or(0);
        for (&node, &missing) in &reports {
            if missing.is_none_or(|bytes| bytes > own) {
                return Err(catching_up(replica, node));
            }
        }
        let (left, responding, complete) = (left.len(), reports.len(), count_complete(&reports));
        if is_in_every_quorum(complete, left) {
            Ok(())
        } else if is_in_every_quorum(responding, left) {
            let reason = format!("of the {left} remaining voters, only {complete} are known to have all data");
            Err(ChangeResponse::Failed(reason))
        } else {
            let reason = format!("of the {left} remaining voters, only {responding} are responding");
            Err(ChangeResponse::QuorumAtRisk(reason))
        }
    }

    /// Returns the shard's voters, and the result of [`Self::missing_bytes_of`] for those that answer heartbeats.
    async fn voter_reports(&self, replica: &Replica) -> (BTreeSet<NodeId>, BTreeMap<NodeId, Option<u64>>) {
        let voters = replica.voter_sets().pop().unwrap_or_default();
        let responsive = replica.responsive_voters();
        let mut asked = Vec::new();
        for &voter in &voters {
            if responsive.contains(&voter.0) {
                asked.push(async move { (voter, self.missing_bytes_of(replica, voter).await) });
            }
        }
        let reports = join_all(asked).await;
        (voters, reports.into_iter().collect())
    }

    /// Asks a member how many bytes of history it lacks. Returns `None` if it does not respond or lags behind the log.
    async fn missing_bytes_of(&self, replica: &Replica, node: NodeId) -> Option<u64> {
        let (shard, index) = (replica.shard, replica.mark.borrow().index);
        let report: Option<CatchUpResponse> = match node == self.node {
            true => self.catch_up_here(shard, index).await,
            false => self.ask_peer(node, shard, kind::CATCH_UP, &index, REPORT_TIMEOUT).await,
        };
        let CatchUpResponse { applied, missing_bytes } = report?;
        replica.links.followers.record_report(node, applied, missing_bytes);
        missing_bytes
    }

    pub(super) fn lacks_rows(&self, shard: ShardId) -> bool {
        self.replica(shard).is_some_and(|replica| replica.lacks_rows())
    }

    /// Returns whether this node's empty replicas may copy their rows after the snapshot. A non-voting node would gain
    /// nothing, and the promotion of a site compares replicas by their log indexes alone.
    pub(super) fn may_copy_rows_later(&self) -> bool {
        !self.non_voting && self.sites.config.is_none()
    }

    /// Reports what the local replica lacks once it has applied the log up to `index`.
    pub(super) async fn catch_up_here(&self, shard: ShardId, index: u64) -> Option<CatchUpResponse> {
        let replica = self.replica(shard)?;
        // An older state may not list everything that has to be fetched.
        let is_current = replica.wait_applied(index, Instant::now() + APPLY_TIMEOUT).await;
        let missing_bytes = match self.service.catch_up() {
            _ if !is_current => None,
            Some(hook) => Some(hook.missing_bytes(shard).await),
            None => Some(0),
        };
        // The size of the missing or damaged rows or entries is unknown.
        let is_incomplete = !replica.is_whole() || self.is_damaged.load(Ordering::SeqCst);
        let missing_bytes = missing_bytes.map(|bytes| bytes + u64::from(is_incomplete));
        let applied = replica.mark.borrow().index;
        Some(CatchUpResponse { applied, missing_bytes })
    }

    /// Asks the leaders of all shards which replicas are catching up.
    pub(super) async fn poll_catch_ups(&self) -> Vec<CatchUpProgress> {
        let hosted = self.all_hosted().await;
        let all: Vec<_> = hosted.into_values().flat_map(|hosted| hosted.catching_up).collect();
        for &progress in &all {
            self.catch_up_reports.record(progress);
        }
        all
    }

    /// Returns the progress that this node knows without asking: that of the shards that it leads, and recent reports.
    pub(super) fn known_catch_ups(&self) -> Vec<CatchUpProgress> {
        let mut all = {
            let mut reports = self.catch_up_reports.0.lock();
            reports.retain(|_, (at, _)| at.elapsed() < REPORT_LIFETIME);
            let reports = reports.iter().map(|(key, (_, progress))| (*key, *progress));
            reports.collect::<BTreeMap<_, _>>()
        };
        for progress in self.replicas().iter().flat_map(|replica| self.catch_ups_of(replica)) {
            all.insert((progress.shard, progress.node), progress);
        }
        all.into_values().collect()
    }
}

/// Returns the response that makes a membership change wait for `node`.
fn catching_up(replica: &Replica, node: NodeId) -> ChangeResponse {
    let progress = replica.catch_ups().into_iter().find(|progress| progress.node == node);
    match progress {
        Some(progress) => ChangeResponse::CatchingUp(progress),
        None => ChangeResponse::Failed(format!("node {node} has not caught up")),
    }
}

fn count_complete(reports: &BTreeMap<NodeId, Option<u64>>) -> usize {
    reports.values().filter(|missing| **missing == Some(0)).count()
}

/// Returns whether every majority of `voters` nodes includes at least one of `some` of them.
fn is_in_every_quorum(some: usize, voters: usize) -> bool {
    2 * some >= voters
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_other_voters_alone_are_never_a_majority() {
        let needed = |voters| (0..=voters).find(|&some| is_in_every_quorum(some, voters));
        assert_eq!([1, 2, 3, 4, 5].map(needed), [1, 1, 2, 2, 3].map(Some));
    }
}
