//! Handoff from a bot to a human agent at the customer's request.
//!
//! A bot is an agent whose attribute `bot` is true. After the request, only human agents are eligible, and any
//! assignment or offer to a bot ends. The conversation keeps its accumulated wait time and moves to the queue's
//! `handoff_queue`, if one is set. A conversation that is already assigned to a human agent stays with that agent.

use std::sync::Arc;

use crate::command::Value;
use crate::event::{OfferOutcome, Receipt, UnassignReason};
use crate::ids::{AgentId, ConversationId};
use crate::rejection::Rejection;
use crate::settings::{Selector, WhenClosed};
use crate::state::conversation::{message, offer, start};
use crate::state::draft::Draft;
use crate::state::rows::conversation::Stage;
use crate::state::validate;

/// The conversation attribute that tells routing rules and agents that the customer requested a human.
const HUMAN_REQUESTED: &str = "wants_person";

pub(crate) fn request(d: &mut Draft<'_>, id: ConversationId) -> Result<Receipt, Rejection> {
    let row = d.conversation(id)?;
    if !row.open() {
        return Err(validate::wrong_state(row, "open"));
    }
    start::is_present(d, id)?;
    to_people(d, id)?;
    Ok(d.receipt_for(id))
}

/// Takes an open conversation from its bot, and keeps bots from getting it again.
pub(crate) fn to_people(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    let stage = row.stage;
    let is_bot = |agent| d.agent(agent).is_ok_and(|agent| agent.settings.is_bot());
    let (has_bot, people) = (
        stage.agent().is_some_and(is_bot) || row.offers.also_offered.iter().any(|agent| is_bot(*agent)),
        row.queue.and_then(|queue| d.queue(queue).ok()?.settings.handoff_queue),
    );
    require_human(d, id)?;
    match stage {
        Stage::Offered { .. } if has_bot => {
            let why = "the customer requested a human agent".to_owned();
            offer::end(d, id, OfferOutcome::Withdrawn { why })?;
        }
        Stage::Assigned { .. } | Stage::Paused { .. } if has_bot => {
            start::unassign(d, id, UnassignReason::Transferred)?;
            start::prefer(d, id, None)?;
            if let (Some(bot), None) = (stage.agent(), people) {
                await_opening(d, id, bot)?;
            }
            start::requeue(d, id)?;
        }
        Stage::Waiting => {}
        _ => return Ok(()),
    }
    if let Some(queue) = people.filter(|_| matches!(stage, Stage::Waiting) || has_bot) {
        start::move_when_admitted(d, id, queue)?;
    }
    Ok(())
}

/// If `bot` answered ahead of the members of a closed queue, treats the conversation as arriving outside business hours.
fn await_opening(d: &mut Draft<'_>, id: ConversationId, bot: AgentId) -> Result<(), Rejection> {
    let Some(queue) = d.conversation(id)?.queue else {
        return Ok(());
    };
    if d.queue(queue)?.open || d.agent(bot)?.settings.queues.contains_key(&queue) {
        return Ok(());
    }
    if let WhenClosed::Offline { text } = d.queue(queue)?.settings.when_closed.clone() {
        message::post_system_text(d, id, text)?;
    }
    d.conversation_mut(id)?
        .update_queueing(|queueing| queueing.awaits_opening = true);
    Ok(())
}

/// Restricts the conversation to human agents and sets [`HUMAN_REQUESTED`]. This does not withdraw a pending offer.
fn require_human(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation_mut(id)?;
    let is_none = Selector::not_a_bot();
    if !row.needs.selectors.contains(&is_none) {
        let mut selectors = row.needs.selectors.to_vec();
        selectors.push(is_none);
        selectors.sort();
        Arc::make_mut(&mut row.needs).selectors = selectors.into();
    }
    let mut attributes = (*row.attributes).clone();
    attributes.insert(HUMAN_REQUESTED.to_owned(), Value::Bool(true));
    validate::attributes(&attributes)?;
    row.attributes = Arc::new(attributes);
    Ok(())
}
