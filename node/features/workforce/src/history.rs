//! Past traffic per queue and channel: what kaiwa recorded, combined with what planners imported.

pub(crate) mod imported;
mod recorded;

use std::collections::BTreeMap;
use std::ops::Range;

use jiff::tz::TimeZone;
use planning::LocalDate;
use planning::forecast::{VolumeHistory, VolumeObservation};
use routing::ids::{Channel, Millis, QueueId};
use routing::report::quarter_hour_of;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use self::imported::Coverage;
use crate::compute::REQUEST_SLOTS;
use crate::period::date_at;
use crate::workspace::Workspace;

/// The history to use. With `all`, an import replaces what kaiwa recorded in the same period, queue and channel.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum HistorySource {
    #[default]
    All,
    Recorded,
    Imported,
}

/// The daily traffic of one queue on one channel.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct DailyVolumeSeries {
    /// The queue's name.
    queue: String,
    /// The channel.
    channel: Channel,
    /// The days with traffic, in order.
    days: Vec<DailyVolume>,
}

/// The traffic of one day.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct DailyVolume {
    /// The date.
    date: LocalDate,
    /// The number of contacts that arrived.
    contacts: u64,
    /// The average handle time in seconds, if it is known.
    handle_seconds: Option<f64>,
}

/// The history of one queue on one channel.
pub(crate) struct Series {
    pub queue: QueueId,
    pub history: VolumeHistory,
}

/// Returns the history of each existing queue and channel that has any in `range`, up to the last complete interval.
pub(crate) async fn load(
    workspace: &Workspace,
    range: Range<Millis>,
    source: HistorySource,
) -> Result<Vec<Series>, Problem> {
    let range = range.start..range.end.min(quarter_hour_of(now_ms()));
    let mut recorded = match source {
        HistorySource::Imported => BTreeMap::new(),
        _ => recorded::load(workspace, range.clone()).await?,
    };
    let mut imports = match source {
        HistorySource::Recorded => BTreeMap::new(),
        _ => imported::load(workspace, &range).await?,
    };
    for key in imports.keys() {
        recorded.entry(key.clone()).or_default();
    }
    let (tenant, workspace) = (workspace.tenant, workspace.clone());
    let cutoff_ms = engine::service::report_cutoff::get(&workspace.state, tenant).await?;
    let combine = move |(key, observations): ((QueueId, Channel), _)| {
        let history = VolumeHistory {
            queue: workspace.queue_name(key.0)?.clone(),
            channel: key.1.clone(),
            interval_minutes: 15,
            until_ms: range.end,
            observations,
        };
        let mut series = Series { queue: key.0, history };
        if let Some((coverage, observations)) = imports.remove(&key) {
            // Expired days between an import and the recorded history would read as days without contacts.
            let ends_early = coverage.periods.last().is_some_and(|last| last.end < cutoff_ms);
            if !ends_early || series.history.observations.is_empty() {
                series.overlay(&coverage, observations);
            }
        }
        Some(series)
    };
    REQUEST_SLOTS
        .run(tenant, move || recorded.into_iter().filter_map(combine).collect())
        .await
}

impl Series {
    /// Lays an import over the recorded history, which takes on the import's intervals.
    fn overlay(&mut self, coverage: &Coverage, imported: Vec<VolumeObservation>) {
        let history = &mut self.history;
        history
            .observations
            .retain(|recorded| !coverage.contains(recorded.start_ms));
        // Until kaiwa takes over the traffic, the volume after an import is unknown, not zero.
        let imported_until_ms = coverage.periods.last().map_or(0, |last| last.end);
        if history
            .observations
            .iter()
            .all(|recorded| recorded.start_ms < imported_until_ms)
        {
            history.until_ms = history.until_ms.min(imported_until_ms);
        }
        history.interval_minutes = coverage.interval_minutes;
        history.observations.extend(imported);
        for observation in &mut history.observations {
            observation.start_ms = coverage.interval_start(observation.start_ms);
        }
    }

    pub(crate) fn by_day(self, zone: &TimeZone) -> DailyVolumeSeries {
        let mut sums = BTreeMap::<LocalDate, (u64, f64, f64)>::new();
        for observation in &self.history.observations {
            let (contacts, handled, seconds) = sums.entry(date_at(observation.start_ms, zone)).or_default();
            *contacts += u64::from(observation.contacts);
            *handled += f64::from(observation.handled);
            *seconds += observation.total_handle_seconds;
        }
        let days = sums
            .into_iter()
            .map(|(date, (contacts, handled, seconds))| DailyVolume {
                date,
                contacts,
                handle_seconds: (handled > 0.0).then(|| (seconds / handled).round()),
            });
        DailyVolumeSeries {
            queue: self.history.queue,
            channel: self.history.channel,
            days: days.collect(),
        }
    }
}
