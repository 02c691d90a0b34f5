//! Assigning and unassigning conversations by hand.

use super::{offer, ownership, participants, start, status};
use crate::command::Principal;
use crate::command::factor::Factor;
use crate::event::{OfferOutcome, Receipt, UnassignReason};
use crate::ids::{AgentId, ConversationId};
use crate::limits;
use crate::rejection::Rejection;
use crate::state::draft::{Draft, must_be_connected};
use crate::state::rows::conversation::{Alarm, Stage};
use crate::state::{presence, validate};

/// Assigns a conversation at a supervisor's request, replacing any pending offer or current assignee.
pub(crate) fn assign_manually(
    d: &mut Draft<'_>,
    id: ConversationId,
    agent: AgentId,
    by: &Principal,
) -> Result<Receipt, Rejection> {
    validate::staff(d, by)?;
    let row = d.conversation(id)?;
    if !row.open() {
        return Err(validate::wrong_state(row, "open"));
    }
    if row.queue.is_none() {
        return Err(offer::not_in_a_queue());
    }
    let stage = row.stage;
    if matches!(stage, Stage::Assigned { agent: owner, .. } | Stage::Paused { agent: owner, .. } if owner == agent) {
        return Err(Rejection::WrongState {
            is: "already assigned to this agent".to_owned(),
            needs: "unassigned or assigned to another agent".to_owned(),
        });
    }
    by_hand(d, id, agent, by)?;
    Ok(Receipt {
        epoch: Some(d.conversation(id)?.epoch),
        ..d.receipt_for(id)
    })
}

/// Assigns an open conversation to `agent`, replacing any offer or assignee. The agent must be connected and have
/// capacity, unless the conversation can wait for them.
pub(crate) fn by_hand(d: &mut Draft<'_>, id: ConversationId, agent: AgentId, by: &Principal) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    let (stage, channel) = (row.stage, row.channel.clone());
    ownership::must_be_enabled(d, agent)?;
    let can_wait = row.can_wait() && ownership::is_person(d, agent);
    if !can_wait {
        must_be_connected(d.agent(agent)?)?;
    }
    let stays = participants::is_in_conference(d, id, agent)?;
    match stage {
        Stage::Offered { .. } => {
            let why = "assigned manually".to_owned();
            offer::end(d, id, OfferOutcome::Withdrawn { why })?;
        }
        Stage::Assigned { .. } | Stage::Paused { .. } => {
            participants::remove_guests(d, id, &UnassignReason::Reassigned, stays.then_some(agent))?;
            start::lose_owner(d, id, UnassignReason::Reassigned)?;
            d.conversation_mut(id)?.waiting_since_ms = d.at_ms;
        }
        _ => {}
    }
    // Check capacity after withdrawing the offer, which may have been to this agent.
    if can_wait {
        let held = d.agent(agent)?.load.get(&*channel).copied().map_or(0, usize::from);
        validate::at_most("number of the agent's conversations", held + 1, limits::ASSIGNED_MAX)?;
    } else if !stays {
        offer::must_have_capacity(d.agent(agent)?, agent, &channel)?;
    }
    let by = match by {
        Principal::Agent(by) => offer::name_of(d, *by),
        Principal::Admin(name) => name.clone(),
        Principal::Customer(customer) => customer.0.clone(),
    };
    offer::force_assign(d, id, agent, Factor::Manual.with(&by))
}

/// Returns an assigned conversation to its queue. It is not routed to the same agent for the queue's `reoffer_delay_ms`.
pub(crate) fn release(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let reason = match ownership::awaits_absentee(d, d.conversation(id)?) {
        true => UnassignReason::OutOfOffice,
        false => UnassignReason::Reassigned,
    };
    release_because(d, id, reason)
}

fn release_because(d: &mut Draft<'_>, id: ConversationId, reason: UnassignReason) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    let (Some(agent), Some(queue)) = (row.owner(), row.queue) else {
        return Ok(());
    };
    let exclude_ms = d.queue(queue)?.settings.reoffer_delay_ms;
    start::unassign(d, id, reason)?;
    offer::exclude_agent(d, id, agent, exclude_ms)?;
    start::requeue(d, id)
}

/// Returns the asynchronous conversations of an agent who is deleted or disabled to their queues. Snoozes continue.
pub(crate) fn release_all(d: &mut Draft<'_>, agent: AgentId) -> Result<(), Rejection> {
    for id in d.base().conversations_of_agent(agent) {
        let row = d.conversation(id)?;
        if row.owner() != Some(agent) || !row.can_wait() {
            continue;
        }
        let snoozed_until_ms = row.alarm(Alarm::Scheduled).filter(|until_ms| *until_ms > d.at_ms);
        let reason = match d.version >= ownership::ABSENCES_SINCE {
            true => UnassignReason::Deactivated,
            false => UnassignReason::Reassigned,
        };
        release_because(d, id, reason)?;
        if let Some(until_ms) = snoozed_until_ms {
            status::snooze(d, id, None, until_ms)?;
        }
    }
    Ok(())
}

pub(crate) fn set_disabled(d: &mut Draft<'_>, agent: AgentId, disabled: bool) -> Result<Receipt, Rejection> {
    if disabled {
        release_all(d, agent)?;
        // Their connections close a moment later, and nothing may be routed to them in between.
        if d.version >= ownership::DISABLED_IS_OFFLINE_SINCE {
            presence::sign_out(d, agent)?;
        }
    }
    d.agent_mut(agent)?.disabled = disabled;
    Ok(d.receipt())
}
