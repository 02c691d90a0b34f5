//! Applies a bot's response to a conversation as one atomic command, including its messages, tags and attribute
//! changes. See [`crate::conversation::turn`].

use super::features;
use crate::command::{Author, Principal};
use crate::conversation::turn::{BotActions, BotOutcome, MESSAGES_MAX, Turn};
use crate::event::{Receipt, UnassignReason};
use crate::ids::{AgentId, ConversationId, Epoch, QueueId};
use crate::limits;
use crate::rejection::Rejection;
use crate::state::conversation::{admission, close, message, offer, rating, start};
use crate::state::draft::Draft;
use crate::state::validate;

pub(crate) fn take(d: &mut Draft<'_>, turn: &Turn) -> Result<Receipt, Rejection> {
    let id = turn.conversation;
    let current = d.conversation(id)?.last_seq;
    if let Some(expected) = turn.after.filter(|after| *after != current) {
        return Err(Rejection::StaleVersion { expected, current });
    }
    message::update_attributes(d, id, &turn.attributes, message::AttributeSource::Automation)?;
    features::update(d, id, |state| {
        state.tags.extend(turn.tags.iter().cloned());
        if let Some((_, _, moves)) = &turn.owner {
            state.bot = moves.state.clone().filter(|_| moves.then == BotOutcome::Wait);
        }
    })?;
    if let Some(priority) = turn.priority {
        validate::priority(priority)?;
        let row = d.conversation_mut(id)?;
        if row.open() && row.priority < priority {
            row.priority = priority;
            row.update_queueing(|queueing| queueing.requested_priority = None);
        }
    }
    if let Some((agent, epoch, moves)) = &turn.owner {
        make(d, id, (*agent, *epoch), moves)?;
    }
    Ok(d.receipt_for(id))
}

fn make(
    d: &mut Draft<'_>,
    id: ConversationId,
    (agent, epoch): (AgentId, Epoch),
    moves: &BotActions,
) -> Result<(), Rejection> {
    validate::owner(d, id, agent, epoch)?;
    validate::at_most(
        "number of messages in the bot's reply",
        moves.messages.len(),
        MESSAGES_MAX,
    )?;
    let author = Author::Agent { agent, epoch };
    for body in &moves.messages {
        message::message(d, id, &author, body)?;
    }
    if let Some(note) = &moves.note {
        message::note(d, id, &Principal::Agent(agent), note)?;
    }
    if let Some(rating) = moves.rating {
        rating::rate(d, id, rating, None)?;
    }
    match moves.then {
        BotOutcome::Wait => Ok(()),
        BotOutcome::Handoff { queue, agent: to } => hand_over(d, id, agent, (queue, to)),
        BotOutcome::Close { resolved } => close::close(d, id, &author, None, Some(resolved)).map(drop),
    }
}

fn hand_over(
    d: &mut Draft<'_>,
    id: ConversationId,
    bot: AgentId,
    (queue, to): (QueueId, Option<AgentId>),
) -> Result<(), Rejection> {
    d.queue(queue)?;
    let own = d.agent(bot)?.settings.clone();
    // The substitute for a closed queue is often the bot's own queue, which would undo the handoff.
    let instead = admission::substitute_queue(d, queue).ok();
    let queue = instead.filter(|other| !own.queues.contains_key(other)).unwrap_or(queue);
    start::unassign(d, id, UnassignReason::Transferred)?;
    if own.queues.contains_key(&queue) {
        // Exclude the bot, or it would be offered the conversation again immediately. Requesting the bot by name lifts
        // the exclusion.
        offer::exclude_agent(d, id, bot, limits::DURATION_MAX_MS)?;
    } else if !d.queue(queue)?.open {
        // The bot may have answered in this queue outside its business hours.
        d.conversation_mut(id)?
            .update_queueing(|queueing| queueing.awaits_opening = true);
    }
    let at_ms = d.at_ms;
    d.conversation_mut(id)?.waiting_since_ms = at_ms;
    start::reset_priority(d, id)?;
    start::move_to(d, id, queue)?;
    match to.filter(|to| *to != bot) {
        Some(to) if d.conversation(id)?.in_queue() => start::prefer(d, id, Some((to, limits::LAST_AGENT_WAIT_MS))),
        _ => Ok(()),
    }
}
