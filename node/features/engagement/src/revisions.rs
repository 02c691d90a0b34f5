//! Authors' edits and deletions of their own notes and web chat messages.
//!
//! A revision replaces the entry as a redaction does, so lists, search, exports, bots and clients of release 1.0 all get
//! the current text without knowing about revisions. An [`EntryRevised`] entry records it. That entry also stores the
//! previous version, which only [`list_versions`] returns. The version is therefore encrypted, held, archived and erased
//! with the transcript. A customer's revision also replaces the copies that splits have made of the entry.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::http::StatusCode;
use channels::inbound::redaction::{Removal, redact_copies, redact_handoff_notes};
use engine::feature::{Audience, EntryType};
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams};
use engine::query::{self, FileState};
use engine::service::privacy;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use protocol::access::{Action, Identity, permit_on};
use protocol::attribute::reserved::UNANSWERED;
use protocol::audio_notes;
use protocol::frames::Text;
use routing::command::{Author, Command, Principal, RedactedKind, Redaction, Revision, Value};
use routing::conversation::files::ORIGINAL_EMAIL;
use routing::event::{ConversationView, DELETED, Entry, EntryKind, PLACEHOLDER};
use routing::ids::{AgentId, ConversationId, CustomerId, FileId, Millis, Seq, TenantId};
use routing::platform::feature_history::FeatureEntry;
use routing::platform::holds::HoldTarget;
use routing::platform::keys::Slot;
use runtime::limits::ENTRIES_PAGE_MAX;
use runtime::metrics;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// How long a customer can edit or delete a message, so that they cannot rewrite what an agent has acted on.
const CUSTOMER_WINDOW_MS: Millis = 15 * 60_000;

/// Returns the public routes that revise entries and read their history.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(edit_entry, delete_entry))
        .routes(routes!(list_versions))
}

/// The author edited or deleted an earlier entry. A `redacted` entry with the new text follows. The customer sees both
/// if they can see the revised entry.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub struct EntryRevised {
    /// The sequence number of the revised entry.
    pub of: u64,
    /// Whether the entry was deleted, so that its text is `[deleted]`.
    pub deleted: bool,
}

impl EntryType for EntryRevised {
    const KIND: &str = protocol::conversation::ENTRY_REVISED;
    /// `StoredRevision::to_entry` uses the audience of the revised entry instead.
    const AUDIENCE: Audience = Audience::Staff;
}

/// The stored form of an [`EntryRevised`].
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredRevision {
    pub of: Seq,
    deleted: bool,
    /// The version that the revision replaced. The underscore keeps it out of the API and the feed.
    #[serde(rename = "_previous")]
    pub previous: Text,
}

impl StoredRevision {
    /// Returns the revision that an entry records, if any.
    pub(crate) fn from_entry(kind: &EntryKind) -> Option<Self> {
        match kind {
            EntryKind::Feature(entry) if entry.kind == EntryRevised::KIND => serde_json::from_str(&entry.json).ok(),
            _ => None,
        }
    }

    pub(crate) fn to_entry(&self, for_customer: bool) -> FeatureEntry {
        FeatureEntry {
            kind: EntryRevised::KIND.to_owned(),
            audience: if for_customer {
                Audience::Everyone
            } else {
                Audience::Staff
            },
            json: serde_json::json!(self).to_string(),
        }
    }
}

/// Returns the entries after `after` that `is_wanted` accepts.
async fn entries_where(
    state: &AppState,
    tenant: TenantId,
    (conversation, mut after): (ConversationId, Seq),
    is_wanted: impl Fn(&EntryKind) -> bool + Send,
) -> Result<Vec<Entry>, Problem> {
    let mut found = Vec::new();
    loop {
        let question = query::Entries {
            conversation,
            after,
            limit: ENTRIES_PAGE_MAX,
        };
        let page = state.query(tenant, question).await?;
        let Some(last) = page.last() else { return Ok(found) };
        after = last.seq;
        found.extend(page.into_iter().filter(|entry| is_wanted(&entry.kind)));
    }
}

