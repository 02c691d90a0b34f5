//! Statuses that agents had in another system, such as the previous help desk.

use std::collections::BTreeMap;
use std::ops::Range;

use axum::Json;
use engine::http::input::JsonBody;
use engine::service::receipt::Empty;
use engine::service::records::{Batch, Collection, KeyRange};
use engine::{AppState, Reply};
use futures::future::BoxFuture;
use jiff::tz::TimeZone;
use planning::LocalDate;
use routing::ids::{AgentId, Millis, TenantId};
use routing::view::Presence;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::DAYS_MAX;
use crate::period::{Period, date_at, midnight_ms};
use crate::planner::Planner;

/// The periods of each day in UTC, by date and ordered by their start.
pub(crate) const STATUSES: Collection<Vec<StatusPeriod>> = Collection::new("workforce.imported_statuses");
/// The log version from which statuses can be imported. An earlier node would neither read nor expire them.
const SINCE: u16 = 2;
const REQUEST_MAX_BYTES: usize = 2 << 20;

/// What an agent did in an imported period.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ImportedStatus {
    /// The agent took conversations.
    Available,
    /// The agent was signed in, but took none.
    Away,
}

/// A period in which an agent had one status.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StatusPeriod {
    /// The agent.
    agent: AgentId,
    /// The status.
    status: ImportedStatus,
    /// The start, in Unix milliseconds.
    start_ms: u64,
    /// The exclusive end, in Unix milliseconds. It must not be in the future.
    end_ms: u64,
}

/// The statuses of up to 93 days.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StatusImportRequest {
    /// The first day, in UTC.
    from: LocalDate,
    /// The last day, in UTC.
    to: LocalDate,
    /// The periods, all within those days. Where two of one agent overlap, the one that starts later applies.
    periods: Vec<StatusPeriod>,
}

/// Imports the statuses that agents had in another system.
///
/// The request replaces all earlier imports from `from` to `to`, so it can be repeated, and one without periods deletes
/// them. It can have up to 2 MiB. Within a period, the imported status replaces the recorded one. Imports affect only the
/// adherence report.
///
/// # Errors
/// Returns `bad_parameter` unless the request has 1 to 93 days, `invalid_value` if a period is empty, outside those days
/// or in the future or has an unknown agent, and `feature_not_enabled` before log version 2. Nothing is imported then.
#[utoipa::path(
    post, path = "/v1/workforce/adherence/import", tag = "workforce", request_body = StatusImportRequest,
    responses((status = 200, body = Empty)),
    extensions(("x-permission" = json!("workforce:manage")), ("x-audit" = json!("always: import_statuses")))
)]
pub(super) async fn import_statuses(
    planner: Planner,
    JsonBody(request): JsonBody<StatusImportRequest, REQUEST_MAX_BYTES>,
) -> Reply<Empty> {
    (planner.state.backend.require_version(planner.identity.tenant, SINCE)).await?;
    let StatusImportRequest { from, to, mut periods } = request;
    let days = Period::between(from, to, DAYS_MAX, TimeZone::UTC)?;
    let (range, agents) = (days.millis(), planner.workspace().await?.agents);
    let until_ms = range.end.min(now_ms());
    for (index, period) in periods.iter().enumerate() {
        let reason = if !agents.contains_key(&period.agent) {
            "the agent was not found"
        } else if period.end_ms <= period.start_ms {
            "a period must end after it starts"
        } else if period.start_ms < range.start || period.end_ms > until_ms {
            "a period must be within the days from `from` to `to`, and in the past"
        } else {
            continue;
        };
        return Err(Problem::invalid("invalid_value", format!("/periods/{index}"), reason));
    }
    periods.sort_by_key(|period| period.start_ms);
    let mut batch = Batch::default();
    for date in (0..i32::from(days.days)).map(|day| from.plus_days(day)) {
        let [start_ms, end_ms] = [date, date.plus_days(1)].map(|date| midnight_ms(date, &days.zone));
        let parts = periods.iter().map(|period| StatusPeriod {
            start_ms: period.start_ms.max(start_ms),
            end_ms: period.end_ms.min(end_ms),
            ..*period
        });
        let parts: Vec<StatusPeriod> = parts.filter(|part| part.start_ms < part.end_ms).collect();
        match parts.is_empty() {
            true => batch.delete(STATUSES, &date.to_string()),
            false => batch.put(STATUSES, &date.to_string(), &parts),
        };
        tokio::task::consume_budget().await;
    }
    let target = format!("{from} to {to} ({} periods)", periods.len());
    planner.commit(batch, "import_statuses", &target).await?;
    Ok(Json(Empty {}))
}

/// Lays the imported statuses of a day over each agent's recorded changes, which are oldest first.
pub(super) async fn overlay(
    state: &AppState,
    tenant: TenantId,
    day: &Range<Millis>,
    histories: &mut BTreeMap<AgentId, Vec<(Millis, Presence)>>,
) -> Result<(), Problem> {
    let store = state.records(tenant);
    let [first, last] = [day.start, day.end - 1].map(|at_ms| date_at(at_ms, &TimeZone::UTC));
    for offset in 0..=last.days_since(first) {
        let Some(record) = store.get(STATUSES, &first.plus_days(offset).to_string()).await? else {
            continue;
        };
        for period in record.value {
            let history = histories.entry(period.agent).or_default();
            let from = history.partition_point(|(at_ms, _)| *at_ms < period.start_ms);
            let until = history.partition_point(|(at_ms, _)| *at_ms <= period.end_ms);
            let during = match period.status {
                ImportedStatus::Available => Presence::Available,
                ImportedStatus::Away => Presence::Away(String::new()),
            };
            let after = history[..until].last().map(|(_, presence)| presence.clone());
            let after = after.unwrap_or(Presence::Offline);
            history.splice(from..until, [(period.start_ms, during), (period.end_ms, after)]);
        }
    }
    Ok(())
}

/// Deletes the days that have ended by `cutoff_ms`.
pub(crate) fn expire(state: &AppState, tenant: TenantId, cutoff_ms: Millis) -> BoxFuture<'_, Result<(), Problem>> {
    Box::pin(async move {
        let store = state.records(tenant);
        let expired = KeyRange::between("", date_at(cutoff_ms, &TimeZone::UTC).to_string());
        for (key, _) in store.keys(STATUSES, expired).await? {
            store.delete(STATUSES, &key).await?;
        }
        Ok(())
    })
}
