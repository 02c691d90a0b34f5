//! Whom a change of settings would leave waiting for ever.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::query::{self, ConversationFilter};
use engine::service::reads::routing_config;
use engine::{AppState, Reply};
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
use utoipa_axum::routes;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(check))
}

/// Settings as they would be.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct UnroutableCheckRequest {
    /// The whole policy.
    pub policy: PolicyBody,
    /// Agents that change; the others stay.
    #[serde(default)]
    pub agents: BTreeMap<AgentId, AgentBody>,
}

/// Who would wait for ever.
#[derive(Debug, Serialize, ToSchema)]
pub struct UnroutableList {
    /// In sentences: how many, in which queue, and what they lack.
    #[schema(example = json!(["2 conversations are waiting in queue `support`, which would have no eligible agents"]))]
    pub unroutable: Vec<String>,
}

/// Who waits now and could be served by nobody under these settings. Changes nothing.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/policy/unroutable", tag = "policy", request_body = UnroutableCheckRequest,
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = UnroutableList))
)]
pub async fn check(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(UnroutableCheckRequest { policy, agents }): JsonBody<UnroutableCheckRequest, TENANT_MAX_BYTES>,
) -> Reply<UnroutableList> {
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
    Ok(find_unroutable(before, after, &waiting(state, tenant).await?))
}

/// Refuses the change if it would strand anybody.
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
    let detail = format!("{}; `force=true` does it all the same", found.join("; "));
    Err(Problem::new(StatusCode::CONFLICT, "would_be_unroutable", detail))
}

/// Who waits, the oldest conversations first; at most [`UNROUTABLE_SCAN_MAX`] of a queue.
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
            let full = page.len() == PAGE_MAX;
            (after, seen) = (page.last().map(|view| view.conversation), seen + page.len());
            waiting.extend(page);
            if !full {
                break;
            }
        }
    }
    Ok(waiting)
}
