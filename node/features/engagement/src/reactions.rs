//! Reactions of staff to internal notes, and of customers to replies.
//!
//! Each change is a transcript entry, so it reaches open transcripts without another request, and is archived and erased
//! with the conversation. For a note, a reader takes the latest entry for each member and emoji. For a reply, the latest
//! entry is the customer's only reaction.

use axum::extract::State;
use engine::feature::{Audience, EntryType};
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams};
use engine::service::receipt::ReceiptBody;
use engine::service::records::Transaction;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use protocol::access::{Action, Identity, permit_on};
use routing::command::Author;
use routing::event::EntryKind;
use routing::ids::{AgentId, ConversationId, Seq};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::revisions::{current_version, unknown_entry};

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(react_to_entry))
}

/// An emoji with which a person can react to an entry.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum ReactionEmoji {
    /// Agreement.
    ThumbsUp,
    /// Disagreement.
    ThumbsDown,
    /// It is done.
    Check,
    /// The member is looking into it.
    Eyes,
    /// Thanks.
    Thanks,
    /// A heart.
    Heart,
    /// Laughter.
    Laugh,
    /// Celebration.
    Party,
}

/// A member of staff added or removed a reaction to a note. Only staff see this entry.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct NoteReaction {
    /// The sequence number of the note.
    of: u64,
    /// The member who reacted.
    agent: AgentId,
    /// The reaction.
    emoji: ReactionEmoji,
    /// Whether the member took the reaction back.
    removed: bool,
}

impl EntryType for NoteReaction {
    const KIND: &'static str = "note_reaction";
    const AUDIENCE: Audience = Audience::Staff;
    const VERBATIM_FIELDS: &'static [&'static str] = &["agent", "emoji"];
}

/// The customer changed their reaction to a reply. It replaces their earlier one.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct CustomerReaction {
    /// The sequence number of the message or file.
    of: u64,
    /// The reaction.
    emoji: ReactionEmoji,
    /// Whether the customer took the reaction back.
    removed: bool,
}

impl EntryType for CustomerReaction {
    const KIND: &'static str = "customer_reaction";
    const AUDIENCE: Audience = Audience::Everyone;
    const VERBATIM_FIELDS: &'static [&'static str] = &["emoji"];
}

/// A request to add or remove a reaction.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ReactionRequest {
    /// The reaction.
    emoji: ReactionEmoji,
    /// Whether to take the reaction back. Defaults to `false`.
    removed: Option<bool>,
}

/// Adds or removes your reaction to a note or a reply.
///
/// Staff who can add notes to the conversation react to notes. The customer reacts to the messages and files that they
/// have received, with one emoji each. A reaction notifies nobody, needs no response and does not reopen the conversation.
///
/// # Errors
///
/// Returns 404 `unknown_entry` if you cannot react to such an entry, and 403 `forbidden` if you are staff and may not add
/// notes.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/entries/{seq}/reactions", tag = "messages", request_body = ReactionRequest,
    params(("conversation" = String, Path, description = "`conv_…`"), ("seq" = u64, Path, description = "The sequence number of the entry.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("customer | conversations:handle")), ("x-audit" = json!("none")))
)]
async fn react_to_entry(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    PathParams((conversation, seq)): PathParams<(ConversationId, Seq)>,
    JsonBody(request): JsonBody<ReactionRequest>,
) -> Reply<ReceiptBody> {
    let (of, emoji, removed) = (seq, request.emoji, request.removed.unwrap_or(false));
    let mut transaction = Transaction::default();
    if identity.customer().is_some() {
        check_reply(&state, &identity, conversation, seq).await?;
        transaction.add_entry(conversation, &CustomerReaction { of, emoji, removed });
    } else {
        let agent = check_note(&state, &identity, conversation, seq).await?;
        let reaction = NoteReaction {
            of,
            agent,
            emoji,
            removed,
        };
        transaction.add_entry(conversation, &reaction);
    }
    let command = state.records(identity.tenant).prepare(transaction).await?;
    state.submit(&identity, key, command).await
}

/// Checks that the calling customer has received the entry `seq`.
async fn check_reply(
    state: &AppState,
    identity: &Identity,
    conversation: ConversationId,
    seq: Seq,
) -> Result<(), Problem> {
    state.authorize(identity, Action::Read, conversation).await?;
    let (entry, _) = current_version(state, identity.tenant, conversation, seq).await?;
    let is_reply = matches!(
        &entry.kind,
        EntryKind::Message { author, .. } | EntryKind::File { author, .. } if *author != Author::Customer
    );
    match is_reply && entry.kind.for_customer() {
        true => Ok(()),
        // The error must not reveal an entry that only staff see.
        false => Err(unknown_entry(seq)),
    }
}

/// Checks that the caller is a member who may react to the note `seq`, and returns their ID.
async fn check_note(
    state: &AppState,
    identity: &Identity,
    conversation: ConversationId,
    seq: Seq,
) -> Result<AgentId, Problem> {
    let view = state.authorize(identity, Action::PostNote, conversation).await?;
    permit_on(identity, Action::Read, &view)?;
    let Some(agent) = identity.agent() else {
        return Err(Problem::forbidden("only a member of the workspace can react to a note"));
    };
    let (entry, _) = current_version(state, identity.tenant, conversation, seq).await?;
    if !matches!(entry.kind, EntryKind::Note { .. }) {
        return Err(Problem::not_found(
            "unknown_entry",
            format!("entry {seq} is not a note"),
        ));
    }
    Ok(agent)
}
