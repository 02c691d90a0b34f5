//! Deterministic simulation of three or five replicas with the real openraft, on one thread with paused time.
//!
//! Disks, links, clocks and randomness are simulated. Everything else is production code. A run has two phases:
//!
//! 1. Machine, network and membership faults are injected concurrently while clients write and read. Invariants are
//!    checked at every step.
//! 2. The faults stop. The cluster must recover, serve requests, converge and retain every acknowledged write.
//!
//! ```text
//!   seed ──► tokio's scheduler, openraft's timeouts, disks, links, faults, clients ──► trace hash (equal for equal seeds)
//! ```
//!
//! The invariants are in `simulation/invariants` and the faults are in `simulation/faults`. `known_bugs.rs` verifies
//! that the invariants detect injected bugs.

#[path = "simulation/harness.rs"]
mod harness;

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use self::harness::catch_up::Interruption;
use self::harness::faults::FAULTS;
use self::harness::leader_crash::{Failover, LeaderCrash};
use self::harness::run::{Report, Settings, run, run_all};
use self::harness::sites::Scenario;
use self::harness::sites::faults::STEPS;
use self::harness::stillness::Stillness;

/// The default number of simulation runs. It is enough for every pair of fault types to overlap a few times.
const SEEDS: u64 = 16;
/// The time between the survivors' turns to campaign, as in `shards/failover.rs`.
const RANK_DELAY: Duration = Duration::from_millis(25);

