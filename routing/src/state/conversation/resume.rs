//! Resuming a paused conversation, after a customer message or on request.
//!
//! - An asynchronous conversation always returns to its assignee. So does a snoozed chat, if the assignee is signed in.
//!   Before log version 2, they must also be connected and not away.
//! - If the assignee is available and has capacity, they get it back, and its epoch (fencing token) does not change.
//! - If the assignee is at capacity, the queue's `return_when_full` setting applies. The conversation either stays
//!   paused or is requeued at its old position, optionally reserved for the assignee for a while.
//! - Conversations that stay paused resume, oldest first, in the same command that frees the capacity. No other
//!   conversation can take that capacity first.
//! - If the assignee is offline, away or no longer serves the channel, another agent in the conference takes over. If
//!   there is none, the conversation is requeued at its old position for any agent.

use super::{idle, offer, ownership, participants, snooze, start};
use crate::command::factor::Factor;
use crate::event::{AgentItemKind, EntryKind, Phase, UnassignReason};
use crate::ids::{AgentId, Channel, ConversationId};
use crate::rejection::Rejection;
use crate::settings::ReturnWhenFull;
use crate::state::draft::Draft;
use crate::state::rows::agent::Agent;
use crate::state::rows::conversation::{Alarm, Stage};
use crate::view::Presence;

/// The away reason of an agent who works on the conversations that they take, and receives no others.
const BUSY: &str = "busy";

pub(crate) fn continue_conversation(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    let (Stage::Paused { agent, .. }, Some(queue)) = (row.stage, row.queue) else {
        return Ok(());
    };
    let owner = d.agent(agent)?;
    let is_reachable = match d.version >= ownership::ABSENCES_SINCE {
        true => owner.presence != Presence::Offline,
        false => owner.is_connected() && at_work(d, owner),
    };
    if (row.triage().snooze.is_some() && is_reachable) || ownership::keeps_assignee(d, row) {
        return force(d, id);
    }
    if fits(d, id, agent)? {
        return return_to_owner(d, id);
    }
    let stage = row.stage;
    let (gone, here) = (!can_ever_fit(d, owner, &row.channel), at_work(d, owner));
    let wait_ms = match d.queue(queue)?.settings.return_when_full {
        ReturnWhenFull::StayPaused if !gone => {
            d.enter(id, stage)?.returns = true;
            return Ok(());
        }
        ReturnWhenFull::WaitForAssigneeMs(wait_ms) if !gone => wait_ms,
        _ => 0,
    };
    announce(d, id)?;
    let reason = match here {
        true => UnassignReason::OwnerFull,
        false => ownership::absence_reason(d, agent),
    };
    if gone && participants::succeed(d, id, &reason)? {
        return Ok(());
    }
    start::unassign(d, id, reason)?;
    start::prefer(d, id, Some((agent, wait_ms)))?;
    start::requeue(d, id)
}

/// Resumes a paused conversation with its assignee, regardless of their presence and load.
pub(crate) fn force(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    if let Stage::Paused { agent, .. } = row.stage {
        let channel = row.channel.clone();
        ownership::waive_capacity(d, agent, &channel)?;
    }
    return_to_owner(d, id)
}

/// Records that a pause has ended, unless it was a snooze that the customer never saw.
fn announce(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    if d.conversation(id)?.customer_phase() == Phase::Paused {
        d.entry(id, EntryKind::Resumed)?;
    }
    Ok(())
}

/// Returns whether the agent is working, meaning available, draining (finishing their current conversations) or
/// [`BUSY`]. For a disconnected agent, checks their presence before the disconnection.
fn at_work(d: &Draft<'_>, owner: &Agent) -> bool {
    match snooze::behind(&owner.presence) {
        Presence::Available | Presence::Draining => true,
        Presence::Away(reason) => reason == BUSY && d.version >= ownership::ABSENCES_SINCE,
        Presence::Offline | Presence::Disconnected { .. } => false,
    }
}

fn can_ever_fit(d: &Draft<'_>, owner: &Agent, channel: &Channel) -> bool {
    at_work(d, owner) && owner.serves(channel)
}

