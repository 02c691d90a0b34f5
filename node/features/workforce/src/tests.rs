//! Tests of the workforce API on an in-memory node.

mod adherence;
pub(crate) mod fixture;
mod forecasts;
mod jobs;
mod planning_settings;
mod records;
mod requests;
mod schedules;
mod simulations;
