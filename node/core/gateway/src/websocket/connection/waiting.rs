//! Periodically sends the queue position and estimated wait to the followers of a waiting conversation.

use std::sync::Arc;
use std::time::Duration;

use engine::query::{self, WaitStatus};
use protocol::frames::{ServerFrame, Waiting};
use routing::event::Phase;
use routing::ids::ConversationId;
use runtime::limits::{WAIT_STATUS_INTERVAL_MAX, WAIT_STATUS_INTERVAL_MIN};
use tokio::time::Instant;

use super::{Connection, JobResult};
use crate::websocket::outbound::OutboundQueue;

/// The last queue status sent for a conversation, and the time of the next query.
#[derive(Default)]
pub(super) struct WaitStatusState {
    last: Option<Waiting>,
    asking: bool,
    /// The time of the next query, or `None` to query immediately.
    ask_at: Option<Instant>,
}

impl Connection {
    /// Queries the queue position of each followed conversation that is waiting and due for an update.
    pub(in crate::websocket) fn ask_waiting(&mut self) {
        let now = Instant::now();
        let due = self.conversations.iter().filter(|(_, followed)| {
            let waits = followed.view.as_ref().is_some_and(|view| view.phase == Phase::Waiting);
            waits && !followed.waiting.asking && followed.waiting.ask_at.is_none_or(|at| at <= now)
        });
        let due: Vec<ConversationId> = due.map(|(conversation, _)| *conversation).collect();
        due.into_iter()
            .for_each(|conversation| self.request_wait_status(conversation));
    }

    fn request_wait_status(&mut self, conversation: ConversationId) {
        let Some(followed) = self.conversations.get_mut(&conversation) else {
            return;
        };
        followed.waiting.asking = true;
        let (round, tenant, backend) = (followed.round, self.caller.identity.tenant, Arc::clone(&self.backend));
        self.jobs.push(Box::pin(async move {
            let place = backend.query(tenant, query::QueuePosition { conversation }).await;
            let place = place.ok().flatten();
            JobResult::Waiting {
                conversation,
                round,
                place,
            }
        }));
    }

    pub(super) fn wait_status_done(
        &mut self,
        conversation: ConversationId,
        round: u64,
        place: Option<WaitStatus>,
        out: &mut OutboundQueue,
    ) {
        let Some(followed) = self.conversations.get_mut(&conversation).filter(|f| f.round == round) else {
            return;
        };
        let status = &mut followed.waiting;
        status.asking = false;
        status.ask_at = Some(Instant::now() + pause(place.as_ref()));
        let Some(waiting) = place.map(Waiting::from) else {
            return;
        };
        if status.last != Some(waiting) {
            status.last = Some(waiting);
            out.push(&ServerFrame::Waiting { conversation, waiting });
        }
    }
}

/// Returns how long to wait before refreshing the queue position. This is a tenth of the median estimated wait, clamped
/// to a fixed range.
fn pause(place: Option<&WaitStatus>) -> Duration {
    let estimate = place.and_then(|place| place.estimate);
    let tenth = estimate.map_or(WAIT_STATUS_INTERVAL_MIN, |estimate| {
        Duration::from_millis(estimate.p50_ms / 10)
    });
    tenth.clamp(WAIT_STATUS_INTERVAL_MIN, WAIT_STATUS_INTERVAL_MAX)
}

#[cfg(test)]
mod tests {
    use routing::command::WaitEstimate;

    use super::*;

    #[test]
    fn long_waits_are_polled_less_often() {
        let of = |p50_ms| {
            pause(Some(&WaitStatus {
                position: 3,
                estimate: Some(WaitEstimate { p50_ms, p90_ms: p50_ms }),
            }))
        };
        assert_eq!(of(0), WAIT_STATUS_INTERVAL_MIN);
        assert_eq!(of(200_000), Duration::from_secs(20));
        assert_eq!(of(u64::MAX), WAIT_STATUS_INTERVAL_MAX);
        assert_eq!(pause(None), WAIT_STATUS_INTERVAL_MIN);
    }
}
