//! One heartbeat timer for all shards of a node.
//!
//! openraft ticks each replica about five times per heartbeat interval, each at its own phase, which is most of an idle node's work. A tick
//! does two things: a leader sends a heartbeat if one is due, and a follower checks its election timeout. This task pauses the tick of a
//! replica that needs it for neither:
//!
//! - A leader's heartbeats are triggered from here, so those of all shards leave together.
//! - A follower that accepted a heartbeat in the last round cannot time out in the next. Its tick resumes at most two heartbeat intervals
//!   after the last one, and the election timeout is at least that long, so no election starts later than it would have.
//!
//! Every other replica ticks as usual. Safety never depends on ticks: leases and timeouts are compared with the clock.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::task::coop::unconstrained;
use tokio::time::{MissedTickBehavior, interval};

use crate::shards::Inner;

/// Once per `heartbeat_interval`, sends the heartbeats of all shards that this node leads, and pauses openraft's own
/// timer on replicas that do not need it.
pub(crate) async fn run(inner: Arc<Inner>, heartbeat_interval: Duration) {
    let mut rounds = interval(heartbeat_interval);
    rounds.set_missed_tick_behavior(MissedTickBehavior::Delay);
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
