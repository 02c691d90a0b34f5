//! Admin routes that list and download the files of the analytics export.

use axum::body::Body;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use engine::http::caller::Administrator;
use engine::http::input::{PathParams, QueryParams};
use engine::service::report_cutoff;
use engine::service::scope::require_all_queues;
use engine::store::report_rows::DAY_MS;
use engine::{AppState, Reply, routes};
use futures::{StreamExt, TryStreamExt, stream};
use routing::ids::TenantId;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;

use crate::changes::{AnalyticsChanges, changes};
use crate::export::Exporter;
use crate::table::{AnalyticsTable, parse_day};

const MEDIA_TYPE: &str = "application/vnd.apache.parquet";

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list_analytics_changes))
        .routes(routes!(download_analytics_table))
}

/// The position from which to list changes.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct ChangesParams {
    /// The `cursor` of an earlier response. Without it, all partitions count as changed.
    cursor: Option<String>,
}

/// Lists the partitions of the analytics export, and tells which changed since a cursor.
///
/// A partition is one UTC day of a table. If the cursor is more than seven days old or predates a restore, all
/// partitions count as changed.
///
/// # Errors
///
/// Returns 404 `unknown_tenant` if the tenant does not exist, 400 `bad_cursor` if `cursor` is invalid, or 403
/// `forbidden` if the caller is limited to some queues.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/analytics/changes", tag = "reports",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ChangesParams),
    responses((status = 200, body = AnalyticsChanges)),
    extensions(("x-permission" = json!("data:export")), ("x-audit" = json!("none")))
)]
async fn list_analytics_changes(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(params): QueryParams<ChangesParams>,
) -> Reply<AnalyticsChanges> {
    require_all_queues(&admin.within(tenant))?;
    let exporter = Exporter { state, tenant };
    changes(&exporter, params.cursor.as_deref()).await.map(axum::Json)
}

/// The partition to download.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct TableParams {
    /// The UTC day, as `YYYY-MM-DD`. It is required, except for `queues`, `agents` and `teams`, which ignore it.
    day: Option<String>,
}

/// Downloads one UTC day of an analytics table as a Parquet file.
///
/// The file is streamed while it is built. If that fails midway, the connection closes before the response is complete.
///
/// # Errors
///
/// Returns 404 `unknown_tenant` if the tenant does not exist, 400 `bad_parameter` if `day` is missing or invalid, 403
/// `forbidden` if the caller is limited to some queues, 410 `report_data_expired` if the retention policy has removed the
/// day, or 503 `archive_unavailable` if the archive cannot be read.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/analytics/tables/{table}", tag = "reports",
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."),
        ("table" = AnalyticsTable, Path, description = "The name of the table."),
        TableParams
    ),
    responses((status = 200, description = "The Parquet file", content_type = "application/vnd.apache.parquet", body = Vec<u8>)),
    extensions(("x-permission" = json!("data:export")), ("x-audit" = json!("always: export_analytics")))
)]
async fn download_analytics_table(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, table)): PathParams<(TenantId, AnalyticsTable)>,
    QueryParams(params): QueryParams<TableParams>,
) -> Result<Response, Problem> {
    let identity = admin.within(tenant);
    require_all_queues(&identity)?;
    let (day, target) = match params.day.as_deref().map(|text| (parse_day(text), text)) {
        _ if AnalyticsTable::DIMENSIONS.contains(&table) => (0, table.name().to_owned()),
        Some((Some(day), text)) => (day, format!("{} {text}", table.name())),
        _ => {
            return Err(Problem::bad_request(
                "bad_parameter",
                "`day` must be a date such as 2026-01-31",
            ));
        }
    };
    if AnalyticsTable::FACTS.contains(&table) {
        report_cutoff::require_from(&state, tenant, u64::from(day) * DAY_MS).await?;
    }
    state.audit_change(&identity, "export_analytics", target).await?;
    let mut content = Exporter { state, tenant }.file(table, day)?;
    // An error in the first row group can still become a problem response.
    let first = content.try_next().await?;
    let rest = content.map_err(move |problem| {
        tracing::warn!(%tenant, table = table.name(), code = problem.code, "a Parquet download failed midway");
        std::io::Error::other(problem.detail)
    });
    let rest = runtime::workload::spawn_stream(Box::pin(rest));
    let body = Body::from_stream(stream::iter(first.map(Ok)).chain(rest));
    Ok(([(CONTENT_TYPE, MEDIA_TYPE)], body).into_response())
}
