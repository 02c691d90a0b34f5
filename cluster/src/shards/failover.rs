//! Fast failover that skips the election timeout when the leader's process has died.
//!
//! When the connection to a leader closes, this node reconnects immediately. If the connection is refused or reaches a
//! restarted process, the old leader is gone, because a restarted leader does not resume its term. This node then drops
//! the leader's lease and starts an election with a pre-vote. The surviving nodes start their elections one after
//! another in node ID order, so the first usually wins without a split vote. On a busy machine an election can still be
//! running when the next node's turn comes, so a node that has just voted waits for the result. If only two voters
//! survive, one that denies the other's pre-vote takes its turn at once.
//!
//! A node drops only its own copy of the lease. Followers that still hear from the leader deny their votes, so one bad
//! connection cannot depose a leader. Power failures and partitions do not cause refused connections.
//! `shards/maintenance/failure_detector.rs` detects those.
//!
//! openraft has no API for dropping a lease. This module uses `handle_transfer_leader`, which drops the lease on every
//! node other than the transfer's target.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::raft::TransferLeaderRequest;
use parking_lot::Mutex;
use tokio::sync::broadcast::{self, error::RecvError};
use tokio_util::sync::CancellationToken;

use super::Inner;
use crate::shard::Replica;
use crate::transport::{CallError, LinkEvent, NodeId, Purpose};

/// After a leader dies, the surviving nodes start elections in node ID order, this far apart. The delay slightly
/// exceeds the duration of an election: two round trips and a log flush.
const RANK_DELAY: Duration = Duration::from_millis(25);
/// The additional election delay for a node whose disk is nearly full, which lets other nodes win.
const LOW_DELAY: Duration = Duration::from_secs(1);
/// Maximum number of election attempts after a leader is found dead. Waiting for another node's election counts as an
/// attempt. After that, the follower falls back to the normal election timeout.
const ATTEMPTS: u32 = 8;
/// The number of attempts to connect to a leader after its connection has closed. An exiting process closes its listener
/// last, and resets a connection that arrives before then.
const PROBES: u32 = 2;

/// The last known incarnation of each peer, a number that changes whenever the peer's process restarts.
#[derive(Default)]
struct Peers {
    incarnations: Mutex<BTreeMap<NodeId, u64>>,
}

impl Peers {
    /// Records a peer's incarnation number and returns whether it has changed, which means that the peer has restarted.
    fn is_new(&self, peer: NodeId, incarnation: u64) -> bool {
        let before = self.incarnations.lock().insert(peer, incarnation);
        before.is_some_and(|before| before != incarnation)
    }

    /// Forgets a process whose exit is known. Reconnecting to its successor can take a second, and must not report the
    /// exit again, because the successor may be the leader by then.
    fn forget(&self, peer: NodeId) {
        self.incarnations.lock().remove(&peer);
    }
}

/// Watches peer connection events and starts a failover when a leader's process is gone. Runs until `stop` is canceled.
pub(crate) async fn watch(inner: Arc<Inner>, mut events: broadcast::Receiver<LinkEvent>, stop: CancellationToken) {
    let peers = Arc::new(Peers::default());
    loop {
        let event = tokio::select! {
            biased;
            () = stop.cancelled() => return,
            event = events.recv() => event,
        };
        match event {
            Ok(LinkEvent::Down {
                peer,
                purpose: Purpose::Raft,
                ..
            }) if leads_any_shard(&inner, peer) => {
                let (inner, peers) = (inner.clone(), peers.clone());
                inner.commit_tasks.clone().spawn(async move {
                    if has_exited(&inner, &peers, peer).await {
                        leader_is_gone(&inner, peer);
                    }
                });
            }
            Ok(LinkEvent::Refused { peer }) => {
                peers.forget(peer);
                leader_is_gone(&inner, peer);
            }
            Ok(LinkEvent::Up { peer, incarnation, .. }) => {
                if peers.is_new(peer, incarnation) {
                    leader_is_gone(&inner, peer);
                }
            }
            Ok(_) => {}
            Err(RecvError::Lagged(_)) => {}
            Err(RecvError::Closed) => return,
        }
    }
}

