//! KPIs of a period and of this moment, for supervisors; the same for administrators in [`crate::admin::reports`].

pub mod feedback;
mod history;
pub mod intraday;
pub mod replay;
pub mod wallboard;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::num::NonZeroU16;

use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use engine::http::caller::{Caller, Supervisor, require_supervisor};
use engine::http::input::{JsonBody, QueryParams, moment};
use engine::reports::{Grouping, ReportLine, ReportQuery};
use engine::{AppState, Reply, query};
use protocol::access::Identity;
use protocol::limits::JSON_WHOLE_MAX;
use routing::ids::{AgentId, Channel, Millis, QueueId, TenantId};
use routing::report::{QUARTER_HOUR_MS, quarter_hour_of};
use runtime::limits::POLICY_MAX_BYTES;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use self::feedback::{FeedbackReport, FeedbackReportParams};
use self::intraday::{IntradayParams, IntradayReport};
use self::replay::{ReplayRequest, ReplayResponse};
use self::wallboard::Wallboard;
use crate::model::report::{LiveBody, Report, ReportRow};
use crate::policy_versions::{PolicyVersionList, PolicyView, current_policy, last_versions};

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(report))
        .routes(routes!(live))
        .routes(routes!(own_wallboard))
        .routes(routes!(own_intraday))
        .routes(routes!(own_feedback))
        .routes(routes!(own_replay))
        .routes(routes!(own_policy))
        .routes(routes!(own_versions))
}

/// Which report.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ReportParams {
    /// From the quarter hour (UTC) that this moment is in, Unix milliseconds.
    #[serde(deserialize_with = "moment")]
    pub from_ms: Millis,
    /// Quarter hours that begin before this moment.
    #[serde(deserialize_with = "moment")]
    pub until_ms: Millis,
    /// By what lines are told apart: any of `interval`, `queue`, `agent`, `channel`, with commas between them. None: one line.
    #[param(
        example = "queue,interval",
        pattern = "^((interval|queue|agent|channel|tenant)(,|$))*$"
    )]
    pub by: Option<String>,
    /// With `by=interval`: so many quarter hours make one line, from the first on; 4 for hours, 96 for days.
    #[param(value_type = Option<u16>, minimum = 1, maximum = 65_535)]
    pub intervals: Option<NonZeroU16>,
    /// Of this queue only.
    pub queue: Option<QueueId>,
    /// Of this agent only. Agents and queues are two views of the same work and cannot be asked for together.
    pub agent: Option<AgentId>,
    /// Of this channel only.
    #[param(value_type = Option<String>)]
    pub channel: Option<Channel>,
    /// `json` or `csv`; otherwise `Accept: text/csv` gives CSV.
    #[param(example = "csv", pattern = "^(json|csv)$")]
    pub format: Option<String>,
}

fn grouping(by: &str) -> Result<Grouping, Problem> {
    let mut grouping = Grouping::default();
    for word in by.split(',').map(str::trim).filter(|word| !word.is_empty()) {
        match word {
            "interval" => grouping.quarter = true,
            "queue" => grouping.queue = true,
            "agent" => grouping.agent = true,
            "channel" => grouping.channel = true,
            // Lines are the tenant's anyway.
            "tenant" => {}
            other => {
                let detail = format!("by: `{other}` is none of interval, queue, agent, channel, tenant");
                return Err(Problem::bad_request("bad_parameter", detail));
            }
        }
    }
    Ok(grouping)
}

impl ReportParams {
    fn question(&self) -> Result<ReportQuery, Problem> {
        let no = |detail: &str| Err(Problem::bad_request("bad_parameter", detail));
        if self.from_ms >= self.until_ms {
            return no("the period is empty: from_ms is not before until_ms");
        }
        let question = ReportQuery {
            from_ms: self.from_ms,
            until_ms: self.until_ms,
            by: grouping(self.by.as_deref().unwrap_or_default())?,
            queue: self.queue,
            agent: self.agent,
            channel: self.channel.clone(),
        };
        if question.is_of_agents() && question.is_of_queues() {
            return no("queues and agents are two views of the same work: ask for one of them");
        }
        Ok(question)
    }

    fn wants_csv(&self, headers: &HeaderMap) -> Result<bool, Problem> {
        match self.format.as_deref() {
            Some("csv") => Ok(true),
            Some("json") => Ok(false),
            Some(other) => Err(Problem::bad_request(
                "bad_parameter",
                format!("format: `{other}` is neither json nor csv"),
            )),
            None => {
                let accept = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
                Ok(accept.is_some_and(|accept| accept.contains("text/csv")))
            }
        }
    }
}

