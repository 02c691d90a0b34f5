//! Turns an iCalendar file (RFC 5545) into proposed exceptions for a business hours calendar.
//!
//! Nothing is saved, because holiday feeds also list observances and make-up workdays that a person must sort out.

mod events;
mod proposal;
mod zones;

use std::time::{Duration, Instant};

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, unknown_tenant};
use engine::service::cpu_slots::LINTING;
use engine::{AppState, Reply, routes};
use routing::ids::TenantId;
use runtime::limits::POLICY_MAX_BYTES;
use utoipa_axum::router::OpenApiRouter;

pub use self::events::EventSkipReason;
pub use self::proposal::{HolidayImportRequest, HolidayProposal, SkippedCalendarEvent, propose};

/// The time after which a file is given up.
const TIME_LIMIT: Duration = Duration::from_secs(5);

/// Returns the admin route that reads holidays from iCalendar files.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(read_holidays))
}

/// Reads holidays from an iCalendar file.
///
/// Returns an exception for each day with an event within two years. An all-day event closes the day, and a timed event
/// is subtracted from the weekly hours. Nothing is saved. Add the exceptions that you want to a calendar.
///
/// # Errors
/// Returns `invalid` if the file is not a complete iCalendar file or the time zone is unknown, and `too_large` if
/// reading the file takes more than five seconds.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/holiday-import", tag = "settings", request_body = HolidayImportRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = HolidayProposal)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("none")))
)]
async fn read_holidays(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(request): JsonBody<HolidayImportRequest, POLICY_MAX_BYTES>,
) -> Reply<HolidayProposal> {
    if !state.backend.metadata().tenants.contains_key(&tenant) {
        return Err(unknown_tenant());
    }
    let work = move || propose(&request, Instant::now() + TIME_LIMIT);
    LINTING.run(tenant, work).await?.map(axum::Json)
}
