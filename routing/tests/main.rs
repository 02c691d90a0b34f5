//! Integration tests of the routing crate. To save build time, all except `known_bugs` are compiled into this one
//! binary.

mod absences;
mod batch;
mod closing_time;
mod customer_connections;
mod digests;
mod disabled_agents;
mod estimates;
mod feature_state;
mod import;
mod matching;
mod overtaking;
mod properties;
mod random_commands;
mod reading;
mod recorded_day;
mod references;
mod scripts;
mod simulation;
mod transactions;
