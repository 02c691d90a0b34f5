//! Builds the documents of conversations and contacts.

use std::borrow::Cow;
use std::collections::BTreeSet;

use cluster::codec;
use protocol::messaging::ChatDetails;
use routing::command::Value;
use routing::conversation::rich::RichMessage;
use routing::event::{ConversationView, Entry, EntryKind, Phase};
use routing::ids::{AgentId, CustomerId, Millis, Seq};
use routing::platform::contacts::{COMPANY_ID, NAME};
use runtime::error::EngineError;
use search::{Change, ContactDocument, ConversationDocument};
use text::phone::written_forms;
use xxhash_rust::xxh3::xxh3_64;

use super::facts::FactsBuilder;
use super::properties;
use crate::message_text::full_text;
use crate::query::customers::{CustomerRows, Profile, TAGS, tags_in};
use crate::query::{CONTACT_TAG_FIELD, Replica, internal, involved_agents};
use crate::store::provided_details::provided_in;
use crate::store::tables::ContactVisibility;

/// The field that marks the document of a company. A custom field's name cannot contain a control character.
pub(super) const IS_COMPANY: &str = "\tcompany";
/// The field that holds the email domains by which a contact belongs to a company.
pub(super) const EMAIL_DOMAIN: &str = "\tdomain";
/// The attributes and contact fields whose words rank higher.
const TITLE_FIELDS: [&str; 2] = ["name", "subject"];
/// How many of a contact's latest conversations decide in which queues it is listed.
const CONTACT_HISTORY_MAX: usize = 20;

/// Returns the searchable text of a transcript entry.
pub(super) fn entry_text(entry: &Entry) -> Option<Cow<'_, str>> {
    match &entry.kind {
        EntryKind::Message { body, .. } | EntryKind::Note { body, .. } | EntryKind::Whisper { body, .. } => {
            if body.media_type == text::markdown::MEDIA_TYPE {
                return Some(Cow::Owned(text::markdown::to_text(&body.text)));
            }
            let Some(rich) = RichMessage::of(&body.media_type, &body.text) else {
                return Some(Cow::Borrowed(&body.text));
            };
            let parts = [Some(full_text(&body.into())), rich.original];
            Some(Cow::Owned(Vec::from_iter(parts.into_iter().flatten()).join("\n")))
        }
        // Every email has this file, so its name would match all of them.
        EntryKind::File { name, .. } if name == routing::conversation::files::ORIGINAL_EMAIL => None,
        EntryKind::File { name, .. } => Some(Cow::Borrowed(name)),
        EntryKind::Email { email, .. } => {
            let mut parts = vec![email.subject.as_str()];
            for mailbox in email.mailboxes() {
                parts.extend(mailbox.name.as_deref());
                parts.push(&mailbox.address);
            }
            parts.retain(|part| !part.is_empty());
            Some(Cow::Owned(parts.join(" · ")))
        }
        EntryKind::ChannelEvent(event) => ChatDetails::decode(&event.details).searchable_text().map(Cow::Owned),
        EntryKind::Rated { comment, .. } => comment.as_deref().map(Cow::Borrowed),
        _ => None,
    }
}

pub(super) fn value_text(value: &Value) -> String {
    match value {
        Value::Text(text) => text.clone(),
        Value::Number(number) => number.to_string(),
        Value::Bool(flag) => flag.to_string(),
        Value::Decimal(number) => number.to_string(),
    }
}

/// Adds a value to searchable text. A phone number is also added as people write it.
fn add_value(text: &mut Vec<String>, value: &str) {
    text.push(value.to_owned());
    text.extend(written_forms(value));
}

/// Returns attributes or contact fields as (name, value), and adds their values to the searchable text.
fn add_fields<'a>(
    fields: impl Iterator<Item = (&'a String, &'a Value)>,
    title: &mut Vec<String>,
    text: &mut Vec<String>,
) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for (name, value) in fields {
        let written = value_text(value);
        if TITLE_FIELDS.contains(&name.as_str()) {
            title.push(written.clone());
        } else if !matches!(value, Value::Bool(_)) {
            add_value(text, &written);
        }
        all.push((name.clone(), written));
    }
    all
}

/// Returns the searchable text that [`conversation`] takes from outside the transcript, as (field's name in the API,
/// forms of its value).
pub(super) fn field_texts(view: &ConversationView) -> Vec<(String, Vec<String>)> {
    let forms = |value: &str| {
        let mut forms = Vec::new();
        add_value(&mut forms, value);
        forms
    };
    let mut all = Vec::new();
    for tag in &view.features.tags {
        all.push(("tags".to_owned(), vec![tag.clone()]));
    }
    for (name, value) in view.attributes.iter() {
        if !matches!(value, Value::Bool(_)) {
            all.push((format!("attributes.{name}"), forms(&value_text(value))));
        }
    }
    all.push(("customer".to_owned(), vec![view.customer.0.clone()]));
    for participant in &view.features.external_participants {
        all.push(("external_participants".to_owned(), forms(&participant.reach.address)));
    }
    all
}

fn involved(view: &ConversationView) -> Vec<AgentId> {
    BTreeSet::from_iter(involved_agents(view)).into_iter().collect()
}

/// Returns when the conversation was resolved. Wrap-up counts, so that it sorts with the latest resolved ones.
pub(super) fn closed_at_ms(view: &ConversationView) -> Option<Millis> {
    match view.phase {
        Phase::Closed => Some(view.ended_at_ms.unwrap_or(view.since_ms)),
        Phase::WrapUp => Some(view.ended_at_ms.unwrap_or(view.updated_at_ms)),
        _ => None,
    }
}

