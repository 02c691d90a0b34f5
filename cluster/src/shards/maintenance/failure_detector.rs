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
//! The second half of the silence is measured in polls rather than in elapsed time, so a node that was itself paused does
//! not suspect its peers. While the leaders are heard from, there are no polls and no timer expires.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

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
/// The least interval at which a node's frames restart the timer. It is below the default heartbeat interval, so the
/// timer does not expire while heartbeats arrive.
const POSTPONE_INTERVAL: Duration = Duration::from_millis(45);

/// A detector of unresponsive leaders.
#[derive(Default)]
pub(crate) struct FailureDetector {
    silences: Mutex<BTreeMap<NodeId, Silence>>,
    /// Makes [`watch`] set its timer again.
    postponed: Notify,
}

#[derive(Clone, Copy)]
struct Silence {
    /// When the node was last heard from or checked.
    since: Instant,
    /// The number of liveness checks since then. The first [`SUSPECT_AFTER`] are counted without being made.
    checks: u32,
    /// When the node last restarted the timer.
    postponed_at: Instant,
}

impl Silence {
    fn start(since: Instant) -> Self {
        Self {
            since,
            checks: 0,
            postponed_at: since,
        }
    }

    fn is_new(self, now: Instant) -> bool {
        self.checks == 0 && now < self.postponed_at + POSTPONE_INTERVAL
    }
}

impl FailureDetector {
    pub(crate) fn heard(&self, node: NodeId) {
        let now = Instant::now();
        let mut silences = self.silences.lock();
        match silences.get_mut(&node) {
            Some(silence) if silence.is_new(now) => silence.since = now,
            // An unknown node may have become a leader.
            _ => {
                silences.insert(node, Silence::start(now));
                self.postponed.notify_one();
            }
        }
    }

    pub(crate) fn is_silent(&self, node: NodeId) -> bool {
        let silences = self.silences.lock();
        silences.get(&node).is_some_and(|of| of.checks >= CONFIRM_AFTER)
    }

    /// Counts the liveness checks that are due, `interval` apart, and returns each leader's count if it has changed.
    /// Also returns when the next check is due. Other nodes are forgotten.
    fn check(&self, leaders: &BTreeSet<NodeId>, interval: Duration) -> (BTreeMap<NodeId, u32>, Instant) {
        let (now, mut all, mut counts) = (Instant::now(), self.silences.lock(), BTreeMap::new());
        let mut next = now + interval * CHECKS;
        all.retain(|node, silence| leaders.contains(node) || silence.is_new(now));
        for &leader in leaders {
            let silence = all.entry(leader).or_insert(Silence::start(now));
            let wait = |checks| interval * if checks == 0 { SUSPECT_AFTER } else { 1 };
            if now >= silence.since + wait(silence.checks) {
                (silence.since, silence.checks) = (now, silence.checks.saturating_add(1).max(SUSPECT_AFTER));
                counts.insert(leader, silence.checks);
            }
            next = next.min(silence.since + wait(silence.checks));
        }
        (counts, next)
    }
}

/// Monitors the leaders of the local replicas and starts an election when a quorum finds one unresponsive.
pub(crate) async fn watch(inner: Arc<Inner>, times: RaftTimeouts) {
    let patience = Duration::from_millis(times.election_min_ms);
    loop {
        let led_by_another = |replica: Arc<Replica>| {
            let leader = replica.leader().filter(|&leader| leader != inner.node)?;
            Some((leader, replica))
        };
        let led: Vec<_> = inner.replicas().into_iter().filter_map(led_by_another).collect();
        let leaders = led.iter().map(|(leader, _)| *leader).collect();
        let (silences, next) = inner.silences.check(&leaders, patience / CHECKS);
        let mut asked = BTreeSet::new();
        for (leader, replica) in led {
            let here = inner.clone();
            match silences.get(&leader).copied().unwrap_or(0) {
                SUSPECT_AFTER..CHECKS if asked.insert(leader) => inner.spawn_on_commit_thread(async move {
                    let time = here.ask_peer::<u64>(leader, replica.shard, kind::TIME, &(), patience);
                    if time.await.is_some() {
                        here.silences.heard(leader);
                    }
                }),
                // Beyond this range, Raft's own election timeout takes over.
                looks if (CHECKS..2 * CHECKS).contains(&looks) => {
                    inner.spawn_on_commit_thread(here.poll_peers(replica, leader))
                }
                _ => {}
            }
        }
        let _ = timeout_at(next, inner.silences.postponed.notified()).await;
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
