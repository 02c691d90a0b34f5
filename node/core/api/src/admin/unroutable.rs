//! Detects waiting conversations that a configuration change would leave without an eligible agent.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::query::{self, ConversationFilter};
use engine::service::reads::routing_config;
use engine::{AppState, Reply, routes};
use policy::lint::{Agents, RoutingSetup, find_unroutable};
use policy::settings::{AgentBody, PolicyBody};
use protocol::limits::PAGE_MAX;
use routing::event::ConversationView;
use routing::ids::{AgentId, TenantId};
use routing::settings::Policy;
use runtime::limits::{TENANT_MAX_BYTES, UNROUTABLE_SCAN_MAX};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// Returns the admin routes that check for unroutable conversations.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(check))
}

/// A proposed configuration to check for unroutable conversations.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct UnroutableCheckRequest {
    /// The complete proposed routing policy.
    pub policy: PolicyBody,
    /// The proposed settings of new or changed agents, keyed by agent ID. Other agents keep their current settings.
    #[serde(default)]
    pub agents: BTreeMap<AgentId, AgentBody>,
}

/// The waiting conversations that a proposed configuration would leave without an eligible agent.
#[derive(Debug, Serialize, ToSchema)]
pub struct UnroutableList {
    /// Human-readable descriptions of the affected conversations. Each entry gives a queue, the number of conversations
    /// and the reason they could not be routed.
    #[schema(example = json!(["2 conversations are waiting in queue `support`, which would have no eligible agents"]))]
    pub unroutable: Vec<String>,
}

/// Checks whether a configuration would make waiting conversations unroutable.
///
/// A conversation is unroutable if no agent is eligible to handle it. The configuration is not saved.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/policy/unroutable", tag = "policy", request_body = UnroutableCheckRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = UnroutableList)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn check(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(UnroutableCheckRequest { policy, agents }): JsonBody<UnroutableCheckRequest, TENANT_MAX_BYTES>,
) -> Reply<UnroutableList> {
    engine::service::scope::require_all_queues(&admin.within(tenant))?;
    let (before, there) = routing_config(&state, tenant).await?;
    let policy: Policy = policy.into();
    let mut after = there.clone();
    after.extend(agents.into_iter().map(|(id, agent)| (id, agent.into())));
    let stranded = of(&state, tenant, (&before, &there), (&policy, &after)).await?;
    Ok(axum::Json(UnroutableList { unroutable: stranded }))
}

async fn of(
    state: &AppState,
    tenant: TenantId,
    before: RoutingSetup<'_>,
    after: RoutingSetup<'_>,
) -> Result<Vec<String>, Problem> {
    let waiting = waiting(state, tenant).await?;
    let [before, after] = [before, after].map(|(policy, agents)| (policy.clone(), agents.clone()));
    let find = move || find_unroutable((&before.0, &before.1), (&after.0, &after.1), &waiting);
    engine::service::cpu_slots::LINTING.run(tenant, find).await
}

/// Checks a configuration change before it is saved. Returns a `would_be_unroutable` error if it would leave a waiting
/// conversation without an eligible agent.
pub(super) async fn reject_if_unroutable(
    state: &AppState,
    tenant: TenantId,
    before: (&Policy, &Agents),
    after: (&Policy, &Agents),
) -> Result<(), Problem> {
    let found = of(state, tenant, before, after).await?;
    if found.is_empty() {
        return Ok(());
    }
    let detail = format!("{}; set `force=true` to apply the change anyway", found.join("; "));
    Err(Problem::new(StatusCode::CONFLICT, "would_be_unroutable", detail))
}

/// Returns the waiting conversations of every queue, oldest first, up to [`UNROUTABLE_SCAN_MAX`] per queue.
async fn waiting(state: &AppState, tenant: TenantId) -> Result<Vec<ConversationView>, Problem> {
    let queues = state.query(tenant, query::Queues).await?;
    let mut waiting = Vec::new();
    for queue in queues.iter().filter(|queue| queue.waiting > 0) {
        let (mut after, mut seen) = (None, 0);
        while seen < UNROUTABLE_SCAN_MAX {
            let question = query::Conversations {
                filter: ConversationFilter::Queue(queue.queue),
                after,
                limit: PAGE_MAX,
            };
            let page = state.query(tenant, question).await?;
            let full = query::is_full(&page, PAGE_MAX);
            (after, seen) = (page.last().map(|view| view.conversation), seen + page.len());
            waiting.extend(page);
            if !full {
                break;
            }
        }
    }
    Ok(waiting)
}
