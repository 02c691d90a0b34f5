//! The inputs of a forecast: the history and the planner's options.

use routing::ids::{Channel, Millis};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{Canceled, LocalDate};

/// The longest horizon: 18 weeks.
pub const HORIZON_DAYS_MAX: u16 = 126;
/// The fewest usable days of history from which a forecast is made.
pub const HISTORY_DAYS_MIN: u16 = 14;
/// The most days of history that a forecast reads: 70 weeks, which include the same days of the previous year.
pub const HISTORY_DAYS_MAX: u16 = 490;
/// The most adjustments of one forecast.
pub const ADJUSTMENTS_MAX: usize = 1_000;
/// The most contacts in one interval, or in the override of one day.
pub(super) const CONTACTS_MAX: f64 = 10_000_000.0;
pub(super) const HANDLE_SECONDS_MAX: f64 = 86_400.0;

/// The reason why a forecast could not be made.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ForecastError {
    /// An option, the calendar or the history is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The history is too short.
    #[error(
        "queue {queue:?} has {days} usable days of history on channel {channel:?}, but a forecast needs \
         {HISTORY_DAYS_MIN} that include every day of the week; import more history or exclude fewer days"
    )]
    TooLittleHistory {
        /// The queue's name.
        queue: String,
        /// The channel's name.
        channel: String,
        /// The number of complete days that are not excluded.
        days: usize,
    },
    /// The computation was canceled.
    #[error(transparent)]
    Canceled(#[from] Canceled),
}

/// The past traffic of one queue on one channel.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct VolumeHistory {
    /// The queue's name.
    pub queue: String,
    /// The channel.
    pub channel: Channel,
    /// The length of each observation in minutes: 15, 30 or 60.
    pub interval_minutes: u16,
    /// The end of the recorded period (exclusive), in Unix milliseconds.
    #[schema(value_type = u64)]
    pub until_ms: Millis,
    /// The intervals, in any order. An interval without contacts may be omitted. Those with equal starts are added up.
    pub observations: Vec<VolumeObservation>,
}

/// The traffic of one past interval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct VolumeObservation {
    /// The start of the interval, in Unix milliseconds.
    #[schema(value_type = u64)]
    pub start_ms: Millis,
    /// The number of contacts that arrived, including those that were abandoned.
    pub contacts: u32,
    /// The number of contacts whose handle time is known.
    pub handled: u32,
    /// The sum of those handle times, including wrap-up, in seconds.
    pub total_handle_seconds: f64,
}

/// The period of a forecast and the planner's choices.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ForecastOptions {
    /// The first day. History from this day onward is ignored.
    pub start: LocalDate,
    /// The number of days.
    #[schema(minimum = 1, maximum = 126)]
    pub days: u16,
    /// The length of an interval in minutes: 15 or 30.
    #[schema(minimum = 15, maximum = 30, multiple_of = 15)]
    pub interval_minutes: u16,
    /// The IANA time zone in which days begin and end. Empty means UTC.
    #[serde(default)]
    pub time_zone: String,
    /// The method for daily totals. By default, or if the history is too short for it, a backtest chooses one.
    #[serde(default)]
    pub method: Option<ForecastMethod>,
    /// Excluded days, holidays, campaigns and overrides.
    #[serde(default)]
    #[schema(max_items = 1000)]
    pub adjustments: Vec<ForecastAdjustment>,
}

/// A method that forecasts daily totals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ForecastMethod {
    /// The median of the same weekday in the last eight weeks.
    SeasonalMedian,
    /// Exponential smoothing of the level, times weekday factors.
    ExponentialSmoothing,
    /// A damped linear trend, times weekday factors.
    DampedTrend,
    /// A level times factors for the weekday and the day of the month, as billing cycles and paydays cause.
    MonthlyCycle,
    /// A level that follows the same weeks of the previous year. It needs 56 weeks of history.
    YearOverYear,
    /// The mean of the other methods, weighted by their backtest errors.
    Combination,
}

