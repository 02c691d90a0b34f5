//! Routes for an agent's notifications about mentions in notes and failed message deliveries.

use axum::extract::State;
use engine::http::caller::Caller;
use engine::http::input::JsonBody;
use engine::service::reads::visible_entries;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, query, routes};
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

/// Returns the routes that list mentions and mark them as seen.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(list)).routes(routes!(mark_seen))
}

/// A notification to an agent that a note mentions them, or that a message in one of their conversations could not be
/// delivered.
#[derive(Debug, Serialize, ToSchema)]
pub struct MentionResponse {
    /// The position of the mention in the agent's event stream. Pass it as `until` to mark the mention as seen.
    pub agent_seq: u64,
    /// The time of the mention, in Unix milliseconds.
    pub at_ms: Millis,
    /// The ID of the note's author. For a delivery failure, this is the caller's own ID.
    pub by: AgentId,
    /// The name of the agent identified by `by`, if known.
    pub by_name: Option<String>,
    /// The `note` or `undelivered` transcript entry. `null` if it has been erased or is no longer visible to the
    /// caller.
    pub entry: Option<TranscriptEntry>,
    /// The conversation that contains the entry. `null` if it has been erased or is no longer visible to the caller.
    pub conversation: Option<Conversation>,
}

/// The mentions that an agent has not yet marked as seen.
#[derive(Debug, Serialize, ToSchema)]
pub struct MentionList {
    /// The 100 most recent unseen mentions, oldest first.
    pub mentions: Vec<MentionResponse>,
}

/// A request to mark mentions as seen.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MarkMentionsSeenRequest {
    /// The `agent_seq` of the last mention to mark as seen. All earlier mentions are marked too.
    pub until: u64,
}

fn of(identity: &Identity) -> Result<AgentId, Problem> {
    let agent = identity.agent();
    agent.ok_or_else(|| Problem::forbidden("only agents can access @mentions; use an agent's token"))
}

/// Lists the calling agent's unseen mentions.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer.
#[utoipa::path(
    get, path = "/v1/me/mentions", tag = "me", responses((status = 200, body = MentionList)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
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

/// Marks the calling agent's mentions as seen, which removes them from the list.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer.
#[utoipa::path(
    post, path = "/v1/me/mentions/seen", tag = "me", request_body = MarkMentionsSeenRequest,
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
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
