//! The commands with which staff log, split and correct conversations. They need log version 2.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::conversation::channels::ChannelAddress;
use crate::conversation::email::Email;
use crate::helpdesk::Editor;
use crate::ids::{AgentId, Channel, ConversationId, CustomerId};
use crate::payload::{Body, Principal, Value};
use crate::settings::Classification;

/// The log version that introduced [`TicketCommand`].
pub const TICKETS_SINCE: u16 = 2;

/// A change that staff make without writing to the customer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TicketCommand {
    /// Starts a conversation that stays [internal](crate::conversation::channels::INTERNAL) until its next message.
    Open(Box<NewTicket>),
    /// Gives a conversation to another customer.
    ChangeCustomer(Box<CustomerChange>),
    /// Keeps an assigned chat with its assignee, like an email, until the customer writes again. It has no effect on
    /// other conversations.
    FollowUp {
        /// The conversation.
        conversation: ConversationId,
    },
}

/// A conversation that staff start without a message to the customer. Its queue may be closed or full.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NewTicket {
    /// The ID for the new conversation. It must not be in use.
    pub conversation: ConversationId,
    /// The channel on which replies will be sent.
    pub channel: Channel,
    /// The customer.
    pub customer: CustomerId,
    /// The account and address that replies will be sent to, or `None` for web chat.
    pub to: Option<ChannelAddress>,
    /// The initial attributes, by name.
    pub attributes: BTreeMap<String, Value>,
    /// The names of the initial tags.
    pub tags: BTreeSet<String>,
    /// The priority and skills. The conversation enters the first of the queues.
    pub classification: Classification,
    /// The member of staff or API key that starts the conversation.
    pub by: Principal,
    /// The assignee. Without one, or if that is not a person, the conversation is routed.
    pub assignee: Option<AgentId>,
    /// What the transcript begins with.
    pub origin: TicketOrigin,
}

/// The first content of a [`NewTicket`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TicketOrigin {
    /// A note. No response is owed until the customer writes.
    Note(Body),
    /// A copy of what the customer sent in another conversation, to which a response is owed from now on. The
    /// customer of a chat can see the new conversation at once.
    Split {
        /// The conversation that has the original. Its erasure and its legal holds extend to the new one.
        source: ConversationId,
        /// The text, or `None` if the customer sent only files.
        message: Option<Body>,
        /// The headers, if the text is that of an email.
        email: Option<Box<Email>>,
    },
}

/// The correction of a conversation's customer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CustomerChange {
    /// The conversation, in any phase. It must not be merged into another, under a legal hold or a call in progress.
    pub conversation: ConversationId,
    /// Who makes the change.
    pub editor: Editor,
    /// The new customer.
    pub customer: CustomerId,
    /// The IDs that the conversation had before its current one. The state does not remember them.
    pub earlier: Vec<CustomerId>,
    /// The account and address that later replies are sent to, or `None` for web chat.
    pub to: Option<ChannelAddress>,
    /// The changes to the attributes that describe the customer. `None` removes one.
    pub attributes: BTreeMap<String, Option<Value>>,
}
