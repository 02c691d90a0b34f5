//! Conversations, attributes, receipts.

use routing::command::Override;
use routing::event::Receipt;
use routing::ids::{ConversationId, Epoch, QueueId};
use routing::settings::Requirement;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The acknowledgement of a command: what it says is on disk at a majority.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ReceiptBody {
    /// When.
    pub at_ms: u64,
    /// The conversation that it made or touched.
    pub conversation: Option<ConversationId>,
    /// The entry that it made; of resources, their version.
    pub seq: Option<u64>,
    /// The epoch that it made or confirmed.
    pub epoch: Option<u64>,
    /// A repeat: this is the first answer.
    pub repeated: bool,
}

impl From<Receipt> for ReceiptBody {
    fn from(receipt: Receipt) -> Self {
        Self {
            at_ms: receipt.at_ms,
            conversation: receipt.conversation,
            seq: receipt.seq,
            epoch: receipt.epoch.map(|Epoch(epoch)| epoch),
            repeated: receipt.repeated,
        }
    }
}

/// What changes, at once.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schema(as = Correction)]
pub enum Change {
    /// Raise or lower, 0–9.
    Priority(u8),
    /// To the front, before every priority.
    Expedite,
    /// To another queue; the age is kept.
    Move(QueueId),
    /// What it asks for from now on, in the place of what it asked for; the age and the place are kept.
    Skills {
        /// Needed; none: any agent of the queue will do.
        required: Vec<Requirement>,
        /// Wished.
        #[serde(default)]
        preferred: Vec<Requirement>,
    },
}

impl From<Change> for Override {
    fn from(change: Change) -> Self {
        match change {
            Change::Priority(priority) => Self::Priority(priority),
            Change::Expedite => Self::Expedite,
            Change::Move(queue) => Self::Move(queue),
            Change::Skills { required, preferred } => Self::Skills { required, preferred },
        }
    }
}

/// What a note came to.
#[derive(Debug, Serialize, ToSchema)]
pub struct Empty {}
