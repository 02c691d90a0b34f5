//! The metrics of workforce planning jobs.

use std::time::Duration;

use metrics::{counter, gauge, histogram};

/// Sets the number of unfinished jobs of the tenants that this node leads, and the age of the oldest.
pub fn backlog(jobs: usize, oldest: Duration) {
    gauge!("kaiwa_workforce_jobs_pending").set(jobs as f64);
    gauge!("kaiwa_workforce_oldest_job_age_seconds").set(oldest.as_secs_f64());
}

/// Records one attempt to run a job.
pub fn job_ended(kind: &'static str, outcome: &'static str, duration: Duration) {
    counter!("kaiwa_workforce_jobs_total", "kind" => kind, "outcome" => outcome).increment(1);
    histogram!("kaiwa_workforce_job_duration_seconds", "kind" => kind).record(duration);
}
