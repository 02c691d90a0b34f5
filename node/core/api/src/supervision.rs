//! Routes with which a supervisor sets an agent's status, signs them out and reassigns their work, and the routes
//! of out of office.

use axum::extract::State;
use engine::http::caller::Staff;
use engine::http::input::{JsonBody, PathParams};
use engine::notifications::{self, Notice, NotificationKind, Recipients};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::service::update::update_conversation;
use engine::{AppState, Reply, query, routes};
use futures::{StreamExt, stream};
use protocol::access::{Action, Identity};
use protocol::update::ConversationUpdate;
use routing::command::Command;
use routing::event::Phase;
use routing::ids::{AgentId, ConversationId};
use routing::rejection::Rejection;
use routing::view::Presence;
use runtime::error::EngineError;
use runtime::metrics;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::bulk::{BulkUpdateResponse, BulkUpdateResult, CONCURRENT_UPDATES};
use crate::me::{SetPresenceRequest, SignOutBody};
use crate::out_of_office::{self, OutOfOfficeRequest};

/// Returns the routes that act on an agent.
pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(set_agent_presence))
        .routes(routes!(sign_out_agent))
        .routes(routes!(reassign_work))
        .routes(routes!(set_agent_out_of_office))
        .routes(routes!(set_own_out_of_office))
}

/// Returns the presence of a person in the caller's queues.
async fn supervised(state: &AppState, by: &Identity, agent: AgentId) -> Result<Presence, Problem> {
    let record = state.query(by.tenant, query::Agent(agent)).await?;
    let Some(record) = record.filter(|record| by.queues.has_agent(&record.settings)) else {
        return Err(Problem::not_found(
            "unknown_agent",
            format!("agent {agent} was not found"),
        ));
    };
    match record.settings.is_bot() {
        true => Err(Problem::forbidden("this agent is a bot; disable it in its settings")),
        false => Ok(record.presence),
    }
}

/// Notifies the agent of what the caller did. The change has taken effect, so a failure must not fail the request.
async fn notify(state: &AppState, by: &Identity, agent: AgentId, kind: NotificationKind) {
    let notice = Notice {
        by: by.agent(),
        path: Some("/inbox/mine".to_owned()),
        ..Notice::new(Recipients::Agents(vec![agent]), kind)
    };
    if let Err(problem) = notifications::send(state, by.tenant, &notice).await {
        tracing::warn!(tenant = %by.tenant, %agent, code = %problem.code, "failed to notify an agent of a supervisor's change");
    }
}

/// Sets another agent's presence.
///
/// The agent is notified, and can change it again. An agent who is offline must sign in themselves.
///
/// # Errors
/// Returns `unknown_agent` if the agent is in none of your queues, `forbidden` for a bot, and `wrong_presence` if the
/// agent is offline.
#[utoipa::path(
    put, path = "/v1/agents/{agent}/presence", tag = "handling", request_body = SetPresenceRequest,
    params(("agent" = String, Path, description = "The ID of the agent.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:manage")), ("x-audit" = json!("always: set_agent_status")))
)]
async fn set_agent_presence(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(agent): PathParams<AgentId>,
    key: RequestKey,
    JsonBody(SetPresenceRequest { presence }): JsonBody<SetPresenceRequest>,
) -> Reply<ReceiptBody> {
    // The state refuses this too, but only after the audit record has been written.
    if supervised(&state, &identity, agent).await? == Presence::Offline {
        let (is, needs) = ("offline".to_owned(), "signed in".to_owned());
        return Err(EngineError::Rejected(Rejection::WrongPresence { is, needs }).into());
    }
    state.audit_change(&identity, "set_agent_status", agent).await?;
    let presence = presence.into();
    let receipt = (state.submit(&identity, key, Command::SetPresence { agent, presence })).await?;
    notify(&state, &identity, agent, NotificationKind::StatusChanged).await;
    Ok(receipt)
}

/// Signs another agent out of routing.
///
/// The agent goes offline and is notified. Their chats and calls return to their queues. Their sessions continue, so
/// they can sign in again.
///
/// # Errors
/// Returns `unknown_agent` if the agent is in none of your queues, and `forbidden` for a bot.
#[utoipa::path(
    post, path = "/v1/agents/{agent}/sign-out", tag = "handling", request_body = SignOutBody,
    params(("agent" = String, Path, description = "The ID of the agent.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:manage")), ("x-audit" = json!("sometimes: sign_out_agent")))
)]
async fn sign_out_agent(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(agent): PathParams<AgentId>,
    key: RequestKey,
    JsonBody(SignOutBody {}): JsonBody<SignOutBody>,
) -> Reply<ReceiptBody> {
    let is_signed_in = supervised(&state, &identity, agent).await? != Presence::Offline;
    if is_signed_in {
        state.audit_change(&identity, "sign_out_agent", agent).await?;
    }
    let receipt = state.submit(&identity, key, Command::SignOut { agent }).await?;
    if is_signed_in {
        notify(&state, &identity, agent, NotificationKind::StatusChanged).await;
    }
    Ok(receipt)
}

/// A request to reassign an agent's unresolved conversations.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ReassignRequest {
    /// The new assignee. Omit it to return the conversations to their queues.
    #[serde(default)]
    assignee: Option<AgentId>,
}

