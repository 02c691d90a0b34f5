//! Invariant A: no acknowledged message is lost. Every node stores it in its conversation, at the sequence number given
//! in the acknowledgment.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use local_cluster::ledger::Ledger;
use routing::ids::ConversationId;

use super::{Coverage, messages};
use crate::deliveries::Position;
use crate::oracle::{Evidence, Transcript};

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    let ledger = &evidence.client_log.ledger;
    for (node, transcripts) in &evidence.transcripts {
        check_acknowledged(ledger, *node, transcripts)?;
    }
    Ok(Coverage::At(ledger.acknowledgements() as u64))
}

/// Checks that the `transcripts` of `node` hold every message that `ledger` records as acknowledged.
pub(crate) fn check_acknowledged(
    ledger: &Ledger<String, Position>,
    node: u64,
    transcripts: &BTreeMap<ConversationId, Transcript>,
) -> Result<()> {
    let violations = ledger.audit(messages(transcripts, |_| true));
    match violations.iter().find(|found| found.kind.breaks_acknowledgement()) {
        Some(violation) => bail!("node {node}: {violation}"),
        None => Ok(()),
    }
}
