//! Redaction of one message, note or file, and of the copies that the cluster made of it.

mod emails;
mod quotes;
pub(crate) mod repeat;
mod subject;
pub(crate) mod third_party;

use std::collections::BTreeMap;

use axum::extract::State;
use channels::inbound::redaction::{PLACEHOLDER, Removal, redact_copies};
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams};
use engine::message_text::full_text;
use engine::query;
use engine::service::privacy;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use futures::future::BoxFuture;
use protocol::access::{Action, Identity};
use protocol::audio_notes::transcript_of;
use protocol::frames::Text;
use protocol::messaging::ChatDetails;
use routing::command::{Author, Body, Command, RedactedKind, Redaction, Value};
use routing::conversation::channels::TRANSCRIPT_OF;
use routing::conversation::files::ORIGINAL_EMAIL;
use routing::event::{ConversationView, Entry, EntryKind};
use routing::ids::{ConversationId, Seq};
use routing::limits::{ATTRIBUTE_VALUE_MAX_BYTES, BODY_MAX_BYTES};
use routing::platform::holds::HoldTarget;
use routing::platform::keys::Slot;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::revisions::{StoredRevision, current_version, delete_file, revisions_of};

/// The maximum number of substrings in one request.
const SUBSTRINGS_MAX: usize = 32;
/// The minimum length in bytes of removed text that is also removed from attributes. Shorter text matches by chance.
const COPY_MIN_BYTES: usize = 6;

/// Returns the public route that redacts a transcript entry.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(redact_entry))
}

/// A request to redact a transcript entry.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RedactEntryRequest {
    /// The exact texts to remove, wherever they occur in the entry. Omit this field to redact the whole entry.
    #[schema(min_items = 1, max_items = 32)]
    pub substrings: Option<Vec<String>>,
}

/// Permanently redacts a message, note or file.
///
/// The whole entry, or each occurrence of the given substrings, is replaced with `[redacted]`. A file is deleted. The
/// stored originals of emails that can contain the text are deleted, and emailed copies of the transcript are redacted.
/// An email also loses its HTML, and its subject is redacted like its text. Redact an `email` entry to remove text from
/// the subject alone. A message from a messaging service also loses its details and edits, and a `channel_event` entry
/// such as an echo can be redacted itself. The earlier versions of an edited or deleted entry are redacted with it, and
/// a substring may occur in any of them. A message that was moved to a new conversation is redacted in both. The
/// conversation may be open, closed or archived.
///
/// # Errors
///
/// - 404 `unknown_conversation` if the conversation does not exist or is not visible to the caller.
/// - 404 `unknown_entry` if the conversation has no such entry.
/// - 409 `legal_hold` if the conversation is under a legal hold.
/// - 422 `invalid_value` if the entry is not a message, note, file, email, channel event, delivery failure or
///   announcement of an external participant, or does not contain one of the substrings.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/entries/{seq}/redact", tag = "messages", request_body = RedactEntryRequest,
    params(("conversation" = String, Path, description = "`conv_…`"), ("seq" = u64, Path, description = "The sequence number of the entry.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("data:erase")), ("x-audit" = json!("always: redact")))
)]
pub async fn redact_entry(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams((conversation, seq)): PathParams<(ConversationId, Seq)>,
    JsonBody(RedactEntryRequest { substrings }): JsonBody<RedactEntryRequest>,
) -> Reply<ReceiptBody> {
    let view = state.authorize(&identity, Action::Read, conversation).await?;
    Box::pin(redact_moved(&state, &identity, &view, seq, substrings.as_deref())).await?;
    Box::pin(redact(&state, &identity, &view, seq, substrings.as_deref(), false)).await
}

/// Redacts the copies of an entry that splits have left in other conversations. They come before the entry itself, so
/// that an interrupted request can be retried.
async fn redact_moved(
    state: &AppState,
    identity: &Identity,
    view: &ConversationView,
    seq: Seq,
    substrings: Option<&[String]>,
) -> Result<(), Problem> {
    let copies = crate::split::copies_of(state, identity.tenant, view.conversation, seq).await?;
    if copies.is_empty() {
        return Ok(());
    }
    let mut affected = Vec::new();
    for one in copies.iter().map(|(copy, _)| copy).chain([view]) {
        affected.push(HoldTarget::Conversation(one.conversation));
        affected.push(HoldTarget::Contact(one.customer.clone()));
    }
    privacy::must_not_be_held(state, identity.tenant, &affected).await?;
    for (copy, seq) in &copies {
        match Box::pin(redact(state, identity, copy, *seq, substrings, false)).await {
            // An earlier attempt has removed the text, or the entry itself is about to be refused.
            Err(problem) if problem.code == "invalid_value" => {}
            result => result.map(drop)?,
        }
    }
    Ok(())
}

