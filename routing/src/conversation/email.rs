//! The headers and files of an email in a transcript.
//!
//! An email is a message entry with its text, followed by an email entry that only staff see. Everything that can be
//! large is a file: the HTML, the attachments and the original.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::conversation::files::clean_name;
use crate::conversation::quarantine::QuarantineReason;
use crate::conversation::verification::VerificationSource;
use crate::ids::{CustomerId, FileId, Millis, Seq};
use crate::limits::{ADDRESS_MAX_BYTES, MEDIA_TYPE_MAX_BYTES, NAME_MAX_BYTES};
use crate::rejection::Rejection;
use crate::util::binary_encoding::encoded_len;

/// The maximum length of a subject or a message ID, in bytes. It is the line limit of RFC 5322, section 2.1.1.
pub const HEADER_MAX_BYTES: usize = 998;
/// The maximum length of a display name, in bytes.
pub const DISPLAY_NAME_MAX_BYTES: usize = 256;
/// The room for all `Reply-To`, `To`, `Cc` and `Bcc` addresses, in bytes. It holds about 300 typical ones.
const RECIPIENTS_MAX_BYTES: usize = 16 << 10;
/// The room for `References`, in bytes.
const REFERENCES_MAX_BYTES: usize = 8 << 10;
/// The room for the list of attachments, in bytes. It holds about 500 typical ones.
const ATTACHMENTS_MAX_BYTES: usize = 32 << 10;

/// An email address with its display name (RFC 5322, section 3.4).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = EmailAddress)]
pub struct Mailbox {
    /// The display name. The sender chooses it, so it proves nothing.
    pub name: Option<String>,
    /// The address, such as `hana@example.org`.
    pub address: String,
}

/// The results that the mailbox's own mail server reported (RFC 8601), such as `pass` or `fail`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = EmailAuthentication)]
pub struct Authentication {
    /// The SPF result, if one was reported.
    pub spf: Option<String>,
    /// The DKIM result, if one was reported.
    pub dkim: Option<String>,
    /// The DMARC result, if one was reported.
    pub dmarc: Option<String>,
}

/// The person for whom a form, a mailing list or a member of staff sent an email. Their address is never verified.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OnBehalfOf {
    /// The person who needs the answer.
    pub requester: Mailbox,
    /// Where the email names them.
    pub reason: RequesterReason,
}

/// Why the requester of an email is not its sender.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RequesterReason {
    /// The `Reply-To` header names them, as a contact form does.
    ReplyTo,
    /// A mailing list or group replaced their address with its own.
    List,
    /// A member of staff forwarded their email.
    Forward,
}

/// A file that is attached to an email.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = EmailAttachment)]
pub struct Attachment {
    /// The file's ID. An inbound file can be downloaded once its `file` entry is in the transcript.
    pub file: FileId,
    /// The file name.
    pub name: String,
    /// The media type that the email declares.
    pub media_type: String,
    /// The size in bytes.
    pub bytes: u64,
    /// The `Content-ID` without angle brackets, to which `cid:` URLs refer (RFC 2392).
    pub content_id: Option<String>,
    /// Whether the email's HTML displays the file.
    pub inline: bool,
}

/// How many items of an email's lists did not fit into its entry. The original has all of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = EmailOmissions)]
pub struct Omitted {
    /// The number of addresses that are not listed.
    pub recipients: u32,
    /// The number of message IDs that are not listed.
    pub references: u32,
    /// The number of attachments that are not listed.
    pub attachments: u32,
}

