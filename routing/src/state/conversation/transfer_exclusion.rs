//! Keeps a transferred conversation from being offered straight back to the agent who transferred it.
//!
//! The transferring agent is excluded for `reoffer_delay_ms`, so that colleagues get the conversation first. The
//! exclusion ends early if, at any point, no other agent is eligible.
//!
//! An agent is eligible here if they are available and meet the conversation's queue, tier, channel, skill and
//! attribute requirements. Their current load does not matter. Otherwise, every transfer into a busy queue would go
//! back to the transferring agent, who has just freed some capacity.
//!
//! The exclusion of a bot never ends early, because the bot would transfer the conversation again in a loop.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::offer;
use crate::ids::{AgentId, ConversationId};
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::state::rows::agent::Agent;
use crate::state::rows::conversation::{Conversation, Stage};
use crate::view::Presence;

impl Conversation {
    /// Returns the agents who recently transferred this conversation and cannot yet be offered it again, earliest
    /// first.
    pub(crate) fn transferred_by(&self) -> &[AgentId] {
        &self.queueing().transferred_by
    }
}

/// Prevents offers of the conversation to `sender`, the agent who transferred it, for at most `for_ms` milliseconds.
pub(crate) fn begin(d: &mut Draft<'_>, id: ConversationId, sender: AgentId, for_ms: u64) -> Result<(), Rejection> {
    offer::exclude_agent(d, id, sender, for_ms)?;
    if !d.agent(sender)?.settings.is_bot() {
        d.conversation_mut(id)?
            .update_queueing(|queueing| queueing.transferred_by.push(sender));
    }
    Ok(())
}

/// Allows a transferred conversation to be offered back to the agent who transferred it, if no other agent is eligible.
/// This runs after every command.
pub(crate) fn review(d: &mut Draft<'_>) -> Result<(), Rejection> {
    let changed = d.changes.conversations.values().flatten();
    let mut affected: BTreeSet<ConversationId> = changed
        .filter(|row| !row.transferred_by().is_empty())
        .map(|row| row.id)
        .collect();
    let all = &d.base().index.transferred;
    if !all.is_empty() && eligibility_changed(d) {
        affected.extend(all);
    }
    for id in affected {
        if let Some(sender) = sender_to_readmit(d, d.conversation(id)?) {
            d.conversation_mut(id)?.readmit(sender);
        }
        // A later exclusion of the same agent has another cause, such as a decline, and must run its full length.
        let row = d.conversation(id)?;
        let mut senders = row.transferred_by().to_vec();
        senders.retain(|sender| row.excludes(*sender) && row.owner() != Some(*sender));
        if senders != row.transferred_by() {
            d.conversation_mut(id)?
                .update_queueing(|queueing| queueing.transferred_by = senders);
        }
    }
    Ok(())
}

/// Returns whether the command changed a queue, or the presence or settings of an agent.
fn eligibility_changed(d: &Draft<'_>) -> bool {
    let agent_changed = |(id, after): (&AgentId, &Option<Arc<Agent>>)| match (d.stored().agents.get(id), after) {
        (Some(before), Some(after)) => {
            before.presence != after.presence || !Arc::ptr_eq(&before.settings, &after.settings)
        }
        // Agents are offline when they are added or removed.
        _ => false,
    };
    !d.changes.queues.is_empty() || d.changes.agents.iter().any(agent_changed)
}

/// Picks an agent who transferred this waiting conversation away but should be offered it again, because no other agent
/// is eligible. If several qualify, picks the one who transferred it first.
fn sender_to_readmit(d: &Draft<'_>, row: &Conversation) -> Option<AgentId> {
    if row.stage != Stage::Waiting || row.offers.only.is_some() {
        return None;
    }
    let queue = d.queue(row.queue?).ok()?;
    let is_eligible = |id: &AgentId| {
        d.agent(*id).is_ok_and(|agent| {
            agent.presence == Presence::Available
                && agent.serves(&row.channel)
                && offer::must_qualify(agent, row, &queue).is_ok()
        })
    };
    let mut senders = row.transferred_by().iter().copied();
    let sender = senders.find(|sender| row.excludes(*sender) && is_eligible(sender))?;
    let mut others = d.stored().agents.iter().filter(|(id, _)| !row.excludes(**id));
    (!others.any(|(id, _)| is_eligible(id))).then_some(sender)
}
