//! Invariant D: no agent's load, including open offers, exceeds their capacity.
//!
//! The load is computed from each agent's ordered event stream. [`crate::client_log::ClientLog`] records its peak.

use anyhow::{Result, ensure};

use super::Coverage;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    for (agent, load) in &evidence.client_log.highest_loads {
        ensure!(
            *load <= evidence.capacity,
            "{agent} had {load} concurrent offers and conversations, but has a capacity of {}",
            evidence.capacity
        );
    }
    Ok(Coverage::At(evidence.client_log.highest_loads.len() as u64))
}
