//! The audit log of a tenant, as anybody can verify it. What is in it: [`routing::audit`].

use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use engine::http::caller::Administrator;
use engine::http::input::{PathParams, QueryParams, page_limit};
use engine::{AppState, query};
use protocol::limits::PAGE_MAX;
use routing::ids::TenantId;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(audit))
}

/// Which records.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct AuditLogParams {
    /// The `number` of the last record that is known; without it, from the oldest that is kept.
    #[serde(default, deserialize_with = "engine::http::input::optional_integer")]
    pub after: Option<u64>,
    /// Records of one page, 1–500; 100 unless given.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// Who changed what is set, and who of the staff looked at conversations that were not theirs. A record a line, each with the hash of the one
/// before: the lines are exactly what was hashed. An empty page is the end.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/audit", tag = "tenants",
    params(("tenant" = String, Path, description = "`ten_…`"), AuditLogParams),
    responses((status = 200, description = "JSON, a record a line", content_type = "application/jsonl", body = String))
)]
pub async fn audit(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(asked): QueryParams<AuditLogParams>,
) -> Result<Response, Problem> {
    let (after, limit) = (asked.after.unwrap_or(0), page_limit(asked.limit, PAGE_MAX)?);
    let lines = state.query(tenant, query::AuditLog { after, limit }).await?;
    let lines: String = lines.into_iter().flat_map(|line| [line, "\n".to_owned()]).collect();
    Ok(([(header::CONTENT_TYPE, "application/jsonl")], lines).into_response())
}
