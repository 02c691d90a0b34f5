//! Invariant P: every acknowledged customer message is eventually shown to an agent or a bot. The exceptions are
//! conversations closed by the customer or by a tenant-defined rule.

use anyhow::{Result, bail};

use super::Coverage;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    let Some(deliveries) = &evidence.deliveries else {
        return Ok(Coverage::NotApplicable("the run does not empty its queues".into()));
    };
    let (unshown, all) = (deliveries.unshown(), deliveries.messages.len());
    if !unshown.is_empty() {
        let first = &unshown[..unshown.len().min(5)];
        bail!(
            "{} of {all} acknowledged customer messages never reached an agent, among them {first:?}",
            unshown.len()
        );
    }
    Ok(Coverage::At(all as u64))
}
