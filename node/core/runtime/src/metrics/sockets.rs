//! The metrics of the work that a node does for all of its client connections together.

use metrics::{counter, gauge};

/// Counts the conversations whose queue position was requested from the leader in one batch.
pub fn positions_requested(conversations: usize, is_ok: bool) {
    let outcome = if is_ok { "ok" } else { "failed" };
    counter!("kaiwa_queue_position_lookups_total", "outcome" => outcome).increment(conversations as u64);
}

/// Records that this node's connections get a shard's messages from the source `next` instead of `previous`.
pub fn delivery_source_changed(shard: u32, previous: &'static str, next: &'static str) {
    for (source, value) in [(previous, 0.0), (next, 1.0)] {
        gauge!("kaiwa_delivery_source", "shard" => shard.to_string(), "source" => source).set(value);
    }
}

/// Counts a connection that was woken because its access may have ended.
pub fn access_rechecked() {
    counter!("kaiwa_access_rechecks_total").increment(1);
}
