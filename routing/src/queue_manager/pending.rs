//! Tracks proposed decisions until their outcome is known, and the backoff after a failed offer.
//!
//! A proposed offer reserves its agent's capacity. The offer's events and the result of its proposal can arrive in
//! either order. The reservation is released once the events arrive, because the agent's load then includes the offer,
//! or once the offer is known to have failed. A read barrier releases any remaining reservations. As a result, capacity
//! is never offered twice and never leaks.

use std::collections::{BTreeMap, BTreeSet};

use super::hashing::IdMap;
use super::index::SharedChannel;
use super::slab::Slab;
use super::{DecisionId, DecisionOutcome};
use crate::command::Timer;
use crate::ids::{AgentId, Channel, ConversationId, Millis};
use crate::rejection::Rejection;

/// The initial backoff after a failed offer. It doubles with each consecutive failure, up to 256 times this value.
const BACKOFF_MS: u64 = 50;

/// An offer that the queue manager has decided on, but whose committed events it has not received yet.
#[derive(Clone, Debug)]
pub(super) struct PendingOffer {
    pub(super) conversation: ConversationId,
    pub(super) agent: AgentId,
    /// The other agents who receive the offer in parallel. Capacity is reserved for each of them.
    pub(super) others: Box<[AgentId]>,
    pub(super) channel: SharedChannel,
    /// Whether the offer counts toward the agents' rate limits.
    pub(super) paced: bool,
    /// The queue manager's event count when it decided on this offer. Used to tell whether an agent changed afterward.
    pub(super) decided: u64,
    /// Whether the queue manager has received an event that may affect the conversation since it decided on the offer.
    pub(super) heard: bool,
}

impl PendingOffer {
    pub(super) fn agents(&self) -> impl Iterator<Item = AgentId> + '_ {
        std::iter::once(self.agent).chain(self.others.iter().copied())
    }
}

/// A decision that has been proposed and is not yet resolved.
#[derive(Clone, Debug)]
pub(super) enum PendingDecision {
    Offer(PendingOffer),
    Fire(Timer),
    /// A decision to add or remove a tier of backup agents for a whole queue, as `(queue handle, tier)`.
    Share(u32, u8),
}

/// The conversation or agent whose offers are delayed after a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum BackoffTarget {
    Conversation(ConversationId),
    Agent(AgentId),
}

#[derive(Debug, Default)]
pub(super) struct PendingDecisions {
    last: u64,
    all: Slab<PendingDecision>,
    handle_of: IdMap<DecisionId, u32>,
    offers: IdMap<ConversationId, DecisionId>,
    /// The offers that have been applied but still reserve agent capacity. The reservations are released just before
    /// the next routing decision, when the agents' recorded load includes these offers.
    applied_ids: Vec<DecisionId>,
    /// The decisions whose outcome was reported as applied or unknown. They stay pending until their events arrive or
    /// the next read barrier passes.
    awaiting_barrier: BTreeSet<DecisionId>,
    backoffs: BTreeMap<BackoffTarget, (u32, Millis)>,
    backoff_ends: BTreeSet<(Millis, BackoffTarget)>,
}

impl PendingDecisions {
    pub(super) fn next_id(&mut self) -> DecisionId {
        self.last += 1;
        DecisionId(self.last)
    }

    pub(super) fn add(&mut self, id: DecisionId, pending: PendingDecision) {
        if let PendingDecision::Offer(offer) = &pending {
            self.offers.insert(offer.conversation, id);
        }
        self.handle_of.insert(id, self.all.insert(pending));
    }

    pub(super) fn is_offered(&self, conversation: ConversationId) -> bool {
        self.offers.contains_key(&conversation)
    }

    /// Returns the channel of each pending offer to an agent, and whether the offer counts toward the rate limit.
    pub(super) fn channels_of(&self, agent: AgentId) -> impl Iterator<Item = (&Channel, bool)> {
        self.all.iter().filter_map(move |(_, pending)| match pending {
            PendingDecision::Offer(offer) if offer.agents().any(|other| other == agent) => {
                Some((&*offer.channel, offer.paced))
            }
            _ => None,
        })
    }

    /// Records that an event about the conversation arrived while its offer was pending.
    pub(super) fn mark_observed(&mut self, conversation: ConversationId) {
        if let Some(id) = self.offers.get(&conversation)
            && let Some(&handle) = self.handle_of.get(id)
            && let PendingDecision::Offer(offer) = &mut self.all[handle]
        {
            offer.heard = true;
        }
    }

