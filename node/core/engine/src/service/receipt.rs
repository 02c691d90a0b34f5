//! Request and response bodies that several routes share.

use routing::command::Override;
use routing::event::Receipt;
use routing::ids::{ConversationId, Epoch, QueueId};
use routing::settings::Requirement;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The acknowledgment of a command. It means that the command is durably stored on a quorum of nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ReceiptBody {
    /// The time at which the command was recorded, in Unix milliseconds.
    pub at_ms: u64,
    /// The conversation that the command created or acted on, if any.
    pub conversation: Option<ConversationId>,
    /// The sequence number of the transcript entry that the command wrote, or the new version if it changed resources.
    pub seq: Option<u64>,
    /// The epoch (assignment number) of the offer or assignment that the command created or acted on, if any.
    pub epoch: Option<u64>,
    /// Whether the request was a duplicate. If so, this is the original receipt and nothing was applied again.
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

/// A manual change to how a conversation is routed. It takes effect immediately.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[schema(as = Correction)]
pub enum Change {
    /// Sets the conversation's priority, from 0 to 9.
    Priority(u8),
    /// Moves the conversation to the front of its queue, ahead of all priorities.
    Expedite,
    /// Moves the conversation to another queue. It keeps its waiting time.
    Move(QueueId),
    /// Replaces the conversation's skill requirements. It keeps its waiting time and position.
    Skills {
        /// The skills that an agent must have. If empty, any agent in the queue qualifies.
        required: Vec<Requirement>,
        /// The skills that are preferred in an agent but not required.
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

/// An empty JSON object, returned by operations that have no result.
#[derive(Debug, Serialize, ToSchema)]
pub struct Empty {}
