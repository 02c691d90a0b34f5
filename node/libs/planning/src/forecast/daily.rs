//! The methods that forecast daily totals.
//!
//! All but the seasonal median multiply a level by weekday factors. Each level is a ratio of sums, so a day counts in
//! proportion to its usual volume, and a few contacts on a quiet day cannot move the week.

use super::averages::{decay, median, ratio, ratio_of_sums};
use super::history::{DayPosition, MONTH_BINS, PastDay};
use super::input::ForecastMethod;

/// The methods, in the order of [`DailyModel::predict`].
pub(super) const METHODS: [ForecastMethod; 5] = [
    ForecastMethod::SeasonalMedian,
    ForecastMethod::ExponentialSmoothing,
    ForecastMethod::DampedTrend,
    ForecastMethod::MonthlyCycle,
    ForecastMethod::YearOverYear,
];

/// One value for each of [`METHODS`].
pub(super) type PerMethod = [f64; METHODS.len()];

const WEEKDAY_HALF_LIFE_DAYS: f64 = 56.0;
const LEVEL_HALF_LIVES_DAYS: [f64; 4] = [2.0, 4.0, 8.0, 16.0];
const TREND_HALF_LIFE_DAYS: f64 = 28.0;
/// The part of the trend that remains after each day (Gardner and McKenzie, "Forecasting trends in time series", 1985).
const DAMPING: f64 = 0.99;
/// A year of whole weeks, which keeps weekdays aligned.
const YEAR_DAYS: i32 = 364;

/// A day's total, and its weekday's usual total.
#[derive(Clone, Copy)]
struct Sample {
    at: DayPosition,
    total: f64,
    usual: f64,
}

/// All methods, fitted to the same days.
pub(super) struct DailyModel {
    samples: Vec<Sample>,
    medians: [f64; 7],
    usual: [f64; 7],
    level: f64,
    /// The level on the last day according to the trend line, and its change per day.
    trend: (f64, f64),
    /// The level for each part of the month.
    monthly: [f64; MONTH_BINS],
    /// Each weekday's usual total without the monthly cycle.
    monthly_usual: [f64; 7],
    /// The level of the last four weeks, relative to the same weeks a year earlier.
    growth: Option<f64>,
    last: i32,
}

impl DailyModel {
    /// Fits the methods to `days`, which are in date order.
    pub(super) fn fit(days: &[PastDay]) -> Self {
        let last = days.last().map_or(0, |day| day.at.offset);
        let normal: Vec<&PastDay> = days.iter().filter(|day| day.is_normal()).collect();
        let samples_of = |usual: &[f64; 7]| -> Vec<Sample> {
            normal
                .iter()
                .map(|day| Sample {
                    at: day.at,
                    total: day.total,
                    usual: usual[day.at.weekday],
                })
                .collect()
        };
        let usual = weekday_totals(&normal, last, &[1.0; MONTH_BINS]);
        let samples = samples_of(&usual);
        // Monthly peaks distort the weekdays on which they happened to fall, so both cycles are fitted once more.
        let monthly_usual = weekday_totals(&normal, last, &monthly_factors(&samples));
        let monthly_samples = samples_of(&monthly_usual);
        let factors = monthly_factors(&monthly_samples);
        let monthly_level = smoothed_level(&monthly_samples, |at| factors[at.month_bin]);
        let four_weeks = |end: i32| level_between(&samples, end - 27, end);
        let has_year = days.first().is_some_and(|day| last - day.at.offset >= YEAR_DAYS + 27);
        let years = four_weeks(last).zip(four_weeks(last - YEAR_DAYS)).filter(|_| has_year);
        Self {
            medians: std::array::from_fn(|weekday| {
                let same = normal.iter().rev().filter(|day| day.at.weekday == weekday);
                median(same.take(8).map(|day| day.total))
            }),
            level: smoothed_level(&samples, |_| 1.0),
            trend: trend_line(&samples, last).unwrap_or_default(),
            monthly: factors.map(|factor| factor * monthly_level),
            growth: years.and_then(|(now, then)| ratio(now, then)),
            monthly_usual,
            samples,
            usual,
            last,
        }
    }

