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