/// The headers and files of an inbound or outbound email. After [`Email::fit`], it encodes to less than 64 KiB.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Email {
    /// The name of the channel account that received or sent the email.
    pub account: String,
    /// The `From` header.
    pub from: Mailbox,
    /// The `Reply-To` header.
    pub reply_to: Vec<Mailbox>,
    /// The `To` header.
    pub to: Vec<Mailbox>,
    /// The `Cc` header.
    pub cc: Vec<Mailbox>,
    /// The recipients that are hidden from the others.
    pub bcc: Vec<Mailbox>,
    /// The subject, including prefixes such as `Re:`. It may be empty.
    pub subject: String,
    /// The `Message-ID`, with angle brackets.
    pub message_id: Option<String>,
    /// The message IDs of the thread, oldest first, with angle brackets.
    pub references: Vec<String>,
    /// The `Date` header, in Unix milliseconds.
    pub date_ms: Option<Millis>,
    /// The SPF, DKIM and DMARC results.
    pub authentication: Authentication,
    /// The source of the `From` address, which determines whether it is verified.
    pub source: VerificationSource,
    /// The requester, if that is not the sender.
    pub on_behalf_of: Option<OnBehalfOf>,
    /// Why the email is considered automatic, such as `auto-reply`.
    pub automatic: Option<String>,
    /// Whether the message entry holds only the beginning of the text. `content` has all of it.
    pub truncated: bool,
    /// The file with the complete text and the sanitized HTML as JSON. It has no transcript entry.
    pub content: Option<FileId>,
    /// The file with the email as it was received.
    pub original: Option<FileId>,
    /// The attachments, including inline images.
    pub attachments: Vec<Attachment>,
    /// The first entry of the side conversation that the email belongs to.
    pub side: Option<Seq>,
    /// The signature and quotes of an outbound email. `None` for an inbound one.
    pub composition: Option<crate::conversation::outbound_email::Composition>,
    /// What [`Email::fit`] removed from the lists.
    pub omitted: Omitted,
}

impl Email {
    /// Bounds the email so that it fits into a command. A shortened text ends with `…`, and `omitted` counts the items
    /// that were removed from lists. Calling it again changes nothing.
    #[must_use]
    pub fn fit(mut self) -> Self {
        for mailbox in self.mailboxes_mut() {
            shorten(&mut mailbox.address, ADDRESS_MAX_BYTES);
            if let Some(name) = &mut mailbox.name {
                shorten(name, DISPLAY_NAME_MAX_BYTES);
            }
        }
        let ids = self.message_id.iter_mut().chain(&mut self.references);
        for header in ids.chain([&mut self.subject]) {
            shorten(header, HEADER_MAX_BYTES);
        }
        let Authentication { spf, dkim, dmarc } = &mut self.authentication;
        let labels = [spf, dkim, dmarc, &mut self.automatic].into_iter().flatten();
        for label in labels.chain([&mut self.account]) {
            shorten(label, NAME_MAX_BYTES);
        }
        for attachment in &mut self.attachments {
            attachment.name = clean_name(&attachment.name);
            shorten(&mut attachment.media_type, MEDIA_TYPE_MAX_BYTES);
            if let Some(id) = &mut attachment.content_id {
                shorten(id, HEADER_MAX_BYTES);
            }
        }

        let (omitted, mut room) = (&mut self.omitted, RECIPIENTS_MAX_BYTES);
        for list in [&mut self.reply_to, &mut self.to, &mut self.cc, &mut self.bcc] {
            room = keep_within(list, room, &mut omitted.recipients);
        }
        keep_within(&mut self.attachments, ATTACHMENTS_MAX_BYTES, &mut omitted.attachments);
        // Threading needs the first and the latest IDs (RFC 5537, section 3.4.4).
        if !self.references.is_empty() {
            self.references[1..].reverse();
            keep_within(&mut self.references, REFERENCES_MAX_BYTES, &mut omitted.references);
            self.references[1..].reverse();
        }
        self
    }

    /// Checks that the email is within the bounds of [`Email::fit`].
    ///
    /// # Errors
    ///
    /// Returns [`Rejection::Invalid`] if it is not.
    pub fn validate(&self) -> Result<(), Rejection> {
        if self.clone().fit() == *self {
            return Ok(());
        }
        Err(Rejection::Invalid {
            what: "email".to_owned(),
            why: "a header, the list of recipients or the list of attachments is too long".to_owned(),
        })
    }

    /// Returns the requester's address, if the requester is not the sender.
    pub fn requester_address(&self) -> Option<&str> {
        self.on_behalf_of.as_ref().map(|other| other.requester.address.as_str())
    }

