//! Local days, their intervals, business hours and holidays.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use policy::calendars::{BusinessClock, CalendarError, ExceptionDate};
use routing::ids::{Channel, Millis};
use routing::settings::CalendarSettings;

use super::input::{ForecastError, ForecastOptions};
use crate::LocalDate;

pub(super) const MINUTE_MS: Millis = 60_000;

/// Converts Unix milliseconds, saturating at the largest timestamp.
pub(super) fn timestamp(at_ms: Millis) -> Timestamp {
    Timestamp::from_millisecond(at_ms.try_into().unwrap_or(i64::MAX)).unwrap_or(Timestamp::MAX)
}

/// Returns the day of the week, from 0 (Monday) to 6.
pub(super) fn weekday(date: LocalDate) -> usize {
    date.0.weekday().to_monday_zero_offset() as usize
}

/// The time line of one series.
///
/// Patterns are learned per *slot*, a range of wall-clock time. An *interval* is a range of absolute time. A slot is
/// skipped or repeated at a daylight saving transition, and has several intervals if the history is coarser than the forecast.
pub(super) struct ForecastCalendar {
    pub zone: TimeZone,
    pub slot_minutes: u16,
    pub interval_minutes: u16,
    /// Runs while contacts can arrive.
    clock: BusinessClock,
    /// Single dates come before yearly ones, which they override.
    holidays: Vec<(ExceptionDate, String)>,
}

/// An interval and its part of a normal day's contacts.
pub(super) struct IntervalShare {
    pub start_ms: Millis,
    pub slot: usize,
    pub open: bool,
    pub share: f64,
}

impl From<CalendarError> for ForecastError {
    fn from(error: CalendarError) -> Self {
        Self::Invalid(error.to_string())
    }
}

impl ForecastCalendar {
    /// Creates a calendar that is always open and has no holidays.
    pub(super) fn new(options: &ForecastOptions, history_minutes: u16) -> Result<Self, ForecastError> {
        if ![15, 30, 60].contains(&history_minutes) {
            let message = format!("the history has intervals of {history_minutes} minutes; use 15, 30 or 60");
            return Err(ForecastError::Invalid(message));
        }
        Ok(Self {
            zone: policy::calendars::zone(&options.time_zone)?,
            slot_minutes: history_minutes.max(options.interval_minutes),
            interval_minutes: options.interval_minutes,
            clock: BusinessClock::always_open(),
            holidays: Vec::new(),
        })
    }

    /// Applies business hours to `dates`. Email and messages also arrive while the queue is closed.
    pub(super) fn set_business_hours(
        &mut self,
        settings: &CalendarSettings,
        channel: &Channel,
        dates: std::ops::Range<LocalDate>,
    ) -> Result<(), ForecastError> {
        if !channel.is_asynchronous() {
            self.clock = BusinessClock::new(settings, self.start_ms(dates.start), self.start_ms(dates.end))?;
        }
        for exception in &settings.exceptions {
            self.holidays
                .push((ExceptionDate::parse(&exception.date)?, exception.name.clone()));
        }
        self.holidays.sort();
        Ok(())
    }

    /// Returns the name of the calendar exception on `date`.
    pub(super) fn holiday(&self, LocalDate(date): LocalDate) -> Option<&str> {
        let wanted = [
            ExceptionDate::Once(date),
            ExceptionDate::Yearly(date.month(), date.day()),
        ];
        let holiday = self.holidays.iter().find(|(date, _)| wanted.contains(date));
        holiday.map(|(_, name)| name.as_str())
    }

    pub(super) fn slots(&self) -> usize {
        usize::from(24 * 60 / self.slot_minutes)
    }

    pub(super) fn start_ms(&self, date: LocalDate) -> Millis {
        let start = self.zone.to_timestamp(date.0.into()).unwrap_or(Timestamp::MAX);
        start.as_millisecond().max(0) as Millis
    }

    /// Returns the date and slot of an instant.
    pub(super) fn locate(&self, at_ms: Millis) -> (LocalDate, usize) {
        let local = self.zone.to_datetime(timestamp(at_ms));
        let minute = local.hour() as usize * 60 + local.minute() as usize;
        (LocalDate(local.date()), minute / usize::from(self.slot_minutes))
    }

    /// Distributes a `profile`, which has one share per slot, over the intervals of `date`. Closed intervals get none.
    pub(super) fn distribute(&self, date: LocalDate, profile: &[f64]) -> Vec<IntervalShare> {
        let length_ms = Millis::from(self.interval_minutes) * MINUTE_MS;
        let mut intervals: Vec<IntervalShare> = (self.start_ms(date)..self.start_ms(date.plus_days(1)))
            .step_by(length_ms as usize)
            .map(|start_ms| IntervalShare {
                start_ms,
                slot: self.locate(start_ms).1,
                open: self.clock.reading_ms(start_ms + length_ms) > self.clock.reading_ms(start_ms),
                share: 0.0,
            })
            .collect();
        for slot in intervals.chunk_by_mut(|a, b| a.slot == b.slot) {
            let occurrences = slot.len() as f64 * f64::from(self.interval_minutes) / f64::from(self.slot_minutes);
            let open = slot.iter().filter(|interval| interval.open).count() as f64;
            for interval in slot.iter_mut().filter(|interval| interval.open) {
                interval.share = profile[interval.slot] * occurrences / open;
            }
        }
        intervals
    }
}
