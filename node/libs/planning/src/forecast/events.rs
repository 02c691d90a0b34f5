//! Holidays, campaigns, exclusions and overrides.

use super::averages::ratio_of_sums;
use super::calendar::ForecastCalendar;
use super::input::{ForecastAdjustment, ForecastAdjustmentKind as Kind};
use crate::LocalDate;

/// The adjustments of one series, and what its history shows about their effects.
pub(super) struct Events<'a> {
    calendar: &'a ForecastCalendar,
    adjustments: Vec<&'a ForecastAdjustment>,
    /// Past days with exactly one event, each with its actual and normal total.
    precedents: Vec<(ForecastAdjustment, (f64, f64))>,
    /// The actual and normal totals of the days that followed a holiday.
    rebounds: Vec<(f64, f64)>,
}

/// The combined effect of a day's adjustments.
#[derive(Default)]
pub(super) struct DayEffect {
    pub factor: f64,
    /// The coefficient of variation of `factor`.
    pub factor_cv: f64,
    pub contacts: Option<f64>,
    pub handle_seconds: Option<f64>,
    pub names: Vec<String>,
    pub overridden: bool,
}

/// The assumed uncertainty of the effect of a holiday or campaign. Histories have too few of them to measure it.
const EVENT_CV: f64 = 0.15;
/// The same for an event that has neither a stated effect nor a precedent with its name.
const UNKNOWN_EVENT_CV: f64 = 0.5;
/// The largest combined factor, which equals the largest factor of one adjustment.
const FACTOR_MAX: f64 = 101.0;

impl<'a> Events<'a> {
    pub(super) fn new(calendar: &'a ForecastCalendar, adjustments: Vec<&'a ForecastAdjustment>) -> Self {
        Self {
            calendar,
            adjustments,
            precedents: Vec::new(),
            rebounds: Vec::new(),
        }
    }

    fn of_kind(&self, kind: Kind, date: LocalDate) -> impl Iterator<Item = &ForecastAdjustment> {
        self.adjustments
            .iter()
            .copied()
            .filter(move |own| own.kind == kind && (own.from..=own.to).contains(&date))
    }

    pub(super) fn is_excluded(&self, date: LocalDate) -> bool {
        self.of_kind(Kind::Exclude, date).next().is_some()
    }

    /// Returns the holiday on `date`. A planner's holiday takes precedence over the calendar's.
    fn holiday(&self, date: LocalDate) -> Option<ForecastAdjustment> {
        self.of_kind(Kind::Holiday, date).last().cloned().or_else(|| {
            let name = self.calendar.holiday(date)?.to_owned();
            Some(ForecastAdjustment {
                name,
                ..ForecastAdjustment::new(Kind::Holiday, date)
            })
        })
    }

    /// Returns the holiday and the campaigns on `date`.
    pub(super) fn on(&self, date: LocalDate) -> Vec<ForecastAdjustment> {
        self.holiday(date)
            .into_iter()
            .chain(self.of_kind(Kind::Campaign, date).cloned())
            .collect()
    }

    /// Returns whether `date` is an ordinary day after a holiday, when customers catch up.
    pub(super) fn is_rebound(&self, date: LocalDate) -> bool {
        self.holiday(date.plus_days(-1)).is_some() && self.on(date).is_empty()
    }

    /// Records that a past day had `actual` contacts where `normal` were to be expected.
    pub(super) fn learn(&mut self, date: LocalDate, actual: f64, normal: f64) {
        match &self.on(date)[..] {
            _ if normal <= 0.0 => {}
            [event] => self.precedents.push((event.clone(), (actual, normal))),
            [] if self.is_rebound(date) => self.rebounds.push((actual, normal)),
            _ => {}
        }
    }

    /// Returns the stated factor, or else that of past events with the same name, or else that of the same kind.
    fn factor(&self, event: &ForecastAdjustment) -> f64 {
        let same_kind = || self.precedents.iter().filter(|(past, _)| past.kind == event.kind);
        let same_name = same_kind().filter(|(past, _)| past.name == event.name);
        (event.volume_percent.map(|percent| 1.0 + percent / 100.0))
            .or_else(|| ratio_of_sums(same_name.map(|(_, totals)| *totals)))
            .or_else(|| ratio_of_sums(same_kind().map(|(_, totals)| *totals)))
            .unwrap_or(1.0)
    }

    /// Returns the effect on a future day. Factors multiply. Of several absolute values, the last one wins.
    pub(super) fn effect(&self, date: LocalDate) -> DayEffect {
        let mut effect = DayEffect {
            factor: 1.0,
            ..DayEffect::default()
        };
        if self.is_rebound(date) {
            let count = self.rebounds.len() as f64;
            let measured = ratio_of_sums(self.rebounds.iter().copied()).unwrap_or(1.0);
            effect.factor = (count * measured + 1.0) / (count + 1.0);
        }
        for event in self.on(date).iter().chain(self.of_kind(Kind::Override, date)) {
            effect.factor = FACTOR_MAX.min(effect.factor * self.factor(event));
            effect.contacts = event.contacts.or(effect.contacts);
            effect.handle_seconds = event.handle_seconds.or(effect.handle_seconds);
            if event.kind == Kind::Override {
                effect.overridden = true;
            } else {
                let repeats = !event.name.is_empty() && self.precedents.iter().any(|(past, _)| past.name == event.name);
                let known = repeats || event.volume_percent.is_some();
                effect.factor_cv = effect.factor_cv.max(if known { EVENT_CV } else { UNKNOWN_EVENT_CV });
                effect
                    .names
                    .extend(Some(event.name.clone()).filter(|name| !name.is_empty()));
            }
        }
        effect
    }
}
