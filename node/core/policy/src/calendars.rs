//! Expands business hours into absolute open intervals.
//!
//! A calendar has weekly hours and exceptions in a time zone. It is expanded before it enters the Raft log, so replicas
//! agree even if their time zone databases ([`crate::time_zones`]) differ.
//!
//! Daylight saving time transitions are handled as follows:
//!
//! - A skipped local time resolves to the transition. If 02:00–03:00 is skipped, 02:30 means 03:00.
//! - A repeated local time opens at its first occurrence and closes at its second, so no interval is split.

mod business_clock;

use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::{AmbiguousOffset, TimeZone};
use routing::ids::Millis;
use routing::limits::{EXCEPTIONS_MAX, NAME_MAX_BYTES, OPEN_HOURS_MAX, WEEKLY_HOURS_MAX};
use routing::settings::{Calendar, CalendarException, CalendarSettings, OpenHours, Policy};

pub use self::business_clock::BusinessClock;
use crate::limits::{CALENDAR_DAYS, CALENDAR_DAYS_LEFT};
use crate::time_zones::{TimeZones, current};

/// The number of minutes in a day. As a closing time, this value means midnight at the end of the day.
pub const DAY_MINUTES: u16 = 24 * 60;
const DAY_MS: u64 = 24 * 3_600_000;
/// The weekday names used in tenant files, from Monday (day 1) to Sunday (day 7).
pub const WEEKDAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];

/// An error in a business hours calendar.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CalendarError {
    /// The time zone name is not in the IANA database.
    #[error("unknown time zone {0:?}; use an IANA name such as \"Asia/Tokyo\"")]
    UnknownZone(String),
    /// An exception's date is malformed or does not exist in the Gregorian calendar.
    #[error("{0:?} is not a valid date; use a date such as \"2026-12-31\", or \"12-31\" for every year")]
    NoDate(String),
    /// More than one exception has this date.
    #[error("the calendar has more than one exception for {0}")]
    DateTwice(String),
    /// The weekday number is outside the range 1 to 7.
    #[error("invalid weekday {0}; use 1 (Monday) to 7 (Sunday)")]
    NoWeekday(u8),
    /// The time range is empty, reversed or ends after midnight. Holds the start and end in minutes since midnight.
    #[error("invalid time range {} to {}; the end must be after the start and no later than 24:00", clock(*.0), clock(*.1))]
    NoHours(u16, u16),
    /// Two time ranges overlap on the named weekday or date.
    #[error("{0} has overlapping time ranges")]
    Overlap(String),
    /// The calendar has too many weekly time ranges or exceptions.
    #[error("the calendar has {is} {what}; at most {max} are allowed")]
    TooMany {
        /// The list that is too long: `weekly time ranges` or `exceptions`.
        what: &'static str,
        /// The number of entries in the list.
        is: usize,
        /// The maximum number of entries.
        max: usize,
    },
    /// The timestamp, in Unix milliseconds, is outside the supported range of dates.
    #[error("timestamp {0} ms is outside the supported date range")]
    OutOfRange(Millis),
}

/// Formats a number of minutes since midnight as `HH:MM`.
pub fn clock(minute: u16) -> String {
    format!("{:02}:{:02}", minute / 60, minute % 60)
}

/// Looks up an IANA time zone by name. An empty name means UTC.
///
/// # Errors
/// Returns [`CalendarError::UnknownZone`] if no time zone has that name.
pub fn zone(name: &str) -> Result<TimeZone, CalendarError> {
    zone_by(&current(), name)
}

fn zone_by(zones: &TimeZones, name: &str) -> Result<TimeZone, CalendarError> {
    if name.is_empty() {
        return Ok(TimeZone::UTC);
    }
    let unknown = || CalendarError::UnknownZone(name.chars().take(NAME_MAX_BYTES).collect());
    zones.get(name).ok_or_else(unknown)
}