    /// Returns whether the history is long enough for `method`.
    pub(super) fn supports(&self, method: ForecastMethod) -> bool {
        method != ForecastMethod::YearOverYear || self.growth.is_some()
    }

    /// Returns the number of days from the end of the history to `at`.
    pub(super) fn lead_days(&self, at: DayPosition) -> i32 {
        at.offset - self.last
    }

    /// Returns each method's total for a later day. Without the previous year, that method uses the smoothed level.
    pub(super) fn predict(&self, at: DayPosition) -> PerMethod {
        let usual = self.usual[at.weekday];
        let damped_days = DAMPING * (1.0 - DAMPING.powi(self.lead_days(at))) / (1.0 - DAMPING);
        let year_ago = at.offset - YEAR_DAYS;
        let yearly = self
            .growth
            .and_then(|growth| Some(growth * level_between(&self.samples, year_ago - 3, year_ago + 3)?));
        [
            self.medians[at.weekday],
            usual * self.level,
            usual * (self.trend.0 + self.trend.1 * damped_days).max(0.0),
            self.monthly_usual[at.weekday] * self.monthly[at.month_bin],
            usual * yearly.unwrap_or(self.level),
        ]
    }
}

/// Fits total = week's level × weekday's total × monthly factor by iterative proportional fitting, which
/// allows for missing days.
fn weekday_totals(days: &[&PastDay], last: i32, monthly: &[f64; MONTH_BINS]) -> [f64; 7] {
    let mut usual = [1.0; 7];
    for round in 0..4 {
        let mut sums = [(0.0, 0.0); 7];
        for week in days.chunk_by(|a, b| (last - a.at.offset) / 7 == (last - b.at.offset) / 7) {
            let level = ratio_of_sums(
                week.iter()
                    .map(|day| (day.total, usual[day.at.weekday] * monthly[day.at.month_bin])),
            );
            let level = level.filter(|_| round > 0).unwrap_or(1.0);
            let weight = decay(last - week[0].at.offset, WEEKDAY_HALF_LIFE_DAYS);
            for day in week {
                sums[day.at.weekday].0 += weight * day.total;
                sums[day.at.weekday].1 += weight * level * monthly[day.at.month_bin];
            }
        }
        usual = sums.map(|(totals, levels)| ratio(totals, levels).unwrap_or(0.0));
    }
    usual
}

/// Returns the level of the days from `first` to `last`, both inclusive.
fn level_between(samples: &[Sample], first: i32, last: i32) -> Option<f64> {
    let from_first = &samples[samples.partition_point(|day| day.at.offset < first)..];
    ratio_of_sums(
        from_first
            .iter()
            .take_while(|day| day.at.offset <= last)
            .map(|day| (day.total, day.usual)),
    )
}

/// Returns the exponentially smoothed level after removing the seasonal `factor` of each day. The half-life is the one
/// that best predicted three days ahead. Fitting it to the next day would chase deviations that last only a day or two.
fn smoothed_level(samples: &[Sample], factor: impl Fn(DayPosition) -> f64) -> f64 {
    let fits = LEVEL_HALF_LIVES_DAYS.map(|half_life_days| {
        let (retained, errors_retained) = (decay(1, half_life_days), decay(1, WEEKDAY_HALF_LIFE_DAYS));
        let (mut totals, mut usuals, mut error) = (0.0, 0.0, 0.0);
        let mut levels = [1.0; 3];
        for day in samples {
            let usual = day.usual * factor(day.at);
            error = errors_retained * error + (day.total - levels[0] * usual).powi(2);
            totals = retained * totals + day.total;
            usuals = retained * usuals + usual;
            levels = [levels[1], levels[2], ratio(totals, usuals).unwrap_or(0.0)];
        }
        (error, levels[2])
    });
    // A shorter memory must be clearly better, as it is after a lasting change.
    let least = fits.iter().map(|(error, _)| *error).fold(f64::INFINITY, f64::min);
    fits.into_iter()
        .rfind(|(error, _)| *error <= 1.15 * least)
        .map_or(0.0, |(_, level)| level)
}

