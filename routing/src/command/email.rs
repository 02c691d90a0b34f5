//! The commands that send email.

use serde::{Deserialize, Serialize};

use super::Author;
use crate::conversation::email::Email;
use crate::conversation::files::FileHead;
use crate::ids::{ConversationId, Seq};
use crate::payload::Body;

/// An email that staff composed. Its text becomes a message, or a note if it belongs to a side conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SendEmail {
    /// The open conversation.
    pub conversation: ConversationId,
    /// The member of staff or the API key that sends the email.
    pub author: Author,
    /// The text, without the signature and the quoted history.
    pub body: Body,
    /// The headers and attachments. The state sets the message ID and the date.
    pub email: Email,
    /// Whether the email starts a side conversation, in which case the state sets `email.side`.
    pub starts_side: bool,
    /// The attachments that have no transcript entry yet.
    pub staged: Vec<FileHead>,
}

/// The email in which an ordinary message is about to be sent. Recording it first fixes its recipients and files for
/// all attempts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordEmail {
    /// The conversation, which may be closed.
    pub conversation: ConversationId,
    /// The message or file entry that is sent as this email.
    pub of: Seq,
    /// The headers and attachments. The state sets the message ID and the date.
    pub email: Email,
    /// Earlier file entries that are attached to this email, and therefore leave the outbox.
    pub includes: Vec<Seq>,
}
