//! Reads Intercom's REST API, as published in <https://github.com/intercom/Intercom-OpenAPI>.

use std::collections::{BTreeMap, HashMap};
use std::sync::LazyLock;

use anyhow::{Context as _, Result};
use regex::Regex;
use serde::Deserialize;
use serde_json::Value;
use url::Url;

use super::api::{Api, Endpoint, Next};
use super::json::{self, Id, Named, Time, names_by_id};
use super::markup::{self, Placeholders};
use super::output::{Output, Warnings, summary};
use crate::record::{self, Agent, Author, Fields, Kind, Message, Priority, Record, Status};

/// The first version that lists macros.
const VERSION: &str = "2.16";
/// The API returns only this many parts of a conversation, and has no way to request earlier ones.
const PARTS_MAX: usize = 500;
/// The starts of the names of flags that Intercom adds to the custom attributes of every conversation.
const BUILT_IN_ATTRIBUTES: [&str; 9] = [
    "Auto-translated",
    "Copilot used",
    "Fin AI Agent: ",
    "Fin awaiting ",
    "Has attachments",
    "Has QA Notes",
    "Imported via standalone",
    "QA Notes Count",
    "SDR Success Counted",
];
const PLACEHOLDERS: Placeholders = Placeholders {
    customer: &["", "user", "contact"],
    agent: &["teammate", "admin", "author"],
};
/// The URL of an image that was uploaded to Intercom. It is only in a message's HTML, and it expires.
static UPLOAD: LazyLock<Regex> =
    LazyLock::new(|| markup::pattern(r"^https://([\w-]+\.)*(intercomcdn|intercom-attachments(-\d)?)\.(com|eu)/"));

#[derive(Deserialize)]
struct Company {
    id: Id,
    name: Option<String>,
    company_id: Option<Id>,
    #[serde(default)]
    custom_attributes: Fields,
}