/// Fits a line to the level by discounted least squares. The slope is shrunk toward zero unless it explains much of the
/// variation, because extrapolated noise grows with the horizon.
fn trend_line(samples: &[Sample], last: i32) -> Option<(f64, f64)> {
    let point = |day: &Sample| {
        let weight = day.usual * decay(last - day.at.offset, TREND_HALF_LIFE_DAYS);
        Some((f64::from(day.at.offset - last), ratio(day.total, day.usual)?, weight))
    };
    let points: Vec<(f64, f64, f64)> = samples.iter().filter_map(point).collect();
    let mean =
        |of: &dyn Fn(f64, f64) -> f64| ratio_of_sums(points.iter().map(|&(x, y, weight)| (weight * of(x, y), weight)));
    let (mean_x, mean_y) = (mean(&|x, _| x)?, mean(&|_, y| y)?);
    let covariance = mean(&|x, y| (x - mean_x) * (y - mean_y))?;
    let slope = ratio(covariance, mean(&|x, _| (x - mean_x).powi(2))?).unwrap_or(0.0);
    let residual = mean(&|x, y| (y - mean_y - slope * (x - mean_x)).powi(2))?;
    // Neighboring days are correlated, so only weeks count as independent evidence.
    let weeks = (samples.len() as f64 / 7.0).min(12.0);
    let explained = slope * covariance;
    let slope = slope * ratio(explained, explained + 4.0 * residual / weeks).unwrap_or(0.0);
    Some((mean_y - slope * mean_x, slope))
}

/// Estimates a factor for each part of the month, by kernel regression on the ratio to a centered moving average.
fn monthly_factors(samples: &[Sample]) -> [f64; MONTH_BINS] {
    let mut sums = [(0.0, 0.0); MONTH_BINS];
    let mut deviations = Vec::new();
    for day in samples {
        if let Some(level) = level_between(samples, day.at.offset - 15, day.at.offset + 15) {
            sums[day.at.month_bin].0 += day.total;
            sums[day.at.month_bin].1 += day.usual * level;
            deviations.extend(ratio((day.total - day.usual * level).powi(2), day.usual * level));
        }
    }
    // The variance per expected contact. The median of a squared standard normal variable is 0.455.
    let dispersion = (median(deviations) / 0.455).max(1.0);
    // The prior is one ordinary day. The kernel narrows as months accumulate.
    let prior = ratio_of_sums(samples.iter().map(|day| (day.total, 1.0))).unwrap_or(0.0);
    let neighbor_weight = 60.0 / (60.0 + samples.len() as f64);
    std::array::from_fn(|bin| {
        let terms = (-3..=3_i32).map(|distance| {
            let (actual, expected) = sums[(bin as i32 + distance).rem_euclid(MONTH_BINS as i32) as usize];
            let weight = neighbor_weight.powi(distance.abs());
            (weight * actual, weight * expected)
        });
        let smoothed = ratio_of_sums(terms.chain([(prior, prior)])).unwrap_or(1.0);
        // A sharp peak keeps the part that exceeds three standard errors.
        let (actual, expected) = sums[bin];
        let excess = actual - smoothed * expected;
        let kept = ratio(excess.powi(2) - 9.0 * dispersion * expected, excess.powi(2))
            .unwrap_or(0.0)
            .max(0.0);
        smoothed + kept * ratio(excess, expected).unwrap_or(0.0)
    })
}
