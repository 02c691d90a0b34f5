//! Fast failover from an unresponsive leader whose process is paused, or whose machine or network is gone.
//!
//! Raft waits for the leader's lease and then for the election timeout, because a leader that misses heartbeats may
//! only be slow. This module decides sooner. When heartbeats stop, a follower asks the leader's process for the time, a
//! request that needs neither the disk nor the Raft core. If a quorum of voters gets no response for `election_min_ms`,
//! the leader is considered dead (see `shards/failover.rs`).
//!
//! A follower consults the other voters before it drops the leader's lease, because openraft never restores a lease
//! within a term. One bad connection must not be enough. If the leader recovers at the last moment, a follower may
//! already have dropped the lease, and will then vote for any candidate.
//!
//! Silence is measured in polls rather than in elapsed time, so a node that was itself paused does not suspect its
//! peers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{MissedTickBehavior, interval};

use crate::config::RaftTimeouts;
use crate::raft::frames::kind;
use crate::shard::Replica;
use crate::shards::Inner;
use crate::transport::NodeId;

/// The number of liveness checks per minimum election timeout. A leader that is not heard from for this many checks is
/// considered dead.
const CHECKS: u32 = 12;
/// After this many liveness checks without a message from the leader, this node starts probing the leader on every
/// check.
const SUSPECT_AFTER: u32 = CHECKS / 2;
/// After this many liveness checks without a message from the leader, this node tells peers that ask that the leader is
/// unresponsive. The value is below `CHECKS` because nodes do not check at the same moment.
const CONFIRM_AFTER: u32 = CHECKS - 2;

/// A detector of unresponsive leaders that counts the polls since each leader was last heard from.
#[derive(Default)]
pub(crate) struct FailureDetector(Mutex<BTreeMap<NodeId, u32>>);

impl FailureDetector {
    pub(crate) fn heard(&self, node: NodeId) {
        self.0.lock().entry(node).and_modify(|looks| *looks = 0);
    }

    pub(crate) fn is_silent(&self, node: NodeId) -> bool {
        self.0.lock().get(&node).is_some_and(|looks| *looks >= CONFIRM_AFTER)
    }

    /// Records one liveness check. Increments the missed-check count of each node in `leaders` and returns the counts.
    /// Nodes that are not in `leaders` are no longer tracked.
    fn check(&self, leaders: BTreeSet<NodeId>) -> BTreeMap<NodeId, u32> {
        let mut all = self.0.lock();
        let one_more = |leader| (leader, all.get(&leader).map_or(1, |looks| looks.saturating_add(1)));
        *all = leaders.into_iter().map(one_more).collect();
        all.clone()
    }
}

/// Monitors the leaders of the local replicas and starts an election when a quorum finds one unresponsive.
pub(crate) async fn watch(inner: Arc<Inner>, times: RaftTimeouts) {
    let patience = Duration::from_millis(times.election_min_ms);
    let mut looks = interval(patience / CHECKS);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        looks.tick().await;
        let led_by_another = |replica: Arc<Replica>| {
            let leader = replica.leader().filter(|&leader| leader != inner.node)?;
            Some((leader, replica))
        };
        let led: Vec<_> = inner.replicas().into_iter().filter_map(led_by_another).collect();
        let silences = inner.silences.check(led.iter().map(|(leader, _)| *leader).collect());
        let mut asked = BTreeSet::new();
        for (leader, replica) in led {
            let here = inner.clone();
            match silences[&leader] {
                SUSPECT_AFTER..CHECKS if asked.insert(leader) => inner.spawn_maintenance(async move {
                    let time = here.ask_peer::<u64>(leader, replica.shard, kind::TIME, &(), patience);
                    if time.await.is_some() {
                        here.silences.heard(leader);
                    }
                }),
                // Beyond this range, Raft's own election timeout takes over.
                looks if (CHECKS..2 * CHECKS).contains(&looks) => {
                    inner.spawn_maintenance(here.poll_peers(replica, leader))
                }
                _ => {}
            }
        }
    }
}

impl Inner {
    async fn poll_peers(self: Arc<Self>, replica: Arc<Replica>, leader: NodeId) {
        let agrees = |is_silent: bool| is_silent;
        let agreed = self.quorum_confirms(&replica, BTreeSet::from([self.node]), (kind::SILENT, leader), agrees);
        if agreed.await && self.silences.is_silent(leader) {
            crate::shards::failover::campaign_against(&self, replica, leader);
        }
    }
}
