//! The planner's API.

mod forecasts;
mod jobs;
mod schedules;
mod settings;
mod staffing;

use engine::AppState;
use utoipa_axum::router::OpenApiRouter;

pub(crate) fn planning() -> OpenApiRouter<AppState> {
    settings::routes()
        .merge(forecasts::routes())
        .merge(staffing::routes())
        .merge(schedules::routes())
        .merge(jobs::routes())
}
