//! The metrics of the retention of contacts and report data.

use metrics::counter;

/// Counts items that were removed because they expired: `contacts`, `report_objects` or `quality_records`.
pub fn removed(data: &'static str, count: usize) {
    counter!("kaiwa_retention_removed_total", "data" => data).increment(count as u64);
}

/// Counts expired contacts that were not erased after all: `active`, `quota` or `failed`.
pub fn contacts_skipped(reason: &'static str, count: usize) {
    counter!("kaiwa_retention_contacts_skipped_total", "reason" => reason).increment(count as u64);
}
