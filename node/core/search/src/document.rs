//! What is written to the index.

use routing::event::Phase;
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, Millis, QueueId};
use routing::platform::keys::{CustomerNumber, RuleNumber};
use serde::{Deserialize, Serialize};

/// Everything by which a conversation can be found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConversationDocument {
    /// The conversation's ID.
    pub id: ConversationId,
    /// The stage of the conversation's lifecycle.
    pub status: Phase,
    /// The current assignee, or the last one if the conversation is closed.
    pub assignee: Option<AgentId>,
    /// The agents who are involved, such as participants and mentioned agents.
    pub involved: Vec<AgentId>,
    /// The current or last queue.
    pub queue: Option<QueueId>,
    /// The channel.
    pub channel: Channel,
    /// The customer.
    pub customer: CustomerId,
    /// The tags.
    pub tags: Vec<String>,
    /// The custom fields, as (name, value). A name can occur several times. Values are matched exactly.
    pub fields: Vec<(String, String)>,
    /// Other built-in properties, such as the disposition, as (name, value). Values are matched exactly.
    pub properties: Vec<(String, String)>,
    /// The priority, from 0 (lowest) to 9 (highest).
    pub priority: u8,
    /// When the conversation started.
    pub started_at_ms: Millis,
    /// When the conversation last changed.
    pub updated_at_ms: Millis,
    /// When the conversation was closed, or `None` while it is open.
    pub closed_at_ms: Option<Millis>,
    /// The nearest SLA deadline, if a clock is running.
    pub sla_due_ms: Option<Millis>,
    /// Searchable text that ranks higher than `text`, such as the subject.
    pub title: Vec<String>,
    /// The searchable text, with one item per message. A phrase never spans two items.
    pub text: Vec<String>,
    /// What [`crate::SearchIndex::scan_facts`] returns: at most 24,000 bytes in a format that the writer chooses, or none
    /// to leave the conversation out. Common prefixes are stored once.
    pub facts: Vec<u8>,
}

impl ConversationDocument {
    /// Returns the document of a waiting conversation that has no other data.
    pub fn new(id: ConversationId, channel: Channel, customer: CustomerId) -> Self {
        Self {
            id,
            status: Phase::Waiting,
            assignee: None,
            involved: Vec::new(),
            queue: None,
            channel,
            customer,
            tags: Vec::new(),
            fields: Vec::new(),
            properties: Vec::new(),
            priority: 0,
            started_at_ms: 0,
            updated_at_ms: 0,
            closed_at_ms: None,
            sla_due_ms: None,
            title: Vec::new(),
            text: Vec::new(),
            facts: Vec::new(),
        }
    }
}

/// Everything by which a contact can be found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContactDocument {
    /// The key that identifies the document.
    pub key: CustomerNumber,
    /// The contact's primary ID, which searches return.
    pub customer: CustomerId,
    /// The IDs that were merged into the contact. [`crate::Filter::Customer`] matches them too.
    pub aliases: Vec<CustomerId>,
    /// The queues of the contact's conversations.
    pub queues: Vec<QueueId>,
    /// The agents who are involved in the contact's conversations.
    pub involved: Vec<AgentId>,
    /// The custom fields, as (name, value). A name can occur several times. Values are matched exactly.
    pub fields: Vec<(String, String)>,
    /// When the contact last changed.
    pub updated_at_ms: Millis,
    /// Searchable text that ranks higher than `text`, such as the name.
    pub title: Vec<String>,
    /// The searchable text, such as addresses and notes. A phrase never spans two items.
    pub text: Vec<String>,
}

impl ContactDocument {
    /// Returns the document of a contact that has no other data.
    pub fn new(key: CustomerNumber, customer: CustomerId) -> Self {
        Self {
            key,
            customer,
            aliases: Vec::new(),
            queues: Vec::new(),
            involved: Vec::new(),
            fields: Vec::new(),
            updated_at_ms: 0,
            title: Vec::new(),
            text: Vec::new(),
        }
    }
}

/// A change to a tenant's index. Every change is idempotent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Adds or replaces a conversation.
    Conversation(ConversationDocument),
    /// Adds or replaces a contact.
    Contact(ContactDocument),
    /// Deletes a conversation.
    DeleteConversation(ConversationId),
    /// Deletes a contact.
    DeleteContact(CustomerNumber),
    /// Deletes the conversations that a retention rule has expired.
    Expire {
        /// The retention rule in the conversations' IDs.
        rule: RuleNumber,
        /// The exclusive upper bound of the timestamp in the conversations' IDs.
        before_ms: Millis,
        /// The conversations to keep, such as those under a legal hold.
        except: Vec<ConversationId>,
    },
}

/// How far a tenant's index is up to date.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The position in the tenant's event feed.
    pub feed: u64,
    /// The work that is unfinished at that position, such as a rebuild, in a format that the writer chooses.
    pub rebuild: Option<String>,
}
