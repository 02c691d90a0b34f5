//! Events from messaging services, and the files that are downloaded for them.
//!
//! The state does not interpret what happened in a chat. It stores that as JSON, which the `protocol` crate defines.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::conversation::channels::{ChannelAddress, ProviderId};
use crate::ids::{Channel, ConversationId, CustomerId, FileId, Millis, Seq};
use crate::payload::{Author, Value};
use crate::settings::Classification;

/// The conversation attribute that holds the service's deadline for replying to the customer, in Unix milliseconds.
pub const REPLY_DEADLINE: &str = "answer_until_ms";

/// The name prefix of the conversation attributes that describe the ad or link from which the customer last came.
pub const REFERRAL_ATTRIBUTES: &str = "referral_";

/// The content of a transcript entry that records an event from a messaging service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelEvent {
    /// The message entry that the event describes, or `None` if the event stands alone.
    pub of: Option<Seq>,
    /// The entry that a quote, reaction, edit or deletion refers to, if it is in this conversation.
    pub target: Option<Seq>,
    /// The time that the service gives for the event, in Unix milliseconds.
    pub at_ms: Option<Millis>,
    /// What happened, as JSON of at most [`crate::limits::BODY_MAX_BYTES`] bytes.
    pub details: String,
    /// The IDs under which the event's media are stored once they are downloaded.
    pub files: Vec<FileId>,
}

/// What a messaging service reports with a message or another event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChatInput {
    /// The time that the service gives for the event, in Unix milliseconds.
    pub at_ms: Option<Millis>,
    /// The value that the service needs in a reply, such as a reply token.
    pub reply_context: Option<String>,
    /// The hash of the service's ID of the message that the event refers to.
    pub target: Option<ProviderId>,
    /// The JSON for [`ChannelEvent::details`]. `None` adds no entry, which is allowed only for a message without files.
    pub details: Option<String>,
    /// The IDs for the event's media, which are queued for download.
    pub files: Vec<FileId>,
}

/// A request to record an event that is not a customer's message. It never queues, reopens or wakes a conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordChatEvent {
    /// The customer's address and the channel account that received the event.
    pub from: ChannelAddress,
    /// The hash of the service's ID for the event, which is used to detect redeliveries.
    pub provider: ProviderId,
    /// The customer that the address belongs to.
    pub customer: CustomerId,
    /// The conversation that the proposer found. It may be evicted.
    pub conversation: Option<ConversationId>,
    /// The resolved conversation to create if there is none. The customer's next message reopens it.
    pub fallback: Option<ResolvedStart>,
    /// The effect of the event.
    pub kind: ChatEventKind,
    /// The attributes of a new conversation. An existing one gets only the [`REFERRAL_ATTRIBUTES`].
    pub attributes: BTreeMap<String, Value>,
    /// The event.
    pub input: ChatInput,
}

/// The parameters of a conversation that starts resolved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResolvedStart {
    /// The ID for the new conversation.
    pub conversation: ConversationId,
    /// The channel, such as `whatsapp`.
    pub channel: Channel,
    /// The queues, priority and skills that apply if the customer writes.
    pub classification: Classification,
}

/// The effect that a [`RecordChatEvent`] has, apart from its entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChatEventKind {
    /// The business wrote from outside kaiwa. This answers the customer's earlier messages, and belongs to the
    /// conversation that their next message would continue.
    Echo,
    /// The customer came from an ad or a link. It belongs to the conversation that their next message would continue.
    Referral,
    /// The customer has a new address, which replaces the reply address of [`RecordChatEvent::conversation`].
    AddressChange,
    /// The event has no other effect.
    Other,
}

/// A file that must still be downloaded from a messaging service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingDownload {
    /// The ID under which the file will be stored.
    pub file: FileId,
    /// The [`ChannelEvent`] entry that lists the file.
    pub event: Seq,
    /// The channel account that received the event.
    pub account: Arc<str>,
    /// The author of the file's entry. The file of an echo has [`Author::System`], and only staff see it.
    pub author: Author,
    /// The time after which no more attempts are made, in Unix milliseconds.
    pub deadline_ms: Millis,
}

/// The customer's latest message on a messaging service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastMessage {
    /// The address that it came from, and the channel account that received it.
    pub from: ChannelAddress,
    /// The time at which the customer sent it, in Unix milliseconds.
    pub at_ms: Millis,
    /// Its [`ChatInput::reply_context`], which is valid only for a reply to `from`.
    pub reply_context: Option<String>,
}

/// What decides whether an event from a messaging service belongs to a conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChatSummary {
    /// The conversation.
    pub conversation: ConversationId,
    /// Its customer.
    pub customer: CustomerId,
    /// The address at which the customer receives replies.
    pub reach: Option<ChannelAddress>,
    /// Whether the conversation is unresolved.
    pub is_open: bool,
    /// Whether a message is waiting for the service to accept it.
    pub is_sending: bool,
    /// The entry with the service's ID that was asked for, if the conversation has it.
    pub target: Option<Seq>,
    /// The customer's latest message, if it came from a messaging service.
    pub last_message: Option<LastMessage>,
}
