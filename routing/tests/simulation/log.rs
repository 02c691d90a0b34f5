//! The log and the replicas that apply it, each at its own pace. The first replica to apply an entry records its
//! outcome, and all others must produce the same one (invariant H).

use routing::command::Envelope;
use routing::event::{Event, Receipt, TenantEvent};
use routing::ids::Millis;
use routing::invariants::Violation;
use routing::queue_manager::DecisionId;
use routing::rejection::Rejection;
use routing::state::{State, Tenant};

use super::oracle::{Oracle, must};
use super::run::Counts;
use super::world::{TENANT, hash_into};

/// The interval, in log entries, at which the entire state is compared across replicas and checked against the
/// invariants.
const WHOLE_EVERY: usize = 64;

/// The source of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// A client request, received by the leader of `term`.
    Request { request: usize, term: u64 },
    /// A routing decision made by the queue manager of the leader elected in `term`.
    Decision { term: u64, id: DecisionId },
}

/// A command that a leader has proposed.
#[derive(Clone, Debug)]
pub(super) struct Proposal {
    pub envelope: Envelope,
    pub origin: Origin,
    /// The time of the proposal on the leader's clock.
    pub stamp_ms: Millis,
}

/// A committed batch of commands.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub at_ms: Millis,
    pub proposals: Vec<Proposal>,
}

/// The result and events of one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Outcome {
    pub result: Result<Receipt, Rejection>,
    pub events: Vec<Event>,
}

/// The outcomes of an entry's commands, and the state's digest afterward.
#[derive(Clone, Debug)]
pub(super) struct Applied {
    pub outcomes: Vec<Outcome>,
    digest: u64,
    whole: Option<u64>,
}

/// The committed entries, starting at index 1, and the outcomes recorded by the first replica to apply each.
#[derive(Debug, Default)]
pub(super) struct Log {
    pub entries: Vec<Entry>,
    pub applied: Vec<Applied>,
}

/// Returns an empty state that uses the newest log format version, as a new cluster does.
pub(super) fn initial_state() -> State {
    let mut state = State::new();
    state.enter(routing::command::VERSION);
    state
}

/// A simulated replica, which applies the log to its own copy of the state.
#[derive(Debug)]
pub(super) struct Replica {
    pub state: State,
    /// The time until which the replica is stalled.
    pub paused_until_ms: Millis,
    /// Whether the replica is already scheduled to apply entries.
    pub planned: bool,
}

impl Default for Replica {
    fn default() -> Self {
        Self {
            state: initial_state(),
            paused_until_ms: 0,
            planned: false,
        }
    }
}

impl Replica {
    /// Returns the number of entries applied.
    pub(super) fn at(&self) -> usize {
        self.state.index() as usize
    }

    pub(super) fn tenant(&self) -> Option<&Tenant> {
        self.state.tenant(TENANT)
    }

    /// Applies the next entry and checks the invariants.
    pub(super) fn apply_next(
        &mut self,
        log: &mut Log,
        oracle: &mut Oracle,
        counts: &mut Counts,
        trace: &mut u64,
    ) -> Result<(), Violation> {
        let at = self.at();
        let index = at as u64 + 1;
        let Log { entries, applied } = log;
        let entry = &entries[at];
        let first = at == applied.len();
        let mut outcomes = Vec::with_capacity(entry.proposals.len());
        for (n, proposal) in entry.proposals.iter().enumerate() {
            let before = (first && oracle.samples()).then(|| self.state.rows_hash());
            let mut emitted = Vec::new();
            let result = self.state.apply(index, entry.at_ms, &proposal.envelope, &mut emitted);
            counts.applied += 1;
            let events = emitted.into_iter().map(|TenantEvent { event, .. }| event).collect();
            let outcome = Outcome { result, events };
            if first {
                hash_into(
                    trace,
                    &(index, entry.at_ms, &proposal.envelope, &outcome.result, &outcome.events),
                );
                oracle.applied(&self.state, entry.at_ms, &proposal.envelope, &outcome, before, counts)?;
                outcomes.push(outcome);
            } else {
                must('H', outcome == applied[at].outcomes[n], || {
                    let there = &applied[at].outcomes[n];
                    format!("entry {index}: {:?} gave {there:?} and {outcome:?}", proposal.envelope)
                })?;
            }
        }
        let whole = (index as usize)
            .is_multiple_of(WHOLE_EVERY)
            .then(|| self.state.full_hash());
        let digest = self.state.digest();
        if first {
            if let Some(tenant) = self.tenant() {
                oracle.results.check(tenant)?;
            }
            if whole.is_some() {
                oracle.check_whole(&self.state)?;
            }
            applied.push(Applied {
                outcomes,
                digest,
                whole,
            });
            return Ok(());
        }
        must('H', applied[at].digest == digest, || {
            format!("digests differ after entry {index}")
        })?;
        must('H', applied[at].whole == whole, || {
            format!("states differ after entry {index}")
        })
    }

    /// Restores a state from a snapshot. Returns a violation if the snapshot cannot be read.
    pub(super) fn restored(bytes: &[u8]) -> Result<State, Violation> {
        State::read(&mut &bytes[..]).map_err(|error| Violation {
            letter: 'H',
            what: format!("failed to read a snapshot: {error}"),
        })
    }

    /// Returns a serialized snapshot of the state.
    pub(super) fn snapshot(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.state.capture().write(&mut bytes).expect("written to memory");
        bytes
    }
}
