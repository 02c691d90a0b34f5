//! The routes of history and forecasts.

use axum::Json;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::service::cpu_slots::CpuSlots;
use engine::service::receipt::Empty;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use planning::LocalDate;
use planning::forecast::HISTORY_DAYS_MAX;
use runtime::clock::now_ms;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use super::jobs::{Accepted, PlanList, submit};
use crate::catalog::PlanKind;
use crate::compute::REQUEST_SLOTS;
use crate::forecasts::tracking::{self, SeriesAccuracy, SeriesIntervals, SeriesReforecast};
use crate::forecasts::{ForecastRequest, ForecastView};
use crate::history::imported::{self, ImportedSeries, VolumeImportRequest};
use crate::history::{self, DailyVolumeSeries, HistorySource};
use crate::jobs::{PlanningJob, Task};
use crate::period::{self, Period};
use crate::planner::Planner;
use crate::settings;

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(get_history))
        .routes(routes!(list_imports, import_history, delete_imports))
        .routes(routes!(create_forecast, list_forecasts))
        .routes(routes!(get_forecast, delete_forecast))
        .routes(routes!(get_intervals))
        .routes(routes!(get_accuracy))
        .routes(routes!(get_intraday))
}

const IMPORT_MAX_BYTES: usize = 16 << 20;
const INTERVAL_DAYS_MAX: u16 = 14;

/// Limits the requests that hold history in memory.
static HISTORY_SLOTS: CpuSlots = CpuSlots::new(2);

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct HistoryParams {
    /// The first day.
    from: LocalDate,
    /// The last day. The period can have up to 490 days.
    to: LocalDate,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct IntervalParams {
    /// The first day.
    from: LocalDate,
    /// The last day. The period can have up to 14 days.
    to: LocalDate,
    /// The name of a queue. The default is all queues.
    queue: Option<String>,
    /// A channel. The default is all channels.
    channel: Option<String>,
}

/// The history on which forecasts are based.
#[derive(Serialize, ToSchema)]
pub(super) struct DailyVolumeList {
    /// Each queue and channel with traffic in the period.
    series: Vec<DailyVolumeSeries>,
}

/// All imported history.
#[derive(Serialize, ToSchema)]
pub(super) struct ImportedSeriesList {
    /// Each queue and channel with imported history.
    series: Vec<ImportedSeries>,
}

/// The intervals of a forecast.
#[derive(Serialize, ToSchema)]
pub(super) struct SeriesIntervalsList {
    /// Each selected queue and channel.
    series: Vec<SeriesIntervals>,
}

/// The accuracy of a forecast.
#[derive(Serialize, ToSchema)]
pub(super) struct SeriesAccuracyList {
    /// Each queue and channel.
    series: Vec<SeriesAccuracy>,
}

/// Today's reforecast.
#[derive(Serialize, ToSchema)]
pub(super) struct SeriesReforecastList {
    /// Each queue and channel. The list is empty if the forecast does not cover today.
    series: Vec<SeriesReforecast>,
}

/// Retrieves the daily volume and handle time of each queue and channel.
///
/// Imported history replaces what kaiwa recorded in the same period.
///
/// # Errors
/// Returns `bad_parameter` if the period is empty or too long.
#[utoipa::path(
    get, path = "/v1/workforce/history", tag = "workforce",
    params(HistoryParams),
    responses((status = 200, body = DailyVolumeList)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn get_history(planner: Planner, QueryParams(params): QueryParams<HistoryParams>) -> Reply<DailyVolumeList> {
    let _slot = HISTORY_SLOTS.acquire(planner.identity.tenant).await?;
    let workspace = planner.workspace().await?;
    let zone = period::time_zone(&settings::time_zone(&planner.state, workspace.tenant).await?)?;
    let period = Period::between(params.from, params.to, HISTORY_DAYS_MAX, zone)?;
    let all = history::load(&workspace, period.millis(), HistorySource::All).await?;
    let by_day = move || all.into_iter().map(|series| series.by_day(&period.zone)).collect();
    let series = REQUEST_SLOTS.run(workspace.tenant, by_day).await?;
    Ok(Json(DailyVolumeList { series }))
}

/// Lists the imported history.
#[utoipa::path(
    get, path = "/v1/workforce/history/import", tag = "workforce",
    responses((status = 200, body = ImportedSeriesList)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn list_imports(planner: Planner) -> Reply<ImportedSeriesList> {
    let series = imported::list(&planner.workspace().await?).await?;
    Ok(Json(ImportedSeriesList { series }))
}

/// Imports past traffic from a CSV file of up to 16 MiB.
///
/// For each of its queues and channels, the file replaces earlier imports of the same period, so a request can be
/// repeated. Imports affect only planning, not reports.
///
/// # Errors
/// Returns `invalid_csv` with the line of the first bad row, or `unknown_name` for an unknown queue. Nothing is
/// imported then.
#[utoipa::path(
    post, path = "/v1/workforce/history/import", tag = "workforce", request_body = VolumeImportRequest,
    responses((status = 200, body = ImportedSeriesList)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: import_volume_history")))
)]
async fn import_history(
    planner: Planner,
    JsonBody(request): JsonBody<VolumeImportRequest, IMPORT_MAX_BYTES>,
) -> Reply<ImportedSeriesList> {
    let _slot = HISTORY_SLOTS.acquire(planner.identity.tenant).await?;
    let workspace = planner.workspace().await?;
    imported::import(&planner, &workspace, request).await?;
    list_imports(planner).await
}

/// Deletes all imported history.
#[utoipa::path(
    delete, path = "/v1/workforce/history/import", tag = "workforce",
    responses((status = 200, body = Empty)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: delete_volume_history")))
)]
async fn delete_imports(planner: Planner) -> Reply<Empty> {
    imported::delete_all(&planner).await?;
    Ok(Json(Empty {}))
}

/// Starts a job that forecasts every queue and channel.
///
/// It uses each queue's business hours and holidays, and the forecast adjustments. The job fails with
/// `too_little_history` if no queue and channel has enough history.
///
/// # Errors
/// Returns `quota_exceeded` if the tenant has too many unfinished jobs or plans.
#[utoipa::path(
    post, path = "/v1/workforce/forecasts", tag = "workforce", request_body = ForecastRequest,
    responses((status = 202, description = "The job was queued.", body = PlanningJob)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: start_planning_job")))
)]
async fn create_forecast(planner: Planner, key: RequestKey, JsonBody(request): JsonBody<ForecastRequest>) -> Accepted {
    submit(&planner, key, Task::Forecast(request)).await
}

