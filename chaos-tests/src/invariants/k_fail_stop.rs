//! Invariant K: a node stops using a file after a failed fsync or detected corruption. Until it restarts, it must not
//! acknowledge writes to that file or sync it again.
//!
//! The disk faults check this when they are healed, and this module reports their findings. Invariant A covers the loss
//! of acknowledged data.

use anyhow::{Result, bail};

use super::Coverage;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    if let Some(first) = evidence.distrust.violations.first() {
        bail!("{first}");
    }
    match evidence.distrust.looked {
        0 => Ok(Coverage::NotApplicable("no disk failed".into())),
        looked => Ok(Coverage::At(looked)),
    }
}
