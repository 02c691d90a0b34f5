//! The records of a forecast: one for its daily totals, and one for the intervals of each week.

use std::ops::Range;

use engine::service::records::{Batch, Collection};
use planning::forecast::{ForecastInterval, SeriesForecast};
use routing::ids::{Channel, Millis, QueueId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::catalog::PlanKind::Forecast;
use crate::catalog::PlanSummary;
use crate::workspace::Workspace;

const OVERVIEWS: Collection<Overview> = Forecast.contents();
/// The intervals of one week, for each series of the overview.
const WEEKS: Collection<Vec<Vec<ForecastInterval>>> = Forecast.contents();

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Overview {
    pub series: Vec<(QueueId, SeriesForecast)>,
    pub warnings: Vec<ForecastWarning>,
    pub adjustments_version: u64,
}

/// A part of the demand that a forecast leaves out.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct ForecastWarning {
    /// The kind of warning.
    pub kind: ForecastWarningKind,
    /// The queue's name.
    pub queue: String,
    /// The channel.
    pub channel: Channel,
    /// An explanation in English.
    pub detail: String,
}

/// The reason why a forecast leaves out a queue and channel (`too_little_history`) or the replies to a campaign.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ForecastWarningKind {
    TooLittleHistory,
    CampaignWithoutHistory,
}

/// A forecast's daily totals.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ForecastView {
    /// The description.
    pub summary: PlanSummary,
    /// The forecast of each queue and channel. Its `intervals` are empty here.
    pub series: Vec<SeriesForecast>,
    /// The demand that is left out.
    pub warnings: Vec<ForecastWarning>,
    /// The version of the adjustments that were applied.
    pub adjustments_version: u64,
}

/// Returns the key and the period of each week.
fn weeks(id: &str, series: Option<&SeriesForecast>) -> Vec<(String, Range<Millis>)> {
    let weeks = series.into_iter().flat_map(|series| series.days.chunks(7));
    weeks
        .map(|days| {
            (
                format!("{id}/{}", days[0].date),
                days[0].start_ms..days[days.len() - 1].end_ms,
            )
        })
        .collect()
}

impl Overview {
    pub(super) fn into_batch(mut self, id: &str) -> Batch {
        let mut batch = Batch::default();
        for (key, week) in weeks(id, self.series.first().map(|(_, series)| series))
            .into_iter()
            .rev()
        {
            let intervals = self.series.iter_mut().map(|(_, SeriesForecast { intervals, .. })| {
                intervals.split_off(intervals.partition_point(|interval| interval.start_ms < week.start))
            });
            batch.put(WEEKS, &key, &intervals.collect());
        }
        batch.put(OVERVIEWS, id, &self);
        batch
    }
}

impl ForecastView {
    pub(crate) async fn load(workspace: &Workspace, id: &str) -> Result<Self, Problem> {
        let summary = Forecast.summary(&workspace.store, id).await?;
        let overview = Forecast.read(&workspace.store, OVERVIEWS, id).await?.value;
        let series = overview.series.into_iter().map(|(queue, series)| SeriesForecast {
            queue: workspace.queue_name(queue).cloned().unwrap_or(series.queue),
            ..series
        });
        Ok(Self {
            summary,
            series: series.collect(),
            warnings: overview.warnings,
            adjustments_version: overview.adjustments_version,
        })
    }
}

/// Returns a forecast's series with the days and intervals that start in `range`.
pub(crate) async fn series_in(
    workspace: &Workspace,
    id: &str,
    range: &Range<Millis>,
) -> Result<Vec<SeriesForecast>, Problem> {
    let mut all = ForecastView::load(workspace, id).await?.series;
    for (key, week) in weeks(id, all.first()) {
        if week.start < range.end && week.end > range.start {
            let stored = Forecast.read(&workspace.store, WEEKS, &key).await?.value;
            for (series, intervals) in all.iter_mut().zip(stored) {
                series.intervals.extend(
                    intervals
                        .into_iter()
                        .filter(|interval| range.contains(&interval.start_ms)),
                );
            }
        }
    }
    for series in &mut all {
        series.days.retain(|day| range.contains(&day.start_ms));
    }
    Ok(all)
}
