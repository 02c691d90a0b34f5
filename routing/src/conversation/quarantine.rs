//! The quarantine for inbound email that should not reach an agent unless staff release it.
//!
//! A quarantined email is a conversation that starts resolved. It is not routed, answered or counted in reports.
//! Reopening the conversation releases it, and marking it as spam dismisses it.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The reason why an email is in quarantine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum QuarantineReason {
    /// The mail server's spam filter flagged the email.
    Spam,
    /// The email cannot be parsed.
    Unparseable,
    /// The mailbox received an email that it had sent itself.
    Loop,
    /// The email is a bounce or a receipt for an unknown message.
    UnmatchedReport,
    /// A recipient reported an outbound email as spam.
    Complaint,
    /// The email is an out-of-office reply that belongs to no recent conversation.
    AutoReply,
    /// The sender has too many open conversations.
    Flood,
    /// The email exceeds the size limit, and remains in the IMAP mailbox.
    TooLarge,
    /// The sender is on the block list. The email remains in the IMAP mailbox.
    Blocked,
    /// The email cannot be imported for another reason, and remains in the IMAP mailbox.
    Rejected,
}

impl QuarantineReason {
    /// Returns the reason's name in the API and in metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Spam => "spam",
            Self::Unparseable => "unparseable",
            Self::Loop => "loop",
            Self::UnmatchedReport => "unmatched_report",
            Self::Complaint => "complaint",
            Self::AutoReply => "auto_reply",
            Self::Flood => "flood",
            Self::TooLarge => "too_large",
            Self::Blocked => "blocked",
            Self::Rejected => "rejected",
        }
    }
}
