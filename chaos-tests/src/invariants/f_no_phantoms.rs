//! Invariant F: every stored message was sent by a client, was not rejected, and is stored only once.

use anyhow::{Result, bail};

use super::{Coverage, messages};
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    let stored = messages(evidence.first(), |line| !line.of_the_system());
    let count = stored.len() as u64;
    let violations = evidence.client_log.ledger.audit(stored);
    if let Some(violation) = violations.iter().find(|found| !found.kind.breaks_acknowledgement()) {
        bail!("{violation}");
    }
    Ok(Coverage::At(count))
}
