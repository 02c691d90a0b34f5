//! The KPIs of queues and agents: historical and real-time reports, the wallboard and simulations of past traffic.

mod history;
pub mod history_export;
mod intraday;
pub mod model;
mod replay;
#[cfg(test)]
mod tests;
mod wallboard;

use std::num::NonZeroU16;

use axum::extract::State;
use axum::http::{Extensions, HeaderMap, header};
use axum::response::{IntoResponse, Response};
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, QueryParams, moment};
use engine::http::tenant_routes::for_tenant;
use engine::reports::spreadsheet::escape_formula;
use engine::reports::{Grouping, Intervals, ReportLine, ReportQuery};
use engine::service::report_cutoff;
use engine::{AppState, Feature, Reply, query, routes};
use jiff::tz::TimeZone;
use protocol::access::{Identity, Permission, QueueScope};
use protocol::limits::JSON_WHOLE_MAX;
use routing::ids::{AgentId, Channel, Millis, QueueId};
use routing::report::{QUARTER_HOUR_MS, quarter_hour_of};
use runtime::limits::POLICY_MAX_BYTES;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;

use self::intraday::{IntradayParams, IntradayReport};
use self::model::{LiveBody, Report, ReportRow};
use self::replay::{ReplayRequest, ReplayResponse};
use self::wallboard::{Wallboard, WallboardCache};
use crate::calendar::{self, CalendarInterval};

/// The node feature that serves KPIs and simulations.
pub struct KpiFeature;

impl Feature for KpiFeature {
    fn install(&self, extensions: &mut Extensions) {
        extensions.insert(WallboardCache::default());
    }

    fn topics(&self) -> Vec<engine::watch::Topic> {
        vec![wallboard::TOPIC]
    }

    fn public_routes(&self) -> OpenApiRouter<AppState> {
        OpenApiRouter::new()
            .routes(routes!(report))
            .routes(routes!(live))
            .routes(routes!(own_wallboard))
            .routes(routes!(own_intraday))
            .routes(routes!(own_replay))
    }

    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        OpenApiRouter::new()
            .routes(for_tenant(routes!(report), "reports", "reports:read"))
            .routes(for_tenant(routes!(live), "reports", "reports:read"))
            .routes(for_tenant(routes!(own_wallboard), "reports", "reports:read"))
            .routes(for_tenant(routes!(own_intraday), "reports", "reports:read"))
            .routes(for_tenant(routes!(own_replay), "reports", "reports:read"))
            .merge(history_export::routes())
    }
}

/// The time range, grouping, filters and format of a report.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct ReportParams {
    /// The start of the time range, in Unix milliseconds. It is rounded down to a 15-minute interval.
    #[serde(deserialize_with = "moment")]
    from_ms: Millis,
    /// The end of the time range, in Unix milliseconds. The report includes every 15-minute interval that starts before
    /// this time.
    #[serde(deserialize_with = "moment")]
    until_ms: Millis,
    /// A comma-separated list of dimensions to group by: `interval`, `queue`, `agent`, `channel`, `team` or `tag`. If
    /// omitted, the report has a single row.
    #[param(
        example = "queue,interval",
        pattern = "^((interval|queue|agent|channel|team|tag|tenant)(,|$))*$"
    )]
    by: Option<String>,
    /// Groups the report by `hour`, `day`, `week` or `month` in `time_zone`. Weeks start on Monday.
    #[param(inline)]
    interval: Option<CalendarInterval>,
    /// The IANA time zone of `interval` and of each row's `interval_start`. Defaults to UTC.
    #[param(example = "Asia/Tokyo")]
    time_zone: Option<String>,
    /// The number of 15-minute intervals to combine into each row when `by` includes `interval`. Defaults to 1. It
    /// cannot be combined with the `interval` parameter.
    #[param(value_type = Option<u16>, minimum = 1, maximum = 65_535)]
    intervals: Option<NonZeroU16>,
    /// Limits the report to this queue.
    queue: Option<QueueId>,
    /// Limits the report to this agent. A report cannot group or filter by both agents and queues.
    agent: Option<AgentId>,
    /// Limits the report to this channel.
    #[param(value_type = Option<String>)]
    channel: Option<Channel>,
    /// Limits the report to this team's members or, in a report about queues or tags, to its queues.
    team: Option<String>,
    /// Limits the report to the conversations with this tag. A report cannot group or filter by both tags and agents.
    tag: Option<String>,
    /// The response format, `json` or `csv`. If omitted, the response is JSON unless the request has
    /// `Accept: text/csv`.
    #[param(example = "csv", pattern = "^(json|csv)$")]
    format: Option<String>,
}

