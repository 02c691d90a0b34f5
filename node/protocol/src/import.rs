//! The wire types of `POST /v1/admin/tenants/{tenant}/import/conversations`, which loads closed conversations with their
//! original timestamps.
//!
//! The request is newline-delimited JSON with one [`ImportConversation`] per line, and the response is an
//! [`ImportReport`]. Importing is idempotent, so a request that fails or times out can be sent again.

use std::collections::BTreeMap;

use routing::ids::{ConversationId, Millis};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::attribute::{Attribute, Attributes};

/// The media type of an import request.
pub const MEDIA_TYPE: &str = "application/x-ndjson";
/// The maximum size of an import request, and therefore of one conversation, in bytes.
pub const REQUEST_MAX_BYTES: usize = 8 << 20;
/// The maximum number of lines in an import request.
pub const REQUEST_MAX_LINES: usize = 1_000;
/// The maximum length of an external ID, in bytes.
pub const EXTERNAL_ID_MAX_BYTES: usize = 256;

/// Returns the path of the import route of `tenant`, which is the tenant's ID.
pub fn path(tenant: impl std::fmt::Display) -> String {
    format!("/v1/admin/tenants/{tenant}/import/conversations")
}

/// A closed conversation to import. It is one line of an import request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportConversation {
    /// The conversation's ID in the system that it comes from. Together with `started_at_ms`, it identifies the
    /// conversation when the line is imported again.
    #[schema(min_length = 1, max_length = 256, example = "ticket-10010")]
    pub external_id: String,
    /// The customer.
    pub contact: ImportContact,
    /// The channel. Defaults to `web_chat`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub channel: Option<String>,
    /// The name or ID of an existing queue. A conversation without a queue cannot be reopened.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<String>,
    /// The name or ID of the assignee. Defaults to the agent who wrote the last reply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<String>,
    /// When the conversation started, in milliseconds since the Unix epoch.
    pub started_at_ms: Millis,
    /// When it was assigned, in milliseconds since the Unix epoch. Defaults to the time of the first reply.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub assigned_at_ms: Option<Millis>,
    /// When it was closed, in milliseconds since the Unix epoch.
    pub closed_at_ms: Millis,
    /// Whether the customer's issue was resolved. Defaults to whether an agent replied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resolved: Option<bool>,
    /// The priority, from 0 (lowest) to 9. Defaults to 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<u8>,
    /// The disposition code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disposition: Option<String>,
    /// The conversation's tags. They need not be defined, but must be valid names without commas.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// The conversation's attributes, such as `subject` or an order number.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = BTreeMap<String, Attribute>)]
    pub attributes: Attributes,
    /// The customer's satisfaction rating, from 1 to 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rating: Option<u8>,
    /// The comment that came with `rating`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rating_comment: Option<String>,
    /// The messages and notes, oldest first. Their times lie between `started_at_ms` and `closed_at_ms`.
    #[serde(default)]
    pub messages: Vec<ImportMessage>,
}

/// The customer of an imported conversation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportContact {
    /// The customer's ID, as in the tenant's customer tokens.
    #[schema(min_length = 1, example = "customer-42")]
    pub id: String,
    /// The profile's fields, such as `name` and `email`. Fields that the contact already has are kept.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = BTreeMap<String, Attribute>)]
    pub fields: Attributes,
}

/// A message or note of an imported conversation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportMessage {
    /// Who wrote it.
    pub author: ImportAuthor,
    /// The name or ID of the agent who wrote it. Defaults to the conversation's `agent`. A name that no agent has is
    /// kept as text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<String>,
    /// Whether it is an internal note, which only an agent can write.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub note: bool,
    /// When it was written, in milliseconds since the Unix epoch.
    pub at_ms: Millis,
    /// The content, up to 32 KiB.
    pub text: String,
    /// The media type of `text`. Defaults to `text/plain`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub media_type: Option<String>,
}

/// The kind of author of an imported message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ImportAuthor {
    /// The conversation's customer.
    #[default]
    Customer,
    /// An agent.
    Agent,
    /// An automatic message, which does not count as a reply.
    System,
}

/// What became of a line of an import request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ImportStatus {
    /// The conversation was stored.
    Imported,
    /// The conversation had been imported before. Nothing changed.
    Exists,
    /// The conversation or its contact had been erased. Nothing was stored.
    Erased,
    /// The conversation is older than its retention rule allows. Nothing was stored.
    Expired,
    /// The line is invalid. Nothing was stored.
    Failed,
}

impl ImportStatus {
    /// Returns the status as it appears in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Imported => "imported",
            Self::Exists => "exists",
            Self::Erased => "erased",
            Self::Expired => "expired",
            Self::Failed => "failed",
        }
    }
}

/// The result of one line of an import request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ImportResult {
    /// The line's number in the request, starting at 1.
    pub line: u64,
    /// What became of the line.
    pub status: ImportStatus,
    /// The line's external ID. Absent if the line could not be parsed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_id: Option<String>,
    /// The conversation's ID. Present if the status is `imported` or `exists`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conversation: Option<ConversationId>,
    /// What is wrong with the line. Present if the status is `failed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The response to an import request.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ImportReport {
    /// The number of messages and notes in the conversations that this request stored.
    pub messages: u64,
    /// One result for each line that is not blank, in order.
    pub results: Vec<ImportResult>,
}

impl ImportReport {
    /// Returns the number of lines with the given status.
    pub fn count(&self, status: ImportStatus) -> usize {
        self.results.iter().filter(|result| result.status == status).count()
    }
}

/// Encodes conversations as the body of an import request.
pub fn to_ndjson<'a>(conversations: impl IntoIterator<Item = &'a ImportConversation>) -> Vec<u8> {
    let mut body = Vec::new();
    for conversation in conversations {
        serde_json::to_writer(&mut body, conversation).expect("maps have string keys, and a vector accepts any write");
        body.push(b'\n');
    }
    body
}
