//! The records that a reader produces, in a form that does not depend on the help desk.
//!
//! A reader passes values on as the export has them. It need not know kaiwa's limits: the import sorts messages, divides
//! long ones, adapts names, and reports what it changed. All times are Unix milliseconds.

use std::collections::BTreeMap;

use routing::ids::Millis;

/// Custom fields by their name in the export. Null values are ignored.
pub type Fields = BTreeMap<String, serde_json::Value>;

/// The items of an export, read on demand. Companies come before contacts, and
/// contacts before conversations. An error means that the rest of the export cannot be read.
pub type Items = Box<dyn Iterator<Item = anyhow::Result<Item>> + Send>;

/// A record and its place in the export.
#[derive(Clone, Debug, PartialEq)]
pub struct Item {
    /// Where a person finds the record, such as `tickets.json:17`.
    pub location: String,
    /// The record.
    pub record: Record,
    /// What the reader left out of the record or changed in it, for the report.
    pub warnings: Vec<String>,
}

impl Item {
    /// Creates an item without warnings.
    pub fn new(location: impl Into<String>, record: Record) -> Self {
        Self {
            location: location.into(),
            record,
            warnings: Vec::new(),
        }
    }
}

/// One object of an export.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    /// An organization that contacts belong to.
    Company(Company),
    /// A customer.
    Contact(Contact),
    /// A ticket, chat, email thread or call.
    Conversation(Box<Conversation>),
    /// A saved reply, or the text of a macro.
    CannedResponse(CannedResponse),
    /// A knowledge base article.
    Article(Article),
    /// A record that is invalid. It makes the import exit with an error.
    Rejected(Omission),
    /// A valid record that is left out on purpose, such as a deleted ticket or a macro without text.
    Skipped(Omission),
}

impl Record {
    /// Returns the record's kind and its ID in the export.
    pub fn identity(&self) -> (Kind, Option<&String>) {
        match self {
            Self::Company(company) => (Kind::Company, Some(&company.id)),
            Self::Contact(contact) => (Kind::Contact, Some(&contact.id)),
            Self::Conversation(conversation) => (Kind::Conversation, Some(&conversation.id)),
            Self::CannedResponse(response) => (Kind::CannedResponse, Some(&response.id)),
            Self::Article(article) => (Kind::Article, Some(&article.id)),
            Self::Rejected(omission) | Self::Skipped(omission) => (omission.kind, omission.id.as_ref()),
        }
    }
}

/// The kind of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// A [`Company`].
    Company,
    /// A [`Contact`].
    Contact,
    /// A [`Conversation`].
    Conversation,
    /// An [`Attachment`].
    Attachment,
    /// A [`CannedResponse`].
    CannedResponse,
    /// An [`Article`].
    Article,
    /// Anything else, such as a group or an unknown file.
    Other,
}

/// A record that is not imported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Omission {
    /// What the record is.
    pub kind: Kind,
    /// Its ID in the export, if it could be read.
    pub id: Option<String>,
    /// Why it is not imported.
    pub reason: String,
}

/// An organization that contacts belong to.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Company {
    /// The ID in the export.
    pub id: String,
    /// The name.
    pub name: String,
    /// The email domains.
    pub domains: Vec<String>,
    /// Notes by staff.
    pub notes: Option<String>,
    /// The custom fields.
    pub fields: Fields,
}

/// A customer.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Contact {
    /// The ID in the export. A format without IDs uses the email address or phone number.
    pub id: String,
    /// The ID in the business's own system, as in customer tokens.
    pub external_id: Option<String>,
    /// The full name.
    pub name: Option<String>,
    /// The primary email address.
    pub email: Option<String>,
    /// The primary phone number.
    pub phone: Option<String>,
    /// The [`Company::id`] of the contact's company.
    pub company: Option<String>,
    /// Notes by staff.
    pub notes: Option<String>,
    /// The custom fields.
    pub fields: Fields,
}

/// A member of staff, who need not have an account in kaiwa.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Agent {
    /// The full name.
    pub name: String,
    /// The email address.
    pub email: Option<String>,
}