/// The date on which a calendar exception, such as a holiday, applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ExceptionDate {
    /// A single date, written `YYYY-MM-DD`.
    Once(Date),
    /// A month and day that recur every year, written `MM-DD`.
    Yearly(i8, i8),
}

impl ExceptionDate {
    /// Parses `YYYY-MM-DD` or `MM-DD`.
    ///
    /// # Errors
    /// Returns [`CalendarError::NoDate`] if `text` has another format or the date does not exist.
    pub fn parse(text: &str) -> Result<Self, CalendarError> {
        let wrong = || CalendarError::NoDate(text.chars().take(NAME_MAX_BYTES).collect());
        let number = |part: &str, digits: usize| {
            let plain = part.len() == digits && part.bytes().all(|byte| byte.is_ascii_digit());
            plain.then(|| part.parse::<i16>().ok()).flatten()
        };
        let parts: Vec<&str> = text.split('-').collect();
        let date = match parts[..] {
            [year, month, day] => number(year, 4)
                .zip(number(month, 2))
                .zip(number(day, 2))
                .and_then(|((year, month), day)| Date::new(year, month as i8, day as i8).ok())
                .map(Self::Once),
            [month, day] => number(month, 2)
                .zip(number(day, 2))
                // Use a leap year so that 02-29 is valid.
                .and_then(|(month, day)| Date::new(2028, month as i8, day as i8).ok())
                .map(|date| Self::Yearly(date.month(), date.day())),
            _ => None,
        };
        date.ok_or_else(wrong)
    }
}

/// Validates a calendar and returns all errors found. The list is empty if the calendar is valid.
pub fn check(settings: &CalendarSettings) -> Vec<CalendarError> {
    let mut wrong = Vec::new();
    wrong.extend(zone(&settings.time_zone).err());
    let counts = [
        ("weekly time ranges", settings.weekly.len(), WEEKLY_HOURS_MAX),
        ("exceptions", settings.exceptions.len(), EXCEPTIONS_MAX),
    ];
    for (what, is, max) in counts {
        wrong.extend((is > max).then_some(CalendarError::TooMany { what, is, max }));
    }
    for weekday in 1..=7 {
        let day = settings.weekly.iter().filter(|hours| hours.weekday == weekday);
        let hours: Vec<(u16, u16)> = day.map(|hours| (hours.from_minute, hours.to_minute)).collect();
        wrong.extend(check_day(&hours, || format!("day {weekday} of the week")));
    }
    let strange = settings.weekly.iter().filter(|hours| !(1..=7).contains(&hours.weekday));
    wrong.extend(strange.map(|hours| CalendarError::NoWeekday(hours.weekday)));
    let mut dates = std::collections::BTreeSet::new();
    for exception in &settings.exceptions {
        match ExceptionDate::parse(&exception.date) {
            Ok(date) if !dates.insert(date) => wrong.push(CalendarError::DateTwice(exception.date.clone())),
            Ok(_) => {}
            Err(error) => wrong.push(error),
        }
        wrong.extend(check_day(&exception.hours, || exception.date.clone()));
    }
    wrong
}

fn check_day(hours: &[(u16, u16)], day: impl Fn() -> String) -> Vec<CalendarError> {
    let strange = hours.iter().filter(|(from, to)| from >= to || *to > DAY_MINUTES);
    let mut wrong: Vec<CalendarError> = strange.map(|(from, to)| CalendarError::NoHours(*from, *to)).collect();
    let mut sorted = hours.to_vec();
    sorted.sort_unstable();
    if sorted.windows(2).any(|pair| pair[0].1 > pair[1].0) {
        wrong.push(CalendarError::Overlap(day()));
    }
    wrong
}

/// Builds a calendar with the open intervals from `now_ms` to at most [`CALENDAR_DAYS`] days ahead.
///
/// # Errors
/// Returns the first error that [`check`] finds, or [`CalendarError::OutOfRange`] if a date is outside the supported
/// range.
pub fn build(settings: &CalendarSettings, now_ms: Millis) -> Result<Calendar, CalendarError> {
    let (hours, covered_until_ms) = hours(&current(), settings, now_ms, now_ms)?;
    Ok(Calendar {
        settings: settings.clone(),
        hours,
        covered_until_ms,
        ..Calendar::default()
    })
}

