//! Admin routes that return the reports of any tenant.

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::{AppState, Reply, routes};
use routing::ids::TenantId;
use runtime::limits::POLICY_MAX_BYTES;
use runtime::problem::Problem;
use utoipa_axum::router::OpenApiRouter;

use super::intraday::{self, IntradayParams, IntradayReport};
use super::model::{LiveBody, Report};
use super::replay::{self, ReplayRequest, ReplayResponse};
use super::wallboard::{self, Wallboard};
use super::{ReportParams, build_report, live_report};

/// Returns the admin routes that serve reports.
pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(tenant_report))
        .routes(routes!(tenant_live))
        .routes(routes!(tenant_wallboard))
        .routes(routes!(tenant_intraday))
        .routes(routes!(tenant_replay))
}

/// Retrieves a tenant's KPIs for a time range.
///
/// This is the admin equivalent of `GET /v1/reports`.
///
/// # Errors
/// Returns `bad_parameter` if the time range is empty, `by`, `time_zone` or `format` is invalid, or the request
/// combines agents with queues or tags. Returns `unknown_resource` if the team does not exist, and `too_large` if the
/// report exceeds its row limit.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/reports", tag = "reports",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ReportParams),
    responses((status = 200, description = "The report as JSON, or as CSV with the field names as column headers.",
        content((Report = "application/json"), (String = "text/csv")))),
    extensions(("x-permission" = json!("reports:read")))
)]
async fn tenant_report(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    headers: HeaderMap,
    QueryParams(params): QueryParams<ReportParams>,
) -> Result<Response, Problem> {
    build_report(&state, &admin.within(tenant), &params, &headers).await
}

/// Retrieves a tenant's real-time KPIs.
///
/// This is the admin equivalent of `GET /v1/reports/live`.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/reports/live", tag = "reports",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = LiveBody)),
    extensions(("x-permission" = json!("reports:read")))
)]
async fn tenant_live(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<LiveBody> {
    live_report(&state, &admin.within(tenant)).await
}

/// Retrieves a tenant's wallboard, a live overview of its queues and agents.
///
/// This is the admin equivalent of `GET /v1/reports/wallboard`.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/reports/wallboard", tag = "reports",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = Wallboard)),
    extensions(("x-permission" = json!("reports:read")))
)]
async fn tenant_wallboard(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Result<Response, Problem> {
    wallboard::wallboard_response(&state, &admin.within(tenant)).await
}

/// Retrieves a tenant's minute-by-minute activity for one day.
///
/// This is the admin equivalent of `GET /v1/reports/intraday`.
///
/// # Errors
/// Returns `bad_parameter` if the time range is empty or longer than 25 hours.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/reports/intraday", tag = "reports",
    params(("tenant" = String, Path, description = "The ID of the tenant."), IntradayParams),
    responses((status = 200, body = IntradayReport)),
    extensions(("x-permission" = json!("reports:read")))
)]
async fn tenant_intraday(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(params): QueryParams<IntradayParams>,
) -> Reply<IntradayReport> {
    intraday::build_report(&state, &admin.within(tenant), params).await
}

/// Simulates a tenant's past traffic under different routing policies.
///
/// This is the admin equivalent of `POST /v1/reports/replay`.
///
/// # Errors
/// Returns `bad_parameter` if the time range is empty or longer than 32 days, and `too_large` if it contains more than
/// 20,000 conversations. Returns `unknown_version` or `bad_rule` if a policy is unavailable or invalid, `rate_limited`
/// if the node is busy with other simulations, and `replay_failed` if a simulation fails.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/reports/replay", tag = "reports", request_body = ReplayRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = ReplayResponse)),
    extensions(("x-permission" = json!("reports:read")))
)]
async fn tenant_replay(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(request): JsonBody<ReplayRequest, POLICY_MAX_BYTES>,
) -> Reply<ReplayResponse> {
    engine::service::scope::require_all_queues(&admin.within(tenant))?;
    replay::run_replay(&state, tenant, request).await
}
