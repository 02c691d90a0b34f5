//! Where colleagues ask an agent to look.

use axum::extract::State;
use engine::http::caller::Caller;
use engine::http::input::JsonBody;
use engine::service::reads::visible_entries;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, query};
use futures::future::try_join_all;
use protocol::access::Identity;
use protocol::conversation::{Conversation, EntryContent, TranscriptEntry};
use routing::command::Command;
use routing::ids::{AgentId, Millis};
use routing::view::Mention;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(list)).routes(routes!(mark_seen))
}

/// A note in which the caller is mentioned, or a delivery failure in one of their conversations.
#[derive(Debug, Serialize, ToSchema)]
pub struct MentionResponse {
    /// Give it as `until` when it has been seen.
    pub agent_seq: u64,
    /// When.
    pub at_ms: Millis,
    /// The author of the note. For a delivery failure, the caller.
    pub by: AgentId,
    /// How they are called.
    pub by_name: Option<String>,
    /// The `note` or `undelivered` entry; absent: it is forgotten.
    pub entry: Option<TranscriptEntry>,
    /// Its conversation; absent: it is forgotten.
    pub conversation: Option<Conversation>,
}

/// Mentions that have not been seen yet.
#[derive(Debug, Serialize, ToSchema)]
pub struct MentionList {
    /// Oldest first; the last hundred.
    pub mentions: Vec<MentionResponse>,
}

/// Up to where they have been seen.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MarkMentionsSeenRequest {
    /// `agent_seq` of the last.
    pub until: u64,
}

fn of(identity: &Identity) -> Result<AgentId, Problem> {
    let agent = identity.agent();
    agent.ok_or_else(|| Problem::forbidden("this is for agents"))
}

/// Notes that ask the caller to look at a conversation, until they have seen them.
#[utoipa::path(get, path = "/v1/me/mentions", tag = "me", responses((status = 200, body = MentionList)))]
pub async fn list(State(state): State<AppState>, Caller(identity): Caller) -> Reply<MentionList> {
    let agent = of(&identity)?;
    let all = state.query(identity.tenant, query::Mentions(agent)).await?;
    let mentions = try_join_all(
        all.into_iter()
            .map(|mention| mention_response(&state, &identity, mention)),
    )
    .await?;
    Ok(axum::Json(MentionList { mentions }))
}

async fn mention_response(state: &AppState, identity: &Identity, mention: Mention) -> Result<MentionResponse, Problem> {
    let Mention {
        agent_seq,
        at_ms,
        conversation,
        seq,
        by,
    } = mention;
    let (entries, _) = visible_entries(state, identity, conversation, seq.saturating_sub(1), 1).await?;
    let is_it = |entry: &TranscriptEntry| {
        entry.seq == seq
            && matches!(
                entry.content,
                EntryContent::Note { .. } | EntryContent::Undelivered { .. }
            )
    };
    let view = state
        .query(identity.tenant, query::Conversation(conversation))
        .await?
        .filter(|view| identity.may_see(view));
    Ok(MentionResponse {
        agent_seq,
        at_ms,
        by,
        by_name: state.backend.agent_name(identity.tenant, by),
        entry: entries.into_iter().find(is_it).filter(|_| view.is_some()),
        conversation: view.map(|view| state.render_conversation(identity, &view)),
    })
}

/// Takes those from the list that the caller has seen.
#[utoipa::path(
    post, path = "/v1/me/mentions/seen", tag = "me", request_body = MarkMentionsSeenRequest,
    responses((status = 200, body = ReceiptBody))
)]
pub async fn mark_seen(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    JsonBody(MarkMentionsSeenRequest { until }): JsonBody<MarkMentionsSeenRequest>,
) -> Reply<ReceiptBody> {
    let agent = of(&identity)?;
    state
        .submit(&identity, key, Command::MarkMentionsSeen { agent, until })
        .await
}
