//! Copies a customer's message to a new conversation.
//!
//! A transcript never loses an entry, and each conversation has its own keys. The new conversation therefore gets a copy
//! of the message and its files, and a [`ConversationSplit`] entry in each transcript links the two. The new
//! conversation derives from the old one, whose erasure and legal holds reach it. Redaction and a customer's revision
//! find the other copies of an entry with [`copies_of`], and deletion those of a file with
//! [`copies_of_file`].

use axum::extract::State;
use engine::feature::{Audience, EntryType};
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams};
use engine::query::{self, FileState};
use engine::service::commands::Start;
use engine::service::privacy;
use engine::service::records::Transaction;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use files::email::{EmailFile, EmailFileKind};
use futures::future::BoxFuture;
use policy::rules::RoutingOverrides;
use protocol::access::{Action, Identity, permit_on};
use protocol::attribute::{Attributes, reserved};
use protocol::frames::Text;
use routing::command::{Author, STAFF_ATTRIBUTES, TicketOrigin, Value};
use routing::conversation::email::Email;
use routing::conversation::files::FileHead;
use routing::event::{ConversationView, Entry, EntryKind};
use routing::ids::{AgentId, ConversationId, FileId, Seq, TenantId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// The sequence number of the copied message, or of the first entry if only files were copied.
const COPY_SEQ: Seq = 1;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(split_conversation))
}

/// A request to copy a message to a new conversation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SplitRequest {
    /// The subject of the new conversation, on one line. Defaults to the subject of the email, if the message is one.
    #[schema(max_length = 500)]
    subject: Option<String>,
    /// Whether the routing rules choose the queue and the assignee. Otherwise the new conversation stays in the same
    /// queue, and a person who makes the request becomes its assignee. Defaults to `false`.
    route: Option<bool>,
}

/// The result of copying a message to a new conversation.
#[derive(Debug, Serialize, ToSchema)]
struct SplitResponse {
    /// The ID of the new conversation.
    id: ConversationId,
    /// Its number.
    number: u64,
}

/// The side of a split on which the other conversation is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum SplitDirection {
    /// This conversation began with a message of the other one.
    From,
    /// A message of this conversation began the other one.
    Into,
}

/// Staff copied a message to a new conversation. Both conversations have this entry, and only staff see it.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct ConversationSplit {
    /// The ID of the other conversation.
    other: ConversationId,
    /// The side on which the other conversation is.
    direction: SplitDirection,
    /// The `seq` of the message or file in the original conversation.
    of: u64,
    /// The person who copied it. Absent for an API key.
    #[serde(skip_serializing_if = "Option::is_none")]
    agent: Option<AgentId>,
}

impl EntryType for ConversationSplit {
    const KIND: &'static str = protocol::conversation::SPLIT;
    const AUDIENCE: Audience = Audience::Staff;
    const VERBATIM_FIELDS: &'static [&'static str] = &["other", "direction", "agent"];
}

/// Returns the ID of a file's copy in the new conversation `copy`. Applied to that ID, it returns the original's.
fn counterpart(file: FileId, copy: ConversationId) -> FileId {
    FileId(file.0 ^ copy.0)
}

/// Returns the headers of the message `seq`, if it is an email.
fn email_of(entries: &[Entry], seq: Seq) -> Option<&Email> {
    entries.iter().find_map(|entry| match &entry.kind {
        EntryKind::Email { of, email } if *of == seq => Some(&**email),
        _ => None,
    })
}

/// Returns the customer's files from the entry `seq` up to the next message.
fn files_from(entries: &[Entry], seq: Seq) -> Vec<FileId> {
    let is_own = |entry: &&Entry| entry.seq == seq || !matches!(entry.kind, EntryKind::Message { .. });
    let own = entries.iter().filter(|entry| entry.seq >= seq).take_while(is_own);
    let files = own.filter_map(|entry| match &entry.kind {
        EntryKind::File { author, file, .. } if *author == Author::Customer && entry.kind.for_customer() => Some(*file),
        _ => None,
    });
    files.collect()
}

/// Returns whether the new conversation gets an attribute. What staff and bots have noted is about the old topic.
fn is_inherited(name: &str) -> bool {
    [reserved::RECIPIENT, reserved::SENDER].contains(&name)
        || !(name.starts_with(STAFF_ATTRIBUTES)
            || [reserved::SUBJECT, reserved::HUMAN_REQUESTED, reserved::UNANSWERED].contains(&name))
}

