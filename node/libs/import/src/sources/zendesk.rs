//! Reads Zendesk's [API](https://developer.zendesk.com/api-reference/ticketing/introduction/) and its
//! [full JSON export](https://support.zendesk.com/hc/en-us/articles/4408886165402).
//!
//! The export has the API's objects, one on each line. Its tickets contain their comments, users and group.

use std::collections::{BTreeMap, HashMap};

use anyhow::{Context as _, Result, anyhow, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::Deserialize;
use serde_json::Value;
use url::Url;

use super::api::{Api, Endpoint, List, Next};
use super::files::Input;
use super::json::{self, Id, Named, Time, names_by_id};
use super::markup::{self, Placeholders};
use super::output::{Output, Skip, Warnings, convert, summary};
use crate::record::{
    self, Agent, Author, Company, Contact, Conversation, Fields, Kind, Message, Priority, Record, Status,
};

/// The author of automatic comments and of chat transcripts.
const SYSTEM_USER: &str = "-1";
const PLACEHOLDERS: Placeholders = Placeholders {
    customer: &["ticket.requester"],
    agent: &["current_user", "ticket.assignee"],
};

#[derive(Deserialize)]
struct Organization {
    id: Id,
    name: String,
    #[serde(default)]
    domain_names: Vec<String>,
    details: Option<String>,
    notes: Option<String>,
    #[serde(default)]
    organization_fields: Fields,
}

#[derive(Clone, Default, Deserialize)]
struct User {
    id: Id,
    role: Option<String>,
    active: Option<bool>,
    external_id: Option<Id>,
    name: Option<String>,
    email: Option<String>,
    phone: Option<String>,
    organization_id: Option<Id>,
    details: Option<String>,
    notes: Option<String>,
    #[serde(default)]
    user_fields: Fields,
}

#[derive(Deserialize)]
struct Ticket {
    id: Id,
    created_at: Time,
    status: String,
    #[serde(flatten)]
    details: TicketDetails,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct TicketDetails {
    subject: Option<String>,
    priority: String,
    r#type: Option<Value>,
    via: Via,
    tags: Vec<String>,
    custom_fields: Vec<CustomField>,
    satisfaction_rating: Rating,
    metric_set: Option<Dates>,
    dates: Option<Dates>,
    requester_id: Option<Id>,
    assignee_id: Option<Id>,
    group_id: Id,
    // Only the export has the remaining fields.
    requester: Option<User>,
    submitter: Option<User>,
    assignee: Option<User>,
    collaborator: Vec<Option<User>>,
    group: Option<Named>,
    comments: Vec<Value>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Via {
    /// A name, or a number for some channels.
    channel: Id,
}

#[derive(Deserialize)]
struct CustomField {
    id: Id,
    value: Option<Value>,
}

#[derive(Deserialize)]
struct FieldDefinition {
    id: Id,
    title: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Rating {
    score: String,
    comment: Option<String>,
}

#[derive(Default, Deserialize)]
struct Dates {
    initially_assigned_at: Option<Time>,
    solved_at: Option<Time>,
}

#[derive(Deserialize)]
struct Comment {
    author_id: Option<Id>,
    created_at: Time,
    public: bool,
    body: Option<String>,
    html_body: Option<String>,
    #[serde(default)]
    attachments: Vec<Attachment>,
    data: Option<Call>,
}

#[derive(Deserialize)]
struct Call {
    recording_url: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Attachment {
    file_name: String,
    content_url: String,
    content_type: Option<String>,
    deleted: bool,
    malware_scan_result: String,
}

#[derive(Deserialize)]
struct Macro {
    id: Id,
    title: String,
    active: bool,
    actions: Vec<Action>,
}

#[derive(Deserialize)]
struct Action {
    field: String,
    #[serde(default)]
    value: Value,
}

#[derive(Deserialize)]
struct Article {
    id: Id,
    #[serde(default)]
    section_id: Id,
    user_segment_id: Option<Id>,
    #[serde(default)]
    user_segment_ids: Vec<Id>,
    #[serde(default)]
    label_names: Vec<String>,
}

#[derive(Deserialize)]
struct Translation {
    locale: String,
    title: String,
    #[serde(default)]
    body: String,
    draft: bool,
}

/// `token` is `EMAIL/token:API_TOKEN`, or an OAuth access token.
pub(super) fn endpoint(url: &Url, token: &str) -> Result<Endpoint> {
    let authorization = match token.contains("/token:") {
        true => format!("Basic {}", BASE64_STANDARD.encode(token)),
        false => format!("Bearer {token}"),
    };
    Endpoint::new(url.join("/api/v2/")?, &[("authorization", &authorization)])
}

/// Follows incremental exports, cursor pagination and offset pagination. The first two have a link on their last page.
fn next_page(page: &Value) -> Next {
    if page["end_of_stream"] == true || page["meta"]["has_more"] == false {
        Next::End
    } else if let Some(cursor) = page["meta"]["after_cursor"].as_str() {
        Next::Cursor("page[after]", cursor.to_owned())
    } else {
        let link = page["after_url"].as_str().or(page["next_page"].as_str());
        link.map_or(Next::End, |link| Next::Link(link.to_owned()))
    }
}

/// Lists a collection whose elements are under the last segment of its path.
fn list<'a>(api: &'a Api, path: &str) -> List<'a> {
    let name = path.rsplit('/').next().unwrap_or(path);
    api.list(&format!("{path}?page[size]=100"), &format!("/{name}"), next_page)
}

pub(super) fn read(api: &Api, output: &mut Output) -> Result<()> {
    let mut account = Account {
        api: Some(api),
        groups: names_by_id(list(api, "groups").parse()?),
        fields: field_names(list(api, "ticket_fields").parse()?),
        users: HashMap::new(),
    };
    output.each(Kind::Company, "organizations", list(api, "organizations"), company)?;
    // Unlike the plain lists, incremental exports include deleted users and archived tickets.
    let users = api.list("incremental/users/cursor?start_time=0", "/users", next_page);
    output.each(Kind::Contact, "users", users, |user, _| account.add_user(user))?;
    let tickets = api.list(
        "incremental/tickets/cursor?start_time=0&include=dates,metric_sets",
        "/tickets",
        next_page,
    );
    output.each_conversation("tickets", tickets, |ticket, warnings| {
        account.conversation(ticket, warnings)
    })?;
    let macros = output.each(Kind::CannedResponse, "macros", list(api, "macros"), canned_response);
    output.optional(Kind::CannedResponse, "macros", macros)?;
    output.optional(Kind::Article, "help_center/articles", read_articles(api, output))
}

/// Names each field by its title, followed by its ID if the title is not unique.
fn field_names(fields: Vec<FieldDefinition>) -> HashMap<Id, String> {
    let name = |field: &FieldDefinition| match fields.iter().filter(|other| other.title == field.title).count() {
        1 => field.title.clone(),
        _ => format!("{} {}", field.title, field.id),
    };
    fields.iter().map(|field| (field.id.clone(), name(field))).collect()
}

pub(super) fn read_export(files: &[Input], output: &mut Output) -> Result<()> {
    let mut files: Vec<_> = files
        .iter()
        .map(|file| Ok((kind_of(file)?, file)))
        .collect::<Result<_>>()?;
    files.sort_by_key(|(kind, _)| *kind);
    let mut account = Account::default();
    for (kind, file) in files {
        if kind == Kind::Other {
            let error = anyhow!("not a JSON export of tickets, users or organizations; unpack a ZIP file first");
            output.omit(kind, file.name.clone(), error)?;
            continue;
        }
        for line in file.json_lines()? {
            let (location, object) = match line? {
                (location, Ok(object)) => (location, object),
                (location, Err(error)) => {
                    output.omit(kind, location, error)?;
                    continue;
                }
            };
            output.send(match kind {
                Kind::Company => convert(kind, location, object, company)?,
                Kind::Contact => convert(kind, location, object, |user, _| account.add_user(user))?,
                _ if Id::of(&object).is_some_and(|id| output.is_done(&id.0)) => continue,
                _ => convert(kind, location, object, |ticket, warnings| {
                    account.conversation(ticket, warnings)
                })?,
            })?;
        }
    }
    Ok(())
}

/// Returns the kind of object in a file. The names of exported files do not tell.
fn kind_of(file: &Input) -> Result<Kind> {
    const MARKERS: [(&str, Kind); 3] = [
        ("status", Kind::Conversation),
        ("role", Kind::Contact),
        ("domain_names", Kind::Company),
    ];
    for line in file.json_lines()?.take(10) {
        let object = line?.1.unwrap_or_default();
        if let Some((_, kind)) = MARKERS.iter().find(|(field, _)| object.get(field).is_some()) {
            return Ok(*kind);
        }
    }
    Ok(Kind::Other)
}

fn notes(details: Option<String>, notes: Option<String>) -> Option<String> {
    details
        .into_iter()
        .chain(notes)
        .reduce(|details, notes| format!("{details}\n\n{notes}"))
}

fn company(organization: Organization, _: &mut Warnings) -> Result<Record> {
    Ok(Record::Company(Company {
        id: organization.id.0,
        name: organization.name,
        domains: organization.domain_names,
        notes: notes(organization.details, organization.notes),
        fields: organization.organization_fields,
    }))
}

#[derive(Clone)]
struct Person {
    contact: Contact,
    is_staff: bool,
}

impl From<User> for Person {
    fn from(user: User) -> Self {
        Self {
            is_staff: user.role.as_deref() != Some("end-user"),
            contact: Contact {
                id: user.id.0,
                external_id: user.external_id.map(|id| id.0),
                name: user.name,
                email: user.email,
                phone: user.phone,
                company: user.organization_id.map(|id| id.0),
                notes: notes(user.details, user.notes),
                fields: user.user_fields,
            },
        }
    }
}

impl Person {
    fn into_agent(self) -> Agent {
        let Contact { id, name, email, .. } = self.contact;
        Agent {
            name: name.unwrap_or_else(|| format!("Zendesk user {id}")),
            email,
        }
    }
}

/// The objects that tickets refer to.
#[derive(Default)]
struct Account<'a> {
    api: Option<&'a Api>,
    users: HashMap<Id, Person>,
    groups: HashMap<Id, String>,
    fields: HashMap<Id, String>,
}

impl Account<'_> {
    fn add_user(&mut self, user: User) -> Result<Record> {
        let (id, is_active) = (user.id.clone(), user.active != Some(false));
        let Person { contact, is_staff } = user.into();
        self.users.insert(
            id,
            Person {
                contact: summary(&contact),
                is_staff,
            },
        );
        ensure!(!is_staff, Skip("the user is a member of staff"));
        ensure!(is_active, Skip("the user is deleted"));
        Ok(Record::Contact(contact))
    }

    /// Finds a user. An unknown one counts as staff, because an exported ticket lists its end users.
    fn person(&self, id: &Id, ticket: &TicketDetails, warnings: &mut Warnings) -> Result<Person> {
        if let Some(person) = self.users.get(id) {
            return Ok(person.clone());
        }
        let listed = [&ticket.requester, &ticket.submitter, &ticket.assignee];
        let user = match self.api {
            Some(api) => api.find(&format!("users/{id}"), "/user")?,
            None => listed
                .into_iter()
                .chain(&ticket.collaborator)
                .flatten()
                .find(|user| user.id == *id)
                .cloned(),
        };
        let user = user.unwrap_or_else(|| {
            warnings.push(format!("user {id} was not found, so their name and role are unknown"));
            User {
                id: id.clone(),
                ..User::default()
            }
        });
        Ok(user.into())
    }

    fn comments(&self, id: &Id, exported: Vec<Value>) -> Result<Vec<Comment>> {
        if let Some(api) = self.api {
            let path = format!("tickets/{id}/comments?include_inline_images=true&page[size]=100");
            return api.list(&path, "/comments", next_page).parse().context("comments");
        }
        ensure!(
            !exported.is_empty() && exported.iter().all(|comment| comment.get("error").is_none()),
            "the export lacks the ticket's comments, as it does for tickets over 1 MB; import from the API instead"
        );
        json::parse(Value::Array(exported)).context("comments")
    }

    fn author(&self, comment: &Comment, ticket: &TicketDetails, warnings: &mut Warnings) -> Result<Author> {
        let Some(id) = comment.author_id.as_ref().filter(|id| id.0 != SYSTEM_USER) else {
            return Ok(Author::System);
        };
        let person = self.person(id, ticket, warnings)?;
        Ok(if comment.public && ticket.requester_id() == Some(id) {
            Author::Customer
        } else if person.is_staff || ticket.assignee_id() == Some(id) {
            // An agent who has left is usually downgraded to an end user.
            Author::Agent(person.into_agent())
        } else {
            Author::third_party(person.into_agent())
        })
    }

    fn conversation(&self, ticket: Ticket, warnings: &mut Warnings) -> Result<Record> {
        let Ticket {
            id,
            created_at,
            status,
            details: mut ticket,
        } = ticket;
        ensure!(status != "deleted", Skip("the ticket is deleted"));
        let mut messages = Vec::new();
        for comment in self.comments(&id, std::mem::take(&mut ticket.comments))? {
            let author = self.author(&comment, &ticket, warnings)?;
            messages.push(message(comment, author, warnings));
        }
        messages.retain(markup::has_content);
        let requester = self.person(
            ticket.requester_id().context("the ticket has no requester")?,
            &ticket,
            warnings,
        )?;
        let assignee = ticket
            .assignee_id()
            .map(|id| self.person(id, &ticket, warnings))
            .transpose()?;
        let dates = ticket.metric_set.or(ticket.dates).unwrap_or_default();
        let fields = ticket.custom_fields.into_iter().filter_map(|field| {
            let name = self.fields.get(&field.id).cloned();
            Some((name.unwrap_or_else(|| format!("field_{}", field.id)), field.value?))
        });
        Ok(Record::Conversation(Box::new(Conversation {
            id: id.0,
            contact: requester.contact,
            channel: channel(&ticket.via.channel.0).to_owned(),
            subject: ticket.subject,
            status: match status.as_str() {
                "solved" | "closed" => Status::Closed,
                "pending" => Status::Pending,
                "hold" => Status::OnHold,
                _ => Status::Open,
            },
            priority: match ticket.priority.as_str() {
                "low" => Some(Priority::Low),
                "normal" => Some(Priority::Normal),
                "high" => Some(Priority::High),
                "urgent" => Some(Priority::Urgent),
                _ => None,
            },
            group: ticket
                .group
                .map(|group| group.name)
                .or_else(|| self.groups.get(&ticket.group_id).cloned()),
            assignee: assignee.map(Person::into_agent),
            started_at_ms: created_at.0,
            assigned_at_ms: dates.initially_assigned_at.map(|time| time.0),
            closed_at_ms: dates.solved_at.map(|time| time.0),
            rating: match ticket.satisfaction_rating.score.as_str() {
                "good" => Some(5),
                "bad" => Some(1),
                _ => None,
            },
            rating_comment: ticket.satisfaction_rating.comment,
            tags: ticket.tags,
            fields: fields
                .chain(ticket.r#type.map(|kind| ("ticket_type".to_owned(), kind)))
                .collect(),
            messages,
        })))
    }
}

impl TicketDetails {
    fn requester_id(&self) -> Option<&Id> {
        self.requester_id
            .as_ref()
            .or(self.requester.as_ref().map(|user| &user.id))
    }

    fn assignee_id(&self) -> Option<&Id> {
        self.assignee_id
            .as_ref()
            .or(self.assignee.as_ref().map(|user| &user.id))
    }
}

fn channel(via: &str) -> &str {
    match via {
        "chat" | "native_messaging" | "mobile_sdk" => "web_chat",
        "facebook" | "sunshine_conversations_facebook_messenger" => "messenger",
        "instagram_dm" => "instagram",
        "twitter" | "sunshine_conversations_twitter_dm" => "x",
        "voice" | "sms" | "whatsapp" | "line" | "wechat" => via,
        // Zendesk answers tickets from forms and the API by email.
        _ => "email",
    }
}

fn message(comment: Comment, author: Author, warnings: &mut Warnings) -> Message {
    let is_attached = |source: &str| comment.attachments.iter().any(|file| file.content_url == source);
    let mut message = match comment.html_body {
        Some(html) => markup::message(&markup::remove_images(&html, is_attached)),
        None => Message {
            text: comment.body.unwrap_or_default(),
            ..Message::default()
        },
    };
    for file in comment.attachments {
        if file.deleted || file.malware_scan_result == "malware_found" {
            warnings.push(format!(
                "{} was left out, because Zendesk deleted it or found malware",
                file.file_name
            ));
        } else {
            message.attachments.push(markup::download(
                file.content_url,
                Some(file.file_name),
                file.content_type,
            ));
        }
    }
    if comment.data.is_some_and(|call| call.recording_url.is_some()) {
        warnings.push("a call recording was not copied".to_owned());
    }
    Message {
        author,
        note: !comment.public,
        at_ms: comment.created_at.0,
        ..message
    }
}

fn canned_response(source: Macro, warnings: &mut Warnings) -> Result<Record> {
    ensure!(source.active, Skip("the macro is inactive"));
    let mut text = String::new();
    for Action { field, value } in source.actions {
        // The value is the text, or a channel followed by the text.
        let content = value.as_str().or(value[1].as_str()).unwrap_or_default();
        match field.as_str() {
            "comment_value_html" => text = mail::html::to_text(content),
            "comment_value" if text.is_empty() => text = content.to_owned(),
            "comment_value" => {}
            "comment_mode_is_public" => ensure!(
                value != false && value != "false",
                Skip("the macro writes an internal note")
            ),
            _ => warnings.push(format!("the macro's `{field}` action was left out")),
        }
    }
    PLACEHOLDERS.canned_response(source.id, source.title, &text, warnings)
}

fn read_articles(api: &Api, output: &Output) -> Result<()> {
    const ARTICLES: &str = "help_center/articles";
    let sections = names_by_id(list(api, "help_center/sections").parse()?);
    output.each(
        Kind::Article,
        ARTICLES,
        list(api, ARTICLES),
        |article: Article, warnings| {
            let all: Vec<Translation> = list(api, &format!("{ARTICLES}/{}/translations", article.id)).parse()?;
            let is_draft = all.iter().all(|translation| translation.draft);
            let mut translations = BTreeMap::new();
            for Translation {
                locale,
                title,
                body,
                draft,
            } in all
            {
                if draft && !is_draft {
                    warnings.push(format!("the unpublished translation `{locale}` was left out"));
                } else {
                    translations.insert(locale, markup::html_translation(title, &body, warnings));
                }
            }
            Ok(Record::Article(record::Article {
                id: article.id.0,
                translations,
                category: sections.get(&article.section_id).cloned(),
                internal: is_draft || article.user_segment_id.is_some() || !article.user_segment_ids.is_empty(),
                keywords: article.label_names,
            }))
        },
    )
}
