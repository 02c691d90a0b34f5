//! The type and data of each event. The OpenAPI document's event schemas are derived from them.

use std::collections::BTreeMap;

use protocol::attribute::{Attribute, AttributeOrNull};
use protocol::conversation::{EntryContent, TranscriptEntry};
use routing::ids::{AgentId, Channel, ConversationId};
use routing::view::Presence;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::{PartialSchema, ToSchema};

use super::changes::{ContactAddressChange, ContactMergeChange, ConversationChanges, OrderRecorded, SurveyAnswered};

/// The `type` and `data` of an event.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", content = "data")]
pub enum EventPayload {
    /// A conversation started.
    #[serde(rename = "conversation.started")]
    ConversationStarted {
        /// The new conversation.
        conversation: ConversationId,
        /// The customer's ID, or `null` if the conversation has since been erased.
        #[schema(required = true)]
        customer: Option<String>,
        /// The conversation's channel.
        channel: Channel,
    },
    /// Fields of a conversation changed. The first such event of a conversation has its initial values.
    #[serde(rename = "conversation.updated")]
    ConversationUpdated {
        /// The conversation that changed.
        conversation: ConversationId,
        /// The new values, or `null` if the conversation has since been erased. The object is empty if only a routing
        /// detail changed, such as a deadline.
        #[schema(required = true)]
        changes: Option<ConversationChanges>,
    },
    /// A customer answered a survey. The data is `null` if the conversation has since been erased.
    #[serde(rename = "conversation.survey_answered")]
    Survey(Option<SurveyAnswered>),
    /// An order was attributed to a conversation. The data is `null` if the conversation has since been erased.
    #[serde(rename = "conversation.order_recorded")]
    Order(Option<OrderRecorded>),
    /// An entry was added to a conversation that has since been erased.
    // An entry that still exists gives the event the type `conversation.KIND` instead.
    #[serde(rename = "conversation.entry")]
    Entry(Option<TranscriptEntry>),
    /// An entry was redacted. The data is `null` if the conversation has since been erased.
    #[serde(rename = "conversation.redacted")]
    EntryRedacted(Option<TranscriptEntry>),
    /// A conversation was erased.
    #[serde(rename = "conversation.erased")]
    ConversationErased {
        /// The erased conversation.
        conversation: ConversationId,
    },
    /// A conversation was imported. Only consumers that name this type in full receive it.
    #[serde(rename = "conversation.imported")]
    ConversationImported {
        /// The imported conversation.
        conversation: ConversationId,
    },
    /// An import created or completed a contact or company. Only consumers that name this type in full receive it.
    #[serde(rename = "customer.imported")]
    CustomerImported {
        /// The ID of the contact or company, or `null` if it has since been erased.
        customer: Option<String>,
    },
    /// A quality review was submitted, acknowledged, disputed, changed or deleted. Read it from `/v1/quality/reviews`.
    #[serde(rename = "review.changed")]
    ReviewChanged {
        /// The reviewed conversation.
        conversation: ConversationId,
    },
    /// An agent signed in, signed out or changed status.
    #[serde(rename = "agent.presence")]
    AgentPresence {
        /// The agent whose presence changed.
        agent: AgentId,
        /// The agent's new presence.
        presence: Presence,
    },
    /// A contact was updated.
    #[serde(rename = "customer.changed")]
    CustomerChanged {
        /// The customer's ID, or `null` if the contact has since been erased.
        #[schema(required = true)]
        customer: Option<String>,
        /// An opaque key that identifies the contact in `customer.erased`.
        contact_key: String,
        /// The fields that changed. A removed field is `null`.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        #[schema(value_type = BTreeMap<String, AttributeOrNull>)]
        fields: BTreeMap<String, Option<Attribute>>,
        /// The address that was added or removed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        address: Option<ContactAddressChange>,
        /// The customer ID that was merged or separated.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        merge: Option<ContactMergeChange>,
    },
    /// A company was created or updated.
    #[serde(rename = "company.changed")]
    CompanyChanged {
        /// The company's ID.
        company: String,
        /// An opaque key that identifies the company in `customer.erased`, which reports its deletion.
        contact_key: String,
    },
    /// A contact was erased. The event cannot name the customer's ID, which is erased too.
    #[serde(rename = "customer.erased")]
    CustomerErased {
        /// The `contact_key` of the contact's `customer.changed` events.
        contact_key: String,
    },
    /// A configuration resource, such as a webhook or a tag, changed.
    #[serde(rename = "resource.changed")]
    ResourceChanged {
        /// The kind of the resource, such as `webhook`.
        kind: String,
        /// The name of the resource.
        name: String,
        /// The version of the resource after the change.
        version: u64,
    },
    /// Another system posted an event to `/v1/events`. The fields are `null` if its subject has since been erased.
    #[serde(rename = "event.received")]
    EventReceived {
        /// The ID of the contact that the event is about.
        #[schema(required = true)]
        customer: Option<String>,
        /// The conversation that the event is about, if it names one.
        #[schema(required = true)]
        conversation: Option<ConversationId>,
        /// The event in the CloudEvents JSON format, after redaction.
        #[schema(value_type = Option<Object>, required = true)]
        event: Value,
    },
    /// The routing policy changed.
    #[serde(rename = "policy.changed")]
    PolicyChanged {
        /// The version of the policy that is now active.
        version: u64,
    },
}

/// Returns the values of the property `tag` in the schema of a tagged enum.
fn tag_values(schema: &Value, tag: &str) -> Vec<String> {
    let own = schema["properties"][tag]["enum"][0].as_str().map(str::to_owned);
    let parts = ["oneOf", "allOf"]
        .into_iter()
        .filter_map(|keyword| schema[keyword].as_array())
        .flatten();
    parts.flat_map(|part| tag_values(part, tag)).chain(own).collect()
}

impl EventPayload {
    /// Returns all event types, such as `conversation.message`, in alphabetical order.
    pub fn types() -> Vec<String> {
        let mut types = tag_values(&json!(Self::schema()), "type");
        let entries = tag_values(&json!(EntryContent::schema()), "kind");
        types.extend(
            entries
                .iter()
                .filter(|kind| *kind != "unknown")
                .map(|kind| Self::entry_type(kind)),
        );
        types.sort();
        types.dedup();
        types
    }

    /// Returns the type of the event for a new transcript entry of this `kind`.
    pub fn entry_type(kind: &str) -> String {
        match kind {
            // `conversation.updated` is the event with the new values, and has different data.
            "updated" => "conversation.update_recorded".to_owned(),
            _ => format!("conversation.{kind}"),
        }
    }

    /// Returns the event's `type` and `data`. The type of a new transcript entry's event includes the entry's kind.
    pub fn to_parts(&self) -> (String, Value) {
        let mut parts = json!(self);
        let data = parts["data"].take();
        let kind = match (self, data["content"]["kind"].as_str()) {
            (Self::Entry(_), Some(kind)) => Self::entry_type(kind),
            _ => parts["type"].as_str().unwrap_or_default().to_owned(),
        };
        (kind, data)
    }
}
