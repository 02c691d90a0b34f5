//! Finds a new queue for a closed conversation that is reopened after its queue was deleted.
//!
//! A queue can be deleted while its closed conversations can still be reopened. The state machine cannot evaluate
//! routing rules, so reopening such a conversation takes three steps:
//!
//! 1. The state machine rejects the command with [`Rejection::QueueDeleted`].
//! 2. The node evaluates the rules and proposes [`crate::command::Command::Reroute`].
//! 3. The node proposes the original command again.

use std::sync::Arc;

use super::admission::{self, Admission};
use crate::event::{EntryKind, Receipt};
use crate::ids::{ConversationId, QueueId};
use crate::rejection::Rejection;
use crate::settings::{Classification, Selector};
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Conversation, RoutingRequirements};
use crate::state::validate;

/// Returns whether the conversation must be rerouted because its queue has been deleted. This can happen only to a
/// closed conversation.
pub(crate) fn is_needed(d: &Draft<'_>, row: &Conversation) -> bool {
    row.queue.is_some_and(|queue| d.queue(queue).is_err())
}

pub(crate) fn reroute(
    d: &mut Draft<'_>,
    id: ConversationId,
    classification: Option<&Classification>,
) -> Result<Receipt, Rejection> {
    let row = d.conversation(id)?;
    // Two nodes can reroute the same conversation at once. The first one wins.
    if !is_needed(d, row) {
        return Ok(d.receipt_for(id));
    }
    let queue = match classification {
        Some(classification) => classify(d, id, classification)?,
        None => fallback_queue(d, row).ok_or(Rejection::QueueDeleted(id))?,
    };
    d.conversation_mut(id)?.queue = Some(queue);
    d.entry(id, EntryKind::Moved { queue })?;
    Ok(d.receipt_for(id))
}

/// Replaces the conversation's priority and requirements, and returns the queue that would admit it.
fn classify(d: &mut Draft<'_>, id: ConversationId, given: &Classification) -> Result<QueueId, Rejection> {
    validate::classification(d, given)?;
    given.queues.iter().try_for_each(|queue| d.queue(*queue).map(drop))?;
    let queue = match admission::admit(d, &given.queues) {
        Ok(Admission::Queue(queue) | Admission::Offline { queue, .. }) => queue,
        // Reopening decides what a full or closed queue means for the conversation.
        Err(rejection) => *given.queues.first().ok_or(rejection)?,
    };
    let rule = given
        .rule
        .clone()
        .map(|rule| d.base().index.rules.share(Arc::new(rule)));
    let row = d.conversation_mut(id)?;
    let mut selectors = given.selectors.clone();
    // A customer who asked for a person does not go back to a bot.
    selectors.extend(Some(Selector::not_a_bot()).filter(|selector| row.needs.selectors.contains(selector)));
    selectors.sort_unstable();
    selectors.dedup();
    row.needs = Arc::new(RoutingRequirements::unrelaxed(
        &given.required,
        &given.preferred,
        selectors.into(),
    ));
    row.relaxed = 0;
    row.rule = rule;
    row.priority = given.priority;
    row.update_queueing(|queueing| queueing.requested_priority = None);
    Ok(queue)
}

/// Picks a queue when the routing rules name none. Prefers a queue of the conversation's last agent, then any queue
/// that has a member, then the queue with the lowest ID.
fn fallback_queue(d: &Draft<'_>, row: &Conversation) -> Option<QueueId> {
    let stored = d.stored();
    let last = row.offers.last_agent.and_then(|agent| stored.agents.get(&agent));
    let agents = last.into_iter().chain(stored.agents.iter().map(|(_, agent)| agent));
    let staffed = agents.flat_map(|agent| agent.settings.queues.keys());
    staffed.chain(stored.queues.keys()).next().copied()
}
