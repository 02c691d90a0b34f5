//! The command that stores contacts, and conversations with their original timestamps.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Author;
use crate::conversation::channels::ChannelAddress;
use crate::ids::{AgentId, Channel, ConversationId, CustomerId, FileId, Millis, QueueId, Seq};
use crate::payload::{Body, Principal, Value};
use crate::platform::contacts::ContactUpdate;

/// A batch of contacts and conversations. Only open conversations enter the state, and the rest goes straight to storage.
///
/// The state cannot see which conversations are stored, so the proposer checks that these are not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Import {
    /// The value of [`crate::state::Tenant::imports`] before that check. The batch is rejected if another one was applied
    /// since, because that one may have stored the same conversations.
    pub expected: u64,
    /// Who imports the conversations.
    pub by: Principal,
    /// The conversations. At most [`crate::limits::IMPORT_BATCH_MAX`].
    pub conversations: Vec<ImportedConversation>,
    /// The fields and addresses to add to contacts and companies that come without a conversation.
    pub contacts: Vec<(CustomerId, ContactUpdate)>,
}

/// An imported conversation, or a part of one that does not fit into a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportedConversation {
    /// The conversation's ID, which begins with its start time.
    pub id: ConversationId,
    /// The sequence number of the last entry in earlier parts, or 0.
    pub last_seq: Seq,
    /// The sequence number of the last entry in earlier parts that the customer can see, or 0.
    pub last_seq_for_customer: Seq,
    /// The entries that follow, each with its time.
    pub entries: Vec<(Millis, ImportedEntry)>,
    /// The rest of the conversation, which only its last part has. Until then, the conversation does not exist.
    pub summary: Option<ImportSummary>,
}

impl ImportedConversation {
    /// Returns when the conversation started, in Unix milliseconds.
    pub fn started_at_ms(&self) -> Millis {
        (self.id.0 >> 80) as Millis
    }
}

/// An entry of an imported transcript.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImportedEntry {
    /// A message that the customer could see.
    Message {
        /// Who wrote the message.
        author: Author,
        /// The content.
        body: Body,
    },
    /// An internal note.
    Note {
        /// Who wrote the note.
        by: Principal,
        /// The content.
        body: Body,
    },
    /// The conversation was assigned to this agent.
    Joined(AgentId),
    /// A file that was stored with [`crate::conversation::files::FileRole::Imported`].
    File {
        /// Who attached the file.
        author: Author,
        /// The file's ID.
        file: FileId,
        /// The file name.
        name: String,
        /// The media type of the content.
        media_type: String,
        /// The size, in bytes.
        bytes: u64,
        /// Whether only staff can see the file.
        private: bool,
    },
}

/// What is needed to continue an imported conversation that is not resolved.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenImport {
    /// Whether the conversation waits for its customer. It has no effect without an assignee.
    pub pending: bool,
    /// Whether the customer's last message is unanswered.
    pub awaiting_reply: bool,
    /// The `Message-ID`s of the latest emails, which the customer's next reply refers to. At most
    /// [`crate::limits::INBOUND_DEDUP_WINDOW`].
    pub email_message_ids: Vec<String>,
}

/// Everything about an imported conversation except its transcript.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportSummary {
    /// The customer.
    pub customer: CustomerId,
    /// The channel.
    pub channel: Channel,
    /// The queue, if any.
    pub queue: Option<QueueId>,
    /// The assignee, if the tenant has that agent.
    pub agent: Option<AgentId>,
    /// The priority, from 0 to 9.
    pub priority: u8,
    /// When the conversation was assigned, if it was.
    pub assigned_at_ms: Option<Millis>,
    /// When an agent first wrote to the customer, if one did.
    pub first_reply_at_ms: Option<Millis>,
    /// When the conversation was closed, or last changed if it is `open`.
    pub closed_at_ms: Millis,
    /// Whether the customer's issue was resolved.
    pub resolved: bool,
    /// The disposition code.
    pub disposition: Option<String>,
    /// The tags.
    pub tags: BTreeSet<String>,
    /// The attributes.
    pub attributes: BTreeMap<String, Value>,
    /// The customer's rating, from 1 to 5, and their comment.
    pub rating: Option<(u8, Option<String>)>,
    /// The fields and addresses to add to the customer's contact.
    pub contact: Vec<ContactUpdate>,
    /// Where future replies are sent, unless the customer reads them in the chat.
    pub reach: Option<ChannelAddress>,
    /// Present if the conversation is not resolved.
    pub open: Option<OpenImport>,
}
