//! The routes with which agents make and answer requests.

use axum::Json;
use axum::extract::State;
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::service::records::retry_on_conflict;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use runtime::clock::now_ms;
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use super::creation::{NewShiftSwap, NewTimeOff, Requester, upcoming_shift};
use super::model::{AgentRequest, AgentRequestAction};
use super::storage::{self, AgentRequestPage, ListParams};
use super::swap_options::{self, ShiftSwapOption};
use crate::my_schedule::own_agent;
use crate::workspace::Workspace;

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct OptionParams {
    /// The start of your shift, in Unix milliseconds.
    shift_start_ms: u64,
}

/// An agent's response to a request.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct AgentRequestResponse {
    /// What to do.
    action: AgentRequestAction,
}

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(request_time_off))
        .routes(routes!(list_swap_options))
        .routes(routes!(request_swap))
        .routes(routes!(respond))
}

/// Lists your requests, and the swaps that colleagues have proposed to you.
#[utoipa::path(
    get, path = "/v1/workforce/me/requests", tag = "workforce", params(ListParams),
    responses((status = 200, body = AgentRequestPage)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn list(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<ListParams>,
) -> Reply<AgentRequestPage> {
    storage::list(&state.records(identity.tenant), Some(own_agent(&identity)?), params)
        .await
        .map(Json)
}

/// Requests time off.
///
/// # Errors
///
/// Returns 409 `duplicate_request` if the period overlaps your pending or approved time off.
#[utoipa::path(
    post, path = "/v1/workforce/me/time-off", tag = "workforce", request_body = NewTimeOff,
    responses((status = 200, body = AgentRequest)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn request_time_off(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    JsonBody(body): JsonBody<NewTimeOff>,
) -> Reply<AgentRequest> {
    let requester = Requester::load(&state, identity.tenant, own_agent(&identity)?).await?;
    requester.time_off(key, body).await.map(Json)
}

/// Lists the swaps of one of your shifts, within its week, that break no rule.
///
/// # Errors
///
/// Returns 409 `shift_changed` if you have no such upcoming shift.
#[utoipa::path(
    get, path = "/v1/workforce/me/swap-options", tag = "workforce", params(OptionParams),
    responses((status = 200, body = Vec<ShiftSwapOption>)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn list_swap_options(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<OptionParams>,
) -> Reply<Vec<ShiftSwapOption>> {
    let shift = upcoming_shift(&state, identity.tenant, own_agent(&identity)?, params.shift_start_ms).await?;
    swap_options::find(&Workspace::load(&state, identity.tenant).await?, shift)
        .await
        .map(Json)
}

/// Proposes a shift swap to a colleague.
///
/// # Errors
///
/// Returns 409 `shift_changed` if a shift is not published or has started, `schedule_rule_violated` if the swap would
/// break a rule, or `duplicate_request` if you have already proposed it.
#[utoipa::path(
    post, path = "/v1/workforce/me/swaps", tag = "workforce", request_body = NewShiftSwap,
    responses((status = 200, body = AgentRequest)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn request_swap(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    JsonBody(body): JsonBody<NewShiftSwap>,
) -> Reply<AgentRequest> {
    let requester = Requester::load(&state, identity.tenant, own_agent(&identity)?).await?;
    requester.swap(key, body).await.map(Json)
}

/// Accepts or declines a colleague's swap, or cancels your own request.
///
/// You can cancel approved time off until it starts. That does not restore the shifts that it removed.
///
/// # Errors
///
/// Returns 404 `unknown_record` if you are no party to the request, or 409 `wrong_request_status`.
#[utoipa::path(
    post, path = "/v1/workforce/me/requests/{id}/response", tag = "workforce", request_body = AgentRequestResponse,
    params(("id" = String, Path, description = "The ID of the request.")),
    responses((status = 200, body = AgentRequest)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn respond(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(id): PathParams<String>,
    JsonBody(body): JsonBody<AgentRequestResponse>,
) -> Reply<AgentRequest> {
    let (store, agent) = (state.records(identity.tenant), own_agent(&identity)?);
    retry_on_conflict(|| async {
        let (mut request, batch) = storage::load(&store, Some(agent), &id).await?;
        if request.respond(agent, body.action, now_ms())? {
            storage::save(&store, batch, &request, Some(agent)).await?;
        }
        Ok(Json(request))
    })
    .await
}
