//! Tests of whole forecasts on synthetic histories.

mod calendars;
mod handle_times;
mod import;
mod methods;

use jiff::civil::{DateTime, date};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rand_distr::{Distribution, Gamma, Poisson};
use routing::ids::Channel;

use super::*;
use crate::{Control, LocalDate};

/// A Monday. In Berlin, daylight saving time starts on the following Sunday.
const START: LocalDate = LocalDate(date(2027, 3, 22));
const HOUR_MS: u64 = 3_600_000;

fn options(days: u16) -> ForecastOptions {
    ForecastOptions {
        start: START,
        days,
        interval_minutes: 30,
        time_zone: "Europe/Berlin".into(),
        method: None,
        adjustments: Vec::new(),
    }
}

fn zone() -> jiff::tz::TimeZone {
    policy::calendars::zone("Europe/Berlin").unwrap()
}

fn midnight(day: i32) -> u64 {
    zone()
        .to_timestamp(START.plus_days(day).0.into())
        .unwrap()
        .as_millisecond() as u64
}

/// Builds a half-hourly history of calls. `contacts` gets the days since `START` and the local time.
fn history(days: std::ops::Range<i32>, mut contacts: impl FnMut(i32, DateTime) -> f64) -> VolumeHistory {
    let zone = zone();
    let observations = (midnight(days.start)..midnight(days.end))
        .step_by(1_800_000)
        .map(|start_ms| {
            let local = zone.to_datetime(calendar::timestamp(start_ms));
            let contacts = contacts(LocalDate(local.date()).days_since(START), local).round() as u32;
            let seconds = if local.hour() < 12 { 180.0 } else { 240.0 };
            VolumeObservation {
                start_ms,
                contacts,
                handled: contacts,
                total_handle_seconds: seconds * f64::from(contacts),
            }
        });
    VolumeHistory {
        queue: "support".into(),
        channel: Channel("voice".into()),
        interval_minutes: 30,
        until_ms: midnight(days.end),
        observations: observations.collect(),
    }
}

/// 50 contacts per half hour from 08:00 to 18:00, which makes 1,000 a day.
fn daytime(local: DateTime) -> f64 {
    if (8..18).contains(&local.hour()) { 50.0 } else { 0.0 }
}

/// Poisson arrivals from 08:00 to midnight, whose rate varies by `cv` between days and again between intervals.
fn random_history(days: std::ops::Range<i32>, peak: f64, cv: f64, seed: u64) -> VolumeHistory {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let factor = Gamma::new(cv.powi(-2), cv.powi(2)).unwrap();
    let mut today = 1.0;
    history(days, |day, local| {
        if local.hour() < 8 {
            today = factor.sample(&mut rng) * [1.2, 1.0, 1.0, 0.9, 0.9, 0.5, 0.4][day.rem_euclid(7) as usize];
            return 0.0;
        }
        let shape = 1.0 - f64::from((local.hour() - 12).abs()) / 14.0;
        Poisson::new(peak * shape * today * factor.sample(&mut rng))
            .unwrap()
            .sample(&mut rng)
    })
}

fn run(history: &VolumeHistory, options: &ForecastOptions) -> SeriesForecast {
    forecast(history, None, options, &Control::default()).unwrap()
}

fn totals(forecast: &SeriesForecast) -> Vec<u32> {
    forecast
        .days
        .iter()
        .map(|day| day.contacts.expected.round() as u32)
        .collect()
}

fn adjustment(kind: ForecastAdjustmentKind, name: &str, day: i32) -> ForecastAdjustment {
    ForecastAdjustment {
        name: name.into(),
        ..ForecastAdjustment::new(kind, START.plus_days(day))
    }
}
