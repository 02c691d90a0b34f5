//! Workforce management: forecasts, staffing plans, schedules, time off, shift swaps and adherence.
//!
//! This crate feeds a tenant's history, routing policy and agents to the algorithms of [`planning`], runs them as
//! replicated jobs, and serves the results under `/v1/workforce`. Its state is in the
//! [record store](engine::service::records). Routing never reads it, so a schedule signs no agent in or out.
//!
//! ```no_run
//! let feature: Box<dyn engine::Feature> = Box::new(workforce::WorkforceFeature);
//! let routes = feature.public_routes();
//! ```
//!
//! # Jobs
//!
//! Settings, imported history, jobs and plans are records. A subscription on the leader runs a tenant's jobs
//! (`jobs/runner.rs`), one per node at a time, on a low-priority thread (`compute.rs`). It claims a job,
//! reports progress and stores the result by compare-and-set on the job's record. A cancellation or a new leader's
//! claim therefore fences off the running attempt, and the new leader starts the job again.
//!
//! # Published schedules
//!
//! Publishing copies a schedule's shifts into one record per week (`published.rs`). Violations, coverage and forecast
//! accuracy are not stored. Each read derives them from the current contracts, time off and traffic. Adherence is also
//! computed on each read, from the published shifts and the presence history.
//!
//! An approval of time off or a swap commits with the weeks that it changes, on condition that no published week or
//! time off changed since its check (`requests/approval.rs`).

mod absences;
mod adherence;
mod adjustments;
mod calendar_feed;
mod catalog;
mod cleanup;
mod compute;
mod feature;
mod forecasts;
mod history;
mod jobs;
mod my_schedule;
mod period;
mod planner;
mod predictions;
mod published;
mod requests;
mod routes;
mod scenario;
mod schedules;
mod settings;
mod staffing;
#[cfg(test)]
mod tests;
mod time_off;
mod workspace;

pub use self::feature::WorkforceFeature;