/// Sends the nodes' logs to stderr if `RUST_LOG` is set. This is most useful with a single seed.
fn log() {
    if let Ok(filter) = tracing_subscriber::EnvFilter::try_from_default_env() {
        let log = tracing_subscriber::fmt()
            .with_env_filter(filter)
            .with_writer(std::io::stderr);
        // Another test may have installed a subscriber already.
        let _ = log.try_init();
    }
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn nothing_is_lost_and_the_cluster_recovers() {
    log();
    let seeds = crate::seeds::range(SEEDS);
    let count = seeds.end - seeds.start;
    let started = Instant::now();
    let mut all = Report::default();
    let mut failed = Vec::new();
    run_all(seeds, Settings::new, |seed, report| {
        all.add(&report);
        if !report.violations.is_empty() {
            eprintln!(
                "seed {seed}: {:#?}\nto reproduce: KAIWA_SIMULATION_SEEDS={seed}..{} cargo test -p kaiwa-cluster --test cluster \
                 simulation::nothing_is_lost -- --include-ignored --nocapture",
                report.violations,
                seed + 1
            );
            failed.push(seed);
        }
        // Continue after a failure, up to ten failing seeds.
        failed.len() < 10
    });
    let speed = Duration::from_millis(all.simulated_ms).div_duration_f64(started.elapsed());
    eprintln!("{count} seeds, {speed:.0} simulated seconds per second: {all:#?}");
    assert!(failed.is_empty(), "failed seeds: {failed:?}");
    if count < SEEDS {
        return;
    }
    // A run whose faults never fired proves nothing.
    let rare: Vec<_> = FAULTS
        .iter()
        .filter(|fault| all.fired.get(*fault).is_none_or(|fired| *fired < count / 10))
        .collect();
    assert!(rare.is_empty(), "faults injected too rarely: {rare:?}");
    assert!(
        all.acknowledged > count * 50 && all.unknown > count && all.reads > count * 10,
        "{all:#?}"
    );
    assert!(all.terms > count * 2 && all.snapshots_received > count / 2, "{all:#?}");
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn equal_seeds_give_equal_runs() {
    let mut traces = BTreeSet::new();
    for seed in [3, 8] {
        let (first, second) = (run(Settings::new(seed)), run(Settings::new(seed)));
        assert_eq!(first, second);
        assert!(traces.insert(first.trace), "two different seeds produced the same run");
    }
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn leader_with_a_fast_clock_gives_up_leadership() {
    for seed in 0..3 {
        let settings = Settings {
            // Node 1 initializes the cluster, so it is the first leader. No other fault can replace it.
            fast_clock: Some(1),
            faults_for: Duration::ZERO,
            quiet_for: Duration::from_secs(10),
            ..Settings::new(seed)
        };
        let report = run(settings);
        assert!(report.violations.is_empty(), "seed {seed}: {:#?}", report.violations);
        assert!(
            report.last_leader.is_some_and(|leader| leader != 1),
            "seed {seed}: {report:?}"
        );
    }
}

#[test]
fn stalled_leader_is_replaced_quickly_but_slow_leader_is_not() {
    let replaced_after_ms = |core, links, ms| {
        let length = Duration::from_millis(ms);
        let report = run(Settings {
            stillness: Some(Stillness { core, links, length }),
            faults_for: Duration::ZERO,
            ..Settings::new(0)
        });
        assert!(report.violations.is_empty(), "{:#?}", report.violations);
        report.replaced_after_ms
    };
    let all = usize::MAX;
    let stopped = replaced_after_ms(true, all, 1_000);
    assert!(stopped.is_some_and(|ms| ms <= 400), "{stopped:?}");
    assert_eq!(replaced_after_ms(true, all, 150), None, "the stall is brief");
    // The leader's process still responds, so the followers wait for its lease and Raft's election timeout.
    let stuck = replaced_after_ms(true, 0, 2_000);
    assert!(stuck.is_some_and(|ms| ms > 500), "{stuck:?}");
    assert_eq!(replaced_after_ms(false, 1, 1_000), None, "only one link is stalled");
}

fn crash_leader(crash: LeaderCrash) -> Failover {
    let report = run(Settings {
        leader_crash: Some(crash),
        faults_for: Duration::ZERO,
        ..Settings::new(0)
    });
    assert!(report.violations.is_empty(), "{:#?}", report.violations);
    report.failover.expect("the leader has crashed")
}

#[test]
fn new_leader_commits_without_bisecting_a_long_log() {
    // Bisection would take four requests of 64 entries each, or more of one entry each.
    let failover = crash_leader(LeaderCrash {
        entries: 1_000,
        ..LeaderCrash::default()
    });
    assert!((1..=3).contains(&failover.appends), "{failover:?}");
}

#[test]
fn survivor_with_the_shorter_log_passes_its_turn_and_catches_up() {
    // With this many entries, the new leader asks whether the follower has its applied entry.
    let failover = crash_leader(LeaderCrash {
        entries: 40,
        first_survivor_lags: true,
        ..LeaderCrash::default()
    });
    assert!(failover.elected_after < RANK_DELAY, "{failover:?}");
}

#[test]
fn reset_probe_does_not_delay_the_failover() {
    let failover = crash_leader(LeaderCrash {
        resets_probes: true,
        ..LeaderCrash::default()
    });
    assert!(failover.elected_after < RANK_DELAY, "{failover:?}");
}

fn add_node_over_a_slow_link(interruption: Interruption) -> Report {
    let report = run(Settings {
        slow_catch_up: Some(interruption),
        faults_for: Duration::ZERO,
        ..Settings::new(0)
    });
    assert!(
        report.violations.is_empty(),
        "{interruption:?}: {:#?}",
        report.violations
    );
    report
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn one_snapshot_is_enough_when_the_transfer_outlasts_the_log() {
    assert_eq!(add_node_over_a_slow_link(Interruption::None).snapshots_received, 1);
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn interrupted_transfers_resume() {
    let whole = add_node_over_a_slow_link(Interruption::None).transferred_bytes;
    for interruption in [
        Interruption::LinkCut,
        Interruption::ReceiverCrash,
        Interruption::LeaderChange,
    ] {
        // Starting over would repeat 16 MB. Resuming repeats only chunks that were in flight or not yet synced.
        let sent = add_node_over_a_slow_link(interruption).transferred_bytes;
        assert!(
            sent < whole + 12_000_000,
            "{interruption:?}: {sent} bytes instead of {whole}"
        );
    }
}

fn two_sites(seed: u64, scenario: Scenario) -> Settings {
    Settings {
        sites: Some(scenario),
        ..Settings::new(seed)
    }
}

/// Runs a scenario with each of `seeds`, and returns the totals.
fn run_sites(seeds: std::ops::Range<u64>, scenario: Scenario) -> Report {
    log();
    let (mut all, mut failed) = (Report::default(), Vec::new());
    run_all(
        seeds,
        |seed| two_sites(seed, scenario),
        |seed, report| {
            all.add(&report);
            if !report.violations.is_empty() {
                eprintln!("seed {seed}: {}", report.violations.join("\n"));
                failed.push(seed);
            }
            failed.len() < 10
        },
    );
    assert!(failed.is_empty(), "failed seeds: {failed:?}");
    all
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn sites_promotion_fences_the_old_site() {
    run_sites(0..1, Scenario::Promotion);
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn sites_abort_a_promotion_without_loss() {
    run_sites(0..2, Scenario::Abort);
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn sites_tolerate_the_loss_of_the_standby_or_the_witness() {
    run_sites(0..2, Scenario::Outages);
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn sites_switch_over_promote_and_rejoin_under_faults() {
    let seeds = crate::seeds::range(SEEDS);
    let count = seeds.end - seeds.start;
    let all = run_sites(seeds, Scenario::Lifecycle);
    eprintln!("{count} seeds: {all:?}");
    assert!(all.acknowledged > count * 50);
    let missed: Vec<_> = STEPS.iter().filter(|step| !all.fired.contains_key(*step)).collect();
    assert!(count < 100 || missed.is_empty(), "no fault struck at {missed:?}");
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn sites_runs_are_deterministic() {
    assert_eq!(
        run(two_sites(2, Scenario::Lifecycle)),
        run(two_sites(2, Scenario::Lifecycle))
    );
}
