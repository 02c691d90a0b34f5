//! Snoozing a conversation until a given time or until an agent returns, and callback requests, which keep the
//! customer's place in the queue. The customer sees both. For the snooze that only staff see, see [`super::status`].
//!
//! - A snoozed conversation is guaranteed service. When it wakes, the queue's limits are not checked again and the
//!   customer need not be connected.
//! - An agent returns by becoming available. A reconnection does not count. If the agent is already available, the
//!   snooze lasts until their next return. However, a new conversation that is scheduled for that agent's return is
//!   queued at once.
//! - After the agent returns, the conversation is reserved for them for [`limits::RETURNED_AGENT_WAIT_MS`], or until
//!   the schedule's `latest_ms` if that is sooner.
//! - Snoozing again replaces the previous schedule.
//! - A customer can snooze only a waiting conversation. An assigned one can be snoozed by its assignee or a supervisor.

use std::sync::Arc;

use super::{offer, ownership, resume, start};
use crate::command::{Author, Principal, Schedule, ScheduleUntil};
use crate::event::{EntryKind, Event, OfferOutcome, Receipt, UnassignReason};
use crate::helpdesk::FieldChange;
use crate::ids::{AgentId, ConversationId, Millis};
use crate::limits;
use crate::rejection::Rejection;
use crate::state::config::business_hours;
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Alarm, Conversation, Stage};
use crate::state::validate;
use crate::view::Presence;

impl Conversation {
    /// Returns whether the conversation can be offered to agents even while its customer is disconnected, as is the
    /// case after a snooze.
    pub(crate) fn promised(&self) -> bool {
        self.extras.as_ref().is_some_and(|extras| extras.promised)
    }

    /// Returns whether the conversation is on hold because its customer is disconnected. It keeps its position in the
    /// queue but is not offered to agents. A conversation that can be served without the customer, such as a callback
    /// request, is never on hold.
    pub(crate) fn held(&self) -> bool {
        !self.customer_present() && self.callback().is_none() && !self.promised()
    }

    fn schedule(&self) -> Option<Schedule> {
        self.extras.as_ref().and_then(|extras| extras.schedule)
    }
}

impl Schedule {
    /// Returns the latest time at which the snooze ends.
    fn latest_ms(&self) -> Millis {
        match self.until {
            ScheduleUntil::At { at_ms } => at_ms,
            ScheduleUntil::AgentReturns { latest_ms, .. } => latest_ms,
        }
    }
}

/// Checks that a snooze ends in the future and does not exceed the maximum duration. If it waits for an agent to
/// return, that agent must exist.
pub(crate) fn valid(d: &Draft<'_>, schedule: &Schedule) -> Result<(), Rejection> {
    let (latest_ms, at_ms) = (schedule.latest_ms(), d.at_ms);
    if latest_ms <= at_ms {
        let why = format!(
            "the snooze must end in the future, but it ends at {latest_ms} and the current time is {at_ms} (Unix milliseconds)"
        );
        return Err(validate::invalid("schedule", why));
    }
    if latest_ms - at_ms > limits::SCHEDULE_MAX_MS {
        return Err(Rejection::TooLarge {
            what: "snooze duration in milliseconds".to_owned(),
            is: latest_ms - at_ms,
            max: limits::SCHEDULE_MAX_MS,
        });
    }
    match schedule.until {
        ScheduleUntil::AgentReturns { agent, .. } => d.agent(agent).map(|_| ()),
        ScheduleUntil::At { .. } => Ok(()),
    }
}

/// Checks whether `schedule` waits for an agent who is already available. If so, returns that agent and how long to
/// reserve the conversation for them, in milliseconds.
pub(crate) fn already_available(d: &Draft<'_>, schedule: &Schedule) -> Option<(AgentId, u64)> {
    let ScheduleUntil::AgentReturns { agent, latest_ms } = schedule.until else {
        return None;
    };
    let here = d.agent(agent).is_ok_and(|row| row.presence == Presence::Available);
    here.then(|| (agent, alone_ms(d, latest_ms)))
}

fn alone_ms(d: &Draft<'_>, latest_ms: Millis) -> u64 {
    latest_ms.saturating_sub(d.at_ms).min(limits::RETURNED_AGENT_WAIT_MS)
}

