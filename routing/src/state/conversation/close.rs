//! Closing a conversation, wrap-up and reopening.

use std::sync::Arc;

use super::admission::Admission;
use super::{
    admission, deferred_admission, message, offer, ownership, participants, reopening, reroute, response, start,
};
use crate::command::Author;
use crate::command::factor::Factor;
use crate::event::{Actor, AgentItemKind, CloseOutcome, EntryKind, Event, OfferOutcome, Receipt, UnassignReason};
use crate::ids::{AgentId, ConversationId, Epoch};
use crate::limits;
use crate::rejection::Rejection;
use crate::response::RESPONSES_SINCE;
use crate::settings::{AbsentAssignee, WrapUp};
use crate::state::config::calendar;
use crate::state::draft::Draft;
use crate::state::platform::upload_limits;
use crate::state::rows::conversation::{Alarm, Conversation, Stage};
use crate::state::validate;

pub(crate) fn close(
    d: &mut Draft<'_>,
    id: ConversationId,
    by: &Author,
    disposition: Option<&str>,
    resolved: Option<bool>,
) -> Result<Receipt, Rejection> {
    disposition
        .map(|text| validate::name("disposition", text))
        .transpose()?;
    let row = d.conversation(id)?;
    if let (Stage::Closed { .. }, Author::Supervisor(principal), Some(_)) = (row.stage, by, disposition) {
        // Closing it again only corrects the disposition.
        validate::staff(d, principal)?;
        note_disposition(d, id, disposition)?;
        return Ok(d.receipt_for(id));
    }
    if !row.open() {
        return Err(validate::wrong_state(row, "open"));
    }
    match by {
        Author::Customer | Author::System => {}
        Author::Agent { agent, epoch } => _ = validate::owner(d, id, *agent, *epoch)?,
        Author::Supervisor(principal) => validate::staff(d, principal)?,
        Author::Participant { .. } | Author::External { .. } | Author::ThirdParty { .. } => {
            return Err(validate::not_yours());
        }
    }
    let (outcome, resolved) = classify_outcome(d, id, by, resolved)?;
    note_disposition(d, id, disposition)?;
    d.conversation_mut(id)?.resolved = resolved;
    end(d, id, outcome)?;
    Ok(Receipt {
        seq: Some(d.conversation(id)?.last_seq),
        epoch: Some(d.conversation(id)?.epoch),
        ..d.receipt_for(id)
    })
}

/// Returns a closing conversation's outcome and whether it counts as resolved. `stated` is the `resolved` flag of the
/// close command, if it had one.
///
/// If no agent has replied, the conversation cannot count as answered, and an agent cannot mark it as resolved. It
/// counts as abandoned if the customer leaves while waiting for the first reply.
fn classify_outcome(
    d: &mut Draft<'_>,
    id: ConversationId,
    by: &Author,
    stated: Option<bool>,
) -> Result<(CloseOutcome, bool), Rejection> {
    let unanswered = outcome_without_answer(d, id)?;
    let row = d.conversation(id)?;
    let gave_up = *by == Author::Customer || row.held();
    let outcome = match row.has_agent_reply() {
        _ if gave_up && row.awaits_first_reply() => unanswered,
        true => CloseOutcome::Answered,
        false => CloseOutcome::Canceled,
    };
    let by_agent = matches!(by, Author::Agent { .. });
    let resolved = match stated {
        Some(stated) => stated && (row.has_agent_reply() || !by_agent),
        // A customer who leaves a bot, or leaves after being requeued, is not considered helped by the earlier reply.
        None if outcome == CloseOutcome::Answered => !(gave_up && (row.in_queue() || row.is_with_bot())),
        // Staff and rules also resolve conversations that need no reply.
        None => outcome == CloseOutcome::Canceled && matches!(by, Author::Supervisor(_)) && row.responses().is_some(),
    };
    Ok((outcome, resolved))
}

pub(crate) fn note_disposition(d: &mut Draft<'_>, id: ConversationId, text: Option<&str>) -> Result<(), Rejection> {
    if let Some(text) = text {
        d.conversation_mut(id)?.notes.disposition = Some(Arc::new(text.to_owned()));
    }
    Ok(())
}

