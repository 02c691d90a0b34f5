//! Spreads shard leadership evenly across nodes. Without this, the last node to restart would lead no shards.
//!
//! The nodes ask each other which shards they lead. Once no leader has changed for a while, the node that leads the
//! most shards transfers one to the voter that leads the fewest. It does so only if that improves the balance. The
//! waiting period then starts again.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::placement::led;
use crate::limits::SLOW_FLUSH;
use crate::raft::frames::{FlushesResponse, LedShard, kind};
use crate::shard::{Replica, TransferReason};
use crate::shards::{Inner, LEADERSHIP_TRANSFER_TIMEOUT};
use crate::state_machine::ShardId;
use crate::transport::NodeId;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How long every shard must keep the same leader before leadership is rebalanced. This avoids transfers during a
/// rolling restart.
const STABLE_FOR: Duration = Duration::from_secs(30);
/// After a node steps down as a shard's leader because its disk is slow, rebalancing does not make it the leader again
/// for this long. The period is long because the disk may be slow only under a leader's load.
const SLOW_DISK_EXCLUSION: Duration = Duration::from_secs(600);
/// How far a successor may lag. The shard is unavailable until its new leader has applied the whole log.
const LAG_MAX: Duration = Duration::from_millis(250);
const RPC_TIMEOUT: Duration = Duration::from_secs(1);

/// Periodically checks whether this node leads the most shards, and if so transfers leadership of one to a less busy
/// node.
pub(crate) async fn watch(inner: Arc<Inner>) {
    let mut known = None;
    let mut since = Instant::now();
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let held = inner.all_hosted().await;
        let is_whole = inner
            .identity
            .get()
            .is_some_and(|known| known.nodes.len() == held.len());
        let now = Some(led(&held)).filter(|_| is_whole);
        if known != now {
            (known, since) = (now, Instant::now());
            continue;
        }
        let Some(led) = known.as_ref().filter(|_| since.elapsed() >= STABLE_FOR) else {
            continue;
        };
        if let Some((shard, from, to)) = next_transfer(led)
            && from == inner.node
            && let Some(replica) = inner.replica(shard)
            && inner.may_lead(to, &replica).await
            // Rebalancing can wait for a later round, so it never interrupts a side effect.
            && let Some(_handover) = replica.handover.begin().await
        {
            tracing::info!(%shard, %to, "transferring leadership to a node that leads fewer shards");
            let deadline = Instant::now() + LEADERSHIP_TRANSFER_TIMEOUT;
            replica
                .transfer_leadership(to, TransferReason::Rebalance, deadline)
                .await;
        }
    }
}

/// Returns the next leadership transfer as `(shard, from, to)`, or `None` if leadership is evenly distributed.
///
/// The shard moves from the node that leads the most shards to a voter that leads at least two fewer. Ties go to the
/// lowest IDs.
fn next_transfer(led: &BTreeMap<ShardId, (NodeId, LedShard)>) -> Option<(ShardId, NodeId, NodeId)> {
    let mut leads: BTreeMap<NodeId, usize> = BTreeMap::new();
    for (leader, _) in led.values() {
        *leads.entry(*leader).or_default() += 1;
    }
    let leads = |node: &NodeId| leads.get(node).copied().unwrap_or_default();
    let moves = led.iter().flat_map(|(shard, (from, members))| {
        let others = members.voters.iter().filter(|to| leads(from) >= leads(to) + 2);
        others.map(|to| (*shard, *from, *to))
    });
    moves.min_by_key(|(shard, from, to)| (Reverse(leads(from)), *from, leads(to), *shard, *to))
}

impl Inner {
    /// Returns whether `node` responds, has caught up and is fit to lead the shard of `replica`.
    async fn may_lead(&self, node: NodeId, replica: &Replica) -> bool {
        let (shard, applied) = (replica.shard, replica.mark.borrow().index);
        tokio::time::sleep(LAG_MAX).await;
        let answer: Option<FlushesResponse> = self.ask_peer(node, shard, kind::FLUSHES, &(), RPC_TIMEOUT).await;
        answer.is_some_and(|answer| answer.applied >= applied && is_fit_to_lead(answer))
    }
}

/// Returns whether a voter is a suitable leader for a shard. It must have a fast disk with enough space and must not be
/// draining. It also must not have stepped down because of a slow disk within [`SLOW_DISK_EXCLUSION`].
fn is_fit_to_lead(answer: FlushesResponse) -> bool {
    let is_fast = answer
        .took_ms
        .is_none_or(|took_ms| u128::from(took_ms) <= SLOW_FLUSH.as_millis());
    let is_excluded = answer
        .stepped_down_ms_ago
        .is_some_and(|ago_ms| u128::from(ago_ms) < SLOW_DISK_EXCLUSION.as_millis());
    answer.has_disk_space && is_fast && !is_excluded
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Returns the shard whose leadership node `own` would transfer, and the target node. The cluster has three voters,
    /// and `leaders[i]` leads shard `i`.
    fn handed(own: u64, leaders: &[u64]) -> Option<(u32, u64)> {
        let led = |leader: &u64| {
            let voters = [1, 2, 3].map(NodeId).into();
            let (term, learners) = (1, BTreeSet::new());
            (NodeId(*leader), LedShard { term, voters, learners })
        };
        let all = (0..).map(ShardId).zip(leaders.iter().map(led)).collect();
        next_transfer(&all)
            .filter(|(_, from, _)| from.0 == own)
            .map(|(shard, _, to)| (shard.0, to.0))
    }

    #[test]
    fn slow_disk_step_down_excludes_a_node_only_for_a_while() {
        let is_fit = |took_ms, stepped_down_ms_ago| {
            is_fit_to_lead(FlushesResponse {
                took_ms: Some(took_ms),
                has_disk_space: true,
                stepped_down_ms_ago,
                applied: 0,
            })
        };
        assert!(is_fit(5, None));
        assert!(!is_fit(5, Some(599_999)));
        assert!(is_fit(5, Some(600_000)));
        assert!(!is_fit(300, Some(600_000)), "the disk is still slow");
    }

    #[test]
    fn busiest_leader_transfers_until_balanced() {
        assert_eq!(handed(2, &[2, 2, 2, 2, 2]), Some((0, 1)));
        assert_eq!(handed(2, &[1, 2, 2, 2, 2]), Some((1, 3)));
        assert_eq!(handed(2, &[1, 3, 2, 2, 2]), Some((2, 1)));
        assert_eq!(handed(2, &[1, 3, 1, 2, 2]), None);
        assert_eq!(handed(1, &[2, 2, 2, 2, 2]), None, "only node 2 makes this transfer");
        assert_eq!(
            (handed(1, &[1, 1, 2, 2]), handed(2, &[1, 1, 2, 2])),
            (Some((0, 3)), None)
        );
    }
}
