//! The simulated log, leaders and clients, shared by the simulation test and the known-bug test.

mod clients;
mod faults;
#[allow(dead_code)] // only the property tests use the strategy for whole steps
#[path = "../properties/generators.rs"]
pub(crate) mod generators;
mod healing;
mod leader;
mod log;
#[path = "../oracle/naive.rs"]
pub(crate) mod naive;
mod oracle;
#[allow(dead_code)] // only the simulation test sums the counts of several runs
pub(crate) mod run;
mod world;