/// Copies a customer's message to a new conversation.
///
/// The new conversation has the same customer and channel, and begins with a copy of the message and its files. The
/// original stays in its transcript. A `split` entry in each conversation refers to the other. The customer of a web
/// chat sees the new chat at once. Other customers are sent nothing until staff reply. An email reply answers the copied
/// email.
///
/// Redacting or deleting either copy affects both. Erasing this conversation also erases the new one, or only redacts the
/// copy if the two no longer have the same contact. If the request fails while it copies the files, repeat it with the same
/// `Idempotency-Key`.
///
/// # Errors
/// Returns `unknown_entry` if the entry is not a message or file from the customer, and `invalid` if the conversation is
/// a call. Returns `no_queue` if the routing rules select no queue.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/entries/{seq}/split", tag = "conversations", request_body = SplitRequest,
    params(
        ("conversation" = String, Path, description = "The ID of the conversation."),
        ("seq" = u64, Path, description = "The sequence number of the message or file.")
    ),
    responses((status = 200, body = SplitResponse)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:manage")),
        ("x-audit" = json!("always: split_conversation"))
    )
)]
async fn split_conversation(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    PathParams((conversation, seq)): PathParams<(ConversationId, Seq)>,
    JsonBody(request): JsonBody<SplitRequest>,
) -> Reply<SplitResponse> {
    let view = state.authorize(&identity, Action::Update, conversation).await?;
    permit_on(&identity, Action::Read, &view)?;
    let (tenant, agent) = (identity.tenant, identity.agent());
    let entries = privacy::entries(&state, tenant, conversation).await?;
    let message = match entries.iter().find(|entry| entry.seq == seq).map(|entry| &entry.kind) {
        Some(EntryKind::Message { author, body }) if *author == Author::Customer => Some(body.clone()),
        Some(kind @ EntryKind::File { author, .. }) if *author == Author::Customer && kind.for_customer() => None,
        _ => {
            let detail = format!("entry {seq} is not a message or file from the customer");
            return Err(Problem::not_found("unknown_entry", detail));
        }
    };
    let email = email_of(&entries, seq);
    let subject = request.subject.filter(|subject| !subject.trim().is_empty());
    if subject.as_ref().is_some_and(|it| it.contains(char::is_control)) {
        let detail = "a subject must be one line of text";
        return Err(Problem::invalid("invalid", "/subject", detail));
    }
    let subject = subject.or_else(|| Some(mail::subject::strip_prefixes(&email?.subject).to_owned()));

    let (customer, channel) = (view.customer.clone(), view.channel.clone());
    let mut start = Start::new(&identity, customer, channel, Attributes::default(), None)?;
    let inherited = view.attributes.iter().filter(|(name, _)| is_inherited(name));
    start.attributes = inherited.map(|(name, value)| (name.clone(), value.clone())).collect();
    (start.attributes).extend(subject.map(|subject| (reserved::SUBJECT.to_owned(), Value::Text(subject))));
    start.message = message.as_ref().map(Text::from);
    let is_routed = request.route.unwrap_or(false);
    let wishes = RoutingOverrides {
        queues: Vec::from_iter(view.queue.filter(|_| !is_routed)),
        ..RoutingOverrides::default()
    };
    let classification = state.classify(&identity, &mut start, &wishes).await?;
    let proposed = start.conversation;
    let origin = TicketOrigin::Split {
        source: conversation,
        message,
        email: email.map(|email| Box::new(copy_of_email(email, proposed))),
    };
    let to = state.query(tenant, query::ReplyAddress(conversation)).await?;
    let assignee = agent.filter(|_| !is_routed);
    let command = start.ticket_command(&identity, classification, to, assignee, origin);
    let link = |other, direction| ConversationSplit {
        other,
        direction,
        of: seq,
        agent,
    };
    let mut transaction = Transaction::with_command(command);
    transaction.add_entry(proposed, &link(conversation, SplitDirection::From));
    transaction.add_entry(conversation, &link(proposed, SplitDirection::Into));
    let command = state.records(tenant).prepare(transaction).await?;
    let axum::Json(receipt) = state.submit(&identity, key, command).await?;
    // After a retry, this is not the ID that was proposed now.
    let id = receipt.conversation.ok_or_else(Problem::internal)?;

    let files = match email {
        Some(email) => email.attachments.iter().map(|attachment| attachment.file).collect(),
        None => files_from(&entries, seq),
    };
    let content = email.and_then(|email| email.content);
    for file in content.into_iter().chain(files) {
        Box::pin(copy_file(&state, &identity, file, id, content == Some(file))).await?;
    }
    let number = state.view(tenant, id).await?.number;
    Ok(axum::Json(SplitResponse { id, number }))
}

fn copy_of_email(email: &Email, copy: ConversationId) -> Email {
    let mut email = email.clone();
    (email.content, email.original) = (email.content.map(|file| counterpart(file, copy)), None);
    for attachment in &mut email.attachments {
        attachment.file = counterpart(attachment.file, copy);
    }
    email
}

