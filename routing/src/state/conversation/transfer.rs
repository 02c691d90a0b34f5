//! Commands that take a conversation from its assignee or return it: pause, resume, transfer, override and the no-reply timeout.

use super::{admission, escalate, offer, ownership, participants, resume, start, transfer_exclusion};
use crate::command::factor::Factor;
use crate::command::{Author, Override, Principal, TransferTarget};
use crate::event::{EntryKind, OfferOutcome, Receipt, UnassignReason};
use crate::ids::{AgentId, ConversationId, Epoch};
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Alarm, Stage};
use crate::state::validate;

pub(crate) fn pause(d: &mut Draft<'_>, id: ConversationId, agent: AgentId, epoch: Epoch) -> Result<Receipt, Rejection> {
    let Stage::Assigned { .. } = validate::owner(d, id, agent, epoch)? else {
        return Err(validate::wrong_state(d.conversation(id)?, "assigned"));
    };
    rests(d, id)?;
    Ok(Receipt {
        seq: Some(d.conversation(id)?.last_seq),
        epoch: Some(epoch),
        ..d.receipt_for(id)
    })
}

/// Pauses an assigned conversation. It keeps its assignee but no longer uses their capacity.
pub(crate) fn rests(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let Stage::Assigned { agent, assigned_at_ms } = d.conversation(id)?.stage else {
        return Err(Rejection::NothingOutstanding);
    };
    d.entry(id, EntryKind::Paused)?;
    d.enter(id, Stage::Paused { agent, assigned_at_ms })?;
    Ok(())
}

pub(crate) fn resume(d: &mut Draft<'_>, id: ConversationId, by: &Author) -> Result<Receipt, Rejection> {
    let row = d.conversation(id)?;
    let Stage::Paused { agent: owner, .. } = row.stage else {
        return Err(validate::wrong_state(row, "paused"));
    };
    match by {
        Author::Customer => start::is_present(d, id)?,
        Author::System => {}
        Author::Supervisor(principal) => validate::staff(d, principal)?,
        Author::Participant { .. } | Author::External { .. } | Author::ThirdParty { .. } => {
            return Err(validate::not_yours());
        }
        Author::Agent { agent, epoch } => {
            validate::owner(d, id, *agent, *epoch)?;
            if !ownership::keeps_assignee(d, row) {
                crate::state::draft::must_be_connected(d.agent(owner)?)?;
                offer::must_have_capacity(d.agent(owner)?, owner, &d.conversation(id)?.channel)?;
            }
        }
    }
    resume::continue_conversation(d, id)?;
    let row = d.conversation(id)?;
    Ok(Receipt {
        seq: Some(row.last_seq),
        epoch: Some(row.epoch),
        ..d.receipt_for(id)
    })
}

