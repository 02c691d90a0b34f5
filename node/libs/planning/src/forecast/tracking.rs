//! Compares a forecast with what happened: accuracy and the intraday reforecast.

use std::ops::Range;

use routing::ids::Millis;

use super::averages::{ratio, ratio_of_sums};
use super::calendar::MINUTE_MS;
use super::history::SlotTraffic;
use super::input::VolumeHistory;
use super::output::{
    ForecastAccuracy, ForecastDay, ForecastDayAccuracy, ForecastInterval, ForecastUncertainty, IntradayForecast,
    SeriesForecast, VolumePrediction, rounded,
};

/// Coverage ignores intervals that expect fewer contacts. Closed hours would otherwise count as hits.
const COVERAGE_CONTACTS_MIN: f64 = 3.0;
/// The assumed duration of a deviation from the intraday profile. Intervals within it are not independent evidence.
const CORRELATION_MINUTES: f64 = 150.0;

/// Returns the traffic of each interval that has ended. A longer observation is split evenly.
fn actual_traffic(forecast: &SeriesForecast, actual: &VolumeHistory) -> Vec<SlotTraffic> {
    let length_ms = Millis::from(forecast.interval_minutes) * MINUTE_MS;
    let ended = forecast
        .intervals
        .partition_point(|own| own.start_ms + length_ms <= actual.until_ms);
    let parts = actual.interval_minutes.div_ceil(forecast.interval_minutes.max(1));
    let mut traffic = vec![SlotTraffic::default(); ended];
    for observation in &actual.observations {
        for part in 0..parts {
            let at_ms = observation.start_ms.saturating_add(Millis::from(part) * length_ms);
            let index = forecast
                .intervals
                .partition_point(|own| own.start_ms + length_ms <= at_ms);
            if index < ended && forecast.intervals[index].start_ms <= at_ms {
                traffic[index].contacts += f64::from(observation.contacts) / f64::from(parts);
                traffic[index].handled += f64::from(observation.handled) / f64::from(parts);
                traffic[index].total_handle_seconds += observation.total_handle_seconds / f64::from(parts);
            }
        }
    }
    traffic
}

/// Returns the contacts that arrived in each of the forecast's intervals that ended by `actual.until_ms`.
pub fn actual_contacts(forecast: &SeriesForecast, actual: &VolumeHistory) -> Vec<f64> {
    actual_traffic(forecast, actual)
        .iter()
        .map(|slot| slot.contacts)
        .collect()
}

fn indexes_of(day: &ForecastDay, intervals: &[ForecastInterval]) -> Range<usize> {
    let index = |at_ms| intervals.partition_point(|interval| interval.start_ms < at_ms);
    index(day.start_ms)..index(day.end_ms)
}

/// Measures a forecast against the intervals that ended by `actual.until_ms`.
pub fn accuracy(forecast: &SeriesForecast, actual: &VolumeHistory) -> ForecastAccuracy {
    let pairs: Vec<(&ForecastInterval, SlotTraffic)> = forecast
        .intervals
        .iter()
        .zip(actual_traffic(forecast, actual))
        .collect();
    let compare = |day: &ForecastDay| {
        let pairs = &pairs[indexes_of(day, &forecast.intervals[..pairs.len()])];
        let sum = |of: fn(f64, f64) -> f64| {
            rounded(
                pairs
                    .iter()
                    .map(|(own, seen)| of(own.contacts.expected, seen.contacts))
                    .sum(),
            )
        };
        (!pairs.is_empty()).then(|| ForecastDayAccuracy {
            date: day.date,
            expected: sum(|expected, _| expected),
            actual: sum(|_, actual| actual),
            absolute_error: sum(|expected, actual| (expected - actual).abs()),
        })
    };
    let days: Vec<ForecastDayAccuracy> = forecast.days.iter().filter_map(compare).collect();
    let per_contact = |error: fn(&ForecastDayAccuracy) -> f64| {
        ratio_of_sums(days.iter().map(|day| (error(day), day.actual))).map(rounded)
    };
    let coverage = |bounds: fn(&VolumePrediction) -> (u32, u32)| {
        let busy = pairs
            .iter()
            .filter(|(own, _)| own.contacts.expected >= COVERAGE_CONTACTS_MIN);
        let hits = busy.map(|(own, seen)| {
            let (lower, upper) = bounds(&own.contacts);
            (
                f64::from((f64::from(lower)..=f64::from(upper)).contains(&seen.contacts)),
                1.0,
            )
        });
        ratio_of_sums(hits).map(rounded)
    };
    let handle_errors = pairs.iter().filter_map(|(own, seen)| {
        Some((
            (own.handle_seconds? * seen.handled - seen.total_handle_seconds).abs(),
            seen.total_handle_seconds,
        ))
    });
    ForecastAccuracy {
        intervals: pairs.len() as u32,
        expected: rounded(days.iter().map(|day| day.expected).sum()),
        actual: rounded(days.iter().map(|day| day.actual).sum()),
        wape: per_contact(|day| day.absolute_error),
        daily_wape: per_contact(|day| (day.expected - day.actual).abs()),
        bias: per_contact(|day| day.expected - day.actual),
        coverage_80: coverage(|own| (own.lower_80, own.upper_80)),
        coverage_95: coverage(|own| (own.lower_95, own.upper_95)),
        handle_time_wape: ratio_of_sums(handle_errors).map(rounded),
        days,
    }
}

