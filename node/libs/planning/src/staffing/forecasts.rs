//! Converts forecasts into the inputs of a staffing calculation.

use routing::ids::Millis;

use super::input::{Demand, DemandSeries, VolumeUncertainty};
use super::output::StaffingError;
use crate::forecast::{ForecastUncertainty, SeriesForecast};

impl Demand {
    /// Returns the expected demand of the intervals that start from `from_ms` until before `until_ms`.
    ///
    /// # Errors
    ///
    /// Fails if the forecasts have no such intervals or different ones, or if one expects contacts but has no handle
    /// time.
    pub fn from_forecasts(
        forecasts: &[SeriesForecast],
        from_ms: Millis,
        until_ms: Millis,
    ) -> Result<Self, StaffingError> {
        let mut demand = Self::default();
        for forecast in forecasts {
            let (queue, channel) = (forecast.queue.clone(), forecast.channel.0.clone());
            let invalid = |problem| {
                StaffingError::Invalid(format!(
                    "the forecast of queue `{queue}`, channel `{channel}` {problem}"
                ))
            };
            let intervals = || {
                forecast
                    .intervals
                    .iter()
                    .filter(|interval| (from_ms..until_ms).contains(&interval.start_ms))
            };
            let first = intervals().next().ok_or_else(|| invalid("does not cover the period"))?;
            let grid = (first.start_ms, forecast.interval_minutes.into());
            if !demand.series.is_empty() && grid != (demand.start_ms, demand.interval_minutes) {
                return Err(invalid("has different intervals than the others"));
            }
            (demand.start_ms, demand.interval_minutes) = grid;
            let known_s = forecast.intervals.iter().find_map(|interval| interval.handle_seconds);
            if known_s.is_none() && intervals().any(|interval| interval.contacts.expected > 0.0) {
                return Err(invalid(
                    "has no handle time; import handle times, or set one in an override",
                ));
            }
            demand.series.push(DemandSeries {
                queue,
                channel,
                volume: intervals().map(|interval| interval.contacts.expected).collect(),
                handle_time_s: intervals()
                    .map(|interval| interval.handle_seconds.or(known_s).unwrap_or(0.0))
                    .collect(),
            });
        }
        demand.validate()?;
        Ok(demand)
    }
}

impl VolumeUncertainty {
    /// Returns the errors that the forecasts made on normal days of their backtests, weighted by volume.
    pub fn from_forecasts(forecasts: &[SeriesForecast]) -> Self {
        let volume = |forecast: &SeriesForecast| forecast.days.iter().map(|day| day.contacts.expected).sum::<f64>();
        let total = forecasts.iter().map(volume).sum::<f64>().max(1e-9);
        let mean = |error: fn(&ForecastUncertainty) -> f64| {
            let parts = forecasts
                .iter()
                .map(|forecast| volume(forecast) * error(&forecast.uncertainty));
            (parts.sum::<f64>() / total).min(2.0)
        };
        Self::Forecast {
            daily_error: mean(|errors| errors.day_cv),
            interval_error: mean(|errors| errors.interval_cv),
        }
    }
}
