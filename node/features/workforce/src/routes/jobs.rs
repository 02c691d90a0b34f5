//! The routes of planning jobs, and the responses that all kinds of plans share.

use axum::Json;
use axum::http::StatusCode;
use engine::http::input::{JsonBody, PathParams};
use engine::service::records::retry_on_conflict;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::catalog::PlanSummary;
use crate::jobs::{PlanningJob, Task, queue};
use crate::planner::Planner;

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list_jobs))
        .routes(routes!(get_job))
        .routes(routes!(cancel_job))
}

/// A list of planning jobs.
#[derive(Serialize, ToSchema)]
pub(super) struct PlanningJobList {
    /// The jobs, newest first.
    items: Vec<PlanningJob>,
}

/// A list of forecasts, staffing plans, schedules or predictions.
#[derive(Serialize, ToSchema)]
pub(super) struct PlanList {
    /// The plans, newest first.
    pub items: Vec<PlanSummary>,
}

/// An empty object.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NoParameters {}

pub(super) type Accepted = Result<(StatusCode, Json<PlanningJob>), Problem>;

pub(super) async fn submit(planner: &Planner, key: RequestKey, task: Task) -> Accepted {
    let job = retry_on_conflict(|| queue::submit(planner, key, &task)).await?;
    Ok((StatusCode::ACCEPTED, Json(job)))
}

/// Lists the unfinished planning jobs and at least the last 50 finished ones.
#[utoipa::path(
    get, path = "/v1/workforce/jobs", tag = "workforce",
    responses((status = 200, body = PlanningJobList)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn list_jobs(planner: Planner) -> Reply<PlanningJobList> {
    let items = queue::list(&planner.store).await?;
    Ok(Json(PlanningJobList { items }))
}

/// Retrieves a planning job with its progress.
///
/// # Errors
/// Returns `unknown_record` if the job does not exist.
#[utoipa::path(
    get, path = "/v1/workforce/jobs/{id}", tag = "workforce",
    params(("id" = String, Path, description = "The ID of the job.")),
    responses((status = 200, body = PlanningJob)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn get_job(planner: Planner, PathParams(id): PathParams<String>) -> Reply<PlanningJob> {
    Ok(Json(queue::get(&planner.store, &id).await?.value))
}

/// Cancels a planning job.
///
/// A canceled job never stores a result. A job that has already finished is returned unchanged.
///
/// # Errors
/// Returns `unknown_record` if the job does not exist.
#[utoipa::path(
    post, path = "/v1/workforce/jobs/{id}/cancel", tag = "workforce", request_body = NoParameters,
    params(("id" = String, Path, description = "The ID of the job.")),
    responses((status = 200, body = PlanningJob)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: cancel_planning_job")))
)]
async fn cancel_job(
    planner: Planner,
    PathParams(id): PathParams<String>,
    _: JsonBody<NoParameters>,
) -> Reply<PlanningJob> {
    retry_on_conflict(|| queue::cancel(&planner, &id)).await.map(Json)
}
