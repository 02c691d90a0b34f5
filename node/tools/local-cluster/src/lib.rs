//! Runs a cluster of child processes on one machine, for the demo, the benchmarks and the tests.
//!
//! [`LocalCluster`] starts, stops and kills the nodes. [`ledger`] verifies that no message was lost or duplicated, and
//! [`Scrape`] reads a node's metrics.
//!
//! The crate does not generate load, inject network or disk faults, or manage production deployments.
//!
//! # Examples
//!
//! ```no_run
//! use local_cluster::{LocalCluster, LocalOptions};
//!
//! # async fn run() -> anyhow::Result<()> {
//! let options = LocalOptions::new("target/debug/kaiwa", "target/cluster", 3);
//! let mut nodes = LocalCluster::start(options).await?;
//! println!("node 1 serves {}", nodes.api_url(1)?);
//!
//! nodes.kill(3)?;
//! assert_eq!(nodes.running(), [1, 2]);
//! # Ok(())
//! # }
//! ```

mod launcher;
pub mod ledger;
mod scrape;

pub use launcher::{ENCRYPTION_KEY_FILE, LocalCluster, LocalOptions, NodeSetup, Ports, load_or_create_secret};
pub use scrape::{Scrape, Spread};
