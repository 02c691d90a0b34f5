//! Reads Zammad's [REST API](https://docs.zammad.org/en/latest/api/intro.html).

use std::collections::{BTreeMap, HashMap};

use anyhow::{Context as _, Result, ensure};
use reqwest::Method;
use serde::Deserialize;
use serde_json::Value;
use url::Url;

use super::api::{Api, Endpoint, List, Next};
use super::json::{self, Id, Time};
use super::markup::{self, Placeholders};
use super::output::{Output, Skip, Warnings, summary};
use crate::record::{
    self, Agent, Author, Company, Contact, Conversation, Fields, Kind, Message, Priority, Record, Status,
};

/// The owner of unassigned tickets and the author of automatic articles.
const SYSTEM_USER: &str = "1";
const PLACEHOLDERS: Placeholders = Placeholders {
    customer: &["ticket.customer"],
    agent: &["user", "ticket.owner"],
};

#[derive(Deserialize)]
struct Attribute {
    object: String,
    name: String,
    /// True for custom attributes, and for a few built-in ones such as a ticket's type.
    editable: bool,
}

#[derive(Deserialize)]
struct Organization {
    id: Id,
    name: String,
    domain: Option<String>,
    note: Option<String>,
    #[serde(flatten)]
    attributes: Fields,
}

#[derive(Deserialize)]
struct User {
    id: Id,
    firstname: Option<String>,
    lastname: Option<String>,
    email: Option<String>,
    phone: Option<String>,
    mobile: Option<String>,
    organization_id: Option<Id>,
    note: Option<String>,
    #[serde(default)]
    roles: Vec<String>,
    #[serde(flatten)]
    attributes: Fields,
}

#[derive(Deserialize)]
struct State {
    name: String,
    state_type: Option<String>,
}

#[derive(Deserialize)]
struct Ticket {
    id: Id,
    number: Id,
    title: Option<String>,
    state: String,
    priority: String,
    group: Option<String>,
    customer_id: Id,
    owner_id: Id,
    #[serde(default)]
    create_article_type: String,
    created_at: Time,
    close_at: Option<Time>,
    last_close_at: Option<Time>,
    #[serde(flatten)]
    attributes: Fields,
}

/// A message or note of a ticket.
#[derive(Deserialize)]
struct Article {
    id: Id,
    sender: String,
    r#type: String,
    internal: bool,
    created_at: Time,
    created_by_id: Id,
    /// The user on whose behalf the article was created, such as a caller.
    origin_by_id: Option<Id>,
    message_id: Option<String>,
    content_type: String,
    #[serde(default)]
    body: String,
    #[serde(default)]
    attachments: Vec<Attachment>,
}

#[derive(Deserialize)]
struct Attachment {
    id: u64,
    filename: Option<String>,
    #[serde(default)]
    preferences: Value,
}

#[derive(Deserialize)]
struct TextModule {
    id: Id,
    name: String,
    content: String,
    active: bool,
}

/// The objects of a knowledge base, by type and ID.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Assets {
    #[serde(rename = "KnowledgeBase")]
    bases: BTreeMap<Id, KnowledgeBase>,
    #[serde(rename = "KnowledgeBaseLocale")]
    locales: BTreeMap<Id, BaseLocale>,
    #[serde(rename = "KnowledgeBaseCategoryTranslation")]
    categories: BTreeMap<Id, CategoryTranslation>,
    #[serde(rename = "KnowledgeBaseAnswer")]
    answers: BTreeMap<Id, Value>,
    #[serde(rename = "KnowledgeBaseAnswerTranslation")]
    translations: BTreeMap<Id, AnswerTranslation>,
}

#[derive(Deserialize)]
struct KnowledgeBase {
    active: bool,
}

#[derive(Deserialize)]
struct BaseLocale {
    knowledge_base_id: Id,
    system_locale_id: Id,
    primary: bool,
}

#[derive(Deserialize)]
struct SystemLocale {
    id: Id,
    locale: String,
}

