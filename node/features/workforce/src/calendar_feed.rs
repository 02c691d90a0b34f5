//! An agent's shifts and time off as an iCalendar subscription (RFC 5545).
//!
//! Calendar applications cannot sign in, so the URL is the credential. Only a hash of its secret is stored.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use calcard::common::PartialDateTime;
use calcard::icalendar::{
    ICalendar, ICalendarComponent, ICalendarComponentType, ICalendarDuration, ICalendarParameter,
    ICalendarParameterName, ICalendarProperty as Property, ICalendarValueType,
};
use engine::http::caller::{Caller, check_rate_limit, staff_identity};
use engine::http::input::{JsonBody, PathParams};
use engine::service::records::{Collection, KeyRange};
use engine::{AppState, Reply, routes};
use policy::resources::ReportLanguage;
use protocol::access::Permission;
use routing::ids::{AgentId, Millis, TenantId};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use runtime::secrets::{hash_token, is_same_secret, random_secret};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::my_schedule::{self, MySchedule, own_agent};
use crate::workspace::Workspace;

pub(crate) const COLLECTION_NAME: &str = "workforce.calendars";
/// Each agent's subscription, by the agent's ID.
const SUBSCRIPTIONS: Collection<Subscription> = Collection::new(COLLECTION_NAME);
const WEEK_MS: Millis = 7 * 86_400_000;
const PAST_MS: Millis = 4 * WEEK_MS;
const FUTURE_MS: Millis = 52 * WEEK_MS;

#[derive(Serialize, Deserialize)]
struct Subscription {
    secret_hash: String,
    language: ReportLanguage,
    created_at_ms: Millis,
}

/// The options of a new calendar subscription.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewShiftCalendar {
    /// The language of the events.
    #[serde(default)]
    language: ReportLanguage,
}

/// An agent's calendar subscription.
#[derive(Serialize, ToSchema)]
struct ShiftCalendar {
    /// When the URL was created, in Unix milliseconds. Null if the agent has none.
    created_at_ms: Option<u64>,
    /// The secret URL. It is returned only when it is created.
    url: Option<String>,
}

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(subscription, subscribe, revoke))
        .routes(routes!(feed))
}

/// Returns an agent's subscription, unless it has ended with their sessions.
async fn load(state: &AppState, tenant: TenantId, agent: AgentId) -> Result<Option<Subscription>, Problem> {
    let stored = state.records(tenant).get(SUBSCRIPTIONS, &agent.to_string()).await?;
    let metadata = state.backend.metadata();
    let is_valid = |stored: &Subscription| !metadata.has_signed_out_since(tenant, agent, stored.created_at_ms * 1_000);
    Ok(stored.map(|record| record.value).filter(is_valid))
}

/// Returns whether you have a calendar subscription.
#[utoipa::path(
    get, path = "/v1/workforce/me/calendar", tag = "workforce",
    responses((status = 200, body = ShiftCalendar)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn subscription(State(state): State<AppState>, Caller(identity): Caller) -> Reply<ShiftCalendar> {
    let stored = load(&state, identity.tenant, own_agent(&identity)?).await?;
    Ok(Json(ShiftCalendar {
        created_at_ms: stored.map(|stored| stored.created_at_ms),
        url: None,
    }))
}

/// Creates a secret iCalendar URL for your schedule.
///
/// Your previous URL stops working. So does this one when all of your sessions are ended or your password changes.
#[utoipa::path(
    post, path = "/v1/workforce/me/calendar", tag = "workforce", request_body = NewShiftCalendar,
    responses((status = 200, body = ShiftCalendar)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("always: create_calendar_link")))
)]
async fn subscribe(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(body): JsonBody<NewShiftCalendar>,
) -> Reply<ShiftCalendar> {
    let (tenant, agent, secret) = (identity.tenant, own_agent(&identity)?, random_secret());
    state.audit_change(&identity, "create_calendar_link", agent).await?;
    let stored = Subscription {
        secret_hash: hash_token(&secret),
        language: body.language,
        created_at_ms: now_ms(),
    };
    state
        .records(tenant)
        .put(SUBSCRIPTIONS, &agent.to_string(), &stored)
        .await?;
    let url = format!(
        "{}/v1/workforce/calendars/{tenant}~{agent}~{secret}.ics",
        state.public_url
    );
    Ok(Json(ShiftCalendar {
        created_at_ms: Some(stored.created_at_ms),
        url: Some(url),
    }))
}

