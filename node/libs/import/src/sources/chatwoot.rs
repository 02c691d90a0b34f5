//! Reads Chatwoot's application API, as its views in `app/views/api/v1` and its finders in `app/finders` define it.

use std::collections::{BTreeMap, HashMap};

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;
use serde_json::Value;
use url::Url;

use super::api::{Api, Endpoint, Next};
use super::json::{Id, Named, Time, names_by_id};
use super::markup::{self, Placeholders};
use super::output::{Output, Skip, Warnings};
use crate::record::{self, Agent, Author, Fields, Kind, Priority, Record, Status};

const PLACEHOLDERS: Placeholders = Placeholders {
    customer: &["contact"],
    agent: &["agent"],
};
/// The number of messages that Chatwoot returns for a range of IDs.
const RANGE_MAX_MESSAGES: usize = 1_000;
/// The number of messages that a version without ranges returns.
const PAGE_MAX_MESSAGES: usize = 20;

// The values of `message_type`.
const INCOMING: u8 = 0;
const OUTGOING: u8 = 1;
const ACTIVITY: u8 = 2;

/// A contact, an agent or a bot.
#[derive(Deserialize)]
struct Person {
    id: Id,
    r#type: Option<String>,
    identifier: Option<Id>,
    name: Option<String>,
    email: Option<String>,
    phone_number: Option<String>,
    #[serde(default)]
    additional_attributes: Fields,
    #[serde(default)]
    custom_attributes: Fields,
}

#[derive(Deserialize)]
struct Conversation {
    id: Id,
    created_at: Time,
    status: String,
    priority: Option<String>,
    inbox_id: Id,
    meta: Meta,
    #[serde(default)]
    labels: Vec<String>,
    #[serde(default)]
    additional_attributes: Value,
    #[serde(default)]
    custom_attributes: Fields,
}

#[derive(Deserialize)]
struct Meta {
    sender: Person,
    assignee: Option<Person>,
    team: Option<Named>,
    #[serde(default)]
    channel: String,
}

