//! Invariant H: in every sample, replicas that report the same applied index also report the same state digest.

use anyhow::Result;

use super::Coverage;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    let Some(watched) = &evidence.watched else {
        return Ok(Coverage::NotApplicable("the run does not monitor the nodes".into()));
    };
    Ok(Coverage::At(watched.digests_compared))
}