#[derive(Deserialize)]
struct CategoryTranslation {
    category_id: Id,
    kb_locale_id: Id,
    title: String,
}

#[derive(Deserialize)]
struct Answer {
    id: Id,
    category_id: Id,
    published_at: Option<Time>,
    archived_at: Option<Time>,
    #[serde(default)]
    tags: Vec<String>,
    #[serde(default)]
    attachments: Vec<Value>,
}

#[derive(Deserialize)]
struct AnswerTranslation {
    answer_id: Id,
    kb_locale_id: Id,
    content_id: Id,
    title: String,
}

#[derive(Deserialize)]
struct AnswerContent {
    #[serde(default)]
    body: String,
}

pub(super) fn endpoint(url: &Url, token: &str) -> Result<Endpoint> {
    Endpoint::new(
        url.join("/api/v1/")?,
        &[("authorization", &format!("Token token={token}"))],
    )
}

/// Lists a collection. `expand` adds the names of the objects that an element refers to.
fn list<'a>(api: &'a Api, path: &str) -> List<'a> {
    api.list(&format!("{path}?expand=true&per_page=100&page=1"), "", |_| Next::Number)
}

pub(super) fn read(api: &Api, output: &mut Output) -> Result<()> {
    const ATTRIBUTES: &str = "object_manager_attributes";
    let mut instance = Instance {
        api,
        states: list(api, "ticket_states").parse()?,
        attributes: output.optional(Kind::Other, ATTRIBUTES, api.get(ATTRIBUTES, ""))?,
        users: HashMap::new(),
    };
    output.each(
        Kind::Company,
        "organizations",
        list(api, "organizations"),
        |organization, _| Ok(instance.company(organization)),
    )?;
    output.each(Kind::Contact, "users", list(api, "users"), |user, _| {
        instance.add_user(user)
    })?;
    output.each_conversation("tickets", list(api, "tickets"), |ticket, _| {
        instance.conversation(ticket)
    })?;
    let modules = output.each(
        Kind::CannedResponse,
        "text_modules",
        list(api, "text_modules"),
        canned_response,
    );
    output.optional(Kind::CannedResponse, "text_modules", modules)?;
    output.optional(Kind::Article, "knowledge_bases", read_answers(api, output))
}

/// The objects that tickets refer to.
struct Instance<'a> {
    api: &'a Api,
    states: Vec<State>,
    attributes: Vec<Attribute>,
    users: HashMap<Id, Contact>,
}

