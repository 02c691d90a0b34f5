//! What happens to waiting conversations when a queue's business hours start or end.
//!
//! Time outside business hours does not count as waiting. When a queue opens, each conversation's wait time resumes
//! from its value at closing. Conversations that arrived in between start from zero and keep their order of arrival.
//! Escalations, wait limits, estimates and reports therefore need no calendar. Timed actions such as escalations are
//! suspended while the queue is closed ([`must_be_open`]).
//!
//! At closing time, [`crate::settings::AtClosing`] decides whether waiting conversations are still served, snoozed or
//! moved, and the notices to their customers. A conversation that arrives at a closed queue is not served before it
//! opens, even if agents are available for another queue. Customers need not stay connected while the queue is closed.

use super::calendar;
use crate::ids::{ConversationId, Millis, QueueId};
use crate::rejection::Rejection;
use crate::settings::{ClosingAction, WhenClosed};
use crate::state::conversation::{deferred_admission, escalate, message, relax};
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Alarm, Conversation, Stage};
use crate::state::rows::queue::Queue;
use crate::translation::{default_closing_notice, language_of};

/// The log version from which a chat gets a message at closing time even if its queue has no text for that.
const DEFAULT_NOTICE_SINCE: u16 = 2;

/// Applies the effects of a queue opening or closing to the conversations in it. `before` is the queue before the
/// current command. Does nothing if the queue has neither opened nor closed.
pub(crate) fn follow(d: &mut Draft<'_>, id: QueueId, before: &Queue) -> Result<(), Rejection> {
    let open = d.queue(id)?.open;
    if before.open == open {
        return Ok(());
    }
    let there: Vec<ConversationId> = (d.base().index.queues.get(&id))
        .map(|now| now.oldest_of_all(usize::MAX).into_iter().map(|(_, _, id)| id).collect())
        .unwrap_or_default();
    let calendar = before.settings.calendar.and_then(|id| d.stored().calendars.get(&id));
    let closed_since_ms = calendar.and_then(|row| row.closed_since_ms).unwrap_or(d.at_ms);
    for conversation in there {
        let row = d.conversation(conversation)?;
        if row.queue != Some(id) || !row.in_queue() {
            continue;
        }
        match open {
            true => begins_to_count(d, conversation, id, closed_since_ms)?,
            false => closes(d, conversation, id)?,
        }
    }
    Ok(())
}

/// Resumes counting a conversation's wait time when its queue opens. Its timestamps are shifted forward to exclude the
/// time that the queue was closed.
fn begins_to_count(
    d: &mut Draft<'_>,
    id: ConversationId,
    queue: QueueId,
    closed_since_ms: Millis,
) -> Result<(), Rejection> {
    let (at_ms, settings) = (d.at_ms, d.queue(queue)?.settings.clone());
    let closed_ms = at_ms.saturating_sub(closed_since_ms);
    let later = |since_ms: Millis| since_ms.saturating_add(closed_ms).min(at_ms);
    let row = d.conversation_mut(id)?;
    let rested_ms = at_ms.saturating_sub(row.queue_since_ms.max(closed_since_ms));
    if let (true, Some(until_ms)) = (row.awaits_opening(), row.alarm(Alarm::PreferenceEnd)) {
        row.set_alarm(Alarm::PreferenceEnd, until_ms.saturating_add(rested_ms));
    }
    row.since_ms = later(row.since_ms);
    row.waiting_since_ms = later(row.waiting_since_ms);
    row.queue_since_ms = later(row.queue_since_ms);
    row.update_queueing(|queueing| {
        queueing.awaits_opening = false;
        queueing.excluded_ms = queueing.excluded_ms.saturating_add(rested_ms);
    });
    if row.stage == Stage::Waiting {
        escalate::set_alarms(row, &settings);
        relax::set_alarms(row, &settings);
    }
    Ok(())
}

