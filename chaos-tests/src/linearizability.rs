//! A linearizability checker for the histories that clients record (invariant B).
//!
//! A history is linearizable if a sequential object could have produced it, with each operation taking effect at one
//! instant between its call and its return.
//!
//! The algorithm is Wing and Gong's search with Lowe's memoization of failed configurations, structured as in Athalye's
//! Porcupine. Calls and returns form a linked list, and an operation is unlinked when it is linearized. Because
//! linearizability is a local property, each object is checked separately. [`conversation`] and [`agent`] define the
//! models, and [`check_history`] checks a whole run.
//!
//! The search differs from the published algorithm in four ways:
//!
//! - Operations with an unknown outcome are in a separate list and are tried only when no completed operation fits. One
//!   that is never linearized is assumed not to have taken effect. Among equal ones, only the earliest is tried,
//!   because each stays eligible forever once it is called.
//! - A memoized configuration consists of the linearized completed operations and the state. Each also stores the sets
//!   of unknown operations that were used to reach it. A later visit that used a superset has no new options and is
//!   pruned, so 1,000 unknown operations do not create 2^1000 configurations.
//! - Among eligible completed operations with equal input and outcome, only the one that returned first is tried. Any
//!   order that starts with another can swap the two. An outage leaves dozens of an agent's sign-ins and sign-outs
//!   pending at once, and this symmetry reduction makes their cost quadratic instead of exponential.
//! - An observation (see [`Model::observes`]) that fits and leaves the state unchanged is linearized immediately,
//!   without backtracking. Placing it later could only constrain other operations.

use std::fmt;
use std::hash::Hash;
use std::time::Duration;

use crate::history::{Operation, Outcome};

pub mod agent;
pub mod conversation;
mod diagram;
mod explain;
mod full_history;
mod search;

pub use full_history::{Finding, Findings, Rules, check_history};

/// The sequential specification of an object, against which a history is checked for linearizability.
pub trait Model {
    /// The state of the object, which determines the responses that it may give.
    type State: Clone + Eq + Hash;
    /// A request to the object. Equal requests with an unknown outcome must be interchangeable.
    type Input: Eq + Hash;
    /// The object's response to a successful request.
    type Output: Eq;

    /// Returns the state of the object before the first operation.
    fn start(&self) -> Self::State;

    /// Applies an operation to `state` and returns the possible next states. A nondeterministic object may have
    /// several.
    ///
    /// If the outcome is [`Outcome::Unknown`], the operation is assumed to have taken effect.
    ///
    /// # Errors
    /// Returns a human-readable reason if the operation cannot have had this outcome in this state.
    fn step(
        &self,
        state: &Self::State,
        input: &Self::Input,
        outcome: &Outcome<Self::Output>,
    ) -> Result<Vec<Self::State>, String>;

    /// Returns whether the operation only observes the object, as a read does. Formally, any sequence of operations
    /// that is valid after it must also be valid without it.
    ///
    /// This is an optimization hint, and returning `false` is always correct. The search ignores observations with an
    /// unknown outcome. It never backtracks over a completed observation that the model accepts without changing state.
    fn observes(&self, _input: &Self::Input, _outcome: &Outcome<Self::Output>) -> bool {
        false
    }

    /// Returns a short description of an operation and its outcome for reports.
    fn describe_operation(&self, input: &Self::Input, outcome: &Outcome<Self::Output>) -> String;

    /// Returns a short description of a state for reports.
    fn describe_state(&self, state: &Self::State) -> String;
}

/// A recorded operation with the input and output types of the model `M`.
pub type OperationOf<M> = Operation<<M as Model>::Input, <M as Model>::Output>;

/// The limit on the work that one linearizability search may do.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    /// The maximum number of search steps. Each step tries one operation in one state.
    pub steps: u64,
}

impl Default for Budget {
    fn default() -> Self {
        // Takes a few seconds and, at worst, a few hundred megabytes.
        Self { steps: 3_000_000 }
    }
}

/// The result of checking one object's history for linearizability.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The history is linearizable.
    Linearizable {
        /// A valid linearization, as indexes into the checked operations. An operation is omitted only if its outcome
        /// is unknown and it need not have taken effect.
        order: Vec<usize>,
        /// The number of search steps used.
        steps: u64,
    },
    /// The history is not linearizable.
    Violation(Violation),
    /// The search exhausted its budget without reaching a decision.
    Unknown {
        /// The longest valid partial linearization found, as indexes into the operations.
        order: Vec<usize>,
        /// The number of search steps used.
        steps: u64,
    },
}

/// An explanation of why a history is not linearizable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The longest valid partial linearization, as indexes into the operations.
    pub order: Vec<usize>,
    /// The operations that could have come next after `order`, judging by their timing, but that the model rejected.
    /// Each includes the reason.
    pub stuck: Vec<Stuck>,
    /// A description of the model's state after the operations in `order`.
    pub state: String,
    /// The number of completed operations that were called too late to come next after `order`. Each was called after
    /// another operation missing from `order` had already returned.
    pub later: usize,
    /// The number of search steps used.
    pub steps: u64,
}

/// An operation that cannot extend the longest partial linearization.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stuck {
    /// The index of the operation in the checked history.
    pub operation: usize,
    /// A human-readable reason why the operation cannot come next.
    pub why: String,
}

/// Checks whether the operations on one object are linearizable with respect to `model`. Returns [`Verdict::Unknown`]
/// if the search exceeds `budget`.
pub fn check<M: Model>(model: &M, operations: &[OperationOf<M>], budget: Budget) -> Verdict {
    search::Search::new(model, operations, budget).run()
}

impl Verdict {
    /// Returns whether the search found a valid linearization of the whole history.
    pub fn is_linearizable(&self) -> bool {
        matches!(self, Self::Linearizable { .. })
    }

    /// Returns whether the search proved that the history is not linearizable.
    pub fn is_violation(&self) -> bool {
        matches!(self, Self::Violation(_))
    }

    /// Returns the linearization, or the longest partial one found, as indexes into the operations.
    pub fn order(&self) -> &[usize] {
        match self {
            Self::Linearizable { order, .. } | Self::Unknown { order, .. } => order,
            Self::Violation(violation) => &violation.order,
        }
    }

    /// Returns the number of search steps used. Each step tries one operation in one state.
    pub fn steps(&self) -> u64 {
        match self {
            Self::Linearizable { steps, .. } | Self::Unknown { steps, .. } => *steps,
            Self::Violation(violation) => violation.steps,
        }
    }

    fn stuck(&self) -> &[Stuck] {
        match self {
            Self::Violation(violation) => &violation.stuck,
            _ => &[],
        }
    }

    /// Returns a plain-text report that lists the end of the linearization and any operations that could not follow it.
    pub fn text<M: Model>(&self, model: &M, operations: &[OperationOf<M>]) -> String {
        explain::text(self, model, operations)
    }

    /// Returns a self-contained HTML page that shows the operations as bars on a timeline and the linearization as a
    /// line through them.
    pub fn html<M: Model>(&self, title: &str, model: &M, operations: &[OperationOf<M>]) -> String {
        diagram::page(self, title, model, operations)
    }
}

/// A time since the start of a run, displayed in seconds.
struct Moment(Duration);

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:.6} s", self.0.as_secs_f64())
    }
}

#[cfg(test)]
mod tests;
