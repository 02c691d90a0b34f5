//! The routing core from outside. One program, because each costs a build; `known_bugs` is one of its own.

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
