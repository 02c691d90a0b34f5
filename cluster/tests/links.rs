//! Runs the real transport over simulated TCP. Three nodes call each other while hosts crash and the network is
//! partitioned or stalled.
//!
//! The tests check that:
//!
//! - Each reply matches its call, and every call completes by its deadline.
//! - Frames arrive in order on each connection and are never duplicated.
//! - A running peer is never reported as dead.
//! - Send queues are bounded.
//! - The same seed produces the same run.
//!
//! TLS is disabled because its keys and nonces cannot be derived from the seed.

#[path = "links/chatter.rs"]
mod chatter;
mod seeds;
#[path = "links/sockets.rs"]
mod sockets;
#[path = "links/truth.rs"]
mod truth;

use std::time::Duration;

use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use self::truth::{Seen, Truth};

const NODES: [u64; 3] = [1, 2, 3];
const SEEDS: u64 = 8;
const FAULTS_FOR: Duration = Duration::from_secs(12);
/// How long the nodes have to reconnect after fault injection stops.
const QUIET: Duration = Duration::from_secs(6);

fn host(node: u64) -> String {
    format!("node-{node}")
}

/// Advances Tokio's task ID counter to a multiple of 64, to keep runs deterministic.
///
/// Tokio drops a crashed host's tasks in an order that depends on their IDs modulo a small power of two. The counter is
/// global to the process, so runs must not overlap.
fn align_task_numbers() {
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    let runtime = runtime.expect("a runtime can be built");
    let next = || {
        runtime
            .spawn(async {})
            .id()
            .to_string()
            .parse::<u64>()
            .expect("a number")
    };
    while next() % 64 != 0 {}
}

/// Runs one seed on a new thread, because some libraries keep their random state per thread.
fn run(seed: u64) -> Seen {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _one = ONE_AT_A_TIME.lock();
    align_task_numbers();
    let running = std::thread::Builder::new().name(format!("links-{seed}"));
    let running = running.spawn(move || run_here(seed)).expect("a thread can be started");
    running.join().unwrap_or_else(|_| panic!("seed {seed} panicked"))
}

fn run_here(seed: u64) -> Seen {
    cluster::environment::seed_this_thread(seed);
    let truth = Truth::new();
    let mut simulation = turmoil::Builder::new()
        .rng_seed(seed)
        .simulation_duration(FAULTS_FOR + 3 * QUIET)
        .min_message_latency(Duration::from_millis(1))
        .max_message_latency(Duration::from_millis(20))
        .build();
    for node in NODES {
        let truth = truth.clone();
        simulation.host(host(node), move || chatter::run(node, seed, truth.clone()));
    }
    let mut driver = Driver {
        simulation: &mut simulation,
        truth: truth.clone(),
        random: SmallRng::seed_from_u64(seed),
    };
    driver.inject_faults();
    driver.go_on_for(QUIET);
    truth.demand_service(Duration::from_secs(2), driver.simulation.elapsed());
    truth.stop();
    driver.go_on_for(Duration::from_secs(3));
    truth.seen()
}

struct Driver<'a, 'b> {
    simulation: &'a mut turmoil::Sim<'b>,
    truth: Truth,
    random: SmallRng,
}

impl Driver<'_, '_> {
    fn go_on_for(&mut self, time: Duration) {
        let until = self.simulation.elapsed() + time;
        while self.simulation.elapsed() < until {
            self.truth.now(self.simulation.elapsed());
            self.simulation.step().expect("no host fails");
        }
    }

    fn go_on(&mut self, ms: std::ops::Range<u64>) {
        let ms = self.random.random_range(ms);
        self.go_on_for(Duration::from_millis(ms));
    }

    fn inject_faults(&mut self) {
        self.go_on_for(Duration::from_secs(1));
        while self.simulation.elapsed() < FAULTS_FOR {
            let one = NODES[self.random.random_range(0..NODES.len())];
            let other = 1 + one % NODES.len() as u64;
            let (one, other, node) = (host(one), host(other), one);
            match self.random.random_range(0..6) {
                0 | 1 => self.crash(node),
                2 => {
                    self.truth.fired("partition");
                    self.simulation.partition(one.as_str(), other.as_str());
                    self.go_on(50..5_000);
                    self.simulation.repair(one.as_str(), other.as_str());
                }
                3 => {
                    self.truth.fired("one-way partition");
                    self.simulation.partition_oneway(one.as_str(), other.as_str());
                    self.go_on(50..5_000);
                    self.simulation.repair_oneway(one.as_str(), other.as_str());
                }
                4 => {
                    self.truth.fired("hold");
                    self.simulation.hold(one.as_str(), other.as_str());
                    self.go_on(50..5_000);
                    self.simulation.release(one.as_str(), other.as_str());
                }
                _ => self.go_on(100..1_500),
            }
            self.go_on(50..800);
        }
    }

    /// Crashes and restarts a node. Some crashes simulate a power loss, in which peers do not see the connections
    /// close.
    fn crash(&mut self, node: u64) {
        let name = host(node);
        let loses_power = self.random.random_bool(0.3);
        let others = NODES.map(host).into_iter().filter(|other| *other != name);
        let others: Vec<String> = others.collect();
        if loses_power {
            others
                .iter()
                .for_each(|other| self.simulation.partition(name.as_str(), other.as_str()));
        }
        self.truth.fired(if loses_power { "power lost" } else { "crash" });
        self.truth.dies(node);
        self.simulation.crash(name.as_str());
        self.go_on(1..2_000);
        self.truth.lives(node);
        self.simulation.bounce(name.as_str());
        if loses_power {
            others
                .iter()
                .for_each(|other| self.simulation.repair(name.as_str(), other.as_str()));
        }
    }
}

#[test]
fn link_invariants_hold_under_faults() {
    let mut all = Seen::default();
    let seeds = seeds::range(SEEDS);
    let count = seeds.end - seeds.start;
    for seed in seeds {
        let seen = run(seed);
        assert!(seen.violations.is_empty(), "seed {seed}: {:#?}", seen.violations);
        all.add(&seen);
    }
    eprintln!("{count} seeds: {all:#?}");
    for fault in ["crash", "power lost", "partition", "one-way partition", "hold"] {
        assert!(
            all.count(fault) >= count / 4,
            "{fault} was injected too rarely: {all:#?}"
        );
    }
    for outcome in [
        "answered",
        "refused",
        "unreachable",
        "unknown",
        "busy",
        "down",
        "up",
        "goodbye",
    ] {
        assert!(
            all.count(outcome) > 0,
            "the outcome `{outcome}` never occurred: {all:#?}"
        );
    }
    assert!(all.count("answered") > count * 1_000, "{all:#?}");
}

#[test]
fn equal_seeds_give_equal_runs() {
    for seed in [1, 5] {
        let (first, second) = (run(seed), run(seed));
        assert_eq!(first, second);
        assert_ne!(first.trace, run(seed + 1_000).trace);
    }
}
