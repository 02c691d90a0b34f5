//! A tenant's agents.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams, page_limit};
use engine::query::{self, is_full};
use engine::service::reads::routing_config;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply};
use policy::lint::reduces_eligibility;
use policy::settings::AgentBody;
use protocol::limits::PAGE_MAX;
use routing::command::Command;
use routing::ids::{AgentId, TenantId};
use routing::settings::AgentSettings;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::unroutable;
use crate::model::agent::{Agent, AgentPage};

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(get, put, remove))
        .routes(routes!(get_access, put_access))
}

/// Which page.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct AgentListParams {
    /// `next_cursor` of the page before.
    pub cursor: Option<AgentId>,
    /// Rows, 1–500; 100 unless given.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// Agents of a tenant, by id.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/agents", tag = "settings",
    params(("tenant" = String, Path, description = "`ten_…`"), AgentListParams),
    responses((status = 200, body = AgentPage))
)]
pub async fn list(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(page): QueryParams<AgentListParams>,
) -> Reply<AgentPage> {
    let limit = page_limit(page.limit, PAGE_MAX)?;
    let question = query::Agents {
        after: page.cursor,
        limit,
    };
    let records = state.query(tenant, question).await?;
    let next = records.last().filter(|_| is_full(&records, limit));
    Ok(axum::Json(AgentPage {
        next_cursor: next.map(|record| record.agent.to_string()),
        agents: records.iter().map(Agent::from).collect(),
    }))
}

/// One agent.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/agents/{agent}", tag = "settings",
    params(("tenant" = String, Path, description = "`ten_…`"), ("agent" = String, Path, description = "`agt_…`")),
    responses((status = 200, body = Agent))
)]
pub async fn get(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, agent)): PathParams<(TenantId, AgentId)>,
) -> Reply<Agent> {
    match state.query(tenant, query::Agent(agent)).await? {
        Some(record) => Ok(axum::Json(Agent::from(&record))),
        None => Err(Problem::not_found(
            "unknown_agent",
            format!("there is no agent {agent}"),
        )),
    }
}

/// How an agent is changed.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct SaveAgentParams {
    /// Done although somebody would wait for ever.
    pub force: bool,
}

/// Refuses (`would_be_unroutable`) to take from an agent, or to remove one, whom somebody waits for and nobody else can stand in for.
async fn check_routable(
    state: &AppState,
    tenant: TenantId,
    agent: AgentId,
    settings: Option<&AgentSettings>,
) -> Result<(), Problem> {
    let record = state.query(tenant, query::Agent(agent)).await?;
    let Some(record) = record else { return Ok(()) };
    if settings.is_some_and(|settings| !reduces_eligibility(&record.settings, settings)) {
        return Ok(());
    }
    let (policy, before) = routing_config(state, tenant).await?;
    let mut after = before.clone();
    match settings {
        Some(settings) => _ = after.insert(agent, settings.clone()),
        None => _ = after.remove(&agent),
    }
    unroutable::reject_if_unroutable(state, tenant, (&policy, &before), (&policy, &after)).await
}

/// Makes or replaces an agent; what is assigned stays. Refused (`would_be_unroutable`) when somebody who waits could be served by nobody any
/// more.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/agents/{agent}", tag = "settings", request_body = AgentBody,
    params(
        ("tenant" = String, Path, description = "`ten_…`"), ("agent" = String, Path, description = "`agt_…`"), SaveAgentParams
    ),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn put(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, agent)): PathParams<(TenantId, AgentId)>,
    QueryParams(saving): QueryParams<SaveAgentParams>,
    key: RequestKey,
    JsonBody(settings): JsonBody<AgentBody>,
) -> Reply<ReceiptBody> {
    crate::admin::require_name(&settings.name)?;
    let settings = settings.into();
    if !saving.force {
        check_routable(&state, tenant, agent, Some(&settings)).await?;
    }
    state
        .submit(&admin.within(tenant), key, Command::PutAgent { agent, settings })
        .await
}

/// Removes an agent who is offline and owns nothing. Refused (`would_be_unroutable`) when somebody who waits could be served by nobody any
/// more.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/agents/{agent}", tag = "settings",
    params(
        ("tenant" = String, Path, description = "`ten_…`"), ("agent" = String, Path, description = "`agt_…`"), SaveAgentParams
    ),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn remove(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, agent)): PathParams<(TenantId, AgentId)>,
    QueryParams(saving): QueryParams<SaveAgentParams>,
    key: RequestKey,
) -> Reply<ReceiptBody> {
    if !saving.force {
        check_routable(&state, tenant, agent, None).await?;
    }
    state.remove_agent(&admin.within(tenant), key, agent).await
}

/// Whether an agent may work.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AccessBody {
    /// They are refused everywhere, and their connections end at once; what they had goes on as if they had lost them.
    pub disabled: bool,
}

/// Whether an agent may work, as this node's copy of the directory has it.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/agents/{agent}/access", tag = "settings",
    params(("tenant" = String, Path, description = "`ten_…`"), ("agent" = String, Path, description = "`agt_…`")),
    responses((status = 200, body = AccessBody))
)]
pub async fn get_access(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, agent)): PathParams<(TenantId, AgentId)>,
) -> Reply<AccessBody> {
    let _known = get(State(state.clone()), admin, PathParams((tenant, agent))).await?;
    let disabled = state.backend.metadata().is_disabled(tenant, agent);
    Ok(axum::Json(AccessBody { disabled }))
}

/// Takes everything from an agent at once, or gives it back. The company's directory may do the same (`docs/administrators/sso.md`).
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/agents/{agent}/access", tag = "settings", request_body = AccessBody,
    params(("tenant" = String, Path, description = "`ten_…`"), ("agent" = String, Path, description = "`agt_…`")),
    responses((status = 200, body = AccessBody))
)]
pub async fn put_access(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, agent)): PathParams<(TenantId, AgentId)>,
    JsonBody(access): JsonBody<AccessBody>,
) -> Reply<AccessBody> {
    let by = Administrator(admin.0.clone()).within(tenant);
    // There must be one.
    let _known = get(State(state.clone()), admin, PathParams((tenant, agent))).await?;
    state.audit_agent_access(&by, agent, access.disabled).await?;
    state
        .update_member((tenant, agent), Some(access.disabled), None)
        .await?;
    Ok(axum::Json(access))
}