#[derive(Deserialize)]
struct Contact {
    id: Id,
    role: Option<String>,
    external_id: Option<Id>,
    name: Option<String>,
    email: Option<String>,
    phone: Option<String>,
    #[serde(default)]
    companies: References,
    #[serde(default)]
    notes: References,
    #[serde(default)]
    custom_attributes: Fields,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct References {
    #[serde(alias = "contacts", alias = "tags")]
    data: Vec<Named>,
    total_count: usize,
}

impl References {
    fn into_names(self) -> Vec<String> {
        self.data.into_iter().map(|tag| tag.name).collect()
    }
}

#[derive(Deserialize)]
struct Note {
    body: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Conversation {
    created_at: Option<Time>,
    title: Option<String>,
    state: String,
    priority: String,
    admin_assignee_id: Id,
    team_assignee_id: Id,
    contacts: References,
    tags: References,
    custom_attributes: Fields,
    conversation_rating: Rating,
    statistics: Statistics,
    source: Part,
    conversation_parts: Parts,
}

#[derive(Default, Deserialize)]
struct Rating {
    rating: Option<u8>,
    remark: Option<String>,
}

#[derive(Default, Deserialize)]
struct Statistics {
    first_assignment_at: Option<Time>,
    last_close_at: Option<Time>,
}

#[derive(Default, Deserialize)]
struct Parts {
    conversation_parts: Vec<Part>,
}

/// The first message of a conversation, or a later message or event.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Part {
    r#type: String,
    part_type: String,
    delivered_as: String,
    created_at: Option<Time>,
    subject: Option<String>,
    body: String,
    author: Person,
    attachments: Vec<Attachment>,
    email_message_metadata: EmailMetadata,
}

#[derive(Default, Deserialize)]
struct EmailMetadata {
    message_id: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Person {
    r#type: String,
    id: Id,
    name: Option<String>,
    email: Option<String>,
    from_ai_agent: bool,
}

impl Person {
    fn into_agent(self) -> Agent {
        let name = self.name.or(self.email.clone());
        Agent {
            name: name.unwrap_or_else(|| format!("Intercom user {}", self.id)),
            email: self.email,
        }
    }
}

#[derive(Deserialize)]
struct Attachment {
    name: Option<String>,
    #[serde(default)]
    url: String,
    content_type: Option<String>,
}

#[derive(Deserialize)]
struct Macro {
    id: Id,
    name: String,
    #[serde(default)]
    body_text: String,
}

#[derive(Deserialize)]
struct Article {
    id: Id,
    default_locale: Option<String>,
    help_center_audience: Option<String>,
    #[serde(default)]
    parent_ids: Vec<Id>,
    #[serde(default)]
    tags: References,
    /// An [`ArticleContent`] for each locale, and a string under `type`.
    #[serde(default)]
    translated_content: Fields,
    #[serde(flatten)]
    content: ArticleContent,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ArticleContent {
    title: String,
    body: String,
    state: String,
    audience_ids: Vec<Id>,
}

pub(super) fn endpoint(url: &Url, token: &str) -> Result<Endpoint> {
    Endpoint::new(
        url.join("/")?,
        &[
            ("authorization", &format!("Bearer {token}")),
            ("intercom-version", VERSION),
        ],
    )
}

fn next_page(page: &Value) -> Next {
    let pages = &page["pages"];
    if let Some(cursor) = pages["next"]["starting_after"].as_str() {
        Next::Cursor("starting_after", cursor.to_owned())
    } else if let Some(link) = pages["next"].as_str() {
        Next::Link(link.to_owned())
    } else {
        Next::End
    }
}

fn next_scroll(page: &Value) -> Next {
    match page["scroll_param"].as_str() {
        Some(scroll) if !page["data"][0].is_null() => Next::Cursor("scroll_param", scroll.to_owned()),
        _ => Next::End,
    }
}

pub(super) fn read(api: &Api, output: &mut Output) -> Result<()> {
    let admins: Vec<Person> = api.get("admins", "/admins")?;
    let mut workspace = Workspace {
        api,
        admins: admins
            .into_iter()
            .map(|admin| (admin.id.clone(), admin.into_agent()))
            .collect(),
        teams: names_by_id(api.get("teams", "/teams")?),
        contacts: HashMap::new(),
    };
    // A scroll expires after a minute without requests, so it cannot wait for the import.
    let companies: Vec<_> = api.list("companies/scroll", "/data", next_scroll).collect();
    output.each(Kind::Company, "companies", companies, company)?;
    let contacts = api.list("contacts?per_page=150", "/data", next_page);
    output.each(Kind::Contact, "contacts", contacts, |contact, _| {
        let contact = workspace.contact(contact)?;
        workspace.contacts.insert(Id(contact.id.clone()), summary(&contact));
        Ok(Record::Contact(contact))
    })?;
    let conversations = api.list("conversations?per_page=150", "/conversations", next_page);
    output.each_conversation("conversations", conversations, |listed: Named, warnings| {
        workspace.conversation(listed.id, warnings)
    })?;
    output.optional(Kind::Article, "articles", read_articles(api, output))?;
    let macros = api.list("macros", "/data", next_page);
    let macros = output.each(Kind::CannedResponse, "macros", macros, |source: Macro, warnings| {
        PLACEHOLDERS.canned_response(source.id, source.name, &source.body_text, warnings)
    });
    output.optional(Kind::CannedResponse, "macros", macros)
}

fn company(company: Company, _: &mut Warnings) -> Result<Record> {
    Ok(Record::Company(record::Company {
        name: company
            .name
            .or(company.company_id.map(|id| id.0))
            .context("the company has no name")?,
        id: company.id.0,
        fields: company.custom_attributes,
        ..record::Company::default()
    }))
}

/// The objects that conversations refer to.
struct Workspace<'a> {
    api: &'a Api,
    admins: HashMap<Id, Agent>,
    teams: HashMap<Id, String>,
    contacts: HashMap<Id, record::Contact>,
}

impl Workspace<'_> {
    fn contact(&self, contact: Contact) -> Result<record::Contact> {
        let notes: Vec<Note> = match contact.notes.total_count {
            0 => Vec::new(),
            _ => self
                .api
                .list(&format!("contacts/{}/notes", contact.id), "/data", next_page)
                .parse()?,
        };
        let notes = notes
            .into_iter()
            .filter_map(|note| Some(mail::html::to_text(&note.body?)));
        // Intercom generates the external ID of a lead.
        let external_id = contact.external_id.filter(|_| contact.role.as_deref() == Some("user"));
        Ok(record::Contact {
            id: contact.id.0,
            external_id: external_id.map(|id| id.0),
            name: contact.name,
            email: contact.email,
            phone: contact.phone,
            company: contact.companies.data.into_iter().next().map(|company| company.id.0),
            notes: notes.reduce(|all, note| format!("{all}\n\n{note}")),
            fields: contact.custom_attributes,
        })
    }

