//! The shifts that agents see.

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use engine::AppState;
use engine::service::records::{Collection, KeyRange};
use jiff::tz::TimeZone;
use planning::LocalDate;
use planning::schedule::Shift;
use routing::ids::{AgentId, Millis, TenantId};
use runtime::cache::TtlCache;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};

use crate::period::date_at;

/// The published weeks, by their first day. They do not overlap.
pub(crate) const PUBLISHED: Collection<PublishedWeek> = Collection::new("workforce.published");

/// The page of the web application on which agents see their shifts and requests.
pub(crate) const MY_SCHEDULE_PATH: &str = "/workforce/my-schedule";

/// A copy of a schedule's shifts. It outlasts the schedule, so that adherence reports keep their basis.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct PublishedWeek {
    /// The ID of the schedule.
    pub schedule: String,
    pub shifts: Vec<Shift>,
}

/// Decoded weeks by tenant, key and version, so an entry is never stale. A week of 1,000 agents is over a megabyte.
#[derive(Clone)]
pub(crate) struct WeekCache(TtlCache<(TenantId, String, u64), Arc<PublishedWeek>>);

impl Default for WeekCache {
    fn default() -> Self {
        Self(TtlCache::new(Duration::from_secs(30)))
    }
}

pub(crate) type Weeks = Vec<(LocalDate, Arc<PublishedWeek>)>;

/// Returns the published weeks that start from `first` to `last`, inclusive.
pub(crate) async fn weeks(
    state: &AppState,
    tenant: TenantId,
    first: LocalDate,
    last: LocalDate,
) -> Result<Weeks, Problem> {
    let (store, mut weeks) = (state.records(tenant), Vec::new());
    let range = KeyRange::between(first.to_string(), last.plus_days(1).to_string());
    for (key, version) in store.keys(PUBLISHED, range).await? {
        let load = async {
            let stored = store.get(PUBLISHED, &key).await?;
            Ok::<_, Problem>(Arc::new(stored.map(|record| record.value).unwrap_or_default()))
        };
        let week = state
            .extension::<WeekCache>()
            .0
            .get_or_load((tenant, key.clone(), version), load)
            .await?;
        weeks.push((key.parse().map_err(|_| Problem::internal())?, week));
    }
    Ok(weeks)
}

/// Returns the published shifts that overlap a period, ordered by their start. Their agents may have been removed.
pub(crate) async fn shifts(
    state: &AppState,
    tenant: TenantId,
    from_ms: Millis,
    until_ms: Millis,
) -> Result<Vec<Shift>, Problem> {
    matching(state, tenant, from_ms, until_ms, |_| true).await
}

/// Like [`shifts`], for one agent.
pub(crate) async fn shifts_of(
    state: &AppState,
    tenant: TenantId,
    agent: AgentId,
    from_ms: Millis,
    until_ms: Millis,
) -> Result<Vec<Shift>, Problem> {
    let agent = agent.to_string();
    matching(state, tenant, from_ms, until_ms, |shift| shift.agent == agent).await
}

pub(crate) fn shift_changed() -> Problem {
    Problem::new(
        StatusCode::CONFLICT,
        "shift_changed",
        "the shift has changed, has started or is no longer published",
    )
}

async fn matching(
    state: &AppState,
    tenant: TenantId,
    from_ms: Millis,
    until_ms: Millis,
    is_wanted: impl Fn(&Shift) -> bool,
) -> Result<Vec<Shift>, Problem> {
    // A week's last shift can end on its eighth day, and a local date is within one day of the date in UTC.
    let (first, last) = (
        date_at(from_ms, &TimeZone::UTC).plus_days(-8),
        date_at(until_ms, &TimeZone::UTC).plus_days(1),
    );
    let weeks = weeks(state, tenant, first, last).await?;
    let all = weeks.iter().flat_map(|(_, week)| &week.shifts);
    let mut shifts = Vec::from_iter(
        all.filter(|shift| shift.start_ms < until_ms && shift.end_ms > from_ms && is_wanted(shift))
            .cloned(),
    );
    shifts.sort_by_key(|shift| shift.start_ms);
    Ok(shifts)
}