/// Implements [`channels::inbound::redaction::SplitRedactor`].
pub(crate) fn redact_moved_whole<'a>(
    state: &'a AppState,
    by: &'a Identity,
    view: &'a ConversationView,
    seq: Seq,
) -> BoxFuture<'a, Result<(), Problem>> {
    Box::pin(redact_moved(state, by, view, seq, None))
}

/// Implements [`privacy::EntryRedactor`].
pub(crate) fn redact_whole<'a>(
    state: &'a AppState,
    by: &'a Identity,
    view: &'a ConversationView,
    seq: Seq,
) -> BoxFuture<'a, Result<(), Problem>> {
    Box::pin(async move { redact(state, by, view, seq, None, false).await.map(drop) })
}

/// Redacts an entry and its copies, without checking access. `removes_author` also removes a third party's address or
/// name.
async fn redact(
    state: &AppState,
    identity: &Identity,
    view: &ConversationView,
    seq: Seq,
    substrings: Option<&[String]>,
    removes_author: bool,
) -> Reply<ReceiptBody> {
    let (tenant, conversation) = (identity.tenant, view.conversation);
    let (entry, slot) = current_version(state, tenant, conversation, seq).await?;
    // A restore to a time before the edit finds the text in the entry itself, and repeats only that entry's redactions.
    if let Some(revision) = StoredRevision::from_entry(&entry.kind) {
        let detail = format!(
            "redact entry {} instead, which includes its earlier versions",
            revision.of
        );
        return Err(Problem::unprocessable("invalid_value", detail));
    }
    let mut versions = Vec::new();
    for record in revisions_of(state, tenant, &entry).await? {
        versions.push(current_version(state, tenant, conversation, record.seq).await?);
    }
    if let Some(parts) = substrings {
        check_substrings(
            identity,
            versions.iter().map(|(version, _)| version).chain([&entry]),
            parts,
        )?;
    }
    let (mut command, removed) = redaction(identity, view, (&entry, slot), substrings)?;
    if !removes_author && matches!(&entry.kind, EntryKind::File { name, .. } if name == ORIGINAL_EMAIL) {
        let detail = "redact the email's message instead, or delete this file";
        return Err(Problem::unprocessable("invalid_value", detail));
    }
    // An emailed transcript contains only the entries that the customer can see.
    let is_public = entry.kind.for_customer();
    let mut copies = Vec::new();
    for id in state.query(tenant, query::DerivedConversations(conversation)).await? {
        copies.extend(state.query(tenant, query::Conversation(id)).await?);
    }
    copies.retain(|copy| is_public && copy.started_at_ms >= entry.at_ms && copy.attributes.contains_key(TRANSCRIPT_OF));
    let affected = copies.iter().chain([view]);
    let mut affected: Vec<_> = affected
        .map(|view| HoldTarget::Conversation(view.conversation))
        .collect();
    affected.push(HoldTarget::Contact(view.customer.clone()));
    privacy::must_not_be_held(state, tenant, &affected).await?;

    let subject = match substrings {
        None => subject::Subject::introduced_by(&crate::export::all_emails(state, tenant, conversation).await?, seq),
        Some(_) => None,
    };
    let attributes = BTreeMap::from_iter(subject.as_ref().and_then(|subject| subject.attribute(view)));
    if let Command::Redact(redaction) = &mut command {
        redaction.attributes.retain(|name, _| !attributes.contains_key(name));
        if removes_author
            && let RedactedKind::Message(Author::ThirdParty { address: name } | Author::External { name }) =
                &mut redaction.kind
        {
            PLACEHOLDER.clone_into(name);
        }
    }

    // The entry itself comes last, so that an interrupted request can be retried.
    for (version, slot) in &versions {
        let (command, _) = redaction(identity, view, (version, *slot), substrings)?;
        let _ = state.submit(identity, RequestKey::own(), command).await?;
    }
    if let EntryKind::File { file, .. } = entry.kind {
        delete_file(state, identity, file).await?;
    }
    let emails = emails::EmailRedaction {
        state,
        identity,
        target: &entry,
        substrings,
        removed: &removed,
        subject: subject.as_ref(),
        attributes: &attributes,
    };
    emails.apply(conversation).await?;
    let remove_parts = |text: &mut String| *text = remove(text, substrings.unwrap_or_default(), usize::MAX);
    let removal = match substrings {
        Some(_) => Removal::Part(&remove_parts),
        None => Removal::Whole,
    };
    redact_copies(state, identity, &entry, removal).await?;
    for copy in &copies {
        let conversation = copy.conversation;
        emails.apply(conversation).await?;
        if let Some((entry, slot)) = state
            .query(tenant, query::EntryVersion { conversation, seq: 1 })
            .await?
        {
            let (command, _) = redaction(identity, copy, (&entry, slot), None)?;
            let _ = state.submit(identity, RequestKey::own(), command).await?;
        }
    }
    state.submit(identity, RequestKey::own(), command).await
}

