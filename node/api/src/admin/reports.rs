//! KPIs of any tenant; see [`crate::reports`].

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::{AppState, Reply};
use routing::ids::TenantId;
use runtime::limits::POLICY_MAX_BYTES;
use runtime::problem::Problem;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::model::report::{LiveBody, Report};
use crate::reports::feedback::{self, FeedbackReport, FeedbackReportParams};
use crate::reports::intraday::{self, IntradayParams, IntradayReport};
use crate::reports::replay::{self, ReplayRequest, ReplayResponse};
use crate::reports::wallboard::{self, Wallboard};
use crate::reports::{ReportParams, build_report, live_report};

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(tenant_report))
        .routes(routes!(tenant_live))
        .routes(routes!(tenant_wallboard))
        .routes(routes!(tenant_intraday))
        .routes(routes!(tenant_feedback))
        .routes(routes!(tenant_replay))
}

/// KPIs of a tenant's period, as `/v1/reports` gives them to its supervisors.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/reports", tag = "reports",
    params(("tenant" = String, Path, description = "`ten_…`"), ReportParams),
    responses((status = 200, description = "JSON, or CSV with the same names as headings",
        content((Report = "application/json"), (String = "text/csv"))))
)]
pub async fn tenant_report(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    headers: HeaderMap,
    QueryParams(wanted): QueryParams<ReportParams>,
) -> Result<Response, Problem> {
    build_report(&state, tenant, &wanted, &headers).await
}

/// KPIs of a tenant now, as `/v1/reports/live` gives them to its supervisors.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/reports/live", tag = "reports",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = LiveBody))
)]
pub async fn tenant_live(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<LiveBody> {
    live_report(&state, tenant).await
}

/// What `/v1/reports/wallboard` gives a tenant's supervisors.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/reports/wallboard", tag = "reports",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = Wallboard))
)]
pub async fn tenant_wallboard(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Result<Response, Problem> {
    wallboard::wallboard_response(&state, tenant).await
}

/// What `/v1/reports/intraday` gives a tenant's supervisors.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/reports/intraday", tag = "reports",
    params(("tenant" = String, Path, description = "`ten_…`"), IntradayParams),
    responses((status = 200, body = IntradayReport))
)]
pub async fn tenant_intraday(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(wanted): QueryParams<IntradayParams>,
) -> Reply<IntradayReport> {
    intraday::build_report(&state, tenant, wanted).await
}

/// What `/v1/reports/feedback` gives a tenant's supervisors.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/reports/feedback", tag = "reports",
    params(("tenant" = String, Path, description = "`ten_…`"), FeedbackReportParams),
    responses((status = 200, body = FeedbackReport))
)]
pub async fn tenant_feedback(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(wanted): QueryParams<FeedbackReportParams>,
) -> Reply<FeedbackReport> {
    feedback::build_report(&state, tenant, wanted).await
}

/// What `/v1/reports/replay` gives a tenant's supervisors.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/reports/replay", tag = "reports", request_body = ReplayRequest,
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = ReplayResponse))
)]
pub async fn tenant_replay(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(wanted): JsonBody<ReplayRequest, POLICY_MAX_BYTES>,
) -> Reply<ReplayResponse> {
    replay::run_replay(&state, tenant, wanted).await
}
