//! Invariant K: a node stops using a file after a failed fsync or detected corruption. Until it restarts, it must not
//! acknowledge writes to that file or sync it again.
//!
//! The disk faults check this when they are healed, and this module reports their findings. Invariant A covers the loss
//! of acknowledged data.
//!
//! A leader sends a follower the entries that it has lost, so clients rarely notice a false acknowledgment. The leader's
//! report of such a loss is therefore a violation too, unless a fault has corrupted a file.

use anyhow::{Result, bail};

use super::Coverage;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    if let Some(first) = evidence.distrust.violations.first() {
        bail!("{first}");
    }
    if let Some(first) = evidence.distrust.reversions.first()
        && !evidence.distrust.was_corrupted
    {
        bail!("a follower acknowledged log entries that were not on its disk; {first}");
    }
    match evidence.distrust.looked {
        0 => Ok(Coverage::NotApplicable("no disk failed".into())),
        looked => Ok(Coverage::At(looked)),
    }
}
