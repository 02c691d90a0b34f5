//! The changes of status that staff make: snoozing, setting to pending, reopening and discarding.

use super::{close, offer, ownership, reopening, reroute, snooze, start, transfer};
use crate::command::factor::Factor;
use crate::command::{Author, Principal, Schedule, ScheduleUntil};
use crate::event::{CloseOutcome, EntryKind, Event, OfferOutcome, Phase};
use crate::helpdesk::FieldChange;
use crate::ids::{AgentId, ConversationId, Millis};
use crate::limits;
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Alarm, Snooze, Stage};
use crate::state::validate;

/// Records a change in the transcript, for staff only.
pub(crate) fn record(
    d: &mut Draft<'_>,
    id: ConversationId,
    by: Option<&Principal>,
    change: FieldChange,
) -> Result<(), Rejection> {
    let by = by.cloned();
    d.entry(id, EntryKind::Updated { by, change }).map(drop)
}

/// Snoozes an open conversation without telling the customer. It keeps its assignee, but not their capacity.
pub(crate) fn snooze(
    d: &mut Draft<'_>,
    id: ConversationId,
    by: Option<&Principal>,
    until_ms: Millis,
) -> Result<(), Rejection> {
    let schedule = Schedule {
        until: ScheduleUntil::At { at_ms: until_ms },
        keep_age: true,
    };
    snooze::valid(d, &schedule)?;
    let row = d.conversation(id)?;
    if !row.open() {
        return Err(validate::wrong_state(row, "open"));
    }
    if row.is_call() && row.is_live() && row.callback().is_none() {
        return Err(validate::invalid("status", "a call in progress cannot be snoozed"));
    }
    if row.alarm(Alarm::Scheduled) == Some(until_ms) {
        return Ok(());
    }
    let (stage, since_ms) = (row.stage, d.at_ms);
    let shown = match row.owner() {
        Some(_) => row.customer_phase(),
        None => Phase::Waiting,
    };
    if let Stage::Offered { .. } = stage {
        let why = "snoozed".to_owned();
        offer::end(d, id, OfferOutcome::Withdrawn { why })?;
    }
    if let Stage::Assigned { agent, assigned_at_ms } | Stage::Paused { agent, assigned_at_ms } = stage {
        d.enter(id, Stage::Paused { agent, assigned_at_ms })?.returns = false;
    } else {
        let row = d.enter(id, Stage::Scheduled)?;
        row.extras_mut().schedule = Some(schedule);
        row.update_queueing(|queueing| queueing.pending_queue = None);
        d.emit(Event::Scheduled {
            conversation: id,
            schedule: Some(schedule),
        });
    }
    let row = d.conversation_mut(id)?;
    row.update_triage(|triage| (triage.snooze, triage.is_follow_up) = (Some(Snooze { since_ms, shown }), true));
    row.set_alarm(Alarm::Scheduled, until_ms);
    record(d, id, by, FieldChange::SnoozedUntil(Some(until_ms)))
}

/// Makes an assigned conversation wait for its customer.
pub(crate) fn set_pending(d: &mut Draft<'_>, id: ConversationId, by: &Principal) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    let (stage, snooze) = (row.stage, row.triage().snooze);
    match stage {
        Stage::Assigned { .. } => return transfer::rests(d, id),
        Stage::Paused { .. } => d.enter(id, stage)?.returns = false,
        _ => return Err(validate::wrong_state(row, "assigned")),
    }
    if let Some(snooze) = snooze {
        record(d, id, Some(by), FieldChange::SnoozedUntil(None))?;
        if snooze.shown != Phase::Paused {
            d.entry(id, EntryKind::Paused)?;
        }
    }
    Ok(())
}

/// Resolves an open conversation in a way that [`undo_or_reopen`] can undo.
pub(crate) fn resolve(d: &mut Draft<'_>, id: ConversationId, by: &Principal) -> Result<(), Rejection> {
    close::close(d, id, &Author::Supervisor(by.clone()), None, None)?;
    allow_undo(d, id)
}

fn allow_undo(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    d.conversation_mut(id)?
        .update_triage(|triage| triage.closure = Some(Box::default()));
    Ok(())
}

/// Closes spam or a duplicate without wrap-up. It counts as neither abandoned nor resolved.
pub(crate) fn discard(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    if d.conversation(id)?.open() {
        d.conversation_mut(id)?.resolved = false;
        close::end(d, id, CloseOutcome::Canceled)?;
        allow_undo(d, id)?;
    }
    close::end_wrap_up(d, id)
}

/// Reopens a conversation at the request of staff. If staff closed it within [`limits::UNDO_CLOSE_MS`], the reports no
/// longer count that closure.
pub(crate) fn undo_or_reopen(
    d: &mut Draft<'_>,
    id: ConversationId,
    assignee: Option<AgentId>,
) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    let is_recent = row.service.ended_at_ms >= Some(d.at_ms.saturating_sub(limits::UNDO_CLOSE_MS));
    let closure = row.triage().closure.clone().filter(|_| is_recent);
    reopen(d, id, assignee)?;
    d.conversation_mut(id)?.update_triage(|triage| triage.closure = closure);
    Ok(())
}

/// Reopens a closed conversation. It goes straight to `assignee` if that is a person, and otherwise to its queue,
/// regardless of the queue's hours and limits. Earlier replies and the rating still count.
pub(crate) fn reopen(d: &mut Draft<'_>, id: ConversationId, assignee: Option<AgentId>) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    if let Some(until_ms) = row.service.ended_at_ms.filter(|_| row.is_call()) {
        return Err(Rejection::TooLateToReopen { until_ms });
    }
    let Some(queue) = row.queue else {
        return Err(validate::invalid(
            "queue",
            "is required, because the conversation was never in one",
        ));
    };
    if reroute::is_needed(d, row) {
        return Err(Rejection::QueueDeleted(id));
    }
    reopening::require_merge_target(d, row)?;
    let assignee = assignee.filter(|agent| ownership::is_person(d, *agent));
    let is_follow_up = !row.customer_present() || assignee.is_some_and(|agent| ownership::is_offline(d, agent));
    let (answered, customer_spoke) = (row.has_agent_reply(), row.customer_spoke);
    let with_bot = row.responses().filter(|state| state.has_only_bot_reply);
    let (has_only_bot_reply, has_message) = (with_bot.is_some(), with_bot.is_some_and(|state| state.has_message));
    // A customer who was never called back is still waiting for the call.
    let callback = row
        .extras
        .as_ref()
        .filter(|_| !answered)
        .and_then(|extras| extras.callback.clone());
    close::reset(d, id)?;
    let at_ms = d.at_ms;
    let row = d.enter(id, Stage::Waiting)?;
    // People take over, so a bot's reply counts as little as it does after a handoff.
    row.replied |= answered && !has_only_bot_reply;
    (row.answered, row.customer_spoke) = (answered, customer_spoke);
    row.awaiting_reply = row.service.ended_unanswered || has_message;
    if row.awaiting_reply {
        row.owe_response(at_ms);
    }
    row.entered = row.entered.or(Some(queue));
    row.extras_mut().promised = true;
    row.extras_mut().callback = callback;
    row.update_triage(|triage| triage.is_follow_up = is_follow_up);
    match assignee {
        Some(agent) => offer::force_assign(d, id, agent, Factor::Reopened.text().to_owned()),
        None => start::requeue(d, id),
    }
}
