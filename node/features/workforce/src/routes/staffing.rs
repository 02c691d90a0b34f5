//! The routes of staffing plans and predictions, which both simulate the router.

use axum::Json;
use engine::http::input::{JsonBody, PathParams};
use engine::service::receipt::Empty;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use runtime::limits::POLICY_MAX_BYTES;
use utoipa_axum::router::OpenApiRouter;

use super::jobs::{Accepted, PlanList, submit};
use crate::catalog::PlanKind;
use crate::jobs::{PlanningJob, Task};
use crate::planner::Planner;
use crate::predictions::{PREDICTIONS, PredictionRequest, PredictionView};
use crate::staffing::{StaffingPlanRequest, StaffingPlanView};

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(create_staffing_plan, list_staffing_plans))
        .routes(routes!(get_staffing_plan, delete_staffing_plan))
        .routes(routes!(create_prediction, list_predictions))
        .routes(routes!(get_prediction, delete_prediction))
}

/// Starts a job that calculates the agents required for a forecast.
///
/// It simulates the tenant's routing policy and agents, with the goals of the planning settings.
///
/// # Errors
/// Returns `unknown_record` if the forecast does not exist. Returns `invalid_value` if it does not cover the days.
/// Returns `quota_exceeded` if the tenant has too many unfinished jobs or plans.
#[utoipa::path(
    post, path = "/v1/workforce/staffing-plans", tag = "workforce", request_body = StaffingPlanRequest,
    responses((status = 202, description = "The job was queued.", body = PlanningJob)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: start_planning_job")))
)]
async fn create_staffing_plan(
    planner: Planner,
    key: RequestKey,
    JsonBody(request): JsonBody<StaffingPlanRequest, POLICY_MAX_BYTES>,
) -> Accepted {
    submit(&planner, key, Task::Staffing(request)).await
}

/// Retrieves a staffing plan.
///
/// # Errors
/// Returns `unknown_record` if the staffing plan does not exist.
#[utoipa::path(
    get, path = "/v1/workforce/staffing-plans/{id}", tag = "workforce",
    params(("id" = String, Path, description = "The ID of the staffing plan.")),
    responses((status = 200, body = StaffingPlanView)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn get_staffing_plan(planner: Planner, PathParams(id): PathParams<String>) -> Reply<StaffingPlanView> {
    StaffingPlanView::load(&planner.workspace().await?, &id).await.map(Json)
}

/// Lists the staffing plans, newest first.
#[utoipa::path(
    get, path = "/v1/workforce/staffing-plans", tag = "workforce",
    responses((status = 200, body = PlanList)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn list_staffing_plans(planner: Planner) -> Reply<PlanList> {
    let items = PlanKind::Staffing.list(&planner.store).await?;
    Ok(Json(PlanList { items }))
}

/// Deletes a staffing plan.
///
/// # Errors
/// Returns `unknown_record` if the staffing plan does not exist.
#[utoipa::path(
    delete, path = "/v1/workforce/staffing-plans/{id}", tag = "workforce",
    params(("id" = String, Path, description = "The ID of the staffing plan.")),
    responses((status = 200, body = Empty)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: delete_plan")))
)]
async fn delete_staffing_plan(planner: Planner, PathParams(id): PathParams<String>) -> Reply<Empty> {
    PlanKind::Staffing.delete(&planner, &id).await?;
    Ok(Json(Empty {}))
}

/// Starts a job that predicts the service level of a schedule.
///
/// # Errors
/// Returns `unknown_record` if the schedule or the forecast does not exist. Returns `quota_exceeded` if the tenant has
/// too many unfinished jobs or plans.
#[utoipa::path(
    post, path = "/v1/workforce/predictions", tag = "workforce", request_body = PredictionRequest,
    responses((status = 202, description = "The job was queued.", body = PlanningJob)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: start_planning_job")))
)]
async fn create_prediction(
    planner: Planner,
    key: RequestKey,
    JsonBody(request): JsonBody<PredictionRequest, POLICY_MAX_BYTES>,
) -> Accepted {
    submit(&planner, key, Task::Prediction(request)).await
}

/// Retrieves a prediction.
///
/// # Errors
/// Returns `unknown_record` if the prediction does not exist.
#[utoipa::path(
    get, path = "/v1/workforce/predictions/{id}", tag = "workforce",
    params(("id" = String, Path, description = "The ID of the prediction.")),
    responses((status = 200, body = PredictionView)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn get_prediction(planner: Planner, PathParams(id): PathParams<String>) -> Reply<PredictionView> {
    let stored = PlanKind::Prediction.read(&planner.store, PREDICTIONS, &id).await?;
    Ok(Json(stored.value))
}

/// Lists the predictions, newest first.
#[utoipa::path(
    get, path = "/v1/workforce/predictions", tag = "workforce",
    responses((status = 200, body = PlanList)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
async fn list_predictions(planner: Planner) -> Reply<PlanList> {
    let items = PlanKind::Prediction.list(&planner.store).await?;
    Ok(Json(PlanList { items }))
}

/// Deletes a prediction.
///
/// # Errors
/// Returns `unknown_record` if the prediction does not exist.
#[utoipa::path(
    delete, path = "/v1/workforce/predictions/{id}", tag = "workforce",
    params(("id" = String, Path, description = "The ID of the prediction.")),
    responses((status = 200, body = Empty)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: delete_plan")))
)]
async fn delete_prediction(planner: Planner, PathParams(id): PathParams<String>) -> Reply<Empty> {
    PlanKind::Prediction.delete(&planner, &id).await?;
    Ok(Json(Empty {}))
}
