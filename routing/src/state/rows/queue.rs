//! A queue's row and its admission check. The check is exact, because the state counts the queue and the log orders arrivals.

use std::sync::Arc;

use crate::ids::QueueId;
use crate::settings::{QueueSettings, Rings};
use crate::view::{QueueRates, QueueView};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Queue {
    pub settings: Arc<QueueSettings>,
    /// Grows with each change of the settings; the index of the change, unless two changes share one.
    pub version: u64,
    /// As bits.
    pub shared_rings: u8,
    /// By its calendar, as of the last edge.
    pub open: bool,
    /// How fast people come, are served and give up.
    pub rates: QueueRates,
}

impl Queue {
    pub(crate) fn view(&self, queue: QueueId) -> QueueView {
        QueueView {
            queue,
            settings: self.settings.clone(),
            version: self.version,
            shared_rings: self.shared_rings,
            open: self.open,
        }
    }

    /// Rings that serve a conversation for which `opened` have opened.
    pub(crate) fn rings_serving(&self, opened: u8) -> Rings {
        self.settings.rings_always(self.shared_rings).and(opened)
    }
}