/// Returns the outcome of a conversation whose customer stopped waiting. If the customer was still waiting for a first
/// reply, the outcome is `Abandoned`, or `ShortAbandoned` for a wait below the queue's `short_abandon_ms`. Otherwise it
/// is `Answered`.
pub(crate) fn outcome_without_answer(d: &mut Draft<'_>, id: ConversationId) -> Result<CloseOutcome, Rejection> {
    // This advances the stopwatch.
    d.conversation_mut(id)?;
    let row = d.conversation(id)?;
    let waited_ms = unserved_wait_ms(d, row)?;
    // A merge's target continues the wait of its duplicate, but a customer who is talking to a person has not given up.
    // Only a merge lets the customer's wait run after a reply. A transfer begins a wait in the queue alone.
    let is_served =
        d.version >= RESPONSES_SINCE && row.has_agent_reply() && row.is_customer_waiting() && !row.in_queue();
    if !row.awaits_first_reply() || is_served {
        return Ok(CloseOutcome::Answered);
    }
    let short_ms = match row.queue {
        Some(queue) => d.queue(queue)?.settings.short_abandon_ms,
        None => 0,
    };
    Ok(if waited_ms < short_ms {
        CloseOutcome::ShortAbandoned
    } else {
        CloseOutcome::Abandoned
    })
}

fn unserved_wait_ms(d: &Draft<'_>, row: &Conversation) -> Result<u64, Rejection> {
    let calendar = match row.queue {
        Some(queue) => d.queue(queue)?.settings.calendar,
        None => None,
    };
    Ok(row.unserved_wait_ms(d.at_ms, calendar::closed_since_ms(d, calendar)))
}

/// Closes an open conversation. A pending offer is withdrawn, and the assignee enters wrap-up if the queue has it
/// enabled.
pub(crate) fn end(d: &mut Draft<'_>, id: ConversationId, outcome: CloseOutcome) -> Result<(), Rejection> {
    if matches!(d.conversation(id)?.stage, Stage::Offered { .. }) {
        offer::end(
            d,
            id,
            OfferOutcome::Withdrawn {
                why: "closed".to_owned(),
            },
        )?;
    }
    participants::remove_all_participants(d, id)?;
    let row = d.conversation(id)?;
    let (stage, epoch) = (row.stage, row.epoch);
    let settings = match row.queue {
        Some(queue) => Some((queue, d.queue(queue)?.settings.clone())),
        None => None,
    };
    let kept_ms = settings.as_ref().map_or(0, |(_, settings)| settings.reopen_window_ms);
    let until_ms = d.at_ms.saturating_add(kept_ms);
    let wrap_up_ms = match settings.as_ref().map(|(_, settings)| &settings.wrap_up) {
        _ if ownership::keeps_assignee(d, row) => 0,
        Some(WrapUp::Timed { length_ms, .. }) => *length_ms,
        Some(WrapUp::Manual { longest_ms }) => *longest_ms,
        Some(WrapUp::None) | None => 0,
    };
    let owner = stage.agent();
    if let (Some(agent), Some((queue, _))) = (owner, &settings) {
        let (reason, queue) = (UnassignReason::Closed, *queue);
        d.emit(Event::Unassigned {
            conversation: id,
            queue,
            agent,
            epoch,
            reason: reason.clone(),
        });
        d.agent_item(
            agent,
            AgentItemKind::Unassigned {
                conversation: id,
                epoch,
                reason,
            },
        )?;
    }
    match stage {
        Stage::Assigned { agent, assigned_at_ms } if wrap_up_ms > 0 => {
            announce_close(d, id, outcome)?;
            let deadline_ms = d.at_ms.saturating_add(wrap_up_ms);
            let wrap_up = Stage::WrapUp {
                agent,
                assigned_at_ms,
                deadline_ms,
                extended_ms: 0,
                until_ms,
            };
            d.enter(id, wrap_up)?.set_alarm(Alarm::WrapUpEnd, deadline_ms);
            d.agent_item(
                agent,
                AgentItemKind::WrapUp {
                    conversation: id,
                    epoch,
                    deadline_ms,
                },
            )
        }
        Stage::Assigned { agent, assigned_at_ms } | Stage::Paused { agent, assigned_at_ms } => {
            if let Some((queue, _)) = settings {
                let handled_ms = d.at_ms.saturating_sub(assigned_at_ms);
                d.emit(Event::Handled {
                    conversation: id,
                    queue,
                    agent,
                    handled_ms,
                });
            }
            close_immediately(d, id, outcome, kept_ms)
        }
        _ => close_immediately(d, id, outcome, kept_ms),
    }
}