pub(crate) fn transfer(
    d: &mut Draft<'_>,
    id: ConversationId,
    by: AgentId,
    epoch: Epoch,
    target: &TransferTarget,
    supervising: bool,
) -> Result<Receipt, Rejection> {
    let row = d.conversation(id)?;
    d.agent(by)?;
    let stage = row.stage;
    match stage {
        Stage::Assigned { .. } | Stage::Paused { .. } if supervising => validate::current(row, epoch)?,
        _ => _ = validate::owner(d, id, by, epoch)?,
    }
    let (Some(from), Some(old_queue)) = (stage.agent(), d.conversation(id)?.queue) else {
        return Err(validate::wrong_state(d.conversation(id)?, "assigned"));
    };
    let exclude_ms = d.queue(old_queue)?.settings.reoffer_delay_ms;
    match *target {
        // The customer is already talking to this agent, so there is nothing to offer or wait for.
        TransferTarget::Agent { agent, .. } if participants::is_in_conference(d, id, agent)? => {
            let how = Factor::ConferenceTransfer.with(&offer::name_of(d, by));
            offer::explain(d, id, agent, how)?;
            participants::transfer_ownership(d, id, agent, UnassignReason::Transferred)?;
        }
        TransferTarget::Agent { agent, .. } if agent != from && !row.is_live() && ownership::is_person(d, agent) => {
            let how = Factor::Transfer.with(&offer::name_of(d, by));
            start::unassign(d, id, UnassignReason::Transferred)?;
            d.conversation_mut(id)?.waiting_since_ms = d.at_ms;
            offer::force_assign(d, id, agent, how)?;
        }
        TransferTarget::Agent { agent, wait_ms } => {
            ownership::must_be_enabled(d, agent)?;
            validate::duration("wait_ms", wait_ms)?;
            if agent == from {
                return Err(Rejection::NotEligible {
                    why: "the agent is already the assignee".to_owned(),
                });
            }
            start::unassign(d, id, UnassignReason::Transferred)?;
            transfer_exclusion::begin(d, id, from, exclude_ms)?;
            start::prefer(d, id, Some((agent, wait_ms)))?;
            // A transfer to a specific agent overrides their exclusion, such as one from an earlier decline.
            let row = d.conversation_mut(id)?;
            row.readmit(agent);
            start::requeue(d, id)?;
        }
        TransferTarget::Queue(queue) => {
            d.queue(queue)?;
            let queue = match queue == old_queue {
                true => queue,
                false => admission::substitute_queue(d, queue)?,
            };
            start::unassign(d, id, UnassignReason::Transferred)?;
            transfer_exclusion::begin(d, id, from, exclude_ms)?;
            let at_ms = d.at_ms;
            d.conversation_mut(id)?.waiting_since_ms = at_ms;
            start::reset_priority(d, id)?;
            start::move_to(d, id, queue)?;
        }
    }
    let row = d.conversation(id)?;
    Ok(Receipt {
        seq: Some(row.last_seq),
        epoch: Some(row.epoch),
        ..d.receipt_for(id)
    })
}

/// Applies a supervisor's override, which changes a conversation's priority, skills or queue, or expedites it.
pub(crate) fn change(
    d: &mut Draft<'_>,
    id: ConversationId,
    by: &Principal,
    change: &Override,
) -> Result<Receipt, Rejection> {
    validate::staff(d, by)?;
    let row = d.conversation(id)?;
    if !row.open() {
        return Err(validate::wrong_state(row, "open"));
    }
    let (waits, offered) = (row.in_queue(), matches!(row.stage, Stage::Offered { .. }));
    match *change {
        Override::Priority(priority) => {
            validate::priority(priority)?;
            let row = d.conversation_mut(id)?;
            row.priority = priority;
            row.update_queueing(|queueing| queueing.requested_priority = None);
        }
        Override::Skills {
            ref required,
            ref preferred,
        } => {
            if !waits {
                return Err(validate::wrong_state(row, "waiting"));
            }
            validate::skill_requirements(d, required, preferred)?;
            escalate::change_requirements(d, id, required, preferred)?;
        }
        _ if !waits => return Err(validate::wrong_state(row, "waiting")),
        Override::Expedite => d.conversation_mut(id)?.expedited = true,
        Override::Move(queue) => {
            d.queue(queue)?;
            if offered {
                offer::end(
                    d,
                    id,
                    OfferOutcome::Withdrawn {
                        why: "moved to another queue".to_owned(),
                    },
                )?;
            }
            start::move_to(d, id, queue)?;
        }
    }
    Ok(d.receipt_for(id))
}

/// Returns a conversation to its previous position in the queue when its assignee has not replied in time.
pub(crate) fn no_reply(d: &mut Draft<'_>, id: ConversationId, epoch: Epoch) -> Result<Receipt, Rejection> {
    d.must_be_alarm_due(id, Some(epoch), Alarm::NoReply)?;
    let row = d.conversation(id)?;
    let (Stage::Assigned { agent, .. }, Some(queue)) = (row.stage, row.queue) else {
        return Err(Rejection::NothingOutstanding);
    };
    let exclude_ms = d
        .queue(queue)?
        .settings
        .no_reply
        .as_ref()
        .map_or(0, |no_reply| no_reply.exclude_ms);
    start::unassign(d, id, UnassignReason::NoReply)?;
    if exclude_ms > 0 {
        let until_ms = d.at_ms.saturating_add(exclude_ms);
        d.conversation_mut(id)?.exclude(agent, until_ms);
    }
    start::requeue(d, id)?;
    Ok(d.receipt_for(id))
}
