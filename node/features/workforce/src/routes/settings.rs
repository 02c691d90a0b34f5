//! The routes of planning settings, agent profiles and forecast adjustments.

use axum::Json;
use engine::executor::list_resources;
use engine::http::input::JsonBody;
use engine::service::records::retry_on_conflict;
use engine::{AppState, Reply, query, routes};
use policy::resources::{Campaign, Resource};
use routing::ids::AgentId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::adjustments::ForecastAdjustments;
use crate::planner::Planner;
use crate::settings::{self, Configuration, PlanningProfile, PlanningProfileChange, VersionedPlanningSettings};

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(get_settings, put_settings))
        .routes(routes!(list_agents, update_agents))
        .routes(routes!(get_adjustments, put_adjustments))
        .routes(routes!(list_choices))
}

/// The agents with their planning profiles.
#[derive(Serialize, ToSchema)]
pub(super) struct PlanningAgentList {
    /// All agents except bots, ordered by name.
    items: Vec<PlanningAgent>,
}

/// An agent with their planning profile.
#[derive(Serialize, ToSchema)]
pub(super) struct PlanningAgent {
    /// The agent's ID.
    id: AgentId,
    /// The agent's name.
    name: String,
    /// The names of the agent's queues.
    queues: Vec<String>,
    /// How the agent is scheduled.
    profile: PlanningProfile,
}

/// New profiles for some agents.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct PlanningProfileChanges {
    /// The agents to change. Others keep their profiles.
    #[schema(min_items = 1, max_items = 2000)]
    agents: Vec<PlanningProfileChange>,
}

/// The things that planning requests can refer to.
#[derive(Serialize, ToSchema)]
pub(super) struct PlanningChoices {
    /// The names of the queues.
    queues: Vec<String>,
    /// The names of the outbound campaigns.
    campaigns: Vec<String>,
    /// The retained versions of the routing policy. The first is the active one.
    policy_versions: Vec<PolicyVersionChoice>,
}

/// A version of the routing policy that a scenario can use.
#[derive(Serialize, ToSchema)]
pub(super) struct PolicyVersionChoice {
    /// The version number.
    version: u64,
    /// When it became active, in Unix milliseconds.
    at_ms: u64,
    /// The author's note.
    note: String,
}

/// Retrieves the planning settings, or their defaults.
#[utoipa::path(
    get, path = "/v1/workforce/settings", tag = "workforce",
    responses((status = 200, body = VersionedPlanningSettings)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn get_settings(planner: Planner) -> Reply<VersionedPlanningSettings> {
    let Configuration { version, settings, .. } = Configuration::load(&planner.workspace().await?).await?;
    Ok(Json(VersionedPlanningSettings { version, settings }))
}

/// Replaces the planning settings.
///
/// Existing plans keep their results, but schedules are checked against the new contracts.
///
/// # Errors
/// Returns `stale_version` if the settings have changed, and `in_use` if an agent has a contract or shift template that
/// is missing from the new ones.
#[utoipa::path(
    put, path = "/v1/workforce/settings", tag = "workforce", request_body = VersionedPlanningSettings,
    responses((status = 200, body = VersionedPlanningSettings)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: update_planning_settings")))
)]
async fn put_settings(
    planner: Planner,
    JsonBody(request): JsonBody<VersionedPlanningSettings>,
) -> Reply<VersionedPlanningSettings> {
    let version = settings::save(&planner, request.version, request.settings.clone()).await?;
    Ok(Json(VersionedPlanningSettings { version, ..request }))
}

/// Lists the agents with their planning profiles.
#[utoipa::path(
    get, path = "/v1/workforce/agents", tag = "workforce",
    responses((status = 200, body = PlanningAgentList)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn list_agents(planner: Planner) -> Reply<PlanningAgentList> {
    let workspace = planner.workspace().await?;
    let profiles = Configuration::load(&workspace).await?.profiles;
    let mut items = Vec::from_iter(profiles.into_iter().map(|(id, profile)| {
        let agent = &workspace.agents[&id];
        let queues = agent.queues.keys().filter_map(|queue| workspace.queue_name(*queue));
        PlanningAgent {
            id,
            name: agent.name.clone(),
            queues: queues.cloned().collect(),
            profile,
        }
    }));
    items.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(Json(PlanningAgentList { items }))
}

/// Replaces the planning profiles of some agents, and lists all agents.
///
/// # Errors
/// Returns `unknown_agent` or `invalid_value` if any change is invalid. No profile is changed then.
#[utoipa::path(
    patch, path = "/v1/workforce/agents", tag = "workforce", request_body = PlanningProfileChanges,
    responses((status = 200, body = PlanningAgentList)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: update_planning_profiles")))
)]
async fn update_agents(
    planner: Planner,
    JsonBody(request): JsonBody<PlanningProfileChanges>,
) -> Reply<PlanningAgentList> {
    retry_on_conflict(|| settings::save_profiles(&planner, &request.agents)).await?;
    list_agents(planner).await
}

/// Retrieves the forecast adjustments.
#[utoipa::path(
    get, path = "/v1/workforce/adjustments", tag = "workforce",
    responses((status = 200, body = ForecastAdjustments)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn get_adjustments(planner: Planner) -> Reply<ForecastAdjustments> {
    ForecastAdjustments::load(&planner.workspace().await?).await.map(Json)
}

/// Replaces the forecast adjustments.
///
/// They apply to the forecasts that are computed afterward.
///
/// # Errors
/// Returns `stale_version` if the adjustments have changed, and `unknown_name` for an unknown queue or campaign.
#[utoipa::path(
    put, path = "/v1/workforce/adjustments", tag = "workforce", request_body = ForecastAdjustments,
    responses((status = 200, body = ForecastAdjustments)),
    extensions(
        ("x-permission" = json!("workforce:manage")),
        ("x-audit" = json!("always: update_forecast_adjustments"))
    )
)]
async fn put_adjustments(
    planner: Planner,
    JsonBody(request): JsonBody<ForecastAdjustments>,
) -> Reply<ForecastAdjustments> {
    let version = request.clone().save(&planner).await?;
    Ok(Json(ForecastAdjustments { version, ..request }))
}

/// Lists the queues, campaigns and policy versions that planning requests can refer to.
#[utoipa::path(
    get, path = "/v1/workforce/choices", tag = "workforce",
    responses((status = 200, body = PlanningChoices)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn list_choices(planner: Planner) -> Reply<PlanningChoices> {
    let (state, tenant) = (&planner.state, planner.identity.tenant);
    let mut queues = Vec::from_iter(
        state
            .query(tenant, query::Queues)
            .await?
            .iter()
            .map(|queue| queue.settings.name.clone()),
    );
    queues.sort();
    let campaigns = list_resources(&*state.backend, tenant, Campaign::KIND).await?;
    let versions = state.query(tenant, query::PolicyVersions).await?.into_iter().rev();
    let versions = versions.map(|saved| PolicyVersionChoice {
        version: saved.version,
        at_ms: saved.at_ms,
        note: saved.note,
    });
    Ok(Json(PlanningChoices {
        queues,
        campaigns: campaigns.into_iter().map(|campaign| campaign.resource.name).collect(),
        policy_versions: versions.collect(),
    }))
}
