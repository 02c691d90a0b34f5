//! Invariant H: replicas do not diverge. Whenever their status is sampled, replicas at the same applied log index must
//! report the same hash of their state.

use anyhow::Result;

use super::Coverage;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    let Some(watched) = &evidence.watched else {
        return Ok(Coverage::NotApplicable("the run does not monitor the nodes".into()));
    };
    Ok(Coverage::At(watched.digests_compared))
}
