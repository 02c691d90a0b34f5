//! When a scheduled report is due, and which days it covers.

use jiff::civil::{Date, Weekday};
use jiff::{Timestamp, ToSpan};
use policy::resources::{ReportFrequency, ReportSchedule};
use routing::ids::Millis;

use crate::calendar;

fn local_date(schedule: &ReportSchedule, at_ms: Millis) -> Option<Date> {
    let zone = calendar::time_zone(Some(&schedule.time_zone)).ok()?;
    Some(
        zone.to_datetime(Timestamp::from_millisecond(i64::try_from(at_ms).ok()?).ok()?)
            .date(),
    )
}

fn starts_period(frequency: ReportFrequency, date: Date) -> bool {
    match frequency {
        ReportFrequency::Daily => true,
        ReportFrequency::Weekly => date.weekday() == Weekday::Monday,
        ReportFrequency::Monthly => date.day() == 1,
    }
}

/// Returns the first due time after `after_ms`. A time that the clock skips is late by the gap, and one that it repeats
/// is due only the first time.
pub(super) fn next_due_ms(schedule: &ReportSchedule, after_ms: Millis) -> Option<Millis> {
    let (zone, time) = (
        calendar::time_zone(Some(&schedule.time_zone)).ok()?,
        schedule.time_of_day()?,
    );
    let days = local_date(schedule, after_ms)?.series(1_i32.days());
    days.filter(|date| starts_period(schedule.frequency, *date))
        .filter_map(|date| u64::try_from(zone.to_timestamp(date.to_datetime(time)).ok()?.as_millisecond()).ok())
        .find(|due_ms| *due_ms > after_ms)
}

/// Returns the first and the last day of the latest period that is complete at `at_ms`.
pub(super) fn covered_days(schedule: &ReportSchedule, at_ms: Millis) -> Option<(Date, Date)> {
    let days = local_date(schedule, at_ms)?.series((-1_i32).days());
    let mut starts = days.filter(|date| starts_period(schedule.frequency, *date));
    let last = starts.next()?.yesterday().ok()?;
    Some((starts.next()?, last))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_period_is_due_once_across_daylight_saving_changes() {
        let ms = |text: &str| text.parse::<Timestamp>().unwrap().as_millisecond() as u64;
        for (frequency, after, due, days) in [
            (
                "daily",
                "2024-03-30T01:30Z",
                "2024-03-31T01:30Z",
                "2024-03-30 2024-03-30",
            ),
            (
                "daily",
                "2024-10-27T00:30Z",
                "2024-10-28T01:30Z",
                "2024-10-27 2024-10-27",
            ),
            (
                "weekly",
                "2024-03-27T00:00Z",
                "2024-04-01T00:30Z",
                "2024-03-25 2024-03-31",
            ),
            (
                "monthly",
                "2024-02-01T01:30Z",
                "2024-03-01T01:30Z",
                "2024-02-01 2024-02-29",
            ),
        ] {
            let schedule = serde_json::json!({
                "report": "overview", "frequency": frequency, "time": "02:30", "time_zone": "Europe/Berlin",
                "recipients": [], "mailbox": "",
            });
            let schedule = serde_json::from_value(schedule).unwrap();
            assert_eq!(next_due_ms(&schedule, ms(after)), Some(ms(due)), "{after}");
            let (first, last) = covered_days(&schedule, ms(due)).unwrap();
            assert_eq!(format!("{first} {last}"), days);
        }
    }
}
