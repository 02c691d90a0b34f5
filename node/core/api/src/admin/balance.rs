//! Admin routes that explain and configure the balancing of shard leaders and tenants.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::JsonBody;
use engine::metadata::{BalancerUpdate, MetadataCommand, SHARDS_MAX};
use engine::{AppState, Reply, routes};
use runtime::problem::Problem;
use utoipa_axum::router::OpenApiRouter;

use crate::balancer::{BalancePlan, plan};
use crate::tenant_balancer::{self, TenantPlan};

/// Returns the admin routes of the balancer.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(balance_plan, update_balancer))
        .routes(routes!(tenant_balance_plan))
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
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn balance_plan(State(state): State<AppState>, _: Administrator) -> Reply<BalancePlan> {
    let survey = state.backend.survey_load().await;
    Ok(axum::Json(plan(&survey, &state.backend.metadata())))
}

/// Retrieves the tenant balancer's plan.
///
/// This is a dry run. It reports the load of each shard and tenant, and explains the moves that the balancer would
/// make, even while it is disabled.
///
/// # Errors
/// Returns `unauthenticated` or `api_key_invalid` if the API key is missing or invalid.
#[utoipa::path(
    get, path = "/v1/admin/cluster/balance/tenants", tag = "cluster",
    responses((status = 200, body = TenantPlan)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn tenant_balance_plan(State(state): State<AppState>, _: Administrator) -> Reply<TenantPlan> {
    let (survey, traffic) = tokio::join!(state.backend.survey_load(), state.backend.survey_traffic());
    let (metadata, now_ms) = (state.backend.metadata(), runtime::clock::now_ms());
    Ok(axum::Json(tenant_balancer::plan(&survey, &traffic, &metadata, now_ms)))
}

/// Updates the balancer's settings.
///
/// The settings apply to the whole cluster, and survive failovers and restarts.
///
/// # Errors
/// Returns `invalid` if no node is in the preferred zone, or if `max_shards` is too high.
#[utoipa::path(
    patch, path = "/v1/admin/cluster/balance", tag = "cluster", request_body = BalancerUpdate,
    responses((status = 204)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn update_balancer(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(request): JsonBody<BalancerUpdate>,
) -> Result<StatusCode, Problem> {
    let metadata = state.backend.metadata();
    if let Some(zone) = &request.preferred_zone
        && !zone.is_empty()
        && !metadata.placement.zones.values().any(|known| known == zone)
    {
        let why = format!("no node is in zone `{zone}`; set `node.zone` on the nodes that should lead");
        return Err(Problem::invalid("invalid", "/preferred_zone", why));
    }
    if request.max_shards > Some(SHARDS_MAX) {
        let why = format!("a cluster has at most {SHARDS_MAX} tenant shards");
        return Err(Problem::invalid("invalid", "/max_shards", why));
    }
    let command = MetadataCommand::SetBalancer(request);
    state.backend.update_metadata(command).await?;
    Ok(StatusCode::NO_CONTENT)
}
