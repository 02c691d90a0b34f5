//! A broken invariant, and the assertions that report one.

/// What does not hold.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invariant {letter} is violated: {what}")]
pub struct Violation {
    /// Which of A–L.
    pub letter: char,
    /// How.
    pub what: String,
}

pub(crate) fn holds(letter: char, condition: bool, what: impl FnOnce() -> String) -> Result<(), Violation> {
    if condition {
        Ok(())
    } else {
        Err(Violation { letter, what: what() })
    }
}

/// E: what follows `last` in an order without gap or duplicate.
pub(crate) fn follows(what: &str, last: u64, next: u64) -> Result<(), Violation> {
    holds('E', next == last + 1, || format!("{what}: {next} follows {last}"))
}

/// L, for lists that the limits bound.
pub(crate) fn bounded(what: &str, is: usize, max: usize) -> Result<(), Violation> {
    holds('L', is <= max, || format!("{what}: {is} of at most {max}"))
}
