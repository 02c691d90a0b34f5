//! The metrics of automation rules.

use metrics::counter;

/// Counts a tenant's rule runs in which all actions succeeded, and those in which one failed.
pub fn runs(tenant: &str, ok: u64, failed: u64) {
    for (outcome, count) in [("ok", ok), ("failed", failed)] {
        counter!("kaiwa_automation_runs_total", "tenant" => tenant.to_owned(), "outcome" => outcome).increment(count);
    }
}

/// Counts triggers by when they were evaluated: `on_time`, `late` or `expired`.
pub fn evaluated(timing: &'static str, count: u64) {
    counter!("kaiwa_automation_triggers_total", "timing" => timing).increment(count);
}

/// Counts errors that interrupted the evaluation of a tenant's rules.
pub fn interrupted(count: u64) {
    counter!("kaiwa_automation_errors_total").increment(count);
}

/// Counts an event from another system.
pub fn event_received(is_duplicate: bool) {
    counter!("kaiwa_external_events_total", "outcome" => if is_duplicate { "duplicate" } else { "accepted" })
        .increment(1);
}
