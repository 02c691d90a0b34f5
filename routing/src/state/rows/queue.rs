//! A queue's row in the state.

use std::sync::Arc;

use crate::ids::QueueId;
use crate::settings::{QueueSettings, Rings};
use crate::view::{QueueRates, QueueView};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Queue {
    pub settings: Arc<QueueSettings>,
    /// The version of the settings, which increases with each change. It is normally the Raft log index of the last
    /// change.
    pub version: u64,
    /// A bitmask of the backup agent tiers that the queue has enabled because of its load. These tiers may take any of
    /// its conversations.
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

    /// Returns the tiers of agents that may serve a conversation in this queue. `opened` is a bitmask of the backup
    /// tiers that have become eligible for that conversation.
    pub(crate) fn rings_serving(&self, opened: u8) -> Rings {
        self.settings.rings_always(self.shared_rings).and(opened)
    }
}