/// Moves a conversation to the closed stage, from which its customer can reopen it until `until_ms`.
fn rest(d: &mut Draft<'_>, id: ConversationId, until_ms: u64) -> Result<(), Rejection> {
    d.enter(id, Stage::Closed { until_ms }).map(drop)
}

/// Closes a conversation without wrap-up. It can be reopened for `kept_ms` milliseconds.
pub(crate) fn close_immediately(
    d: &mut Draft<'_>,
    id: ConversationId,
    outcome: CloseOutcome,
    kept_ms: u64,
) -> Result<(), Rejection> {
    announce_close(d, id, outcome)?;
    let until_ms = d.at_ms.saturating_add(kept_ms);
    rest(d, id, until_ms)
}

fn announce_close(d: &mut Draft<'_>, id: ConversationId, outcome: CloseOutcome) -> Result<(), Rejection> {
    d.entry(id, EntryKind::Closed { outcome })?;
    upload_limits::release(d, id)?;
    let row = d.conversation(id)?;
    let queue = row.queue;
    let waited_ms = unserved_wait_ms(d, row)?;
    d.emit(Event::Closed {
        conversation: id,
        queue,
        outcome,
        waited_ms,
    });
    let at_ms = d.at_ms;
    let row = d.conversation_mut(id)?;
    row.service.ended_unanswered = std::mem::take(&mut row.awaiting_reply);
    row.service.assignee = row.owner();
    row.service.ended_at_ms = Some(at_ms);
    row.service.outcome = Some(outcome);
    Ok(())
}

/// Ends a conversation's wrap-up and frees the agent. Does nothing if the conversation is not in wrap-up.
pub(crate) fn end_wrap_up(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    let (epoch, queue) = (row.epoch, row.queue);
    let Stage::WrapUp {
        agent,
        assigned_at_ms,
        until_ms,
        ..
    } = row.stage
    else {
        return Ok(());
    };
    if let Some(queue) = queue {
        let handled_ms = d.at_ms.saturating_sub(assigned_at_ms);
        d.emit(Event::Handled {
            conversation: id,
            queue,
            agent,
            handled_ms,
        });
    }
    d.agent_item(
        agent,
        AgentItemKind::WrapUpEnded {
            conversation: id,
            epoch,
        },
    )?;
    if d.version >= RESPONSES_SINCE {
        // Reports find a conversation's results by this time, and its handle time is known only now.
        d.conversation_mut(id)?.tracking.updated_at_ms = d.at_ms;
    }
    rest(d, id, until_ms)
}

/// Ends wrap-up when its timer fires.
pub(crate) fn wrap_up_end(d: &mut Draft<'_>, id: ConversationId, epoch: Epoch) -> Result<Receipt, Rejection> {
    d.must_be_alarm_due(id, Some(epoch), Alarm::WrapUpEnd)?;
    end_wrap_up(d, id)?;
    Ok(d.receipt_for(id))
}

/// Ends wrap-up at the agent's request and records the optional disposition.
pub(crate) fn finish_wrap_up(
    d: &mut Draft<'_>,
    id: ConversationId,
    agent: AgentId,
    epoch: Epoch,
    disposition: Option<&str>,
) -> Result<Receipt, Rejection> {
    disposition
        .map(|text| validate::name("disposition", text))
        .transpose()?;
    in_wrap_up(d, id, agent, epoch)?;
    note_disposition(d, id, disposition)?;
    end_wrap_up(d, id)?;
    Ok(Receipt {
        epoch: Some(epoch),
        ..d.receipt_for(id)
    })
}

fn in_wrap_up(d: &Draft<'_>, id: ConversationId, agent: AgentId, epoch: Epoch) -> Result<Stage, Rejection> {
    let row = d.conversation(id)?;
    validate::current(row, epoch)?;
    match row.stage {
        Stage::WrapUp { agent: owner, .. } if owner == agent => Ok(row.stage),
        Stage::WrapUp { .. } => Err(validate::not_yours()),
        _ => Err(validate::wrong_state(row, "in wrap-up")),
    }
}

