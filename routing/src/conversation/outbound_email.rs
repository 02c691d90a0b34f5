//! The limits, identifiers and layout of outbound email.

use serde::{Deserialize, Serialize};

use crate::ids::{ConversationId, Seq};

/// The maximum number of `To`, `Cc` and `Bcc` recipients together.
pub const RECIPIENTS_MAX: usize = 50;
/// The maximum number of files in one email.
pub const ATTACHMENTS_MAX: usize = 50;
/// The maximum number of messages that one email quotes.
pub const QUOTED_MAX: usize = 10;
/// The maximum length of a rendered signature, in bytes.
pub const SIGNATURE_MAX_BYTES: usize = 4 << 10;

/// What an outbound email contains besides its message. Quotes are references, so a redaction leaves no copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Composition {
    /// The messages to quote, newest first. An email with several unread chat replies has only the oldest of them here.
    pub quoted: Vec<Seq>,
    /// Whether the quoted message is forwarded, with its headers and HTML.
    pub is_forward: bool,
    /// Whether the author chose the recipients, as opposed to posting an ordinary message.
    pub is_composed: bool,
    /// The signature in Markdown. It may be empty.
    pub signature: String,
}

/// Returns the `Message-ID` of the entry `seq` when it is sent from the address `mailbox`, with angle brackets. `side`
/// is the first entry of its side conversation. A `salt` other than 0 distinguishes the ID from that of an entry with
/// the same `seq` that was lost in a restore or a site failover.
pub fn message_id(conversation: ConversationId, seq: Seq, side: Option<Seq>, salt: u64, mailbox: &str) -> String {
    let domain = mailbox.rsplit('@').next().unwrap_or_default();
    let side = side.map(|side| format!("-s{side}")).unwrap_or_default();
    let salt = if salt == 0 { String::new() } else { format!(".{salt:x}") };
    format!("<{seq}.{:032x}{side}{salt}@{domain}>", { conversation.0 })
}