/// Revokes your iCalendar URL.
#[utoipa::path(
    delete, path = "/v1/workforce/me/calendar", tag = "workforce",
    responses((status = 204, description = "The URL no longer works.")),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("request: revoke_calendar_link")))
)]
async fn revoke(State(state): State<AppState>, Caller(identity): Caller) -> Result<StatusCode, Problem> {
    let key = own_agent(&identity)?.to_string();
    state.records(identity.tenant).delete(SUBSCRIPTIONS, &key).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns an agent's schedule in iCalendar format.
///
/// It covers the last 4 and the next 52 weeks.
///
/// # Errors
///
/// Returns 404 `unknown_record` if the URL is wrong or revoked, or if the agent is disabled or deleted.
#[utoipa::path(
    get, path = "/v1/workforce/calendars/{token}", tag = "workforce", security(()),
    params(("token" = String, Path, description = "The last segment of the subscription's URL.")),
    responses((status = 200, description = "The calendar.", body = String, content_type = "text/calendar")),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
async fn feed(State(state): State<AppState>, PathParams(token): PathParams<String>) -> Result<Response, Problem> {
    let unknown = || {
        Problem::not_found(
            "unknown_record",
            "the calendar was not found; create a new link in kaiwa",
        )
    };
    // An outage must not look like a revoked URL, and the other errors must not reveal which part of it is wrong.
    let conceal = |problem: Problem| {
        if matches!(problem.code, "forbidden" | "unknown_tenant") {
            unknown()
        } else {
            problem
        }
    };
    let (tenant, agent, secret) = parse_token(&token).ok_or_else(unknown)?;
    let stored = load(&state, tenant, agent).await.map_err(conceal)?;
    let stored = stored.filter(|stored| is_same_secret(&hash_token(secret), &stored.secret_hash));
    let language = stored.ok_or_else(unknown)?.language;
    let identity = staff_identity(&*state.backend, tenant, agent).await.map_err(conceal)?;
    if !identity.has(Permission::ConversationsHandle) {
        return Err(unknown());
    }
    check_rate_limit(&state, &identity)?;
    let now_ms = now_ms();
    let schedule = my_schedule::load(
        &state,
        tenant,
        agent,
        now_ms.saturating_sub(PAST_MS),
        now_ms + FUTURE_MS,
    )
    .await?;
    let headers = [
        (CONTENT_TYPE, "text/calendar; charset=utf-8"),
        (CACHE_CONTROL, "no-store"),
    ];
    Ok((headers, render(agent, &schedule, language, now_ms)).into_response())
}

/// Deletes the subscriptions of removed agents.
pub(crate) async fn delete_obsolete(state: &AppState, tenant: TenantId) -> Result<(), Problem> {
    let store = state.records(tenant);
    // The keys are read first, so that an agent who is added meanwhile does not look removed.
    let keys = store.keys(SUBSCRIPTIONS, KeyRange::all()).await?;
    let workspace = Workspace::load(state, tenant).await?;
    for (agent, _) in keys {
        if workspace.agent(&agent).is_none() {
            store.delete(SUBSCRIPTIONS, &agent).await?;
        }
    }
    Ok(())
}

fn parse_token(token: &str) -> Option<(TenantId, AgentId, &str)> {
    let mut parts = token.strip_suffix(".ics")?.splitn(3, '~');
    Some((parts.next()?.parse().ok()?, parts.next()?.parse().ok()?, parts.next()?))
}

/// Writes all times in UTC, so the calendar needs no time zone definitions. For the same reason, each break is an event.
fn render(agent: AgentId, schedule: &MySchedule, language: ReportLanguage, now_ms: Millis) -> String {
    let labels = i18n::section(language.tag(), "calendar.");
    let [title, shift_label, break_label, time_off_label] =
        ["title", "shift", "break", "time_off"].map(|key| labels[key].as_str());
    let utc = |at_ms: Millis| PartialDateTime::from_utc_timestamp((at_ms / 1000) as i64);
    let event = |kind: &str, summary: &str, start_ms: Millis, end_ms: Millis| {
        let mut event = ICalendarComponent::new(ICalendarComponentType::VEvent);
        // An event never changes under its UID, so clients need no SEQUENCE to notice an edit.
        event.add_uid(&format!("{kind}-{start_ms}-{end_ms}-{agent}"));
        event.add_dtstamp(utc(now_ms));
        event.add_property(Property::Dtstart, utc(start_ms));
        event.add_property(Property::Dtend, utc(end_ms));
        event.add_property(Property::Summary, summary);
        event
    };
    let mut components = Vec::new();
    for shift in &schedule.shifts {
        components.push(event("shift", shift_label, shift.start_ms, shift.end_ms));
        components.extend(
            shift
                .breaks
                .iter()
                .map(|pause| event("break", break_label, pause.start_ms, pause.end_ms)),
        );
    }
    components.extend(
        schedule
            .time_off
            .iter()
            .map(|period| event("time-off", time_off_label, period.start_ms, period.end_ms)),
    );
    let mut root = ICalendarComponent::new(ICalendarComponentType::VCalendar);
    root.add_property(Property::Version, "2.0");
    root.add_property(Property::Prodid, "-//kaiwa//Workforce//EN");
    root.add_property(Property::Other("X-WR-CALNAME".to_owned()), title);
    let as_duration = ICalendarParameter::new(ICalendarParameterName::Value, ICalendarValueType::Duration);
    root.add_property_with_params(
        Property::RefreshInterval,
        [as_duration],
        ICalendarDuration::from_seconds(3600),
    );
    root.component_ids = (1..).take(components.len()).collect();
    components.insert(0, root);
    ICalendar { components }.to_string()
}