/// Reassigns an agent's open, pending and snoozed conversations.
///
/// It covers those in your queues, except for calls in progress. Each is reassigned on its own, so the status is 200
/// even if some fail, such as a chat for which the new assignee has no capacity. The agent is notified.
///
/// # Errors
/// Returns `unknown_agent` if the agent is in none of your queues, `forbidden` for a bot, and `invalid` if `assignee`
/// is the same agent. Other errors are reported per conversation.
#[utoipa::path(
    post, path = "/v1/agents/{agent}/reassign", tag = "handling", request_body = ReassignRequest,
    params(("agent" = String, Path, description = "The ID of the agent.")),
    responses((status = 200, body = BulkUpdateResponse)),
    extensions(("x-permission" = json!("conversations:manage")), ("x-audit" = json!("sometimes: reassign_work")))
)]
async fn reassign_work(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(agent): PathParams<AgentId>,
    JsonBody(ReassignRequest { assignee }): JsonBody<ReassignRequest>,
) -> Reply<BulkUpdateResponse> {
    supervised(&state, &identity, agent).await?;
    if assignee == Some(agent) {
        return Err(Problem::invalid("invalid", "/assignee", "choose another agent"));
    }
    let results = reassign(&state, &identity, agent, assignee).await?;
    Ok(axum::Json(BulkUpdateResponse { results }))
}

/// Reassigns the unresolved conversations of `agent`, who may be the caller.
async fn reassign(
    state: &AppState,
    identity: &Identity,
    agent: AgentId,
    assignee: Option<AgentId>,
) -> Result<Vec<BulkUpdateResult>, Problem> {
    let is_own = identity.agent() == Some(agent);
    // A cursor beyond the end of the stream returns no events, only the current conversations.
    let current = query::AgentEvents { agent, after: u64::MAX };
    let views = state.query(identity.tenant, current).await?.desk.into_iter();
    let conversations: Vec<ConversationId> = views
        .filter(|view| view.assignee == Some(agent) && !matches!(view.phase, Phase::WrapUp | Phase::Closed))
        .filter(|view| !view.channel.is_spoken() && (is_own || identity.has_authority_over(Action::Update, view)))
        .map(|view| view.conversation)
        .collect();
    if !conversations.is_empty() {
        state.audit_change(identity, "reassign_work", agent).await?;
    }
    let updates = stream::iter(conversations).map(|conversation| async move {
        let update = ConversationUpdate {
            assignee: Some(assignee),
            ..ConversationUpdate::default()
        };
        // A retry finds only the conversations that remain, so the request's key cannot be divided by position.
        let updated = update_conversation(state, identity, RequestKey::own(), conversation, update).await;
        metrics::inbox::bulk_updated(updated.is_ok());
        BulkUpdateResult {
            conversation,
            ok: updated.is_ok(),
            error: updated.err().map(Into::into),
        }
    });
    let results: Vec<BulkUpdateResult> = updates.buffered(CONCURRENT_UPDATES).collect().await;
    if !is_own && results.iter().any(|result| result.ok) {
        notify(state, identity, agent, NotificationKind::WorkReassigned).await;
    }
    Ok(results)
}

/// Turns out of office on or off for the calling agent.
///
/// Turning it on signs you out. While you are offline, a conversation of yours returns to its queue when its customer
/// writes or its snooze ends. It ends at `until_ms`, or when you become available. `results` lists the conversations
/// that `hand_over` covered. `GET /v1/directory/names` shows who is out of office.
///
/// # Errors
/// Returns `forbidden` if the caller is not an agent, `invalid` if `until_ms` has passed, and `feature_not_enabled`
/// before log version 2.
#[utoipa::path(
    put, path = "/v1/me/out-of-office", tag = "me", request_body = OutOfOfficeRequest,
    responses((status = 200, body = BulkUpdateResponse)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("sometimes: set_out_of_office")))
)]
async fn set_own_out_of_office(
    State(state): State<AppState>,
    Staff(identity): Staff,
    JsonBody(request): JsonBody<OutOfOfficeRequest>,
) -> Reply<BulkUpdateResponse> {
    let Some(agent) = identity.agent() else {
        return Err(Problem::forbidden("only an agent can be out of office"));
    };
    set_out_of_office(&state, &identity, agent, &request).await
}

/// Turns out of office on or off for another agent.
///
/// It works like `PUT /v1/me/out-of-office`, whether or not the agent is signed in. The agent is notified.
///
/// # Errors
/// Returns `unknown_agent` if the agent is in none of your queues, `forbidden` for a bot, `invalid` if `until_ms` has
/// passed, and `feature_not_enabled` before log version 2.
#[utoipa::path(
    put, path = "/v1/agents/{agent}/out-of-office", tag = "handling", request_body = OutOfOfficeRequest,
    params(("agent" = String, Path, description = "The ID of the agent.")),
    responses((status = 200, body = BulkUpdateResponse)),
    extensions(("x-permission" = json!("conversations:manage")), ("x-audit" = json!("sometimes: set_out_of_office")))
)]
async fn set_agent_out_of_office(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(agent): PathParams<AgentId>,
    JsonBody(request): JsonBody<OutOfOfficeRequest>,
) -> Reply<BulkUpdateResponse> {
    supervised(&state, &identity, agent).await?;
    set_out_of_office(&state, &identity, agent, &request).await
}

async fn set_out_of_office(
    state: &AppState,
    by: &Identity,
    agent: AgentId,
    request: &OutOfOfficeRequest,
) -> Reply<BulkUpdateResponse> {
    if let Some(command) = out_of_office::prepare(state, by.tenant, agent, request).await? {
        state.audit_change(by, "set_out_of_office", agent).await?;
        out_of_office::submit(state, by, command).await?;
        if by.agent() != Some(agent) {
            notify(state, by, agent, NotificationKind::StatusChanged).await;
        }
    }
    let results = match request.hand_over {
        true => reassign(state, by, agent, None).await?,
        false => Vec::new(),
    };
    Ok(axum::Json(BulkUpdateResponse { results }))
}