/// Supervisors, and agents who ask for their own.
fn may_read(identity: &Identity, wanted: &ReportParams) -> Result<(), Problem> {
    match identity.agent() {
        Some(own) if wanted.agent == Some(own) => Ok(()),
        _ => require_supervisor(identity),
    }
}

/// Lines of quarter hours, added up to longer steps.
fn aggregate_intervals(lines: Vec<ReportLine>, from_ms: Millis, step_ms: u64) -> Vec<ReportLine> {
    let mut steps = BTreeMap::new();
    for mut line in lines {
        line.key.quarter_ms = line.key.quarter_ms.map(|at_ms| at_ms - (at_ms - from_ms) % step_ms);
        let add = |step: &mut ReportLine| step.figures.add(&line.figures);
        steps.entry(line.key.clone()).and_modify(add).or_insert(line);
    }
    steps.into_values().collect()
}

/// A report of a tenant, in the form that was asked for.
pub(crate) async fn build_report(
    state: &AppState,
    tenant: TenantId,
    wanted: &ReportParams,
    headers: &HeaderMap,
) -> Result<Response, Problem> {
    let (question, csv) = (wanted.question()?, wanted.wants_csv(headers)?);
    let (from_ms, until_ms) = (quarter_hour_of(question.from_ms), question.until_ms);
    let lines = state.query(tenant, query::Report(question)).await?;
    let intervals = wanted.intervals.map_or(1, NonZeroU16::get);
    let lines = aggregate_intervals(lines, from_ms, u64::from(intervals) * QUARTER_HOUR_MS);
    let rows: Vec<ReportRow> = lines.iter().map(ReportRow::from).collect();
    if !csv {
        let report = Report {
            from_ms,
            until_ms: (until_ms.div_ceil(QUARTER_HOUR_MS) * QUARTER_HOUR_MS).min(JSON_WHOLE_MAX),
            rows,
        };
        return Ok(axum::Json(report).into_response());
    }
    let text = to_csv(&rows).map_err(|_| Problem::internal())?;
    Ok(([(header::CONTENT_TYPE, "text/csv; charset=utf-8")], text).into_response())
}

/// A header line and one line per row (RFC 4180). A heading stands also over nothing.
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

/// A cell that a spreadsheet shows, and does not carry out: with an apostrophe before it, if it would begin a formula and is no number
/// (OWASP, "CSV Injection"). Names of queues and channels are anybody's.
fn escape_formula(cell: &str) -> Cow<'_, str> {
    let begins = cell.starts_with(['=', '+', '-', '@', '\t', '\r', '\n', '＝', '＋', '－', '＠']);
    match begins && !cell.parse::<f64>().is_ok_and(f64::is_finite) {
        true => Cow::Owned(format!("'{cell}")),
        false => Cow::Borrowed(cell),
    }
}

/// The tenant now.
pub(crate) async fn live_report(state: &AppState, tenant: TenantId) -> Reply<LiveBody> {
    let live = state.query(tenant, query::LiveMetrics).await?;
    Ok(axum::Json(LiveBody::from(*live)))
}

/// KPIs of a period: exact sums per quarter hour, and the formulas over them. The current quarter hour is told of as far as it has come. Agents
/// read their own (`agent`).
#[utoipa::path(
    get, path = "/v1/reports", tag = "reports", params(ReportParams),
    responses((status = 200, description = "JSON, or CSV with the same names as headings",
        content((Report = "application/json"), (String = "text/csv"))))
)]
pub async fn report(
    State(state): State<AppState>,
    Caller(identity): Caller,
    headers: HeaderMap,
    QueryParams(wanted): QueryParams<ReportParams>,
) -> Result<Response, Problem> {
    may_read(&identity, &wanted)?;
    build_report(&state, identity.tenant, &wanted, &headers).await
}

/// KPIs now: the current quarter hour and the last four, who waits and for how long, and how evenly work is spread.
#[utoipa::path(get, path = "/v1/reports/live", tag = "reports", responses((status = 200, body = LiveBody)))]
pub async fn live(State(state): State<AppState>, Supervisor(identity): Supervisor) -> Reply<LiveBody> {
    live_report(&state, identity.tenant).await
}

/// What a wallboard shows: queues, agents, offers and the longest waits, at most a second old. Cheap to ask for every second.
#[utoipa::path(
    get, path = "/v1/reports/wallboard", tag = "reports",
    responses((status = 200, body = Wallboard))
)]
pub async fn own_wallboard(
    State(state): State<AppState>,
    Supervisor(identity): Supervisor,
) -> Result<Response, Problem> {
    wallboard::wallboard_response(&state, identity.tenant).await
}

