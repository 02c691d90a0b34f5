//! Admin routes that manage a tenant's agents and their access.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams, page_limit};
use engine::query::{self, is_full};
use engine::service::members;
use engine::service::reads::routing_config;
use engine::service::receipt::ReceiptBody;
use engine::service::references;
use engine::service::request_key::RequestKey;
use engine::service::workspace;
use engine::{AppState, Reply, routes};
use policy::lint::reduces_eligibility;
use policy::settings::AgentBody;
use protocol::limits::PAGE_MAX;
use routing::command::Command;
use routing::ids::{AgentId, TenantId};
use routing::settings::AgentSettings;
use routing::settings::resources::Needed;
use routing::settings::roles::AGENT;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use super::unroutable;
use crate::model::agent::{Agent, AgentPage};

/// Returns the admin routes that manage agents.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(get, put, remove))
        .routes(routes!(get_access, put_access))
}

/// Pagination parameters for listing agents.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct AgentListParams {
    /// The `next_cursor` value of the previous page. Omit it to get the first page.
    pub cursor: Option<AgentId>,
    /// The maximum number of results to return, from 1 to 500. Defaults to 100.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// Lists a tenant's agents, ordered by ID.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist. Returns `bad_parameter` if `limit` is out of range.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/agents", tag = "settings",
    params(("tenant" = String, Path, description = "The ID of the tenant."), AgentListParams),
    responses((status = 200, body = AgentPage)),
    extensions(("x-permission" = json!("members:read")), ("x-audit" = json!("none")))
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

/// Retrieves an agent's settings, presence and current load.
///
/// # Errors
/// Returns `unknown_agent` if the agent does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/agents/{agent}", tag = "settings",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("agent" = String, Path, description = "The ID of the agent.")),
    responses((status = 200, body = Agent)),
    extensions(("x-permission" = json!("members:read")), ("x-audit" = json!("none")))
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
            format!("agent {agent} was not found"),
        )),
    }
}

/// The options for replacing or deleting an agent.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct SaveAgentParams {
    /// Whether to apply the change even if it leaves waiting conversations without an eligible agent.
    pub force: bool,
}

/// Returns `would_be_unroutable` if changing the agent would leave a waiting conversation without an eligible agent.
/// `settings` is `None` when the agent is being deleted.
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

/// Creates or replaces an agent.
///
/// Conversations that are already assigned to the agent stay assigned.
///
/// It requires `members:write`, unless the `staff_policy` has `supervisors_edit_agents`, as in a new workspace. A person
/// with `conversations:read`, `conversations:manage` and `members:read` may then change another person's or their own
/// `queues`, `memberships`, `skills`, `capacity` and `can_self_assign`, and the `teams` of a person without
/// `conversations:manage`. All other fields must keep their values.
///
/// # Errors
/// Returns `would_be_unroutable` if the change would leave a waiting conversation without an eligible agent and `force`
/// is not set. Returns `already_exists` if another agent has the same name, and `unknown_queue` or `unknown_skill` if
/// the settings refer to a queue or skill that does not exist. Returns `unknown_resource` if the role or a team does not
/// exist, `forbidden` if the agent has or would have access that you lack, and `last_owner` if no owner would remain.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/agents/{agent}", tag = "settings", request_body = AgentBody,
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."), ("agent" = String, Path, description = "The ID of the agent."), SaveAgentParams
    ),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:manage | members:write")), ("x-audit" = json!("always: put_agent")))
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
    let by = admin.within(tenant);
    let has_role = !settings.role.is_empty();
    let mut settings = AgentSettings::from(settings);
    // An omission must not widen the access of a bot or a restricted agent.
    if !has_role && !settings.is_bot() {
        let current = state.query(tenant, query::Agent(agent)).await?;
        if current.is_none_or(|record| record.settings.role != AGENT) {
            settings.role = workspace::default_role(&state, &by).await?.into();
        }
    }
    Box::pin(members::check_can_edit(&state, &by, agent, &settings)).await?;
    if !saving.force {
        check_routable(&state, tenant, agent, Some(&settings)).await?;
    }
    state.submit(&by, key, Command::PutAgent { agent, settings }).await
}

/// Deletes an agent.
///
/// # Errors
/// Returns `unknown_agent` if the agent does not exist, `wrong_presence` if they are not offline, and `in_use` if they
/// still have conversations or a setting refers to them. Returns `would_be_unroutable` if the deletion would leave a
/// waiting conversation without an eligible agent and `force` is not set.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/agents/{agent}", tag = "settings",
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."), ("agent" = String, Path, description = "The ID of the agent."), SaveAgentParams
    ),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("members:write")), ("x-audit" = json!("always: remove_agent")))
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
    let identity = admin.within(tenant);
    references::check_unused(&state, &identity, Needed::Agent(agent)).await?;
    state.remove_agent(&identity, key, agent).await
}

/// The access status of an agent's account.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AccessBody {
    /// Whether the account is disabled. Disabling it immediately closes the agent's connections and rejects further
    /// requests. The agent's conversations are handled as after a lost connection.
    pub disabled: bool,
}

/// Retrieves whether an agent's account is disabled.
///
/// The value comes from this node's copy of the cluster metadata, which can lag slightly.
///
/// # Errors
/// Returns `unknown_agent` if the agent does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/agents/{agent}/access", tag = "settings",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("agent" = String, Path, description = "The ID of the agent.")),
    responses((status = 200, body = AccessBody)),
    extensions(("x-permission" = json!("members:read")), ("x-audit" = json!("none")))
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

/// Disables or re-enables an agent's account.
///
/// Disabling takes effect immediately. An identity provider can make the same change through SCIM (see
/// the guide "Single sign-on (SSO) and SCIM").
///
/// # Errors
/// Returns `unknown_agent` if the agent does not exist.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/agents/{agent}/access", tag = "settings", request_body = AccessBody,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("agent" = String, Path, description = "The ID of the agent.")),
    responses((status = 200, body = AccessBody)),
    extensions(
        ("x-permission" = json!("members:write")),
        ("x-audit" = json!("sometimes: disable_agent | enable_agent"))
    )
)]
pub async fn put_access(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, agent)): PathParams<(TenantId, AgentId)>,
    JsonBody(access): JsonBody<AccessBody>,
) -> Reply<AccessBody> {
    let by = admin.clone().within(tenant);
    // Fail if the agent does not exist.
    let _known = get(State(state.clone()), admin, PathParams((tenant, agent))).await?;
    match access.disabled {
        true => members::check_can_disable(&state, &by, agent).await?,
        false => members::check_can_manage(&state, &by, agent).await?,
    }
    state.audit_agent_access(&by, agent, access.disabled).await?;
    state
        .update_member((tenant, agent), Some(access.disabled), None)
        .await?;
    Ok(axum::Json(access))
}
