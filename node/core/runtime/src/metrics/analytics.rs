//! The metrics of the continuous analytics export.

use std::time::Duration;

use metrics::{counter, gauge};

/// Sets the age of the oldest export among the tenants that this node leads.
pub fn lag(age: Duration) {
    gauge!("kaiwa_analytics_export_lag_seconds").set(age.as_secs_f64());
}

/// Counts an update of one tenant's export.
pub fn exported(is_complete: bool) {
    counter!("kaiwa_analytics_exports_total", "outcome" => if is_complete { "ok" } else { "failed" }).increment(1);
}
