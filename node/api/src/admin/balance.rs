//! Admin routes that explain and configure the balancing of shard leaders.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::JsonBody;
use engine::metadata::MetadataCommand;
use engine::{AppState, Reply};
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::balancer::{BalancePlan, plan};

/// Returns the admin routes of the balancer.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(balance_plan, update_balancer))
}

/// Retrieves the leader balancer's plan.
///
/// This is a dry run. It reports the load of each node and shard, and explains the transfers that the balancer would
/// make, even while it is disabled.
///
/// # Errors
/// Returns `unauthenticated` or `api_key_invalid` if the API key is missing or invalid.
#[utoipa::path(
    get, path = "/v1/admin/cluster/balance", tag = "cluster",
    responses((status = 200, body = BalancePlan)),
    extensions(("x-permission" = json!("operator")))
)]
pub async fn balance_plan(State(state): State<AppState>, _: Administrator) -> Reply<BalancePlan> {
    let survey = state.backend.survey_load().await;
    Ok(axum::Json(plan(&survey, &state.backend.metadata())))
}

/// Changes to the balancer's settings. Omitted fields stay unchanged.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct UpdateBalancerRequest {
    /// Whether the balancer transfers leadership and places new tenants by load.
    pub enabled: Option<bool>,
    /// The zone whose nodes lead whenever they can. An empty string removes the preference.
    pub preferred_zone: Option<String>,
}

/// Updates the leader balancer's settings.
///
/// The settings apply to the whole cluster, and survive failovers and restarts.
///
/// # Errors
/// Returns `invalid` if no node is in the preferred zone.
#[utoipa::path(
    patch, path = "/v1/admin/cluster/balance", tag = "cluster", request_body = UpdateBalancerRequest,
    responses((status = 204)),
    extensions(("x-permission" = json!("operator")))
)]
pub async fn update_balancer(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(request): JsonBody<UpdateBalancerRequest>,
) -> Result<StatusCode, Problem> {
    let metadata = state.backend.metadata();
    if let Some(zone) = &request.preferred_zone
        && !zone.is_empty()
        && !metadata.placement.zones.values().any(|known| known == zone)
    {
        let why = format!("no node is in zone `{zone}`; set `node.zone` on the nodes that should lead");
        return Err(Problem::invalid("invalid", "/preferred_zone", why));
    }
    let command = MetadataCommand::SetBalancer {
        enabled: request.enabled,
        preferred_zone: request.preferred_zone,
    };
    state.backend.update_metadata(command).await?;
    Ok(StatusCode::NO_CONTENT)
}
