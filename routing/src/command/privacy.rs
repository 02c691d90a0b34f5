//! The commands of the background work on which erasure and legal holds depend.

use serde::{Deserialize, Serialize};

use crate::ids::{ConversationId, CustomerId};
use crate::payload::Principal;
use crate::platform::appearances::Appearance;

/// A step of that work. Each list has at most [`crate::limits::ERASE_BATCH_MAX`] items.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PrivacyCommand {
    /// Adds conversations from before log version 2 to the indexes. It can be repeated.
    Index {
        /// Each source with a conversation that derives from it.
        derived: Vec<(ConversationId, ConversationId)>,
        /// The addresses that appear in conversations.
        addresses: Vec<(ConversationId, Appearance, String)>,
    },
    /// Adds data to the legal hold on a contact, unless that has been released.
    ExtendHold {
        /// The customer ID on which the hold was placed.
        contact: CustomerId,
        /// The customer IDs to protect.
        customers: Vec<CustomerId>,
        /// The conversations to protect.
        conversations: Vec<ConversationId>,
    },
    /// Erases contacts, but none of their conversations. A restore knows exactly which of those were erased, and others
    /// may have belonged to a different contact by then.
    EraseContacts {
        /// The customer IDs to erase.
        customers: Vec<CustomerId>,
        /// For contacts that have expired, the revision of [`crate::platform::contacts::EXPIRING_COLLECTION`] after
        /// they were marked in it. The command is then rejected if one has been active since.
        marked_at: Option<u64>,
        /// The author for the audit log.
        by: Principal,
    },
}
