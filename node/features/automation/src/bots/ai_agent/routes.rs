//! The routes with which staff read an AI agent's trace and approve its actions.

use axum::extract::State;
use engine::http::caller::Staff;
use engine::http::input::{JsonBody, PathParams};
use engine::service::subjects::ExportedRecord;
use engine::{AppState, Reply, routes};
use futures::future::BoxFuture;
use policy::resources::AiToolApproval;
use protocol::access::{Action, Identity};
use routing::event::ConversationView;
use routing::ids::ConversationId;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::actions::{Actions, mark_if_abandoned, not_pending};
use super::summary::action_line;
use super::trace::{AiAction, AiCallStatus, AiTrace, TraceStore, redactions};

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(read_ai_trace))
        .routes(routes!(decide_ai_action))
}

/// Returns what AI agents did in a conversation.
///
/// The trace is kept for at least 30 days after its last turn, unless the conversation is erased.
///
/// # Errors
///
/// Returns 404 `unknown_conversation` if the conversation does not exist or is not visible to the caller.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/ai-trace", tag = "automation",
    params(("conversation" = String, Path, description = "`conv_…`")), responses((status = 200, body = AiTrace)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:read")),
        ("x-audit" = json!("sometimes: view"))
    )
)]
async fn read_ai_trace(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(conversation): PathParams<ConversationId>,
) -> Reply<AiTrace> {
    let view = state.authorize_read(&identity, conversation).await?;
    let mut trace = TraceStore::new(state.records(identity.tenant), conversation)
        .load()
        .await?;
    trace.redact(&redactions(&state, identity.tenant, &view).await?);
    trace.actions.iter_mut().for_each(mark_if_abandoned);
    Ok(axum::Json(trace))
}

/// Returns a conversation's trace for an export, if it has one.
pub(crate) fn export_traces<'a>(
    state: &'a AppState,
    caller: &'a Identity,
    view: &'a ConversationView,
) -> BoxFuture<'a, Result<Vec<ExportedRecord>, Problem>> {
    Box::pin(async move {
        let store = TraceStore::new(state.records(caller.tenant), view.conversation);
        let mut trace = store.load().await?;
        if trace.turns.is_empty() && trace.actions.is_empty() {
            return Ok(Vec::new());
        }
        trace.redact(&redactions(state, caller.tenant, view).await?);
        trace.actions.iter_mut().for_each(mark_if_abandoned);
        Ok(vec![ExportedRecord {
            kind: "ai_trace".to_owned(),
            data: serde_json::json!({"conversation": view.conversation, "trace": trace}),
        }])
    })
}

/// An agent's decision on an action.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct AiActionDecision {
    /// The action's ID.
    #[schema(max_length = 64)]
    action: String,
    /// `true` runs the action, and `false` declines it.
    approve: bool,
}

/// Approves or declines an action that an AI agent proposed.
///
/// An approved action runs at most once, and the response has its outcome. The action expires instead if its tool or
/// the customer's identity has changed. The caller must be allowed to update the conversation.
///
/// # Errors
///
/// Returns 404 `unknown_ai_action`, or 409 `action_not_pending` if the action was already decided or is the customer's
/// to confirm.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/ai-decisions", tag = "automation", request_body = AiActionDecision,
    params(("conversation" = String, Path, description = "`conv_…`")), responses((status = 200, body = AiAction)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:manage")),
        ("x-audit" = json!("sometimes: view"))
    )
)]
async fn decide_ai_action(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(conversation): PathParams<ConversationId>,
    JsonBody(decision): JsonBody<AiActionDecision>,
) -> Reply<AiAction> {
    state.authorize(&identity, Action::Update, conversation).await?;
    let (tenant, view) = (identity.tenant, state.authorize_read(&identity, conversation).await?);
    let trace = TraceStore::new(state.records(tenant), conversation).load().await?;
    let action = trace.actions.into_iter().find(|action| action.id == decision.action);
    let mut action = action.ok_or_else(|| Problem::not_found("unknown_ai_action", "the action was not found"))?;
    if action.approval != AiToolApproval::Agent || action.call.status != AiCallStatus::Pending {
        return Err(not_pending("the action does not await an agent's approval"));
    }
    action.decided_by = identity
        .agent()
        .and_then(|agent| state.backend.agent_name(tenant, agent));
    // The action must finish even if the caller disconnects.
    let task = runtime::task::spawn(async move {
        let actions = Actions {
            state: &state,
            tenant,
            view: &view,
        };
        actions.decide(&mut action, decision.approve).await?;
        let note = format!(
            "{}{}",
            if decision.approve { "Approved. " } else { "" },
            action_line(&action)
        );
        if let Err(problem) = actions.note(identity.principal(), &note).await {
            tracing::warn!(%tenant, %conversation, code = problem.code, "failed to add the note about a decided action");
        }
        Ok::<_, Problem>(axum::Json(action))
    });
    task.await.map_err(|_| Problem::internal())?
}
