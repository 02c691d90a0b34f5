//! The settings, entry point and report of one simulation run.

use std::panic::{AssertUnwindSafe, catch_unwind};

use routing::invariants::Violation;

use super::world::World;

/// The parameters of a run.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// The seed that determines the whole run.
    pub seed: u64,
    /// The number of log entries after which the faults end.
    pub entries: usize,
}

impl Settings {
    /// Returns the default settings for a seed.
    pub(crate) fn new(seed: u64) -> Self {
        Self { seed, entries: 1_200 }
    }
}

/// Counters of what happened in a run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts {
    /// The number of scheduled simulation events that were processed.
    pub happenings: u64,
    /// The number of commands committed to the log.
    pub commands: u64,
    /// The number of commands applied, summed over all replicas.
    pub applied: u64,
    /// The number of events delivered to queue managers.
    pub heard: u64,
    /// The number of routing decisions made by queue managers.
    pub decisions: u64,
    /// The number of routing decisions made by leaders that had already lost their leadership.
    pub decisions_of_deposed: u64,
    /// The number of routing decisions that were rejected or could not be proposed.
    pub decisions_refused: u64,
    /// The number of routing decisions whose outcome was reported to the queue manager as unknown.
    pub unknown: u64,
    /// The number of terms in which a leader was elected.
    pub terms: u64,
    /// The number of commands that were lost before they were committed.
    pub lost: u64,
    /// The number of replies that did not reach their client.
    pub replies_lost: u64,
    /// The number of times that a client resent a request.
    pub retries: u64,
    /// The number of retries that were recognized as duplicates and answered with the original result.
    pub repeats: u64,
    /// The number of requests rejected because their idempotency key was older than the retained results.
    pub too_old: u64,
    /// The number of times that a replica was restored from a snapshot.
    pub restored: u64,
    /// The number of times that a leader's clock jumped.
    pub jumps: u64,
    /// The number of timestamps that were moved forward to keep the log's time from going backward.
    pub clamped: u64,
    /// The number of requests whose client received a success reply.
    pub acknowledged: u64,
    /// The number of offers that were checked against the reference model.
    pub audited: u64,
    /// The number of timers that fired.
    pub fired: u64,
    /// The number of commands rejected because they were not due yet.
    pub not_due: u64,
    /// The number of commands rejected because of a stale epoch or an offer that had already ended.
    pub stale: u64,
}

impl Counts {
    fn all(&mut self) -> [&mut u64; 22] {
        let Self {
            happenings,
            commands,
            applied,
            heard,
            decisions,
            decisions_of_deposed,
            decisions_refused,
            unknown,
            terms,
            lost,
            replies_lost,
            retries,
            repeats,
            too_old,
            restored,
            jumps,
            clamped,
            acknowledged,
            audited,
            fired,
            not_due,
            stale,
        } = self;
        [
            happenings,
            commands,
            applied,
            heard,
            decisions,
            decisions_of_deposed,
            decisions_refused,
            unknown,
            terms,
            lost,
            replies_lost,
            retries,
            repeats,
            too_old,
            restored,
            jumps,
            clamped,
            acknowledged,
            audited,
            fired,
            not_due,
            stale,
        ]
    }

    /// Adds the counts of another run.
    pub(crate) fn add(&mut self, other: &Self) {
        let mut other = other.clone();
        for (here, there) in self.all().into_iter().zip(other.all()) {
            *here += *there;
        }
    }

    /// Returns the number of commands applied plus the number of events delivered to queue managers.
    pub(crate) fn steps(&self) -> u64 {
        self.applied + self.heard
    }
}

/// An invariant violation and the point in the run at which it occurred.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Found {
    /// The letter of the violated invariant, as listed in `simulation.rs`, or `P` for a panic.
    pub letter: char,
    /// A description of the violation.
    pub what: String,
    /// The number of simulation steps (commands applied plus events delivered) before the violation.
    pub step: u64,
    /// The virtual time of the violation.
    pub at_ms: u64,
}

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Report {
    /// A hash of all commands, outcomes, decisions and replies, with their times.
    pub trace: u64,
    pub counts: Counts,
    /// The first violation, or `None` if the run passed.
    pub found: Option<Found>,
}

/// Runs the simulation to its end or to the first violation.
pub(crate) fn run(settings: &Settings) -> Report {
    let mut world = World::new(settings);
    // Report a panic like any other violation, with its seed and step.
    let ended = catch_unwind(AssertUnwindSafe(|| world.run(settings)));
    let violation = ended.unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
        Err(Violation {
            letter: 'P',
            what: text.unwrap_or_else(|| "a panic without a message".to_owned()),
        })
    });
    Report {
        trace: world.trace,
        found: violation.err().map(|Violation { letter, what }| Found {
            letter,
            what,
            step: world.counts.steps(),
            at_ms: world.now_ms,
        }),
        counts: world.counts,
    }
}
