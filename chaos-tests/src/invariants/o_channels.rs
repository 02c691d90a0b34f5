//! Invariant O: messages from a messaging channel are stored once and in order, and replies are delivered once and in
//! order. A reply that was not delivered, or may not have been, is marked as failed.

use anyhow::Result;

use super::Coverage;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    super::none_wrong(evidence.channels.as_ref(), "channels")
}
