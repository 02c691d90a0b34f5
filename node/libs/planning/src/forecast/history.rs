//! Arranges observations by local day and slot.

use super::averages::ratio_of_sums;
use super::calendar::{ForecastCalendar, weekday};
use super::input::{HISTORY_DAYS_MAX, VolumeHistory};
use crate::LocalDate;

pub(super) const MONTH_BINS: usize = 30;

/// A date with its position in the cycles that the methods use.
#[derive(Clone, Copy, Debug)]
pub(super) struct DayPosition {
    /// The number of days since the start of the forecast. It is negative in the history.
    pub offset: i32,
    pub weekday: usize,
    /// The day of the month, below [`MONTH_BINS`]. The last days count from the end, which aligns months of any length.
    pub month_bin: usize,
}

impl DayPosition {
    pub(super) fn new(date: LocalDate, start: LocalDate) -> Self {
        Self {
            offset: date.days_since(start),
            weekday: weekday(date),
            month_bin: match date.0.day() {
                day @ ..=25 => day as usize - 1,
                day => MONTH_BINS - 1 - (date.0.days_in_month() - day) as usize,
            },
        }
    }
}

/// The traffic of one slot.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SlotTraffic {
    pub contacts: f64,
    pub handled: f64,
    pub total_handle_seconds: f64,
}

/// A complete day of the history.
#[derive(Clone, Debug)]
pub(super) struct PastDay {
    pub date: LocalDate,
    pub at: DayPosition,
    pub total: f64,
    pub slots: Vec<SlotTraffic>,
    /// The normal total of the day, if the day is an outlier.
    pub outlier_from: Option<f64>,
}

impl PastDay {
    pub(super) fn is_normal(&self) -> bool {
        self.outlier_from.is_none()
    }
}

/// Returns the complete days from the first contact until `start`, in order, without gaps in the recording.
pub(super) fn past_days(history: &VolumeHistory, calendar: &ForecastCalendar, start: LocalDate) -> Vec<PastDay> {
    let until_ms = history.until_ms.min(calendar.start_ms(start));
    let (last, cut_slot) = calendar.locate(until_ms);
    let first = last.plus_days(-i32::from(HISTORY_DAYS_MAX));
    let mut days: Vec<PastDay> = (0..=HISTORY_DAYS_MAX.into())
        .map(|index| first.plus_days(index))
        .map(|date| PastDay {
            date,
            at: DayPosition::new(date, start),
            total: 0.0,
            slots: vec![SlotTraffic::default(); calendar.slots()],
            outlier_from: None,
        })
        .collect();
    for observation in history.observations.iter().filter(|seen| seen.start_ms < until_ms) {
        let (date, slot) = calendar.locate(observation.start_ms);
        let index = usize::try_from(date.days_since(first)).ok();
        if let Some(day) = index.and_then(|index| days.get_mut(index)) {
            day.total += f64::from(observation.contacts);
            day.slots[slot].contacts += f64::from(observation.contacts);
            day.slots[slot].handled += f64::from(observation.handled);
            day.slots[slot].total_handle_seconds += observation.total_handle_seconds;
        }
    }
    // A history that ends at closing time has a complete last day.
    let after_cut = |day: &PastDay| day.slots[cut_slot..].iter().map(|slot| slot.contacts).sum();
    let same_weekday = days.iter().rev().step_by(7).skip(1);
    if ratio_of_sums(same_weekday.map(|day| (after_cut(day), day.total))).is_none_or(|missing| missing > 0.01) {
        days.pop();
    }
    days.drain(..days.iter().take_while(|day| day.total == 0.0).count());
    let mut days = without_gaps(&days);
    remove_former_closures(&mut days);
    days
}

/// Removes the past of each weekday that used to be closed, but has been busy for the last three weeks or more.
fn remove_former_closures(days: &mut Vec<PastDay>) {
    for weekday in 0..7 {
        let newest_first: Vec<&PastDay> = days.iter().rev().filter(|day| day.at.weekday == weekday).collect();
        let busy = newest_first.iter().take_while(|day| day.total >= 10.0).count();
        let closed = newest_first[busy..].iter().take_while(|day| day.total == 0.0).count();
        if busy >= 3 && closed >= 3 {
            let last_closed = newest_first[busy].date;
            days.retain(|day| day.at.weekday != weekday || day.date > last_closed);
        }
    }
}

/// Removes each week or more without contacts in a busy series, such as the time between an import and the first own
/// conversation. Silence at the end is kept, so that the forecast for a retired queue falls to zero.
fn without_gaps(days: &[PastDay]) -> Vec<PastDay> {
    let mut kept: Vec<PastDay> = Vec::new();
    let mut runs = days.chunk_by(|a, b| (a.total == 0.0) == (b.total == 0.0)).peekable();
    while let Some(run) = runs.next() {
        let silent = run[0].total == 0.0 && run.len() >= 7 && runs.peek().is_some();
        if !silent || kept.iter().rev().take(7).map(|day| day.total).sum::<f64>() < 20.0 {
            kept.extend_from_slice(run);
        }
    }
    kept
}