    /// Records the arrival of an event that may affect every pending offer, such as a change to a queue.
    pub(super) fn mark_all_observed(&mut self) {
        for pending in self.all.values_mut() {
            if let PendingDecision::Offer(offer) = pending {
                offer.heard = true;
            }
        }
    }

    /// Records that the pending offer of a conversation to an agent was applied. An offer to several agents is applied
    /// atomically, so an event for any one of them confirms it.
    pub(super) fn mark_applied(&mut self, conversation: ConversationId, agent: AgentId) {
        if let Some(id) = self.offers.get(&conversation)
            && let Some(PendingDecision::Offer(offer)) = self.get(*id)
            && offer.agents().any(|other| other == agent)
        {
            self.applied_ids.push(*id);
        }
    }

    pub(super) fn take_applied(&mut self) -> Vec<DecisionId> {
        std::mem::take(&mut self.applied_ids)
    }

    pub(super) fn take_awaiting_barrier(&mut self) -> Vec<DecisionId> {
        std::mem::take(&mut self.awaiting_barrier).into_iter().collect()
    }

    pub(super) fn get(&self, id: DecisionId) -> Option<&PendingDecision> {
        self.handle_of.get(&id).map(|&handle| &self.all[handle])
    }

    /// Removes a pending decision and returns it. The caller must release its reservations.
    pub(super) fn remove(&mut self, id: DecisionId) -> Option<PendingDecision> {
        let pending = self.all.remove(self.handle_of.remove(&id)?)?;
        if let PendingDecision::Offer(offer) = &pending {
            self.offers.remove(&offer.conversation);
        }
        self.awaiting_barrier.remove(&id);
        Some(pending)
    }

    pub(super) fn wait_for_barrier(&mut self, id: DecisionId) {
        if self.handle_of.contains_key(&id) {
            self.awaiting_barrier.insert(id);
        }
    }

    /// Delays offers for a conversation or an agent with exponential backoff. The delay ends early if an event about
    /// that conversation or agent arrives.
    pub(super) fn back_off(&mut self, who: BackoffTarget, now_ms: Millis) {
        let (count, until_ms) = self.backoffs.get(&who).copied().unwrap_or((0, 0));
        self.backoff_ends.remove(&(until_ms, who));
        let until_ms = now_ms.saturating_add(BACKOFF_MS << count.min(8));
        self.backoffs.insert(who, (count + 1, until_ms));
        self.backoff_ends.insert((until_ms, who));
    }

    /// Cancels the backoff of a conversation or an agent, and resets its failure count.
    pub(super) fn end_backoff(&mut self, who: BackoffTarget) {
        if let Some((_, until_ms)) = self.backoffs.remove(&who) {
            self.backoff_ends.remove(&(until_ms, who));
        }
    }

    /// Removes and returns the next conversation or agent whose backoff has expired. Its count of consecutive failures
    /// is retained.
    pub(super) fn take_backoff_ended(&mut self, now_ms: Millis) -> Option<BackoffTarget> {
        let &(until_ms, who) = self.backoff_ends.first().filter(|(until_ms, _)| *until_ms <= now_ms)?;
        self.backoff_ends.remove(&(until_ms, who));
        Some(who)
    }

    pub(super) fn next_backoff_end_ms(&self) -> Option<Millis> {
        self.backoff_ends.first().map(|(until_ms, _)| *until_ms)
    }
}

/// Decides what to delay after a failed offer: the conversation, some of its agents, or nothing. If the result is
/// empty, matching can retry immediately.
///
/// `unheard` lists the offer's agents that have not been updated since the decision.
pub(super) fn backs_off_after(
    offer: &PendingOffer,
    unheard: &[AgentId],
    result: &DecisionOutcome,
) -> Vec<BackoffTarget> {
    let conversation = BackoffTarget::Conversation(offer.conversation);
    match result {
        // The proposer is overloaded, so retry after a delay.
        DecisionOutcome::NotProposed => vec![conversation],
        DecisionOutcome::Rejected(
            Rejection::NoCapacity { .. } | Rejection::WrongPresence { .. } | Rejection::UnknownAgent(_),
        ) => unheard.iter().copied().map(BackoffTarget::Agent).collect(),
        DecisionOutcome::Rejected(_) if !offer.heard && unheard.len() == 1 + offer.others.len() => vec![conversation],
        DecisionOutcome::Rejected(_) | DecisionOutcome::Applied | DecisionOutcome::Unknown => Vec::new(),
    }
}