/// A planner's knowledge about a range of past or future days.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ForecastAdjustment {
    /// The effect on the days.
    pub kind: ForecastAdjustmentKind,
    /// A label. Holidays or campaigns with the same name are expected to have the same effect.
    #[serde(default)]
    #[schema(max_length = 200)]
    pub name: String,
    /// The first day.
    pub from: LocalDate,
    /// The last day (inclusive).
    pub to: LocalDate,
    /// The name of the affected queue. By default, all queues are affected.
    #[serde(default)]
    pub queue: Option<String>,
    /// The affected channel. By default, all channels are affected.
    #[serde(default)]
    pub channel: Option<Channel>,
    /// The change in volume: 20 means 20% more. For a holiday or campaign, the default is learned from earlier ones.
    #[serde(default)]
    #[schema(minimum = -100, maximum = 10000)]
    pub volume_percent: Option<f64>,
    /// For an override, the number of contacts on each day, in each affected queue and channel.
    #[serde(default)]
    #[schema(minimum = 0, maximum = 10000000)]
    pub contacts: Option<f64>,
    /// The average handle time on these days, in seconds.
    #[serde(default)]
    #[schema(minimum = 1, maximum = 86400)]
    pub handle_seconds: Option<f64>,
}

/// The effect of a forecast adjustment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ForecastAdjustmentKind {
    /// Leaves past days out of the history.
    Exclude,
    /// Marks holidays, in addition to the exceptions of the business hours calendar.
    Holiday,
    /// Marks the days of a campaign.
    Campaign,
    /// Replaces the volume or handle time of future days.
    Override,
}

impl ForecastOptions {
    /// Checks the ranges of all options.
    ///
    /// # Errors
    ///
    /// Returns [`ForecastError::Invalid`] with the first invalid option.
    pub fn validate(&self) -> Result<(), ForecastError> {
        let problem = if !(1..=HORIZON_DAYS_MAX).contains(&self.days) {
            format!("`days` is {}; use 1 to {HORIZON_DAYS_MAX}", self.days)
        } else if ![15, 30].contains(&self.interval_minutes) {
            format!("`interval_minutes` is {}; use 15 or 30", self.interval_minutes)
        } else if self.adjustments.len() > ADJUSTMENTS_MAX {
            format!("a forecast can have at most {ADJUSTMENTS_MAX} adjustments")
        } else if let Err(error) = policy::calendars::zone(&self.time_zone) {
            error.to_string()
        } else {
            return self.adjustments.iter().try_for_each(ForecastAdjustment::validate);
        };
        Err(ForecastError::Invalid(problem))
    }
}

impl ForecastAdjustment {
    /// Creates an unnamed adjustment of one day for all queues and channels.
    pub fn new(kind: ForecastAdjustmentKind, date: LocalDate) -> Self {
        Self {
            kind,
            name: String::new(),
            from: date,
            to: date,
            queue: None,
            channel: None,
            volume_percent: None,
            contacts: None,
            handle_seconds: None,
        }
    }

    /// Returns whether the adjustment affects the given queue and channel.
    pub fn applies_to(&self, queue: &str, channel: &Channel) -> bool {
        self.queue.as_ref().is_none_or(|own| own == queue) && self.channel.as_ref().is_none_or(|own| own == channel)
    }

    /// Checks that the values are in range and fit the kind.
    ///
    /// # Errors
    ///
    /// Returns [`ForecastError::Invalid`] with the first problem.
    pub fn validate(&self) -> Result<(), ForecastError> {
        use ForecastAdjustmentKind::{Exclude, Override};
        let outside = |value: Option<f64>, min, max| value.is_some_and(|value| !(min..=max).contains(&value));
        let has_value = self.volume_percent.or(self.contacts).or(self.handle_seconds).is_some();
        let problem = if self.to < self.from {
            "ends before it starts"
        } else if self.name.chars().count() > 200 {
            "has a name of more than 200 characters"
        } else if outside(self.volume_percent, -100.0, 10_000.0) {
            "needs a `volume_percent` from -100 to 10000"
        } else if outside(self.contacts, 0.0, CONTACTS_MAX) {
            "needs `contacts` from 0 to 10000000"
        } else if outside(self.handle_seconds, 1.0, HANDLE_SECONDS_MAX) {
            "needs `handle_seconds` from 1 to 86400"
        } else if self.contacts.is_some() && (self.kind != Override || self.volume_percent.is_some()) {
            "can have `contacts` only if it is an override without `volume_percent`"
        } else if self.kind == Override && !has_value {
            "needs `contacts`, `volume_percent` or `handle_seconds`"
        } else if self.kind == Exclude && has_value {
            "is an exclusion and cannot have a volume or handle time"
        } else {
            return Ok(());
        };
        Err(ForecastError::Invalid(format!(
            "the adjustment from {} {problem}",
            self.from
        )))
    }
}
