//! Process and disk faults.

use std::sync::atomic::Ordering;
use std::time::Duration;

use rand::Rng;
use rand::rngs::SmallRng;
use tokio::time::Instant;

use super::super::disk::NodeFiles;
use super::super::world::{SHARD, World, disk_behaviour, pause};
use cluster::shards::Shards;
use cluster::status::Role;
use cluster::storage::simulated::SimulatedDisk;
use cluster::transport::NodeId;

pub(super) async fn run(world: &World, mut random: SmallRng, end: Instant) {
    let random = &mut random;
    while let Some(choice) = super::next(world, random, end).await {
        match choice {
            0..30 => crash_one(world, random).await,
            30..38 | 80..92 => corrupt_storage(world, random).await,
            38..53 => crash_several(world, random).await,
            53..63 => slow_disk(world, random),
            63..72 => disk_fault(world, random, "disk full").await,
            72..80 => disk_fault(world, random, "fsync fails").await,
            _ => hand_over(world, random),
        }
    }
}

/// Crashes one node, usually the leader, and restarts it after a random delay that is often very short.
async fn crash_one(world: &World, random: &mut SmallRng) {
    let node = world.any_node(random, 0.7);
    world.crash(node, random.random_bool(0.5), random.random_bool(0.5));
    match random.random_bool(0.6) {
        true => pause(random, 1..30).await,
        false => pause(random, 30..1_500).await,
    }
    bring_back(world, node, random).await;
}

/// Restarts a node if it is still a member, and notifies its peers after a random delay.
pub(super) async fn bring_back(world: &World, node: u64, random: &mut SmallRng) {
    if world.members.all().contains(&node) {
        world.start_or_blame(node).await;
        announce_later(world, node, random);
    }
}

fn announce_later(world: &World, node: u64, random: &mut SmallRng) {
    let (net, notice_ms) = (world.net.clone(), random.random_range(0..600));
    tokio::spawn(async move {
        tokio::time::sleep(Duration::from_millis(notice_ms)).await;
        net.announce(NodeId(node));
    });
}

/// Crashes all nodes or all but one, simultaneously or in quick succession, and then restarts them.
async fn crash_several(world: &World, random: &mut SmallRng) {
    let spared = if random.random_bool(0.5) {
        0
    } else {
        world.any_node(random, 0.0)
    };
    for node in world.members.all().into_iter().filter(|&node| node != spared) {
        world.crash(node, random.random_bool(0.5), random.random_bool(0.5));
        if random.random_bool(0.3) {
            pause(random, 1..20).await;
        }
    }
    for node in world.members.all() {
        pause(random, 1..300).await;
        bring_back(world, node, random).await;
    }
}

/// Sets a random fsync latency on one node's disk, which can make it slower or faster.
fn slow_disk(world: &World, random: &mut SmallRng) {
    let node = world.any_node(random, 0.5);
    let fsync_max_us = [2_000, 20_000, 60_000][random.random_range(0..3)];
    world.with_node(node, |node| node.disk.set_behavior(disk_behaviour(fsync_max_us)));
    world.oracle.fired("disk slow");
}

/// Injects a temporary disk fault into a node, then restarts the node. `kind` selects a full disk or failing flushes.
async fn disk_fault(world: &World, random: &mut SmallRng, kind: &'static str) {
    let node = world.any_node(random, 0.6);
    let Some(life) = world.life(node) else {
        return;
    };
    let set = |on| {
        world.with_node(node, |node| match kind {
            "disk full" => node.disk.fill(on),
            _ => node.disk.fail_flushes(on),
        });
    };
    life.troubled.store(true, Ordering::Relaxed);
    set(true);
    // A busy replica stops quickly, but an idle one may never notice the fault.
    let until = Instant::now() + Duration::from_millis(random.random_range(100..1_200));
    while Instant::now() < until && !has_stopped(&life.shards) && life.lives.load(Ordering::Relaxed) {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    if has_stopped(&life.shards) {
        world.oracle.fired(kind);
    }
    pause(random, 1..500).await;
    set(false);
    if life.lives.load(Ordering::Relaxed) {
        world.crash(node, random.random_bool(0.5), false);
    }
    pause(random, 1..200).await;
    bring_back(world, node, random).await;
}

fn has_stopped(shards: &Shards) -> bool {
    shards.status().shards.iter().any(|shard| shard.role == Role::Stopped)
}

/// Crashes a node and damages its log, its snapshot, its row store or its whole disk. Then restarts it, so that it
/// repairs itself while other faults continue, or leaves it to be replaced with a new node.
async fn corrupt_storage(world: &World, random: &mut SmallRng) {
    // Two damaged nodes can have had the only copies of an entry.
    let has_rows = |node| world.shards(node).is_some_and(|shards| !shards.lacks_rows(SHARD));
    let is_intact = |node| has_rows(node) && world.with_node(node, |node| node.files.is_intact());
    if !world.members.may_lose_one() || !world.members.all().into_iter().all(is_intact) {
        return;
    }
    let node = world.any_node(random, 0.3);
    if world.life(node).is_none() {
        return;
    }
    world.crash(node, random.random_bool(0.5), random.random_bool(0.5));
    let kinds = [
        "log rotten",
        "log rotten",
        "disk lost",
        "snapshot rotten",
        "rows rotten",
        "node destroyed",
    ];
    let kind = kinds[random.random_range(0..kinds.len())];
    match kind {
        "node destroyed" => return world.members.destroy(node),
        "log rotten" | "disk lost" => world.oracle.log_lost(node),
        _ => {}
    }
    let fired = world.with_node(node, |node| {
        node.rots = true;
        match kind {
            "log rotten" => node.disk.damage_log(SHARD),
            "rows rotten" => node.disk.damage_rows(),
            "snapshot rotten" => return node.files.damage_newest_snapshot(SHARD),
            _ => {
                node.disk = SimulatedDisk::new(random.random(), disk_behaviour(2_000));
                node.files = NodeFiles::default();
            }
        }
        true
    });
    if fired {
        world.oracle.fired(kind);
    }
    pause(random, 1..300).await;
    world.with_node(node, |node| node.rots = false);
    bring_back(world, node, random).await;
}

/// Requests a graceful leadership transfer to a random node.
fn hand_over(world: &World, random: &mut SmallRng) {
    let (asked, to) = (world.any_node(random, 0.3), NodeId(world.any_node(random, 0.0)));
    if let Some(shards) = world.shards(asked) {
        let oracle = world.oracle.clone();
        tokio::spawn(async move {
            let changed = tokio::time::timeout(Duration::from_secs(2), shards.transfer_leader(SHARD, to)).await;
            if matches!(changed, Ok(Ok(()))) {
                oracle.fired("leader handed over");
            }
        });
    }
}
