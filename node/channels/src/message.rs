//! Inbound and outbound message types, and the conversion of outbound content into a form that a channel supports.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use protocol::attribute::Attributes;
use routing::channels::{ChannelAddress, provider_id};
use routing::email::SenderClaim;
use routing::features::PushSubscription;
use routing::ids::{ConversationId, FileId, Seq};
use routing::verification::VerificationSource;
use text::sms;

use crate::RichContent;

/// The failure reason used when a channel can send none of a message's content, such as a sticker meant for another
/// provider.
const NO_CONTENT: &str = "the message has no content that this channel supports";
/// The maximum length in characters of text that accompanies a location or a sticker. This is LINE's limit.
const CAPTION_CHARS: usize = 100;

/// A message from a customer.
#[derive(Clone, Debug, Default)]
pub struct InboundMessage {
    /// The provider's message ID, which is used to drop redeliveries.
    pub id: String,
    /// The sender's address, to which replies are sent.
    pub from: String,
    /// The headers of an email, and what is known about its sender. `None` if the provider vouches for `from`.
    pub claim: Option<Box<SenderClaim>>,
    /// The body of the message, as plain text.
    pub text: String,
    /// The sender's display name.
    pub name: Option<String>,
    /// The conversation that the message replies to, if the message identifies one.
    pub thread: Option<ConversationId>,
    /// Whether the message continues the sender's latest conversation, even one that was closed recently.
    pub continues_latest: bool,
    /// Conversation attributes, which routing rules can read.
    pub attributes: Attributes,
    /// Attachments, as file name and content.
    pub files: Vec<(String, Bytes)>,
}

impl InboundMessage {
    /// Returns what vouches for the sender's address.
    pub(crate) fn source(&self) -> VerificationSource {
        self.claim
            .as_ref()
            .map_or(VerificationSource::Provider, |claim| claim.email.source)
    }

    /// Returns the address that needs the answer, if it is not the sender's. It is never verified.
    pub(crate) fn requester(&self) -> Option<&str> {
        self.claim.as_ref()?.email.requester_address()
    }
}

/// An outbound message to one recipient on a channel.
#[derive(Clone, Debug)]
pub struct OutboundMessage {
    /// The conversation that the message belongs to.
    pub conversation: ConversationId,
    /// The sequence number of the message in the conversation.
    pub seq: Seq,
    /// The sending channel account and the recipient's address.
    pub to: ChannelAddress,
    /// The body of the message, as plain text. It may be empty if there is other content.
    pub text: String,
    /// The same body as an HTML fragment, if the message is formatted.
    pub html: Option<String>,
    /// The labels of the quick replies to offer the recipient.
    pub choices: Vec<String>,
    /// The location or sticker to send, if any.
    pub extras: RichContent,
    /// The attachment to send, if any.
    pub file: Option<OutboundFile>,
    /// Whether a bot or the system wrote the message.
    pub is_automatic: bool,
    /// Whether this is the first message of the conversation, so that the customer has not written yet.
    pub is_unsolicited: bool,
    /// The recipient's name if the recipient is an external participant (a third party in the conversation). `None` for
    /// the customer.
    pub external: Option<String>,
    /// The conversation's text attributes, such as `subject`. They are filled in just before sending.
    pub attributes: BTreeMap<String, String>,
    /// The customer's Web Push subscription. It is filled in just before sending.
    pub push_subscription: Option<PushSubscription>,
    /// The position of this message in the sequence, if a long text was split into several messages.
    pub part: MessagePart,
    /// The complete email if the account is a mailbox. It is filled in just before sending.
    pub email: Option<Arc<OutboundEmail>>,
}

/// An email that is ready to be encoded.
#[derive(Debug)]
pub struct OutboundEmail {
    /// The sender, recipients, subject, references and list of attachments.
    pub headers: routing::email::Email,
    /// The body as plain text, including the signature and quotes.
    pub text: String,
    /// The same body as an HTML document.
    pub html: String,
    /// The bytes of each of `headers.attachments`, in the same order.
    pub contents: Vec<Vec<u8>>,
}

/// The position of an [`OutboundMessage`] in the sequence of messages that a long text was split into, such as 2 of 3.
#[derive(Clone, Debug)]
pub struct MessagePart {
    /// The number of this part, starting at 1.
    pub number: usize,
    /// The total number of parts in the message.
    pub count: usize,
    /// The SMS segment, including its header and encoding. `None` on other channels.
    pub sms: Option<sms::Part>,
}

