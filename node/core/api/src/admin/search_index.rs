//! The operator's routes that show and rebuild a tenant's search index.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::query::{self, IndexReport};
use engine::{AppState, Reply, routes};
use routing::ids::TenantId;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::handling::EmptyRequest;

/// Returns the routes that manage search indexes.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(index_status))
        .routes(routes!(rebuild_index))
}

/// The state of a tenant's search index.
#[derive(Debug, Serialize, ToSchema)]
pub struct SearchIndexStatus {
    /// The ID of the node that writes the index.
    pub node: u64,
    /// Whether all nodes use this index. Otherwise, each node that has a replica of the tenant has its own.
    pub shared: bool,
    /// The number of indexed conversations. `null` while the index cannot be read.
    pub conversations: Option<u64>,
    /// The number of indexed contacts. `null` while the index cannot be read.
    pub contacts: Option<u64>,
    /// The number of feed events since the oldest change that is overdue for indexing.
    pub lag_events: u64,
    /// The age of the oldest change that is overdue for indexing, in milliseconds.
    pub lag_ms: u64,
    /// The estimated progress of the running rebuild, in percent. `null` if there is none, or if it only
    /// retries data that it could not read.
    pub rebuild_percent: Option<u8>,
    /// The reason why the index cannot be updated, or `null`. The node keeps trying.
    pub error: Option<String>,
}

impl From<IndexReport> for SearchIndexStatus {
    fn from(report: IndexReport) -> Self {
        Self {
            node: report.node,
            shared: report.shared,
            conversations: report.documents.map(|(conversations, _)| conversations),
            contacts: report.documents.map(|(_, contacts)| contacts),
            lag_events: report.lag_events,
            lag_ms: report.lag_ms,
            rebuild_percent: report.rebuild_percent,
            error: report.error,
        }
    }
}

/// Retrieves the state of the search index that answers this node's searches for a tenant.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/search-index", tag = "cluster",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = SearchIndexStatus)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn index_status(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<SearchIndexStatus> {
    let report = state.query(tenant, query::IndexStatus { rebuild: false }).await?;
    Ok(axum::Json(report.into()))
}

/// Discards and rebuilds the search index that answers this node's searches for a tenant.
///
/// The response does not wait for the rebuild. Until it finishes, lists and searches report `incomplete`.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/search-index/rebuild", tag = "cluster", request_body = EmptyRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 202, body = SearchIndexStatus)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn rebuild_index(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(EmptyRequest {}): JsonBody<EmptyRequest>,
) -> Result<(StatusCode, axum::Json<SearchIndexStatus>), Problem> {
    let report = state.query(tenant, query::IndexStatus { rebuild: true }).await?;
    Ok((StatusCode::ACCEPTED, axum::Json(report.into())))
}
