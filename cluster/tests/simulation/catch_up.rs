//! Adds a node while clients write, over a link so slow that the whole log is replaced many times during the transfer.

use std::time::Duration;

use rand::SeedableRng;
use rand::rngs::SmallRng;
use tokio::time::{sleep, timeout};

use super::ledger::LARGE_ROWS_UNTIL;
use super::world::{SHARD, World};
use cluster::transport::NodeId;

const BYTES_PER_SECOND: u64 = 2_000_000;
const INTERRUPT_AFTER_BYTES: u64 = 16_000_000;
const WITHIN: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(10);

/// What happens when most of the rows have been transferred.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Interruption {
    None,
    LinkCut,
    ReceiverCrash,
    LeaderChange,
}

pub(super) async fn add_node(world: &World, interruption: Interruption) {
    let scenario = async {
        let purged = |node| {
            world
                .shards(node)
                .map_or(0, |shards| shards.status().shards[0].purged_index)
        };
        while world
            .members
            .all()
            .into_iter()
            .any(|node| purged(node) <= LARGE_ROWS_UNTIL)
        {
            sleep(POLL).await;
        }
        world.net.limit_transfers(BYTES_PER_SECOND);
        let mut random = SmallRng::seed_from_u64(world.settings.seed);
        tokio::join!(world.add(&mut random), interrupt(world, interruption));
    };
    if timeout(WITHIN, scenario).await.is_err() {
        world.oracle.violated("I: the new node never became a voter".to_owned());
    }
}

async fn interrupt(world: &World, interruption: Interruption) {
    while world.net.transferred_bytes() < INTERRUPT_AFTER_BYTES {
        sleep(POLL).await;
    }
    let pieces = *world.net.pieces.borrow();
    let (leader, new) = (pieces.from, pieces.to);
    match interruption {
        Interruption::None => {}
        Interruption::LinkCut => {
            world.net.cut(leader, new);
            sleep(Duration::from_millis(800)).await;
            world.net.restore_link(leader, new);
        }
        Interruption::ReceiverCrash => {
            world.crash(new.0, true, false);
            sleep(Duration::from_millis(300)).await;
            world.start_or_blame(new.0).await;
            world.net.announce(new);
        }
        Interruption::LeaderChange => {
            let shards = world.shards(leader.0).expect("the leader is running");
            let moved = shards.transfer_leader(SHARD, NodeId(leader.0 % 3 + 1)).await;
            moved.expect("a healthy voter takes over");
        }
    }
}