fn closes(d: &mut Draft<'_>, id: ConversationId, queue: QueueId) -> Result<(), Rejection> {
    let (row, settings) = (d.conversation(id)?, d.queue(queue)?.settings.clone());
    // An offer continues. It may yet expire, so its customer gets the notice for a conversation that stays.
    let (is_waiting, at_closing) = (row.stage == Stage::Waiting, &settings.at_closing);
    let then = if is_waiting {
        at_closing.then
    } else {
        ClosingAction::Serve
    };
    let needs_notice = d.version >= DEFAULT_NOTICE_SINCE && is_waiting_in_chat(row);
    let text = match at_closing.text.as_str() {
        "" if needs_notice => default_notice(row, then, &settings.when_closed),
        // The queue's text describes the queue's action, so it would mislead a customer to whom that does not apply.
        text if is_waiting || (needs_notice && matches!(at_closing.then, ClosingAction::Serve)) => text,
        _ => "",
    };
    if !text.is_empty() {
        message::post_system_text(d, id, text.to_owned())?;
    }
    match then {
        ClosingAction::Serve => Ok(()),
        ClosingAction::Snooze => deferred_admission::defer(d, id, queue),
        // Use deferred admission, because moves within one command would not count against the target queue's length
        // limit.
        ClosingAction::MoveQueue(to) => {
            d.conversation_mut(id)?
                .update_queueing(|queueing| queueing.pending_queue = Some(to));
            Ok(())
        }
    }
}

/// Returns whether the customer expects an answer any minute. Nobody else needs a notice every evening.
fn is_waiting_in_chat(row: &Conversation) -> bool {
    !row.can_wait() && !row.is_call() && !row.is_voice_call() && (row.customer_present() || row.held())
}

/// Returns the queue's after-hours message, or else a built-in text in Japanese or English that says what happens next.
fn default_notice<'a>(row: &Conversation, then: ClosingAction, when_closed: &'a WhenClosed) -> &'a str {
    let (english, japanese) = default_closing_notice(then, when_closed);
    match language_of(&row.attributes) {
        Some(tag) if tag.split('-').next() == Some("ja") => japanese,
        _ => english,
    }
}

impl Conversation {
    /// Returns whether the conversation joined a closed queue, and so cannot be offered until the queue opens.
    pub(crate) fn awaits_opening(&self) -> bool {
        self.queueing().awaits_opening
    }
}

/// Keeps a conversation eligible for offers even if its customer disconnects. This applies only to a waiting or offered
/// conversation whose queue is outside business hours.
pub(crate) fn is_served_when_absent(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    if let (true, Some(queue)) = (row.in_queue(), row.queue)
        && !d.queue(queue)?.open
    {
        d.conversation_mut(id)?.extras_mut().promised = true;
    }
    Ok(())
}

/// Checks that the queue is open before a timed action, such as an escalation, runs.
///
/// # Errors
/// Returns `NotDue` if the queue is closed. The error's due time is the next opening, but at least one second from now.
pub(crate) fn must_be_open(d: &Draft<'_>, queue: QueueId) -> Result<(), Rejection> {
    let row = d.queue(queue)?;
    if row.open {
        return Ok(());
    }
    let soon_ms = d.at_ms.saturating_add(1_000);
    let due_ms = calendar::opens_ms(d, row.settings.calendar).map_or(soon_ms, |opens_ms| opens_ms.max(soon_ms));
    Err(Rejection::NotDue { due_ms, at_ms: d.at_ms })
}

/// Rejects with `QueueClosed` if the queue will be closed at `at_ms`. This prevents snoozing until a time outside
/// business hours.
pub(crate) fn must_be_open_at(d: &Draft<'_>, queue: QueueId, at_ms: Millis) -> Result<(), Rejection> {
    let calendar = d.queue(queue)?.settings.calendar;
    match calendar.and_then(|id| d.calendar(id).ok()) {
        Some(row) if !calendar::open_at(&row.given, at_ms) => Err(Rejection::QueueClosed {
            queue,
            opens_ms: calendar::next_edge(&row.given, at_ms),
        }),
        _ => Ok(()),
    }
}