/// Reassigns or requeues paused conversations that are waiting for this agent to have free capacity. This happens only
/// if the agent has stopped working or no longer handles the conversation's channel.
pub(crate) fn abandon_futile_return(d: &mut Draft<'_>, agent: AgentId) -> Result<(), Rejection> {
    for id in returning(d, agent) {
        let row = d.conversation(id)?;
        if row.returns && !d.agent(agent).is_ok_and(|owner| can_ever_fit(d, owner, &row.channel)) {
            let is_working = d.agent(agent).is_ok_and(|owner| at_work(d, owner));
            let reason = match is_working && d.version >= ownership::ABSENCES_SINCE {
                true => UnassignReason::OwnerFull,
                false => ownership::absence_reason(d, agent),
            };
            lose_owner(d, id, &reason)?;
        }
    }
    Ok(())
}

fn fits(d: &Draft<'_>, id: ConversationId, agent: AgentId) -> Result<bool, Rejection> {
    let owner = d.agent(agent)?;
    let here = owner.is_connected() && at_work(d, owner);
    Ok(here && offer::must_have_capacity(owner, agent, &d.conversation(id)?.channel).is_ok())
}

fn return_to_owner(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    let Stage::Paused { agent, assigned_at_ms } = row.stage else {
        return Ok(());
    };
    let (epoch, awaiting, queue) = (row.epoch, row.awaiting_reply, row.queue);
    let (channel, customer) = (Channel::clone(&row.channel), (*row.customer).clone());
    let queue = queue.ok_or(Rejection::NothingOutstanding)?;
    announce(d, id)?;
    offer::explain(d, id, agent, Factor::Resumed.text().to_owned())?;
    let at_ms = d.at_ms;
    let row = d.enter(id, Stage::Assigned { agent, assigned_at_ms })?;
    row.offers.last_agent = Some(agent);
    if awaiting && let Some(no_reply) = &d.queue(queue)?.settings.no_reply {
        let due_ms = at_ms.saturating_add(no_reply.after_ms);
        d.conversation_mut(id)?.set_alarm(Alarm::NoReply, due_ms);
    }
    idle::broken(d, id)?;
    d.agent_item(
        agent,
        AgentItemKind::Assigned {
            conversation: id,
            epoch,
            queue,
            channel,
            customer,
        },
    )
}

/// Resumes paused conversations that could not resume earlier because this agent was at capacity. Resumes as many as
/// now fit, oldest first.
pub(crate) fn resume_when_capacity_frees(d: &mut Draft<'_>, agent: AgentId) -> Result<(), Rejection> {
    for id in returning(d, agent) {
        let row = d.conversation(id)?;
        let theirs = matches!(row.stage, Stage::Paused { agent: owner, .. } if owner == agent);
        if theirs && row.returns && fits(d, id, agent)? {
            return_to_owner(d, id)?;
        }
    }
    Ok(())
}

/// Reassigns the paused conversations that were waiting to resume with an agent who has now gone offline. Each goes to
/// another agent in its conference, or otherwise to the front of its queue.
pub(crate) fn without_owner(d: &mut Draft<'_>, agent: AgentId, reason: &UnassignReason) -> Result<(), Rejection> {
    for id in returning(d, agent) {
        if !d.conversation(id)?.returns {
            continue; // already handled by this command
        }
        lose_owner(d, id, reason)?;
    }
    Ok(())
}

fn lose_owner(d: &mut Draft<'_>, id: ConversationId, reason: &UnassignReason) -> Result<(), Rejection> {
    announce(d, id)?;
    if participants::succeed(d, id, reason)? {
        return Ok(());
    }
    start::unassign(d, id, reason.clone())?;
    d.conversation_mut(id)?.expedited = true;
    start::requeue(d, id)
}

fn returning(d: &Draft<'_>, agent: AgentId) -> Vec<ConversationId> {
    let first = (agent, 0, 0, ConversationId(0));
    let last = (agent, u64::MAX, u64::MAX, ConversationId(u128::MAX));
    let all = d.base().index.returning.range(first..=last);
    all.map(|(_, _, _, id)| *id).collect()
}
