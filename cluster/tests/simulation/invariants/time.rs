//! The time invariant: a shard's clock never goes backward and advances at nearly the rate of real time, regardless of
//! the wall clock. This bounds how early or late a timer can fire.

use std::time::Duration;

use super::{CheckResult, demand};

/// Limits how far a shard's clock may deviate from real time while it catches up with the wall clock. It may gain or
/// lose at most `elapsed / SLEW_DIVISOR`, which includes a small margin.
const SLEW_DIVISOR: u64 = 18;
const ROUNDING_MS: u64 = 3;

/// Checks that a leader's clock advanced by about `elapsed` between two readings in the same term.
pub(in super::super) fn a_leaders_time_is_steady(
    node: u64,
    before_ms: u64,
    now_ms: u64,
    elapsed: Duration,
) -> CheckResult {
    demand(now_ms >= before_ms, || {
        format!("time: node {node}'s clock went backward from {before_ms} to {now_ms}")
    })?;
    let elapsed_ms = elapsed.as_millis() as u64;
    let most = elapsed_ms / SLEW_DIVISOR + ROUNDING_MS;
    demand((now_ms - before_ms).abs_diff(elapsed_ms) <= most, || {
        format!(
            "time: in {elapsed_ms} ms node {node}'s clock advanced by {} ms",
            now_ms - before_ms
        )
    })
}
