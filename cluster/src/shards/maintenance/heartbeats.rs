//! A single heartbeat timer for all shards of a node, which reduces idle CPU usage.
//!
//! openraft runs a separate timer for each replica, which ticks about five times per heartbeat interval. These ticks
//! are most of an idle node's work. On a tick, a leader sends a heartbeat if one is due, and a follower checks its
//! election timeout. This task pauses the timer in two cases:
//!
//! - On a leader, this task triggers the heartbeats instead, for all shards at once.
//! - A follower that accepted a heartbeat in the last interval cannot time out in the next. Its timer resumes at most
//!   two heartbeat intervals after the last heartbeat. The election timeout is at least that long, so no election is
//!   delayed.
//!
//! Every other replica ticks as usual. Safety never depends on ticks, because leases and timeouts are compared with the
//! clock.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::task::coop::unconstrained;

use crate::shards::Inner;
use crate::ticks::ticks;

/// Once per `heartbeat_interval`, sends the heartbeats of all shards that this node leads, and pauses openraft's own
/// timer on replicas that do not need it.
pub(crate) async fn run(inner: Arc<Inner>, heartbeat_interval: Duration) {
    let mut rounds = ticks(heartbeat_interval);
    loop {
        rounds.tick().await;
        for replica in inner.replicas() {
            let is_following = replica.inbound.take_heartbeat_accepted();
            let is_leader = replica.leader() == Some(inner.node);
            replica.raft.runtime_config().tick(!is_leader && !is_following);
            if is_leader {
                // A Raft core that has stopped, or whose queue is full, must not delay the other shards. Without `unconstrained`, tokio's
                // task budget would refuse the send once a node leads more than about a hundred shards.
                let _ = unconstrained(replica.raft.trigger().heartbeat()).now_or_never();
            }
        }
    }
}
