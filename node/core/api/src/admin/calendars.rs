//! Admin routes that manage a tenant's business-hours calendars and its tenant-wide routing settings.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::service::reads::routing_config;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use policy::settings::{CalendarBody, RoutingBody};
use routing::command::Command;
use routing::ids::{CalendarId, TenantId};
use routing::settings::Calendar;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::policy_edit::{self, PolicyEdit, PolicyEditParams, PolicyEditResponse};

/// Returns the admin routes that manage calendars and tenant-wide routing settings.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(get, put, remove))
        .routes(routes!(get_routing, put_routing))
}

/// A calendar that defines business hours for queues.
#[derive(Debug, Serialize, ToSchema)]
pub struct CalendarView {
    /// The ID of the calendar.
    pub id: CalendarId,
    /// The calendar's definition, including its opening hours.
    pub settings: CalendarBody,
    /// The end of the period for which opening hours have been precomputed, in Unix milliseconds. The server extends
    /// this period automatically.
    pub covered_until_ms: u64,
}

impl From<(CalendarId, &Calendar)> for CalendarView {
    fn from((id, calendar): (CalendarId, &Calendar)) -> Self {
        Self {
            id,
            settings: (&calendar.settings).into(),
            covered_until_ms: calendar.covered_until_ms,
        }
    }
}

/// The list of a tenant's business-hours calendars.
#[derive(Debug, Serialize, ToSchema)]
pub struct CalendarList {
    /// The calendars, ordered by ID.
    pub calendars: Vec<CalendarView>,
}

/// Lists a tenant's business-hours calendars.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/calendars", tag = "settings",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = CalendarList)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn list(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<CalendarList> {
    let (policy, _) = routing_config(&state, tenant).await?;
    let calendars = policy.calendars.iter().map(|(id, calendar)| (*id, calendar).into());
    Ok(axum::Json(CalendarList {
        calendars: calendars.collect(),
    }))
}

/// Retrieves a business-hours calendar.
///
/// # Errors
/// Returns `unknown_calendar` if the calendar does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/calendars/{calendar}", tag = "settings",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("calendar" = String, Path, description = "The ID of the calendar.")),
    responses((status = 200, body = CalendarView)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn get(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, calendar)): PathParams<(TenantId, CalendarId)>,
) -> Reply<CalendarView> {
    let (policy, _) = routing_config(&state, tenant).await?;
    let found = policy.calendars.get(&calendar);
    let unknown = || Problem::not_found("unknown_calendar", format!("calendar {calendar} was not found"));
    Ok(axum::Json((calendar, found.ok_or_else(unknown)?).into()))
}

/// Creates or replaces a business-hours calendar.
///
/// Opening hours are computed more than a year in advance and are extended automatically.
///
/// # Errors
/// Returns `policy_rejected` if the calendar fails validation and `force` is not set, or if its opening hours cannot be
/// computed. Returns `already_exists` if another calendar has the same name.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/calendars/{calendar}", tag = "settings", request_body = CalendarBody,
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."), ("calendar" = String, Path, description = "The ID of the calendar."), PolicyEditParams
    ),
    responses((status = 200, body = PolicyEditResponse)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("always: put_calendar")))
)]
pub async fn put(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, calendar)): PathParams<(TenantId, CalendarId)>,
    QueryParams(saving): QueryParams<PolicyEditParams>,
    key: RequestKey,
    JsonBody(settings): JsonBody<CalendarBody>,
) -> Reply<PolicyEditResponse> {
    let part = PolicyEdit::Calendar(calendar, settings.into());
    policy_edit::save(&state, &admin.within(tenant), key, saving, part).await
}

/// Deletes a business-hours calendar.
///
/// # Errors
/// Returns `unknown_calendar` if the calendar does not exist, and `in_use` if a queue, an SLA policy or an automation
/// rule uses it.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/calendars/{calendar}", tag = "settings",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("calendar" = String, Path, description = "The ID of the calendar.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("always: remove_calendar")))
)]
pub async fn remove(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, calendar)): PathParams<(TenantId, CalendarId)>,
    key: RequestKey,
) -> Reply<ReceiptBody> {
    state
        .submit(&admin.within(tenant), key, Command::RemoveCalendar { calendar })
        .await
}

/// Retrieves the routing settings that apply to all of a tenant's queues.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/routing", tag = "settings",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = RoutingBody)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn get_routing(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<RoutingBody> {
    let (policy, _) = routing_config(&state, tenant).await?;
    Ok(axum::Json((&policy.routing).into()))
}

/// Replaces the routing settings that apply to all of a tenant's queues.
///
/// Omitted fields are reset to their defaults.
///
/// # Errors
/// Returns `policy_rejected` if the settings fail validation and `force` is not set, or if the time zone is unknown.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/routing", tag = "settings", request_body = RoutingBody,
    params(("tenant" = String, Path, description = "The ID of the tenant."), PolicyEditParams),
    responses((status = 200, body = PolicyEditResponse)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("always: put_routing")))
)]
pub async fn put_routing(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(saving): QueryParams<PolicyEditParams>,
    key: RequestKey,
    JsonBody(settings): JsonBody<RoutingBody>,
) -> Reply<PolicyEditResponse> {
    let part = PolicyEdit::Routing(settings.into());
    policy_edit::save(&state, &admin.within(tenant), key, saving, part).await
}
