//! The routes of schedules.

use axum::Json;
use engine::http::input::{JsonBody, PathParams};
use engine::service::receipt::Empty;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use utoipa_axum::router::OpenApiRouter;

use super::jobs::{Accepted, NoParameters, PlanList, submit};
use crate::catalog::PlanKind;
use crate::jobs::{PlanningJob, Task};
use crate::planner::Planner;
use crate::schedules::{PublishScheduleRequest, Schedule, ScheduleEdit, ScheduleRequest, ScheduleView, unpublish};

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(create_schedule, list_schedules))
        .routes(routes!(get_schedule, edit_schedule, delete_schedule))
        .routes(routes!(publish_schedule))
        .routes(routes!(unpublish_schedule))
}

/// Starts a job that generates a week's schedule as a draft.
///
/// It respects contracts, approved time off and the published weeks around it. If an agent's rules conflict, the job
/// fails with `schedule_infeasible` and lists them.
///
/// # Errors
/// Returns `unknown_record` if the staffing plan does not exist. Returns `invalid_value` if it does not cover the week.
/// Returns `quota_exceeded` if the tenant has too many unfinished jobs or plans.
#[utoipa::path(
    post, path = "/v1/workforce/schedules", tag = "workforce", request_body = ScheduleRequest,
    responses((status = 202, description = "The job was queued.", body = PlanningJob)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: start_planning_job")))
)]
async fn create_schedule(planner: Planner, key: RequestKey, JsonBody(request): JsonBody<ScheduleRequest>) -> Accepted {
    submit(&planner, key, Task::Schedule(request)).await
}

/// Retrieves a schedule with its coverage and rule violations.
///
/// # Errors
/// Returns `unknown_record` if the schedule does not exist.
#[utoipa::path(
    get, path = "/v1/workforce/schedules/{id}", tag = "workforce",
    params(("id" = String, Path, description = "The ID of the schedule.")),
    responses((status = 200, body = ScheduleView)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn get_schedule(planner: Planner, PathParams(id): PathParams<String>) -> Reply<ScheduleView> {
    let workspace = planner.workspace().await?;
    let schedule = Schedule::load(&workspace, &id).await?;
    ScheduleView::of(&workspace, schedule).await.map(Json)
}

/// Removes and adds shifts.
///
/// Agents see the changes only when the schedule is next published.
///
/// # Errors
/// Returns `stale_version` if the schedule has changed, and `invalid_value` for a malformed or unknown shift.
#[utoipa::path(
    patch, path = "/v1/workforce/schedules/{id}", tag = "workforce", request_body = ScheduleEdit,
    params(("id" = String, Path, description = "The ID of the schedule.")),
    responses((status = 200, body = ScheduleView)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: edit_schedule")))
)]
async fn edit_schedule(
    planner: Planner,
    PathParams(id): PathParams<String>,
    JsonBody(request): JsonBody<ScheduleEdit>,
) -> Reply<ScheduleView> {
    request.commit(&planner, &id).await.map(Json)
}

/// Lists the schedules, newest first.
#[utoipa::path(
    get, path = "/v1/workforce/schedules", tag = "workforce",
    responses((status = 200, body = PlanList)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn list_schedules(planner: Planner) -> Reply<PlanList> {
    let items = PlanKind::Schedule.list(&planner.store).await?;
    Ok(Json(PlanList { items }))
}

/// Deletes a schedule.
///
/// # Errors
/// Returns `unknown_record` if the schedule does not exist. Returns `in_use` if it is published.
#[utoipa::path(
    delete, path = "/v1/workforce/schedules/{id}", tag = "workforce",
    params(("id" = String, Path, description = "The ID of the schedule.")),
    responses((status = 200, body = Empty)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: delete_plan")))
)]
async fn delete_schedule(planner: Planner, PathParams(id): PathParams<String>) -> Reply<Empty> {
    PlanKind::Schedule.delete(&planner, &id).await?;
    Ok(Json(Empty {}))
}

/// Publishes a schedule to agents.
///
/// It replaces any schedule that is published for the same week.
///
/// # Errors
/// Returns `stale_version` if the schedule has changed, `schedule_rule_violated` if it breaks a rule, and `wrong_state`
/// if it partly overlaps a published week.
#[utoipa::path(
    post, path = "/v1/workforce/schedules/{id}/publish", tag = "workforce", request_body = PublishScheduleRequest,
    params(("id" = String, Path, description = "The ID of the schedule.")),
    responses((status = 200, body = ScheduleView)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: publish_schedule")))
)]
async fn publish_schedule(
    planner: Planner,
    PathParams(id): PathParams<String>,
    JsonBody(request): JsonBody<PublishScheduleRequest>,
) -> Reply<ScheduleView> {
    request.commit(&planner, &id).await.map(Json)
}

/// Hides a schedule from agents and from adherence.
///
/// # Errors
/// Returns `unknown_record` if the schedule does not exist.
#[utoipa::path(
    post, path = "/v1/workforce/schedules/{id}/unpublish", tag = "workforce", request_body = NoParameters,
    params(("id" = String, Path, description = "The ID of the schedule.")),
    responses((status = 200, body = ScheduleView)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: unpublish_schedule")))
)]
async fn unpublish_schedule(
    planner: Planner,
    PathParams(id): PathParams<String>,
    _: JsonBody<NoParameters>,
) -> Reply<ScheduleView> {
    unpublish(&planner, &id).await?;
    get_schedule(planner, PathParams(id)).await
}
