//! A tenant's queues.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::query::{self, QueueRecord};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply};
use routing::command::Command;
use routing::ids::{QueueId, TenantId};
use routing::settings::QueueSettings;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::policy_edit::{self, PolicyEdit, PolicyEditParams, PolicyEditResponse};

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(get, put, remove))
}

/// A queue.
#[derive(Debug, Serialize, ToSchema)]
pub struct Queue {
    /// Which.
    pub id: QueueId,
    /// As set.
    pub settings: QueueSettings,
    /// Conversations that wait.
    pub waiting: u64,
    /// Since when the oldest waits.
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

/// All queues of a tenant.
#[derive(Debug, Serialize, ToSchema)]
pub struct QueueList {
    /// By id.
    pub queues: Vec<Queue>,
}

async fn records(state: &AppState, tenant: TenantId) -> Result<Vec<QueueRecord>, Problem> {
    state.query(tenant, query::Queues).await
}

/// All queues of a tenant.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/queues", tag = "settings",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = QueueList))
)]
pub async fn list(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<QueueList> {
    let queues = records(&state, tenant).await?.iter().map(Queue::from).collect();
    Ok(axum::Json(QueueList { queues }))
}

/// One queue.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/queues/{queue}", tag = "settings",
    params(("tenant" = String, Path, description = "`ten_…`"), ("queue" = String, Path, description = "`que_…`")),
    responses((status = 200, body = Queue))
)]
pub async fn get(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, queue)): PathParams<(TenantId, QueueId)>,
) -> Reply<Queue> {
    let records = records(&state, tenant).await?;
    let record = records.iter().find(|record| record.queue == queue);
    let record = record.ok_or_else(|| Problem::not_found("unknown_queue", format!("there is no queue {queue}")))?;
    Ok(axum::Json(record.into()))
}

/// Makes or replaces a queue. What is left out has its default. Refused when the linter finds an error in it (`policy_rejected`).
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/queues/{queue}", tag = "settings", request_body = QueueSettings,
    params(
        ("tenant" = String, Path, description = "`ten_…`"), ("queue" = String, Path, description = "`que_…`"), PolicyEditParams
    ),
    responses((status = 200, body = PolicyEditResponse))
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

/// Removes a queue that nothing waits in and nobody serves.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/queues/{queue}", tag = "settings",
    params(("tenant" = String, Path, description = "`ten_…`"), ("queue" = String, Path, description = "`que_…`")),
    responses((status = 200, body = ReceiptBody))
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
