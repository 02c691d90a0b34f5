//! Reactions to internal notes.
//!
//! Each change is a staff-only transcript entry, so it reaches open transcripts without another request, and is
//! archived and erased with the conversation. A reader takes the latest entry for each member and emoji.

use axum::extract::State;
use engine::feature::{Audience, EntryType};
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams};
use engine::service::receipt::ReceiptBody;
use engine::service::records::Transaction;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use protocol::access::{Action, permit_on};
use routing::event::EntryKind;
use routing::ids::{AgentId, ConversationId, Seq};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::revisions::current_version;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(react_to_note))
}

/// An emoji with which staff can react to a note.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum NoteEmoji {
    /// Agreement.
    ThumbsUp,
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
    emoji: NoteEmoji,
    /// Whether the member took the reaction back.
    removed: bool,
}

impl EntryType for NoteReaction {
    const KIND: &'static str = "note_reaction";
    const AUDIENCE: Audience = Audience::Staff;
    const VERBATIM_FIELDS: &'static [&'static str] = &["agent", "emoji"];
}

/// A request to add or remove a reaction.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ReactToNoteRequest {
    /// The reaction.
    emoji: NoteEmoji,
    /// Whether to take the reaction back. Defaults to `false`.
    removed: Option<bool>,
}

/// Adds or removes your reaction to a note.
///
/// Everyone who can add notes to the conversation can react. Nobody is notified.
///
/// # Errors
///
/// Returns 404 `unknown_entry` if the entry is not a note, and 403 `forbidden` if you may not add notes.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/entries/{seq}/reactions", tag = "messages", request_body = ReactToNoteRequest,
    params(("conversation" = String, Path, description = "`conv_…`"), ("seq" = u64, Path, description = "The sequence number of the note.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn react_to_note(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    PathParams((conversation, seq)): PathParams<(ConversationId, Seq)>,
    JsonBody(request): JsonBody<ReactToNoteRequest>,
) -> Reply<ReceiptBody> {
    let view = state.authorize(&identity, Action::PostNote, conversation).await?;
    permit_on(&identity, Action::Read, &view)?;
    let Some(agent) = identity.agent() else {
        return Err(Problem::forbidden("only a member of the workspace can react to a note"));
    };
    let (entry, _) = current_version(&state, identity.tenant, conversation, seq).await?;
    if !matches!(entry.kind, EntryKind::Note { .. }) {
        return Err(Problem::not_found(
            "unknown_entry",
            format!("entry {seq} is not a note"),
        ));
    }
    let reaction = NoteReaction {
        of: seq,
        agent,
        emoji: request.emoji,
        removed: request.removed.unwrap_or(false),
    };
    let mut transaction = Transaction::default();
    transaction.add_entry(conversation, &reaction);
    let command = state.records(identity.tenant).prepare(transaction).await?;
    state.submit(&identity, key, command).await
}
