//! Business hours calendars, and the timers that fire when they open or close.
//!
//! A calendar's opening hours are converted to timestamps before they enter the replicated log. Each calendar stores a
//! flag that says whether it is currently open, and each queue copies that flag. Only commands in the log change the
//! flag, so all replicas agree on whether a queue was open for any given command.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::command::{Due, Timer};
use crate::event::{Event, Receipt};
use crate::ids::{CalendarId, Millis};
use crate::limits;
use crate::rejection::Rejection;
use crate::settings::{Calendar, CalendarException, OpenHours, WeeklyHours};
use crate::state::draft::Draft;
use crate::state::rows::queue::Queue;
use crate::state::rows::tenant::CalendarRow;
use crate::state::validate;

const DAY_MINUTES: u16 = 24 * 60;

impl CalendarRow {
    fn at(given: Calendar, version: u64, at_ms: Millis) -> Self {
        let open = open_at(&given, at_ms);
        let edge_ms = next_edge(&given, at_ms);
        Self {
            given,
            version,
            open,
            edge_ms,
            closed_since_ms: None,
        }
    }

    /// Returns the timer for the calendar's next opening or closing, if one is known.
    pub(crate) fn timer(&self, calendar: CalendarId) -> Option<Due> {
        self.edge_ms.map(|at_ms| Due {
            at_ms,
            timer: Timer::CalendarEdge { calendar },
        })
    }
}

/// Returns the calendar's period of business hours that contains `at_ms`, or else the next one, if any.
fn not_ended(given: &Calendar, at_ms: Millis) -> Option<&OpenHours> {
    given
        .hours
        .get(given.hours.partition_point(|hours| hours.to_ms <= at_ms))
}

pub(crate) fn open_at(given: &Calendar, at_ms: Millis) -> bool {
    at_ms >= given.covered_until_ms || not_ended(given, at_ms).is_some_and(|hours| hours.from_ms <= at_ms)
}

/// Returns the first time after `at_ms` at which the calendar opens or closes, if any. Business hours are computed only
/// up to `covered_until_ms`, and the calendar is treated as always open from then on.
pub(crate) fn next_edge(given: &Calendar, at_ms: Millis) -> Option<Millis> {
    let covered_ms = given.covered_until_ms;
    if at_ms >= covered_ms {
        return None;
    }
    match not_ended(given, at_ms) {
        // Intervals never touch, so the calendar closes when this one ends, unless the computed range ends there too.
        Some(hours) if hours.from_ms <= at_ms => Some(hours.to_ms).filter(|to_ms| *to_ms < covered_ms),
        Some(hours) => Some(hours.from_ms.min(covered_ms)),
        None => Some(covered_ms),
    }
}

/// Returns whether a queue with this calendar is open now. A queue without a calendar is always open.
pub(crate) fn is_open(d: &Draft<'_>, calendar: Option<CalendarId>) -> bool {
    calendar.is_none_or(|id| d.calendar(id).is_ok_and(|row| row.open))
}

/// Returns the calendar's next opening time, or `None` if it is open or the time is unknown.
pub(crate) fn opens_ms(d: &Draft<'_>, calendar: Option<CalendarId>) -> Option<Millis> {
    let row = d.calendar(calendar?).ok()?;
    row.edge_ms.filter(|_| !row.open)
}

/// Returns the time at which the calendar closed, or `None` if it is open or does not exist.
pub(crate) fn closed_since_ms(d: &Draft<'_>, calendar: Option<CalendarId>) -> Option<Millis> {
    d.calendar(calendar?).ok()?.closed_since_ms
}

/// Creates or replaces a business hours calendar.
///
/// If `zones_release` is not empty, the command only refreshes the opening times using that release of the time zone
/// database. The calendar must then already exist with the same settings.
pub(crate) fn put(d: &mut Draft<'_>, id: CalendarId, given: &Calendar) -> Result<Receipt, Rejection> {
    if !given.zones_release.is_empty() && d.calendar(id)?.given.settings != given.settings {
        return Err(changed_concurrently("calendar"));
    }
    place(d, id, given)?;
    names_differ(d)?;
    Ok(d.receipt())
}

pub(crate) fn changed_concurrently(what: &str) -> Rejection {
    validate::invalid(
        "zones_release",
        format!("the {what} settings were modified during a time zone update; retry with the current settings"),
    )
}

/// Validates and stores a calendar. The caller checks that names are unique after storing all calendars.
pub(crate) fn place(d: &mut Draft<'_>, id: CalendarId, given: &Calendar) -> Result<(), Rejection> {
    check(given)?;
    let before = d.calendar(id).ok();
    let version = match &before {
        Some(row) if row.given == *given => return Ok(()),
        Some(row) if row.given.settings == given.settings => row.version,
        Some(row) => d.index.max(row.version + 1),
        None => d.index,
    };
    if before.is_none() {
        validate::at_most("number of calendars", d.calendars().len() + 1, limits::CALENDARS_MAX)?;
    }
    put_row(d, id, CalendarRow::at(given.clone(), version, d.at_ms));
    Ok(())
}

