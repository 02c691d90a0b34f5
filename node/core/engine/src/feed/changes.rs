//! The data of the events that report changes to conversations and contacts.

use std::collections::BTreeMap;

use protocol::attribute::origin::Verification;
use protocol::attribute::{Attribute, AttributeOrNull};
use routing::command::Value;
use routing::conversation::quarantine::QuarantineReason;
use routing::event::{ConversationChange, Phase};
use routing::helpdesk::{ConversationStatus, FIELD_ATTRIBUTES};
use routing::ids::{AgentId, Channel, ConversationId, Millis, QueueId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The new values of a conversation's fields, as a JSON merge patch (RFC 7396). A field that did not change is omitted,
/// and one that was cleared is `null`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ConversationChanges {
    /// The conversation's phase.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<Phase>,
    /// The conversation's queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<QueueId>)]
    pub queue: Option<Option<QueueId>>,
    /// The assigned agent or, in the phase `offered`, the agent who has the offer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<AgentId>)]
    pub agent: Option<Option<AgentId>>,
    /// The conversation's priority.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<u8>,
    /// Whether the customer is connected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub customer_present: Option<bool>,
    /// All of the conversation's tags.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tags: Option<Vec<String>>,
    /// The attributes that changed. A removed attribute is `null`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = BTreeMap<String, AttributeOrNull>)]
    pub attributes: BTreeMap<String, Option<Attribute>>,
    /// The disposition code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub disposition: Option<Option<String>>,
    /// The customer's ID, which changes when a visitor signs in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub customer: Option<String>,
    /// The number at which the customer is called back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub callback: Option<Option<String>>,
    /// The conversation's number. It is reported once, when the conversation starts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// The conversation's status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<ConversationStatus>,
    /// Whether the conversation is spam.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub spam: Option<bool>,
    /// The reason why the conversation is in quarantine, or `null` when it leaves the quarantine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<QuarantineReason>)]
    pub quarantine: Option<Option<QuarantineReason>>,
    /// The agent who owns the conversation, also while it is snoozed or resolved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<AgentId>)]
    pub assignee: Option<Option<AgentId>>,
    /// The name of the conversation's team.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub team: Option<Option<String>>,
    /// The conversation that this one was merged into.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<ConversationId>)]
    pub merged_into: Option<Option<ConversationId>>,
    /// The end of the snooze, in milliseconds since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Millis>)]
    pub snoozed_until_ms: Option<Option<Millis>>,
    /// The custom fields that changed. A removed value is `null`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = BTreeMap<String, AttributeOrNull>)]
    pub fields: BTreeMap<String, Option<Attribute>>,
}

impl From<Vec<ConversationChange>> for ConversationChanges {
    fn from(changes: Vec<ConversationChange>) -> Self {
        let mut patch = Self::default();
        for change in changes {
            match change {
                ConversationChange::Phase(phase) => patch.phase = Some(phase),
                ConversationChange::Queue(queue) => patch.queue = Some(queue),
                ConversationChange::Agent(agent) => patch.agent = Some(agent),
                ConversationChange::Priority(priority) => patch.priority = Some(priority),
                ConversationChange::CustomerPresent(present) => patch.customer_present = Some(present),
                ConversationChange::TagsAdded(_) => {}
                ConversationChange::Tags(tags) => patch.tags = Some(tags.into_iter().collect()),
                ConversationChange::Attributes(attributes) => {
                    for (name, value) in public_values(attributes) {
                        match name.strip_prefix(FIELD_ATTRIBUTES) {
                            Some(field) => patch.fields.insert(field.to_owned(), value),
                            None => patch.attributes.insert(name, value),
                        };
                    }
                }
                ConversationChange::Disposition(disposition) => patch.disposition = Some(disposition),
                ConversationChange::Customer(customer) => patch.customer = Some(customer.0),
                ConversationChange::Callback(callback) => patch.callback = Some(callback),
                ConversationChange::Number(number) => patch.number = Some(number),
                ConversationChange::Status(status) => patch.status = Some(status),
                ConversationChange::Assignee(agent) => patch.assignee = Some(agent),
                ConversationChange::Team(team) => patch.team = Some(team),
                ConversationChange::Spam(spam) => patch.spam = Some(spam),
                ConversationChange::Quarantine(reason) => patch.quarantine = Some(reason),
                ConversationChange::MergedInto(target) => patch.merged_into = Some(target),
                ConversationChange::SnoozedUntil(at_ms) => patch.snoozed_until_ms = Some(at_ms),
                ConversationChange::Other => {}
            }
        }
        patch
    }
}

pub(super) fn public_values(values: BTreeMap<String, Option<Value>>) -> BTreeMap<String, Option<Attribute>> {
    let values = values.into_iter();
    values.map(|(name, value)| (name, value.map(Attribute::from))).collect()
}

/// An address that was added to a contact or removed from it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ContactAddressChange {
    /// The channel that the address belongs to, such as `email`.
    pub channel: Channel,
    /// The address, such as an email address or a phone number.
    pub address: String,
    /// Whether the address was removed.
    pub removed: bool,
    /// Whether the address is verified, and by what.
    pub verification: Verification,
}

/// A customer ID that was merged into a contact or separated from it.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ContactMergeChange {
    /// The other customer ID.
    pub other: String,
    /// Whether the IDs are now merged.
    pub merged: bool,
}

/// A response to a survey. It replaces any earlier response to the same survey in the same conversation.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SurveyAnswered {
    /// The conversation that the survey is about.
    pub conversation: ConversationId,
    /// The customer's ID.
    pub customer: String,
    /// The conversation's last assignee.
    pub agent: Option<AgentId>,
    /// The name of the survey.
    pub survey: Option<String>,
    /// The customer satisfaction rating, from 1 to 5.
    pub rating: Option<u8>,
    /// The Net Promoter Score answer, from 0 to 10.
    pub nps: Option<u8>,
    /// The free-text answers, by question.
    pub comments: BTreeMap<String, String>,
}

/// An order that is attributed to a conversation. It replaces any earlier order with the same ID.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct OrderRecorded {
    /// The conversation that led to the order.
    pub conversation: ConversationId,
    /// The customer's ID.
    pub customer: String,
    /// The conversation's last assignee.
    pub agent: Option<AgentId>,
    /// The order's ID in the merchant's system.
    pub order: String,
    /// The order's value, in units of the currency.
    pub total: f64,
    /// The ISO 4217 currency code, such as `USD`.
    pub currency: String,
}
