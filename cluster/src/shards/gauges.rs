//! Reports shard metrics and monitors this node's clock skew.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use metrics::{counter, gauge};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{Inner, LEADERSHIP_TRANSFER_TIMEOUT};
use crate::clock::skew_ms;
use crate::limits::CLOCK_SKEW_MAX_MS;
use crate::proposer::RESULTS;
use crate::raft::frames::kind;
use crate::shard::TransferReason;
use crate::state_machine::ShardId;
use crate::status::{Closed, Role};
use crate::transport::NodeId;

/// The interval between clock comparisons with the peers.
const SKEW_INTERVAL: Duration = Duration::from_secs(2);
/// The interval between clock comparisons while too few peers respond.
const SKEW_UNKNOWN_INTERVAL: Duration = Duration::from_millis(500);
/// A node transfers leadership of its shards after this many consecutive checks find its clock too far from the
/// cluster's.
const SKEW_STRIKES: u32 = 3;
/// The number of slow round trips in a row after which a peer counts as distant, and not just busy.
const SLOW_ROUND_TRIPS: u64 = 10;

pub(super) fn report(inner: &Inner) {
    inner.report_site_metrics();
    inner.commit_thread.report_metrics();
    let closed: Vec<_> = inner
        .closed
        .lock()
        .values()
        .filter_map(|status| status.closed.as_ref().map(Closed::reason))
        .collect();
    for reason in Closed::REASONS {
        let count = closed.iter().filter(|why| **why == reason).count();
        gauge!("kaiwa_raft_closed_replicas", "reason" => reason).set(count as f64);
    }
    let repairing = inner.repairing();
    for shard in inner.statuses().into_iter().map(|status| status.shard) {
        let is_repairing = u8::from(repairing.contains(&shard));
        gauge!("kaiwa_raft_replica_repairing", "shard" => shard.to_string()).set(is_repairing);
    }
    for replica in inner.replicas() {
        let status = replica.status();
        let shard = status.shard.to_string();
        let set = |name: &'static str, value: u64| gauge!(name, "shard" => shard.clone()).set(value as f64);
        set("kaiwa_raft_is_leader", (status.role == Role::Leader).into());
        set("kaiwa_raft_has_leader", status.leader.is_some().into());
        set("kaiwa_raft_replica_stalled", replica.is_stalled().into());
        set("kaiwa_raft_replica_lacks_rows", replica.lacks_rows().into());
        set("kaiwa_raft_term", status.term);
        set("kaiwa_raft_last_log_index", status.last_index);
        set("kaiwa_raft_commit_index", status.commit_index);
        set("kaiwa_raft_applied_index", status.applied_index);
        set("kaiwa_raft_snapshot_index", status.snapshot_index);
        set("kaiwa_raft_purged_index", status.purged_index);
        set("kaiwa_raft_proposals_pending", status.pending);
        set("kaiwa_raft_command_rate", replica.load());
        set("kaiwa_raft_voters", status.voters.len() as u64);
        set("kaiwa_raft_learners", status.learners.len() as u64);
        set("kaiwa_raft_version", status.version.into());
        let catch_ups = inner.catch_ups_of(&replica);
        set("kaiwa_raft_catch_up_replicas", catch_ups.len() as u64);
        set(
            "kaiwa_raft_log_held",
            replica.links.followers.held_after().is_some().into(),
        );
        // Initialize the counters, because an alert on their increase needs to see the initial zero.
        counter!("kaiwa_raft_divergences_total", "shard" => shard.clone()).increment(0);
        for result in RESULTS {
            counter!("kaiwa_raft_proposals_total", "shard" => shard.clone(), "result" => result).increment(0);
        }
        for (peer, progress) in status.peers {
            crate::raft::network::failures(replica.shard, peer, kind::HEARTBEAT).increment(0);
            gauge!("kaiwa_raft_replication_lag_entries", "shard" => shard.clone(), "peer" => peer.to_string())
                .set(progress.lag as f64);
        }
    }
}

