//! Runs simulations, each on its own thread and runtime, and defines their settings and results.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::{Builder, RngSeed};

use super::catch_up::Interruption;
use super::leader_crash::{Failover, LeaderCrash};
use super::sites::{self, Scenario};
use super::stillness::Stillness;
use super::world::World;

/// The parameters of one simulation run.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// The seed from which all randomness in the run is derived.
    pub seed: u64,
    /// How long faults are injected, in simulated time.
    pub faults_for: Duration,
    /// The fault-free period before the final checks, in simulated time.
    pub quiet_for: Duration,
    /// openraft's `enable_leader_restore` setting. Any value other than `Some(false)` injects a known bug.
    pub leader_restore: Option<bool>,
    /// The node whose wall clock runs ten seconds ahead of the others, if any.
    pub fast_clock: Option<u64>,
    /// An optional fault that freezes the leader or its links. It is injected before the clients and the other faults
    /// start.
    pub stillness: Option<Stillness>,
    /// If set, the leader crashes before the clients and the other faults start, and no snapshot is taken.
    pub leader_crash: Option<LeaderCrash>,
    /// If set, a node is added over a slow link before the other faults start, and its transfer is interrupted this way.
    pub slow_catch_up: Option<Interruption>,
    /// If set, two sites are simulated instead, and only the seed applies.
    pub sites: Option<Scenario>,
}

impl Settings {
    /// Returns the default settings for `seed`: seven seconds of faults and no injected bugs.
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            seed,
            faults_for: Duration::from_secs(7),
            quiet_for: Duration::ZERO,
            leader_restore: Some(false),
            fast_clock: None,
            stillness: None,
            leader_crash: None,
            slow_catch_up: None,
            sites: None,
        }
    }

    /// Returns the initial number of nodes. Every fourth seed uses five, which allows partial network partitions that
    /// three nodes cannot form.
    pub(crate) fn nodes(&self) -> u64 {
        if self.seed % 4 == 3 { 5 } else { 3 }
    }

    /// Returns whether snapshots are padded so that they are transferred in several chunks.
    pub(crate) fn large_states(&self) -> bool {
        self.seed.is_multiple_of(3)
    }
}

/// The results of one simulation run, or the totals of several.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Report {
    /// Descriptions of the invariant violations. Empty if the run passed.
    pub violations: Vec<String>,
    /// A hash of the run's events and their times, used to check determinism.
    pub trace: u64,
    /// The number of commands acknowledged to clients.
    pub acknowledged: u64,
    /// The number of commands whose outcome was unknown to the client.
    pub unknown: u64,
    /// The number of commands that were rejected with a definite error.
    pub refused: u64,
    /// The number of reads checked for linearizability.
    pub reads: u64,
    /// The number of Raft terms in which a leader was observed.
    pub terms: u64,
    /// The number of snapshot transfers that replicas began to receive.
    pub snapshots_received: u64,
    /// The number of bytes delivered in snapshot transfers.
    pub transferred_bytes: u64,
    /// The duration of the run, in simulated milliseconds.
    pub simulated_ms: u64,
    /// The number of times that each fault took effect, by name.
    pub fired: BTreeMap<&'static str, u64>,
    /// The leader at the end of the run, if any.
    pub last_leader: Option<u64>,
    /// The failover time in milliseconds after the leader was stalled by [`Settings::stillness`]. `None` if no other
    /// node became the leader.
    pub replaced_after_ms: Option<u64>,
    /// The cost of the failover after [`Settings::leader_crash`].
    pub failover: Option<Failover>,
}

impl Report {
    /// Adds the counters of `other` to this report.
    pub(crate) fn add(&mut self, other: &Self) {
        self.acknowledged += other.acknowledged;
        self.unknown += other.unknown;
        self.refused += other.refused;
        self.reads += other.reads;
        self.terms += other.terms;
        self.snapshots_received += other.snapshots_received;
        self.simulated_ms += other.simulated_ms;
        for (fault, times) in &other.fired {
            *self.fired.entry(fault).or_default() += times;
        }
    }
}

/// Runs one simulation on a new thread, because some libraries keep their random state per thread. A panic is reported
/// as a violation.
pub(crate) fn run(settings: Settings) -> Report {
    let thread = std::thread::Builder::new().name(format!("seed-{}", settings.seed));
    let running = thread
        .spawn(move || run_here(settings))
        .expect("a thread can be started");
    match running.join() {
        Ok(report) => report,
        Err(panic) => {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_string()));
            Report {
                violations: vec![format!("panicked: {}", text.unwrap_or_default())],
                ..Report::default()
            }
        }
    }
}

/// Runs `seeds` in parallel, one per core, and passes each report to `take` in completion order. Starts no more runs
/// once `take` returns `false`.
pub(crate) fn run_all(
    seeds: std::ops::Range<u64>,
    each: impl Fn(u64) -> Settings + Sync,
    take: impl FnMut(u64, Report) -> bool + Send,
) {
    let next = AtomicU64::new(seeds.start);
    let take = Mutex::new((take, true));
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        for _ in 0..cores {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= seeds.end || !take.lock().1 {
                        return;
                    }
                    let report = run(each(seed));
                    let (take, goes_on) = &mut *take.lock();
                    *goes_on &= take(seed, report);
                }
            });
        }
    });
}

fn run_here(settings: Settings) -> Report {
    cluster::environment::seed_this_thread(settings.seed);
    let runtime = Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .rng_seed(RngSeed::from_bytes(&settings.seed.to_le_bytes()))
        .build()
        .expect("a runtime can be built");
    let report = runtime.block_on(async {
        match settings.sites {
            Some(scenario) => Box::pin(sites::run(settings.seed, scenario)).await,
            None => World::new(settings).run().await,
        }
    });
    // Tasks of crashed nodes may never finish, so do not wait for them.
    runtime.shutdown_background();
    report
}
