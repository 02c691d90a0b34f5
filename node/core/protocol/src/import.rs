//! The wire types of the routes under `/v1/admin/tenants/{tenant}/import`, which load data from another system.
//!
//! A request is newline-delimited JSON with one [`ImportCompany`], [`ImportContact`] or [`ImportConversation`] per line,
//! and the response is an [`ImportReport`]. Importing is idempotent, so a request that fails or times out can be sent
//! again.

use std::collections::BTreeMap;

use routing::ids::{ConversationId, FileId, Millis};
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
/// The maximum size of an imported attachment, in bytes.
pub const FILE_MAX_BYTES: usize = 64 << 20;
/// The earliest time that can be imported: the start of 1990. An earlier one is almost certainly in seconds.
pub const EARLIEST_MS: Millis = 631_152_000_000;

/// Returns the path of the import route of `tenant`, which is the tenant's ID.
pub fn path(tenant: impl std::fmt::Display) -> String {
    format!("/v1/admin/tenants/{tenant}/import/conversations")
}

/// A conversation to import. It is one line of an import request.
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
    /// The status. Defaults to `resolved`.
    #[serde(default)]
    pub status: ImportConversationStatus,
    /// When it was closed, in milliseconds since the Unix epoch. Required if it is resolved, and not allowed otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed_at_ms: Option<Millis>,
    /// The name of the mailbox that sends future replies by email. Defaults to the only one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mailbox: Option<String>,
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

/// The status of a conversation to import.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ImportConversationStatus {
    /// It waits for its assignee, or in its queue.
    Open,
    /// It waits for the customer. Without an assignee, it is imported as open.
    Pending,
    /// It is closed.
    #[default]
    Resolved,
}

/// A company to import. An existing company with the same name is completed instead.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportCompany {
    /// The name.
    #[schema(min_length = 1, max_length = 254, example = "Acme")]
    pub name: String,
    /// The email domains. Those of another company are left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64)]
    pub domains: Vec<String>,
    /// Notes that only staff see, up to 8 KiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notes: Option<String>,
}

/// A contact to import. An existing contact with the same ID or verified address is completed instead.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ImportContact {
    /// The customer's ID, as in the tenant's customer tokens.
    #[schema(min_length = 1, example = "customer-42")]
    pub id: String,
    /// The profile's fields, such as `name`, `email` and `phone`. Fields that the contact already has are kept.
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
    /// The name or address of a `third_party` author.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sender: Option<String>,
    /// Whether it is an internal note. The customer cannot write one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub note: bool,
    /// When it was written, in milliseconds since the Unix epoch.
    pub at_ms: Millis,
    /// The content. Text of more than 32 KiB becomes several messages. It can be empty if there are `files`.
    pub text: String,
    /// The media type of `text`. Defaults to `text/plain`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub media_type: Option<String>,
    /// The attachments, as `POST /v1/admin/tenants/{tenant}/import/files` returned them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub files: Vec<FileId>,
    /// The `Message-ID` of an email, with angle brackets. A reply to it continues an open conversation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub email_message_id: Option<String>,
}

impl ImportMessage {
    /// Returns whether only staff can see the message and its files.
    pub fn is_private(&self) -> bool {
        self.note || self.author == ImportAuthor::ThirdParty
    }
}

/// A stored attachment of a conversation that is about to be imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ImportedFile {
    /// The ID to list in the message's `files`.
    pub file: FileId,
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
    /// Another person, such as one in Cc. Only staff see their messages.
    ThirdParty,
}

/// What became of a line of an import request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ImportStatus {
    /// The record was stored, or would be in a dry run.
    Imported,
    /// An existing contact or company got the fields and addresses that it lacked.
    Updated,
    /// The record exists. Nothing changed.
    Exists,
    /// The conversation was imported before with other messages or details. Nothing was stored.
    Changed,
    /// The record or its contact had been erased. Nothing was stored.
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
            Self::Updated => "updated",
            Self::Changed => "changed",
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
    /// A conversation's external ID. Absent if the line could not be parsed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_id: Option<String>,
    /// The conversation's ID. Present if the status is `imported`, `exists` or `changed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conversation: Option<ConversationId>,
    /// The ID of the contact or company that the line created or was matched with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub customer: Option<String>,
    /// The time of the last message that the earlier import had. Present if the status is `changed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub imported_until_ms: Option<Millis>,
    /// What was left out or adapted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// What is wrong with the line. Present if the status is `failed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl ImportResult {
    /// Creates a result without details.
    pub fn new(line: u64, status: ImportStatus) -> Self {
        Self {
            line,
            status,
            external_id: None,
            conversation: None,
            customer: None,
            imported_until_ms: None,
            warnings: Vec::new(),
            error: None,
        }
    }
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
