//! A read-only preview of how a conversation that started now would be admitted.

use serde::{Deserialize, Serialize};

use super::admission::{self, Admission};
use crate::ids::{Millis, QueueId, TenantId};
use crate::state::State;
use crate::state::config::calendar;
use crate::state::draft::{Draft, LogPosition};

/// What somebody who came now would find.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdmissionPreview {
    /// Where they would wait; `None`: nowhere.
    pub queue: Option<QueueId>,
    /// Whether that queue, or else the first that they were meant for, is open.
    pub open: bool,
    /// When it opens, if it is closed and that is known.
    pub opens_ms: Option<Millis>,
    /// What they would be told at once, as long as nobody can serve them.
    pub text: Option<String>,
}

impl State {
    /// For a newcomer with these queues to go to; `None`: there is no such tenant. `at_ms` is now, or the log's time if that is later.
    pub fn preview_admission(&self, tenant: TenantId, queues: &[QueueId], at_ms: Millis) -> Option<AdmissionPreview> {
        let moment = LogPosition {
            index: self.index(),
            at_ms: at_ms.max(self.at_ms()),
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
