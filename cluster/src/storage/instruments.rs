//! Helpers that record storage metrics.

use std::io;
use std::time::Duration;

/// Records the duration of an fsync. `kind` is `log`, `kv` or `snapshot`.
pub(super) fn record_fsync(kind: &'static str, took: Duration) {
    fsync_seconds(kind).record(took.as_secs_f64());
}

/// Returns the histogram of [`record_fsync`].
pub(super) fn fsync_seconds(kind: &'static str) -> metrics::Histogram {
    metrics::histogram!("kaiwa_storage_fsync_duration_seconds", "kind" => kind)
}

/// Returns the histogram of the latency of log appends, from the call until the entries are on disk.
pub(super) fn append_seconds() -> metrics::Histogram {
    metrics::histogram!("kaiwa_storage_append_duration_seconds")
}

/// Increments the storage error counter, labeled with the operation and the I/O error kind.
pub(super) fn failed(op: &'static str, error: &io::Error) {
    metrics::counter!("kaiwa_storage_errors_total", "op" => op, "kind" => error.kind().to_string()).increment(1);
}

/// Increments the counter of detected data corruption. `file` is `log`, `kv` or `snapshot`.
pub(crate) fn corruption(file: &'static str) {
    metrics::counter!("kaiwa_storage_corruptions_total", "file" => file).increment(1);
}

/// A part of the data directory that can be repaired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// A shard's Raft log.
    Log,
    /// A shard's newest snapshot.
    Snapshot,
    /// The row store.
    Rows,
    /// The identity file or the format file.
    Identity,
}

/// Counts and logs the start of a repair.
pub(crate) fn repair(part: Part, damage: &dyn std::fmt::Display) {
    let part = match part {
        Part::Log => "log",
        Part::Snapshot => "snapshot",
        Part::Rows => "rows",
        Part::Identity => "identity",
    };
    tracing::error!(part, %damage, "repairing this node's data; check its disk");
    metrics::counter!("kaiwa_storage_repairs_total", "part" => part).increment(1);
}

/// Counts and logs that a node without peers starts from a copy of its data.
pub(crate) fn started_from_copy() {
    tracing::warn!("this node starts from a copy of its data; any writes after the copy was made are missing");
    metrics::counter!("kaiwa_storage_repairs_total", "part" => "copy").increment(1);
}

/// Sets the gauges that tell whether a compaction of the row store is due or running, and whether its last attempt
/// failed.
pub(super) fn compaction(is_pending: bool, is_failing: bool) {
    metrics::gauge!("kaiwa_storage_compaction_failing").set(f64::from(u8::from(is_failing)));
    metrics::gauge!("kaiwa_storage_compaction_pending").set(f64::from(u8::from(is_pending)));
}

/// Counts the keys of rows that were written to or removed from sled and the LSM tree.
pub(super) fn keys_written(sled: u64, lsm: u64) {
    metrics::counter!("kaiwa_storage_keys_written_total", "store" => "sled").increment(sled);
    metrics::counter!("kaiwa_storage_keys_written_total", "store" => "lsm").increment(lsm);
}

/// Sets the number of sorted files in the row store's LSM tree.
pub(super) fn sorted_files(count: usize) {
    metrics::gauge!("kaiwa_storage_sorted_files").set(count as f64);
}
