//! Records: versioned key-value data of features, such as schedules and quality reviews.
//!
//! The state holds each record's key and version. Its value is opaque and lives in the row store, in parts that are
//! never overwritten. Values that do not fit into one command are staged by earlier ones, so a write of any size is
//! atomic and other commands run between its parts.
//!
//! A collection whose name starts with [`CONVERSATION_COLLECTIONS`] has at most one record per conversation in memory.
//! The state deletes that record when the conversation leaves, so a feature cannot leak it.

use serde::{Deserialize, Serialize};

use crate::conversation::files::Blob;
use crate::ids::{ConversationId, CustomerId, Millis};
use crate::payload::Principal;
use crate::platform::contacts::Feedback;

/// The maximum length of a record's key, in bytes.
pub const KEY_MAX_BYTES: usize = 160;
/// The maximum number of records of a tenant, including staged values.
pub const RECORDS_MAX: usize = 1_000_000;
/// The maximum total size of a tenant's stored and staged values, in bytes.
pub const TOTAL_MAX_BYTES: u64 = 4 << 30;
/// The time after which a later write discards a staged value that was never committed, in milliseconds.
pub const STAGED_LIFETIME_MS: Millis = 600_000;

/// The name prefix of the collections whose records belong to a conversation in memory. They need log version 2.
pub const CONVERSATION_COLLECTIONS: &str = "conversation/";
/// The collection of agents' follows and stars, by `AGENT/MARK/CONVERSATION`. An agent's views depend on it.
pub const MARKS_COLLECTION: &str = "notifications.marks";
/// The collection of finished SAML sign-ins, which detects replays. Nobody could sign in with SAML without it.
pub const SAML_ATTEMPTS_COLLECTION: &str = "sso.saml_attempts";
/// The log version from which the limits do not refuse the records for which [`RecordId::is_essential`] holds.
pub(crate) const ESSENTIAL_RECORDS_SINCE: u16 = 2;

/// Identifies a record within a tenant. It is stored unencrypted.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RecordId {
    /// The name of the collection, such as `workforce.jobs`.
    pub collection: String,
    /// The key within the collection.
    pub key: String,
}

impl RecordId {
    /// Returns the ID of a conversation's record. `collection` must start with [`CONVERSATION_COLLECTIONS`].
    pub fn of_conversation(collection: String, conversation: ConversationId) -> Self {
        let key = conversation.to_string();
        Self { collection, key }
    }

    /// Returns whether signing in or the retention policy needs to write this record. People need both to free space,
    /// so neither a full record store nor a nearly full disk refuses it. These records are few and small.
    pub fn is_essential(&self) -> bool {
        self.collection == SAML_ATTEMPTS_COLLECTION || self.collection.starts_with("retention.")
    }

    pub(crate) fn is_of_conversation(&self) -> bool {
        self.collection.starts_with(CONVERSATION_COLLECTIONS)
    }
}

/// A reference to a value in the row store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordValue {
    /// A random number that the writer chooses and never uses again.
    pub id: u128,
    /// The size of the value. [`crate::conversation::files::parts`] gives the offsets of its parts.
    pub bytes: u64,
    /// The conversation whose key encrypts the value. Erasing that conversation deletes the record.
    pub conversation: Option<ConversationId>,
}

/// The current version of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordHead {
    /// The number of the tenant's write that stored the value, starting at 1.
    pub version: u64,
    /// Where to find the value.
    pub value: RecordValue,
}

/// One part of a value. Each but the last has [`crate::limits::FILE_PART_MAX_BYTES`] bytes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordPart {
    /// The value that the part belongs to.
    pub value: RecordValue,
    /// The position of the part in the value, in bytes. Parts must arrive in order.
    pub offset: u64,
    /// The bytes of the part.
    pub content: Blob,
}

/// A precondition of a [`RecordWrite`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordCondition {
    /// The record has this version. 0 means that it does not exist.
    Version(RecordId, u64),
    /// The last write to the collection had this version. 0 means that there was none.
    Revision(String, u64),
}

/// An atomic write. Without `changes`, it only stages parts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordWrite {
    /// The parts to stage before the changes are made.
    pub parts: Vec<RecordPart>,
    /// The write is rejected with `stale_version` unless all of these hold.
    pub conditions: Vec<RecordCondition>,
    /// Each record with the ID of a completely staged value, or with `None` to delete it.
    pub changes: Vec<(RecordId, Option<u128>)>,
    /// Feedback to record with the changes, each with its conversation's customer and its author.
    pub feedback: Vec<(CustomerId, Feedback, Principal)>,
}

/// A change to a tenant's records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordEvent {
    /// The part must be added to the row store.
    Staged(RecordPart),
    /// The value's parts must be removed from the row store.
    Released(RecordValue),
    /// Records were stored or deleted.
    Committed,
}

/// A range of keys within a collection, and the order in which to list them. Keys are compared byte by byte.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyRange {
    pub(crate) from: String,
    pub(crate) until: String,
    pub(crate) is_reversed: bool,
}

impl KeyRange {
    /// Returns the range of all keys.
    pub fn all() -> Self {
        Self::prefix("")
    }

    /// Returns the range that holds only `key`.
    pub fn only(key: &str) -> Self {
        Self::between(key, format!("{key}\0"))
    }

    /// Returns the range of the keys that start with `prefix`.
    pub fn prefix(prefix: impl Into<String>) -> Self {
        let prefix = prefix.into();
        // No key contains this character.
        let until = format!("{prefix}{}", char::MAX);
        Self::between(prefix, until)
    }

    /// Returns the range `[from, until)`.
    pub fn between(from: impl Into<String>, until: impl Into<String>) -> Self {
        Self {
            from: from.into(),
            until: until.into(),
            is_reversed: false,
        }
    }

    /// Returns the same range in descending order.
    #[must_use]
    pub fn reversed(mut self) -> Self {
        self.is_reversed = true;
        self
    }

    /// Returns the part of the range that is listed after `key`.
    #[must_use]
    pub fn after(mut self, key: impl Into<String>) -> Self {
        let key: String = key.into();
        match self.is_reversed {
            true => self.until = self.until.min(key),
            false => self.from = self.from.max(format!("{key}\0")),
        }
        self
    }
}