#[derive(Deserialize)]
struct Message {
    id: u64,
    created_at: Time,
    message_type: u8,
    private: bool,
    #[serde(default)]
    content: String,
    /// Its shape depends on the channel and on the type of content.
    #[serde(default)]
    content_attributes: Value,
    source_id: Option<String>,
    sender: Option<Person>,
    #[serde(default)]
    attachments: Vec<Option<Attachment>>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Attachment {
    file_type: String,
    data_url: String,
    fallback_title: String,
    coordinates_lat: f64,
    coordinates_long: f64,
}

#[derive(Deserialize)]
struct CannedResponse {
    id: Id,
    short_code: String,
    content: String,
}

#[derive(Deserialize)]
struct Portal {
    slug: String,
    #[serde(default)]
    archived: bool,
    config: PortalConfig,
}

#[derive(Deserialize)]
struct PortalConfig {
    allowed_locales: Vec<Locale>,
}

#[derive(Deserialize)]
struct Locale {
    code: String,
    #[serde(default)]
    draft: bool,
}

#[derive(Deserialize)]
struct Article {
    id: Id,
    title: String,
    #[serde(default)]
    content: String,
    status: String,
    #[serde(default)]
    category: Named,
}

/// `url` is any address that contains `/accounts/ID`, such as that of the dashboard.
pub(super) fn endpoint(url: &Url, token: &str) -> Result<Endpoint> {
    let account = url
        .path()
        .split('/')
        .skip_while(|segment| *segment != "accounts")
        .nth(1);
    let account: u64 = account
        .and_then(|id| id.parse().ok())
        .context("the URL must name the account, as in https://app.chatwoot.com/app/accounts/1")?;
    Endpoint::new(
        url.join(&format!("/api/v1/accounts/{account}/"))?,
        &[("api_access_token", token)],
    )
}

pub(super) fn read(api: &Api, output: &mut Output) -> Result<()> {
    let agents: Vec<Person> = api.get("agents", "")?;
    let agents = agents
        .into_iter()
        .map(|person| (person.id.clone(), agent(person)))
        .collect();
    let inboxes = names_by_id(api.get("inboxes", "/payload")?);
    // In order of creation, new activity does not move a record to a page that was already read.
    let contacts = api.list(
        "contacts?sort=created_at&include_contact_inboxes=false&page=1",
        "/payload",
        |_| Next::Number,
    );
    output.each(Kind::Contact, "contacts", contacts, |person, _| {
        Ok(Record::Contact(contact(person)))
    })?;
    let conversations = api.list(
        "conversations?status=all&sort_by=created_at_asc&page=1",
        "/data/payload",
        |_| Next::Number,
    );
    output.each_conversation("conversations", conversations, |listed, _| {
        conversation(api, &inboxes, &agents, listed)
    })?;
    let responses = api.list("canned_responses", "", |_| Next::End);
    output.each(
        Kind::CannedResponse,
        "canned_responses",
        responses,
        |response: CannedResponse, warnings| {
            PLACEHOLDERS.canned_response(response.id, response.short_code, &response.content, warnings)
        },
    )?;
    output.optional(Kind::Article, "portals", read_articles(api, output))
}

fn contact(person: Person) -> record::Contact {
    let mut fields = person.additional_attributes;
    let notes = fields.get("description").and_then(Value::as_str).map(str::to_owned);
    fields.retain(|name, _| matches!(name.as_str(), "company_name" | "city" | "country"));
    fields.extend(person.custom_attributes);
    record::Contact {
        id: person.id.0,
        external_id: person.identifier.map(|id| id.0),
        name: person.name,
        email: person.email,
        phone: person.phone_number,
        company: None,
        notes,
        fields,
    }
}

fn agent(person: Person) -> Agent {
    Agent {
        name: person.name.unwrap_or_else(|| format!("Chatwoot user {}", person.id)),
        email: person.email,
    }
}

/// Returns all messages of a conversation, in order of their IDs.
///
/// Chatwoot filters by ID but limits by time, so paging from the last ID would skip backdated messages. Instead, a range
/// of IDs is divided until each part fits in one response.
fn messages(api: &Api, conversation: &Id) -> Result<Vec<Message>> {
    let mut all = BTreeMap::new();
    // IDs are PostgreSQL integers.
    let mut ranges = vec![(0, i32::MAX as u64)];
    while let Some((from, until)) = ranges.pop() {
        let mut page: Vec<Message> = api.get(
            &format!("conversations/{conversation}/messages?after={from}&before={until}"),
            "/payload",
        )?;
        ensure!(
            page.iter().all(|message| (from..until).contains(&message.id)),
            "Chatwoot returned messages outside the requested range"
        );
        page.sort_by_key(|message| message.id);
        if page.len() >= RANGE_MAX_MESSAGES {
            let middle = page[page.len() / 2].id;
            ranges.extend([(from, middle), (middle, until)]);
        } else if page.len() == PAGE_MAX_MESSAGES {
            ranges.push((from, page[0].id));
        }
        all.extend(page.into_iter().map(|message| (message.id, message)));
    }
    Ok(all.into_values().collect())
}

fn conversation(
    api: &Api,
    inboxes: &HashMap<Id, String>,
    agents: &HashMap<Id, Agent>,
    conversation: Conversation,
) -> Result<Record> {
    let Meta {
        sender,
        assignee,
        team,
        channel: inbox_type,
    } = conversation.meta;
    let channel = channel(&inbox_type);
    let mut messages = messages(api, &conversation.id)?;
    let survey = messages.iter().rev().find_map(|message| {
        message
            .content_attributes
            .pointer("/submitted_values/csat_survey_response")
    });
    let survey = survey.cloned().unwrap_or_default();
    messages.retain(|message| message.message_type != ACTIVITY && message.content_attributes["deleted"] != true);
    let messages = messages
        .into_iter()
        .map(|source| message(source, &sender.id, agents, channel == "email"));
    Ok(Record::Conversation(Box::new(record::Conversation {
        id: conversation.id.0,
        messages: messages.filter(markup::has_content).collect(),
        contact: contact(sender),
        channel: channel.to_owned(),
        subject: conversation.additional_attributes["mail_subject"]
            .as_str()
            .map(str::to_owned),
        status: match conversation.status.as_str() {
            "resolved" => Status::Closed,
            "pending" => Status::Pending,
            "snoozed" => Status::OnHold,
            _ => Status::Open,
        },
        priority: match conversation.priority.as_deref() {
            Some("low") => Some(Priority::Low),
            Some("medium") => Some(Priority::Normal),
            Some("high") => Some(Priority::High),
            Some("urgent") => Some(Priority::Urgent),
            _ => None,
        },
        group: team
            .map(|team| team.name)
            .or_else(|| inboxes.get(&conversation.inbox_id).cloned()),
        assignee: assignee.map(agent),
        started_at_ms: conversation.created_at.0,
        rating: u8::deserialize(&survey["rating"]).ok(),
        rating_comment: survey["feedback_message"].as_str().map(str::to_owned),
        tags: conversation.labels,
        fields: conversation.custom_attributes,
        ..record::Conversation::default()
    })))
}

fn channel(inbox_type: &str) -> &'static str {
    match inbox_type.trim_start_matches("Channel::") {
        "Email" => "email",
        "Sms" | "TwilioSms" => "sms",
        "Whatsapp" => "whatsapp",
        "FacebookPage" => "messenger",
        "Instagram" => "instagram",
        "TwitterProfile" => "x",
        "Telegram" => "telegram",
        "Line" => "line",
        "Voice" => "voice",
        _ => "web_chat",
    }
}