/// Returns the entries that record the revisions of `entry`, oldest first.
pub(crate) async fn revisions_of(state: &AppState, tenant: TenantId, entry: &Entry) -> Result<Vec<Entry>, Problem> {
    let seq = entry.seq;
    let is_revision = move |kind: &EntryKind| StoredRevision::from_entry(kind).is_some_and(|it| it.of == seq);
    entries_where(state, tenant, (entry.conversation, seq), is_revision).await
}

/// Returns an entry, and the number that identifies its current version.
pub(crate) async fn current_version(
    state: &AppState,
    tenant: TenantId,
    conversation: ConversationId,
    seq: Seq,
) -> Result<(Entry, Option<Slot>), Problem> {
    let found = state.query(tenant, query::EntryVersion { conversation, seq }).await?;
    found.ok_or_else(|| unknown_entry(seq))
}

pub(crate) fn unknown_entry(seq: Seq) -> Problem {
    Problem::not_found("unknown_entry", format!("the conversation has no entry {seq}"))
}

fn not_recallable(detail: &str) -> Problem {
    Problem::new(StatusCode::CONFLICT, "not_recallable", detail)
}

/// Returns who wrote an entry, the kind of its replacement, and its text. `customer` is the conversation's customer, if
/// they are the caller.
fn authorship(kind: &EntryKind, customer: Option<&CustomerId>) -> Option<(Principal, RedactedKind, Text)> {
    let writer = |author: &Author| match author {
        Author::Customer => customer.cloned().map(Principal::Customer),
        Author::Agent { agent, .. } | Author::Participant { agent } => Some(Principal::Agent(*agent)),
        Author::Supervisor(by) => Some(by.clone()),
        _ => None,
    };
    Some(match kind {
        EntryKind::Message { author, body } => (writer(author)?, RedactedKind::Message(author.clone()), body.into()),
        EntryKind::Note { by, body } => (by.clone(), RedactedKind::Note(by.clone()), body.into()),
        EntryKind::Whisper { agent, body } => (Principal::Agent(*agent), RedactedKind::Whisper(*agent), body.into()),
        EntryKind::File {
            author, name, private, ..
        } if name != ORIGINAL_EMAIL => {
            let by = writer(author)?;
            let kind = match private {
                true => RedactedKind::Note(by.clone()),
                false => RedactedKind::Message(author.clone()),
            };
            (by, kind, Text::plain(name.as_str()))
        }
        _ => return None,
    })
}

/// Checks that only clients, which replace their copy, have received an entry.
async fn check_recallable(
    state: &AppState,
    tenant: TenantId,
    view: &ConversationView,
    entry: &Entry,
) -> Result<(), Problem> {
    let seq = entry.seq;
    let refuse = |detail: &str| Err(not_recallable(detail));
    if entry.kind.for_customer() {
        if !view.live || view.channel.is_spoken() {
            return refuse("only web chat can recall a message; send a correction instead");
        }
        if view.features.external_participants.iter().any(|one| one.since < seq) {
            return refuse("the message was forwarded to an external participant; send a correction instead");
        }
    }
    // An email to third parties is stored as a note.
    let is_reply = entry.kind.for_customer();
    let is_email = move |kind: &EntryKind| {
        let EntryKind::Email { of, email } = kind else {
            return false;
        };
        // The follow-up of a chat carries every reply from the one that it quotes.
        let follow_up = email.composition.as_ref().filter(|it| is_reply && !it.is_composed);
        let first = follow_up.and_then(|it| it.quoted.last()).unwrap_or(of);
        (*first..=*of).contains(&seq)
    };
    let emails = entries_where(state, tenant, (entry.conversation, seq), is_email).await?;
    match emails.is_empty() {
        true => Ok(()),
        false => refuse("the text was sent by email, which cannot be recalled; send a correction instead"),
    }
}

/// Deletes the file of an entry that is being replaced, unless that was done before.
pub(crate) async fn delete_file(state: &AppState, identity: &Identity, file: FileId) -> Result<(), Problem> {
    match state.query(identity.tenant, query::File(file)).await? {
        Some(FileState::Whole(head)) => files::routes::delete_file(state, identity, &head).await,
        _ => Ok(()),
    }
}