impl Instance<'_> {
    /// Returns the custom attributes among all attributes of an object.
    fn custom(&self, object: &str, mut all: Fields) -> Fields {
        let custom = self
            .attributes
            .iter()
            .filter(|attribute| attribute.editable && attribute.object == object);
        custom
            .filter_map(|attribute| all.remove_entry(&attribute.name))
            .collect()
    }

    fn company(&self, organization: Organization) -> Record {
        Record::Company(Company {
            id: organization.id.0,
            name: organization.name,
            domains: Vec::from_iter(organization.domain),
            notes: organization.note.as_deref().map(mail::html::to_text),
            fields: self.custom("Organization", organization.attributes),
        })
    }

    fn contact(&self, user: User) -> Contact {
        Contact {
            id: user.id.0,
            external_id: None,
            name: user
                .firstname
                .into_iter()
                .chain(user.lastname)
                .reduce(|first, last| format!("{first} {last}")),
            email: user.email,
            phone: user.mobile.or(user.phone),
            company: user.organization_id.map(|id| id.0),
            notes: user.note.as_deref().map(mail::html::to_text),
            fields: self.custom("User", user.attributes),
        }
    }

    fn add_user(&mut self, user: User) -> Result<Record> {
        let is_staff = user.id.0 == SYSTEM_USER || user.roles.iter().any(|role| role == "Agent" || role == "Admin");
        let contact = self.contact(user);
        self.users.insert(Id(contact.id.clone()), summary(&contact));
        ensure!(!is_staff, Skip("the user is a member of staff"));
        Ok(Record::Contact(contact))
    }

    fn user(&self, id: &Id) -> Result<Contact> {
        match self.users.get(id) {
            Some(contact) => Ok(contact.clone()),
            None => Ok(self.contact(self.api.get(&format!("users/{id}"), "")?)),
        }
    }

    fn agent(&self, id: &Id) -> Result<Agent> {
        let Contact { name, email, .. } = self.user(id)?;
        Ok(Agent {
            name: name.or(email.clone()).unwrap_or_else(|| format!("Zammad user {id}")),
            email,
        })
    }

    fn conversation(&self, ticket: Ticket) -> Result<Record> {
        let state = self.states.iter().find(|state| state.name == ticket.state);
        let state_type = state
            .and_then(|state| state.state_type.as_deref())
            .unwrap_or(&ticket.state);
        ensure!(
            state_type != "merged",
            Skip("the ticket was merged, and the other ticket has its messages")
        );
        ensure!(state_type != "removed", Skip("the ticket is deleted"));
        let articles: Vec<Article> = self
            .api
            .get(&format!("ticket_articles/by_ticket/{}?expand=true", ticket.id), "")?;
        let mut messages: Vec<_> = articles
            .into_iter()
            .map(|article| self.message(&ticket, article))
            .collect::<Result<_>>()?;
        messages.retain(markup::has_content);
        let mut fields = self.custom("Ticket", ticket.attributes);
        fields.insert("ticket_number".to_owned(), ticket.number.0.into());
        Ok(Record::Conversation(Box::new(Conversation {
            tags: self
                .api
                .get(&format!("tags?object=Ticket&o_id={}", ticket.id), "/tags")?,
            id: ticket.id.0,
            contact: self.user(&ticket.customer_id)?,
            channel: channel(&ticket.create_article_type).to_owned(),
            subject: ticket.title,
            status: match state_type {
                "closed" => Status::Closed,
                "pending action" | "pending close" => Status::Pending,
                "pending reminder" => Status::OnHold,
                _ => Status::Open,
            },
            priority: match ticket.priority.chars().next() {
                Some('1') => Some(Priority::Low),
                Some('2') => Some(Priority::Normal),
                Some('3') => Some(Priority::High),
                Some('4'..='9') => Some(Priority::Urgent),
                _ => None,
            },
            group: ticket.group,
            assignee: (ticket.owner_id.0 != SYSTEM_USER)
                .then(|| self.agent(&ticket.owner_id))
                .transpose()?,
            started_at_ms: ticket.created_at.0,
            closed_at_ms: ticket.last_close_at.or(ticket.close_at).map(|time| time.0),
            fields,
            messages,
            ..Conversation::default()
        })))
    }

    fn message(&self, ticket: &Ticket, article: Article) -> Result<Message> {
        let folder = format!("/api/v1/ticket_attachment/{}/{}/", ticket.id, article.id);
        let mut files = article.attachments;
        // This is the HTML body again.
        files.retain(|file| file.preferences["content-alternative"] != true);
        let mut message = match article.content_type.as_str() {
            "text/html" => markup::message(&markup::remove_images(&article.body, |source| {
                // Some versions list an inline image only in the body. Its sender controls the source, so only a file of
                // the same article is downloaded with the token.
                let id = source
                    .strip_prefix(&folder)
                    .and_then(|rest| rest.split('?').next()?.parse().ok());
                if let Some(id) = id.filter(|id| files.iter().all(|file| file.id != *id)) {
                    files.push(Attachment {
                        id,
                        filename: Some(format!("image-{id}")),
                        preferences: Value::Null,
                    });
                }
                id.is_some()
            })),
            _ => Message {
                text: article.body,
                ..Message::default()
            },
        };
        for file in files {
            let url = self.api.url(&format!("{folder}{}", file.id))?;
            let media_type = file.preferences["Mime-Type"]
                .as_str()
                .or(file.preferences["Content-Type"].as_str());
            message.attachments.push(markup::download(
                url.into(),
                file.filename,
                media_type.map(str::to_owned),
            ));
        }
        let writer = article.origin_by_id.unwrap_or(article.created_by_id);
        let is_email = article.r#type == "email";
        Ok(Message {
            author: match article.sender.as_str() {
                "Customer" if is_email && writer != ticket.customer_id && writer.0 != SYSTEM_USER => {
                    Author::third_party(self.agent(&writer)?)
                }
                "Customer" => Author::Customer,
                "Agent" if writer.0 != SYSTEM_USER => Author::Agent(self.agent(&writer)?),
                _ => Author::System,
            },
            note: article.internal,
            at_ms: article.created_at.0,
            email_message_id: article
                .message_id
                .as_deref()
                .filter(|_| is_email)
                .map(markup::bare_message_id),
            ..message
        })
    }
}