/// Gives an agent `by_ms` more milliseconds for wrap-up (after-contact work). All extensions together cannot exceed the
/// queue's `extension_max_ms`. Wrap-up in manual mode cannot be extended, because it already has the longest allowed
/// deadline.
pub(crate) fn extend_wrap_up(
    d: &mut Draft<'_>,
    id: ConversationId,
    agent: AgentId,
    epoch: Epoch,
    by_ms: u64,
) -> Result<Receipt, Rejection> {
    let Stage::WrapUp {
        assigned_at_ms,
        deadline_ms,
        extended_ms,
        until_ms,
        ..
    } = in_wrap_up(d, id, agent, epoch)?
    else {
        return Err(Rejection::NothingOutstanding);
    };
    let queue = d.conversation(id)?.queue.ok_or(Rejection::NothingOutstanding)?;
    let max = match d.queue(queue)?.settings.wrap_up {
        WrapUp::Timed { extension_max_ms, .. } => extension_max_ms,
        WrapUp::None | WrapUp::Manual { .. } => 0,
    };
    let extended_ms = extended_ms.saturating_add(by_ms);
    if extended_ms > max {
        return Err(Rejection::TooLarge {
            what: "total wrap-up extension in milliseconds".to_owned(),
            is: extended_ms,
            max,
        });
    }
    let deadline_ms = deadline_ms.saturating_add(by_ms);
    let stage = Stage::WrapUp {
        agent,
        assigned_at_ms,
        deadline_ms,
        extended_ms,
        until_ms,
    };
    d.enter(id, stage)?.set_alarm(Alarm::WrapUpEnd, deadline_ms);
    d.agent_item(
        agent,
        AgentItemKind::WrapUp {
            conversation: id,
            epoch,
            deadline_ms,
        },
    )?;
    Ok(Receipt {
        epoch: Some(epoch),
        ..d.receipt_for(id)
    })
}

/// Reopens a closed conversation and queues it as a new arrival. It is briefly reserved for its last agent. An
/// asynchronous conversation goes straight back to its assignee instead.
pub(crate) fn reopen(d: &mut Draft<'_>, id: ConversationId, by: &Author) -> Result<Receipt, Rejection> {
    // An email that is released from quarantine is admitted like one that has just arrived.
    let is_quarantined = d.conversation(id)?.triage().quarantine.is_some();
    d.asynchronous |= is_quarantined;
    let row = d.conversation(id)?;
    let (Stage::Closed { until_ms } | Stage::WrapUp { until_ms, .. }) = row.stage else {
        return Err(validate::wrong_state(row, "closed"));
    };
    match by {
        Author::Customer | Author::System => {}
        Author::Agent { agent, .. } if [row.offers.last_agent, row.assignee()].contains(&Some(*agent)) => {}
        Author::Agent { .. } | Author::Participant { .. } | Author::External { .. } | Author::ThirdParty { .. } => {
            return Err(validate::not_yours());
        }
        Author::Supervisor(principal) => validate::staff(d, principal)?,
    }
    // A call cannot be reopened, because the caller has hung up.
    if let Some(until_ms) = row.service.ended_at_ms.filter(|_| row.is_call()) {
        return Err(Rejection::TooLateToReopen { until_ms });
    }
    // The window decides when a customer starts over. Staff can reopen a conversation of any age.
    let is_over = d.at_ms > until_ms || row.ignores_customer(d.version) || is_quarantined;
    if is_over && matches!(by, Author::Customer | Author::System) {
        return Err(Rejection::TooLateToReopen { until_ms });
    }
    let Some(queue) = row.queue else {
        return Err(Rejection::NotEligible {
            why: "the conversation cannot be reopened because it was never admitted to a queue".to_owned(),
        });
    };
    if reroute::is_needed(d, row) {
        return Err(Rejection::QueueDeleted(id));
    }
    let was_in = queue;
    let is_released =
        *by == Author::Customer && ownership::absence_rule(d, row) == Some(AbsentAssignee::RequeueOnReply);
    let assignee = row
        .assignee()
        .filter(|agent| !row.is_live() && !is_released && ownership::is_person(d, *agent));
    let place = match assignee {
        Some(_) => Admission::Queue(queue),
        None => admission::again(d, queue)?,
    };
    // Many commands deliver a message, and its author is the one who reopens.
    d.acting(Actor::of_author(by), |d| reset(d, id))?;
    let at_ms = d.at_ms;
    let row = d.conversation_mut(id)?;
    match by {
        Author::Customer => {
            row.left_at_ms = None;
            response::customer_returned(row, at_ms);
        }
        // The customer is not waiting for this conversation, so their absence must not abandon it.
        Author::Agent { .. } | Author::Supervisor(_) => row.extras_mut().promised = true,
        _ => {}
    }
    let last = row.offers.last_agent;
    let queue = match place {
        Admission::Queue(queue) => queue,
        Admission::Offline { queue, text, .. } => {
            d.enter(id, Stage::Waiting)?;
            message::post_system_text(d, id, text)?;
            deferred_admission::defer(d, id, queue)?;
            return Ok(Receipt {
                seq: Some(d.conversation(id)?.last_seq),
                ..d.receipt_for(id)
            });
        }
    };
    if queue != was_in {
        d.entry(id, EntryKind::Moved { queue })?;
    }
    d.enter(id, Stage::Waiting)?;
    if let Some(agent) = assignee {
        offer::force_assign(d, id, agent, Factor::Reopened.text().to_owned())?;
    } else {
        let last = last.filter(|agent| start::may_be_awaited(d, *agent));
        start::prefer(d, id, last.map(|agent| (agent, limits::LAST_AGENT_WAIT_MS)))?;
        start::join(d, id, queue)?;
        start::wait(d, id)?;
    }
    Ok(Receipt {
        seq: Some(d.conversation(id)?.last_seq),
        ..d.receipt_for(id)
    })
}

