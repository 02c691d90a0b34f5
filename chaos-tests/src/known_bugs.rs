//! Deliberate bugs that failpoints can enable in real nodes, to prove that the chaos suite detects them.
//!
//! The simulations (`routing/tests/known_bugs.rs` and `cluster/tests/known_bugs.rs`) cover more bugs and run faster.
//! Some bugs can be detected only there. For example, a missing capacity check in the state machine has no effect on
//! real nodes, because the queue manager never overloads an agent.

use crate::invariants::{NOTHING_TO_CHECK, OUT_OF_BUDGET};

/// A bug that a failpoint can inject, and the scenario that must detect it.
pub struct Bug {
    /// The name of the failpoint that enables the bug.
    pub name: &'static str,
    /// The name of the scenario that must detect the bug.
    pub scenario: &'static str,
    /// A comma-separated list of the faults to inject. If empty, all of the scenario's faults are injected.
    pub only: &'static str,
    /// The number of seeds to try, starting at 1, before the bug counts as undetected.
    pub seeds: u64,
    /// The invariants that this bug can violate, as one identifying letter each. See [`crate::invariants`].
    pub invariants: &'static str,
}

impl Bug {
    /// Returns whether a violation of invariant `letter` counts as detecting this bug. Inconclusive checks do not
    /// count.
    pub fn is_shown_by(&self, letter: char, violation: &str) -> bool {
        self.invariants.contains(letter) && !violation.contains(NOTHING_TO_CHECK) && !violation.contains(OUT_OF_BUDGET)
    }
}

/// All bugs that `kaiwa-chaos bugs` injects into real nodes.
pub const ALL: &[Bug] = &[
    Bug {
        name: "cluster::ack_before_fsync",
        scenario: "torn-power",
        only: "power-all",
        seeds: 4,
        invariants: "AE",
    },
    Bug {
        name: "cluster::fsync_error_ignored",
        scenario: "disks",
        only: "fsync-fails-log",
        seeds: 3,
        invariants: "IK",
    },
    Bug {
        name: "moves::two_owners",
        scenario: "move-partitions",
        // After the commit, only a request with outdated routing reaches the source, which is rare.
        only: "partition-move-frozen",
        seeds: 3,
        invariants: "ABE",
    },
    Bug {
        name: "cluster::lease_read",
        scenario: "time",
        only: "pause",
        seeds: 4,
        invariants: "B",
    },
    Bug {
        name: "cluster::snapshot_without_rows",
        scenario: "members",
        only: "snapshot-cut,membership",
        seeds: 2,
        invariants: "AEI",
    },
    Bug {
        name: "routing::repeat_done_again",
        scenario: "lines",
        only: "reset-clients,reset-links",
        seeds: 3,
        invariants: "ABE",
    },
    Bug {
        name: "routing::offer_unchecked",
        scenario: "clients",
        only: "agents-flap,kill-one",
        seeds: 2,
        invariants: "BCI",
    },
    Bug {
        name: "routing::timers_only_in_memory",
        scenario: "kills",
        only: "kill-all",
        seeds: 3,
        invariants: "HI",
    },
    Bug {
        name: "routing::diverges",
        scenario: "members",
        only: "restart-rolling,membership",
        seeds: 2,
        invariants: "H",
    },
    Bug {
        name: "queue_manager::newest_first",
        scenario: "clients",
        only: "shift-change",
        seeds: 2,
        invariants: "J",
    },
    Bug {
        name: "queue_manager::timers_unheard",
        scenario: "kills",
        only: "kill-one,kill-all",
        seeds: 3,
        invariants: "I",
    },
    Bug {
        name: "routing::unanswered_abandoned",
        scenario: "kills",
        only: "kill-leader",
        seeds: 1,
        invariants: "P",
    },
    Bug {
        name: "routing::failure_not_shown",
        scenario: "kills",
        only: "kill-leader",
        seeds: 1,
        invariants: "Q",
    },
];

#[cfg(test)]
mod tests {
    use crate::{faults, scenarios};

    #[test]
    fn each_bug_uses_faults_of_its_scenario() {
        for bug in super::ALL {
            let scenario = scenarios::named(bug.scenario).expect(bug.scenario);
            for only in bug.only.split(',') {
                assert!(faults::named(only).is_some(), "{}: {only}", bug.name);
                assert!(
                    scenario.faults.iter().any(|(name, _)| *name == only),
                    "{}: {only}",
                    bug.name
                );
            }
            assert!(bug.seeds > 0);
        }
    }
}
