//! Invariant K (fail-stop): after a failed flush, a replica acknowledges nothing, does not retry the flush, and stops.

use std::time::Duration;

use super::{CheckResult, demand};

/// The time within which a replica must stop after its log fails.
pub(in super::super) const STOPS_WITHIN: Duration = Duration::from_secs(1);

/// Checks that a log never reports a successful flush after a failed one. Call this on each successful flush, with the
/// number of disk failures since the log was opened.
pub(in super::super) fn nothing_is_flushed_after_a_failure(node: u64, failures: u64) -> CheckResult {
    demand(failures == 0, || {
        format!("K: the log of node {node} reported a successful flush after a failed one")
    })
}

pub(in super::super) fn a_failed_replica_stops(node: u64, failed_for: Duration, has_stopped: bool) -> CheckResult {
    demand(has_stopped || failed_for < STOPS_WITHIN, || {
        format!("K: node {node} is still running {failed_for:?} after its disk failed")
    })
}

/// Checks that a replica stops only after a disk fault. `troubled` is `true` if its disk has been full or has failed
/// since the process started.
pub(in super::super) fn no_replica_stops_by_itself(node: u64, has_stopped: bool, troubled: bool) -> CheckResult {
    demand(!has_stopped || troubled, || {
        format!("K: the Raft core of node {node} stopped without a disk fault")
    })
}
