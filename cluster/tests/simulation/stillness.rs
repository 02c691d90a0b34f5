//! A fault that stalls the leader while its connections stay open. It runs without other faults, to measure the
//! failover time.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::world::{SHARD, World};
use cluster::transport::NodeId;

/// A simulated stall of the leader. It can pause the leader's Raft task, its links to followers, or both, for a given
/// duration.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stillness {
    /// Whether the leader's Raft core is paused, which stops its heartbeats.
    pub core: bool,
    /// The number of followers that cannot exchange frames with the leader during the stall.
    pub links: usize,
    pub length: Duration,
}

/// Stalls the leader and returns the milliseconds until another node takes over, or `None` if none does.
pub(super) async fn replaced_after_ms(world: &World, still: Stillness) -> Option<u64> {
    sleep(Duration::from_secs(1)).await;
    let leader = world.leader().expect("a healthy cluster has a leader");
    assert_eq!(leader, 1, "only the founder's Raft core can be paused");
    let gate = world.life(leader).expect("the leader is running").gate;
    let others: Vec<u64> = world.members.all().into_iter().filter(|&node| node != leader).collect();
    let ways = others.iter().take(still.links);
    let ways = ways.flat_map(|&other| [(NodeId(leader), NodeId(other)), (NodeId(other), NodeId(leader))]);
    let leads = |node: &u64| {
        world
            .shards(*node)
            .and_then(|shards| shards.leadership(SHARD))
            .is_some_and(|now| now.borrow().ready)
    };
    let fault = async {
        if still.core {
            gate.shut();
        }
        ways.clone().for_each(|(from, to)| world.net.hold(from, to));
        sleep(still.length).await;
        ways.clone().for_each(|(from, to)| world.net.let_go(from, to));
        gate.open();
    };
    let began = Instant::now();
    let replaced = tokio::time::timeout(still.length + Duration::from_secs(1), async {
        while !others.iter().any(leads) {
            sleep(Duration::from_millis(1)).await;
        }
        began.elapsed().as_millis() as u64
    });
    tokio::join!(fault, replaced).1.ok()
}
