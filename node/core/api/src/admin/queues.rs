//! Admin routes that manage a tenant's queues.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::query::{self, QueueRecord};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use routing::command::Command;
use routing::ids::{QueueId, TenantId};
use routing::settings::QueueSettings;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::policy_edit::{self, PolicyEdit, PolicyEditParams, PolicyEditResponse};

/// Returns the admin routes that manage queues.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(get, put, remove))
}

/// A queue, with its settings and current backlog.
#[derive(Debug, Serialize, ToSchema)]
pub struct Queue {
    /// The ID of the queue.
    pub id: QueueId,
    /// The queue's settings.
    pub settings: QueueSettings,
    /// The number of conversations that are waiting in the queue.
    pub waiting: u64,
    /// The time at which the oldest waiting conversation started to wait, in Unix milliseconds. `null` if the queue is
    /// empty.
    pub oldest_since_ms: Option<u64>,
}

impl From<&QueueRecord> for Queue {
    fn from(record: &QueueRecord) -> Self {
        Self {
            id: record.queue,
            settings: QueueSettings::clone(&record.settings),
            waiting: record.waiting,
            oldest_since_ms: record.oldest_since_ms,
        }
    }
}

/// The list of a tenant's queues.
#[derive(Debug, Serialize, ToSchema)]
pub struct QueueList {
    /// The queues, ordered by ID.
    pub queues: Vec<Queue>,
}

async fn records(state: &AppState, identity: &protocol::access::Identity) -> Result<Vec<QueueRecord>, Problem> {
    let mut records = state.query(identity.tenant, query::Queues).await?;
    records.retain(|record| identity.queues.contains(record.queue));
    Ok(records)
}

/// Lists a tenant's queues.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/queues", tag = "settings",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = QueueList)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn list(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<QueueList> {
    let queues = records(&state, &admin.within(tenant))
        .await?
        .iter()
        .map(Queue::from)
        .collect();
    Ok(axum::Json(QueueList { queues }))
}

/// Retrieves a queue's settings and current backlog.
///
/// # Errors
/// Returns `unknown_queue` if the queue does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/queues/{queue}", tag = "settings",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("queue" = String, Path, description = "The ID of the queue.")),
    responses((status = 200, body = Queue)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn get(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, queue)): PathParams<(TenantId, QueueId)>,
) -> Reply<Queue> {
    let records = records(&state, &admin.within(tenant)).await?;
    let record = records.iter().find(|record| record.queue == queue);
    let record = record.ok_or_else(|| Problem::not_found("unknown_queue", format!("queue {queue} was not found")))?;
    Ok(axum::Json(record.into()))
}

/// Creates or replaces a queue.
///
/// Omitted fields are reset to their defaults.
///
/// # Errors
/// Unless `force` is set, returns `policy_rejected` if the linter finds an error in the queue, and
/// `would_be_unroutable` if a waiting conversation would be left without an eligible agent. Returns `already_exists` if
/// another queue has the same name.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/queues/{queue}", tag = "settings", request_body = QueueSettings,
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."), ("queue" = String, Path, description = "The ID of the queue."), PolicyEditParams
    ),
    responses((status = 200, body = PolicyEditResponse)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("always: put_queue")))
)]
pub async fn put(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, queue)): PathParams<(TenantId, QueueId)>,
    QueryParams(saving): QueryParams<PolicyEditParams>,
    key: RequestKey,
    JsonBody(settings): JsonBody<QueueSettings>,
) -> Reply<PolicyEditResponse> {
    crate::admin::require_name(&settings.name)?;
    let part = PolicyEdit::Queue(queue, Box::new(settings));
    policy_edit::save(&state, &admin.within(tenant), key, saving, part).await
}

/// Deletes a queue.
///
/// # Errors
/// Returns `unknown_queue` if the queue does not exist. Returns `in_use` if it has open conversations or agents, or if
/// another setting refers to it.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/queues/{queue}", tag = "settings",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("queue" = String, Path, description = "The ID of the queue.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("always: remove_queue")))
)]
pub async fn remove(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, queue)): PathParams<(TenantId, QueueId)>,
    key: RequestKey,
) -> Reply<ReceiptBody> {
    state
        .submit(&admin.within(tenant), key, Command::RemoveQueue { queue })
        .await
}
