//! The changes that staff make to a conversation, as requests and as transcript entries.

use std::collections::BTreeMap;

use routing::helpdesk::{ConversationStatus, FieldChange};
use routing::ids::{AgentId, Millis, QueueId};
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use crate::attribute::{Attribute, AttributeOrNull};

/// An atomic change to a conversation, which may be resolved. Omitted fields keep their values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ConversationUpdate {
    /// The new subject, at most 1,024 bytes. An empty string removes it. The customer can see the subject.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 1024, example = "Refund for order 1042")]
    pub subject: Option<String>,
    /// The new status. `snoozed` requires `snoozed_until_ms`. `pending` assigns an unassigned conversation to the caller.
    /// Any status but `resolved` reopens a resolved conversation with its assignee, and undoes spam, a deletion and a merge.
    /// It also releases a quarantined email to its queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<ConversationStatus>,
    /// The end of the snooze, in milliseconds since the Unix epoch, at most 366 days ahead. It implies `snoozed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snoozed_until_ms: Option<Millis>,
    /// The new assignee, or `null` to return the conversation to its queue. For a live conversation whose customer is
    /// present, the agent must be connected and have capacity.
    #[serde(default, deserialize_with = "nullable", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<AgentId>)]
    pub assignee: Option<Option<AgentId>>,
    /// Whether to fail with `already_assigned` if the conversation has an assignee other than `assignee`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub if_unassigned: bool,
    /// The name of a `team` resource, or `null` to remove the team. The team does not affect routing or access.
    #[serde(default, deserialize_with = "nullable", skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, max_length = 64)]
    pub team: Option<Option<String>>,
    /// The new queue. The conversation keeps its assignee unless `assignee` is also given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueueId>,
    /// The new priority, from 0 (lowest) to 9 (highest).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(maximum = 9)]
    pub priority: Option<u8>,
    /// The names of the tags to add. Each must be a `tag` resource that is not archived.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub add_tags: Vec<String>,
    /// The names of the tags to remove.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub remove_tags: Vec<String>,
    /// The new values of custom fields, by the name of their `conversation_field` resource. `null` removes a value.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = BTreeMap<String, AttributeOrNull>)]
    pub fields: BTreeMap<String, Option<Attribute>>,
    /// Whether the conversation is spam. `true` also resolves it, with no message or survey for the customer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spam: Option<bool>,
    /// Whether the conversation is in the trash. `true` discards it like spam, except that the customer's next message
    /// reopens it. Nothing is erased. `false` leaves it resolved, unless you also set `status`. Setting `spam` alone also
    /// takes it out of the trash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted: Option<bool>,
    /// The disposition code that records the conversation's result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 64)]
    pub disposition: Option<String>,
}

/// Deserializes a field in which `null` differs from an omitted value.
fn nullable<'de, T: Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<Option<T>, D::Error> {
    T::deserialize(from).map(Some)
}

/// The field that an `updated` transcript entry reports, tagged by `field`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "field", rename_all = "snake_case")]
pub enum UpdatedField {
    /// The priority changed.
    Priority {
        /// The new priority, from 0 to 9.
        value: u8,
    },
    /// The team changed.
    Team {
        /// The name of the new team, or `null` if it was removed.
        value: Option<String>,
    },
    /// The subject changed.
    Subject,
    /// The conversation was marked as spam, or the mark was removed.
    Spam {
        /// Whether the conversation is now spam.
        value: bool,
    },
    /// The assignee of a resolved conversation changed. An open one has `left` and `joined` entries instead.
    Assignee {
        /// The new assignee, or `null` if there is none.
        value: Option<AgentId>,
    },
    /// The conversation was snoozed or woke.
    SnoozedUntilMs {
        /// The end of the snooze in milliseconds since the Unix epoch, or `null` if the conversation woke.
        value: Option<Millis>,
    },
    /// The conversation was moved to the trash, or restored from it.
    Deleted {
        /// Whether the conversation is now in the trash.
        value: bool,
    },
}

impl From<FieldChange> for UpdatedField {
    fn from(change: FieldChange) -> Self {
        match change {
            FieldChange::Priority(value) => Self::Priority { value },
            FieldChange::Team(value) => Self::Team { value },
            FieldChange::Subject => Self::Subject,
            FieldChange::Spam(value) => Self::Spam { value },
            FieldChange::Assignee(value) => Self::Assignee { value },
            FieldChange::SnoozedUntil(value) => Self::SnoozedUntilMs { value },
            FieldChange::Deleted(value) => Self::Deleted { value },
        }
    }
}
