//! A deterministic simulation of tenant moves, with the real coordinator and state machines.
//!
//! Raft is reduced to its guarantee, one log per shard. Proposals are lost, repeated and delayed, shards are cut off,
//! replicas lag and restart from snapshots, and coordinators crash, stall and compete. Clients route with stale metadata.
//! The oracle is a copy of the tenant that never moves. Sinks, sockets and the archive are not simulated, and are covered
//! by `chaos-tests/drills/test_moves.py`.
//!
//! `KAIWA_SIMULATION_SEEDS=100..200` selects the seeds.

mod actors;
mod world;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use tokio::task::JoinSet;

use self::world::World;

const DURATION: Duration = Duration::from_secs(20);
const STEPS: [&str; 12] = [
    "claimed",
    "begun",
    "copied",
    "drained",
    "frozen",
    "prepared",
    "committed",
    "activated",
    "released",
    "aborted",
    "resumed",
    "discarded",
];

/// Failpoints are global, so a test that sets one runs alone.
static FAILPOINTS: RwLock<()> = RwLock::new(());

/// How often each notable thing happened.
type Coverage = BTreeMap<String, u64>;

fn seeds() -> Range<u64> {
    let range = std::env::var("KAIWA_SIMULATION_SEEDS").unwrap_or_else(|_| "0..30".to_owned());
    let (start, end) = range.split_once("..").expect("a range such as 100..200");
    start.parse().unwrap()..end.parse().unwrap()
}

/// Runs `future` on a new runtime with one thread and a paused clock, which makes the run reproducible.
fn run_paused<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap();
    runtime.block_on(future)
}

/// Returns the run's coverage and the shards' digests, or the first violated invariant.
fn simulate(seed: u64) -> anyhow::Result<(Coverage, Vec<u64>)> {
    run_paused(async {
        let world = Arc::new(Mutex::new(World::new(seed)));
        let mut tasks = JoinSet::new();
        tasks.spawn(actors::operator(world.clone()));
        tasks.spawn(actors::faults(world.clone()));
        tasks.spawn(actors::coordinator(world.clone(), 0));
        tasks.spawn(actors::coordinator(world.clone(), 1));
        for number in 0..3 {
            tasks.spawn(actors::client(world.clone(), number));
        }
        let ended = tokio::time::timeout(DURATION, tasks.join_next()).await;
        tasks.shutdown().await;
        world.lock().verdict()?;
        anyhow::ensure!(ended.is_err(), "an actor failed: {ended:?}");

        let recoveries = world.lock().recoveries();
        if seed.is_multiple_of(4) {
            actors::delete_during_a_move(&world).await;
        }
        actors::settle(&world).await?;
        for (kind, recovered) in recoveries {
            let recovered = Arc::new(Mutex::new(recovered));
            let settled = actors::settle(&recovered).await;
            recovered
                .lock()
                .coverage
                .keys()
                .for_each(|what| world.lock().count(what));
            settled.map_err(|error| error.context(format!("after a {kind}")))?;
        }
        let world = world.lock();
        Ok((world.coverage.clone(), world.digests()))
    })
}

#[test]
#[allow(clippy::print_stdout)]
fn a_tenant_has_one_owner_and_loses_nothing() {
    let _shared = FAILPOINTS.read();
    let mut total = Coverage::new();
    for seed in seeds() {
        let (coverage, _) = simulate(seed).unwrap_or_else(|error| panic!("seed {seed}: {error:#}"));
        coverage
            .into_iter()
            .for_each(|(what, count)| *total.entry(what).or_default() += count);
    }
    println!("{total:?}");
    if seeds().count() >= 30 {
        let faults = STEPS
            .iter()
            .flat_map(|step| ["crash", "stall", "restart", "partition"].map(|fault| format!("{fault} when {step}")));
        let others = [
            "completed",
            "rolled_back",
            "repeated",
            "misrouted",
            "promotion",
            "restore",
            "refused backup",
            "deletion",
        ];
        for what in faults.chain(others.map(str::to_owned)) {
            assert!(total.contains_key(&what), "no run covered: {what}");
        }
    }
}

#[test]
fn a_tenant_moves_while_the_standby_is_down_and_survives_every_promotion() {
    let _shared = FAILPOINTS.read();
    run_paused(async {
        let world = Arc::new(Mutex::new(World::new(0)));
        actors::move_without_standby(&world).await.unwrap();

        // The standby returns, and is promoted when it has received any part of each log.
        let (promotions, mut covered) = (world.lock().promotions(), Coverage::new());
        for (number, promoted) in promotions.into_iter().enumerate() {
            let promoted = Arc::new(Mutex::new(promoted));
            let settled = actors::settle(&promoted).await;
            settled.unwrap_or_else(|error| panic!("promotion {number}: {error:#}"));
            covered.append(&mut promoted.lock().coverage);
        }
        for what in ["forgotten move", "reverted move", "reported loss"] {
            assert!(covered.contains_key(what), "no promotion covered: {what}");
        }

        world.lock().is_standby_down = false;
        actors::settle(&world).await.unwrap();
    });
}

#[test]
fn a_recovery_that_keeps_the_release_assigns_the_tenant_to_its_copy() {
    let _shared = FAILPOINTS.read();
    run_paused(async {
        // The tenant starts on shard 1.
        for route in [vec![2], vec![2, 3], vec![2, 1]] {
            let world = Arc::new(Mutex::new(World::new(0)));
            actors::move_along(&world, &route).await.unwrap();
            let (survivors, mut adopted) = (world.lock().promotions(), 0);
            for (number, survivor) in survivors.into_iter().enumerate() {
                let survivor = Arc::new(Mutex::new(survivor));
                let result = actors::recover_released(&survivor, route[route.len() - 1]).await;
                if result.unwrap_or_else(|error| panic!("route {route:?}, survivor {number}: {error:#}")) {
                    adopted += 1;
                }
            }
            // The metadata has no record, or a record in each phase before the commit.
            assert!(adopted >= 4, "route {route:?} covered {adopted} recoveries");
        }
    });
}

#[test]
fn a_seed_reproduces_its_run() {
    let _shared = FAILPOINTS.read();
    assert_eq!(simulate(seeds().start).unwrap(), simulate(seeds().start).unwrap());
}

#[test]
fn the_known_bug_of_two_owners_is_found() {
    let _exclusive = FAILPOINTS.write();
    fail::cfg("moves::two_owners", "return").unwrap();
    let found = (0..5)
        .filter_map(|seed| simulate(seed).err())
        .any(|error| error.to_string().contains("two owners"));
    fail::remove("moves::two_owners");
    assert!(found);
}
