//! O: what customers write by a channel is there once and in order, and so is what they are answered; of what did not come, or may not have, somebody is
//! told.

use anyhow::Result;

use super::Coverage;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    super::none_wrong(evidence.channels.as_ref(), "channels")
}