/// Parses the `by` parameter, a list of dimensions separated by commas.
///
/// # Errors
/// Returns `bad_parameter` if a dimension is unknown.
fn grouping(by: &str) -> Result<Grouping, Problem> {
    let mut grouping = Grouping::default();
    for word in by.split(',').map(str::trim).filter(|word| !word.is_empty()) {
        match word {
            "interval" => grouping.interval = true,
            "queue" => grouping.queue = true,
            "agent" => grouping.agent = true,
            "channel" => grouping.channel = true,
            "team" => grouping.team = true,
            "tag" => grouping.tag = true,
            // A report always covers a single tenant.
            "tenant" => {}
            other => {
                let detail =
                    format!("unknown dimension `{other}` in `by`; use interval, queue, agent, channel, team or tag");
                return Err(Problem::bad_request("bad_parameter", detail));
            }
        }
    }
    Ok(grouping)
}

impl ReportParams {
    fn question(&self, zone: &TimeZone) -> Result<ReportQuery, Problem> {
        let no = |detail: &str| Err(Problem::bad_request("bad_parameter", detail));
        if self.from_ms >= self.until_ms {
            return no("the time range is empty: `from_ms` must be before `until_ms`");
        }
        let intervals = match (self.interval, self.intervals) {
            (Some(_), Some(_)) => return no("`interval` and `intervals` cannot be combined; choose one"),
            (Some(unit), None) => {
                Intervals::StartingAt(unit.starts(zone, quarter_hour_of(self.from_ms), self.until_ms)?)
            }
            (None, quarters) => Intervals::Fixed(quarters.map_or(1, NonZeroU16::get)),
        };
        let mut by = grouping(self.by.as_deref().unwrap_or_default())?;
        by.interval |= self.interval.is_some();
        let question = ReportQuery {
            from_ms: self.from_ms,
            until_ms: self.until_ms,
            by,
            intervals,
            queue: self.queue,
            agent: self.agent,
            channel: self.channel.clone(),
            team: self.team.clone(),
            tag: self.tag.clone(),
            scope: QueueScope::All,
        };
        if question.is_of_agents() && question.is_of_queues() {
            return no("a report cannot group or filter by both queues and agents; choose one");
        }
        if question.is_of_agents() && question.is_of_tags() {
            return no("a report cannot group or filter by both tags and agents; choose one");
        }
        Ok(question)
    }

    fn wants_csv(&self, headers: &HeaderMap) -> Result<bool, Problem> {
        match self.format.as_deref() {
            Some("csv") => Ok(true),
            Some("json") => Ok(false),
            Some(other) => Err(Problem::bad_request(
                "bad_parameter",
                format!("unknown format `{other}`; use json or csv"),
            )),
            None => {
                let accept = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
                Ok(accept.is_some_and(|accept| accept.contains("text/csv")))
            }
        }
    }
}

/// Checks that the caller may read the requested report. Without `reports:read`, people can read only their own
/// metrics.
fn may_read(identity: &Identity, params: &ReportParams) -> Result<(), Problem> {
    match identity.agent() {
        Some(own) if params.agent == Some(own) => Ok(()),
        _ => Ok(identity.require(Permission::ReportsRead)?),
    }
}

/// Returns whether a report may show customer IDs, which can contain email addresses and phone numbers.
fn may_see_customers(identity: &Identity) -> bool {
    identity.has(Permission::ConversationsRead) || identity.has(Permission::ContactsRead)
}