fn invalid(detail: &str) -> Problem {
    Problem::invalid("invalid_value", "/substrings", detail)
}

/// Checks that each of `parts` occurs in one of the versions of an entry.
fn check_substrings<'a>(
    identity: &Identity,
    versions: impl Iterator<Item = &'a Entry>,
    parts: &[String],
) -> Result<(), Problem> {
    if parts.is_empty() || parts.len() > SUBSTRINGS_MAX {
        return Err(invalid("list between 1 and 32 substrings"));
    }
    let mut texts = Vec::new();
    for version in versions {
        texts.push(full_text(&content(identity, version, Some(&[]))?.1));
    }
    let occurs = |part: &String| !part.is_empty() && texts.iter().any(|text| text.contains(part.as_str()));
    match parts.iter().all(occurs) {
        true => Ok(()),
        false => Err(invalid("each substring must occur in the entry")),
    }
}

/// Returns the type of the entry that replaces `entry`, and the text of `entry`. A channel event is returned without
/// `substrings`, or without any content if they are `None`.
fn content(identity: &Identity, entry: &Entry, substrings: Option<&[String]>) -> Result<(RedactedKind, Text), Problem> {
    if let (EntryKind::Feature(stored), Some(revision)) = (&entry.kind, StoredRevision::from_entry(&entry.kind)) {
        return Ok((RedactedKind::Feature(stored.clone()), revision.previous));
    }
    Ok(match &entry.kind {
        EntryKind::Message { author, body } => (RedactedKind::Message(author.clone()), Text::from(body)),
        EntryKind::Note { by, body } => (RedactedKind::Note(by.clone()), Text::from(body)),
        EntryKind::Whisper { agent, body } => (RedactedKind::Whisper(*agent), Text::from(body)),
        EntryKind::File { .. } if substrings.is_some() => {
            return Err(invalid("a file can only be redacted as a whole"));
        }
        // A message in its place would be visible to the customer, although the entry is not.
        EntryKind::File { name, .. } if name == ORIGINAL_EMAIL => {
            (RedactedKind::Note(identity.principal()), Text::plain(name.as_str()))
        }
        EntryKind::File {
            name, private: true, ..
        } => (RedactedKind::Note(identity.principal()), Text::plain(name.as_str())),
        EntryKind::File { author, name, .. } => (RedactedKind::Message(author.clone()), Text::plain(name.as_str())),
        EntryKind::Email { of, email } => {
            let subject = Text::plain(email.subject.as_str());
            (
                RedactedKind::Email {
                    of: *of,
                    email: email.clone(),
                },
                subject,
            )
        }
        EntryKind::ChannelEvent(event) => {
            let kind = match substrings {
                Some(parts) => Removal::Part(&|text: &mut String| *text = remove(text, parts, usize::MAX)).apply(event),
                None => Removal::Whole.apply(event),
            };
            (kind, Text::plain(ChatDetails::decode(&event.details).all_text()))
        }
        EntryKind::Undelivered { of, why } => (RedactedKind::Undelivered { of: *of }, Text::plain(why.as_str())),
        EntryKind::ExternalParticipant { name, joined } => (
            RedactedKind::ExternalParticipant { joined: *joined },
            Text::plain(name.as_str()),
        ),
        // What remains would not match the entry's schema, so it becomes plain text, like a file.
        EntryKind::Feature(stored) => {
            let kind = match entry.kind.for_customer() {
                true => RedactedKind::Message(Author::System),
                false => RedactedKind::Note(identity.principal()),
            };
            let fields = serde_json::from_str(&stored.json).unwrap_or_default();
            (kind, Text::plain(strings_in(&fields).join("\n")))
        }
        _ => {
            let detail = "this entry has no text that can be redacted";
            return Err(Problem::unprocessable("invalid_value", detail));
        }
    })
}