/// Returns a hash of what a conversation contributes to the document of its contact.
pub(super) fn contact_hash(view: &ConversationView) -> u64 {
    xxh3_64(&codec::encode(&(
        &view.customer,
        ContactVisibility::from(view),
        provided_in(view),
    )))
}

/// Returns the title of a conversation's document, and its text from outside the transcript.
pub(super) fn searchable_fields(view: &ConversationView) -> (Vec<String>, Vec<String>) {
    let (mut title, mut text) = (Vec::new(), Vec::new());
    add_fields(view.attributes.iter(), &mut title, &mut text);
    text.extend(view.features.tags.iter().cloned());
    text.push(view.customer.0.clone());
    for participant in &view.features.external_participants {
        add_value(&mut text, &participant.reach.address);
    }
    (title, text)
}

/// A conversation's document, and how much of the transcript it holds.
pub(super) struct Built {
    pub document: ConversationDocument,
    /// The number of entries that have text. They are the first items of the document's text.
    pub entries: usize,
    /// The last entry that was read.
    pub last_seq: Seq,
}

/// Builds a conversation's document. It reads the whole transcript.
pub(super) fn conversation(replica: &Replica<'_>, view: &ConversationView) -> Result<Built, EngineError> {
    let mut document = ConversationDocument::new(view.conversation, view.channel.clone(), view.customer.clone());
    let (mut facts, mut last_seq) = (FactsBuilder::default(), 0);
    let mut of_entries = BTreeSet::new();
    replica.visit_transcript(view.conversation, |page| {
        of_entries.extend(page.iter().flat_map(properties::of_entry));
        last_seq = page.last().map_or(last_seq, |entry| entry.seq);
        page.iter().for_each(|entry| facts.add(entry));
        document
            .text
            .extend(page.iter().filter_map(entry_text).map(Cow::into_owned));
    })?;
    document.status = view.phase;
    document.assignee = view.assignee;
    document.involved = involved(view);
    document.queue = view.queue;
    document.priority = view.priority;
    document.started_at_ms = view.started_at_ms;
    document.updated_at_ms = view.updated_at_ms;
    document.closed_at_ms = closed_at_ms(view);
    document.sla_due_ms = view.sla.as_ref().and_then(|sla| sla.due_ms());
    if let Some(facts) = facts.finish(replica, view, document.closed_at_ms)? {
        codec::encode_into(&mut document.facts, &facts);
    }
    document.tags = view.features.tags.iter().cloned().collect();
    document.properties = properties::all(view);
    document.properties.extend(of_entries);
    document.properties.extend(super::conditions::properties(view));
    let attributes = view.attributes.iter();
    document.fields = attributes
        .map(|(name, value)| (name.clone(), value_text(value)))
        .collect();
    let (entries, (title, text)) = (document.text.len(), searchable_fields(view));
    document.title = title;
    document.text.extend(text);
    Ok(Built {
        document,
        entries,
        last_seq,
    })
}

/// Returns the changes that replace a contact's document and delete those of the IDs that were merged into it.
pub(super) fn contact(
    replica: &Replica<'_>,
    contacts: &CustomerRows<'_>,
    profile: &Profile,
) -> Result<Vec<Change>, EngineError> {
    let customers: Vec<CustomerId> = profile.others.iter().chain([&profile.customer]).cloned().collect();
    let mut document = ContactDocument::new(contacts.number(&profile.customer), profile.customer.clone());
    document.aliases.clone_from(&profile.others);
    let fields = profile.fields.iter().filter(|(name, _)| *name != COMPANY_ID);
    document.fields = add_fields(fields, &mut document.title, &mut document.text);
    let domains = profile
        .company_domains()
        .into_iter()
        .map(|(domain, _)| (EMAIL_DOMAIN, domain));
    let mut tags = tags_in(profile.text(TAGS).unwrap_or_default());
    if !tags.is_empty() {
        tags.insert(String::new());
    }
    let links = domains
        .chain(tags.iter().map(|tag| (CONTACT_TAG_FIELD, tag.as_str())))
        .chain(profile.text(COMPANY_ID).map(|id| (COMPANY_ID, id)))
        .chain(profile.customer.is_company().then_some((IS_COMPANY, "")));
    document
        .fields
        .extend(links.map(|(name, value)| (name.to_owned(), value.to_owned())));
    // The prefix of a generated ID would match every search for "co".
    let ids = customers.iter().filter(|id| !id.is_company() && !id.is_staff_created());
    document.text.extend(ids.map(|id| id.0.clone()));
    for (name, detail) in &profile.provided {
        match name.as_str() {
            NAME => document.title.push(detail.value.clone()),
            _ => add_value(&mut document.text, &detail.value),
        }
    }
    for (_, address) in profile.addresses.keys() {
        add_value(&mut document.text, address);
    }
    let (mut queues, mut mentioned) = (BTreeSet::new(), BTreeSet::new());
    let latest = contacts.history(&customers, None, CONTACT_HISTORY_MAX);
    for id in latest.map_err(internal)? {
        if let Some(visibility) = replica.contact_visibility(id)? {
            queues.extend(visibility.queues);
            mentioned.extend(visibility.mentioned);
        }
    }
    document.queues = queues.into_iter().collect();
    document.involved = mentioned.into_iter().chain(profile.created_by).collect();
    document.updated_at_ms = profile.changed_at_ms.max(profile.last_conversation_at_ms.unwrap_or(0));
    let merged = profile.others.iter();
    let deletions = merged.map(|other| Change::DeleteContact(contacts.number(other)));
    Ok(deletions.chain([Change::Contact(document)]).collect())
}
