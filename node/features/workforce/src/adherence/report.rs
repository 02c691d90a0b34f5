//! Adherence and conformance over a period. The totals are sums of the intervals, so the two cannot disagree.

use std::collections::BTreeMap;
use std::ops::Range;

use axum::Json;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use engine::http::caller::Caller;
use engine::http::input::QueryParams;
use engine::reports::spreadsheet::escape_formula;
use engine::service::report_cutoff;
use engine::{AppState, query};
use planning::LocalDate;
use planning::schedule::Shift;
use protocol::access::Identity;
use routing::ids::{AgentId, Millis};
use routing::view::Presence;
use runtime::clock::{now_ms, written};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::DAYS_MAX;
use super::imported;
use super::timeline::{AdherenceInterval, AdherenceTotals, ScheduledActivity, intervals};
use crate::period::{Period, midnight_ms, time_zone};
use crate::workspace::Workspace;
use crate::{published, settings};

const GRACE_MAX_MINUTES: u64 = 60;

/// The format of an adherence report.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum AdherenceFormat {
    /// JSON.
    Json,
    /// CSV in UTF-8, with durations in seconds.
    Csv,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(super) struct AdherenceParams {
    /// The first day of the period.
    #[param(value_type = String, format = Date, example = "2026-01-01")]
    from: LocalDate,
    /// The last day of the period, which can have up to 93 days.
    #[param(value_type = String, format = Date, example = "2026-01-31")]
    to: LocalDate,
    /// The IANA time zone of the days. Defaults to the planning time zone.
    #[param(example = "Asia/Tokyo")]
    time_zone: Option<String>,
    /// Includes only this agent.
    agent: Option<AgentId>,
    /// Includes only the current members of this team.
    team: Option<String>,
    /// Deviations that last no longer than this count as in adherence. Defaults to 0.
    #[param(maximum = 60)]
    grace_minutes: Option<u64>,
    /// The format of the response. Defaults to `json`.
    #[param(inline)]
    format: Option<AdherenceFormat>,
}

/// Adherence and conformance over a period, up to the present. An agent counts only on days on which they had a shift.
#[derive(Serialize, ToSchema)]
pub(crate) struct AdherenceReport {
    /// The totals of all agents and days.
    totals: AdherenceTotals,
    /// The totals of each day with shifts, by date.
    days: BTreeMap<String, AdherenceTotals>,
    /// The totals of each agent with shifts.
    agents: Vec<AgentAdherence>,
}

/// One agent's adherence over a period.
#[derive(Serialize, ToSchema)]
struct AgentAdherence {
    /// The agent's ID.
    agent: AgentId,
    /// The agent's name, or their ID if they were deleted.
    name: String,
    /// The agent's totals.
    totals: AdherenceTotals,
}

/// One agent's adherence on one day.
#[derive(Serialize, ToSchema)]
pub(crate) struct AdherenceDay {
    /// The day, in the report's time zone.
    date: LocalDate,
    /// The sums of `intervals`.
    totals: AdherenceTotals,
    /// The periods in which the agent was on a shift or working, in order.
    intervals: Vec<AdherenceInterval>,
}

/// Returns the period's days that have begun, each with the part of it that has passed.
async fn elapsed_days(
    state: &AppState,
    identity: &Identity,
    params: &AdherenceParams,
) -> Result<Vec<(LocalDate, Range<Millis>)>, Problem> {
    let zone = match &params.time_zone {
        Some(name) => time_zone(name)?,
        None => time_zone(&settings::time_zone(state, identity.tenant).await?)?,
    };
    let (period, now_ms) = (Period::between(params.from, params.to, DAYS_MAX, zone)?, now_ms());
    let start_of = |date| midnight_ms(date, &period.zone).min(now_ms);
    // Without its status history, an agent would seem to have missed every shift.
    report_cutoff::require_from(state, identity.tenant, start_of(params.from)).await?;
    let dates = (0..i32::from(period.days)).map(|day| params.from.plus_days(day));
    Ok(dates
        .map(|date| (date, start_of(date)..start_of(date.plus_days(1))))
        .filter(|(_, day)| !day.is_empty())
        .collect())
}

