//! The help desk's view of a conversation: its status, and the changes that staff make to it.
//!
//! The **status** is derived from the routing stage, and is not stored (`state/rows/conversation/triage.rs`). Staff
//! change any of a conversation's properties with one atomic command (`state/conversation/update.rs`). A bulk action is
//! one such command per conversation. A merge links two transcripts and copies nothing.
//!
//! The queue manager treats live and **asynchronous** work alike. The state turns an offer of asynchronous work into an
//! assignment, which outlasts the agent's connection (`state/conversation/asynchronous.rs`).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::ids::{AgentId, Millis, QueueId};
use crate::limits::ATTRIBUTE_KEY_MAX_BYTES;
use crate::payload::{Principal, Value};

/// The log version from which a conversation keeps the time of its latest note, and of a message by anyone.
pub const ACTIVITY_SINCE: u16 = 2;

/// The log version from which staff can delete a conversation.
pub const TRASH_SINCE: u16 = 2;

/// The attribute of a conversation that staff have deleted. An [`Update`] sets it together with `spam`, so that
/// everything that leaves out spam leaves it out too. Unlike spam, it is reopened by the customer's next message.
pub const IN_TRASH: &str = "staff.in_trash";

/// The name prefix of the attributes that store a conversation's custom fields.
pub const FIELD_ATTRIBUTES: &str = "staff.field.";

/// The kind of the resources that define conversations' custom fields.
pub const CONVERSATION_FIELD_KIND: &str = "conversation_field";

/// The maximum length of a conversation field's name, in bytes. With its prefix, the name must fit in an attribute key.
pub const FIELD_NAME_MAX_BYTES: usize = ATTRIBUTE_KEY_MAX_BYTES - FIELD_ATTRIBUTES.len();

/// Whether a conversation needs work from staff.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ConversationStatus {
    /// The conversation needs work, whether or not it is assigned.
    Open,
    /// The assignee is waiting for the customer.
    Pending,
    /// The conversation is set aside until a given time, or until the customer writes.
    Snoozed,
    /// The conversation is closed or in wrap-up.
    Resolved,
}

impl ConversationStatus {
    /// Returns the status's name in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Pending => "pending",
            Self::Snoozed => "snoozed",
            Self::Resolved => "resolved",
        }
    }
}

/// The status that an [`Update`] gives a conversation. See [`ConversationStatus`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StatusChange {
    /// Reopens, resumes or wakes the conversation.
    Open,
    /// Waits for the customer. An unassigned conversation is assigned to the agent who makes the change.
    Pending,
    /// Snoozes the conversation until this time, in Unix milliseconds.
    SnoozedUntil(Millis),
    /// Closes the conversation.
    Resolved,
}

/// The member of staff or API key that changes a conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Editor {
    /// The agent or key.
    pub by: Principal,
    /// Whether `by` may change conversations that are assigned to other agents.
    pub supervising: bool,
}

/// An atomic change to a conversation in any phase. Fields that are `None` or empty change nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Update {
    /// The new status.
    pub status: Option<StatusChange>,
    /// The new assignee. `Some(None)` returns the conversation to its queue.
    pub assignee: Option<Option<AgentId>>,
    /// Whether to reject the update if the conversation has an assignee other than `assignee`.
    pub if_unassigned: bool,
    /// The name of the new team. `Some(None)` removes the team.
    pub team: Option<Option<String>>,
    /// The new queue. The conversation keeps its assignee.
    pub queue: Option<QueueId>,
    /// The new priority, from 0 (lowest) to 9 (highest).
    pub priority: Option<u8>,
    /// The tags to add.
    pub add_tags: BTreeSet<String>,
    /// The tags to remove. Removals are applied first.
    pub remove_tags: BTreeSet<String>,
    /// The new subject and custom fields, by attribute name. `None` removes a value.
    pub attributes: BTreeMap<String, Option<Value>>,
    /// Whether the conversation is spam. Marking it also resolves it.
    pub spam: Option<bool>,
    /// The disposition (wrap-up code) to record.
    pub disposition: Option<String>,
}

impl Update {
    /// Returns whether the update [deletes](IN_TRASH) or restores the conversation, if it does either.
    pub fn deleted(&self) -> Option<bool> {
        self.attributes.get(IN_TRASH).map(Option::is_some)
    }
}

/// A change that is recorded in the transcript for staff.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FieldChange {
    /// The new priority.
    Priority(u8),
    /// The new team.
    Team(Option<String>),
    /// The subject changed. The text is omitted, because this kind of entry cannot be redacted.
    Subject,
    /// Whether the conversation is now spam.
    Spam(bool),
    /// The new assignee of a resolved conversation.
    Assignee(Option<AgentId>),
    /// The end of a new snooze in Unix milliseconds, or `None` if the conversation woke.
    SnoozedUntil(Option<Millis>),
    /// Whether the conversation is now [deleted](IN_TRASH).
    Deleted(bool),
}

/// The side of a merge on which the other conversation is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum MergeDirection {
    /// The other conversation was merged into this one.
    From,
    /// This conversation was merged into the other one.
    Into,
}
