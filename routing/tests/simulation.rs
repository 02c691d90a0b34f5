//! A deterministic simulation of the routing core in virtual time. It has a replicated log, three replicas, changing
//! leaders with their queue managers, deposed leaders that keep running, and clients that retry until they get a reply.
//!
//! A run has two phases. The first injects faults: lost proposals and replies, unknown outcomes, lagging replicas,
//! snapshot restores and clock jumps. In the second, the faults stop and the system must recover.
//!
//! Violations are reported with the letter of the invariant:
//!
//! - A: No acknowledged command is lost or applied twice.
//! - B: The log's time never goes backward.
//! - C: A conversation has at most one assignee, epochs increase, and agents act only under a current epoch.
//! - D: Neither the state nor any decision exceeds an agent's capacity.
//! - E: Transcripts have no gaps.
//! - F: Nothing appears that no client sent.
//! - H: Replicas are equal at equal indexes, including those restored from snapshots.
//! - I: No timer fires early or is lost, and no conversation waits while an eligible agent is free.
//! - J: Conversations are offered in queue order.
//! - R: A conversation's owed response is consistent, and its results are only added to.
//!
//! Set `KAIWA_SIMULATION_SEEDS=1000..2000` to run a different range of seeds.

#[path = "simulation/harness.rs"]
pub(crate) mod harness;

use std::time::Instant;

use self::harness::run::{Counts, Settings, run};

/// The default number of seeds, enough for each pair of faults to coincide a few times.
const SEEDS: u64 = 8;

fn seeds() -> std::ops::Range<u64> {
    let Ok(wanted) = std::env::var("KAIWA_SIMULATION_SEEDS") else {
        return 0..SEEDS;
    };
    let (from, until) = wanted
        .split_once("..")
        .expect("KAIWA_SIMULATION_SEEDS has the form FROM..UNTIL");
    from.parse().expect("a number")..until.parse().expect("a number")
}

#[test]
fn invariants_hold_under_faults() {
    let (seeds, began, mut all) = (seeds(), Instant::now(), Counts::default());
    let count = seeds.end - seeds.start;
    for seed in seeds {
        let report = run(&Settings::new(seed));
        if let Some(found) = report.found {
            panic!(
                "seed {seed}, step {}, at {} ms: invariant {} is violated: {}\nto reproduce: KAIWA_SIMULATION_SEEDS={seed}..{} cargo test -p kaiwa-routing \
                 --test routing invariants_hold_under_faults",
                found.step,
                found.at_ms,
                found.letter,
                found.what,
                seed + 1
            );
        }
        all.add(&report.counts);
    }
    let took = began.elapsed();
    let per_minute = all.steps() as f64 / took.as_secs_f64() * 60.0;
    eprintln!("{count} seeds in {took:?}, {per_minute:.0} steps per minute: {all:?}");
    // Check that every kind of fault actually occurred.
    assert!(
        all.terms > count * 3 && all.restored > count && all.jumps > count,
        "{all:?}"
    );
    assert!(
        all.lost > count && all.replies_lost > count && all.unknown > count,
        "{all:?}"
    );
    assert!(
        all.retries > count * 10 && all.repeats > count && all.clamped > count,
        "{all:?}"
    );
    assert!(
        all.decisions_of_deposed > count && all.decisions_refused > count,
        "{all:?}"
    );
    assert!(
        all.audited > count * 50 && all.fired > count * 20 && all.acknowledged > count * 100,
        "{all:?}"
    );
    assert!(all.not_due > 0 && all.stale > count && all.too_old > count, "{all:?}");
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn equal_seeds_give_equal_runs() {
    let (first, second) = (run(&Settings::new(3)), run(&Settings::new(3)));
    assert_eq!(first, second);
    assert_ne!(first.trace, run(&Settings::new(8)).trace);
}
