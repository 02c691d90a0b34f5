//! Invariant Q: every acknowledged reply reaches the customer's client or the messaging provider, or is shown to staff
//! as failed.

use anyhow::{Result, bail};

use super::Coverage;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    let Some(deliveries) = &evidence.deliveries else {
        return Ok(Coverage::NotApplicable("the run does not wait for replies".into()));
    };
    let (lost, all) = (deliveries.lost_replies(), deliveries.replies.len());
    if !lost.is_empty() {
        let first = &lost[..lost.len().min(5)];
        bail!(
            "{} of {all} acknowledged replies were neither delivered nor marked as failed, among them {first:?}",
            lost.len()
        );
    }
    Ok(Coverage::At(all as u64))
}