/// A day again, minute by minute: how many waited, were served, and were available; and its longest waits.
#[utoipa::path(
    get, path = "/v1/reports/intraday", tag = "reports", params(IntradayParams),
    responses((status = 200, body = IntradayReport))
)]
pub async fn own_intraday(
    State(state): State<AppState>,
    Supervisor(identity): Supervisor,
    QueryParams(wanted): QueryParams<IntradayParams>,
) -> Reply<IntradayReport> {
    intraday::build_report(&state, identity.tenant, wanted).await
}

/// What customers said of the conversations of a period, and bought after them: satisfaction, NPS, their words, conversion.
#[utoipa::path(
    get, path = "/v1/reports/feedback", tag = "reports", params(FeedbackReportParams),
    responses((status = 200, body = FeedbackReport))
)]
pub async fn own_feedback(
    State(state): State<AppState>,
    Supervisor(identity): Supervisor,
    QueryParams(wanted): QueryParams<FeedbackReportParams>,
) -> Reply<FeedbackReport> {
    feedback::build_report(&state, identity.tenant, wanted).await
}

/// Runs a period again under other policies, with the same customers and shifts. Changes nothing.
#[utoipa::path(
    post, path = "/v1/reports/replay", tag = "reports", request_body = ReplayRequest,
    responses((status = 200, body = ReplayResponse))
)]
pub async fn own_replay(
    State(state): State<AppState>,
    Supervisor(identity): Supervisor,
    JsonBody(wanted): JsonBody<ReplayRequest, POLICY_MAX_BYTES>,
) -> Reply<ReplayResponse> {
    replay::run_replay(&state, identity.tenant, wanted).await
}

/// The policy in force, for supervisors who want to try another.
#[utoipa::path(get, path = "/v1/policy", tag = "policy", responses((status = 200, body = PolicyView)))]
pub async fn own_policy(State(state): State<AppState>, Supervisor(identity): Supervisor) -> Reply<PolicyView> {
    current_policy(&state, identity.tenant).await
}

/// Its last versions, newest first.
#[utoipa::path(get, path = "/v1/policy/versions", tag = "policy", responses((status = 200, body = PolicyVersionList)))]
pub async fn own_versions(State(state): State<AppState>, Supervisor(identity): Supervisor) -> Reply<PolicyVersionList> {
    last_versions(&state, identity.tenant).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn csv_has_one_heading_and_the_same_columns_in_every_line() {
        let mut row = ReportRow {
            name: Some("support, \"first\" line".to_owned()),
            service_level: Some(0.7778),
            ..ReportRow::default()
        };
        row.arrived = 100;
        let text = to_csv(&[row.clone(), row]).expect("to memory");
        let mut reader = csv::Reader::from_reader(text.as_slice());
        let back: Vec<ReportRow> = reader.deserialize().map(|row| row.expect("a row")).collect();
        assert_eq!(back.len(), 2);
        assert_eq!(back[0].name.as_deref(), Some("support, \"first\" line"));
        assert_eq!((back[1].arrived, back[1].service_level), (100, Some(0.7778)));
        let nothing = String::from_utf8(to_csv(&[]).expect("to memory")).expect("text");
        assert_eq!(nothing.lines().count(), 1);
        assert!(nothing.starts_with("interval_ms,queue,agent,name,channel,service_level,"));
    }

    #[test]
    fn no_cell_is_a_formula_and_numbers_stay_numbers() {
        for formula in [
            "=1+1",
            "+cmd|' /C calc'!A0",
            "-2+3",
            "@SUM(A1)",
            "\t=1",
            "\r=1",
            "\n=1",
            "＝1+1",
            "-inf",
        ] {
            assert_eq!(escape_formula(formula), format!("'{formula}"));
        }
        for harmless in ["", "support", "a=b", "-3", "-0.25", "+81", "1e-7", "'quoted'"] {
            assert_eq!(escape_formula(harmless), harmless);
        }
        let row = ReportRow {
            name: Some("=HYPERLINK(\"http://evil.example\",\"a\"),=1".to_owned()),
            channel: Some("@chat".to_owned()),
            ..ReportRow::default()
        };
        let text = to_csv(&[row]).expect("to memory");
        let mut reader = csv::Reader::from_reader(text.as_slice());
        let back: ReportRow = reader.deserialize().next().expect("a line").expect("a row");
        assert_eq!(
            back.name.as_deref(),
            Some("'=HYPERLINK(\"http://evil.example\",\"a\"),=1")
        );
        assert_eq!(back.channel.as_deref(), Some("'@chat"));
    }

    #[test]
    fn lines_are_told_apart_by_known_words_only() {
        let both = grouping("queue, interval").expect("known words");
        assert!(both.queue && both.quarter && !both.agent);
        assert!(grouping("queue,day").is_err());
    }
}
