//! Report intervals that follow the clock and the calendar of a time zone.

use engine::reports::within;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};
use routing::ids::Millis;
use runtime::limits::REPORT_LINES_MAX;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

const HOUR_MS: Millis = 3_600_000;

/// The length of a report's intervals, in local time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CalendarInterval {
    /// An hour of the local clock.
    Hour,
    /// A day, which has 23 or 25 hours when daylight saving time begins or ends.
    Day,
    /// A week that starts on Monday.
    Week,
    /// A calendar month.
    Month,
}

/// Looks up an IANA time zone, or returns UTC.
///
/// # Errors
/// Returns `bad_parameter` if the zone is unknown.
pub(crate) fn time_zone(name: Option<&str>) -> Result<TimeZone, Problem> {
    let Some(name) = name else { return Ok(TimeZone::UTC) };
    let zone = policy::time_zones::current().get(name);
    zone.ok_or_else(|| {
        let detail = format!("unknown time zone `{name}`; use an IANA name such as Asia/Tokyo");
        Problem::bad_request("bad_parameter", detail)
    })
}

fn timestamp(at_ms: Millis) -> Option<Timestamp> {
    Timestamp::from_millisecond(i64::try_from(at_ms).ok()?).ok()
}

/// Formats a time as RFC 3339 with the zone's offset.
pub(crate) fn local_time(zone: &TimeZone, at_ms: Millis) -> Option<String> {
    let at = timestamp(at_ms)?;
    Some(at.display_with_offset(zone.to_offset(at)).to_string())
}

impl CalendarInterval {
    /// Returns the start and the end of the interval that contains `at_ms`, or `None` beyond the year 9999.
    fn around(self, zone: &TimeZone, at_ms: Millis) -> Option<(Millis, Millis)> {
        let local = zone.to_datetime(timestamp(at_ms)?);
        let date = local.date();
        let (first, length) = match self {
            Self::Hour => {
                let seconds = u64::from(local.minute().unsigned_abs()) * 60 + u64::from(local.second().unsigned_abs());
                let past_ms = seconds * 1_000 + at_ms % 1_000;
                return Some((at_ms.saturating_sub(past_ms), at_ms + HOUR_MS - past_ms));
            }
            Self::Day => (date, 1_i32.days()),
            Self::Week => {
                let past = i32::from(date.weekday().to_monday_zero_offset());
                (date.checked_sub(past.days()).ok()?, 7_i32.days())
            }
            Self::Month => (date.first_of_month(), 1_i32.months()),
        };
        // If the clock skips midnight, the day starts at the first time that exists.
        let midnight = |date: Date| {
            let at_ms = date.to_zoned(zone.clone()).ok()?.timestamp().as_millisecond();
            Some(u64::try_from(at_ms).unwrap_or(0))
        };
        Some((midnight(first)?, midnight(first.checked_add(length).ok()?)?))
    }

    /// Returns the starts of the intervals that overlap a period.
    ///
    /// # Errors
    /// Returns `too_large` if there are too many, and `bad_parameter` beyond the year 9999.
    pub(crate) fn starts(self, zone: &TimeZone, from_ms: Millis, until_ms: Millis) -> Result<Vec<Millis>, Problem> {
        let (mut starts, mut at_ms) = (Vec::new(), from_ms);
        while at_ms < until_ms {
            let (start_ms, end_ms) = self
                .around(zone, at_ms)
                .ok_or_else(|| Problem::bad_request("bad_parameter", "the time range must end before the year 9999"))?;
            starts.push(if starts.is_empty() { start_ms } else { at_ms });
            within(
                "the number of intervals in this time range",
                starts.len(),
                REPORT_LINES_MAX,
            )?;
            at_ms = end_ms.max(at_ms + 1);
        }
        Ok(starts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn starts(interval: CalendarInterval, zone: &str, from: &str, until: &str) -> Vec<String> {
        let zone = time_zone(Some(zone)).unwrap();
        let ms = |text: &str| text.parse::<Timestamp>().unwrap().as_millisecond() as u64;
        let starts = interval.starts(&zone, ms(from), ms(until)).unwrap();
        starts
            .into_iter()
            .filter_map(|at_ms| local_time(&zone, at_ms))
            .collect()
    }

    #[test]
    fn days_follow_daylight_saving_time() {
        assert_eq!(
            starts(
                CalendarInterval::Day,
                "Europe/Berlin",
                "2024-03-31T10:00Z",
                "2024-04-01T10:00Z"
            ),
            ["2024-03-31T00:00:00+01:00", "2024-04-01T00:00:00+02:00"]
        );
        assert_eq!(
            starts(
                CalendarInterval::Day,
                "America/Sao_Paulo",
                "2017-10-15T12:00Z",
                "2017-10-15T13:00Z"
            ),
            ["2017-10-15T01:00:00-02:00"]
        );
    }

    #[test]
    fn hours_weeks_and_months_follow_a_45_minute_offset() {
        let starts = |interval, until| starts(interval, "Asia/Kathmandu", "2024-02-29T00:00Z", until);
        assert_eq!(
            starts(CalendarInterval::Hour, "2024-02-29T01:00Z"),
            ["2024-02-29T05:00:00+05:45", "2024-02-29T06:00:00+05:45"]
        );
        assert_eq!(
            starts(CalendarInterval::Week, "2024-03-05T00:00Z"),
            ["2024-02-26T00:00:00+05:45", "2024-03-04T00:00:00+05:45"]
        );
        assert_eq!(
            starts(CalendarInterval::Month, "2024-03-05T00:00Z"),
            ["2024-02-01T00:00:00+05:45", "2024-03-01T00:00:00+05:45"]
        );
    }

    #[test]
    fn unknown_zones_and_too_many_intervals_are_rejected() {
        assert!(time_zone(Some("Europe/Nowhere")).is_err());
        assert!(CalendarInterval::Hour.starts(&TimeZone::UTC, 0, 1 << 42).is_err());
    }
}
