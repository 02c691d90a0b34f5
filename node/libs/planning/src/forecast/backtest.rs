//! Chooses the method for daily totals, and measures its errors, by rolling-origin evaluation (Tashman, "Out-of-sample
//! tests of forecasting accuracy", 2000).

use super::averages::{ratio, ratio_of_sums};
use super::daily::{DailyModel, METHODS, PerMethod};
use super::history::PastDay;
use super::input::ForecastMethod;
use super::output::{BacktestScore, rounded};

/// The days between origins. It has no common factor with a week, so every weekday is tested at every lead time.
const ORIGIN_STEP_DAYS: usize = 3;
const TESTED_DAYS: usize = 84;
/// A single method is chosen if its error is below this part of the combination's. A narrower win is usually luck.
const CLEAR_WIN: f64 = 0.9;
/// The assumed growth of a day's relative variance per day of lead time: a random walk of 2% per week.
const DRIFT_PRIOR: f64 = 0.02 * 0.02 / 7.0;

/// A forecast of one past day from the days before an origin.
struct Trial {
    lead_days: i32,
    actual: f64,
    predicted: PerMethod,
}

/// The chosen method and the size of its errors.
pub(super) struct Backtest {
    pub method: ForecastMethod,
    pub scores: Vec<BacktestScore>,
    weights: PerMethod,
    /// The relative variance of a day's rate in the first week, and its growth per further day.
    variance: f64,
    drift: f64,
}

impl Backtest {
    /// Tests the methods that `model` supports, up to `horizon_days` ahead. `forced` replaces the choice.
    pub(super) fn run(
        days: &[PastDay],
        model: &DailyModel,
        horizon_days: usize,
        forced: Option<ForecastMethod>,
    ) -> Self {
        let trials = trials(days, horizon_days.max(7));
        let only = |method| METHODS.map(|other| f64::from(other == method));
        let error = |weights: &PerMethod, power: i32| {
            let terms = trials.iter().map(|trial| {
                (
                    (combine(weights, &trial.predicted) - trial.actual).abs().powi(power),
                    trial.actual,
                )
            });
            ratio_of_sums(terms).unwrap_or(0.0)
        };
        // Weights fall with the squared error (Bates and Granger, "The combination of forecasts", 1969). Absolute errors
        // would reward a forecast of zero for a queue with less than one contact a day.
        let combination =
            METHODS.map(|method| f64::from(model.supports(method)) / (error(&only(method), 2) + 1e-9).powi(3));
        let weights_of = |method| match method {
            ForecastMethod::Combination => combination,
            single => only(single),
        };
        let candidates = [ForecastMethod::Combination]
            .into_iter()
            .chain(METHODS)
            .filter(|method| model.supports(*method));
        let score = |method| BacktestScore {
            method,
            wape: rounded(error(&weights_of(method), 1)),
        };
        let mut scores: Vec<BacktestScore> = candidates.map(score).collect();
        scores.sort_by(|a, b| a.wape.total_cmp(&b.wape));
        let wins = |power| error(&weights_of(scores[0].method), power) < CLEAR_WIN * error(&combination, power);
        let best = if wins(1) && wins(2) {
            scores[0].method
        } else {
            ForecastMethod::Combination
        };
        let method = forced.unwrap_or(best);
        let weights = weights_of(method);
        let (variance, drift) = error_variance(&trials, &weights, days.len());
        Self {
            method,
            scores,
            weights,
            variance,
            drift,
        }
    }

    /// Returns the chosen method's total, given that of each method.
    pub(super) fn total(&self, predicted: &PerMethod) -> f64 {
        combine(&self.weights, predicted)
    }

    /// Returns the coefficient of variation of a day's rate, `lead_days` after the end of the history.
    pub(super) fn day_cv(&self, lead_days: i32) -> f64 {
        (self.variance + self.drift * f64::from((lead_days - 7).max(0)))
            .sqrt()
            .min(1.0)
    }
}

fn combine(weights: &PerMethod, predicted: &PerMethod) -> f64 {
    ratio_of_sums(
        weights
            .iter()
            .zip(predicted)
            .map(|(weight, total)| (weight * total, *weight)),
    )
    .unwrap_or(0.0)
}

fn trials(days: &[PastDay], horizon_days: usize) -> Vec<Trial> {
    let training_days_min = (days.len() / 2).min(21);
    let first = days
        .len()
        .saturating_sub(TESTED_DAYS + horizon_days / 2)
        .max(training_days_min);
    let mut trials = Vec::new();
    for origin in (first..days.len()).rev().step_by(ORIGIN_STEP_DAYS) {
        let (before, after) = days.split_at(origin);
        let model = DailyModel::fit(before);
        let learned = |day: &PastDay| {
            before
                .iter()
                .any(|past| past.is_normal() && past.at.weekday == day.at.weekday)
        };
        let tested = after
            .iter()
            .take(horizon_days)
            .filter(|day| day.is_normal() && learned(day));
        trials.extend(tested.map(|day| Trial {
            lead_days: model.lead_days(day.at),
            actual: day.total,
            predicted: model.predict(day.at),
        }));
    }
    trials
}

/// Returns the relative variance of the errors beyond Poisson noise in the first week, and its growth per further day.
fn error_variance(trials: &[Trial], weights: &PerMethod, history_days: usize) -> (f64, f64) {
    let variance = |trials: &[&Trial]| {
        ratio_of_sums(trials.iter().map(|trial| {
            let predicted = combine(weights, &trial.predicted);
            ((trial.actual - predicted).powi(2) - predicted, predicted.powi(2))
        }))
    };
    let (near, far): (Vec<&Trial>, Vec<&Trial>) = trials.iter().partition(|trial| trial.lead_days <= 7);
    let first_week = variance(&near).unwrap_or(0.0).max(0.0);
    let extra_days = ratio_of_sums(far.iter().map(|trial| (f64::from(trial.lead_days - 7), 1.0)));
    let measured = variance(&far)
        .zip(extra_days)
        .and_then(|(far, days)| ratio((far - first_week).max(0.0), days));
    // A short history says little about the coming months.
    let trust = history_days as f64 / (history_days + TESTED_DAYS) as f64;
    (
        first_week,
        trust * measured.unwrap_or(DRIFT_PRIOR) + (1.0 - trust) * DRIFT_PRIOR,
    )
}
