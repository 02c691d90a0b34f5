//! Distributed runs, which split a scenario's load across several generator processes.
//!
//! A coordinator sets up the cluster and tenants and chooses a common start time. Each generator simulates its share of
//! the agents and customers. The coordinator then merges their results into one report.
//!
//! ```text
//! generator                                       coordinator
//!   │ ── Hello: version, machine, scenario hash ────► │  may be rejected with a reason
//!   │ ◄── Welcome: scenario, seed, tenants, share ─── │
//!   │ ── Ping ──► ◄── Pong ── … ── Clock ───────────► │  estimates the clock offset
//!   │ ── Ready ─────────────────────────────────────► │  agents and standing conversations are set up
//!   │ ◄── Begin: start time on coordinator's clock ── │  sent when all generators are ready
//!   │ ── Tick, every second ────────────────────────► │
//!   │ ── Settled ───────────────────────────────────► │
//!   │ ◄── Account ── Accounts ──────────────────────► │  repeats until no message is missing or time runs out
//!   │ ◄── End ──── Outcome ─────────────────────────► │
//! ```
//!
//! Frames are length-prefixed JSON. If a generator disconnects or stops responding, the run fails with an error that
//! names it. Connections are neither authenticated nor encrypted, so use them only on a trusted network.

mod clock;
mod coordinator;
mod generator;
mod merge;
mod wire;

use std::net::SocketAddr;
use std::path::PathBuf;

use crate::scenario::Scenario;

pub(crate) use coordinator::Coordinator;
pub(crate) use generator::{GenerateArgs, generate};
pub(crate) use wire::Welcome;

/// The configuration of the generators in a distributed run.
#[derive(Clone, Debug)]
pub(crate) struct Fleet {
    pub count: usize,
    /// The address that separately started generators connect to. If `None`, the coordinator spawns them as child
    /// processes.
    pub listen: Option<SocketAddr>,
    /// The scenario path or name to pass to child generators.
    pub scenario: PathBuf,
    /// The hash of the scenario, without command-line overrides. The coordinator rejects a load generator whose copy of
    /// the scenario has a different hash.
    pub hash: String,
}

/// The maximum number of generators in a run.
pub(crate) const GENERATORS_MAX: usize = 256;

/// Returns a hexadecimal hash of the parsed scenario, including any arrival traces that it loaded.
pub(crate) fn hash(scenario: &Scenario) -> String {
    format!(
        "{:032x}",
        xxhash_rust::xxh3::xxh3_128(format!("{scenario:?}").as_bytes())
    )
}

#[cfg(test)]
mod tests;
