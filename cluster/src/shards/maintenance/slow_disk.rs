//! Transfers leadership away from a node with a slow disk.
//!
//! While all followers are up, they can commit entries without waiting for the leader's disk. If one of them fails,
//! however, every commit waits for that disk. Leadership therefore moves to a voter whose disk is much faster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use metrics::gauge;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::limits::{DISK_CHECK_INTERVAL, SLOW_DISK_COOLDOWN, SLOW_DISK_DURATION, SLOW_DISK_RATIO, SLOW_FLUSH};
use crate::raft::frames::{FlushesResponse, kind};
use crate::shard::{Replica, TransferReason};
use crate::shards::{Inner, LEADERSHIP_TRANSFER_TIMEOUT};
use crate::state_machine::ShardId;
use crate::transport::NodeId;

/// Checks the log flush latency every [`DISK_CHECK_INTERVAL`] and transfers leadership if it stays high, until `stop`
/// is canceled.
pub(crate) async fn watch(inner: Arc<Inner>, stop: CancellationToken) {
    // The shards that this node leads with slow flushes, and when each became slow.
    let mut slow: BTreeMap<ShardId, Instant> = BTreeMap::new();
    loop {
        for replica in inner.replicas() {
            let took = replica.flush_times.typical().unwrap_or_default();
            gauge!("kaiwa_storage_log_flush_seconds", "shard" => replica.shard.to_string()).set(took.as_secs_f64());
            if took <= SLOW_FLUSH || replica.leader() != Some(inner.node) || replica.is_superseded() {
                slow.remove(&replica.shard);
                continue;
            }
            let since = *slow.entry(replica.shard).or_insert_with(Instant::now);
            if since.elapsed() >= SLOW_DISK_DURATION {
                inner.step_down_if_peers_are_faster(&replica, took).await;
            }
        }
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            () = crate::ticks::sleep_to_tick(DISK_CHECK_INTERVAL) => {}
        }
    }
}

impl Inner {
    /// Returns this node's flush latency and disk status, which the shard's leader uses to choose a successor. Returns
    /// `None` if this node has no open replica of the shard.
    pub(crate) fn flushes(&self, shard: ShardId) -> Option<FlushesResponse> {
        let replica = self.replica(shard)?;
        let (took, applied) = (replica.flush_times.typical(), replica.mark.borrow().index);
        Some(FlushesResponse {
            applied,
            took_ms: took.map(|took| took.as_millis() as u64),
            can_lead: !self.disk_low.load(Ordering::Relaxed)
                && !self.leaves.load(Ordering::Relaxed)
                && replica.is_whole(),
            stepped_down_ms_ago: self.since_step_down(shard).map(|ago| ago.as_millis() as u64),
        })
    }

    /// Returns the time since this node last stepped down as leader of `shard` because its disk was slow, or `None` if
    /// it never has.
    fn since_step_down(&self, shard: ShardId) -> Option<Duration> {
        self.slow_disk_step_downs.lock().get(&shard).map(Instant::elapsed)
    }

    async fn step_down_if_peers_are_faster(&self, replica: &Replica, took: Duration) {
        if self
            .since_step_down(replica.shard)
            .is_some_and(|ago| ago < SLOW_DISK_COOLDOWN)
        {
            return;
        }
        let answers = self.ask_successors::<FlushesResponse>(replica, kind::FLUSHES).await;
        let Some(to) = successor(took, &answers) else { return };
        let took_ms = took.as_millis() as u64;
        tracing::warn!(shard = %replica.shard, %to, took_ms, "the disk is slow; transferring leadership");
        let deadline = Instant::now() + LEADERSHIP_TRANSFER_TIMEOUT;
        // Record the transfer first, because the successor may query this node as soon as it leads.
        let before = self.slow_disk_step_downs.lock().insert(replica.shard, Instant::now());
        let is_transferred = replica
            .transfer_leadership(to, TransferReason::SlowDisk, deadline)
            .await;
        if !is_transferred && !replica.is_superseded() {
            let mut left = self.slow_disk_step_downs.lock();
            match before {
                Some(before) => left.insert(replica.shard, before),
                None => left.remove(&replica.shard),
            };
        }
    }
}