impl MessagePart {
    /// The part number and count (1 of 1) of a message that is sent without splitting.
    pub const WHOLE: Self = Self {
        number: 1,
        count: 1,
        sms: None,
    };
}

/// The attachment of an [`OutboundMessage`].
#[derive(Clone, Debug)]
pub struct OutboundFile {
    /// The ID of the stored file.
    pub file: FileId,
    /// The file name to show to the recipient.
    pub name: String,
    /// The media type, such as `image/png`.
    pub media_type: String,
    /// A signed download URL that is valid for a week. It is empty unless the channel asks for [`FileDelivery::Url`].
    pub url: String,
    /// The file's bytes. They are empty unless the channel asks for [`FileDelivery::Content`].
    pub content: Bytes,
}

impl OutboundMessage {
    /// Returns a UUID that is the same for every retry, and differs between messages, parts and recipients.
    pub fn idempotency_key(&self) -> String {
        let recipient = self.external.as_ref().map_or(0, |_| provider_id("", &self.to.address));
        let position = (u128::from(self.seq) << 8) ^ self.part.number as u128 ^ (u128::from(recipient) << 40);
        uuid::Uuid::from_u128(self.conversation.0 ^ position).to_string()
    }

    /// Returns the provider's ID of the message's sticker, if any. Call [`Self::downgrade`] first, which removes the
    /// sticker IDs of other channels.
    pub fn sticker(&self) -> Option<&str> {
        self.extras.sticker.values().next().map(String::as_str)
    }

    /// Converts content that `support` does not allow into plain text, and removes stickers for channels other than
    /// `channel`.
    ///
    /// # Errors
    /// Returns the failure reason if nothing is left to send.
    pub fn downgrade(&mut self, support: &ContentSupport, channel: &str) -> Result<(), String> {
        // Locations and stickers cannot be combined with quick replies or long text.
        let is_brief = self.choices.is_empty() && self.text.chars().count() <= CAPTION_CHARS;
        let shows_sticker = support.stickers && is_brief && self.extras.place.is_none();
        self.extras.sticker.retain(|name, _| shows_sticker && name == channel);
        let has_text = !self.text.trim().is_empty() || !self.choices.is_empty();
        if !has_text && self.file.is_none() && self.extras == RichContent::default() {
            return Err(NO_CONTENT.to_owned());
        }
        let shows_location = support.locations && is_brief && self.extras.coordinates().is_some();
        if let Some(place) = self.extras.place.take_if(|_| !shows_location) {
            self.text = format!("{}\n{place}", self.text);
        }
        let is_too_long = |choice: &String| choice.chars().count() > support.choice_max_chars;
        if self.choices.len() > support.choices_max || self.choices.iter().any(is_too_long) {
            for choice in std::mem::take(&mut self.choices) {
                self.text = format!("{}\n– {choice}", self.text);
            }
        }
        if let Some(file) = self.file.take_if(|_| support.files == FileDelivery::LinkInText) {
            self.text = format!("{}{}\n{}", self.text, file.name, file.url);
        }
        Ok(())
    }

    /// Splits the message into SMS segments if `is_sms`, or else into parts of at most `max_chars` characters. The last
    /// part carries the quick replies.
    ///
    /// # Errors
    /// Returns the failure reason if the text needs more segments than a concatenated SMS allows.
    pub fn split(&self, max_chars: Option<usize>, is_sms: bool) -> Result<Vec<Self>, String> {
        let pieces: Vec<(String, Option<sms::Part>)> = if is_sms {
            let segments = sms::parts(&self.text, self.seq as u8).into_iter();
            segments.map(|segment| (segment.text.clone(), Some(segment))).collect()
        } else {
            let texts = split_text(&self.text, max_chars).into_iter();
            texts.map(|text| (text, None)).collect()
        };
        let count = pieces.len();
        if is_sms && count > sms::PARTS_MAX {
            return Err(format!("the message is too long: it needs {count} SMS segments"));
        }
        let parts = (1..).zip(pieces).map(|(number, (text, sms))| Self {
            text,
            choices: if number == count {
                self.choices.clone()
            } else {
                Vec::new()
            },
            part: MessagePart { number, count, sms },
            ..self.clone()
        });
        Ok(parts.collect())
    }
}

