//! Runs a cluster of child processes on one machine, for the demo, the benchmarks and the tests.

mod launcher;
mod scrape;

pub use launcher::{LocalCluster, LocalOptions, NodeSetup, Ports, load_or_create_secret};
pub use scrape::{Scrape, Spread};
