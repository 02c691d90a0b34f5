//! A queue's row in the state.

use std::sync::Arc;

use crate::ids::QueueId;
use crate::settings::{QueueSettings, Rings};
use crate::view::{QueueRates, QueueView};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Queue {
    pub settings: Arc<QueueSettings>,
    /// The version of the settings, which increases with each change. It is the change's log index, unless two changes
    /// share an index.
    pub version: u64,
    /// A bitmask of the rings (tiers of agents) that a sharing rule has currently opened for the whole queue.
    pub shared_rings: u8,
    /// Whether the queue is open, as of its calendar's last opening or closing.
    pub open: bool,
    /// The observed handle time, customer patience and recent service level.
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

    /// Returns the rings (tiers of agents) that may serve a conversation, given the bitmask of rings that have opened
    /// for it.
    pub(crate) fn rings_serving(&self, opened: u8) -> Rings {
        self.settings.rings_always(self.shared_rings).and(opened)
    }
}
