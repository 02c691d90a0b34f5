//! The metrics of log archiving.

use std::time::Duration;

use metrics::{counter, gauge};

/// Sets how far a shard's archived log is behind, and the Unix time in milliseconds at which its last gap ended.
pub fn progress(shard: u32, lag: Duration, gap_ms: u64) {
    gauge!("kaiwa_log_archive_lag_seconds", "shard" => shard.to_string()).set(lag.as_secs_f64());
    gauge!("kaiwa_log_archive_last_gap_timestamp_seconds", "shard" => shard.to_string()).set(gap_ms as f64 / 1e3);
}

/// Counts the bytes of an uploaded log file.
pub fn uploaded(bytes: u64) {
    counter!("kaiwa_log_archive_uploaded_bytes_total").increment(bytes);
}

/// Counts objects that were deleted although the backup location may have no copy of them.
pub fn unpreserved(objects: u64) {
    counter!("kaiwa_log_archive_unpreserved_objects_total").increment(objects);
}
