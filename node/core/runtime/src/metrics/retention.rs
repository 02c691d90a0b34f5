//! The metrics of the retention of contacts and report data.

use metrics::counter;

/// Counts items that were removed because they expired: `contacts`, `report_objects` or `quality_records`.
pub fn removed(data: &'static str, count: usize) {
    counter!("kaiwa_retention_removed_total", "data" => data).increment(count as u64);
}

/// Counts an expired contact that was not erased after all: `active` or `failed`.
pub fn contact_skipped(reason: &'static str) {
    counter!("kaiwa_retention_contacts_skipped_total", "reason" => reason).increment(1);
}