/// Returns whether the process to which a connection has just closed is gone.
async fn has_exited(inner: &Inner, peers: &Peers, peer: NodeId) -> bool {
    for _ in 0..PROBES {
        match inner.transport.probe(peer).await {
            Err(CallError::Refused(_)) => return true,
            Ok(incarnation) => return peers.is_new(peer, incarnation),
            Err(_) => {}
        }
    }
    false
}

fn leads_any_shard(inner: &Inner, peer: NodeId) -> bool {
    inner.replicas().iter().any(|replica| replica.leader() == Some(peer))
}

fn leader_is_gone(inner: &Arc<Inner>, dead: NodeId) {
    for replica in inner.replicas() {
        campaign_against(inner, replica, dead);
    }
}

/// Starts an election in the background if the failed node `dead` is the replica's current leader.
pub(crate) fn campaign_against(inner: &Inner, replica: Arc<Replica>, dead: NodeId) {
    if replica.leader() == Some(dead) && replica.is_member() {
        let low = inner.disk_low.load(Ordering::Relaxed) || replica.lacks_rows();
        inner.commit_tasks.spawn(campaign(replica, inner.node, dead, low));
    }
}

/// Starts elections to replace the leader `dead`, without waiting for its lease to expire. Stops when a new leader is
/// elected or the attempt limit is reached.
async fn campaign(replica: Arc<Replica>, node: NodeId, dead: NodeId, low: bool) {
    let (vote, rank, survivors) = {
        let metrics = replica.raft.metrics();
        let metrics = metrics.borrow_watched();
        if !metrics.vote.committed || metrics.vote.leader_id.voted_for != dead.0 {
            return;
        }
        let survivors = || metrics.membership_config.voter_ids().filter(|&voter| voter != dead.0);
        let earlier = survivors().filter(|&voter| voter < node.0);
        (metrics.vote, earlier.count() as u32, survivors().count())
    };
    if !replica.may_campaign() {
        return;
    }
    // Several events can report the same failure. Campaign only once per term.
    if replica.campaigned_against.swap(vote.leader_id.term, Ordering::Relaxed) == vote.leader_id.term {
        return;
    }
    // Naming the dead leader as the target only drops the lease. A normal election follows.
    let drop_lease = TransferLeaderRequest::new(vote, dead.0, None);
    if replica.raft.handle_transfer_leader(drop_lease).await.is_err() {
        return;
    }
    tracing::info!(shard = %replica.shard, %dead, rank, "the leader is down or unresponsive; starting an election");
    let mut leadership = replica.leadership.subscribe();
    let mut wait = RANK_DELAY * rank + if low { LOW_DELAY } else { Duration::ZERO };
    let (mut term, mut between) = (vote.leader_id.term, RANK_DELAY * (2 + rank));
    for _ in 0..ATTEMPTS {
        let changed = leadership.wait_for(|now| now.term != vote.leader_id.term && now.leader.is_some());
        tokio::select! {
            biased;
            _ = changed => return,
            // Of two survivors, neither can win without the other, so a denial passes the turn to this node.
            () = replica.inbound.denied_pre_vote(RANK_DELAY), if survivors == 2 && !low => {}
            // Even an empty sleep lasts until the timer's next millisecond.
            () = std::future::ready(()), if wait.is_zero() => {}
            () = tokio::time::sleep(wait) => {}
        }
        wait = between;
        let promised = replica.promised.term();
        if std::mem::replace(&mut term, promised) != promised {
            // Another election is in progress, and starting one would disrupt it. If it fails, the next one gets more
            // time.
            between *= 2;
        } else if replica.raft.trigger().elect(true).await.is_err() {
            return;
        }
    }
    // An unresponsive leader may have recovered. Allow another campaign if it fails later in the same term.
    let _ = replica
        .campaigned_against
        .compare_exchange(vote.leader_id.term, 0, Ordering::Relaxed, Ordering::Relaxed);
}
