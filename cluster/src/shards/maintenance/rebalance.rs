//! Rebalances leaderships after restarts, which would otherwise leave the last node to return without any.
//!
//! The nodes ask each other which shards they lead. Once that has been stable for a while, the node with the most leaderships transfers one
//! to the voter with the fewest, if that improves the balance. Then all wait again.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::placement::led;
use crate::limits::SLOW_FLUSH;
use crate::raft::frames::{FlushesResponse, LedShard, kind};
use crate::shard::TransferReason;
use crate::shards::{Inner, LEADERSHIP_TRANSFER_TIMEOUT};
use crate::state_machine::ShardId;
use crate::transport::NodeId;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Nothing is moved before everything has stood still for so long: a restart of all nodes goes on meanwhile.
const STABLE_FOR: Duration = Duration::from_secs(30);
const RPC_TIMEOUT: Duration = Duration::from_secs(1);

/// Looks until it is dropped.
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
            && inner.may_lead(to, shard).await
            && let Some(replica) = inner.replica(shard)
        {
            tracing::info!(%shard, %to, "leadership goes to a node that leads less");
            let deadline = Instant::now() + LEADERSHIP_TRANSFER_TIMEOUT;
            replica
                .transfer_leadership(to, TransferReason::Rebalance, deadline)
                .await;
        }
    }
}

/// Which leadership should go from whom to whom: from who leads most to a voter that leads at least two less. Of several the first.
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
    /// Whether the node answers, is no reason for somebody to leave the shard, and does not leave itself.
    async fn may_lead(&self, node: NodeId, shard: ShardId) -> bool {
        let answer: Option<FlushesResponse> = self.ask_peer(node, shard, kind::FLUSHES, &(), RPC_TIMEOUT).await;
        answer.is_some_and(|answer| {
            let is_fast = answer
                .took_ms
                .is_none_or(|took_ms| u128::from(took_ms) <= SLOW_FLUSH.as_millis());
            answer.has_disk_space && answer.stepped_down_ms_ago.is_none() && is_fast
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// What the node hands over when shards 0, 1, … are led by these, and all three nodes vote.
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
    fn who_leads_most_hands_over_until_nothing_gets_more_even() {
        assert_eq!(handed(2, &[2, 2, 2, 2, 2]), Some((0, 1)));
        assert_eq!(handed(2, &[1, 2, 2, 2, 2]), Some((1, 3)));
        assert_eq!(handed(2, &[1, 3, 2, 2, 2]), Some((2, 1)));
        assert_eq!(handed(2, &[1, 3, 1, 2, 2]), None);
        assert_eq!(handed(1, &[2, 2, 2, 2, 2]), None, "that is node 2's to do");
        assert_eq!(
            (handed(1, &[1, 1, 2, 2]), handed(2, &[1, 1, 2, 2])),
            (Some((0, 3)), None)
        );
    }
}
