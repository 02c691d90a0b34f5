//! Injects typical replication bugs one at a time and checks that the simulation detects each of them.
//!
//! This test has its own binary because failpoints are global to the process. It prints the seed and the invariant that
//! detected each bug.

#[path = "simulation/harness.rs"]
#[allow(dead_code, reason = "the faults are counted in simulation.rs")]
mod harness;
mod node_config;

use harness::run::{Settings, run_all};
use harness::sites::Scenario;

/// The number of random seeds to try for each injected bug. The test fails if none of them detects the bug.
const SEEDS: u64 = 300;

/// A bug that can be injected into the simulation.
struct Bug {
    name: &'static str,
    what: &'static str,
    /// The first seed to try, which detected the bug last time. Starting from another seed also works, but can take
    /// minutes.
    seed: u64,
}

const BUGS: [Bug; 11] = [
    Bug {
        name: "cluster::ack_before_fsync",
        what: "the log acknowledges a write before flushing it",
        seed: 1,
    },
    Bug {
        name: "cluster::fsync_error_ignored",
        what: "the log ignores a failed flush",
        seed: 2,
    },
    Bug {
        name: "cluster::fsync_retried",
        what: "the log retries a failed flush and trusts the result",
        seed: 2,
    },
    Bug {
        name: "cluster::vote_not_durable",
        what: "votes are stored only in memory",
        seed: 0,
    },
    Bug {
        name: "cluster::vote_while_repairing",
        what: "a replica that has lost its log votes at once",
        seed: 0,
    },
    Bug {
        name: "cluster::purge_before_snapshot_durable",
        what: "the log is purged up to a snapshot that is not on disk",
        seed: 0,
    },
    Bug {
        name: "cluster::snapshot_without_rows",
        what: "a snapshot is sent without the rows that the replica lacks",
        seed: 0,
    },
    Bug {
        name: "cluster::lease_read",
        what: "a leader answers reads without asking a quorum",
        seed: 101,
    },
    Bug {
        name: "cluster::forward_repeated",
        what: "a forwarded command of unknown outcome is proposed again",
        seed: 0,
    },
    Bug {
        name: "cluster::unknown_called_failed",
        what: "an unknown outcome is reported as a definite failure",
        seed: 0,
    },
    Bug {
        name: LEADER_RESTORE,
        what: "a leader that restarts resumes its term (openraft's default)",
        seed: 0,
    },
];

/// The bugs that only the simulation of two sites can find.
const SITE_BUGS: [Bug; 2] = [
    Bug {
        name: "cluster::unfenced_old_site",
        what: "the old site is not fenced after a promotion",
        seed: 1,
    },
    Bug {
        name: "cluster::site_lease_ignored",
        what: "a site keeps serving after its lease has expired",
        seed: 6,
    },
];

/// A bug that shows only if the standby's first node lags, as it always does in [`Scenario::Promotion`].
const PROMOTION_BUG: Bug = Bug {
    name: "cluster::promote_any_replica",
    what: "a promotion does not choose the most advanced replica",
    seed: 0,
};

/// The name of the one bug that is injected through an openraft setting instead of a failpoint.
const LEADER_RESTORE: &str = "enable_leader_restore";

/// Injects `bug` and runs the simulation with successive seeds. Returns the first seed that violates an invariant, and
/// a description of the violation.
fn first_that_finds(bug: &Bug, sites: Option<Scenario>) -> Option<(u64, String)> {
    let is_setting = bug.name == LEADER_RESTORE;
    let _switched =
        (!is_setting).then(|| fail::FailGuard::new(bug.name, "return").expect("the failpoint can be configured"));
    let settings = |seed| Settings {
        leader_restore: (!is_setting).then_some(false),
        sites,
        ..Settings::new(seed)
    };
    let mut found: Option<(u64, String)> = None;
    run_all(bug.seed..bug.seed + SEEDS, settings, |seed, report| {
        let first = report.violations.into_iter().next();
        if let Some(what) = first
            && found.as_ref().is_none_or(|(other, _)| seed < *other)
        {
            found = Some((seed, what));
        }
        found.is_none()
    });
    found
}

#[test]
fn every_known_bug_is_found() {
    find_all(&BUGS, None);
}

#[test]
fn every_known_site_bug_is_found() {
    find_all(&[PROMOTION_BUG], Some(Scenario::Promotion));
    find_all(&SITE_BUGS, Some(Scenario::Lifecycle));
}

fn find_all(bugs: &[Bug], sites: Option<Scenario>) {
    // This also keeps the tests from running at the same time.
    let _scenario = fail::FailScenario::setup();
    let mut unnoticed = Vec::new();
    eprintln!("| bug | what it does | seed | found by |\n|---|---|---|---|");
    for bug in bugs {
        let Bug { name, what, .. } = bug;
        match first_that_finds(bug, sites) {
            Some((seed, by)) => {
                let by = by.split_once("ms: ").map_or(&*by, |(_, by)| by);
                eprintln!("| {name} | {what} | {seed} | {by} |");
            }
            None => unnoticed.push(name),
        }
    }
    assert!(unnoticed.is_empty(), "{SEEDS} seeds did not find {unnoticed:?}");
}