/// Checks that the tenant's calendars have unique names.
pub(crate) fn names_differ(d: &Draft<'_>) -> Result<(), Rejection> {
    let mut names = BTreeSet::new();
    for (_, row) in d.calendars() {
        if !names.insert(row.given.settings.name.clone()) {
            let what = format!("calendar `{}`", row.given.settings.name);
            return Err(Rejection::AlreadyExists { what });
        }
    }
    Ok(())
}

pub(crate) fn remove(d: &mut Draft<'_>, id: CalendarId) -> Result<Receipt, Rejection> {
    let row = d.calendar(id)?;
    if let Some((_, queue)) = d.queues().iter().find(|(_, row)| row.settings.calendar == Some(id)) {
        return Err(Rejection::InUse {
            what: format!("calendar `{}`", row.given.settings.name),
            by: format!("queue `{}`", queue.settings.name),
        });
    }
    if let Some(sla) = d.slas().policies.iter().find(|sla| sla.calendar == Some(id)) {
        return Err(Rejection::InUse {
            what: format!("calendar `{}`", row.given.settings.name),
            by: format!("SLA policy `{}`", sla.name),
        });
    }
    d.put_calendar(id, None);
    d.emit(Event::SettingsChanged);
    Ok(d.receipt())
}

/// Appends future periods of business hours to a calendar, and drops the periods that have ended.
pub(crate) fn extend(
    d: &mut Draft<'_>,
    id: CalendarId,
    version: u64,
    hours: &[OpenHours],
    covered_until_ms: Millis,
) -> Result<Receipt, Rejection> {
    let row = d.calendar(id)?;
    if row.version != version {
        return Err(Rejection::StaleVersion {
            expected: version,
            current: row.version,
        });
    }
    let known_ms = row.given.covered_until_ms;
    if covered_until_ms <= known_ms {
        let why =
            format!("{covered_until_ms} must be later than {known_ms}, the end of the period that the calendar covers");
        return Err(validate::invalid("covered_until_ms", why));
    }
    if let Some(first) = hours.first().filter(|first| first.from_ms < known_ms) {
        let why = format!(
            "new hours start at {}, but the calendar already covers the period until {known_ms}",
            first.from_ms
        );
        return Err(validate::invalid("hours", why));
    }
    let mut given = row.given.clone();
    given.covered_until_ms = covered_until_ms;
    given.hours.retain(|hours| hours.to_ms > d.at_ms);
    let mut more = hours.iter();
    // Rejoin an interval that was split at the end of the previously computed range.
    if let (Some(last), Some(first)) = (given.hours.last_mut(), hours.first())
        && last.to_ms == first.from_ms
    {
        last.to_ms = first.to_ms;
        more.next();
    }
    given.hours.extend(more);
    check(&given)?;
    put_row(d, id, CalendarRow::at(given, version, d.at_ms));
    Ok(d.receipt())
}

/// Opens or closes a calendar when its timer fires.
pub(crate) fn edge(d: &mut Draft<'_>, id: CalendarId) -> Result<Receipt, Rejection> {
    let row = d.calendar(id).map_err(|_| Rejection::NothingOutstanding)?;
    d.must_be_due(row.edge_ms)?;
    put_row(d, id, CalendarRow::at(row.given.clone(), row.version, d.at_ms));
    Ok(d.receipt())
}

/// Stores a calendar, and marks the queues that use it as open or closed to match.
fn put_row(d: &mut Draft<'_>, id: CalendarId, mut row: CalendarRow) {
    if !row.open {
        let before = d.calendar(id).ok().and_then(|before| before.closed_since_ms);
        row.closed_since_ms = before.or(Some(d.at_ms));
    }
    let open = row.open;
    d.put_calendar(id, Some(row));
    d.emit(Event::CalendarChanged { calendar: id, open });
    for (queue, row) in d.queues() {
        if row.settings.calendar == Some(id) && row.open != open {
            let row = Queue {
                open,
                ..Queue::clone(&row)
            };
            d.put_queue(queue, Some(Arc::new(row)));
        }
    }
}

