//! The routes with which staff update and merge conversations.

use axum::extract::State;
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams};
use engine::service::request_key::RequestKey;
use engine::service::update;
use engine::{AppState, Reply, routes};
use protocol::conversation::Conversation;
use protocol::update::ConversationUpdate;
use routing::ids::ConversationId;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// Returns the routes that update and merge conversations.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(update_conversation))
        .routes(routes!(merge_conversations))
}

/// A request to merge a duplicate into a conversation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ConversationMerge {
    /// The ID of the duplicate.
    pub source: ConversationId,
}

/// Changes a conversation's status, assignee, team, queue, priority, subject, tags or custom fields.
///
/// The update is atomic and also works on resolved conversations. Agents can change their own conversations, and the
/// unassigned asynchronous ones in their queues. Other conversations need `conversations:read`, with
/// `conversations:write` for the subject, tags and fields or `conversations:manage` for everything.
///
/// # Errors
/// Returns `already_assigned` if another agent took the conversation first. Returns `wrong_presence` or `no_capacity` if
/// the new assignee cannot take a live conversation, and `too_late_to_reopen` for a call that has ended. Returns
/// `unknown_tag`, `unknown_resource`, `unknown_agent` or `unknown_queue` if a name or ID does not exist. Returns
/// `required_fields_missing` if a person resolves a conversation that lacks a required field or disposition.
#[utoipa::path(
    patch, path = "/v1/conversations/{conversation}", tag = "conversations", request_body = ConversationUpdate,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = Conversation)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:write | conversations:manage")),
        ("x-audit" = json!("sometimes: update_conversation"))
    )
)]
pub async fn update_conversation(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
    key: RequestKey,
    JsonBody(body): JsonBody<ConversationUpdate>,
) -> Reply<Conversation> {
    let view = update::update_conversation(&state, &identity, key, conversation, body).await?;
    Ok(axum::Json(state.render_conversation(&identity, &view)))
}

/// Merges a duplicate into this conversation.
///
/// The source is resolved without a message or survey, and its tags are added to this conversation. Staff who can read
/// this conversation can read the source. Replies to the source arrive here for 30 days, and only staff see those of
/// another customer. To undo the merge, set the source's status to `open`.
///
/// # Errors
/// Returns `forbidden` unless the caller may change both conversations, and `wrong_state` if either is spam or already
/// merged into another. Returns `invalid` if the source is this conversation or a call in progress.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/merge", tag = "conversations", request_body = ConversationMerge,
    params(("conversation" = String, Path, description = "The ID of the conversation that continues.")),
    responses((status = 200, body = Conversation)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:manage")),
        ("x-audit" = json!("always: merge_conversations"))
    )
)]
pub async fn merge_conversations(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
    key: RequestKey,
    JsonBody(body): JsonBody<ConversationMerge>,
) -> Reply<Conversation> {
    let view = update::merge_conversations(&state, &identity, key, conversation, body.source).await?;
    Ok(axum::Json(state.render_conversation(&identity, &view)))
}
