//! The leader continuously verifies that all replicas of a shard have the same state at the same index.
//!
//! ```text
//!   every second:       compare the digests after entry i          (a hash chain of all results and events so far)
//!   every few minutes:  write a checkpoint, an entry without commands, and
//!                       compare the hashes of the whole state      (also detects memory corruption)
//!                                          │
//!   a minority differs ──► alert; it stops serving and is resynchronized from the majority (`resync.rs`)
//!   no majority agrees ──► alert only, because the correct state is unknown
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use metrics::counter;
use tokio::time::Instant;

use crate::limits::DIGEST_CHECK_INTERVAL;
use crate::raft::digests::DigestAt;
use crate::raft::frames::{DigestsResponse, kind};
use crate::shard::{Replica, TransferReason};
use crate::shards::{Inner, LEADERSHIP_TRANSFER_TIMEOUT};
use crate::state_machine::ShardId;
use crate::transport::NodeId;

/// The timeout for a member to report its digests.
const RPC_TIMEOUT: Duration = Duration::from_secs(1);
/// The delay before the next comparison after a mismatch was found.
const MISMATCH_BACKOFF: Duration = Duration::from_secs(10);

/// The progress of consistency checks for a shard that this node leads.
#[derive(Default)]
struct CheckState {
    /// The log index at which to compare the replicas' digests next. The leader had already applied it at the previous
    /// check, so followers should have reached it by now.
    next: u64,
    /// The last log index at which all members had the same digest.
    agreed: u64,
    /// The last log index at which all members reported the same hash of their entire state.
    full_agreed: u64,
    /// When the replicas' digests last disagreed. Checks pause afterward, which gives the diverged replica time to
    /// start rebuilding and limits repeated alerts.
    differed: Option<Instant>,
    /// When the leader last wrote a checkpoint, and its applied log index just afterward. A checkpoint is an empty log
    /// entry that makes every replica hash its entire state.
    checkpoint: Option<(Instant, u64)>,
}

/// Periodically compares the replicas of every shard that this node leads.
pub(crate) async fn watch(inner: Arc<Inner>) {
    let mut all: BTreeMap<ShardId, CheckState> = BTreeMap::new();
    loop {
        crate::ticks::sleep_to_tick(DIGEST_CHECK_INTERVAL).await;
        let led = inner.replicas().into_iter().filter(|replica| inner.leads(replica));
        // Drop the state of shards that this node no longer leads.
        let mut before = std::mem::take(&mut all);
        let compared = led.map(|replica| {
            let (inner, mut compared) = (&inner, before.remove(&replica.shard).unwrap_or_default());
            async move {
                inner.write_checkpoint(&replica, &mut compared).await;
                inner.compare(&replica, &mut compared).await;
                (replica.shard, compared)
            }
        });
        all = join_all(compared).await.into_iter().collect();
    }
}

/// The result of comparing the replicas' digests at one log index.
#[derive(Debug, PartialEq, Eq)]
enum CheckResult {
    Agree,
    /// A majority of the voters agree on a digest, but the given nodes have a different one.
    Outlier(BTreeSet<NodeId>),
    /// The digests differ, and no majority of the voters agrees on one.
    Undecided,
}

fn compare_digests(digests: &BTreeMap<NodeId, u64>, voters: &BTreeSet<NodeId>) -> CheckResult {
    let distinct: BTreeSet<u64> = digests.values().copied().collect();
    if distinct.len() <= 1 {
        return CheckResult::Agree;
    }
    let with = |digest| {
        digests
            .iter()
            .filter(move |(_, other)| **other == digest)
            .map(|(node, _)| *node)
    };
    let majority = |digest: &u64| with(*digest).filter(|node| voters.contains(node)).count() > voters.len() / 2;
    match distinct.into_iter().find(majority) {
        Some(right) => CheckResult::Outlier(
            digests
                .iter()
                .filter(|(_, digest)| **digest != right)
                .map(|(node, _)| *node)
                .collect(),
        ),
        None => CheckResult::Undecided,
    }
}

impl Inner {
    /// Writes an empty log entry (a checkpoint) that makes every replica hash its full state. Does nothing unless the
    /// check interval has elapsed and entries were applied since the last checkpoint.
    async fn write_checkpoint(&self, replica: &Replica, compared: &mut CheckState) {
        let (Some(every), applied) = (self.consistency_check_interval, replica.mark.borrow().index) else {
            return;
        };
        let (at, was) = *compared.checkpoint.get_or_insert((Instant::now(), 0));
        if at.elapsed() >= every && applied > was {
            // A checkpoint that times out may still commit later. Schedule the next one either way.
            let _ = tokio::time::timeout(every, replica.checkpoint(replica.version())).await;
            compared.checkpoint = Some((Instant::now(), replica.mark.borrow().index));
        }
    }