fn check(given: &Calendar) -> Result<(), Rejection> {
    let s = &given.settings;
    validate::name("calendar name", &s.name)?;
    validate::name("time_zone", &s.time_zone)?;
    validate::text("zones_release", &given.zones_release)?;
    validate::at_most("number of weekly intervals", s.weekly.len(), limits::WEEKLY_HOURS_MAX)?;
    s.weekly.iter().try_for_each(weekly)?;
    validate::at_most(
        "number of calendar exceptions",
        s.exceptions.len(),
        limits::EXCEPTIONS_MAX,
    )?;
    s.exceptions.iter().try_for_each(exception)?;
    validate::at_most("number of open intervals", given.hours.len(), limits::OPEN_HOURS_MAX)?;
    let mut last_ms = None;
    for OpenHours { from_ms, to_ms } in &given.hours {
        if from_ms >= to_ms {
            return Err(validate::invalid(
                "hours",
                format!("the open interval {from_ms}–{to_ms} must end after it starts"),
            ));
        }
        if last_ms.is_some_and(|last_ms| last_ms >= *from_ms) {
            let why = format!("the open interval {from_ms}–{to_ms} must start after the previous interval ends");
            return Err(validate::invalid("hours", why));
        }
        last_ms = Some(*to_ms);
    }
    match last_ms.filter(|last_ms| *last_ms > given.covered_until_ms) {
        None => Ok(()),
        Some(last_ms) => {
            let why = format!(
                "{} must not be earlier than {last_ms}, the end of the last open interval",
                given.covered_until_ms
            );
            Err(validate::invalid("covered_until_ms", why))
        }
    }
}

fn weekly(hours: &WeeklyHours) -> Result<(), Rejection> {
    if !(1..=7).contains(&hours.weekday) {
        let why = format!("{} is not between 1 (Monday) and 7 (Sunday)", hours.weekday);
        return Err(validate::invalid("weekday", why));
    }
    minutes("weekly hours", hours.from_minute, hours.to_minute)
}

fn minutes(what: &str, from: u16, to: u16) -> Result<(), Rejection> {
    if from < to && to <= DAY_MINUTES {
        return Ok(());
    }
    let why = format!("{from}–{to} must be an increasing range of minutes within one day (0–{DAY_MINUTES})");
    Err(validate::invalid(what, why))
}

fn exception(day: &CalendarException) -> Result<(), Rejection> {
    validate::text("calendar exception name", &day.name)?;
    validate::at_most(
        "number of intervals in a calendar exception",
        day.hours.len(),
        limits::WEEKLY_HOURS_MAX,
    )?;
    let parts: Vec<&str> = day.date.split('-').collect();
    let number = |text: &str, digits: usize| {
        let plain = text.len() == digits && text.bytes().all(|byte| byte.is_ascii_digit());
        text.parse::<u16>().ok().filter(|_| plain)
    };
    let (year, month_day) = match parts[..] {
        [year, month, date] => (number(year, 4).is_some(), (number(month, 2), number(date, 2))),
        [month, date] => (true, (number(month, 2), number(date, 2))),
        _ => (false, (None, None)),
    };
    let is_date = matches!(month_day, (Some(1..=12), Some(1..=31)));
    if !(year && is_date) {
        let date: String = day.date.chars().take(limits::NAME_MAX_BYTES).collect();
        let why = format!("`{date}` is not a date in the format YYYY-MM-DD or MM-DD");
        return Err(validate::invalid("calendar exception", why));
    }
    day.hours
        .iter()
        .try_for_each(|(from, to)| minutes("exception hours", *from, *to))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn calendar(hours: &[(Millis, Millis)], covered_until_ms: Millis) -> Calendar {
        Calendar {
            hours: hours
                .iter()
                .map(|&(from_ms, to_ms)| OpenHours { from_ms, to_ms })
                .collect(),
            covered_until_ms,
            ..Calendar::default()
        }
    }

    /// Checks that `next_edge` finds the same opening or closing time as a scan of every millisecond.
    #[test]
    fn next_edge_matches_a_brute_force_scan() {
        let some = [
            calendar(&[], 0),
            calendar(&[], 10),
            calendar(&[(3, 5), (7, 9)], 12),
            calendar(&[(0, 4), (6, 12)], 12),
            calendar(&[(3, 12)], 12),
        ];
        for given in &some {
            for at_ms in 0..20 {
                let now = open_at(given, at_ms);
                let walked = (at_ms + 1..40).find(|later| open_at(given, *later) != now);
                assert_eq!(next_edge(given, at_ms), walked, "{given:?} at {at_ms}");
            }
        }
        assert!(!open_at(&some[2], 2) && open_at(&some[2], 3) && !open_at(&some[2], 5) && open_at(&some[2], 12));
    }

    #[test]
    fn exception_dates_are_validated() {
        let on = |date: &str| {
            exception(&CalendarException {
                date: date.to_owned(),
                name: String::new(),
                hours: vec![(540, 720)],
            })
        };
        assert!(on("2026-12-25").is_ok() && on("01-01").is_ok());
        for wrong in ["", "25.12.2026", "2026-13-01", "2026-1-1", "12-32", "26-12-25", "+1-01"] {
            assert!(on(wrong).is_err(), "{wrong}");
        }
    }
}
