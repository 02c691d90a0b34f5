//! Exports a tenant's audit log. Each record includes the hash of the previous one, so a reader can detect tampering.
//! [`routing::event::audit`] defines the records.

use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use engine::http::caller::Administrator;
use engine::http::input::{PathParams, QueryParams, page_limit};
use engine::{AppState, query, routes};
use protocol::limits::PAGE_MAX;
use routing::ids::TenantId;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;

/// Returns the admin routes that export the audit log.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(audit))
}

/// Pagination parameters for reading the audit log.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct AuditLogParams {
    /// Returns only records whose `number` is greater than this value. If omitted, the page starts at the oldest
    /// retained record.
    #[serde(default, deserialize_with = "engine::http::input::optional_integer")]
    pub after: Option<u64>,
    /// Returns the last records whose `number` is less than this value, still in ascending order. Pass a very large
    /// number to get the newest records.
    #[serde(default, deserialize_with = "engine::http::input::optional_integer")]
    pub before: Option<u64>,
    /// The maximum number of records to return, from 1 to 500. Defaults to 100.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// Lists a tenant's audit log records.
///
/// The log records configuration changes, and staff access to conversations in which they do not take part. The
/// response has one JSON record per line, and each record contains the hash of the previous one. The lines are exactly
/// the bytes that were hashed, so you can verify the chain. An empty page marks the end of the log.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist. Returns `bad_parameter` if `limit` is out of range.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/audit", tag = "tenants",
    params(("tenant" = String, Path, description = "The ID of the tenant."), AuditLogParams),
    responses((status = 200, description = "JSON Lines, with one audit record per line.", content_type = "application/jsonl", body = String)),
    extensions(("x-permission" = json!("audit:read")), ("x-audit" = json!("none")))
)]
pub async fn audit(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(params): QueryParams<AuditLogParams>,
) -> Result<Response, Problem> {
    let (after, limit) = (params.after.unwrap_or(0), page_limit(params.limit, PAGE_MAX)?);
    let lines = match params.before {
        Some(before) => last_records(&state, tenant, after, before, limit).await?,
        None => state.query(tenant, query::AuditLog { after, limit }).await?,
    };
    let lines: String = lines.into_iter().flat_map(|line| [line, "\n".to_owned()]).collect();
    Ok(([(header::CONTENT_TYPE, "application/jsonl")], lines).into_response())
}

/// Returns the last `limit` records whose numbers are between `after` and `before`, exclusive.
async fn last_records(
    state: &AppState,
    tenant: TenantId,
    after: u64,
    before: u64,
    limit: usize,
) -> Result<Vec<String>, Problem> {
    let (first, last) = state.query(tenant, query::AuditRange).await?;
    let end = last.min(before.saturating_sub(1));
    let mut after = after.max(first.saturating_sub(1)).max(end.saturating_sub(limit as u64));
    let mut lines = Vec::new();
    // A query's output is also limited in bytes, and a short page would leave a gap before `before`.
    while after < end {
        let limit = (end - after) as usize;
        let page = state.query(tenant, query::AuditLog { after, limit }).await?;
        if page.is_empty() {
            break;
        }
        after += page.len() as u64;
        lines.extend(page);
    }
    Ok(lines)
}
