//! Compares a forecast with what happened. Nothing is stored, so the result always reflects the latest traffic.

use std::ops::Range;

use jiff::tz::TimeZone;
use planning::forecast::{self, ForecastAccuracy, ForecastInterval, IntradayForecast, SeriesForecast, VolumeHistory};
use routing::ids::{Channel, Millis};
use routing::report::quarter_hour_of;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

use super::stored::series_in;
use crate::compute::REQUEST_SLOTS;
use crate::history::{self, HistorySource};
use crate::period::{Period, date_at};
use crate::workspace::Workspace;

/// The forecast and actual volume of one queue and channel.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct SeriesIntervals {
    /// The queue's name.
    pub queue: String,
    /// The channel.
    pub channel: Channel,
    /// The length of each interval.
    interval_minutes: u16,
    /// The forecast.
    intervals: Vec<ForecastInterval>,
    /// The contacts that arrived in each interval. The list ends with the last complete interval.
    actual: Vec<f64>,
}

/// The accuracy of the forecast for one queue and channel.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct SeriesAccuracy {
    /// The queue's name.
    queue: String,
    /// The channel.
    channel: Channel,
    /// The accuracy so far.
    accuracy: ForecastAccuracy,
}

/// Today's reforecast for one queue and channel.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct SeriesReforecast {
    /// The queue's name.
    pub queue: String,
    /// The channel.
    pub channel: Channel,
    /// The rest of the day.
    pub reforecast: IntradayForecast,
}

/// Calls `compare` with the part of each series in `range`, and with its actual traffic up to `now_ms`.
async fn with_actuals<T: Send + 'static>(
    workspace: &Workspace,
    id: &str,
    range: Range<Millis>,
    now_ms: Millis,
    compare: fn(SeriesForecast, &VolumeHistory) -> T,
) -> Result<Vec<T>, Problem> {
    let (forecasts, until_ms) = (
        series_in(workspace, id, &range).await?,
        range.end.min(quarter_hour_of(now_ms)),
    );
    let actuals = history::load(workspace, range.start..until_ms, HistorySource::All).await?;
    let of_series = move |series: SeriesForecast| {
        let (queue, channel) = (series.queue.clone(), series.channel.clone());
        match actuals
            .iter()
            .find(|actual| actual.history.queue == queue && actual.history.channel == channel)
        {
            Some(actual) => compare(series, &actual.history),
            None => compare(
                series,
                &VolumeHistory {
                    queue,
                    channel,
                    interval_minutes: 15,
                    until_ms,
                    observations: Vec::new(),
                },
            ),
        }
    };
    REQUEST_SLOTS
        .run(workspace.tenant, move || forecasts.into_iter().map(of_series).collect())
        .await
}

pub(crate) async fn intervals(
    workspace: &Workspace,
    id: &str,
    period: &Period,
    now_ms: Millis,
) -> Result<Vec<SeriesIntervals>, Problem> {
    with_actuals(workspace, id, period.millis(), now_ms, |series, actual| {
        SeriesIntervals {
            actual: forecast::actual_contacts(&series, actual),
            queue: series.queue,
            channel: series.channel,
            interval_minutes: series.interval_minutes,
            intervals: series.intervals,
        }
    })
    .await
}

pub(crate) async fn accuracy(
    workspace: &Workspace,
    id: &str,
    period: &Period,
    now_ms: Millis,
) -> Result<Vec<SeriesAccuracy>, Problem> {
    let Range { start, end } = period.millis();
    with_actuals(workspace, id, start..end.min(now_ms), now_ms, |series, actual| {
        SeriesAccuracy {
            accuracy: forecast::accuracy(&series, actual),
            queue: series.queue,
            channel: series.channel,
        }
    })
    .await
}

/// Returns the reforecasts for the day of `now_ms`. There are none if the forecast does not cover that day.
pub(crate) async fn intraday(
    workspace: &Workspace,
    id: &str,
    zone: TimeZone,
    now_ms: Millis,
) -> Result<Vec<SeriesReforecast>, Problem> {
    let today = Period {
        start: date_at(now_ms, &zone),
        days: 1,
        zone,
    };
    let all = with_actuals(workspace, id, today.millis(), now_ms, |series, actual| {
        Some(SeriesReforecast {
            reforecast: forecast::reforecast(&series, actual)?,
            queue: series.queue,
            channel: series.channel,
        })
    });
    Ok(all.await?.into_iter().flatten().collect())
}