/// Serializes report rows as CSV (RFC 4180). The header line is written even if there are no rows.
///
/// # Errors
/// Returns an error if a row cannot be serialized.
pub fn to_csv(rows: &[ReportRow]) -> Result<Vec<u8>, csv::Error> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    if rows.is_empty() {
        let mut heading = csv::Writer::from_writer(Vec::new());
        heading.serialize(ReportRow::default())?;
        let text = heading.into_inner().map_err(|error| error.into_error())?;
        let end = text
            .iter()
            .position(|byte| *byte == b'\n')
            .map_or(text.len(), |at| at + 1);
        return Ok(text[..end].to_vec());
    }
    let mut plain = csv::Writer::from_writer(Vec::new());
    for row in rows {
        plain.serialize(row)?;
    }
    let plain = plain.into_inner().map_err(|error| error.into_error())?;
    let mut lines = csv::ReaderBuilder::new().has_headers(false).from_reader(&*plain);
    for line in lines.records() {
        for cell in &line? {
            writer.write_field(&*escape_formula(cell))?;
        }
        writer.write_record(None::<&[u8]>)?;
    }
    Ok(writer.into_inner().map_err(|error| error.into_error())?)
}

/// Retrieves KPIs for a time range, as JSON or CSV.
///
/// Metrics are computed from exact sums per 15-minute interval. The current interval contains the data so far. Agents
/// can read their own metrics by setting `agent` to their ID.
///
/// # Errors
/// Returns `forbidden` if the caller is not a supervisor and `agent` is not their own ID. Returns `bad_parameter` if
/// the time range is empty, `by`, `time_zone` or `format` is invalid, or the request combines agents with queues or
/// tags. Returns `unknown_resource` if the team does not exist, and `too_large` if the report exceeds its row limit.
/// Returns `report_data_expired` if the retention policy has removed the whole range or, for CSV, a part of it.
#[utoipa::path(
    get, path = "/v1/reports", tag = "reports", params(ReportParams),
    responses((status = 200, description = "The report as JSON, or as CSV with the field names as column headers.",
        content((Report = "application/json"), (String = "text/csv")))),
    extensions(
        ("x-permission" = json!("conversations:handle | reports:read")),
        ("x-audit" = json!("sometimes: export_report"))
    )
)]
async fn report(
    State(state): State<AppState>,
    Caller(identity): Caller,
    headers: HeaderMap,
    QueryParams(params): QueryParams<ReportParams>,
) -> Result<Response, Problem> {
    may_read(&identity, &params)?;
    let zone = calendar::time_zone(params.time_zone.as_deref())?;
    let (mut question, csv) = (params.question(&zone)?, params.wants_csv(&headers)?);
    // People can read their own metrics even if they belong to no queue.
    if params.agent.is_none() || params.agent != identity.agent() {
        question.scope = identity.queues.clone();
    }
    let cutoff_ms = report_cutoff::get(&state, identity.tenant).await?;
    let expired_before_ms = (question.from_ms < cutoff_ms).then_some(cutoff_ms);
    // A file has no place to say that it starts later than requested.
    if expired_before_ms.is_some() && (csv || question.until_ms <= cutoff_ms) {
        return Err(report_cutoff::expired(cutoff_ms));
    }
    question.from_ms = question.from_ms.max(cutoff_ms);
    let (from_ms, until_ms) = (quarter_hour_of(question.from_ms), question.until_ms);
    let is_of_tags = question.is_of_tags();
    let lines = state.query(identity.tenant, query::Report(question)).await?;
    let row = |line: &ReportLine| ReportRow {
        interval_start: line
            .key
            .interval_ms
            .and_then(|at_ms| calendar::local_time(&zone, at_ms)),
        ..ReportRow::from(line)
    };
    let mut rows: Vec<ReportRow> = lines.iter().map(row).collect();
    if is_of_tags {
        // Repeat contacts are not counted by tag. Their absence must not read as a perfect rate.
        for row in &mut rows {
            (row.first_contact_resolution, row.repeated) = (None, None);
        }
    }
    if !csv {
        let report = Report {
            from_ms,
            until_ms: (until_ms.div_ceil(QUARTER_HOUR_MS) * QUARTER_HOUR_MS).min(JSON_WHOLE_MAX),
            rows,
            expired_before_ms,
        };
        return Ok(axum::Json(report).into_response());
    }
    let period = format!("{from_ms}..{until_ms}");
    state.audit_change(&identity, "export_report", period).await?;
    let text = to_csv(&rows).map_err(|_| Problem::internal())?;
    Ok(([(header::CONTENT_TYPE, "text/csv; charset=utf-8")], text).into_response())
}