/// Copies a file to the new conversation, unless it was deleted or has been copied before.
async fn copy_file(
    state: &AppState,
    identity: &Identity,
    file: FileId,
    conversation: ConversationId,
    is_content: bool,
) -> Result<(), Problem> {
    let Some(FileState::Whole(head)) = state.query(identity.tenant, query::File(file)).await? else {
        return Ok(());
    };
    let content = files::routes::read_content(state, identity.tenant, file).await?;
    let (name, media_type) = (head.name, head.media_type);
    let copy = EmailFile {
        conversation,
        file: counterpart(file, conversation),
        author: Author::Customer,
        kind: match is_content {
            true => EmailFileKind::Content,
            false => EmailFileKind::Attachment { name, media_type },
        },
        content: content.into(),
    };
    files::email::store(state, identity, copy).await
}

/// What identifies an entry in one conversation, in a form that can be translated for the other side of a split.
#[derive(Clone, Copy, PartialEq)]
enum Copied {
    Message(Seq),
    /// The headers of this message.
    Email(Seq),
    File(FileId),
}

impl Copied {
    fn of(entry: &Entry) -> Option<Self> {
        match &entry.kind {
            EntryKind::Message { author, .. } if *author == Author::Customer => Some(Self::Message(entry.seq)),
            EntryKind::Email { of, .. } => Some(Self::Email(*of)),
            EntryKind::File { file, .. } => Some(Self::File(*file)),
            _ => None,
        }
    }

    /// Returns what this entry of `conversation` is in the conversation that `link` refers to, if it was copied.
    fn across(self, conversation: ConversationId, link: &ConversationSplit) -> Option<Self> {
        let (here, there, copy) = match link.direction {
            SplitDirection::Into => (link.of, COPY_SEQ, link.other),
            SplitDirection::From => (COPY_SEQ, link.of, conversation),
        };
        match self {
            Self::Message(seq) => (seq == here).then_some(Self::Message(there)),
            Self::Email(seq) => (seq == here).then_some(Self::Email(there)),
            Self::File(file) => Some(Self::File(counterpart(file, copy))),
        }
    }
}

/// Returns the entries of other conversations that splits have made equal to the entry `seq`, in either direction.
pub(crate) async fn copies_of(
    state: &AppState,
    tenant: TenantId,
    conversation: ConversationId,
    seq: Seq,
) -> Result<Vec<(ConversationView, Seq)>, Problem> {
    let found = state.query(tenant, query::EntryVersion { conversation, seq }).await?;
    let wanted = found.and_then(|(entry, _)| Copied::of(&entry));
    let (mut pending, mut copies) = (Vec::from_iter(wanted.map(|it| (conversation, it))), Vec::new());
    let mut seen = vec![conversation];
    while let Some((id, wanted)) = pending.pop() {
        let Some(view) = state.query(tenant, query::Conversation(id)).await? else {
            continue;
        };
        let entries = privacy::entries(state, tenant, id).await?;
        let Some(entry) = entries.iter().find(|entry| Copied::of(entry) == Some(wanted)) else {
            continue;
        };
        if id != conversation {
            copies.push((view, entry.seq));
        }
        for link in entries.iter().filter_map(|it| ConversationSplit::from_entry(&it.kind)) {
            if let Some(there) = wanted.across(id, &link).filter(|_| !seen.contains(&link.other)) {
                seen.push(link.other);
                pending.push((link.other, there));
            }
        }
    }
    Ok(copies)
}

/// Implements [`files::routes::CopyFinder`]. It follows the IDs of files, because the HTML of an email has no entry.
pub(crate) fn copies_of_file<'a>(
    state: &'a AppState,
    tenant: TenantId,
    head: &'a FileHead,
) -> BoxFuture<'a, Result<Vec<FileHead>, Problem>> {
    Box::pin(async move {
        let (mut pending, mut seen) = (vec![(head.conversation, head.file)], vec![head.conversation]);
        let mut copies = Vec::new();
        while let Some((id, file)) = pending.pop() {
            if state.query(tenant, query::Conversation(id)).await?.is_none() {
                continue;
            }
            if id != head.conversation
                && let Some(FileState::Whole(copy)) = state.query(tenant, query::File(file)).await?
                && copy.conversation == id
            {
                copies.push(copy);
            }
            let entries = privacy::entries(state, tenant, id).await?;
            for link in entries.iter().filter_map(|it| ConversationSplit::from_entry(&it.kind)) {
                if let Some(Copied::File(there)) = Copied::File(file).across(id, &link)
                    && !seen.contains(&link.other)
                {
                    seen.push(link.other);
                    pending.push((link.other, there));
                }
            }
        }
        Ok(copies)
    })
}