pub(crate) fn snooze_until(
    d: &mut Draft<'_>,
    id: ConversationId,
    by: &Author,
    schedule: &Schedule,
) -> Result<Receipt, Rejection> {
    valid(d, schedule)?;
    let row = d.conversation(id)?;
    let (stage, owned) = (row.stage, row.owner().is_some());
    if let (Some(queue), ScheduleUntil::At { at_ms }) = (row.queue, schedule.until) {
        business_hours::must_be_open_at(d, queue, at_ms)?;
    }
    match by {
        Author::Agent { agent, epoch } => _ = validate::owner(d, id, *agent, *epoch)?,
        Author::Supervisor(principal) => validate::staff(d, principal)?,
        Author::Customer if !owned => {}
        Author::System => {}
        Author::Customer | Author::Participant { .. } | Author::External { .. } | Author::ThirdParty { .. } => {
            return Err(validate::not_yours());
        }
    }
    match stage {
        Stage::Waiting | Stage::Scheduled => {}
        Stage::Offered { .. } => offer::end(
            d,
            id,
            OfferOutcome::Withdrawn {
                why: "snoozed".to_owned(),
            },
        )?,
        Stage::Assigned { .. } | Stage::Paused { .. } => start::unassign(d, id, UnassignReason::Scheduled)?,
        Stage::WrapUp { .. } | Stage::Closed { .. } => {
            return Err(validate::wrong_state(d.conversation(id)?, "open"));
        }
    }
    let seq = enter(d, id, schedule)?;
    Ok(Receipt {
        seq: Some(seq),
        epoch: Some(d.conversation(id)?.epoch),
        ..d.receipt_for(id)
    })
}

/// Snoozes a conversation regardless of its lifecycle stage, and returns the sequence number of the transcript entry
/// that records the snooze.
pub(crate) fn enter(d: &mut Draft<'_>, id: ConversationId, schedule: &Schedule) -> Result<u64, Rejection> {
    let schedule = *schedule;
    let seq = d.entry(id, EntryKind::Scheduled { schedule })?;
    let row = d.enter(id, Stage::Scheduled)?;
    row.extras_mut().schedule = Some(schedule);
    row.update_queueing(|queueing| queueing.pending_queue = None); // the schedule replaces deferred admission
    row.set_alarm(Alarm::Scheduled, schedule.latest_ms());
    d.emit(Event::Scheduled {
        conversation: id,
        schedule: Some(schedule),
    });
    Ok(seq)
}

pub(crate) fn cancel(d: &mut Draft<'_>, id: ConversationId, by: &Author) -> Result<Receipt, Rejection> {
    let row = d.conversation(id)?;
    let Some(schedule) = row.schedule() else {
        return Err(validate::wrong_state(row, "scheduled"));
    };
    let mut wanted_by = None;
    match by {
        Author::System => {}
        Author::Customer => start::is_present(d, id)?,
        Author::Supervisor(principal) => validate::staff(d, principal)?,
        // Only the last agent or the awaited agent may cancel the snooze. The conversation is then reserved for them.
        Author::Agent { agent, .. } | Author::Participant { agent } => {
            let waited_for =
                matches!(schedule.until, ScheduleUntil::AgentReturns { agent: whom, .. } if whom == *agent);
            if row.offers.last_agent != Some(*agent) && !waited_for {
                return Err(validate::not_yours());
            }
            wanted_by = Some((*agent, limits::LAST_AGENT_WAIT_MS));
        }
        Author::External { .. } | Author::ThirdParty { .. } => return Err(validate::not_yours()),
    }
    begin(d, id, wanted_by)?;
    Ok(d.receipt_for(id))
}

/// Records the end of a snooze by staff, if the conversation has one.
pub(crate) fn record_wake(d: &mut Draft<'_>, id: ConversationId, by: Option<&Principal>) -> Result<(), Rejection> {
    if d.conversation(id)?.triage().snooze.is_some() {
        let (by, change) = (by.cloned(), FieldChange::SnoozedUntil(None));
        d.entry(id, EntryKind::Updated { by, change })?;
    }
    Ok(())
}

/// Makes a pending or snoozed conversation open, with its assignee if it has one. `by` is `None` unless staff do this.
pub(crate) fn wake(d: &mut Draft<'_>, id: ConversationId, by: Option<&Principal>) -> Result<(), Rejection> {
    record_wake(d, id, by)?;
    let row = d.conversation(id)?;
    match row.stage {
        Stage::Paused { agent, .. } if by.is_some() && !ownership::is_offline(d, agent) => resume::force(d, id),
        Stage::Paused { .. } if by.is_none() && ownership::awaits_absentee(d, row) => start::requeue_from_absent(d, id),
        Stage::Paused { .. } => resume::continue_conversation(d, id),
        Stage::Scheduled if row.alarm(Alarm::Scheduled).is_some() => begin(d, id, None),
        _ => Ok(()),
    }
}

/// Wakes a snoozed conversation when its timer fires.
pub(crate) fn due(d: &mut Draft<'_>, id: ConversationId) -> Result<Receipt, Rejection> {
    d.must_be_alarm_due(id, None, Alarm::Scheduled)?;
    wake(d, id, None)?;
    Ok(d.receipt_for(id))
}

