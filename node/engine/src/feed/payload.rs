//! The type and data of each event. The OpenAPI document's event schemas are derived from them.

use protocol::conversation::TranscriptEntry;
use routing::ids::{AgentId, Channel, ConversationId};
use routing::view::Presence;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::ToSchema;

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
    /// The routing policy changed.
    #[serde(rename = "policy.changed")]
    PolicyChanged {
        /// The version of the policy that is now active.
        version: u64,
    },
}

impl EventPayload {
    /// Returns the event's `type` and `data`. The type of a new transcript entry's event includes the entry's kind.
    pub fn to_parts(&self) -> (String, Value) {
        let mut parts = json!(self);
        let data = parts["data"].take();
        let kind = match (self, data["content"]["kind"].as_str()) {
            (Self::Entry(_), Some(kind)) => format!("conversation.{kind}"),
            _ => parts["type"].as_str().unwrap_or_default().to_owned(),
        };
        (kind, data)
    }
}
