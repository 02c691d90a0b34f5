//! Applies one update to many conversations, or marks them as read or unread.

use std::collections::BTreeSet;

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Staff;
use engine::http::input::JsonBody;
use engine::service::records::Batch;
use engine::service::request_key::RequestKey;
use engine::service::update::update_conversation;
use engine::{AppState, Reply, routes};
use futures::{StreamExt, stream};
use protocol::access::{Action, Identity};
use protocol::update::ConversationUpdate;
use routing::command::{Command, IdempotencyKey, MARKED_UNREAD, Reader};
use routing::helpdesk::ConversationStatus;
use routing::ids::{AgentId, ConversationId};
use runtime::metrics;
use runtime::problem::{FieldProblem, Problem};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// The number of updates in flight. They share Raft entries and read barriers.
pub(crate) const CONCURRENT_UPDATES: usize = 32;

/// Returns the routes for bulk updates.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(update_many))
        .routes(routes!(mark_many))
}

/// A request to apply one update to several conversations.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BulkUpdateRequest {
    /// The conversations to update. A repeated ID counts once.
    #[schema(min_items = 1, max_items = 200)]
    pub conversations: Vec<ConversationId>,
    /// The change to make to each of them.
    pub update: ConversationUpdate,
}

/// The results of a bulk update.
#[derive(Debug, Serialize, ToSchema)]
pub struct BulkUpdateResponse {
    /// One result per conversation, in the order of the request.
    pub results: Vec<BulkUpdateResult>,
}

/// The result of updating one conversation.
#[derive(Debug, Serialize, ToSchema)]
pub struct BulkUpdateResult {
    /// The conversation's ID.
    pub conversation: ConversationId,
    /// Whether the update was applied.
    pub ok: bool,
    /// The reason for the failure. Absent if `ok` is `true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<BulkUpdateError>,
}

/// The error that updating the conversation alone would have returned.
#[derive(Debug, Serialize, ToSchema)]
pub struct BulkUpdateError {
    /// The stable error code, such as `unknown_conversation`.
    pub code: String,
    /// A human-readable description.
    pub detail: String,
    /// The delay in milliseconds after which to retry. Absent if the error is permanent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retry_after_ms: Option<u64>,
    /// The fields of the update that are invalid or missing. Absent if the error does not concern specific fields.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<FieldProblem>,
}

impl From<Problem> for BulkUpdateError {
    fn from(problem: Problem) -> Self {
        Self {
            code: problem.code.to_owned(),
            detail: problem.detail,
            retry_after_ms: problem.retry_after_ms,
            errors: problem.errors,
        }
    }
}

/// Updates up to 200 conversations.
///
/// Each update is authorized and applied on its own, so the status is 200 even if some fail. To retry, send the same
/// body with the same `Idempotency-Key`. Updates that were already applied are not applied again.
///
/// # Errors
/// Returns `forbidden` if the caller may not change conversations at all. Other errors are reported per conversation.
#[utoipa::path(
    post, path = "/v1/conversations/bulk", tag = "conversations", request_body = BulkUpdateRequest,
    responses((status = 200, body = BulkUpdateResponse)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:write | conversations:manage")),
        ("x-audit" = json!("sometimes: update_conversation | run_macro"))
    )
)]
pub async fn update_many(
    State(state): State<AppState>,
    Staff(identity): Staff,
    key: RequestKey,
    JsonBody(BulkUpdateRequest {
        mut conversations,
        update,
    }): JsonBody<BulkUpdateRequest>,
) -> Reply<BulkUpdateResponse> {
    if IdempotencyKey::is_opaque_number(key.number) {
        // The updates have keys of their own, so an empty write binds the request's key.
        let binding = Some(identity.key(key.instance, key.number));
        state
            .records(identity.tenant)
            .commit_once(Batch::default(), binding)
            .await?;
    }
    let mut seen = BTreeSet::new();
    conversations.retain(|id| seen.insert(*id));
    let (state, identity, update) = (&state, &identity, &update);
    let updates = stream::iter(conversations)
        .enumerate()
        .map(|(index, conversation)| async move {
            let updated = update_conversation(state, identity, key.part(index), conversation, update.clone()).await;
            metrics::inbox::bulk_updated(updated.is_ok());
            BulkUpdateResult {
                conversation,
                ok: updated.is_ok(),
                error: updated.err().map(Into::into),
            }
        });
    let results = updates.buffered(CONCURRENT_UPDATES).collect().await;
    Ok(axum::Json(BulkUpdateResponse { results }))
}

/// A request to mark conversations as read or unread.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MarkUnreadRequest {
    /// The conversations to mark. A repeated ID counts once.
    #[schema(min_items = 1, max_items = 200)]
    pub conversations: Vec<ConversationId>,
    /// `true` marks them as unread, and `false` as read.
    pub unread: bool,
}

/// Marks up to 200 conversations as read or unread for yourself.
///
/// It changes only the `unread` field of your own lists. Colleagues, the read receipts that the customer sees and SLAs
/// are not affected. Your next read receipt in a conversation also removes the mark.
///
/// # Errors
/// Errors are reported per conversation: `unknown_conversation`, or `wrong_state` for a resolved conversation, which
/// cannot be unread.
#[utoipa::path(
    post, path = "/v1/conversations/unread", tag = "conversations", request_body = MarkUnreadRequest,
    responses((status = 200, body = BulkUpdateResponse)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
pub async fn mark_many(
    State(state): State<AppState>,
    Staff(identity): Staff,
    JsonBody(MarkUnreadRequest {
        mut conversations,
        unread,
    }): JsonBody<MarkUnreadRequest>,
) -> Reply<BulkUpdateResponse> {
    let agent = identity.agent();
    let agent = agent.ok_or_else(|| Problem::forbidden("only a member of the workspace has unread conversations"))?;
    let mut seen = BTreeSet::new();
    conversations.retain(|id| seen.insert(*id));
    let (state, identity) = (&state, &identity);
    let marks = stream::iter(conversations).map(|conversation| async move {
        let marked = mark(state, identity, agent, conversation, unread).await;
        BulkUpdateResult {
            conversation,
            ok: marked.is_ok(),
            error: marked.err().map(Into::into),
        }
    });
    let results = marks.buffered(CONCURRENT_UPDATES).collect().await;
    Ok(axum::Json(BulkUpdateResponse { results }))
}

async fn mark(
    state: &AppState,
    identity: &Identity,
    agent: AgentId,
    conversation: ConversationId,
    unread: bool,
) -> Result<(), Problem> {
    let view = state.authorize(identity, Action::Read, conversation).await?;
    if view.status == ConversationStatus::Resolved {
        let detail = "a resolved conversation cannot be unread; reopen it first";
        return match unread {
            true => Err(Problem::new(StatusCode::CONFLICT, "wrong_state", detail)),
            false => Ok(()),
        };
    }
    let command = Command::MarkRead {
        conversation,
        reader: Reader::Inbox(agent),
        // A message that arrives in the meantime stays unread.
        seq: if unread { MARKED_UNREAD } else { view.last_seq.max(1) },
    };
    state.submit(identity, RequestKey::own(), command).await.map(drop)
}
