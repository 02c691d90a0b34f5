//! Checks the inputs, and bounds the work that they can cause.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use routing::limits::PRIORITY_MAX;

use super::input::{Demand, StaffingGoals, StaffingOptions};
use super::output::StaffingError;

/// The number of 15-minute intervals in a year.
pub(super) const INTERVALS_MAX: usize = 366 * 96;
pub(super) const SERIES_MAX: usize = 500;
pub(super) const VOLUME_MAX: f64 = 1e6;
pub(super) const DAY_S: f64 = 86_400.0;

pub(super) fn within(name: &str, value: f64, range: RangeInclusive<f64>) -> Result<(), StaffingError> {
    if range.contains(&value) {
        return Ok(());
    }
    let (low, high) = range.into_inner();
    Err(StaffingError::Invalid(format!(
        "{name} is {value}, but must be from {low} to {high}"
    )))
}

fn optional(name: &str, value: Option<f64>, range: RangeInclusive<f64>) -> Result<(), StaffingError> {
    value.map_or(Ok(()), |value| within(name, value, range))
}

impl StaffingGoals {
    fn validate(&self) -> Result<(), StaffingError> {
        within("`service_level`", self.service_level, 0.0..=0.999)?;
        optional("`threshold_s`", self.threshold_s, 0.0..=30.0 * DAY_S)?;
        optional("`response_time_s`", self.response_time_s, 1.0..=30.0 * DAY_S)?;
        optional("`max_abandonment`", self.max_abandonment, 0.001..=1.0)?;
        within("`max_occupancy`", self.max_occupancy, 0.1..=1.0)?;
        optional("`patience_s`", self.patience_s, 1.0..=DAY_S)?;
        within("`wrap_up_s`", self.wrap_up_s, 0.0..=3_600.0)?;
        within("`accept_s`", self.accept_s, 0.0..=600.0)
    }
}

impl StaffingOptions {
    /// Checks the ranges of all options.
    ///
    /// # Errors
    ///
    /// Returns [`StaffingError::Invalid`] with the name of the first option that is out of range.
    pub fn validate(&self) -> Result<(), StaffingError> {
        self.goals.validate()?;
        for queue in &self.queues {
            queue.goals.iter().try_for_each(StaffingGoals::validate)?;
            within("`backlog`", queue.backlog.into(), 0.0..=VOLUME_MAX)?;
            within("the length of `mix`", queue.mix.len() as f64, 0.0..=256.0)?;
            for share in &queue.mix {
                within("`weight`", share.weight, 1e-6..=1e9)?;
                within("`priority`", share.priority.into(), 0.0..=PRIORITY_MAX.into())?;
            }
        }
        for limit in self.concurrency.values() {
            within("`concurrency`", (*limit).into(), 1.0..=1_000.0)?;
        }
        within("`shrinkage`", self.shrinkage, 0.0..=0.9)?;
        optional("`handle_time_variation`", self.handle_time_variation, 0.0..=3.0)?;
        within("`volume_factor`", self.what_if.volume_factor, 0.0..=100.0)?;
        within("`handle_time_factor`", self.what_if.handle_time_factor, 0.1..=10.0)?;
        within("`sample_size`", self.sample_size.into(), 1e3..=1e7)
    }
}

impl Demand {
    pub(super) fn validate(&self) -> Result<(), StaffingError> {
        within(
            "the number of queues and channels",
            self.series.len() as f64,
            1.0..=SERIES_MAX as f64,
        )?;
        within(
            "the number of intervals",
            self.intervals() as f64,
            1.0..=INTERVALS_MAX as f64,
        )?;
        within("the interval in minutes", self.interval_minutes.into(), 5.0..=60.0)?;
        within("the start in Unix milliseconds", self.start_ms as f64, 0.0..=1e14)?;
        let mut seen = BTreeSet::new();
        for series in &self.series {
            let name = format!("queue `{:.64}`, channel `{:.64}`", series.queue, series.channel);
            let is_complete = [series.volume.len(), series.handle_time_s.len()] == [self.intervals(); 2];
            if !is_complete || !seen.insert((&series.queue, &series.channel)) {
                let message = format!("{name} needs exactly one volume and one handle time per interval");
                return Err(StaffingError::Invalid(message));
            }
            let names = [format!("a volume of {name}"), format!("a handle time of {name}")];
            for (volume, handle_s) in series.volume.iter().zip(&series.handle_time_s) {
                within(&names[0], *volume, 0.0..=VOLUME_MAX)?;
                within(&names[1], *handle_s, 0.0..=30.0 * DAY_S)?;
            }
        }
        Ok(())
    }
}
