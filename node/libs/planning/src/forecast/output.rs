//! The result of a forecast.

use routing::ids::{Channel, Millis};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::input::ForecastMethod;
use crate::LocalDate;

/// The forecast for one queue on one channel.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SeriesForecast {
    /// The queue's name.
    pub queue: String,
    /// The channel.
    pub channel: Channel,
    /// The length of each interval in minutes.
    pub interval_minutes: u16,
    /// The method that produced the daily totals.
    pub method: ForecastMethod,
    /// The backtest error of each method that the history allows, best first.
    pub backtest: Vec<BacktestScore>,
    /// Past days that were far from normal, in date order. They are suggestions for exclusion.
    pub outliers: Vec<ForecastOutlier>,
    /// The size of the errors in the backtest, from which the prediction intervals are derived.
    pub uncertainty: ForecastUncertainty,
    /// The days in order.
    pub days: Vec<ForecastDay>,
    /// All intervals in order, without gaps. A daylight saving transition gives its day more or fewer of them.
    pub intervals: Vec<ForecastInterval>,
}

/// The expected number of contacts, with its 80% and 95% prediction intervals. Bounds are inclusive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct VolumePrediction {
    /// The expected number of contacts.
    pub expected: f64,
    /// The lower bound of the 80% interval.
    pub lower_80: u32,
    /// The upper bound of the 80% interval.
    pub upper_80: u32,
    /// The lower bound of the 95% interval.
    pub lower_95: u32,
    /// The upper bound of the 95% interval.
    pub upper_95: u32,
}

/// The 80% and 95% prediction intervals of an average handle time, in whole seconds. Bounds are inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HandleTimeBounds {
    /// The lower bound of the 80% interval.
    pub lower_80: u32,
    /// The upper bound of the 80% interval.
    pub upper_80: u32,
    /// The lower bound of the 95% interval.
    pub lower_95: u32,
    /// The upper bound of the 95% interval.
    pub upper_95: u32,
}

/// The forecast for one interval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ForecastInterval {
    /// The start of the interval, in Unix milliseconds.
    #[schema(value_type = u64)]
    pub start_ms: Millis,
    /// The number of contacts that arrive.
    pub contacts: VolumePrediction,
    /// The average handle time in seconds, or null if the history has no handle times.
    pub handle_seconds: Option<f64>,
    /// The prediction intervals of `handle_seconds`, or null if no contacts are expected or the history has no handle times.
    pub handle_bounds: Option<HandleTimeBounds>,
}

/// The forecast for one local day.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ForecastDay {
    /// The date.
    pub date: LocalDate,
    /// The start of the day, in Unix milliseconds.
    #[schema(value_type = u64)]
    pub start_ms: Millis,
    /// The end of the day (exclusive), in Unix milliseconds.
    #[schema(value_type = u64)]
    pub end_ms: Millis,
    /// The number of contacts that arrive.
    pub contacts: VolumePrediction,
    /// The average handle time in seconds, or null if it is unknown or no contacts are expected.
    pub handle_seconds: Option<f64>,
    /// The names of the day's holidays and campaigns.
    pub events: Vec<String>,
    /// Whether a planner's override applies to the day.
    pub overridden: bool,
}

/// The error that a method would have made on the recent history.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct BacktestScore {
    /// The method.
    pub method: ForecastMethod,
    /// The weighted absolute percentage error of daily totals, without outliers. 0.1 means 10%.
    pub wape: f64,
}

/// A past day with an outage or a volume far from normal. It widens the prediction intervals until it is excluded.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ForecastOutlier {
    /// The date.
    pub date: LocalDate,
    /// The number of contacts that arrived.
    pub actual: f64,
    /// The normal number of contacts for that day.
    pub expected: f64,
}

/// The uncertainty of a forecast, beyond the randomness of Poisson arrivals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ForecastUncertainty {
    /// The coefficient of variation of a normal day's arrival rate around its forecast, in the first week.
    pub day_cv: f64,
    /// The coefficient of variation of an interval's arrival rate, given the day's rate.
    pub interval_cv: f64,
    /// The probability that a day is an outlier.
    pub outlier_probability: f64,
    /// The coefficient of variation of an outlier's arrival rate.
    pub outlier_cv: f64,
    /// The probability that an interval has no contacts because of an outage or an unannounced closure.
    pub outage_probability: f64,
    /// The variance of an interval's count at a known rate, relative to Poisson arrivals. Redials raise it above 1.
    pub dispersion: f64,
}

/// The accuracy of a forecast over the intervals that have passed. Ratios are null while their denominator is zero.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ForecastAccuracy {
    /// The number of intervals that were compared.
    pub intervals: u32,
    /// The number of contacts that were forecast.
    pub expected: f64,
    /// The number of contacts that arrived.
    pub actual: f64,
    /// The sum of the intervals' absolute errors, divided by the actual contacts. 0.1 means 10%.
    pub wape: Option<f64>,
    /// The same measure for daily totals.
    pub daily_wape: Option<f64>,
    /// The relative error of the total. It is positive if the forecast was too high.
    pub bias: Option<f64>,
    /// The share of intervals within their 80% prediction interval, among those that expected at least 3 contacts.
    pub coverage_80: Option<f64>,
    /// The same share for the 95% prediction interval.
    pub coverage_95: Option<f64>,
    /// The error of the average handle time per interval, weighted by the handled contacts.
    pub handle_time_wape: Option<f64>,
    /// The days that were compared, in order. The last may be incomplete.
    pub days: Vec<ForecastDayAccuracy>,
}

/// The forecast and actual volume of one day.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ForecastDayAccuracy {
    /// The date.
    pub date: LocalDate,
    /// The number of contacts that were forecast.
    pub expected: f64,
    /// The number of contacts that arrived.
    pub actual: f64,
    /// The sum of the intervals' absolute errors, in contacts.
    pub absolute_error: f64,
}

/// The forecast for the rest of a day, updated with the contacts that have arrived so far.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct IntradayForecast {
    /// The date.
    pub date: LocalDate,
    /// The number of contacts that were forecast for the day's completed intervals.
    pub expected_so_far: f64,
    /// The number of contacts that arrived in those intervals.
    pub actual_so_far: f64,
    /// The factor by which the remaining intervals were multiplied.
    pub factor: f64,
    /// The remaining intervals of the day, starting with the current one.
    pub intervals: Vec<ForecastInterval>,
}

/// Rounds to three decimal places, which keeps stored forecasts small.
pub(super) fn rounded(value: f64) -> f64 {
    // Adding zero turns the negative zero of an empty sum into zero.
    (value * 1000.0).round() / 1000.0 + 0.0
}