/// A ticket, chat, email thread or call.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Conversation {
    /// The ID in the export.
    pub id: String,
    /// The customer, with at least the IDs, name and addresses that the export has. No [`Record::Contact`] is needed.
    pub contact: Contact,
    /// kaiwa's name for the channel, such as `email`, `web_chat`, `voice`, `sms` or `whatsapp`.
    pub channel: String,
    /// The subject.
    pub subject: Option<String>,
    /// The status at the time of the export.
    pub status: Status,
    /// The priority.
    pub priority: Option<Priority>,
    /// The name of the group, team or inbox, which is mapped to a queue.
    pub group: Option<String>,
    /// The assignee.
    pub assignee: Option<Agent>,
    /// When the conversation started. It must be the same in every export.
    pub started_at_ms: Millis,
    /// When it was first assigned.
    pub assigned_at_ms: Option<Millis>,
    /// When it was solved or closed. Defaults to the time of the last message.
    pub closed_at_ms: Option<Millis>,
    /// The customer's rating, from 1 to 5.
    pub rating: Option<u8>,
    /// The comment that came with the rating.
    pub rating_comment: Option<String>,
    /// The tags.
    pub tags: Vec<String>,
    /// The custom fields.
    pub fields: Fields,
    /// The messages and notes.
    pub messages: Vec<Message>,
}

/// The status of a conversation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Status {
    /// It waits for an agent.
    Open,
    /// It waits for the customer.
    Pending,
    /// It waits for a third party, or is snoozed.
    OnHold,
    /// It is solved or closed.
    #[default]
    Closed,
}

/// The priority of a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Priority {
    /// Below normal.
    Low,
    /// The default.
    Normal,
    /// Above normal.
    High,
    /// The highest.
    Urgent,
}

/// A message or an internal note.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Message {
    /// Who wrote it.
    pub author: Author,
    /// Whether only staff could see it.
    pub note: bool,
    /// When it was written.
    pub at_ms: Millis,
    /// The content, of any length. It can be empty if there are attachments.
    pub text: String,
    /// Whether `text` is Markdown instead of plain text. Readers convert HTML.
    pub markdown: bool,
    /// The `Message-ID` of an email, without angle brackets.
    pub email_message_id: Option<String>,
    /// The attached files.
    pub attachments: Vec<Attachment>,
}

/// The author of a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Author {
    /// The conversation's customer.
    #[default]
    Customer,
    /// A member of staff.
    Agent(Agent),
    /// Another person, such as one in Cc, by name or address.
    ThirdParty(String),
    /// A bot, a trigger or an automatic reply.
    System,
}

impl Author {
    /// Returns `person` as a third party, by address if it is known. Erasure, legal holds and exports find a third
    /// party's messages only by address.
    pub(crate) fn third_party(person: Agent) -> Self {
        let address = person.email.filter(|address| address.contains('@'));
        Self::ThirdParty(address.unwrap_or(person.name))
    }
}

/// A file that is attached to a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attachment {
    /// The file name.
    pub name: String,
    /// The media type.
    pub media_type: Option<String>,
    /// Where the bytes are.
    pub content: Content,
}

/// The location of an attachment's bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// The export has them inline.
    Bytes(Vec<u8>),
    /// They must be downloaded.
    Url(String),
}

/// A saved reply.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CannedResponse {
    /// The ID in the export.
    pub id: String,
    /// The title or short code.
    pub title: String,
    /// The text, with placeholders in kaiwa's syntax.
    pub text: String,
}

/// A knowledge base article.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Article {
    /// The ID in the export.
    pub id: String,
    /// The translations, by language tag.
    pub translations: BTreeMap<String, Translation>,
    /// The title of the category, section or collection.
    pub category: Option<String>,
    /// Whether customers could not read it, because it is a draft or restricted.
    pub internal: bool,
    /// The labels or search terms.
    pub keywords: Vec<String>,
}

/// An article in one language.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Translation {
    /// The title.
    pub title: String,
    /// The body as Markdown.
    pub text: String,
}
