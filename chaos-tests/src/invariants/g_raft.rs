//! Invariant G: each shard has at most one leader per term. A node's term never decreases unless its files are damaged,
//! and its commit and applied indexes do not decrease while it runs.
//!
//! This check relies on samples of the nodes' status. The simulation in `cluster` checks every step.

use anyhow::Result;

use super::Coverage;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    let Some(watched) = &evidence.watched else {
        return Ok(Coverage::NotApplicable("the run does not monitor the nodes".into()));
    };
    Ok(Coverage::At(watched.samples))
}