fn is_editable(body: &Text) -> bool {
    body.media_type == "text/plain" || body.media_type == text::markdown::MEDIA_TYPE
}

/// Returns the current versions of the copies that splits have left of the calling customer's entry, farthest first.
async fn split_copies(
    state: &AppState,
    identity: &Identity,
    entry: &Entry,
) -> Result<Vec<(Entry, Option<Slot>)>, Problem> {
    let (tenant, mut versions) = (identity.tenant, Vec::new());
    for (view, seq) in crate::split::copies_of(state, tenant, entry.conversation, entry.seq).await? {
        // Nobody may write into the conversation of another customer.
        if !identity.may_see(&view) {
            return Err(not_recallable(
                "the message was copied to another conversation; send a correction instead",
            ));
        }
        let version = current_version(state, tenant, view.conversation, seq).await?;
        check_recallable(state, tenant, &view, &version.0).await?;
        versions.push(version);
    }
    versions.reverse();
    Ok(versions)
}

/// Replaces one entry of the caller with `body`. Deletes its file and the file's transcript, and redacts the handoff
/// notes and the bot's unanswered question that may repeat it.
async fn replace(
    state: &AppState,
    identity: &Identity,
    (entry, expected): (Entry, Option<Slot>),
    body: Text,
    mentions: Vec<AgentId>,
) -> Reply<ReceiptBody> {
    let (by, kind, previous) = authorship(&entry.kind, identity.customer()).ok_or_else(Problem::internal)?;
    // The entry comes last, so that an interrupted request can be retried.
    if let EntryKind::File { file, .. } = entry.kind {
        delete_file(state, identity, file).await?;
        // A customer cannot redact, so the transcript's author does.
        let transcriber = Identity::operator(identity.tenant, audio_notes::ACTOR);
        Box::pin(redact_copies(state, &transcriber, &entry, Removal::Whole)).await?;
    } else if body == previous {
        return Ok(axum::Json(ReceiptBody {
            at_ms: runtime::clock::now_ms(),
            conversation: Some(entry.conversation),
            seq: None,
            epoch: None,
            repeated: true,
        }));
    } else {
        let summarizer = Identity::operator(identity.tenant, "ai_agent");
        match Box::pin(redact_handoff_notes(state, &summarizer, &entry, Removal::Whole)).await {
            // A hold keeps the notes as they are, but does not prevent a revision.
            Err(problem) if problem.code == "legal_hold" => {}
            result => result?,
        }
    }
    let mut attributes = BTreeMap::new();
    // A customer must not be able to change other attributes by sending their values and deleting them.
    if identity.customer().is_some()
        && let Some(view) = (state.query(identity.tenant, query::Conversation(entry.conversation))).await?
        && let Some(Value::Text(question)) = view.attributes.get(UNANSWERED)
    {
        // A bot keeps the start of the messages that it could not answer, on one line.
        let text = previous.text.replace(char::is_control, " ");
        if question.contains(text.trim()) || text.contains(question.trim()) {
            attributes.insert(UNANSWERED.to_owned(), PLACEHOLDER.to_owned());
        }
    }
    let deleted = body.text == DELETED;
    let record = StoredRevision {
        of: entry.seq,
        deleted,
        previous,
    };
    let command = Command::Revise(Box::new(Revision {
        replacement: Redaction {
            attributes,
            ..Redaction::new(&entry, expected, kind, body.into(), by)
        },
        record: record.to_entry(entry.kind.for_customer()),
        mentions,
    }));
    let receipt = state.submit(identity, RequestKey::own(), command).await?;
    metrics::inbox::entry_revised(if deleted { "delete" } else { "edit" });
    Ok(receipt)
}

