//! Reviews. A conversation has at most one, so it cannot be queued or counted twice.

mod lists;
pub(crate) mod model;
mod routes;
pub(crate) mod store;

use engine::AppState;
use utoipa_axum::router::OpenApiRouter;

pub(crate) fn router() -> OpenApiRouter<AppState> {
    lists::router().merge(routes::router())
}
