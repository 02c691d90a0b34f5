//! Value types that are shared by commands, settings and stored records.

mod value;

use serde::{Deserialize, Serialize};

pub use self::value::Value;
use crate::ids::{AgentId, CustomerId, Epoch, Millis};

/// The authenticated identity on whose behalf a command is submitted.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Principal {
    /// A customer, identified by the ID in their token.
    Customer(CustomerId),
    /// An agent or a supervisor, identified by their agent ID.
    Agent(AgentId),
    /// An administrator, identified by the name of their API key.
    Admin(String),
}

/// The content of a message or note.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Body {
    /// The media type of the text, such as `text/plain`. At most [`crate::limits::NAME_MAX_BYTES`] bytes.
    pub media_type: String,
    /// The text of the message or note. At most [`crate::limits::BODY_MAX_BYTES`] bytes.
    pub text: String,
}

/// The condition that ends a conversation's snooze.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ScheduleUntil {
    /// The snooze ends at a fixed time.
    At {
        /// The time at which the conversation is queued, in Unix milliseconds.
        at_ms: Millis,
    },
    /// The snooze ends when an agent next becomes available. The conversation is then briefly reserved for that agent.
    AgentReturns {
        /// The agent whose return ends the snooze.
        agent: AgentId,
        /// The deadline for the agent's return, in Unix milliseconds. After it, the conversation is queued for any
        /// agent.
        latest_ms: Millis,
    },
}

/// The terms of a snooze: when the conversation returns to its queue, and at which position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// The time or event that ends the snooze.
    pub until: ScheduleUntil,
    /// Whether the conversation keeps its original arrival time, and therefore its place in the queue. If `false`, it
    /// is queued as a new arrival.
    pub keep_age: bool,
}

/// The party who writes a message or performs an action in a conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Author {
    /// The conversation's customer.
    Customer,
    /// The conversation's assignee.
    Agent {
        /// The agent who acts as the assignee.
        agent: AgentId,
        /// The epoch of the agent's assignment. A stale epoch causes the command to be rejected.
        epoch: Epoch,
    },
    /// A supervisor or an administrator, who need not be assigned to the conversation.
    Supervisor(Principal),
    /// The platform itself, for example when it posts a queue's greeting.
    System,
    /// An agent or supervisor who takes part in addition to the assignee. Their role determines what they may do.
    Participant {
        /// The participating agent or supervisor.
        agent: AgentId,
    },
    /// A third party, such as a courier, who takes part in the conversation through a channel such as email.
    External {
        /// The participant's name, which is unique within the conversation.
        name: String,
    },
    /// Someone who wrote into an email thread without being its customer or a participant, such as a Cc recipient. Only
    /// staff see what they write.
    ThirdParty {
        /// The address that they wrote from.
        address: String,
    },
}
