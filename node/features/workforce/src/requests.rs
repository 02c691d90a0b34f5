//! Agents' requests for time off and shift swaps.
//!
//! A colleague accepts a swap, and a planner approves either kind. An approval commits together with its changes to the
//! published schedule, and only if the schedule and the time off that it was checked against are still current.

mod agent_routes;
mod approval;
mod creation;
mod model;
mod notices;
mod planner_routes;
mod storage;
mod swap_options;

use engine::AppState;
use utoipa_axum::router::OpenApiRouter;

pub(crate) use self::storage::{COLLECTION_NAME, delete_obsolete};

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    agent_routes::routes().merge(planner_routes::routes())
}
