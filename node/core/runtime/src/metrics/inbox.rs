//! The metrics of the staff inbox.

use metrics::counter;

/// Counts a list or a set of view counts by its source: `memory` or `index`.
pub fn queried(source: &'static str) {
    counter!("kaiwa_inbox_queries_total", "source" => source).increment(1);
}

/// Counts an `inbox_changed` frame.
pub fn notified() {
    counter!("kaiwa_inbox_notifications_total").increment(1);
}

/// Counts one conversation of a bulk update.
pub fn bulk_updated(is_ok: bool) {
    counter!("kaiwa_bulk_updates_total", "outcome" => if is_ok { "ok" } else { "failed" }).increment(1);
}