/// Recomputes a calendar's open intervals from `from_ms` onward, using the time zone database `zones`.
///
/// The calendar records the version of that database. Intervals before `from_ms` are kept unless they have ended by
/// `now_ms`.
///
/// # Errors
/// Returns an error if the calendar's settings are invalid or a date is outside the supported range.
pub fn rebuild(
    zones: &TimeZones,
    calendar: &Calendar,
    from_ms: Millis,
    now_ms: Millis,
) -> Result<Calendar, CalendarError> {
    let (more, covered_until_ms) = hours(zones, &calendar.settings, from_ms, now_ms)?;
    let before = calendar.hours.iter();
    let before = before.filter(|hours| hours.to_ms > now_ms && hours.from_ms < from_ms);
    let mut hours: Vec<OpenHours> = Vec::new();
    let before = before.map(|hours| OpenHours {
        to_ms: hours.to_ms.min(from_ms),
        ..*hours
    });
    for next in before.chain(more) {
        match hours.last_mut() {
            Some(last) if last.to_ms >= next.from_ms => last.to_ms = next.to_ms,
            _ => hours.push(next),
        }
    }
    Ok(Calendar {
        settings: calendar.settings.clone(),
        hours,
        covered_until_ms,
        zones_release: zones.release().to_owned(),
    })
}

/// Precomputes a policy's time data from `now_ms` onward: when each calendar is open, and when each day starts in the
/// tenant's time zone.
///
/// `in_force` is the currently active policy. A calendar or time zone that has not changed since then is skipped to
/// keep the Raft command small. The state machine keeps its existing data.
///
/// # Errors
/// Returns the name of the first invalid calendar with its error. If the tenant's time zone is invalid, the name is
/// `routing`.
pub fn prepare(policy: &mut Policy, in_force: Option<&Policy>, now_ms: Millis) -> Result<(), (String, CalendarError)> {
    for (id, calendar) in &mut policy.calendars {
        let there = in_force.and_then(|there| there.calendars.get(id));
        if there.is_some_and(|there| there.settings == calendar.settings) {
            continue;
        }
        let name = calendar.settings.name.clone();
        *calendar = build(&calendar.settings, now_ms).map_err(|error| (name, error))?;
    }
    let same_zone = in_force.is_some_and(|there| there.routing.time_zone == policy.routing.time_zone);
    policy.routing.day_starts_ms = match same_zone {
        true => Vec::new(),
        false => day_starts(&policy.routing.time_zone, now_ms).map_err(|error| ("routing".to_owned(), error))?,
    };
    Ok(())
}

/// Extends a calendar's precomputed opening hours if they end less than [`CALENDAR_DAYS_LEFT`] days from now.
///
/// Returns the additional open intervals and the time up to which the hours are now computed, or `None` if there is
/// nothing to add.
///
/// # Errors
/// Returns an error if the calendar's settings are invalid or a date is outside the supported range.
pub fn extend(
    zones: &TimeZones,
    calendar: &Calendar,
    now_ms: Millis,
) -> Result<Option<(Vec<OpenHours>, Millis)>, CalendarError> {
    if calendar.covered_until_ms >= now_ms + CALENDAR_DAYS_LEFT * DAY_MS {
        return Ok(None);
    }
    // If coverage never began or ended long ago, go back no more than two days.
    let from_ms = calendar.covered_until_ms.max(now_ms.saturating_sub(2 * DAY_MS));
    let (hours, until_ms) = hours(zones, &calendar.settings, from_ms, now_ms)?;
    Ok((until_ms > calendar.covered_until_ms).then_some((hours, until_ms)))
}