/// Calls `visit` for each agent and day with a shift. Only one day of presence history is in memory at a time.
async fn each_day(
    state: &AppState,
    identity: &Identity,
    params: &AdherenceParams,
    mut visit: impl FnMut(AgentId, &str, AdherenceDay),
) -> Result<(), Problem> {
    let (tenant, grace_minutes) = (identity.tenant, params.grace_minutes.unwrap_or(0));
    if grace_minutes > GRACE_MAX_MINUTES {
        return Err(Problem::bad_request(
            "bad_parameter",
            format!("`grace_minutes` must be at most {GRACE_MAX_MINUTES}"),
        ));
    }
    let members = Workspace::load(state, tenant).await?.agents;
    let is_included = |agent: &AgentId| {
        params.agent.is_none_or(|wanted| wanted == *agent)
            && match members.get(agent) {
                Some(member) => {
                    identity.queues.has_agent(member) && params.team.iter().all(|team| member.teams.contains(team))
                }
                None => identity.queues.is_all() && params.team.is_none(),
            }
    };
    for (date, day) in elapsed_days(state, identity, params).await? {
        let shifts = published::shifts(state, tenant, day.start, day.end).await?;
        let mut by_agent = BTreeMap::<AgentId, Vec<&Shift>>::new();
        for shift in &shifts {
            if let Some(agent) = shift.agent.parse().ok().filter(is_included) {
                by_agent.entry(agent).or_default().push(shift);
            }
        }
        if by_agent.is_empty() {
            continue;
        }
        let mut changes = state.query(tenant, query::PresencesAt(day.start)).await?;
        let (from_ms, until_ms) = (day.start, day.end);
        changes.extend(state.query(tenant, query::PresenceFacts { from_ms, until_ms }).await?);
        let mut histories = BTreeMap::<AgentId, Vec<(Millis, Presence)>>::new();
        for (agent, at_ms, presence) in changes {
            histories.entry(agent).or_default().push((at_ms, presence));
        }
        imported::overlay(state, tenant, &day, &mut histories).await?;
        for (agent, shifts) in by_agent {
            let history = histories.remove(&agent).unwrap_or_default();
            let intervals = intervals(&shifts, &history, &day, grace_minutes * 60_000);
            let mut totals = AdherenceTotals::default();
            totals.add(&intervals);
            let name = members.get(&agent).map_or(&shifts[0].agent, |member| &member.name);
            visit(
                agent,
                name,
                AdherenceDay {
                    date,
                    totals,
                    intervals,
                },
            );
            tokio::task::consume_budget().await;
        }
    }
    Ok(())
}

/// Returns adherence and conformance by agent and by day.
///
/// The CSV has one row for each agent and day.
#[utoipa::path(
    get, path = "/v1/workforce/adherence", tag = "workforce", params(AdherenceParams),
    responses((status = 200, description = "The report as JSON or CSV.",
        content((AdherenceReport = "application/json"), (String = "text/csv")))),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("sometimes: export_report")))
)]
pub(super) async fn adherence_report(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<AdherenceParams>,
) -> Result<Response, Problem> {
    if params.format == Some(AdherenceFormat::Csv) {
        let mut rows = Vec::new();
        each_day(&state, &identity, &params, |agent, name, day| {
            rows.push(day_row(agent, name, &day))
        })
        .await?;
        return csv_response(&state, &identity, DAY_COLUMNS, rows).await;
    }
    let (mut totals, mut agents) = (AdherenceTotals::default(), BTreeMap::new());
    let mut days = BTreeMap::<String, AdherenceTotals>::new();
    each_day(&state, &identity, &params, |agent, name, day| {
        let row = agents.entry(agent).or_insert_with(|| AgentAdherence {
            agent,
            name: name.to_owned(),
            totals: AdherenceTotals::default(),
        });
        for sum in [
            &mut totals,
            &mut row.totals,
            days.entry(day.date.to_string()).or_default(),
        ] {
            sum.add(&day.intervals);
        }
    })
    .await?;
    let agents = agents.into_values().collect();
    Ok(Json(AdherenceReport { totals, days, agents }).into_response())
}

