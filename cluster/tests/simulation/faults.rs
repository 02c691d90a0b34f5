//! Fault injection for the simulation. Three concurrent tasks inject machine, network and membership faults, with
//! random pauses in between.

mod machines;
mod network;
mod transfers;

use rand::Rng;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::world::{World, pause};

/// The names of all simulated faults. The simulation test fails if any of them occurs too rarely.
pub(crate) const FAULTS: [&str; 28] = [
    "bridge",
    "clock drifts",
    "clock jumps",
    "connection reset",
    "crash",
    "cut off",
    "disk full",
    "disk lost",
    "disk slow",
    "frame repeated",
    "fsync fails",
    "frames lost",
    "leader handed over",
    "link cut",
    "link held",
    "log rotten",
    "node added",
    "node held",
    "node removed",
    "node replaced",
    "one-way cut",
    "power lost",
    "replica stopped",
    "ring",
    "rows rotten",
    "snapshot rotten",
    "torn write",
    "transfer interrupted",
];

/// Injects faults for the configured duration. Returns a task that completes any membership change still in progress.
pub(super) async fn run(world: &World) -> JoinHandle<()> {
    let seed = world.settings.seed;
    let seeded = |course: u64| SmallRng::seed_from_u64(seed ^ (0xfa_17 + course));
    let end = Instant::now() + world.settings.faults_for;
    let changes = tokio::spawn(transfers::run(world.clone(), seeded(2), end));
    tokio::join!(
        machines::run(world, seeded(0), end),
        network::run(world, seeded(1), end)
    );
    let (world, mut random) = (world.clone(), seeded(3));
    tokio::spawn(async move {
        let ended = changes.await;
        ended.expect("the membership fault task does not panic");
        // A machine fault may have destroyed a disk after the membership task finished.
        world.replace_destroyed(&mut random).await;
    })
}

/// Waits for a random delay and returns a number in `0..100` that selects the next fault. Returns `None` after `end` or
/// once an invariant is violated.
async fn next(world: &World, random: &mut SmallRng, end: Instant) -> Option<u32> {
    pause(random, 50..600).await;
    (Instant::now() < end && !world.oracle.is_violated()).then(|| random.random_range(0..100))
}
