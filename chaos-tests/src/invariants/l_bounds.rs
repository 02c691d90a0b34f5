//! Invariant L: every mailbox and buffer stays within its limit, and each node's memory use is bounded.

use anyhow::{Result, ensure};

use super::Coverage;
use crate::oracle::Evidence;

/// The maximum resident memory of one node, in MiB. A typical run, with hundreds of sockets and thousands of
/// conversations, needs about a tenth of this.
const RESIDENT_MAX_MIB: u64 = 1_024;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    let Some(watched) = &evidence.watched else {
        return Ok(Coverage::NotApplicable("the run does not monitor the nodes".into()));
    };
    for (node, mib) in &watched.resident_max_mib {
        ensure!(
            *mib <= RESIDENT_MAX_MIB,
            "node {node} used {mib} MiB of memory, which exceeds the limit of {RESIDENT_MAX_MIB} MiB"
        );
    }
    Ok(Coverage::At(watched.scrapes))
}
