//! Legal holds, which protect a contact or a conversation from erasure, redaction and retention rules.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::ids::{ConversationId, CustomerId, Millis};
use crate::payload::Principal;

/// The contact or conversation on which a legal hold is placed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum HoldTarget {
    /// A contact, with all of its past and future conversations.
    Contact(CustomerId),
    /// One conversation.
    Conversation(ConversationId),
}

/// A legal hold and the data that it protects.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// Why the data must be kept, such as a case number.
    pub reason: String,
    /// The staff member or API key that placed the hold.
    pub by: Principal,
    /// The time at which the hold was placed, in Unix milliseconds.
    pub at_ms: Millis,
    /// The protected customer IDs. Their conversations are protected too, and are added to `conversations` when they
    /// are archived. It also has the [alias](super::appearances::hold_alias) of each of their verified addresses.
    pub customers: BTreeSet<CustomerId>,
    /// The protected conversations.
    pub conversations: BTreeSet<ConversationId>,
}
