//! The metrics of the staff inbox.

use metrics::{counter, gauge};

/// Counts a list or a set of view counts by its source: `memory` or `index`.
pub fn queried(source: &'static str) {
    counter!("kaiwa_inbox_queries_total", "source" => source).increment(1);
}

/// Counts an `inbox_changed` frame.
pub fn notified() {
    counter!("kaiwa_inbox_notifications_total").increment(1);
}

/// Counts a pass over all of a tenant's conversations in memory, to build their `table` or a `selection`.
pub fn scanned(built: &'static str) {
    counter!("kaiwa_inbox_scans_total", "built" => built).increment(1);
}

/// Adds to the number of open watches.
pub fn watches_changed(by: i32) {
    gauge!("kaiwa_watches").increment(by);
}

/// Counts a load of a watch, and the bytes of the update that it caused.
pub fn watch_loaded(topic: &'static str, bytes: usize) {
    counter!("kaiwa_watch_loads_total", "topic" => topic).increment(1);
    counter!("kaiwa_watch_bytes_total", "topic" => topic).increment(bytes as u64);
}

/// Counts a failed attempt to load a watch, or to find out which watches a change affects. Both are retried.
pub fn watch_retried(code: &'static str) {
    counter!("kaiwa_watch_retries_total", "code" => code).increment(1);
}

/// Counts a widget's report of a visitor's pages: `stored`, `unchanged` or `limited`.
pub fn visit_reported(outcome: &'static str) {
    counter!("kaiwa_visit_reports_total", "outcome" => outcome).increment(1);
}

/// Counts a file of a canned response that was `stored`, or `deleted` because no response uses it.
pub fn canned_file(outcome: &'static str) {
    counter!("kaiwa_canned_files_total", "outcome" => outcome).increment(1);
}

/// Counts one conversation of a bulk update.
pub fn bulk_updated(is_ok: bool) {
    counter!("kaiwa_bulk_updates_total", "outcome" => if is_ok { "ok" } else { "failed" }).increment(1);
}

/// Counts an author's correction of a message or note: an `edit` or a `delete`.
pub fn entry_revised(action: &'static str) {
    counter!("kaiwa_entry_revisions_total", "action" => action).increment(1);
}

/// Counts a change of a scheduled reply by its new status, such as `scheduled`, `sent` or `held`.
pub fn scheduled_reply(status: &'static str) {
    counter!("kaiwa_scheduled_replies_total", "status" => status).increment(1);
}
