//! Admission to queues by length cap and business hours. It is exact, because the state counts each queue and the log orders arrivals.
//!
//! A queue that is closed or full admits no new conversation. The first of a command's queues that is neither takes it. If there is none,
//! the first queue whose setting is not a rejection decides: `when_closed` for a closed queue, `when_full` for a full one. A conversation that
//! is moved because its queue is closed is checked against the next queue in the same way, at most [`limits::ADMISSION_QUEUES_MAX`] times.
//!
//! A message from an asynchronous channel is never rejected, because its sender is not connected. If no queue admits it, it waits in the
//! first one, regardless of that queue's hours and cap.

use crate::ids::QueueId;
use crate::limits;
use crate::rejection::Rejection;
use crate::settings::{WhenClosed, WhenFull};
use crate::state::config::calendar;
use crate::state::draft::Draft;

/// What becomes of who comes.
pub(crate) enum Admission {
    /// Waits there.
    Queue(QueueId),
    /// Is told this, and kept for so long. It is served by this queue once that opens or has room, unless its
    /// settings say otherwise.
    Offline { queue: QueueId, text: String, kept_ms: u64 },
}

/// Whether the queue takes one more newcomer now.
pub(crate) fn admits(d: &Draft<'_>, queue: QueueId) -> bool {
    d.queue(queue).is_ok_and(|row| row.open) && has_capacity(d, queue)
}

fn has_capacity(d: &Draft<'_>, queue: QueueId) -> bool {
    let Ok(row) = d.queue(queue) else { return false };
    // While it is closed nobody gets older there.
    let closed_ms = match row.open {
        true => None,
        false => calendar::closed_since_ms(d, row.settings.calendar),
    };
    row.admits(d.base().index.queues.get(&queue), closed_ms.unwrap_or(d.at_ms))
}

/// For a newcomer with these queues to go to.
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
        None => Err(crate::state::validate::invalid("queues", "none is named")),
    }
}

/// For who has been somewhere, and is to go there: the queue itself, or the one that stands in while it is closed.
pub(crate) fn substitute_queue(d: &Draft<'_>, queue: QueueId) -> Result<QueueId, Rejection> {
    match at(d, queue, limits::ADMISSION_QUEUES_MAX)? {
        Some(Admission::Queue(queue)) => Ok(queue),
        Some(Admission::Offline { .. }) | None => Err(refusal(d, queue)),
    }
}

/// The same for a customer who comes back to it: they are taken offline like others.
pub(crate) fn again(d: &Draft<'_>, queue: QueueId) -> Result<Admission, Rejection> {
    match at(d, queue, limits::ADMISSION_QUEUES_MAX)? {
        Some(Admission::Offline { queue: of, .. }) if d.queue(of)?.settings.close_when_offline => {
            not_admitted(d, queue)
        }
        Some(place) => Ok(place),
        None => not_admitted(d, queue),
    }
}

/// Refuses a live conversation. An asynchronous one waits in `queue` anyway.
fn not_admitted(d: &Draft<'_>, queue: QueueId) -> Result<Admission, Rejection> {
    match d.asynchronous {
        true => Ok(Admission::Queue(queue)),
        false => Err(refusal(d, queue)),
    }
}

/// What one queue has to say; nothing when it refuses, or when queues send each other in circles.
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