fn channel(article_type: &str) -> &str {
    match article_type.split(' ').next().unwrap_or_default() {
        "phone" => "voice",
        "chat" => "web_chat",
        "facebook" => "messenger",
        "twitter" => "x",
        service @ ("sms" | "telegram" | "whatsapp") => service,
        _ => "email",
    }
}

fn canned_response(module: TextModule, warnings: &mut Warnings) -> Result<Record> {
    ensure!(module.active, Skip("the text module is inactive"));
    PLACEHOLDERS.canned_response(module.id, module.name, &mail::html::to_text(&module.content), warnings)
}

fn read_answers(api: &Api, output: &Output) -> Result<()> {
    // The only request that lists answers. It changes nothing.
    let mut assets: Assets = json::parse(api.request(Method::POST, &api.url("knowledge_bases/init")?)?)?;
    ensure!(
        !assets.answers.is_empty(),
        Skip("the knowledge base is empty, or the token may not read it")
    );
    let locales: Vec<SystemLocale> = api.get("locales", "")?;
    let answers = std::mem::take(&mut assets.answers).into_values().map(Ok);
    output.each(Kind::Article, "answers", answers, |answer, warnings| {
        assets.article(api, &locales, answer, warnings)
    })
}

impl Assets {
    fn article(&self, api: &Api, locales: &[SystemLocale], answer: Answer, warnings: &mut Warnings) -> Result<Record> {
        // Publishing and archiving can be scheduled.
        let has_passed = |time: Time| time.0 <= jiff::Timestamp::now().as_millisecond().unsigned_abs();
        ensure!(
            !answer.archived_at.is_some_and(has_passed),
            Skip("the article is archived")
        );
        let mut translations = BTreeMap::new();
        for translation in self
            .translations
            .values()
            .filter(|translation| translation.answer_id == answer.id)
        {
            let locale = self
                .locales
                .get(&translation.kb_locale_id)
                .context("a translation has an unknown locale")?;
            let language = locales
                .iter()
                .find(|system| system.id == locale.system_locale_id)
                .context("a translation has an unknown language")?;
            let (base, content) = (&locale.knowledge_base_id, &translation.content_id);
            let AnswerContent { body } = api.get(
                &format!(
                    "knowledge_bases/{base}/answers/{}?include_contents={content}",
                    answer.id
                ),
                &format!("/assets/KnowledgeBaseAnswerTranslationContent/{content}"),
            )?;
            translations.insert(
                language.locale.clone(),
                markup::html_translation(translation.title.clone(), &body, warnings),
            );
        }
        if !answer.attachments.is_empty() {
            warnings.push("the article's attachments were not copied".to_owned());
        }
        let titles = self
            .categories
            .values()
            .filter(|category| category.category_id == answer.category_id);
        let category =
            titles.max_by_key(|category| self.locales.get(&category.kb_locale_id).map(|locale| locale.primary));
        Ok(Record::Article(record::Article {
            id: answer.id.0,
            translations,
            category: category.map(|category| category.title.clone()),
            internal: !answer.published_at.is_some_and(has_passed) || self.bases.values().any(|base| !base.active),
            keywords: answer.tags,
        }))
    }
}
