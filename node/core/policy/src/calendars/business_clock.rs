//! Business time over a period that may be in the past. A stored calendar has only its future hours.

use routing::ids::Millis;
use routing::settings::{CalendarSettings, OpenHours};

use super::{CalendarError, hours};
use crate::time_zones::current;

/// A clock that runs only during a calendar's business hours.
#[derive(Clone, Debug)]
pub struct BusinessClock {
    from_ms: Millis,
    /// The open intervals in ascending order, each with the clock's reading at its end.
    intervals: Vec<(OpenHours, u64)>,
}

impl BusinessClock {
    /// Creates a clock that reads zero at `from_ms` and is correct until `until_ms`.
    ///
    /// # Errors
    /// Returns an error if the settings are invalid or a date is outside the supported range.
    pub fn new(settings: &CalendarSettings, from_ms: Millis, until_ms: Millis) -> Result<Self, CalendarError> {
        let (mut intervals, mut covered_ms, mut reading_ms) = (Vec::new(), from_ms, 0);
        while covered_ms < until_ms {
            let (open, end_ms) = hours(&current(), settings, covered_ms, covered_ms)?;
            for interval in open {
                reading_ms += interval.to_ms - interval.from_ms;
                intervals.push((interval, reading_ms));
            }
            covered_ms = end_ms;
        }
        Ok(Self { from_ms, intervals })
    }

    /// Creates a clock on which all time counts.
    pub fn always_open() -> Self {
        let all_time = OpenHours {
            from_ms: 0,
            to_ms: Millis::MAX,
        };
        Self {
            from_ms: 0,
            intervals: vec![(all_time, Millis::MAX)],
        }
    }

    /// Returns the business time that has passed by `at_ms` in milliseconds, or `None` if that is before the clock's start.
    pub fn reading_ms(&self, at_ms: Millis) -> Option<u64> {
        let begun = self.intervals.partition_point(|(open, _)| open.from_ms < at_ms);
        let last = self.intervals[..begun].last();
        let reading_ms = last.map_or(0, |(open, end_ms)| end_ms - open.to_ms.saturating_sub(at_ms));
        (at_ms >= self.from_ms).then_some(reading_ms)
    }

    /// Returns the earliest time at which the nonzero `duration_ms` of business time has passed since `start_ms`. Returns
    /// `None` if the start or the result is outside the clock's period.
    pub fn deadline_ms(&self, start_ms: Millis, duration_ms: u64) -> Option<Millis> {
        let target_ms = self.reading_ms(start_ms)?.checked_add(duration_ms)?;
        let index = self.intervals.partition_point(|(_, end_ms)| *end_ms < target_ms);
        let (open, end_ms) = self.intervals.get(index)?;
        Some(open.to_ms - (end_ms - target_ms))
    }

    /// Returns the time before which a period must have begun to last the nonzero `duration_ms` of business time by `at_ms`.
    /// Returns 0 if the clock has not run for that long.
    pub fn started_before_ms(&self, at_ms: Millis, duration_ms: u64) -> Millis {
        let latest_ms = self
            .reading_ms(at_ms)
            .and_then(|now_ms| now_ms.checked_sub(duration_ms));
        latest_ms
            .and_then(|reading_ms| self.deadline_ms(self.from_ms, reading_ms + 1))
            .unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use routing::settings::{CalendarException, WeeklyHours};

    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    fn at(time: &str) -> Millis {
        time.parse::<jiff::Timestamp>().unwrap().as_millisecond() as Millis
    }

    #[test]
    fn deadlines_skip_weekends_and_holidays_across_daylight_saving_changes() {
        let weekday = |weekday| WeeklyHours {
            weekday,
            from_minute: 9 * 60,
            to_minute: 17 * 60,
        };
        let holiday = CalendarException {
            date: "2025-10-27".to_owned(),
            name: String::new(),
            hours: Vec::new(),
        };
        let settings = CalendarSettings {
            name: "office".to_owned(),
            time_zone: "Europe/Berlin".to_owned(),
            weekly: (1..=5).map(weekday).collect(),
            exceptions: vec![holiday],
        };
        let clock = BusinessClock::new(&settings, at("2024-01-01T00:00Z"), at("2026-01-01T00:00Z")).unwrap();
        for (start, hours, expected) in [
            ("2025-10-24T16:00+02:00", 1, "2025-10-24T17:00+02:00"),
            ("2025-10-24T16:00+02:00", 4, "2025-10-28T12:00+01:00"),
            ("2025-10-25T10:00+02:00", 9, "2025-10-29T10:00+01:00"),
        ] {
            assert_eq!(
                clock.deadline_ms(at(start), hours * HOUR_MS),
                Some(at(expected)),
                "{start}"
            );
            let is_due = |at_ms| at(start) < clock.started_before_ms(at_ms, hours * HOUR_MS);
            assert!(is_due(at(expected)) && !is_due(at(expected) - 1), "{start}");
        }
        assert_eq!(clock.deadline_ms(at("2023-12-31T00:00Z"), HOUR_MS), None);
    }
}
