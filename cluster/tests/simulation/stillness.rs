//! One fault alone: the leader is not heard for a while, and no link ends.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::world::{SHARD, World};
use cluster::transport::NodeId;

/// What of the leader stands still, and for how long.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stillness {
    /// Its raft core: no heartbeats leave.
    pub core: bool,
    /// Its links to so many of the others.
    pub links: usize,
    pub length: Duration,
}

/// After how many milliseconds another led, if any did.
pub(super) async fn replaced_after_ms(world: &World, still: Stillness) -> Option<u64> {
    sleep(Duration::from_secs(1)).await;
    let leader = world.leader().expect("nothing has failed");
    let gate = world.life(leader).expect("it runs").gate;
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
