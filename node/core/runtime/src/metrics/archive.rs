//! The metrics of the workers that maintain the archive.

use std::time::Duration;

use metrics::{counter, gauge};

/// Sets the number of conversations that wait to be sealed, and how long the oldest has waited.
pub fn unsealed(conversations: u64, age: Duration) {
    gauge!("kaiwa_archive_unsealed_conversations").set(conversations as f64);
    gauge!("kaiwa_archive_unsealed_age_seconds").set(age.as_secs_f64());
}

/// Sets the number and size of the objects in this node's catalogs, and the size of those that it still lacks.
pub fn contents(objects: u64, bytes: u64, pending_bytes: u64) {
    gauge!("kaiwa_archive_objects").set(objects as f64);
    gauge!("kaiwa_archive_bytes").set(bytes as f64);
    gauge!("kaiwa_archive_pending_bytes").set(pending_bytes as f64);
}

/// Sets the number of objects that this node could not repair.
pub fn damaged(missing: usize, corrupt: usize) {
    gauge!("kaiwa_archive_damaged_objects", "damage" => "missing").set(missing as f64);
    gauge!("kaiwa_archive_damaged_objects", "damage" => "corrupt").set(corrupt as f64);
}

/// Counts an object that was replaced with an intact copy.
pub fn repaired() {
    counter!("kaiwa_archive_repairs_total").increment(1);
}

/// Counts a change to the segments: `sealed`, `merged`, `rewritten` or `expired`.
pub fn segment_changed(change: &'static str) {
    counter!("kaiwa_archive_segment_changes_total", "change" => change).increment(1);
}

/// Counts a report rollup or a day of presence changes that entered the catalog.
pub fn report_sealed() {
    counter!("kaiwa_archive_reports_sealed_total").increment(1);
}

/// Counts rows and runs of rows that were removed from the key-value store.
pub fn rows_removed(rows: usize) {
    counter!("kaiwa_archive_rows_removed_total").increment(rows as u64);
}

/// Counts an object that was deleted from the store.
pub fn object_deleted() {
    counter!("kaiwa_archive_objects_deleted_total").increment(1);
}

/// Counts a failed background operation.
pub fn failed(step: &'static str) {
    counter!("kaiwa_archive_errors_total", "step" => step).increment(1);
}