fn message(message: Message, customer: &Id, agents: &HashMap<Id, Agent>, is_email: bool) -> record::Message {
    // Chatwoot's quote removal can drop part of an email from `content`.
    let email = message.content_attributes["email"]["text_content"]["full"].as_str();
    let mut lines = vec![email.map_or(message.content, str::to_owned)];
    let mut attachments = Vec::new();
    for file in message.attachments.into_iter().flatten() {
        match file.file_type.as_str() {
            "image" | "audio" | "video" | "file" => attachments.push(markup::download(file.data_url, None, None)),
            "location" => lines.extend([
                file.fallback_title,
                format!("geo:{},{}", file.coordinates_lat, file.coordinates_long),
            ]),
            _ => lines.extend([file.fallback_title, file.data_url]),
        }
    }
    // The customer's answers to a form or a choice are stored in the message that asked.
    for answer in message.content_attributes["submitted_values"]
        .as_array()
        .into_iter()
        .flatten()
    {
        let parts: Vec<_> = ["name", "title", "value"]
            .iter()
            .filter_map(|key| answer[key].as_str())
            .collect();
        lines.push(format!("> {}", parts.join(": ")));
    }
    lines.retain(|line| !line.is_empty());
    record::Message {
        author: match (message.message_type, message.sender) {
            (INCOMING, Some(sender)) if sender.id != *customer => Author::third_party(agent(sender)),
            (INCOMING, _) => Author::Customer,
            (OUTGOING, Some(sender)) if sender.r#type.as_deref() == Some("user") => {
                // A message lacks its sender's email address.
                Author::Agent(agents.get(&sender.id).cloned().unwrap_or_else(|| agent(sender)))
            }
            _ => Author::System,
        },
        note: message.private,
        at_ms: message.created_at.0,
        text: lines.join("\n"),
        markdown: message.message_type != INCOMING,
        email_message_id: message
            .source_id
            .as_deref()
            .filter(|_| is_email)
            .map(markup::bare_message_id),
        attachments,
    }
}

fn read_articles(api: &Api, output: &Output) -> Result<()> {
    for portal in api.get::<Vec<Portal>>("portals", "/payload")? {
        let path = format!("portals/{}/articles", portal.slug);
        // An article does not state its locale.
        for locale in &portal.config.allowed_locales {
            let articles = api.list(&format!("{path}?locale={}&page=1", locale.code), "/payload", |_| {
                Next::Number
            });
            output.each(Kind::Article, &path, articles, |source, warnings| {
                article(source, &portal, locale, warnings)
            })?;
        }
    }
    Ok(())
}

fn article(article: Article, portal: &Portal, locale: &Locale, warnings: &mut Warnings) -> Result<Record> {
    ensure!(article.status != "archived", Skip("the article is archived"));
    let translation = markup::translation(article.title, article.content, warnings);
    Ok(Record::Article(record::Article {
        id: article.id.0,
        translations: BTreeMap::from([(locale.code.replace('_', "-"), translation)]),
        category: Some(article.category.name).filter(|name| !name.is_empty()),
        internal: article.status != "published" || portal.archived || locale.draft,
        keywords: Vec::new(),
    }))
}