    async fn compare(self: &Arc<Self>, replica: &Arc<Replica>, compared: &mut CheckState) {
        if compared.differed.is_some_and(|at| at.elapsed() < MISMATCH_BACKOFF) {
            return;
        }
        let index = std::mem::replace(&mut compared.next, replica.mark.borrow().index);
        let whole = replica.digests.whole().map_or(0, |whole| whole.index);
        if index <= compared.agreed && whole <= compared.full_agreed {
            return;
        }
        // Skip members that did not respond to the latest version poll.
        let reported = self.versions.reported_versions();
        let has_reported = |node: &NodeId| reported.contains_key(node);
        let members: BTreeSet<NodeId> = replica.members().into_keys().filter(has_reported).collect();
        if members.len() < 2 {
            return;
        }
        let asked = members
            .iter()
            .map(|&node| async move { (node, self.digests_of(node, replica, index).await) });
        let answers: Vec<(NodeId, DigestsResponse)> = join_all(asked).await;
        let at: BTreeMap<NodeId, u64> = answers
            .iter()
            .filter_map(|(node, answer)| Some((*node, answer.at?)))
            .collect();
        let same = |found: DigestAt| (found.index == whole).then_some(found.digest);
        let whole_at: BTreeMap<NodeId, u64> = answers
            .iter()
            .filter_map(|(node, answer)| Some((*node, same(answer.whole?)?)))
            .collect();
        // A per-entry digest mismatch means that the replies or events differed, so the rows must be rebuilt too.
        if self.settle(replica, index, &at, true).await || self.settle(replica, whole, &whole_at, false).await {
            compared.differed = Some(Instant::now());
            return;
        }
        if at.len() == members.len() {
            compared.agreed = index;
        }
        if whole_at.len() == members.len() {
            compared.full_agreed = whole;
        }
    }

    /// Fetches a member's digests for the log entry at `index`. The response is empty if the member does not respond.
    async fn digests_of(&self, node: NodeId, replica: &Replica, index: u64) -> DigestsResponse {
        if node == self.node {
            return self.digests_here(replica, index);
        }
        self.ask_peer(node, replica.shard, kind::DIGESTS, &index, RPC_TIMEOUT)
            .await
            .unwrap_or_default()
    }

    pub(crate) fn digests_here(&self, replica: &Replica, index: u64) -> DigestsResponse {
        DigestsResponse {
            at: replica.digests.at(index),
            whole: replica.digests.whole(),
        }
    }

    /// Compares the replicas' state `digests` at log index `index`, and returns whether any differ. Replicas that
    /// disagree with the majority are told to rebuild from the leader.
    async fn settle(&self, replica: &Replica, index: u64, digests: &BTreeMap<NodeId, u64>, with_rows: bool) -> bool {
        let shard = replica.shard;
        let voters = replica.voter_sets().into_iter().flatten().collect();
        let odd = match compare_digests(digests, &voters) {
            CheckResult::Agree => return false,
            CheckResult::Undecided => {
                counter!("kaiwa_raft_divergences_total", "shard" => shard.to_string()).increment(1);
                tracing::error!(%shard, index, ?digests, "REPLICAS DIFFER and no majority agrees; determine which replica is correct and replace the others");
                return true;
            }
            CheckResult::Outlier(odd) => odd,
        };
        counter!("kaiwa_raft_divergences_total", "shard" => shard.to_string()).increment(odd.len() as u64);
        tracing::error!(%shard, index, ?odd, ?digests, "REPLICAS DIFFER: closing the diverged replicas and rebuilding them from the majority");
        if odd.contains(&self.node) {
            // The leader itself has diverged. The next leader will resync it.
            for to in replica
                .successors()
                .into_iter()
                .filter(|to| digests.contains_key(to) && !odd.contains(to))
            {
                if replica
                    .transfer_leadership(
                        to,
                        TransferReason::Diverged,
                        Instant::now() + LEADERSHIP_TRANSFER_TIMEOUT,
                    )
                    .await
                {
                    break;
                }
            }
            return true;
        }
        for node in odd {
            if self
                .ask_peer::<()>(node, shard, kind::RESYNC, &with_rows, RPC_TIMEOUT)
                .await
                .is_none()
            {
                tracing::warn!(%shard, %node, "failed to notify the diverged replica; will retry at the next consistency check");
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_result(digests: &[(u64, u64)], voters: &[u64]) -> CheckResult {
        let digests = digests.iter().map(|&(node, digest)| (NodeId(node), digest)).collect();
        compare_digests(&digests, &voters.iter().copied().map(NodeId).collect())
    }

    #[test]
    fn voter_majority_determines_the_correct_digest() {
        let odd = |nodes: &[u64]| CheckResult::Outlier(nodes.iter().copied().map(NodeId).collect());
        assert_eq!(check_result(&[], &[1, 2, 3]), CheckResult::Agree);
        assert_eq!(check_result(&[(1, 7), (2, 7)], &[1, 2, 3]), CheckResult::Agree);
        assert_eq!(check_result(&[(1, 7), (2, 8), (3, 7)], &[1, 2, 3]), odd(&[2]));
        assert_eq!(
            check_result(&[(1, 8), (2, 7), (3, 7)], &[1, 2, 3]),
            odd(&[1]),
            "the leader can be the outlier"
        );
        // A voter that did not respond does not count toward a majority.
        assert_eq!(check_result(&[(1, 7), (2, 8)], &[1, 2, 3]), CheckResult::Undecided);
        assert_eq!(
            check_result(&[(1, 7), (2, 8), (3, 9)], &[1, 2, 3]),
            CheckResult::Undecided
        );
        // Learners can be outliers, but do not count toward a majority.
        assert_eq!(check_result(&[(1, 7), (2, 7), (3, 7), (4, 8)], &[1, 2, 3]), odd(&[4]));
        assert_eq!(check_result(&[(1, 7), (4, 8), (5, 8)], &[1]), odd(&[4, 5]));
    }
}
