//! Ranges of local days.

use std::ops::Range;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use planning::LocalDate;
use routing::ids::Millis;
use runtime::problem::Problem;

/// Consecutive days in a time zone.
#[derive(Clone)]
pub(crate) struct Period {
    pub start: LocalDate,
    pub days: u16,
    pub zone: TimeZone,
}

impl Period {
    /// Returns the days from `from` to `to`, inclusive.
    pub(crate) fn between(from: LocalDate, to: LocalDate, days_max: u16, zone: TimeZone) -> Result<Self, Problem> {
        match u16::try_from(to.days_since(from) + 1) {
            Ok(days) if (1..=days_max).contains(&days) => Ok(Self {
                start: from,
                days,
                zone,
            }),
            _ => Err(Problem::bad_request(
                "bad_parameter",
                format!("`from` and `to` must span 1 to {days_max} days"),
            )),
        }
    }

    pub(crate) fn millis(&self) -> Range<Millis> {
        midnight_ms(self.start, &self.zone)..midnight_ms(self.start.plus_days(self.days.into()), &self.zone)
    }
}

pub(crate) fn time_zone(name: &str) -> Result<TimeZone, Problem> {
    policy::calendars::zone(name).map_err(|error| Problem::unprocessable("invalid_value", error.to_string()))
}

/// Returns the first instant of a day, or 0 if that is before 1970.
pub(crate) fn midnight_ms(date: LocalDate, zone: &TimeZone) -> Millis {
    zone.to_timestamp(date.0.into())
        .map_or(0, |start| start.as_millisecond().max(0) as u64)
}

pub(crate) fn date_at(at_ms: Millis, zone: &TimeZone) -> LocalDate {
    let at = i64::try_from(at_ms)
        .ok()
        .and_then(|ms| Timestamp::from_millisecond(ms).ok());
    LocalDate(zone.to_datetime(at.unwrap_or(Timestamp::MAX)).date())
}
