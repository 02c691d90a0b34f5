//! Recognizes reports about an email that was sent earlier: bounces, delay warnings, receipts and complaints.
//!
//! Standard reports are read from their fields. All others need evidence both that a mail server wrote them and that
//! they are about a delivery, because customers also write that something "could not be delivered".

mod fields;
mod notice;
#[cfg(test)]
mod tests;

use self::notice::Notice;
use crate::automatic::Automatic;
use crate::phrases::{keyword, single_line, truncate};
use crate::{Message, automatic, sender, subject};

/// The maximum length of [`Report::reason`].
pub const REASON_MAX_BYTES: usize = 1000;
/// How much of each part is examined.
const PART_MAX_BYTES: usize = 64 << 10;

/// How an email was delivered.
#[derive(Clone, Copy, Debug, Default)]
pub struct Envelope<'a> {
    /// The envelope sender. Empty for the null sender, and `None` if it is unknown, as with IMAP.
    pub sender: Option<&'a str>,
    /// Whether the recipient is the tagged envelope sender of an earlier email.
    pub to_bounce_address: bool,
}

/// What happened to the original email, from the most to the least important.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ReportKind {
    /// Delivery failed for good, or a filter rejected the email.
    Failed,
    /// The recipient or their provider reported the email (RFC 5965).
    Complaint,
    /// The server is still trying to deliver the email.
    Delayed,
    /// The email was delivered or relayed, but not necessarily read.
    Delivered,
    /// The email was displayed (RFC 8098).
    Read,
}

/// A report about an earlier email. Anyone can write one, so it must be matched to an email that was really sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// What happened. If that differs between recipients, this is the most important outcome.
    pub kind: ReportKind,
    /// The lowercase addresses with that outcome, as far as the report names them.
    pub recipients: Vec<String>,
    /// The server's explanation, on one line. Never empty.
    pub reason: String,
    /// The message ID of the original email, with angle brackets.
    pub original_message_id: Option<String>,
}

/// Returns the report that an email contains. An out-of-office reply and a bounce that a person forwards are not
/// reports.
pub fn detect(message: &Message, envelope: Envelope<'_>) -> Option<Report> {
    let origin = Origin::of(message, envelope)?;
    let notice = Notice::new(message);
    let mut outcome = match fields::outcome(message, notice.text) {
        Some(outcome) => outcome,
        None => fields::Outcome {
            kind: unstructured_kind(message, &notice, origin, envelope)?,
            recipients: Vec::new(),
            reason: String::new(),
        },
    };
    if outcome.recipients.is_empty() {
        outcome.recipients = notice.recipients(message);
    }
    outcome.recipients.sort();
    outcome.recipients.dedup();
    let reasons = [
        &outcome.reason,
        notice.reason(),
        &message.subject,
        "The mail server gave no reason.",
    ];
    let reason = reasons.into_iter().map(single_line).find(|reason| !reason.is_empty())?;
    Some(Report {
        kind: outcome.kind,
        recipients: outcome.recipients,
        reason: truncate(&reason, REASON_MAX_BYTES).to_owned(),
        original_message_id: fields::original_message_id(message)
            .or_else(|| message.in_reply_to.first().or(message.references.last()).cloned()),
    })
}

/// Who wrote an email that may be a report.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    MailServer,
    /// A mail server, an autoresponder or an administrator.
    Unclear,
    /// Apparently a person. Only the recipient address suggests a report.
    Person,
}

impl Origin {
    /// Returns `None` if nothing suggests that the email is a report.
    fn of(message: &Message, envelope: Envelope<'_>) -> Option<Self> {
        let from = message.from.as_ref();
        let address = from.map_or("", |from| &from.address);
        // `MAILER-DAEMON <>` is not a mailbox.
        let name = from
            .map_or(message.header("from"), |from| from.name.as_deref())
            .unwrap_or_default();
        let is_null = sender::is_null(message, envelope.sender);
        let is_returned = is_null || envelope.to_bounce_address;
        let is_postmaster =
            sender::is_postmaster(address) || sender::is_postmaster(name) || (is_null && !address.contains('@'));
        if sender::is_daemon(address)
            || sender::is_daemon(name)
            || (is_postmaster && is_returned)
            || message.header("x-failed-recipients").is_some()
        {
            return Some(Self::MailServer);
        }
        let is_report = message
            .header("content-type")
            .is_some_and(|value| keyword(value) == "multipart/report");
        if is_report || is_null {
            return Some(Self::Unclear);
        }
        if subject::is_forward(&message.subject) || !(is_postmaster || is_returned) {
            return None;
        }
        let is_automatic = matches!(
            automatic::detect(message, envelope.sender),
            Some(Automatic::Reply | Automatic::Generated)
        );
        let is_impersonal = is_automatic || is_postmaster || sender::is_no_reply(address);
        Some(if is_impersonal { Self::Unclear } else { Self::Person })
    }
}

/// Classifies an email that has no machine-readable status.
fn unstructured_kind(
    message: &Message,
    notice: &Notice<'_>,
    origin: Origin,
    envelope: Envelope<'_>,
) -> Option<ReportKind> {
    if automatic::has_reply_label(&message.subject) {
        return None;
    }
    let returns_original = fields::original_message_id(message).is_some() || notice.quotes_headers;
    let signs = [
        notice.has_report_subject(),
        notice.has_report_wording(),
        notice.has_status_code(),
        returns_original,
        message.header("x-failed-recipients").is_some(),
    ];
    let required = match origin {
        // This holds in any language: a mail server has no other reason to write to the envelope sender.
        Origin::MailServer if envelope.to_bounce_address => 0,
        Origin::MailServer => 1,
        // A report is not kept, so words that a customer could have written are not enough.
        Origin::Person if !returns_original => return None,
        // A reply can quote a message about a failed delivery, and "550 Main Street" looks like a status code.
        Origin::Unclear | Origin::Person if subject::is_reply(&message.subject) => 3,
        Origin::Unclear | Origin::Person => 2,
    };
    (signs.into_iter().filter(|sign| *sign).count() >= required).then(|| notice.kind())
}
