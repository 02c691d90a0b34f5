//! Compares what agents did with their published shifts.
//!
//! Adherence asks whether agents worked at the scheduled times, and conformance whether they worked the scheduled amount.

pub(crate) mod imported;
mod live;
mod report;
mod timeline;

use engine::{AppState, routes};
use utoipa_axum::router::OpenApiRouter;

/// The most days that one report or import covers.
const DAYS_MAX: u16 = 93;

pub(crate) use self::live::{LiveCache, TOPIC};

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(live::live_adherence))
        .routes(routes!(report::adherence_report))
        .routes(routes!(report::adherence_intervals))
        .routes(routes!(imported::import_statuses))
}
