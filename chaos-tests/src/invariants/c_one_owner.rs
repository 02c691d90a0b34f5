//! Invariant C: a conversation is assigned to at most one agent at a time.
//!
//! Each round of offers has an epoch number, and at most one agent may accept an offer in each epoch. At the end of the
//! run, the agents' clients and the nodes must agree on which conversations are assigned.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, bail, ensure};
use routing::event::OfferOutcome;
use routing::ids::{ConversationId, Epoch};

use super::Coverage;
use crate::oracle::Evidence;

pub(super) fn check(evidence: &Evidence) -> Result<Coverage> {
    one_taker(evidence)?;
    owners_know(evidence)?;
    Ok(Coverage::At(evidence.client_log.offers.len() as u64))
}

/// Checks that at most one agent accepted each offer. If an agent was told that someone else took an offer, also checks
/// that another agent did accept it.
fn one_taker(evidence: &Evidence) -> Result<()> {
    let mut takers: BTreeMap<(ConversationId, Epoch), &String> = BTreeMap::new();
    for ((agent, id, epoch), offer) in &evidence.client_log.offers {
        let Some((_, outcome)) = &offer.ended else { continue };
        if *outcome == OfferOutcome::Accepted
            && let Some(other) = takers.insert((*id, *epoch), agent)
        {
            bail!("{id}: {other} and {agent} both accepted the offer of epoch {epoch:?}");
        }
    }
    for ((agent, id, epoch), offer) in &evidence.client_log.offers {
        let taken = matches!(offer.ended, Some((_, OfferOutcome::TakenByAnother)));
        ensure!(
            !taken || takers.contains_key(&(*id, *epoch)),
            "{id}: {agent} was notified that another agent accepted the offer of epoch {epoch:?}, but none did"
        );
    }
    Ok(())
}

/// Checks that the nodes and the agents' clients agree on which conversations are assigned, and that no two clients
/// claim the same one.
fn owners_know(evidence: &Evidence) -> Result<()> {
    let client_log = &evidence.client_log;
    let notified: BTreeSet<ConversationId> = client_log
        .owned
        .values()
        .flat_map(|owned| owned.keys().copied())
        .collect();
    for id in evidence
        .owners
        .keys()
        .filter(|id| client_log.conversations.contains_key(id))
    {
        ensure!(notified.contains(id), "{id} is assigned, but no agent was notified");
    }
    for (agent, owned) in &client_log.owned {
        for id in owned.keys() {
            ensure!(
                evidence.owners.contains_key(id),
                "the client of {agent} lists {id} as assigned, but the cluster does not"
            );
        }
    }
    let owners: usize = client_log.owned.values().map(BTreeMap::len).sum();
    ensure!(
        owners == notified.len(),
        "two agents' clients list the same conversation as assigned"
    );
    Ok(())
}
