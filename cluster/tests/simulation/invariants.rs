//! The invariants that the simulation checks. Each function takes observations and returns an error that describes any
//! violation.
//!
//! A violation message starts with a letter that identifies the invariant, such as `A` for durability.
//! `chaos-tests/src/invariants` uses the same letters.

pub(super) mod agreement;
pub(super) mod durability;
pub(super) mod fail_stop;
pub(super) mod origin;
pub(super) mod raft;
pub(super) mod reads;
pub(super) mod time;

/// The result of an invariant check. An error describes the violation.
pub(super) type CheckResult = Result<(), String>;

/// Returns `Ok` if `holds` is true, and otherwise an error with the message from `reason`.
pub(super) fn demand(holds: bool, reason: impl FnOnce() -> String) -> CheckResult {
    if holds { Ok(()) } else { Err(reason()) }
}