/// Wakes a snoozed conversation when its customer sends a message. It keeps its accumulated wait time and is briefly
/// reserved for its last agent.
///
/// A conversation that was snoozed because its queue was closed or full is not woken.
pub(crate) fn wake_on_message(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    if row.queueing().pending_queue.is_some() {
        return Ok(());
    }
    let first = row.offers.last_agent.map(|agent| (agent, limits::LAST_AGENT_WAIT_MS));
    if let Some(schedule) = &mut d.conversation_mut(id)?.extras_mut().schedule {
        schedule.keep_age = true;
    }
    begin(d, id, first)
}

/// Wakes conversations that were snoozed until this agent's return, if the agent has just become available. Each is
/// briefly reserved for the agent.
pub(crate) fn presence_changed(
    d: &mut Draft<'_>,
    agent: AgentId,
    before: &Presence,
    after: &Presence,
) -> Result<(), Rejection> {
    if behind(before) == &Presence::Available || behind(after) != &Presence::Available {
        return Ok(());
    }
    let with_them: Vec<_> = d.base().conversations_of_agent(agent).collect();
    for id in with_them {
        let Some(schedule) = d.conversation(id)?.schedule() else {
            continue;
        };
        if matches!(schedule.until, ScheduleUntil::AgentReturns { agent: whom, .. } if whom == agent) {
            let alone_ms = alone_ms(d, schedule.latest_ms());
            d.conversation_mut(id)?.readmit(agent);
            begin(d, id, Some((agent, alone_ms)))?;
        }
    }
    Ok(())
}

/// Returns an agent's presence, ignoring disconnection. For `Disconnected`, this is the presence that the agent had
/// before the connection was lost.
pub(crate) fn behind(presence: &Presence) -> &Presence {
    match presence {
        Presence::Disconnected { was, .. } => was,
        other => other,
    }
}

/// Wakes a snoozed conversation and returns it to its queue. If `first` is `Some((agent, ms))`, only that agent can be
/// offered the conversation for the first `ms` milliseconds.
pub(crate) fn begin(d: &mut Draft<'_>, id: ConversationId, first: Option<(AgentId, u64)>) -> Result<(), Rejection> {
    let (at_ms, row) = (d.at_ms, d.conversation(id)?);
    let (Some(queue), Some(schedule)) = (row.queue, row.schedule()) else {
        return Err(Rejection::NothingOutstanding);
    };
    let arrival = if schedule.keep_age {
        row.arrival
    } else {
        d.next_arrival()
    };
    let row = d.conversation_mut(id)?;
    row.arrival = arrival;
    row.waiting_since_ms = at_ms;
    if !schedule.keep_age {
        row.since_ms = at_ms;
    }
    row.extras_mut().promised = true;
    start::reset_priority(d, id)?;
    d.enter(id, Stage::Waiting)?;
    start::prefer(d, id, first)?;
    start::join(d, id, queue)?;
    start::wait(d, id)
}

/// Records a callback request and cancels the abandonment timer. Returns the sequence number of the transcript entry.
pub(crate) fn note_callback(d: &mut Draft<'_>, id: ConversationId, contact: &str) -> Result<u64, Rejection> {
    let row = d.conversation_mut(id)?;
    row.extras_mut().callback = Some(Arc::from(contact));
    row.clear_alarm(Alarm::AbandonHold);
    d.entry(
        id,
        EntryKind::CallbackRequested {
            contact: contact.to_owned(),
        },
    )
}

pub(crate) fn valid_contact(contact: &str) -> Result<(), Rejection> {
    if contact.is_empty() {
        return Err(validate::invalid(
            "contact",
            "a callback requires a phone number or an address",
        ));
    }
    validate::length("callback number or address", contact.len(), limits::REMARK_MAX_BYTES)
}

pub(crate) fn request_callback(
    d: &mut Draft<'_>,
    id: ConversationId,
    by: &Author,
    contact: &str,
) -> Result<Receipt, Rejection> {
    valid_contact(contact)?;
    let row = d.conversation(id)?;
    if !(row.in_queue() || row.stage == Stage::Scheduled) {
        return Err(validate::wrong_state(row, "waiting"));
    }
    match by {
        Author::Customer => start::is_present(d, id)?,
        Author::System => {}
        Author::Supervisor(principal) => validate::staff(d, principal)?,
        Author::Agent { .. } | Author::Participant { .. } | Author::External { .. } | Author::ThirdParty { .. } => {
            return Err(validate::not_yours());
        }
    }
    let seq = note_callback(d, id, contact)?;
    Ok(Receipt {
        seq: Some(seq),
        ..d.receipt_for(id)
    })
}
