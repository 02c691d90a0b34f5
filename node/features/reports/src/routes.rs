//! The routes of reports and their schedules.

use axum::Json;
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use engine::http::caller::{Administrator, Caller};
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::http::tenant_routes::for_tenant;
use engine::{AppState, Reply, routes};
use protocol::access::Permission;
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::export;
use crate::model::{AgentIntervalPage, ReportConversationPage, ReportSummary};
use crate::params::{IntervalParams, ListParams, ReportFormat, SummaryParams};
use crate::schedule::{ReportDelivery, Schedule};
use crate::summary::Report;

pub(crate) fn public() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(report_summary))
        .routes(routes!(report_conversations))
        .routes(routes!(report_agent_intervals))
}

pub(crate) fn admin() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(for_tenant(routes!(report_summary), "reports", "reports:read"))
        .routes(for_tenant(routes!(report_conversations), "reports", "reports:read"))
        .routes(for_tenant(routes!(report_agent_intervals), "reports", "reports:read"))
        .routes(routes!(report_schedule_status))
        .routes(routes!(send_scheduled_report))
}

/// Retrieves a report on conversations, as JSON or CSV.
///
/// It has totals, rows, a time series, a comparison period and the definition of each metric. It covers the caller's
/// queues, and leaves out spam, quarantine and merged duplicates.
///
/// Rows by `customer` or `company` also need `contacts:read` and `conversations:read`, and their CSV needs `data:export`.
///
/// # Errors
/// Returns `bad_parameter` if a date or the time zone is invalid, and `too_large` for more than 10,000 rows or intervals.
/// Returns `search_unavailable` if the search index is down or, for CSV, incomplete. Returns `report_data_expired` if the
/// retention policy has removed the whole period.
#[utoipa::path(
    get, path = "/v1/reports/summary", tag = "reports", params(SummaryParams),
    responses((status = 200, description = "The report as JSON or CSV.",
        content((ReportSummary = "application/json"), (String = "text/csv")))),
    extensions(("x-permission" = json!("reports:read")), ("x-audit" = json!("sometimes: export_report | read_report_rows")))
)]
async fn report_summary(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<SummaryParams>,
) -> Result<Response, Problem> {
    let request = params.request();
    let language = params
        .locale
        .as_deref()
        .unwrap_or(params.language.unwrap_or_default().tag());
    let kind = request.report;
    let summary = Report::new(&state, &identity, request).await?.summary(language).await?;
    let format = params.format.unwrap_or_default();
    match format {
        ReportFormat::Json if summary.by.is_ranking() => {
            let target = "/v1/reports/summary".to_owned();
            state.audit_read(&identity, "read_report_rows", target).await?;
        }
        ReportFormat::Csv if summary.by.is_ranking() => identity.require(Permission::DataExport)?,
        _ => {}
    }
    let content = match format {
        ReportFormat::Json => return Ok(Json(summary).into_response()),
        ReportFormat::Csv => export::rows(&summary, language)?,
        ReportFormat::SeriesCsv => export::series(&summary, language)?,
    };
    let name = export::file_name(kind, &summary);
    state.audit_change(&identity, "export_report", &name).await?;
    let headers = [
        (header::CONTENT_TYPE, export::MEDIA_TYPE.to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{name}\"")),
    ];
    Ok((headers, content).into_response())
}

/// Lists the conversations behind a number of a report.
///
/// Pass the report's parameters, and identify the number with `metric`, `row`, `point` and `previous`. The list has only
/// conversations that the caller may read.
///
/// # Errors
/// Returns the errors of the report, and `bad_parameter` if it has no such number.
#[utoipa::path(
    get, path = "/v1/reports/conversations", tag = "reports", params(ListParams),
    responses((status = 200, body = ReportConversationPage)),
    extensions(("x-permission" = json!("reports:read")), ("x-audit" = json!("read: read_report_rows")))
)]
async fn report_conversations(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<ListParams>,
) -> Reply<ReportConversationPage> {
    let report = Report::new(&state, &identity, params.request()).await?;
    if params.export == Some(true) {
        identity.require(Permission::DataExport)?;
        state.audit_change(&identity, "export_report", "conversations").await?;
    }
    Ok(Json(report.list(params).await?))
}

/// Lists the intervals behind a number of the workload report.
///
/// Pass `report=workload` and the report's other parameters, and identify the number with `metric`, `row`, `point` and
/// `previous`. The list covers the agents of the caller's queues.
///
/// # Errors
/// Returns the errors of the report, and `bad_parameter` if it has no such number or is not the workload report.
#[utoipa::path(
    get, path = "/v1/reports/agent-intervals", tag = "reports", params(IntervalParams),
    responses((status = 200, body = AgentIntervalPage)),
    extensions(("x-permission" = json!("reports:read")), ("x-audit" = json!("read: read_report_rows")))
)]
async fn report_agent_intervals(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<IntervalParams>,
) -> Reply<AgentIntervalPage> {
    let report = Report::new(&state, &identity, params.request()).await?;
    Ok(Json(report.agent_intervals(params).await?))
}

/// The progress of a report schedule.
#[derive(Debug, Serialize, ToSchema)]
struct ReportScheduleStatus {
    /// The time of the next attempt in Unix milliseconds, or `null` if the schedule is paused.
    next_at_ms: Option<u64>,
    /// The latest scheduled delivery, or `null` if none was due yet.
    last_delivery: Option<ReportDelivery>,
}

/// Retrieves the latest and the next delivery of a report schedule.
///
/// # Errors
/// Returns `unknown_resource` if the schedule does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/report-schedules/{name}", tag = "reports",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the `report_schedule` resource.")),
    responses((status = 200, body = ReportScheduleStatus)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
async fn report_schedule_status(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
) -> Reply<ReportScheduleStatus> {
    let schedule = Schedule::load(&state, tenant, &name).await?;
    Ok(Json(ReportScheduleStatus {
        next_at_ms: schedule.next_attempt(now_ms()).map(|next| next.at_ms),
        last_delivery: schedule.last,
    }))
}

/// A request to send a scheduled report. It has no fields.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SendReportRequest {}

/// Sends a scheduled report now.
///
/// It covers the latest complete period, and does not replace the next delivery. The response tells whether the mail
/// server accepted it.
///
/// # Errors
/// Returns `unknown_resource` if the schedule does not exist, `forbidden` if the caller lacks `settings:write` and could
/// not save it, and the errors of exporting its report.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/report-schedules/{name}/send", tag = "reports", request_body = SendReportRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the `report_schedule` resource.")),
    responses((status = 200, body = ReportDelivery)),
    extensions(("x-permission" = json!("content:write | settings:write")), ("x-audit" = json!("always: export_report")))
)]
async fn send_scheduled_report(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    _: JsonBody<SendReportRequest>,
) -> Reply<ReportDelivery> {
    let schedule = Schedule::load(&state, tenant, &name).await?;
    let identity = admin.within(tenant);
    schedule.check_sender(&identity).await?;
    state.audit_change(&identity, "export_report", &name).await?;
    Ok(Json(schedule.send_now(now_ms()).await?))
}
