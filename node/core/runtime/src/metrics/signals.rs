//! The metrics of the `signal` frames that carry co-browsing and set up calls.

use metrics::counter;

/// Counts a signal of `bytes` bytes that was queued for its recipient.
pub fn delivered(bytes: usize) {
    counter!("kaiwa_signal_bytes_total", "outcome" => "delivered").increment(bytes as u64);
}

/// Counts a signal of `bytes` bytes that was dropped because its recipient had a backlog.
pub fn dropped(bytes: usize) {
    counter!("kaiwa_signal_bytes_total", "outcome" => "dropped").increment(bytes as u64);
}