/// Chooses the voter with the fastest disk as the next leader. `own` is the current leader's log flush latency. Ties go
/// to the first voter in `answers`.
///
/// Returns `None` if no voter is much faster, or if any voter recently stepped down as leader because its own disk was
/// slow.
fn successor(own: Duration, answers: &[(NodeId, FlushesResponse)]) -> Option<NodeId> {
    let stepped_down_recently = |answer: &FlushesResponse| {
        answer
            .stepped_down_ms_ago
            .is_some_and(|ago| u128::from(ago) < SLOW_DISK_COOLDOWN.as_millis())
    };
    if own <= SLOW_FLUSH || answers.iter().any(|(_, answer)| stepped_down_recently(answer)) {
        return None;
    }
    let much_faster = |took_ms: u64| own >= Duration::from_millis(took_ms).saturating_mul(SLOW_DISK_RATIO);
    answers
        .iter()
        .filter(|(_, answer)| answer.can_lead && answer.took_ms.is_none_or(much_faster))
        // A voter with unknown latency is eligible, but ranks last.
        .min_by_key(|(_, answer)| answer.took_ms.unwrap_or(u64::MAX))
        .map(|(node, _)| *node)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FAST: FlushesResponse = FlushesResponse {
        took_ms: Some(5),
        can_lead: true,
        stepped_down_ms_ago: None,
        applied: 0,
    };

    fn takes(took_ms: u64) -> FlushesResponse {
        FlushesResponse {
            took_ms: Some(took_ms),
            ..FAST
        }
    }

    /// Returns the ID of the node that would replace a leader whose flush latency is `own_ms`. `answers` holds the disk
    /// status of nodes 1, 2 and so on.
    fn chosen(own_ms: u64, answers: &[FlushesResponse]) -> Option<u64> {
        let answers: Vec<_> = (1..).map(NodeId).zip(answers.iter().copied()).collect();
        successor(Duration::from_millis(own_ms), &answers).map(|node| node.0)
    }

    #[test]
    fn fastest_voter_replaces_a_slow_leader() {
        assert_eq!(chosen(300, &[takes(20), takes(5), takes(6)]), Some(2));
        assert_eq!(
            chosen(300, &[takes(5), takes(5)]),
            Some(1),
            "a tie goes to the voter with the longest log"
        );
        assert_eq!(chosen(300, &[]), None);
    }

    #[test]
    fn leader_within_the_latency_limit_is_not_replaced() {
        assert_eq!(chosen(100, &[takes(0)]), None);
        assert_eq!(chosen(101, &[takes(0)]), Some(1));
    }

    #[test]
    fn successor_must_be_much_faster() {
        assert_eq!(chosen(300, &[takes(76), takes(300)]), None);
        assert_eq!(chosen(300, &[takes(75), takes(300)]), Some(1));
        assert_eq!(
            chosen(3_000, &[takes(300)]),
            Some(1),
            "a slow disk is better than a stalled one"
        );
    }

    #[test]
    fn recent_step_down_blocks_all_transfers() {
        let left = |ago_ms| FlushesResponse {
            stepped_down_ms_ago: Some(ago_ms),
            ..FAST
        };
        assert_eq!(chosen(300, &[left(29_999)]), None);
        assert_eq!(chosen(300, &[left(29_999), FAST]), None);
        assert_eq!(chosen(300, &[left(30_000)]), Some(1));
    }

    #[test]
    fn full_disk_is_excluded_and_unknown_latency_ranks_last() {
        let full = FlushesResponse {
            can_lead: false,
            ..FAST
        };
        let idle = FlushesResponse { took_ms: None, ..FAST };
        assert_eq!(chosen(300, &[full]), None);
        assert_eq!(chosen(300, &[full, idle, takes(20)]), Some(3));
        assert_eq!(chosen(300, &[full, idle, takes(200)]), Some(2));
    }
}
