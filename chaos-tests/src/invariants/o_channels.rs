//! Invariant O: messages from an external messaging channel are stored once and in order, and replies are delivered
//! once and in order. A reply is marked as failed if its delivery failed or is uncertain.

use anyhow::Result;

use super::Coverage;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    super::none_wrong(evidence.channels.as_ref(), "channels")
}