/// Builds the command that redacts `substrings` in an entry, or the whole entry if there are none. Also returns
/// the removed texts that are long enough to look for elsewhere.
fn redaction(
    identity: &Identity,
    view: &ConversationView,
    (entry, expected): (&Entry, Option<Slot>),
    substrings: Option<&[String]>,
) -> Result<(Command, Vec<String>), Problem> {
    let (mut kind, body) = content(identity, entry, substrings)?;
    // A rich message becomes plain text, because its JSON may spell a substring differently.
    let original = full_text(&body);
    let text = match substrings {
        None => PLACEHOLDER.to_owned(),
        Some(parts) => remove(&original, parts, BODY_MAX_BYTES),
    };
    let mut removed = substrings.map_or_else(|| vec![original.trim().to_owned()], <[String]>::to_vec);
    removed.retain(|part| part.len() >= COPY_MIN_BYTES);
    let attributes = attributes_without(view, &removed);
    if let RedactedKind::Email { email, .. } = &mut kind {
        (email.subject, email.original) = (text.clone(), None);
        **email = std::mem::take(&mut **email).fit();
    }
    if let Some(mut revision) = StoredRevision::from_entry(&entry.kind) {
        revision.previous = Text::plain(text.as_str());
        kind = RedactedKind::Feature(Box::new(revision.to_entry(entry.kind.for_customer())));
    }
    let mut replacement = Body::from(Text::plain(text.as_str()));
    // A transcript keeps the link to its audio, so that redacting the audio removes the rest of it.
    if let (EntryKind::Note { body, .. }, Some(_)) = (&entry.kind, transcript_of(&entry.kind)) {
        replacement.media_type.clone_from(&body.media_type);
    }
    let command = Command::Redact(Box::new(Redaction {
        attributes,
        ..Redaction::new(entry, expected, kind, replacement, identity.principal())
    }));
    Ok((command, removed))
}

/// Returns the string values of a JSON document.
fn strings_in(value: &serde_json::Value) -> Vec<&str> {
    match value {
        serde_json::Value::Array(items) => items.iter().flat_map(strings_in).collect(),
        serde_json::Value::Object(fields) => fields.values().flat_map(strings_in).collect(),
        _ => Vec::from_iter(value.as_str()),
    }
}

/// Replaces every occurrence of `parts` in `text`, and truncates the result to `max_bytes`. Occurrences that overlap or
/// touch get one placeholder.
fn remove(text: &str, parts: &[String], max_bytes: usize) -> String {
    remove_with(text, parts, vec![false; text.len()], max_bytes)
}

/// Like [`remove`], but also replaces the bytes of `text` that are marked in `hidden`.
fn remove_with(text: &str, parts: &[String], mut hidden: Vec<bool>, max_bytes: usize) -> String {
    for (at, part) in parts.iter().flat_map(|part| text.match_indices(part.as_str())) {
        hidden[at..at + part.len()].fill(true);
    }
    let mut result = String::new();
    for (at, character) in text.char_indices() {
        if !hidden[at] {
            result.push(character);
        } else if at == 0 || !hidden[at - 1] {
            result.push_str(PLACEHOLDER);
        }
    }
    result.truncate(result.floor_char_boundary(max_bytes));
    result
}

/// Returns the new values of the text attributes that repeat any of `removed`, such as an email's subject or a question
/// that a bot could not answer.
fn attributes_without(view: &ConversationView, removed: &[String]) -> BTreeMap<String, String> {
    let changed = view.attributes.iter().filter_map(|(name, value)| {
        let Value::Text(old) = value else { return None };
        // An attribute that holds a long message is truncated.
        let is_truncated_copy =
            old.len() > ATTRIBUTE_VALUE_MAX_BYTES / 8 && removed.iter().any(|part| part.starts_with(old.as_str()));
        let new = match is_truncated_copy {
            true => PLACEHOLDER.to_owned(),
            false => remove(old, removed, ATTRIBUTE_VALUE_MAX_BYTES),
        };
        (new != *old && name != TRANSCRIPT_OF).then(|| (name.clone(), new))
    });
    changed.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_substrings_are_removed_together() {
        let parts = ["暗証 12", "1234"].map(str::to_owned);
        assert_eq!(
            remove("暗証 1234, again 1234.", &parts, 100),
            "[redacted], again [redacted]."
        );
        assert_eq!(remove("nothing", &parts, 4), "noth");
    }
}
