//! Tests of this crate's routes and scheduler on the in-memory backend.

mod fixture;
mod insights;
mod lists;
mod numbers;
mod schedules;
mod targets;
mod workload;