/// Retrieves real-time KPIs.
///
/// The response covers the current 15-minute interval and the previous four. It also shows the waiting conversations
/// and how evenly work is distributed among agents.
///
/// # Errors
/// Returns `forbidden` if the caller is not a supervisor.
#[utoipa::path(
    get, path = "/v1/reports/live", tag = "reports", responses((status = 200, body = LiveBody)),
    extensions(("x-permission" = json!("reports:read")), ("x-audit" = json!("none")))
)]
async fn live(State(state): State<AppState>, Caller(identity): Caller) -> Reply<LiveBody> {
    let live = state
        .query(identity.tenant, query::LiveMetrics(identity.queues.clone()))
        .await?;
    Ok(axum::Json(LiveBody::from(*live)))
}

/// Retrieves the wallboard, a live overview of queues, agents, offers and the longest waits.
///
/// The data is cached for up to one second. To keep it current, watch the topic `wallboard` on a WebSocket.
///
/// # Errors
/// Returns `forbidden` if the caller is not a supervisor.
#[utoipa::path(
    get, path = "/v1/reports/wallboard", tag = "reports",
    responses((status = 200, body = Wallboard)),
    extensions(("x-permission" = json!("reports:read")), ("x-audit" = json!("none")))
)]
async fn own_wallboard(State(state): State<AppState>, Caller(identity): Caller) -> Result<Response, Problem> {
    wallboard::wallboard_response(&state, &identity).await
}

/// Retrieves minute-by-minute activity for one day.
///
/// The report shows the number of waiting conversations, active conversations and available agents in each minute, and
/// the day's longest waits.
///
/// # Errors
/// Returns `forbidden` if the caller is not a supervisor. Returns `bad_parameter` if the time range is empty or longer
/// than 25 hours.
#[utoipa::path(
    get, path = "/v1/reports/intraday", tag = "reports", params(IntradayParams),
    responses((status = 200, body = IntradayReport)),
    extensions(("x-permission" = json!("reports:read")), ("x-audit" = json!("none")))
)]
async fn own_intraday(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<IntradayParams>,
) -> Reply<IntradayReport> {
    intraday::build_report(&state, &identity, params).await
}

/// Simulates past traffic under different routing policies.
///
/// The simulation uses the recorded conversations and agent shifts. It does not change any data.
///
/// # Errors
/// Returns `forbidden` if the caller is not a supervisor. Returns `bad_parameter` if the time range is empty or longer
/// than 32 days, and `too_large` if it contains more than 20,000 conversations. Returns `unknown_version` or `bad_rule`
/// if a policy is unavailable or invalid, `rate_limited` if the node is busy with other simulations, and
/// `replay_failed` if a simulation fails.
#[utoipa::path(
    post, path = "/v1/reports/replay", tag = "reports", request_body = ReplayRequest,
    responses((status = 200, body = ReplayResponse)),
    extensions(("x-permission" = json!("reports:read")), ("x-audit" = json!("none")))
)]
async fn own_replay(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(request): JsonBody<ReplayRequest, POLICY_MAX_BYTES>,
) -> Reply<ReplayResponse> {
    engine::service::scope::require_all_queues(&identity)?;
    replay::run_replay(&state, identity.tenant, request).await
}