    /// Returns the sender, the requester and all recipients, including `Bcc`.
    pub fn mailboxes(&self) -> impl Iterator<Item = &Mailbox> {
        let requester = self.on_behalf_of.as_ref().map(|other| &other.requester);
        let lists = [&self.reply_to, &self.to, &self.cc, &self.bcc];
        std::iter::once(&self.from)
            .chain(requester)
            .chain(lists.into_iter().flatten())
    }

    fn mailboxes_mut(&mut self) -> impl Iterator<Item = &mut Mailbox> {
        let requester = self.on_behalf_of.as_mut().map(|other| &mut other.requester);
        let lists = [&mut self.reply_to, &mut self.to, &mut self.cc, &mut self.bcc];
        std::iter::once(&mut self.from)
            .chain(requester)
            .chain(lists.into_iter().flatten())
    }

    /// Applies `edit` to the subject, the display names and the file names, and bounds the result.
    pub fn edit_text(&mut self, mut edit: impl FnMut(&mut String)) {
        edit(&mut self.subject);
        for name in self.mailboxes_mut().filter_map(|mailbox| mailbox.name.as_mut()) {
            edit(name);
        }
        for attachment in &mut self.attachments {
            edit(&mut attachment.name);
        }
        *self = std::mem::take(self).fit();
    }

    /// Returns the size of the email in a command, in bytes.
    pub fn encoded_len(&self) -> usize {
        encoded_len(self)
    }
}

/// An inbound email, with what is known about its sender. Unlike on other channels, no provider vouches for them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SenderClaim {
    /// The email's headers and files.
    pub email: Email,
    /// The contact that has the sender's address as a verified address, whether or not this message is really theirs.
    pub owner: Option<CustomerId>,
    /// Whether the address may send for many people, as that of a web form does.
    pub is_shared: bool,
    /// The reason to quarantine the email. Spam and out-of-office replies still join a thread that they refer to.
    pub quarantine: Option<QuarantineReason>,
}

fn shorten(text: &mut String, max_bytes: usize) {
    if text.len() > max_bytes {
        text.truncate(text.floor_char_boundary(max_bytes - '…'.len_utf8()));
        text.push('…');
    }
}

/// Keeps the first items that fit into `room` bytes, and counts the others in `omitted`. Returns the remaining room.
fn keep_within<T: Serialize>(items: &mut Vec<T>, mut room: usize, omitted: &mut u32) -> usize {
    let mut kept = 0;
    while let Some(rest) = items.get(kept).and_then(|item| room.checked_sub(encoded_len(item))) {
        (room, kept) = (rest, kept + 1);
    }
    *omitted = omitted.saturating_add(u32::try_from(items.len() - kept).unwrap_or(u32::MAX));
    items.truncate(kept);
    room
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oversized_email_is_bounded_visibly() {
        let long = "届".repeat(1_000);
        let mailbox = Mailbox {
            name: Some(long.clone()),
            address: long.clone(),
        };
        let attachment = Attachment {
            file: FileId(u128::MAX),
            name: format!("{long}.pdf"),
            media_type: long.clone(),
            bytes: u64::MAX,
            content_id: Some(long.clone()),
            inline: false,
        };
        let email = Email {
            from: mailbox.clone(),
            to: vec![mailbox.clone(); 100],
            bcc: vec![mailbox; 100],
            subject: long.clone(),
            message_id: Some(long),
            references: (0..1_000).map(|number| format!("<{number}@example.org>")).collect(),
            attachments: vec![attachment; 100],
            ..Email::default()
        };
        assert!(email.validate().is_err());

        let email = email.fit();
        assert_eq!(email.validate(), Ok(()));
        assert!(email.encoded_len() < 64 << 10);
        assert!(email.subject.ends_with('…') && email.attachments[0].name.ends_with("….pdf"));
        assert_eq!(
            email.to.len() + email.bcc.len() + email.omitted.recipients as usize,
            200
        );
        assert_eq!(email.attachments.len() + email.omitted.attachments as usize, 100);
        let second = format!("<{}@example.org>", email.omitted.references + 1);
        assert_eq!(email.references[..2], ["<0@example.org>", second.as_str()]);
        assert_eq!(email.references.last().unwrap(), "<999@example.org>");
    }
}
