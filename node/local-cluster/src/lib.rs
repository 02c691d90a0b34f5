//! Runs a cluster of child processes on one machine, for the demo, the benchmarks and the tests.

mod launcher;
mod scrape;

pub use launcher::{LocalCluster, LocalOptions, Place, Ports, kept_secret};
pub use scrape::{Scrape, Spread};
