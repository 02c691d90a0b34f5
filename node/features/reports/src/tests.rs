//! Tests of this crate's routes and scheduler on the in-memory backend.

mod backlog;
mod exclusions;
mod fixture;
mod insights;
mod lists;
mod numbers;
mod rankings;
mod schedules;
mod targets;
mod usage;
mod workload;