/// Replaces one of the caller's entries with `edit`, or deletes it if that is `None`.
async fn revise(
    state: &AppState,
    identity: &Identity,
    (conversation, seq): (ConversationId, Seq),
    edit: Option<EditEntryRequest>,
) -> Reply<ReceiptBody> {
    let tenant = identity.tenant;
    let view = state.authorize(identity, Action::Read, conversation).await?;
    let (entry, expected) = current_version(state, tenant, conversation, seq).await?;
    let is_customer = identity.customer().is_some();
    if is_customer && !entry.kind.for_customer() {
        return Err(unknown_entry(seq));
    }
    let own = authorship(&entry.kind, identity.customer()).filter(|(by, ..)| *by == identity.principal());
    let Some((_, kind, previous)) = own else {
        return Err(Problem::forbidden(
            "only its author can edit or delete a message or note",
        ));
    };
    let copies = match is_customer {
        true => Box::pin(split_copies(state, identity, &entry)).await?,
        false => Vec::new(),
    };
    // A copy has the time of its split, which must not extend the window.
    let written_ms = copies
        .iter()
        .fold(entry.at_ms, |first, (copy, _)| first.min(copy.at_ms));
    if is_customer && runtime::clock::now_ms() > written_ms + CUSTOMER_WINDOW_MS {
        return Err(not_recallable(
            "a customer can change a message for 15 minutes; send a correction instead",
        ));
    }
    check_recallable(state, tenant, &view, &entry).await?;
    let is_file = matches!(entry.kind, EntryKind::File { .. });
    let deleted = edit.is_none();
    let (body, mut mentions) = match edit {
        None => (Text::plain(DELETED), Vec::new()),
        Some(EditEntryRequest { body, mentions }) => (body, mentions),
    };
    if !deleted {
        let is_placeholder = |body: &Text| [DELETED, PLACEHOLDER].contains(&body.text.as_str());
        if is_file || !is_editable(&previous) || is_placeholder(&previous) {
            let detail = "only text can be edited, and not after it was deleted or redacted";
            return Err(Problem::unprocessable("invalid_value", detail));
        }
        if body.text.trim().is_empty() || !is_editable(&body) || is_placeholder(&body) {
            let detail = "give the new text as plain text or Markdown, or delete the entry";
            return Err(Problem::invalid("invalid_value", "/body", detail));
        }
    }
    // A mention grants access, which nobody may do for themselves.
    mentions.retain(|agent| Some(*agent) != identity.agent());
    if !mentions.is_empty() {
        if !matches!(kind, RedactedKind::Note(Principal::Agent(_))) {
            let detail = "only an agent's note can mention colleagues";
            return Err(Problem::invalid("invalid_value", "/mentions", detail));
        }
        permit_on(identity, Action::PostNote, &view)?;
    }
    if is_customer && is_file {
        let mut affected = vec![HoldTarget::Conversation(conversation)];
        affected.extend(
            copies
                .iter()
                .map(|(copy, _)| HoldTarget::Conversation(copy.conversation)),
        );
        match privacy::must_not_be_held(state, tenant, &affected).await {
            // A customer must not learn of a legal hold.
            Err(problem) if problem.code == "legal_hold" => {
                return Err(not_recallable("the file can no longer be deleted"));
            }
            result => result?,
        }
    }
    // The copies come first, so that an interrupted request can be retried.
    for copy in copies {
        let _ = replace(state, identity, copy, body.clone(), Vec::new()).await?;
    }
    replace(state, identity, (entry, expected), body, mentions).await
}

/// The new version of a message or note.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EditEntryRequest {
    /// The new content, as `text/plain` or `text/markdown`.
    pub body: Text,
    /// For a note, the IDs of the agents whom the edit adds as mentions. They are notified and gain read access to the
    /// conversation. Your own ID is ignored.
    #[serde(default)]
    #[schema(max_items = 16)]
    pub mentions: Vec<AgentId>,
}

