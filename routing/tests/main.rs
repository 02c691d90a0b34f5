//! Integration tests of the routing crate. They share one binary to save build time. Only `known_bugs` has its own.

mod batch;
mod digests;
mod estimates;
mod feature_state;
mod matching;
mod overtaking;
mod properties;
mod random_commands;
mod reading;
mod recorded_day;
mod scripts;
mod simulation;