    /// Returns the contact who started the conversation, or else its first contact.
    fn customer(&self, conversation: &Conversation, warnings: &mut Warnings) -> Result<record::Contact> {
        let starter = &conversation.source.author;
        let ids = conversation.contacts.data.iter().map(|contact| &contact.id);
        let id = ids
            .min_by_key(|id| **id != starter.id)
            .context("the conversation has no contact")?;
        if let Some(contact) = self.contacts.get(id) {
            return Ok(contact.clone());
        }
        if let Some(contact) = self.api.find(&format!("contacts/{id}"), "")? {
            return self.contact(contact);
        }
        warnings.push(format!(
            "contact {id} was not found, so their name and addresses are unknown"
        ));
        Ok(record::Contact {
            id: id.0.clone(),
            ..record::Contact::default()
        })
    }

    fn conversation(&self, id: Id, warnings: &mut Warnings) -> Result<Record> {
        let conversation: Conversation = self.api.get(&format!("conversations/{id}"), "")?;
        let created_at = conversation.created_at.context("missing field `created_at`")?;
        let contact = self.customer(&conversation, warnings)?;
        let (source, parts) = (conversation.source, conversation.conversation_parts.conversation_parts);
        if parts.len() >= PARTS_MAX {
            warnings.push(format!(
                "Intercom returns only the last {PARTS_MAX} parts of a conversation, so earlier messages may be missing"
            ));
        }
        let channel = channel(&source.r#type).to_owned();
        let subject = conversation
            .title
            .or(source.subject.as_deref().map(mail::html::to_text));
        // Messages keep the ID of a lead that was later merged into a user.
        let is_customer = |id: &Id| conversation.contacts.data.len() == 1 || id.0 == contact.id;
        let messages = [source]
            .into_iter()
            .chain(parts)
            .map(|part| message(part, created_at, is_customer));
        Ok(Record::Conversation(Box::new(record::Conversation {
            id: id.0,
            messages: messages.filter(markup::has_content).collect(),
            contact,
            channel,
            subject,
            status: match conversation.state.as_str() {
                "closed" => Status::Closed,
                "snoozed" => Status::OnHold,
                _ => Status::Open,
            },
            priority: match conversation.priority.as_str() {
                "low" => Some(Priority::Low),
                "medium" => Some(Priority::Normal),
                "high" | "priority" => Some(Priority::High),
                "urgent" => Some(Priority::Urgent),
                _ => None,
            },
            group: self.teams.get(&conversation.team_assignee_id).cloned(),
            assignee: self.admins.get(&conversation.admin_assignee_id).cloned(),
            started_at_ms: created_at.0,
            assigned_at_ms: conversation.statistics.first_assignment_at.map(|time| time.0),
            closed_at_ms: conversation.statistics.last_close_at.map(|time| time.0),
            rating: conversation.conversation_rating.rating,
            rating_comment: conversation.conversation_rating.remark,
            tags: conversation.tags.into_names(),
            fields: conversation
                .custom_attributes
                .into_iter()
                .filter(|(name, _)| !BUILT_IN_ATTRIBUTES.iter().any(|start| name.starts_with(start)))
                .collect(),
        })))
    }
}

fn channel(source: &str) -> &str {
    match source {
        "email" | "sms" | "whatsapp" | "instagram" => source,
        "facebook" => "messenger",
        "twitter" => "x",
        "phone_call" => "voice",
        _ => "web_chat",
    }
}

fn message(part: Part, started_at: Time, is_customer: impl Fn(&Id) -> bool) -> Message {
    // A reply that also assigns or closes the conversation has the type of that event. The list of types is not
    // published, so text of any other type stays internal.
    const REPLY_TYPES: [&str; 13] = [
        "",
        "comment",
        "quick_reply",
        "attribute_collector",
        "open",
        "close",
        "snoozed",
        "unsnoozed",
        "assignment",
        "assign_and_reopen",
        "assign_and_unsnooze",
        "away_mode_assignment",
        "default_assignment",
    ];
    let files = part.attachments.into_iter();
    let mut attachments: Vec<_> = files
        .map(|file| markup::download(file.url, file.name, file.content_type))
        .collect();
    let body = markup::remove_images(&part.body, |source| {
        let is_upload = UPLOAD.is_match(source);
        attachments.extend(is_upload.then(|| markup::download(source.to_owned(), None, None)));
        is_upload
    });
    let is_automatic =
        part.author.from_ai_agent || matches!(part.delivered_as.as_str(), "automated" | "campaigns_initiated");
    let author = match part.author.r#type.as_str() {
        "user" | "lead" | "contact" if is_customer(&part.author.id) => Author::Customer,
        "user" | "lead" | "contact" => Author::third_party(part.author.into_agent()),
        "admin" if !is_automatic => Author::Agent(part.author.into_agent()),
        _ => Author::System,
    };
    Message {
        note: author != Author::Customer && !REPLY_TYPES.contains(&part.part_type.as_str()),
        author,
        at_ms: part.created_at.unwrap_or(started_at).0,
        email_message_id: part
            .email_message_metadata
            .message_id
            .as_deref()
            .map(markup::bare_message_id),
        attachments,
        ..markup::message(&body)
    }
}

fn read_articles(api: &Api, output: &Output) -> Result<()> {
    let collections = names_by_id(api.list("help_center/collections", "/data", next_page).parse()?);
    let articles = api.list("articles", "/data", next_page);
    output.each(Kind::Article, "articles", articles, |article: Article, warnings| {
        let mut contents = BTreeMap::from([(
            article.default_locale.unwrap_or_else(|| "en".to_owned()),
            article.content,
        )]);
        for (locale, content) in article
            .translated_content
            .into_iter()
            .filter(|(_, content)| content.is_object())
        {
            contents.insert(locale, json::parse(content)?);
        }
        contents.retain(|_, content| !content.title.is_empty());
        let is_public = |content: &ArticleContent| content.state == "published" && content.audience_ids.is_empty();
        let internal = article
            .help_center_audience
            .is_some_and(|audience| audience != "everyone")
            || !contents.values().any(is_public);
        let mut translations = BTreeMap::new();
        for (locale, content) in contents {
            if internal || is_public(&content) {
                translations.insert(locale, markup::html_translation(content.title, &content.body, warnings));
            } else {
                warnings.push(format!("the unpublished translation `{locale}` was left out"));
            }
        }
        Ok(Record::Article(record::Article {
            id: article.id.0,
            translations,
            category: article.parent_ids.iter().find_map(|id| collections.get(id)).cloned(),
            internal,
            keywords: article.tags.into_names(),
        }))
    })
}
