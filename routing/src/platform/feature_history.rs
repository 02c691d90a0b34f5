//! The transcript entries and feed events that features define. The state checks their size and never parses them.

use serde::{Deserialize, Serialize};

use crate::ids::ConversationId;

/// Who can see a [`FeatureEntry`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Audience {
    /// Only staff, as with a note.
    Staff,
    /// Staff and the customer.
    Everyone,
}

/// A transcript entry that a feature defines. It is encrypted, redacted and erased like a note.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeatureEntry {
    /// The entry's `kind` in the API, such as `refund_issued`.
    pub kind: String,
    /// Who can see the entry.
    pub audience: Audience,
    /// The other fields as a JSON object, at most [`crate::limits::BODY_MAX_BYTES`] bytes.
    pub json: String,
}

/// An event in the tenant's feed that a feature defines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeatureEvent {
    /// The event's `type` in the API, such as `refund.issued`. It is stored unencrypted.
    pub kind: String,
    /// The conversation whose key encrypts `json`. An event without one cannot be erased before it expires.
    pub conversation: Option<ConversationId>,
    /// The event's `data` as JSON, at most [`crate::limits::BODY_MAX_BYTES`] bytes. A reader gets an empty string if the
    /// conversation has since been erased.
    pub json: String,
}