/// Edits one of your notes or web chat messages.
///
/// Everyone who can see the entry gets the new text, and the previous version is kept for auditors. The conversation may
/// be closed or under a legal hold. The response's `seq` is that of the `entry_revised` entry, or `null` if the text was
/// already the same.
///
/// # Errors
///
/// - 403 `forbidden` if you did not write the entry.
/// - 404 `unknown_conversation` or `unknown_entry` if there is no such conversation or entry.
/// - 409 `not_recallable` if the text was sent by email or through another service, or if you are a customer and it is
///   more than 15 minutes old.
/// - 422 `invalid_value` if the entry is not text, or was deleted or redacted as a whole.
#[utoipa::path(
    patch, path = "/v1/conversations/{conversation}/entries/{seq}", tag = "messages", request_body = EditEntryRequest,
    params(("conversation" = String, Path, description = "`conv_…`"), ("seq" = u64, Path, description = "The sequence number of the entry.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("customer | conversations:handle | conversations:write")), ("x-audit" = json!("always: revise_entry")))
)]
pub async fn edit_entry(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(entry): PathParams<(ConversationId, Seq)>,
    JsonBody(edit): JsonBody<EditEntryRequest>,
) -> Reply<ReceiptBody> {
    Box::pin(revise(&state, &identity, entry, Some(edit))).await
}

/// Deletes one of your notes, or unsends one of your web chat messages or files.
///
/// Its text becomes `[deleted]`, and the previous version is kept for auditors. Of a file, only the name is kept, and
/// the transcript of a voice message is redacted. A reply that was unsent still counts as a response.
///
/// # Errors
///
/// - 403 `forbidden` if you did not write the entry.
/// - 404 `unknown_conversation` or `unknown_entry` if there is no such conversation or entry.
/// - 409 `not_recallable` if the text was sent by email or through another service, or if you are a customer and it is
///   more than 15 minutes old.
/// - 409 `legal_hold` if the entry is a file and the conversation is under a legal hold.
#[utoipa::path(
    delete, path = "/v1/conversations/{conversation}/entries/{seq}", tag = "messages",
    params(("conversation" = String, Path, description = "`conv_…`"), ("seq" = u64, Path, description = "The sequence number of the entry.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("customer | conversations:handle | conversations:write")), ("x-audit" = json!("always: revise_entry")))
)]
pub async fn delete_entry(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(entry): PathParams<(ConversationId, Seq)>,
) -> Reply<ReceiptBody> {
    Box::pin(revise(&state, &identity, entry, None)).await
}

/// One version of a message or note.
#[derive(Debug, Serialize, ToSchema)]
pub struct EntryHistoryVersion {
    /// When the author wrote this version, in Unix milliseconds.
    pub at_ms: Millis,
    /// Its content. That of a file is the file's name.
    pub body: Text,
}

/// The versions of a message or note.
#[derive(Debug, Serialize, ToSchema)]
pub struct EntryHistory {
    /// The versions, oldest first. The last one is the current one.
    pub versions: Vec<EntryHistoryVersion>,
}

/// Lists the versions of a message or note that its author edited or deleted.
///
/// Redacted text is removed from every version.
///
/// # Errors
/// Returns 404 `unknown_conversation` or `unknown_entry` if there is no such conversation or entry.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/entries/{seq}/versions", tag = "messages",
    params(("conversation" = String, Path, description = "`conv_…`"), ("seq" = u64, Path, description = "The sequence number of the entry.")),
    responses((status = 200, body = EntryHistory)),
    extensions(("x-permission" = json!("audit:read")), ("x-audit" = json!("read: read_entry_versions")))
)]
pub async fn list_versions(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams((conversation, seq)): PathParams<(ConversationId, Seq)>,
) -> Reply<EntryHistory> {
    state.authorize(&identity, Action::Read, conversation).await?;
    let (entry, _) = current_version(&state, identity.tenant, conversation, seq).await?;
    let (mut versions, mut at_ms) = (Vec::new(), entry.at_ms);
    for record in revisions_of(&state, identity.tenant, &entry).await? {
        let body = StoredRevision::from_entry(&record.kind).map(|revision| revision.previous);
        versions.extend(body.map(|body| EntryHistoryVersion { at_ms, body }));
        at_ms = record.at_ms;
    }
    let current = entry.kind.replacement_body();
    versions.extend(current.as_ref().map(|body| EntryHistoryVersion {
        at_ms,
        body: body.into(),
    }));
    Ok(axum::Json(EntryHistory { versions }))
}
