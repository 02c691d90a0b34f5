//! The changes of status that staff make: snoozing, waking, reopening and discarding.

use super::{assignment, asynchronous, close, merge, offer, reroute, resume, snooze, start, transfer};
use crate::command::{Principal, Schedule, ScheduleUntil};
use crate::event::{CloseOutcome, EntryKind, Event, OfferOutcome, Phase};
use crate::helpdesk::FieldChange;
use crate::ids::{AgentId, ConversationId, Millis};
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

/// Records the end of a snooze by staff, if the conversation has one.
pub(crate) fn record_wake(d: &mut Draft<'_>, id: ConversationId, by: Option<&Principal>) -> Result<(), Rejection> {
    match d.conversation(id)?.triage().snooze {
        Some(_) => record(d, id, by, FieldChange::SnoozedUntil(None)),
        None => Ok(()),
    }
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

/// Makes a pending or snoozed conversation open, with its assignee if it has one. `by` is `None` unless staff do this.
pub(crate) fn wake(d: &mut Draft<'_>, id: ConversationId, by: Option<&Principal>) -> Result<(), Rejection> {
    record_wake(d, id, by)?;
    let row = d.conversation(id)?;
    match row.stage {
        Stage::Paused { agent, .. } if by.is_some() && !asynchronous::is_offline(d, agent) => resume::force(d, id),
        Stage::Paused { .. } => resume::continue_conversation(d, id),
        Stage::Scheduled if row.alarm(Alarm::Scheduled).is_some() => snooze::begin(d, id, None),
        _ => Ok(()),
    }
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

/// Closes spam or a duplicate without wrap-up. It counts as neither abandoned nor resolved.
pub(crate) fn discard(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    if d.conversation(id)?.open() {
        d.conversation_mut(id)?.resolved = false;
        close::end(d, id, CloseOutcome::Canceled)?;
    }
    close::end_wrap_up(d, id)
}

/// Undoes the closing of a conversation. It goes straight to `assignee` if that is a person, and otherwise to its queue,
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
    merge::require_target(d, row)?;
    let assignee = assignee.filter(|agent| asynchronous::is_person(d, *agent));
    let is_follow_up = !row.customer_present() || assignee.is_some_and(|agent| asynchronous::is_offline(d, agent));
    let (answered, customer_spoke) = (row.has_agent_reply(), row.customer_spoke);
    close::reset(d, id)?;
    let row = d.enter(id, Stage::Waiting)?;
    (row.answered, row.customer_spoke) = (answered, customer_spoke);
    row.awaiting_reply = row.service.ended_unanswered;
    row.entered = row.entered.or(Some(queue));
    row.extras_mut().promised = true;
    row.update_triage(|triage| triage.is_follow_up = is_follow_up);
    match assignee {
        Some(agent) => assignment::force(d, id, agent, close::REOPENED.to_owned()),
        None => start::requeue(d, id),
    }
}