/// Splits `text` into parts of at most `max_chars` characters, between words where possible.
fn split_text(text: &str, max_chars: Option<usize>) -> Vec<String> {
    let Some(max_chars) = max_chars else {
        return vec![text.to_owned()];
    };
    let mut parts = Vec::new();
    let mut rest = text.trim();
    // A limit of zero would never advance.
    while let Some((end, _)) = rest.char_indices().nth(max_chars.max(1)) {
        let space = rest[..end].rfind(char::is_whitespace).filter(|at| *at > end / 2);
        let (part, more) = rest.split_at(space.unwrap_or(end));
        parts.push(part.trim_end().to_owned());
        rest = more.trim_start();
    }
    parts.push(rest.to_owned());
    parts
}

#[cfg(test)]
impl OutboundMessage {
    /// Returns a plain-text message for tests, with conversation ID 42 and sequence number 3.
    pub(super) fn example(to: &str, text: &str) -> Self {
        Self {
            conversation: ConversationId(42),
            seq: 3,
            to: ChannelAddress {
                account: "account".into(),
                address: to.into(),
            },
            text: text.to_owned(),
            html: None,
            choices: Vec::new(),
            extras: RichContent::default(),
            file: None,
            is_automatic: false,
            is_unsolicited: false,
            external: None,
            attributes: BTreeMap::new(),
            push_subscription: None,
            part: MessagePart::WHOLE,
            email: None,
        }
    }
}

/// The kinds of content that a channel can send, and their size limits. Unsupported content is converted to text before
/// sending.
#[derive(Clone, Copy, Debug, Default)]
pub struct ContentSupport {
    /// The maximum length of a message, in characters. Longer texts are split. `None` is unlimited.
    pub text_max_chars: Option<usize>,
    /// The maximum number of quick replies.
    pub choices_max: usize,
    /// The maximum length of a quick reply, in characters.
    pub choice_max_chars: usize,
    /// The form in which the driver receives attachments.
    pub files: FileDelivery,
    /// Whether the channel can show a location on a map.
    pub locations: bool,
    /// Whether the channel can send stickers.
    pub stickers: bool,
}

/// The form in which a channel driver receives the attachment of an outbound message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FileDelivery {
    /// The file's name and a download link are appended to the text.
    #[default]
    LinkInText,
    /// The driver receives a signed URL, from which the provider downloads the file.
    Url,
    /// The driver receives the file's bytes.
    Content,
    /// The driver receives only the file's name and media type.
    NameOnly,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_split_at_word_and_character_boundaries() {
        assert_eq!(split_text("one two three", Some(8)), ["one two", "three"]);
        assert_eq!(split_text("納期はいつですか", Some(5)), ["納期はいつ", "ですか"]);
        assert_eq!(split_text("short", None), ["short"]);
        assert_eq!(split_text("", Some(5)), [""]);
    }

    #[test]
    fn unsupported_content_becomes_text() {
        let mut message = OutboundMessage::example("U1", "Here?");
        message.extras.place = Some("35.6,139.7".to_owned());
        message.choices = vec!["Yes".to_owned(), "No".to_owned()];
        message.downgrade(&ContentSupport::default(), "toy").unwrap();
        assert_eq!(message.text, "Here?\n35.6,139.7\n– Yes\n– No");
        assert!(message.choices.is_empty() && message.extras.place.is_none());
    }

    #[test]
    fn a_sticker_is_sent_only_on_its_own_channel() {
        let support = ContentSupport {
            stickers: true,
            ..ContentSupport::default()
        };
        let mut message = OutboundMessage::example("U1", "");
        message.extras.sticker.insert("line".to_owned(), "1 2".to_owned());
        message.downgrade(&support, "line").unwrap();
        assert_eq!(message.sticker(), Some("1 2"));
        assert_eq!(message.downgrade(&support, "telegram").unwrap_err(), NO_CONTENT);
    }

    #[test]
    fn parts_have_their_own_keys_and_the_last_has_the_quick_replies() {
        let mut message = OutboundMessage::example("U1", "one two three");
        message.choices = vec!["Yes".to_owned()];
        let parts = message.split(Some(8), false).unwrap();
        let choices: Vec<usize> = parts.iter().map(|part| part.choices.len()).collect();
        assert_eq!(choices, [0, 1]);
        assert_ne!(parts[0].idempotency_key(), parts[1].idempotency_key());
    }
}
