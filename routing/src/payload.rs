//! Plain values that commands share with the settings and records that they carry.

mod value;

use serde::{Deserialize, Serialize};

pub use self::value::Value;
use crate::ids::{AgentId, CustomerId, Millis};

/// Who stands behind a command.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Principal {
    /// A customer.
    Customer(CustomerId),
    /// An agent or supervisor.
    Agent(AgentId),
    /// An administrator, by the name of the API key.
    Admin(String),
}

/// What a message or a note says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Body {
    /// `text/plain`, or another media type, at most [`crate::limits::NAME_MAX_BYTES`].
    pub media_type: String,
    /// At most [`crate::limits::BODY_MAX_BYTES`].
    pub text: String,
}

/// Until when a conversation is put off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ScheduleUntil {
    /// Until a moment.
    At {
        /// When.
        at_ms: Millis,
    },
    /// Until an agent is available again, and then for them first; at the latest at a moment, and then for anybody.
    AgentReturns {
        /// Who.
        agent: AgentId,
        /// When at the latest.
        latest_ms: Millis,
    },
}

/// A conversation that is put off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// Until when.
    pub until: ScheduleUntil,
    /// Whether it then takes the place of its original age; otherwise it begins to wait then.
    pub keep_age: bool,
}
