//! Runs a cluster of child processes on one machine, for the demo, the benchmarks and the tests.
//!
//! [`LocalCluster`] starts, stops and kills the nodes. [`ledger`] verifies that no message was lost or duplicated meanwhile.

mod launcher;
pub mod ledger;
mod scrape;

pub use launcher::{LocalCluster, LocalOptions, NodeSetup, Ports, load_or_create_secret};
pub use scrape::{Scrape, Spread};
