//! Decides whether a conversation may join a queue, based on the queue's limits and business hours. The limits are
//! exact, because the replicated log processes arrivals one at a time.
//!
//! A new conversation joins the first of its candidate queues that is open and not full. If there is none, each
//! candidate's `when_closed` or `when_full` setting is checked in order, and the first that does not reject the
//! conversation applies. A closed queue can redirect the conversation to another queue, which is checked in the same
//! way. At most [`limits::ADMISSION_QUEUES_MAX`] redirects are followed.
//!
//! A message from an asynchronous channel is never rejected, because its sender is not connected. If no queue admits
//! it, it waits in the first one, regardless of that queue's hours and limits.

use crate::ids::QueueId;
use crate::limits;
use crate::rejection::Rejection;
use crate::settings::{WhenClosed, WhenFull};
use crate::state::config::calendar;
use crate::state::draft::Draft;

/// The decision on whether an arriving conversation joins a queue now or receives an offline message.
pub(crate) enum Admission {
    /// The conversation waits in this queue.
    Queue(QueueId),
    /// The queue is closed or full, and the customer receives `text`. The conversation joins `queue` once it is open
    /// and has space. If the queue has `close_when_offline` set, the conversation is closed instead and can be reopened
    /// for `kept_ms`.
    Offline { queue: QueueId, text: String, kept_ms: u64 },
}

/// Returns whether the queue can accept another conversation, which requires it to be open and not full.
pub(crate) fn admits(d: &Draft<'_>, queue: QueueId) -> bool {
    d.queue(queue).is_ok_and(|row| row.open) && has_capacity(d, queue)
}

fn has_capacity(d: &Draft<'_>, queue: QueueId) -> bool {
    let Ok(row) = d.queue(queue) else { return false };
    // Waiting time does not accumulate while the queue is closed.
    let closed_ms = match row.open {
        true => None,
        false => calendar::closed_since_ms(d, row.settings.calendar),
    };
    row.admits(d.base().index.queues.get(&queue), closed_ms.unwrap_or(d.at_ms))
}

/// Decides how a new conversation is admitted, given its candidate queues in order of preference.
pub(crate) fn admit(d: &Draft<'_>, queues: &[QueueId]) -> Result<Admission, Rejection> {
    if let Some(queue) = queues.iter().find(|queue| admits(d, **queue)) {
        return Ok(Admission::Queue(*queue));
    }
    for queue in queues {
        if let Some(place) = at(d, *queue, limits::ADMISSION_QUEUES_MAX)? {
            return Ok(place);
        }
    }
    match queues.first() {
        Some(first) => not_admitted(d, *first),
        None => Err(crate::state::validate::invalid(
            "queues",
            "at least one queue is required",
        )),
    }
}

/// Like [`admit`], for a conversation that a bot answers first. Bots work outside business hours, so the first queue
/// admits it while closed, unless that queue is full or another one takes the conversation.
pub(crate) fn admit_for_bot(d: &Draft<'_>, queues: &[QueueId]) -> Result<Admission, Rejection> {
    match (admit(d, queues), queues.first()) {
        (Ok(Admission::Offline { .. }) | Err(Rejection::QueueClosed { .. }), Some(first))
            if has_capacity(d, *first) =>
        {
            Ok(Admission::Queue(*first))
        }
        (admission, _) => admission,
    }
}

/// Returns the actual destination of a transfer to `queue`. This is `queue` itself, unless it is closed and redirects
/// conversations to another queue.
pub(crate) fn substitute_queue(d: &Draft<'_>, queue: QueueId) -> Result<QueueId, Rejection> {
    match at(d, queue, limits::ADMISSION_QUEUES_MAX)? {
        Some(Admission::Queue(queue)) => Ok(queue),
        Some(Admission::Offline { .. }) | None => Err(refusal(d, queue)),
    }
}

/// Decides how a reopened conversation is admitted to `queue`. A closed or full queue can accept it as an offline
/// message to be answered later, but only if `close_when_offline` is not set.
pub(crate) fn again(d: &Draft<'_>, queue: QueueId) -> Result<Admission, Rejection> {
    match at(d, queue, limits::ADMISSION_QUEUES_MAX)? {
        Some(Admission::Offline { queue: of, .. }) if d.queue(of)?.settings.close_when_offline => {
            not_admitted(d, queue)
        }
        Some(place) => Ok(place),
        None => not_admitted(d, queue),
    }
}

/// Handles a conversation that no queue can accept. Conversations from asynchronous channels, such as email, wait in
/// `queue` anyway. All others are rejected.
fn not_admitted(d: &Draft<'_>, queue: QueueId) -> Result<Admission, Rejection> {
    match d.asynchronous {
        true => Ok(Admission::Queue(queue)),
        false => Err(refusal(d, queue)),
    }
}

/// Decides what happens to a conversation that arrives at `queue`. If closed queues redirect it, at most `hops`
/// redirects are followed. Returns `None` if the conversation is rejected or needs more redirects.
fn at(d: &Draft<'_>, queue: QueueId, hops: usize) -> Result<Option<Admission>, Rejection> {
    let row = d.queue(queue)?;
    let offline = |text: &str| {
        Some(Admission::Offline {
            queue,
            text: text.to_owned(),
            kept_ms: row.settings.reopen_window_ms,
        })
    };
    let may_wait = row.open || row.settings.when_closed == WhenClosed::Wait;
    Ok(match (&row.settings.when_closed, &row.settings.when_full) {
        _ if may_wait && has_capacity(d, queue) => Some(Admission::Queue(queue)),
        (_, WhenFull::Offline { text }) if may_wait => offline(text),
        _ if may_wait => None,
        (WhenClosed::Offline { text }, _) => offline(text),
        (WhenClosed::MoveQueue(to), _) if hops > 0 => at(d, *to, hops - 1)?,
        _ => None,
    })
}

fn refusal(d: &Draft<'_>, queue: QueueId) -> Rejection {
    match d.queue(queue) {
        Ok(row) if !row.open && row.settings.when_closed != WhenClosed::Wait => Rejection::QueueClosed {
            queue,
            opens_ms: calendar::opens_ms(d, row.settings.calendar),
        },
        _ => Rejection::QueueFull(queue),
    }
}
