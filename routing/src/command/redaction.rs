//! The arguments of the commands that redact or revise a transcript entry.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Author;
use crate::ids::{AgentId, ConversationId, Millis, Seq};
use crate::payload::{Body, Principal};
use crate::platform::feature_history::FeatureEntry;
use crate::platform::keys::Slot;

/// A request to replace a transcript entry and destroy the key of its current content.
///
/// The replicated state holds no transcripts, so the proposer supplies the whole replacement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Redaction {
    /// The conversation that contains the entry.
    pub conversation: ConversationId,
    /// The entry's sequence number.
    pub seq: Seq,
    /// The version that the proposer read, from `Tenant::entry_version`. The command is rejected if this is outdated,
    /// because it would restore text that another redaction or an edit removed.
    pub expected: Option<Slot>,
    /// The entry's unchanged link to the previous entry that the customer can see.
    pub prev_for_customer: Seq,
    /// The entry's unchanged timestamp, in Unix milliseconds.
    pub at_ms: Millis,
    /// The entry's type and author.
    pub kind: RedactedKind,
    /// The new content of the entry.
    pub body: Body,
    /// The new values of the text attributes that repeat the removed text.
    pub attributes: BTreeMap<String, String>,
    /// The staff member or API key that requests the redaction. A customer can request only a [`Revision`].
    pub by: Principal,
}

/// The type and author of the entry that replaces a redacted one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RedactedKind {
    /// A message by this author. A redacted file becomes a message too.
    Message(Author),
    /// A note by this agent or API key.
    Note(Principal),
    /// A whisper by this agent.
    Whisper(AgentId),
    /// The headers of an email. The redaction's `body` is not used.
    Email {
        /// The sequence number of the entry that holds the email's text.
        of: Seq,
        /// The remaining headers and files.
        email: Box<crate::conversation::email::Email>,
    },
    /// An event from a messaging service. The redaction's `body` is not used.
    ChannelEvent {
        /// What remains of the event.
        event: Box<crate::conversation::chat::ChannelEvent>,
        /// Whether to cancel the downloads of its files that have not finished.
        cancels_downloads: bool,
    },
    /// A delivery failure, whose reason becomes the text of the redaction's `body`.
    Undelivered {
        /// The sequence number of the message that was not delivered.
        of: Seq,
    },
    /// The announcement of an external participant, whose name becomes the text of the redaction's `body`. If the
    /// participant joined with this entry and still takes part, they are removed together with their address.
    ExternalParticipant {
        /// Whether the participant joined or left.
        joined: bool,
    },
    /// What remains of an entry that a feature defines. The redaction's `body` is not used.
    Feature(Box<FeatureEntry>),
}

/// A request to replace a message or note with its author's correction.
///
/// Everything that reads the entry gets the new text, as after a redaction. Nothing is lost, so a legal hold does not
/// prevent it, and no key is destroyed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revision {
    /// The new version. Its `attributes` are used only for a customer's message.
    pub replacement: Redaction,
    /// The entry that records the revision and holds the previous version.
    pub record: FeatureEntry,
    /// The agents to notify of a mention in the new version of a note.
    pub mentions: Vec<AgentId>,
}
