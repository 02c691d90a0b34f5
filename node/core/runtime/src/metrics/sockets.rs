//! The metrics of the work that a node does for all of its client connections together.

use metrics::counter;

/// Counts the conversations whose queue position was requested from the leader in one batch.
pub fn positions_requested(conversations: usize, is_ok: bool) {
    let outcome = if is_ok { "ok" } else { "failed" };
    counter!("kaiwa_queue_position_lookups_total", "outcome" => outcome).increment(conversations as u64);
}

/// Counts a connection that was woken because its access may have ended.
pub fn access_rechecked() {
    counter!("kaiwa_access_rechecks_total").increment(1);
}
