//! The decoded form of an email.

/// A decoded email. See [`parse`](crate::parse()).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// The top-level header fields, in order.
    pub fields: Vec<HeaderField>,
    /// The first mailbox in `From`, preferring one that has a domain.
    pub from: Option<Mailbox>,
    /// The first mailbox of the `Sender` header.
    pub sender: Option<Mailbox>,
    /// The mailboxes of all `Reply-To` headers. In every list of mailboxes, a group is replaced by its members.
    pub reply_to: Vec<Mailbox>,
    /// The mailboxes of all `To` headers.
    pub to: Vec<Mailbox>,
    /// The mailboxes of all `Cc` headers.
    pub cc: Vec<Mailbox>,
    /// The mailboxes of all `Bcc` headers.
    pub bcc: Vec<Mailbox>,
    /// The subject, including prefixes such as `Re:`. Empty if there is none.
    pub subject: String,
    /// The message ID, with angle brackets.
    pub message_id: Option<String>,
    /// The message IDs in `In-Reply-To`, with angle brackets.
    pub in_reply_to: Vec<String>,
    /// The message IDs in `References`, oldest first, with angle brackets.
    pub references: Vec<String>,
    /// The `Date` header, in milliseconds since the Unix epoch.
    pub date_ms: Option<u64>,
    /// The body as plain text with `\n` line endings, including quoted history but not attached emails.
    pub text: String,
    /// The body as a [sanitized](crate::html::sanitize) HTML fragment, if the email has an HTML body.
    pub html: Option<String>,
    /// Every part that is not the body, in order. Includes attached emails and the machine-readable parts of reports.
    pub attachments: Vec<Attachment>,
    /// Whether content was unpacked from TNEF, opaque S/MIME or uuencoded text. Reading the MIME parts of the raw email
    /// does not reveal such content.
    pub has_opaque_parts: bool,
}

impl Message {
    /// Returns the decoded value of the first header called `name` (case-insensitive).
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers(name).next()
    }

    /// Returns the decoded values of all headers called `name` (case-insensitive), in order.
    pub fn headers<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        self.fields_named(name).map(|field| field.value.as_str())
    }

    /// Returns the [raw values](HeaderField::raw) of all headers called `name` (case-insensitive), in order.
    pub fn raw_headers<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        self.fields_named(name).map(|field| field.raw.as_str())
    }

    fn fields_named<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a HeaderField> {
        self.fields
            .iter()
            .filter(move |field| field.name.eq_ignore_ascii_case(name))
    }
}

/// One header of an email.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HeaderField {
    /// The name as written.
    pub name: String,
    /// The unfolded and trimmed value, with RFC 2047 encoded words decoded. Contains no control characters.
    pub value: String,
    /// The unfolded and trimmed value, with encoded words left as they are. Parse structured headers from this, because
    /// an encoded word can contain any delimiter.
    pub raw: String,
}

/// An email address with its display name (RFC 5322, section 3.4).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mailbox {
    /// The decoded display name. Never empty.
    pub name: Option<String>,
    /// The address in lowercase. Never empty, but not validated: `MAILER-DAEMON` often has no domain.
    pub address: String,
}

/// A file in an email.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attachment {
    /// The file name, without directories or control characters. Generated if the sender gave none.
    pub name: String,
    /// The declared media type in lowercase, without parameters. An attached email is `message/rfc822`.
    pub media_type: String,
    /// The content ID, without angle brackets. [`Message::html`] refers to it as `cid:` followed by exactly this text.
    pub content_id: Option<String>,
    /// Whether [`Message::html`] displays the file.
    pub is_inline: bool,
    /// The bytes that the sender attached. Only the transfer encoding is undone.
    pub content: Vec<u8>,
}

/// The reason that an email could not be parsed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseError {
    /// The input contains only whitespace.
    #[error("the email is empty")]
    Empty,
    /// The email exceeds a limit that bounds the work of parsing it.
    #[error("the email has too many headers or MIME parts, or its parts are nested too deeply")]
    TooComplex,
}