/// Computes a calendar's open intervals from `from_ms` until at most `CALENDAR_DAYS` days after `now_ms`. Returns the
/// intervals and the end of the computed period.
fn hours(
    zones: &TimeZones,
    settings: &CalendarSettings,
    from_ms: Millis,
    now_ms: Millis,
) -> Result<(Vec<OpenHours>, Millis), CalendarError> {
    if let Some(error) = check(settings).into_iter().next() {
        return Err(error);
    }
    let zone = zone_by(zones, &settings.time_zone)?;
    let (mut day, last) = (date(&zone, from_ms)?, date(&zone, now_ms + CALENDAR_DAYS * DAY_MS)?);
    let exceptions: Vec<(ExceptionDate, &CalendarException)> = settings
        .exceptions
        .iter()
        .map(|exception| Ok((ExceptionDate::parse(&exception.date)?, exception)))
        .collect::<Result<_, CalendarError>>()?;
    let mut open: Vec<OpenHours> = Vec::new();
    while day < last {
        for (from, to) in hours_of(settings, &exceptions, day) {
            let (from_ms, to_ms) = (
                edge(&zone, day, from, Ambiguity::First)?.max(from_ms),
                edge(&zone, day, to, Ambiguity::Second)?,
            );
            match open.last_mut() {
                _ if to_ms <= from_ms => {}
                Some(before) if before.to_ms >= from_ms => before.to_ms = before.to_ms.max(to_ms),
                _ => open.push(OpenHours { from_ms, to_ms }),
            }
        }
        day = next(day)?;
        if open.len() + usize::from(DAY_MINUTES) / 2 > OPEN_HOURS_MAX {
            break;
        }
    }
    let until_ms = edge(&zone, day, 0, Ambiguity::First)?;
    open.iter_mut()
        .for_each(|hours| hours.to_ms = hours.to_ms.min(until_ms));
    open.retain(|hours| hours.from_ms < hours.to_ms);
    Ok((open, until_ms))
}

/// Returns the sorted opening hours of `day`, in minutes since midnight.
fn hours_of(
    settings: &CalendarSettings,
    exceptions: &[(ExceptionDate, &CalendarException)],
    day: Date,
) -> Vec<(u16, u16)> {
    let of = |wanted: ExceptionDate| exceptions.iter().find(|(date, _)| *date == wanted);
    let exception = of(ExceptionDate::Once(day)).or_else(|| of(ExceptionDate::Yearly(day.month(), day.day())));
    let mut hours: Vec<(u16, u16)> = match exception {
        Some((_, exception)) => exception.hours.clone(),
        None => {
            let weekday = day.weekday().to_monday_one_offset() as u8;
            let weekly = settings.weekly.iter().filter(|hours| hours.weekday == weekday);
            weekly.map(|hours| (hours.from_minute, hours.to_minute)).collect()
        }
    };
    hours.sort_unstable();
    hours
}

/// Returns the start time of each local day in a time zone, from today to [`CALENDAR_DAYS`] days ahead.
///
/// An empty `zone_name` means UTC. The list is then empty, because UTC days have a fixed length and need no
/// precomputing.
///
/// # Errors
/// Returns an error if the time zone is unknown or a date is outside the supported range.
pub fn day_starts(zone_name: &str, now_ms: Millis) -> Result<Vec<Millis>, CalendarError> {
    if zone_name.is_empty() {
        return Ok(Vec::new());
    }
    days(&current(), zone_name, now_ms, now_ms)
}

/// Extends `known`, a list of the start times of local days, if it ends less than [`CALENDAR_DAYS_LEFT`] days after
/// `now_ms`.
///
/// The returned list begins with the last entry of `known`. Returns `None` if no extension is needed, or if that entry
/// is not the start of a day in the time zone.
///
/// # Errors
/// Returns an error if the time zone is unknown or a date is outside the supported range.
pub fn extend_days(
    zones: &TimeZones,
    zone_name: &str,
    known: &[Millis],
    now_ms: Millis,
) -> Result<Option<Vec<Millis>>, CalendarError> {
    match known.last() {
        Some(last) if *last < now_ms + CALENDAR_DAYS_LEFT * DAY_MS => {
            let days = days(zones, zone_name, *last, now_ms)?;
            Ok((days.len() > 1 && days.first() == Some(last)).then_some(days))
        }
        _ => Ok(None),
    }
}

