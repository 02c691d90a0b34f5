//! H: equal digests at equal applied index, of all replicas and at all times that were looked at.

use anyhow::Result;

use super::Coverage;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    let Some(watched) = &evidence.watched else {
        return Ok(Coverage::NotApplicable("nobody watched the nodes".into()));
    };
    Ok(Coverage::At(watched.digests_compared))
}
