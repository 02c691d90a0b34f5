//! Lints for business hours: calendars that never open, outdated holidays, one-minute gaps and queues without a
//! calendar.

use std::collections::BTreeMap;

use routing::ids::{CalendarId, Millis};
use routing::settings::CalendarSettings;

use super::{FindingSubject, Linter, spot, step};
use crate::calendars::{DAY_MINUTES, ExceptionDate, WEEKDAYS, build, check, clock, days_until};

/// The linter warns if a calendar's last dated exception, such as a holiday, is fewer than this many days away.
const HOLIDAYS_AHEAD_DAYS: i64 = 60;

impl Linter<'_> {
    pub(super) fn calendars(&mut self, now_ms: Millis) {
        let policy = self.policy;
        let used = |id| {
            policy.queues.values().any(|queue| queue.calendar == Some(id))
                || policy.slas.iter().any(|sla| sla.calendar == Some(id))
        };
        for (id, calendar) in &policy.calendars {
            let at = |key| spot(FindingSubject::Calendar(*id), key);
            let wrong = check(&calendar.settings);
            let sound = wrong.is_empty();
            for error in wrong {
                self.error("calendar_invalid", at(""), error.to_string());
            }
            if sound && build(&calendar.settings, now_ms).is_ok_and(|made| made.hours.is_empty()) {
                self.error(
                    "calendar_never_open",
                    at("weekly"),
                    "the calendar has no opening hours within the next year",
                );
            }
            if sound {
                self.lost_minutes(*id, &calendar.settings);
            }
            if !used(*id) {
                self.warning("calendar_unused", at(""), "no queue or SLA policy uses this calendar");
            }
            let dates = calendar
                .settings
                .exceptions
                .iter()
                .map(|exception| ExceptionDate::parse(&exception.date));
            // Beside holidays that repeat, a single date is a special closure and not the end of a list.
            let dated = Vec::from_iter(dates.filter_map(|date| match date {
                Ok(ExceptionDate::Once(date)) => Some(date),
                _ => None,
            }));
            let is_special = dated.len() == 1 && calendar.settings.exceptions.len() > 1;
            if let Some(last) = dated.into_iter().max()
                && !is_special
                && days_until(last, now_ms) < HOLIDAYS_AHEAD_DAYS
            {
                let why = format!("the last dated exception is {last}; add any holidays after that date");
                self.warning("calendar_holidays_end", at("exceptions"), why);
            }
        }
        if policy.queues.values().any(|queue| queue.calendar.is_some()) {
            for (id, _) in policy.queues.iter().filter(|(_, queue)| queue.calendar.is_none()) {
                let why = "this queue has no calendar and is always open, while other queues have business hours";
                self.warning("queue_without_hours", spot(FindingSubject::Queue(*id), "calendar"), why);
            }
        }
    }
    /// Warns about opening hours such as `00:00-23:59`, which leave a one-minute gap because the end time is exclusive.
    fn lost_minutes(&mut self, id: CalendarId, settings: &CalendarSettings) {
        // Weekdays with the same gap share one warning.
        let mut weekly: BTreeMap<LostMinute, Vec<&str>> = BTreeMap::new();
        for (weekday, name) in (1..).zip(WEEKDAYS) {
            let day = settings.weekly.iter().filter(|hours| hours.weekday == weekday);
            for lost in lost_minutes(day.map(|hours| (hours.from_minute, hours.to_minute)).collect()) {
                weekly.entry(lost).or_default().push(name);
            }
        }
        for (lost, days) in weekly {
            let why = format!("{}: {}", days.join(", "), lost.describe());
            self.warning(
                "calendar_minute_lost",
                spot(FindingSubject::Calendar(id), "weekly"),
                why,
            );
        }
        for (at, exception) in settings.exceptions.iter().enumerate() {
            for lost in lost_minutes(exception.hours.clone()) {
                let why = format!("{}: {}", exception.date, lost.describe());
                self.warning(
                    "calendar_minute_lost",
                    step(FindingSubject::Calendar(id), "exceptions", at),
                    why,
                );
            }
        }
    }
}

/// A one-minute gap in opening hours, with the time range as written and as corrected.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct LostMinute {
    minute: u16,
    written: (u16, u16),
    right: (u16, u16),
}

impl LostMinute {
    fn describe(self) -> String {
        let hours = |(from, to)| format!("{}-{}", clock(from), clock(to));
        let (minute, written, right) = (clock(self.minute), hours(self.written), hours(self.right));
        format!("closed for one minute at {minute}; use \"{right}\" instead of \"{written}\"")
    }
}

fn lost_minutes(mut hours: Vec<(u16, u16)>) -> Vec<LostMinute> {
    hours.sort_unstable();
    let opens_again = |minute: u16| minute == DAY_MINUTES || hours.iter().any(|(from, _)| *from == minute);
    let ends = hours
        .iter()
        .filter(|(_, to)| opens_again(to + 1))
        .map(|(from, to)| LostMinute {
            minute: *to,
            written: (*from, *to),
            right: (*from, to + 1),
        });
    let begins = hours
        .iter()
        .filter(|(from, _)| *from == 1)
        .map(|(from, to)| LostMinute {
            minute: 0,
            written: (*from, *to),
            right: (0, *to),
        });
    begins.chain(ends).collect()
}
