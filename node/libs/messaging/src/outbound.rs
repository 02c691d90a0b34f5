//! Outbound messages, and the content that a service can send.

mod markup;
mod split;

use bytes::Bytes;
use protocol::messaging::FilledTemplate;
use text::sms;

pub use self::split::{Message, SplitError};

/// One part of a message to one recipient. It fits the service's [`ContentSupport`].
#[derive(Clone, Debug)]
pub struct Outbound {
    /// The recipient's normalized address.
    pub to: String,
    /// A UUID that is the same for every attempt, and differs between messages, parts and recipients.
    pub idempotency_key: String,
    /// What to send.
    pub part: Part,
    /// Whether a bot or the system wrote the message.
    pub is_automatic: bool,
    /// The recipient's latest message in the conversation, or `None` if they have not written.
    pub last_inbound: Option<LastInbound>,
    /// The time of this attempt, in Unix milliseconds.
    pub now_ms: u64,
}

/// The customer's latest message, which opens the reply window.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastInbound {
    /// The time at which the customer sent it, in Unix milliseconds.
    pub at_ms: u64,
    /// Its [reply context](crate::inbound::ChatEvent::reply_context).
    pub reply_context: Option<String>,
}

/// A piece of a message that a service accepts in one request.
#[derive(Clone, Debug, PartialEq)]
pub struct Part {
    /// The position in the message, starting at 1.
    pub number: usize,
    /// The number of parts in the message.
    pub count: usize,
    /// The content.
    pub content: PartContent,
}

/// The content of a [`Part`].
#[derive(Clone, Debug, PartialEq)]
pub enum PartContent {
    /// Text, with optional quick replies.
    Text {
        /// The text in the service's [`Markup`], already escaped. It is not empty.
        text: String,
        /// The labels of the quick replies, as plain text.
        choices: Vec<String>,
    },
    /// One segment of an SMS. See [`ContentSupport::sms_segments`].
    SmsSegment(sms::Part),
    /// A file.
    File(OutboundFile),
    /// A place on a map.
    Location {
        /// The latitude, in degrees.
        latitude: f64,
        /// The longitude, in degrees.
        longitude: f64,
        /// A plain-text caption of at most 100 characters. It may be empty.
        title: String,
    },
    /// A sticker. Contains the service's IDs for it, separated by spaces.
    Sticker(String),
    /// A message template.
    Template(FilledTemplate),
}

/// A file in an outbound message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OutboundFile {
    /// The file name to show to the recipient.
    pub name: String,
    /// The media type, such as `image/png`.
    pub media_type: String,
    /// The size in bytes.
    pub bytes: u64,
    /// A signed download URL that is valid for a week.
    pub url: String,
    /// The file's bytes. They are empty unless the service asks for [`FileDelivery::Content`].
    pub content: Bytes,
}

/// The content that a channel can send, and its limits. Other content is converted to text.
#[derive(Clone, Copy, Debug)]
pub struct ContentSupport {
    /// The maximum length of a text, in [`Self::length_unit`]. Longer texts are split. `None` is unlimited.
    pub text_max: Option<usize>,
    /// The maximum length of a text that has quick replies, if it is lower than [`Self::text_max`].
    pub text_with_choices_max: Option<usize>,
    /// The unit in which the service measures texts and quick replies.
    pub length_unit: LengthUnit,
    /// The syntax of formatted text.
    pub markup: Markup,
    /// The maximum number of quick replies.
    pub choices_max: usize,
    /// The maximum length of a quick reply, in [`Self::length_unit`].
    pub choice_max: usize,
    /// The form in which the adapter receives files.
    pub files: FileDelivery,
    /// The files that the service accepts. The first matching rule applies. Other files are sent as links.
    pub file_rules: &'static [FileRule],
    /// Whether the service can show a location on a map.
    pub locations: bool,
    /// Whether a location shows a title. If not, the text is sent as a message of its own.
    pub location_titles: bool,
    /// Whether the service can send stickers.
    pub stickers: bool,
    /// Whether text is sent as [`PartContent::SmsSegment`], for a gateway that does not split it correctly.
    pub sms_segments: bool,
}

impl ContentSupport {
    /// Plain text of any length.
    pub const TEXT: Self = Self {
        text_max: None,
        text_with_choices_max: None,
        length_unit: LengthUnit::Chars,
        markup: Markup::Plain,
        choices_max: 0,
        choice_max: 0,
        files: FileDelivery::LinkInText,
        file_rules: &[],
        locations: false,
        location_titles: true,
        stickers: false,
        sms_segments: false,
    };

    /// Returns the form in which this file is sent.
    pub fn file_delivery(&self, file: &OutboundFile) -> FileDelivery {
        let mut rules = self.file_rules.iter();
        match rules.find(|rule| file.media_type.starts_with(rule.media_type)) {
            Some(rule) if file.bytes <= rule.max_bytes => self.files,
            _ => FileDelivery::LinkInText,
        }
    }
}

/// The unit of a length limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LengthUnit {
    /// Unicode code points.
    Chars,
    /// UTF-16 code units.
    Utf16,
    /// Bytes of UTF-8.
    Bytes,
}

impl LengthUnit {
    /// Returns the length of `text` in this unit.
    pub fn measure(self, text: &str) -> usize {
        match self {
            Self::Chars => text.chars().count(),
            Self::Utf16 => text.encode_utf16().count(),
            Self::Bytes => text.len(),
        }
    }
}

/// The syntax in which a service accepts formatted text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Markup {
    /// No formatting.
    Plain,
    /// `*bold*`, `_italic_`, `~struck~` and backticks, without escapes. WhatsApp and XMPP (XEP-0393) use it.
    Styling,
    /// Slack's `mrkdwn`, in which `&`, `<` and `>` are escaped.
    Slack,
    /// The subset of HTML that Telegram accepts.
    TelegramHtml,
}

/// The form in which a channel receives the file of an outbound message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileDelivery {
    /// The file's name and a download link are sent as text.
    LinkInText,
    /// The service downloads the file from a signed URL.
    Url,
    /// The adapter uploads the file's bytes.
    Content,
    /// Only the file's name and media type are sent.
    NameOnly,
}

/// A kind of file that a service accepts.
#[derive(Clone, Copy, Debug)]
pub struct FileRule {
    /// The start of the media type, such as `image/`. An empty prefix matches every file.
    pub media_type: &'static str,
    /// The maximum size, in bytes.
    pub max_bytes: u64,
}

impl FileRule {
    /// Accepts every file.
    pub const ANY: Self = Self {
        media_type: "",
        max_bytes: u64::MAX,
    };

    /// Creates a rule whose limit is in units of 1,000,000 bytes.
    pub(crate) const fn megabytes(media_type: &'static str, megabytes: u64) -> Self {
        Self {
            media_type,
            max_bytes: megabytes * 1_000_000,
        }
    }
}