/// Clears what closing a conversation recorded, and announces that it is reopened. The caller must queue or assign it.
pub(crate) fn reset(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    reopening::unmerge(d, id)?;
    message::leave_trash(d, id)?;
    let row = d.conversation(id)?;
    let closed_ms = row
        .service
        .ended_at_ms
        .map_or(0, |ended_ms| d.at_ms.saturating_sub(ended_ms));
    end_wrap_up(d, id)?;
    let (at_ms, arrival) = (d.at_ms, d.next_arrival());
    start::reset_priority(d, id)?;
    let row = d.conversation_mut(id)?;
    row.update_queueing(|queueing| queueing.excluded_ms = queueing.excluded_ms.saturating_add(closed_ms));
    row.since_ms = at_ms;
    row.arrival = arrival;
    row.waiting_since_ms = at_ms;
    // The end of a connection is not recorded while the conversation is closed. The leader records a live one again.
    row.left_at_ms = row.absent_since_ms();
    row.answered = false;
    if row.responses().is_some() {
        row.replied = false;
        row.awaiting_reply = row.service.ended_unanswered;
        if row.awaiting_reply {
            row.owe_response(at_ms);
        }
    }
    row.customer_spoke = false;
    row.service.answered_at_ms = None;
    row.service.ended_at_ms = None;
    row.service.outcome = None;
    row.resolved = false;
    row.notes.disposition = None;
    if let Some(extras) = &mut row.extras {
        (extras.callback, extras.promised) = (None, false);
        row.compact();
    }
    row.service.assignee = None;
    if row.triage().quarantine.is_some() {
        (row.awaiting_reply, row.customer_spoke, row.service.has_ended) = (true, true, false);
        row.update_triage(|triage| triage.quarantine = None);
    }
    row.update_triage(|triage| (triage.spam, triage.is_follow_up, triage.closure) = (false, false, None));
    // Invalidate commands that are still in flight from before the conversation was closed.
    d.next_epoch(id)?;
    d.entry(id, EntryKind::Reopened).map(drop)
}

/// Removes a closed conversation from the state at once, without leaving a tombstone.
pub(crate) fn leave(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let closed = d.conversation(id)?.to_closed(Vec::new());
    d.emit(Event::Archived {
        conversation: id,
        view: Box::new(closed.view),
        record: closed.record,
    });
    d.remove_conversation(id);
    Ok(())
}
