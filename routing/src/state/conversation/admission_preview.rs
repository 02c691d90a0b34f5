//! Predicts, without changing any state, which queue a new conversation would join or whether it would be turned away.

use serde::{Deserialize, Serialize};

use super::admission::{self, Admission};
use crate::ids::{Millis, QueueId, TenantId};
use crate::state::State;
use crate::state::config::calendar;
use crate::state::draft::{Draft, LogPosition};

/// A prediction of how a new conversation would be admitted, given the current queue lengths and business hours.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdmissionPreview {
    /// The queue that would serve the conversation, or `None` if the conversation would be rejected or closed
    /// immediately.
    pub queue: Option<QueueId>,
    /// Whether `queue` is within business hours. If `queue` is `None`, this refers to the first candidate queue.
    pub open: bool,
    /// The queue's next opening time in Unix milliseconds, or `None` if it is open or the time is unknown.
    pub opens_ms: Option<Millis>,
    /// The automatic reply that the customer would receive because the queue is closed or full, if any.
    pub text: Option<String>,
}

impl State {
    /// Predicts which of `queues` a new conversation would join at `at_ms`, or whether it would be turned away. The
    /// state is not changed.
    ///
    /// If `at_ms` is earlier than the last applied command, that command's time is used instead. Returns `None` if the
    /// tenant does not exist.
    pub fn preview_admission(&self, tenant: TenantId, queues: &[QueueId], at_ms: Millis) -> Option<AdmissionPreview> {
        let moment = LogPosition {
            index: self.index(),
            at_ms: at_ms.max(self.at_ms()),
            version: self.version(),
        };
        let draft = Draft::new(self.tenant(tenant)?, moment, None, Vec::new());
        let (queue, text) = match admission::admit(&draft, queues) {
            Ok(Admission::Queue(queue)) => (Some(queue), None),
            Ok(Admission::Offline { queue, text, .. }) => {
                let ended = draft.queue(queue).is_ok_and(|row| row.settings.close_when_offline);
                (Some(queue).filter(|_| !ended), Some(text))
            }
            Err(_) => (None, None),
        };
        let meant = queue.as_ref().or(queues.first());
        let row = meant.and_then(|queue| draft.queue(*queue).ok());
        Some(AdmissionPreview {
            queue,
            open: row.as_ref().is_some_and(|row| row.open),
            opens_ms: row.and_then(|row| calendar::opens_ms(&draft, row.settings.calendar)),
            text,
        })
    }
}
