//! Integration tests for replication.
//!
//! They share one binary because each binary compiles openraft's generic code again. `known_bugs` and `links` are
//! separate because they depend on process-wide failpoints and random state.

mod failover;
mod node_config;
mod power_cut;
mod seeds;
mod simulation;
mod sites;
mod three_nodes;
