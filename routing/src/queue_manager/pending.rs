//! Decisions that are on their way, and what rests after a refusal.
//!
//! The events of an applied offer and its result arrive in either order. What it reserves is given back when the events have been
//! seen (the offer *landed*: the pictures count it from then on), or when it is known that it never will. So a slot is never
//! offered twice, and none is lost: each offer lands, is refused, is dropped, or is cleared up by a read barrier.

use std::collections::{BTreeMap, BTreeSet};

use super::hashing::IdMap;
use super::index::SharedChannel;
use super::slab::Slab;
use super::{DecisionId, DecisionOutcome};
use crate::command::Timer;
use crate::ids::{AgentId, Channel, ConversationId, Millis};
use crate::rejection::Rejection;

/// First rest after a refusal; each further one in a row is twice as long, up to 2^8 times.
const BACKOFF_MS: u64 = 50;

/// An offer that is on its way.
#[derive(Clone, Debug)]
pub(super) struct PendingOffer {
    pub(super) conversation: ConversationId,
    pub(super) agent: AgentId,
    /// To whom else; each has room reserved.
    pub(super) others: Box<[AgentId]>,
    pub(super) channel: SharedChannel,
    /// It comes of itself, and counts for their pace.
    pub(super) paced: bool,
    /// The queue manager's count of events at the time of the decision.
    pub(super) decided: u64,
    /// Something of the conversation was heard since.
    pub(super) heard: bool,
}

impl PendingOffer {
    pub(super) fn agents(&self) -> impl Iterator<Item = AgentId> + '_ {
        std::iter::once(self.agent).chain(self.others.iter().copied())
    }
}

/// A decision that is on its way.
#[derive(Clone, Debug)]
pub(super) enum PendingDecision {
    Offer(PendingOffer),
    Fire(Timer),
    /// The queue's handle, and the ring.
    Share(u32, u8),
}

/// Who rests.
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
    /// Seen to be applied; given back before the next decision, when the whole entry has been observed.
    applied_ids: Vec<DecisionId>,
    /// A barrier ends them: known to be applied, or not known at all.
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

    /// Channels of the offers to an agent.
    pub(super) fn channels_of(&self, agent: AgentId) -> impl Iterator<Item = (&Channel, bool)> {
        self.all.iter().filter_map(move |(_, pending)| match pending {
            PendingDecision::Offer(offer) if offer.agents().any(|other| other == agent) => {
                Some((&*offer.channel, offer.paced))
            }
            _ => None,
        })
    }

    /// Something of the conversation was heard.
    pub(super) fn mark_observed(&mut self, conversation: ConversationId) {
        if let Some(id) = self.offers.get(&conversation)
            && let Some(&handle) = self.handle_of.get(id)
            && let PendingDecision::Offer(offer) = &mut self.all[handle]
        {
            offer.heard = true;
        }
    }

    /// Something that concerns every conversation of a queue was heard.
    pub(super) fn mark_all_observed(&mut self) {
        for pending in self.all.values_mut() {
            if let PendingDecision::Offer(offer) = pending {
                offer.heard = true;
            }
        }
    }

    /// The conversation was offered or assigned to the agent: if it was to others too, to those who could have it still, all in
    /// one entry.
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

    /// Ends a decision.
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

    /// From when an offer was refused until something is heard of who rests, or the rest ends.
    pub(super) fn back_off(&mut self, who: BackoffTarget, now_ms: Millis) {
        let (count, until_ms) = self.backoffs.get(&who).copied().unwrap_or((0, 0));
        self.backoff_ends.remove(&(until_ms, who));
        let until_ms = now_ms.saturating_add(BACKOFF_MS << count.min(8));
        self.backoffs.insert(who, (count + 1, until_ms));
        self.backoff_ends.insert((until_ms, who));
    }

    /// Something was heard.
    pub(super) fn end_backoff(&mut self, who: BackoffTarget) {
        if let Some((_, until_ms)) = self.backoffs.remove(&who) {
            self.backoff_ends.remove(&(until_ms, who));
        }
    }

    /// The next whose rest has ended. The count of refusals in a row goes on.
    pub(super) fn take_backoff_ended(&mut self, now_ms: Millis) -> Option<BackoffTarget> {
        let &(until_ms, who) = self.backoff_ends.first().filter(|(until_ms, _)| *until_ms <= now_ms)?;
        self.backoff_ends.remove(&(until_ms, who));
        Some(who)
    }

    pub(super) fn next_backoff_end_ms(&self) -> Option<Millis> {
        self.backoff_ends.first().map(|(until_ms, _)| *until_ms)
    }
}

/// Who has to rest after an offer came to nothing; nobody: it may be tried again at once, with somebody else or later. `unheard`
/// are those of its agents of whom nothing was heard since.
pub(super) fn backs_off_after(
    offer: &PendingOffer,
    unheard: &[AgentId],
    result: &DecisionOutcome,
) -> Vec<BackoffTarget> {
    let conversation = BackoffTarget::Conversation(offer.conversation);
    match result {
        // The log is full: a moment's rest.
        DecisionOutcome::NotProposed => vec![conversation],
        DecisionOutcome::Rejected(
            Rejection::NoCapacity { .. } | Rejection::WrongPresence { .. } | Rejection::UnknownAgent(_),
        ) => unheard.iter().copied().map(BackoffTarget::Agent).collect(),
        DecisionOutcome::Rejected(_) if !offer.heard && unheard.len() == 1 + offer.others.len() => vec![conversation],
        DecisionOutcome::Rejected(_) | DecisionOutcome::Applied | DecisionOutcome::Unknown => Vec::new(),
    }
}
