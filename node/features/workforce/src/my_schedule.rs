//! An agent's own shifts, time off and preferences.

use axum::Json;
use axum::extract::State;
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, QueryParams};
use engine::{AppState, Reply, routes};
use planning::schedule::{Shift, ShiftPreferences};
use protocol::access::Identity;
use routing::ids::{AgentId, Millis, TenantId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use crate::{published, settings, time_off};

const DAYS_MAX: u64 = 93;

/// An agent's published shifts and approved time off.
#[derive(Serialize, ToSchema)]
pub(crate) struct MySchedule {
    /// The shifts that overlap the period, in order.
    pub shifts: Vec<Shift>,
    /// The time off that overlaps the period, in order.
    pub time_off: Vec<MyTimeOff>,
}

/// A period of approved time off.
#[derive(Serialize, ToSchema)]
pub(crate) struct MyTimeOff {
    /// The start, in Unix milliseconds.
    pub start_ms: u64,
    /// The exclusive end.
    pub end_ms: u64,
}

/// An agent's wishes for future schedules.
#[derive(Serialize, ToSchema)]
pub(crate) struct MyPreferences {
    /// The agent's IANA time zone. Only a planner can change it, because the contract's hours depend on it.
    pub time_zone: String,
    /// The wishes.
    preferences: ShiftPreferences,
}

impl MyPreferences {
    pub(crate) async fn load(state: &AppState, tenant: TenantId, agent: AgentId) -> Result<Self, Problem> {
        let profile = settings::profile(state, tenant, agent).await?;
        let time_zone = match profile.time_zone {
            Some(own) => own,
            None => settings::time_zone(state, tenant).await?,
        };
        Ok(Self {
            time_zone,
            preferences: profile.preferences,
        })
    }
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct ScheduleParams {
    /// The start of the period, in Unix milliseconds.
    from_ms: u64,
    /// The exclusive end, at most 93 days later.
    until_ms: u64,
}

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(get_schedule))
        .routes(routes!(get_preferences, put_preferences))
}

pub(crate) fn own_agent(identity: &Identity) -> Result<AgentId, Problem> {
    identity
        .agent()
        .ok_or_else(|| Problem::forbidden("only an agent has a schedule"))
}

pub(crate) async fn load(
    state: &AppState,
    tenant: TenantId,
    agent: AgentId,
    from_ms: Millis,
    until_ms: Millis,
) -> Result<MySchedule, Problem> {
    let shifts = published::shifts_of(state, tenant, agent, from_ms, until_ms).await?;
    let approved = time_off::approved(state, tenant, from_ms, until_ms).await?.into_iter();
    let time_off = approved
        .filter(|(owner, ..)| *owner == agent)
        .map(|(_, start_ms, end_ms)| MyTimeOff { start_ms, end_ms });
    Ok(MySchedule {
        shifts,
        time_off: time_off.collect(),
    })
}

/// Returns your published shifts and approved time off.
#[utoipa::path(
    get, path = "/v1/workforce/me/schedule", tag = "workforce", params(ScheduleParams),
    responses((status = 200, body = MySchedule)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn get_schedule(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<ScheduleParams>,
) -> Reply<MySchedule> {
    let ScheduleParams { from_ms, until_ms } = params;
    if !(1..=DAYS_MAX * 86_400_000).contains(&until_ms.saturating_sub(from_ms)) {
        let detail = format!("`until_ms` must be after `from_ms`, by at most {DAYS_MAX} days");
        return Err(Problem::bad_request("bad_parameter", detail));
    }
    load(&state, identity.tenant, own_agent(&identity)?, from_ms, until_ms)
        .await
        .map(Json)
}

/// Returns your time zone and shift preferences.
#[utoipa::path(
    get, path = "/v1/workforce/me/preferences", tag = "workforce",
    responses((status = 200, body = MyPreferences)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn get_preferences(State(state): State<AppState>, Caller(identity): Caller) -> Reply<MyPreferences> {
    MyPreferences::load(&state, identity.tenant, own_agent(&identity)?)
        .await
        .map(Json)
}

/// Replaces your shift preferences.
///
/// They apply to the schedules that are generated afterward.
#[utoipa::path(
    put, path = "/v1/workforce/me/preferences", tag = "workforce", request_body = ShiftPreferences,
    responses((status = 200, body = MyPreferences)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn put_preferences(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(preferences): JsonBody<ShiftPreferences>,
) -> Reply<MyPreferences> {
    let agent = own_agent(&identity)?;
    settings::set_preferences(&state, identity.tenant, agent, preferences).await?;
    MyPreferences::load(&state, identity.tenant, agent).await.map(Json)
}
