//! Builds the documents of conversations and contacts.

use std::collections::BTreeSet;

use cluster::codec;
use protocol::access::last_assignee;
use routing::command::{ScheduleUntil, Value};
use routing::event::{ConversationView, Entry, EntryKind, Phase};
use routing::ids::{AgentId, CustomerId};
use runtime::error::EngineError;
use search::{Change, ContactDocument, ConversationDocument};
use text::phone::written_forms;
use xxhash_rust::xxh3::xxh3_64;

use crate::query::Replica;
use crate::query::customers::Profile;
use crate::store::tables::ContactVisibility;

/// The name of the document property that holds a conversation's disposition code.
pub(super) const DISPOSITION: &str = "disposition";
/// The attributes and contact fields whose words rank higher.
const TITLE_FIELDS: [&str; 2] = ["name", "subject"];
/// How many of a contact's latest conversations decide in which queues it is listed.
const CONTACT_HISTORY_MAX: usize = 20;

/// Returns the searchable text of a transcript entry.
pub(super) fn entry_text(entry: &Entry) -> Option<&str> {
    match &entry.kind {
        EntryKind::Message { body, .. } | EntryKind::Note { body, .. } | EntryKind::Whisper { body, .. } => {
            Some(&body.text)
        }
        EntryKind::File { name, .. } => Some(name),
        EntryKind::Rated { comment, .. } => comment.as_deref(),
        _ => None,
    }
}

fn value_text(value: &Value) -> String {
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

/// Returns the agents for whom [`protocol::access::Identity::is_party_to`] holds.
fn involved(view: &ConversationView) -> Vec<AgentId> {
    let mut agents: BTreeSet<AgentId> = view.features.mentioned.clone();
    agents.extend(view.agent);
    agents.extend(view.also_offered.iter().copied());
    agents.extend(view.participants.iter().map(|(agent, _)| *agent));
    agents.extend(view.invited.iter().map(|(agent, ..)| *agent));
    if let Some(ScheduleUntil::AgentReturns { agent, .. }) = view.schedule.map(|schedule| schedule.until) {
        agents.insert(agent);
    }
    agents.into_iter().collect()
}

/// Returns a hash of everything in a conversation's document that a query without text can depend on, except for the
/// time of the last change.
pub(super) fn metadata_hash(view: &ConversationView) -> u64 {
    let routed = (
        view.phase,
        view.agent,
        involved(view),
        view.queue,
        view.priority,
        &view.channel,
    );
    let described = (
        &view.customer,
        &view.features.tags,
        &*view.attributes,
        &view.disposition,
    );
    xxh3_64(&codec::encode(&(routed, described)))
}

/// Returns a hash of what a conversation contributes to the document of its contact.
pub(super) fn contact_hash(view: &ConversationView) -> u64 {
    xxh3_64(&codec::encode(&(&view.customer, ContactVisibility::from(view))))
}

/// Returns a conversation's document. It reads the whole transcript.
pub(super) fn conversation(
    replica: &Replica<'_>,
    view: &ConversationView,
) -> Result<ConversationDocument, EngineError> {
    let mut document = ConversationDocument::new(view.conversation, view.channel.clone(), view.customer.clone());
    let (mut last, mut updated_at_ms) = (None, view.since_ms.max(view.started_at_ms));
    replica.visit_transcript(view.conversation, |page| {
        last = last_assignee(page).or(last);
        updated_at_ms = updated_at_ms.max(page.last().map_or(0, |entry| entry.at_ms));
        document
            .text
            .extend(page.iter().filter_map(entry_text).map(str::to_owned));
    })?;
    let is_closed = view.phase == Phase::Closed;
    document.status = view.phase;
    document.assignee = view.agent.or(last.flatten().filter(|_| is_closed));
    document.involved = involved(view);
    document.queue = view.queue;
    document.priority = view.priority;
    document.started_at_ms = view.started_at_ms;
    document.updated_at_ms = updated_at_ms;
    document.closed_at_ms = is_closed.then_some(view.ended_at_ms.unwrap_or(view.since_ms));
    document.tags = view.features.tags.iter().cloned().collect();
    let disposition = view.disposition.iter();
    document.properties = disposition.map(|code| (DISPOSITION.to_owned(), code.clone())).collect();
    document.fields = add_fields(view.attributes.iter(), &mut document.title, &mut document.text);
    document.text.extend(view.features.tags.iter().cloned());
    document.text.push(view.customer.0.clone());
    for participant in &view.features.external_participants {
        add_value(&mut document.text, &participant.reach.address);
    }
    Ok(document)
}

/// Returns the changes that replace a contact's document and delete those of the IDs that were merged into it.
pub(super) fn contact(replica: &Replica<'_>, profile: &Profile) -> Result<Vec<Change>, EngineError> {
    let customers: Vec<CustomerId> = profile.others.iter().chain([&profile.customer]).cloned().collect();
    let mut document = ContactDocument::new(replica.contact_key(&profile.customer), profile.customer.clone());
    document.aliases.clone_from(&profile.others);
    document.fields = add_fields(profile.fields.iter(), &mut document.title, &mut document.text);
    document.text.extend(customers.iter().map(|id| id.0.clone()));
    for (_, address) in profile.addresses.keys() {
        add_value(&mut document.text, address);
    }
    let (mut queues, mut mentioned) = (BTreeSet::new(), BTreeSet::new());
    for id in replica.latest_conversations(&customers, CONTACT_HISTORY_MAX)? {
        if let Some(visibility) = replica.contact_visibility(id)? {
            queues.extend(visibility.queues);
            mentioned.extend(visibility.mentioned);
        }
    }
    document.queues = queues.into_iter().collect();
    document.involved = mentioned.into_iter().collect();
    document.updated_at_ms = profile.changed_at_ms;
    let merged = profile.others.iter();
    let deletions = merged.map(|other| Change::DeleteContact(replica.contact_key(other)));
    Ok(deletions.chain([Change::Contact(document)]).collect())
}