/// Updates the rest of the day that contains `actual.until_ms`. Returns `None` if the forecast does not cover that day.
///
/// The day's rate has an unknown factor (Whitt, "Dynamic staffing in a telephone call center aiming to immediately
/// answer all calls", 1999). Its estimate moves from 1 toward the observed ratio as contacts accumulate.
pub fn reforecast(forecast: &SeriesForecast, actual: &VolumeHistory) -> Option<IntradayForecast> {
    let day = forecast
        .days
        .iter()
        .find(|day| (day.start_ms..day.end_ms).contains(&actual.until_ms))?;
    let today = indexes_of(day, &forecast.intervals);
    let arrived = actual_contacts(forecast, actual);
    let arrived = arrived.get(today.start..)?;
    let (ended, remaining) = forecast.intervals[today].split_at_checked(arrived.len())?;
    let (mut expected, mut squares, mut seen) = (0.0, 0.0, 0.0);
    // Contacts during closed hours say nothing about the forecast's level.
    for (interval, contacts) in ended.iter().zip(arrived).filter(|(own, _)| own.contacts.expected > 0.0) {
        expected += interval.contacts.expected;
        squares += interval.contacts.expected.powi(2);
        seen += contacts;
    }
    let mut update = IntradayForecast {
        date: day.date,
        expected_so_far: rounded(expected),
        actual_so_far: rounded(arrived.iter().sum()),
        factor: 1.0,
        intervals: remaining.to_vec(),
    };
    if let Some(observed) = ratio(seen, expected) {
        let prior = forecast.uncertainty;
        let beyond_poisson = (prior.dispersion - 1.0) * expected + prior.interval_cv.powi(2) * squares;
        let variance = expected + beyond_poisson * CORRELATION_MINUTES / f64::from(forecast.interval_minutes);
        let (factor, uncertainty) = posterior(prior, observed, variance / expected.powi(2));
        update.factor = rounded(factor);
        for interval in &mut update.intervals {
            interval.contacts = uncertainty.interval(interval.contacts.expected * factor);
        }
    }
    Some(update)
}

/// Returns the day's factor and its uncertainty, given an `observed` ratio with the variance `noise`. Normal days and
/// outliers each get a linear Bayes update, and are weighted by how well they explain the ratio.
fn posterior(prior: ForecastUncertainty, observed: f64, noise: f64) -> (f64, ForecastUncertainty) {
    let (normal, outlier) = (prior.day_cv.powi(2), prior.outlier_cv.max(prior.day_cv).powi(2));
    let log_likelihood =
        |variance: f64| -0.5 * ((observed - 1.0).powi(2) / (variance + noise) + (variance + noise).ln());
    let normal_weight = (1.0 - prior.outlier_probability) * (log_likelihood(normal) - log_likelihood(outlier)).exp();
    let is_outlier = ratio(prior.outlier_probability, prior.outlier_probability + normal_weight).unwrap_or(0.0);
    let gain = (1.0 - is_outlier) * normal / (normal + noise) + is_outlier * outlier / (outlier + noise);
    // An outlier can also begin later in the day, so its probability does not fall.
    let outlier_probability = prior.outlier_probability.max(is_outlier);
    (
        1.0 + gain * (observed - 1.0),
        ForecastUncertainty {
            day_cv: (gain * noise).sqrt(),
            outlier_probability,
            ..prior
        },
    )
}
