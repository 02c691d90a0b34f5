//! The error for a violated invariant, and the assertions that return it.

/// A violation of one of the invariants that [`crate::invariants`] checks.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invariant {letter} is violated: {what}")]
pub struct Violation {
    /// The letter that identifies the invariant, as listed in [`crate::invariants`].
    pub letter: char,
    /// A description of the violation, including the affected IDs or values.
    pub what: String,
}

pub(crate) fn holds(letter: char, condition: bool, what: impl FnOnce() -> String) -> Result<(), Violation> {
    if condition {
        Ok(())
    } else {
        Err(Violation { letter, what: what() })
    }
}

/// Checks that a sequence has no gap, which means that `next` equals `last + 1`.
pub(crate) fn follows(what: &str, last: u64, next: u64) -> Result<(), Violation> {
    holds('E', next == last + 1, || {
        format!("{what}: sequence number {next} does not directly follow {last}")
    })
}

/// Checks that a collection is within its size limit. `is` gives the actual size, and `what` names the collection in
/// the error.
pub(crate) fn bounded(what: &str, is: usize, max: usize) -> Result<(), Violation> {
    holds('L', is <= max, || format!("{what}: {is} exceeds the limit of {max}"))
}
