//! The routes with which planners decide on requests. A planner whom teams limit sees only their own agents' requests.

use axum::Json;
use axum::extract::State;
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::service::approvals::check_not_own;
use engine::service::records::{Batch, retry_on_conflict};
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use protocol::access::Identity;
use routing::ids::AgentId;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::approval::{self, RequestImpact};
use super::creation::{NewTimeOff, Requester};
use super::model::{AgentRequest, PlannerRequestAction, RequestDecision};
use super::storage::{self, AgentRequestPage, ListParams, unknown_request};
use crate::workspace::Workspace;

/// A planner's decision.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewRequestDecision {
    /// What to do.
    action: PlannerRequestAction,
    /// A reply to the agent.
    #[serde(default)]
    #[schema(max_length = 500)]
    note: String,
}

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(add_time_off))
        .routes(routes!(get_impact))
        .routes(routes!(decide))
}

fn manages(identity: &Identity, workspace: &Workspace, agent: AgentId) -> bool {
    workspace
        .agents
        .get(&agent)
        .is_some_and(|settings| identity.queues.has_agent(settings))
}

async fn load(identity: &Identity, workspace: &Workspace, id: &str) -> Result<(AgentRequest, Batch), Problem> {
    let (request, batch) = storage::load(&workspace.store, None, id).await?;
    let is_visible = request.parties().all(|agent| manages(identity, workspace, agent));
    is_visible.then_some((request, batch)).ok_or_else(unknown_request)
}

/// Lists agents' requests for time off and shift swaps.
#[utoipa::path(
    get, path = "/v1/workforce/requests", tag = "workforce", params(ListParams),
    responses((status = 200, body = AgentRequestPage)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("none")))
)]
async fn list(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<ListParams>,
) -> Reply<AgentRequestPage> {
    let workspace = Workspace::load(&state, identity.tenant).await?;
    let mut page = storage::list(&workspace.store, None, params).await?;
    page.requests
        .retain(|request| request.parties().all(|agent| manages(&identity, &workspace, agent)));
    Ok(Json(page))
}

/// Requests time off on behalf of an agent.
///
/// The request still needs a decision.
///
/// # Errors
///
/// Returns 404 `unknown_agent`, or 409 `duplicate_request` if the period overlaps the agent's other time off.
#[utoipa::path(
    post, path = "/v1/workforce/agents/{agent}/time-off", tag = "workforce", request_body = NewTimeOff,
    params(("agent" = String, Path, description = "The ID of the agent.")),
    responses((status = 200, body = AgentRequest)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: request_time_off")))
)]
async fn add_time_off(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(agent): PathParams<AgentId>,
    key: RequestKey,
    JsonBody(body): JsonBody<NewTimeOff>,
) -> Reply<AgentRequest> {
    if !manages(&identity, &Workspace::load(&state, identity.tenant).await?, agent) {
        return Err(Problem::not_found(
            "unknown_agent",
            format!("agent {agent} was not found in your teams"),
        ));
    }
    state.audit_change(&identity, "request_time_off", agent).await?;
    Requester::load(&state, identity.tenant, agent)
        .await?
        .time_off(key, body)
        .await
        .map(Json)
}

/// Returns what approving a request would change.
///
/// # Errors
///
/// Returns 404 `unknown_record`, or 409 `shift_changed` if a shift of the swap is no longer published.
#[utoipa::path(
    get, path = "/v1/workforce/requests/{id}/impact", tag = "workforce",
    params(("id" = String, Path, description = "The ID of the request.")),
    responses((status = 200, body = RequestImpact)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("none")))
)]
async fn get_impact(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(id): PathParams<String>,
) -> Reply<RequestImpact> {
    let workspace = Workspace::load(&state, identity.tenant).await?;
    let (request, mut batch) = load(&identity, &workspace, &id).await?;
    let mut impact = approval::prepare(&state, identity.tenant, request.agent, &request.change, &mut batch).await?;
    impact.also_off.retain(|agent| manages(&identity, &workspace, *agent));
    Ok(Json(impact))
}

/// Approves or denies a request, or cancels approved time off.
///
/// An approval changes the published schedule at once. Time off removes every shift that it overlaps. From log version
/// 2, time off of a day or longer also turns on out of office when it begins.
///
/// # Errors
///
/// Returns 404 `unknown_record` or 409 `wrong_request_status`. For a swap, also returns 409 `shift_changed` or
/// `schedule_rule_violated`. Returns 403 `self_approval` if the caller approves their own time off or swap.
#[utoipa::path(
    post, path = "/v1/workforce/requests/{id}/decision", tag = "workforce", request_body = NewRequestDecision,
    params(("id" = String, Path, description = "The ID of the request.")),
    responses((status = 200, body = AgentRequest)),
    extensions(
        ("x-permission" = json!("workforce:manage")),
        ("x-audit" = json!("always: approve_agent_request | deny_agent_request | cancel_time_off"))
    )
)]
async fn decide(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(id): PathParams<String>,
    JsonBody(body): JsonBody<NewRequestDecision>,
) -> Reply<AgentRequest> {
    let workspace = Workspace::load(&state, identity.tenant).await?;
    let audit_action = match body.action {
        PlannerRequestAction::Approve => "approve_agent_request",
        PlannerRequestAction::Deny => "deny_agent_request",
        PlannerRequestAction::Cancel => "cancel_time_off",
    };
    retry_on_conflict(|| async {
        let (mut request, mut batch) = load(&identity, &workspace, &id).await?;
        if !request.decide(body.action)? {
            return Ok(Json(request));
        }
        if body.action == PlannerRequestAction::Approve {
            let parties = Vec::from_iter(request.parties());
            check_not_own(&state, &identity, &parties)?;
            approval::apply(&state, identity.tenant, request.agent, &request.change, &mut batch).await?;
        }
        request.decision = Some(RequestDecision {
            by: identity.agent(),
            at_ms: now_ms(),
            note: body.note.clone(),
        });
        state
            .audit_change(&identity, audit_action, format!("{id} ({})", request.agent))
            .await?;
        storage::save(&workspace.store, batch, &request, identity.agent()).await?;
        Ok(Json(request))
    })
    .await
}
