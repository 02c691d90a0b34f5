//! Admits conversations that a queue could not take earlier.
//!
//! A conversation waits for admission if it was snoozed because the queue was closed or full. It also does so if it
//! could not be moved from another queue because this one was full. As soon as the queue is open and has space, its
//! [`crate::command::Timer::AdmitDeferred`] timer fires. The timer admits as many conversations as fit, oldest first,
//! up to [`ADMIT_BATCH_MAX`] at a time.

use super::{snooze, start};
use crate::command::{Due, Schedule, ScheduleUntil, Timer};
use crate::event::Receipt;
use crate::ids::{ConversationId, QueueId};
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Conversation, Stage};
use crate::state::rows::index::WaitingKey;
use crate::state::rows::queue::Queue;
use crate::state::rows::tenant::Tenant;

/// The delay in milliseconds before retrying to move conversations into a queue that refused them because its wait time
/// exceeds `wait_max_ms`.
const RETRY_MS: u64 = 1_000;

/// The maximum number of deferred conversations that one command moves into a queue. If more remain, the admission
/// timer fires again immediately.
const ADMIT_BATCH_MAX: usize = 1_000;

impl Conversation {
    /// If the conversation is waiting to enter a closed or full queue, returns that queue and a key that orders such
    /// conversations oldest first.
    ///
    /// Returns `None` while the conversation is offered to an agent, so that moving it never interrupts the offer.
    pub(crate) fn deferred(&self) -> Option<(QueueId, WaitingKey)> {
        let queue = self.queueing().pending_queue?;
        if !matches!(self.stage, Stage::Waiting | Stage::Scheduled) {
            return None;
        }
        Some((queue, (self.since_ms, self.arrival, self.id)))
    }
}

impl Tenant {
    /// Returns whether conversations are waiting to enter the queue, and the queue is open and below its length limit.
    fn can_admit(&self, id: QueueId, row: &Queue) -> bool {
        let length_max = row.settings.length_max;
        self.index.deferred.contains_key(&id)
            && row.open
            && (length_max == 0 || self.queue_counts(id).in_queue() < length_max)
    }

    /// Returns an immediately due timer for each queue that can now admit conversations that it could not take earlier.
    /// Such a queue is open, has free space, and has conversations waiting to enter.
    pub(crate) fn admission_timers(&self) -> Vec<Due> {
        let wanted = self.index.deferred.keys();
        let rows = wanted.filter_map(|id| Some((*id, self.stored.queues.get(id)?)));
        rows.filter(|(id, row)| self.can_admit(*id, row))
            .map(|(queue, _)| Due {
                at_ms: 0,
                timer: Timer::AdmitDeferred { queue },
            })
            .collect()
    }
}

/// Snoozes a conversation until `queue` can admit it.
pub(crate) fn defer(d: &mut Draft<'_>, id: ConversationId, queue: QueueId) -> Result<(), Rejection> {
    let row = d.queue(queue)?;
    let opens_ms = crate::state::config::calendar::opens_ms(d, row.settings.calendar);
    let schedule = Schedule {
        until: ScheduleUntil::At {
            at_ms: opens_ms.unwrap_or(d.at_ms),
        },
        keep_age: false,
    };
    let row = d.conversation_mut(id)?;
    row.queue = Some(queue);
    snooze::enter(d, id, &schedule)?;
    let row = d.conversation_mut(id)?;
    row.clear_alarm(crate::state::rows::conversation::Alarm::Scheduled);
    row.update_queueing(|queueing| queueing.pending_queue = Some(queue));
    Ok(())
}

/// Moves conversations that are waiting to enter `queue` into it, oldest first, until the queue is full or the batch
/// limit is reached.
pub(crate) fn admit_deferred(d: &mut Draft<'_>, queue: QueueId) -> Result<Receipt, Rejection> {
    let row = d.queue(queue).map_err(|_| Rejection::NothingOutstanding)?;
    if !d.base().can_admit(queue, &row) {
        return Err(Rejection::NothingOutstanding);
    }
    if !row.admits(d.base().index.queues.get(&queue), d.at_ms) {
        let due_ms = d.at_ms.saturating_add(RETRY_MS);
        return Err(Rejection::NotDue { due_ms, at_ms: d.at_ms });
    }
    let room = match row.settings.length_max {
        0 => ADMIT_BATCH_MAX,
        most => most.saturating_sub(d.base().queue_counts(queue).in_queue()) as usize,
    };
    let deferred = d.base().index.deferred.get(&queue).into_iter().flatten();
    let next: Vec<ConversationId> = deferred.take(room.min(ADMIT_BATCH_MAX)).map(|(_, _, id)| *id).collect();
    for id in next {
        d.conversation_mut(id)?
            .update_queueing(|queueing| queueing.pending_queue = None);
        match d.conversation(id)?.stage {
            Stage::Scheduled => snooze::begin(d, id, None)?,
            _ => start::move_to(d, id, queue)?,
        }
    }
    d.mark_deferred_admitted();
    Ok(d.receipt())
}