/// Retrieves a forecast's daily totals, methods and outliers.
///
/// # Errors
/// Returns `unknown_record` if the forecast does not exist.
#[utoipa::path(
    get, path = "/v1/workforce/forecasts/{id}", tag = "workforce",
    params(("id" = String, Path, description = "The ID of the forecast.")),
    responses((status = 200, body = ForecastView)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn get_forecast(planner: Planner, PathParams(id): PathParams<String>) -> Reply<ForecastView> {
    ForecastView::load(&planner.workspace().await?, &id).await.map(Json)
}

/// Lists the forecasts, newest first.
#[utoipa::path(
    get, path = "/v1/workforce/forecasts", tag = "workforce",
    responses((status = 200, body = PlanList)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn list_forecasts(planner: Planner) -> Reply<PlanList> {
    let items = PlanKind::Forecast.list(&planner.store).await?;
    Ok(Json(PlanList { items }))
}

/// Deletes a forecast.
///
/// # Errors
/// Returns `unknown_record` if the forecast does not exist.
#[utoipa::path(
    delete, path = "/v1/workforce/forecasts/{id}", tag = "workforce",
    params(("id" = String, Path, description = "The ID of the forecast.")),
    responses((status = 200, body = Empty)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: delete_plan")))
)]
async fn delete_forecast(planner: Planner, PathParams(id): PathParams<String>) -> Reply<Empty> {
    PlanKind::Forecast.delete(&planner, &id).await?;
    Ok(Json(Empty {}))
}

/// Retrieves a forecast's intervals, with the actual volume so far.
///
/// # Errors
/// Returns `unknown_record` if the forecast does not exist. Returns `bad_parameter` if the period is empty or too long.
#[utoipa::path(
    get, path = "/v1/workforce/forecasts/{id}/intervals", tag = "workforce",
    params(("id" = String, Path, description = "The ID of the forecast."), IntervalParams),
    responses((status = 200, body = SeriesIntervalsList)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn get_intervals(
    planner: Planner,
    PathParams(id): PathParams<String>,
    QueryParams(params): QueryParams<IntervalParams>,
) -> Reply<SeriesIntervalsList> {
    let _slot = HISTORY_SLOTS.acquire(planner.identity.tenant).await?;
    let workspace = planner.workspace().await?;
    let period = PlanKind::Forecast.summary(&planner.store, &id).await?.period()?;
    let period = Period::between(params.from, params.to, INTERVAL_DAYS_MAX, period.zone)?;
    let mut series = tracking::intervals(&workspace, &id, &period, now_ms()).await?;
    series.retain(|one| params.queue.as_ref().is_none_or(|queue| *queue == one.queue));
    series.retain(|one| params.channel.as_ref().is_none_or(|channel| *channel == one.channel.0));
    Ok(Json(SeriesIntervalsList { series }))
}

/// Retrieves a forecast's accuracy over the intervals that have passed.
///
/// # Errors
/// Returns `unknown_record` if the forecast does not exist.
#[utoipa::path(
    get, path = "/v1/workforce/forecasts/{id}/accuracy", tag = "workforce",
    params(("id" = String, Path, description = "The ID of the forecast.")),
    responses((status = 200, body = SeriesAccuracyList)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn get_accuracy(planner: Planner, PathParams(id): PathParams<String>) -> Reply<SeriesAccuracyList> {
    let _slot = HISTORY_SLOTS.acquire(planner.identity.tenant).await?;
    let workspace = planner.workspace().await?;
    let period = PlanKind::Forecast.summary(&planner.store, &id).await?.period()?;
    let series = tracking::accuracy(&workspace, &id, &period, now_ms()).await?;
    Ok(Json(SeriesAccuracyList { series }))
}

/// Retrieves the forecast for the rest of today, updated with today's traffic.
///
/// # Errors
/// Returns `unknown_record` if the forecast does not exist.
#[utoipa::path(
    get, path = "/v1/workforce/forecasts/{id}/intraday", tag = "workforce",
    params(("id" = String, Path, description = "The ID of the forecast.")),
    responses((status = 200, body = SeriesReforecastList)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn get_intraday(planner: Planner, PathParams(id): PathParams<String>) -> Reply<SeriesReforecastList> {
    let _slot = HISTORY_SLOTS.acquire(planner.identity.tenant).await?;
    let workspace = planner.workspace().await?;
    let period = PlanKind::Forecast.summary(&planner.store, &id).await?.period()?;
    let series = tracking::intraday(&workspace, &id, period.zone, now_ms()).await?;
    Ok(Json(SeriesReforecastList { series }))
}
