//! Invariant A: no acknowledged message is lost. Every node stores it in its conversation, at the sequence number given
//! in the acknowledgment.

use anyhow::{Result, bail};

use super::{Coverage, messages};
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    let ledger = &evidence.client_log.ledger;
    for (node, transcripts) in &evidence.transcripts {
        let violations = ledger.audit(messages(transcripts, |_| true));
        if let Some(violation) = violations.iter().find(|found| found.kind.breaks_acknowledgement()) {
            bail!("node {node}: {violation}");
        }
    }
    Ok(Coverage::At(ledger.acknowledgements() as u64))
}