/// Lists the intervals behind one agent's adherence, by day.
///
/// # Errors
///
/// Returns 400 `bad_parameter` without `agent`.
#[utoipa::path(
    get, path = "/v1/workforce/adherence/intervals", tag = "workforce", params(AdherenceParams),
    responses((status = 200, description = "The intervals as JSON or CSV.",
        content((Vec<AdherenceDay> = "application/json"), (String = "text/csv")))),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("sometimes: export_report")))
)]
pub(super) async fn adherence_intervals(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<AdherenceParams>,
) -> Result<Response, Problem> {
    if params.agent.is_none() {
        return Err(Problem::bad_request("bad_parameter", "`agent` is required"));
    }
    let mut days = Vec::new();
    each_day(&state, &identity, &params, |_, _, day| days.push(day)).await?;
    if params.format != Some(AdherenceFormat::Csv) {
        return Ok(Json(days).into_response());
    }
    let rows = days.iter().flat_map(|day| &day.intervals).map(interval_row).collect();
    csv_response(&state, &identity, INTERVAL_COLUMNS, rows).await
}

const DAY_COLUMNS: &str = "date,agent_id,agent,scheduled_s,adherent_s,scheduled_work_s,worked_s,adherence,conformance";

fn day_row(agent: AgentId, name: &str, AdherenceDay { date, totals, .. }: &AdherenceDay) -> Vec<String> {
    let mut row = vec![date.to_string(), agent.to_string(), name.to_owned()];
    row.extend(
        [
            totals.scheduled_ms,
            totals.adherent_ms,
            totals.scheduled_work_ms,
            totals.worked_ms,
        ]
        .map(seconds),
    );
    row.extend(
        [totals.adherence, totals.conformance]
            .map(|share| share.map_or_else(String::new, |share| format!("{share:.4}"))),
    );
    row
}

const INTERVAL_COLUMNS: &str = "start,end,duration_s,scheduled,status,away_reason,adherent";

fn interval_row(interval: &AdherenceInterval) -> Vec<String> {
    let scheduled = match interval.scheduled {
        ScheduledActivity::Work => "work",
        ScheduledActivity::Break => "break",
        ScheduledActivity::Off => "off",
    };
    let (status, reason) = match &interval.presence {
        Presence::Available => ("available", ""),
        Presence::Draining => ("draining", ""),
        Presence::Away(reason) => ("away", reason.as_str()),
        Presence::Offline | Presence::Disconnected { .. } => ("offline", ""),
    };
    let mut row = vec![
        written(interval.start_ms),
        written(interval.end_ms),
        seconds(interval.end_ms - interval.start_ms),
    ];
    row.extend([scheduled, status, reason].map(str::to_owned));
    row.push(interval.adherent.to_string());
    row
}

fn seconds(ms: Millis) -> String {
    (ms as f64 / 1000.0).to_string()
}

async fn csv_response(
    state: &AppState,
    identity: &Identity,
    columns: &str,
    rows: Vec<Vec<String>>,
) -> Result<Response, Problem> {
    state.audit_change(identity, "export_report", "adherence").await?;
    // Without the byte order mark, Excel reads the file in a legacy encoding.
    let mut writer = csv::Writer::from_writer(format!("\u{feff}{columns}\n").into_bytes());
    for row in rows {
        writer
            .write_record(row.iter().map(|cell| escape_formula(cell).into_owned()))
            .map_err(|_| Problem::internal())?;
        tokio::task::consume_budget().await;
    }
    let content = writer.into_inner().map_err(|_| Problem::internal())?;
    Ok(([(CONTENT_TYPE, "text/csv; charset=utf-8")], content).into_response())
}