/// Returns the start time of each local day in a time zone, from the day that contains `from_ms` to [`CALENDAR_DAYS`]
/// days after `now_ms`.
///
/// # Errors
/// Returns an error if the time zone is unknown or a date is outside the supported range.
pub fn days(zones: &TimeZones, zone_name: &str, from_ms: Millis, now_ms: Millis) -> Result<Vec<Millis>, CalendarError> {
    let zone = zone_by(zones, zone_name)?;
    let (mut day, last) = (date(&zone, from_ms)?, date(&zone, now_ms + CALENDAR_DAYS * DAY_MS)?);
    let mut starts: Vec<Millis> = Vec::new();
    while day <= last {
        let start_ms = edge(&zone, day, 0, Ambiguity::First)?;
        // A day that the time zone skipped entirely has the same start as the next day.
        if starts.last() != Some(&start_ms) {
            starts.push(start_ms);
        }
        day = next(day)?;
    }
    Ok(starts)
}

fn date(zone: &TimeZone, at_ms: Millis) -> Result<Date, CalendarError> {
    let at = i64::try_from(at_ms)
        .ok()
        .and_then(|ms| Timestamp::from_millisecond(ms).ok());
    let at = at.ok_or(CalendarError::OutOfRange(at_ms))?;
    Ok(zone.to_datetime(at).date())
}

/// Returns the number of days from the UTC date of `now_ms` to `day`. The result is negative if `day` is in the past.
pub fn days_until(day: Date, now_ms: Millis) -> i64 {
    let Ok(today) = date(&TimeZone::UTC, now_ms) else {
        return 0;
    };
    today.until(day).map_or(0, |span| i64::from(span.get_days()))
}

fn next(day: Date) -> Result<Date, CalendarError> {
    day.tomorrow().map_err(|_| CalendarError::OutOfRange(Millis::MAX))
}

/// The occurrence to use when a local time is repeated because the clocks were set back.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ambiguity {
    First,
    Second,
}

/// Converts a local time, given as minutes since midnight on `day`, to Unix milliseconds. Minute 1440 is midnight at
/// the end of that day.
fn edge(zone: &TimeZone, day: Date, minute: u16, twice: Ambiguity) -> Result<Millis, CalendarError> {
    let out_of_range = |_| CalendarError::OutOfRange(Millis::MAX);
    let (day, minute) = if minute >= DAY_MINUTES {
        (next(day)?, 0)
    } else {
        (day, minute)
    };
    let time = Time::new((minute / 60) as i8, (minute % 60) as i8, 0, 0).map_err(out_of_range)?;
    let ambiguous = zone.to_ambiguous_timestamp(DateTime::from_parts(day, time));
    let at = match (ambiguous.offset(), twice) {
        (AmbiguousOffset::Unambiguous { .. }, _) => ambiguous.compatible(),
        (AmbiguousOffset::Fold { .. }, Ambiguity::First) => ambiguous.earlier(),
        (AmbiguousOffset::Fold { .. }, Ambiguity::Second) => ambiguous.later(),
        (AmbiguousOffset::Gap { .. }, _) => {
            let after = ambiguous.later().map_err(out_of_range)?;
            // `preceding` is exclusive, and `after` equals the transition for the first skipped time.
            let beyond = after
                .checked_add(jiff::SignedDuration::from_millis(1))
                .map_err(out_of_range)?;
            let skip = zone.preceding(beyond).next().map(|transition| transition.timestamp());
            Ok(skip.unwrap_or(after))
        }
    };
    let at = at.map_err(out_of_range)?.as_millisecond();
    Millis::try_from(at).map_err(|_| CalendarError::OutOfRange(0))
}

#[cfg(test)]
mod sla_tests;
#[cfg(test)]
mod tests;