/// Periodically compares this node's clock with the cluster's median, until `stop` is canceled.
///
/// If the skew exceeds the limit, the node corrects its time by that amount. If the skew persists, the node also
/// transfers leadership of its shards.
pub(super) async fn watch_skew(inner: Arc<Inner>, stop: CancellationToken) {
    let mut slow_links = SlowLinks::default();
    let mut strikes = 0;
    loop {
        // Compare wall clocks rather than log timestamps. Otherwise a log with future timestamps would depose every new
        // leader.
        let others = peer_clocks(&inner, &mut slow_links).await;
        // Read the local clock afterward, because an unresponsive peer delays the call above.
        let (wall, at) = (inner.clock.wall_ms(), Instant::now());
        let skew = skew_ms(wall, &others);
        gauge!("kaiwa_raft_clock_skew_seconds").set(skew.unwrap_or(0) as f64 / 1000.0);
        let off = skew.filter(|skew| skew.unsigned_abs() > CLOCK_SKEW_MAX_MS);
        // If the skew is unknown because peers are unavailable, keep the previous correction.
        if let Some(skew) = skew {
            inner.clock.agree(wall, at, off.unwrap_or(0));
            strikes = if off.is_some() { strikes + 1 } else { 0 };
            if strikes >= SKEW_STRIKES {
                step_down_all(&inner, skew).await;
            }
        }
        inner.sync_clocks(skew.is_some());
        let pause = if skew.is_some() {
            SKEW_INTERVAL
        } else {
            SKEW_UNKNOWN_INTERVAL
        };
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            () = crate::ticks::sleep_to_tick(pause) => {}
        }
    }
}

impl Inner {
    /// Moves the clock of each local replica toward this node's wall clock.
    ///
    /// `is_agreed` means that the wall clock was just checked against the other nodes. In that case, followers adopt it
    /// immediately. Otherwise, and always on leaders, the clock is adjusted gradually.
    fn sync_clocks(&self, is_agreed: bool) {
        for replica in self.replicas() {
            if is_agreed && replica.leader() != Some(self.node) {
                replica.clock.adopt_wall();
            } else {
                // Advance the clock regularly, because its adjustment is bounded by the time since it was last read.
                replica.clock.now_ms();
            }
        }
    }
}

async fn step_down_all(inner: &Inner, skew: i64) {
    for replica in inner.replicas() {
        if replica.leader() != Some(inner.node) {
            continue;
        }
        tracing::error!(shard = %replica.shard, skew_ms = skew, "this node's clock skew exceeds the limit; transferring leadership");
        let deadline = Instant::now() + LEADERSHIP_TRANSFER_TIMEOUT;
        replica
            .transfer_leadership_to_any(TransferReason::Clock, deadline)
            .await;
    }
}

/// Counts each peer's consecutive round trips that would time out a Raft heartbeat.
#[derive(Default)]
struct SlowLinks(BTreeMap<NodeId, u64>);

impl SlowLinks {
    fn record(&mut self, inner: &Inner, peer: NodeId, round_trip: Duration) {
        let Some(replica) = inner.replica(ShardId(0)) else {
            return;
        };
        let (heartbeat_ms, round_trip_ms) = (replica.raft.config().heartbeat_interval, round_trip.as_millis() as u64);
        let count = self.0.entry(peer).or_default();
        // openraft allows a request three quarters of the interval.
        *count = if round_trip_ms > heartbeat_ms * 3 / 4 {
            *count + 1
        } else {
            0
        };
        if *count == SLOW_ROUND_TRIPS {
            tracing::warn!(
                %peer, round_trip_ms, heartbeat_ms,
                "heartbeats to this peer may time out; set `cluster.heartbeat_ms` to at least 1.5 times the round trip"
            );
        }
    }
}

/// Returns the wall-clock time of each responding voter in Unix milliseconds, adjusted for network latency and the time
/// since it responded.
async fn peer_clocks(inner: &Inner, slow_links: &mut SlowLinks) -> Vec<u64> {
    let peers = inner.identity.get().map(|known| known.nodes).unwrap_or_default();
    let asked = peers
        .into_keys()
        .filter(|&peer| peer != inner.node)
        .map(|peer| async move {
            let started = Instant::now();
            let there = inner
                .ask_peer::<u64>(peer, ShardId(0), kind::TIME, &(), Duration::from_secs(1))
                .await?;
            let round_trip = started.elapsed();
            metrics::histogram!("kaiwa_raft_peer_rtt_seconds", "peer" => peer.to_string())
                .record(round_trip.as_secs_f64());
            Some((peer, round_trip, there, started + round_trip / 2))
        });
    let answers: Vec<_> = futures::future::join_all(asked).await.into_iter().flatten().collect();
    for &(peer, round_trip, ..) in &answers {
        slow_links.record(inner, peer, round_trip);
    }
    let now = Instant::now();
    answers
        .into_iter()
        // Otherwise non-voting nodes with wrong clocks could outvote the leaders, and make them step down.
        .filter(|(peer, ..)| !inner.is_non_voting(*peer))
        .map(|(_, _, there, at)| there + now.duration_since(at).as_millis() as u64)
        .collect()
}
