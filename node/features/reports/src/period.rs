//! Periods of whole local days, and the periods that they are compared with.

use engine::service::report_cutoff;
use engine::{AppState, query};
use jiff::ToSpan;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use routing::ids::{Millis, TenantId};
use routing::report::{QUARTER_HOUR_MS, quarter_hour_of};
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;

use crate::calendar::{self, CalendarInterval};

/// The longest period, which is ten years.
const DAYS_MAX: i32 = 3_660;

/// The period that a report is compared with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ReportComparison {
    /// The same number of days, or of whole months, immediately before.
    #[default]
    Previous,
    /// The same dates one year earlier.
    Year,
    /// No comparison.
    None,
}

#[derive(Clone, Debug)]
pub(crate) struct Period {
    pub zone: TimeZone,
    pub first: Date,
    pub last: Date,
    pub from_ms: Millis,
    /// The exclusive end. It is before the end of `last` if the period is running, or is compared with one that is.
    pub until_ms: Millis,
    /// The time before which the tenant's report data has expired, or 0.
    cutoff_ms: Millis,
    /// Whether days were left out, because their report data has expired.
    is_shortened: bool,
}

fn midnight(date: Date, zone: &TimeZone) -> Millis {
    let start = date.to_zoned(zone.clone());
    start.map_or(0, |start| {
        u64::try_from(start.timestamp().as_millisecond()).unwrap_or(0)
    })
}

fn day_after(date: Date) -> Date {
    date.saturating_add(1_i32.days())
}

impl Period {
    fn whole(first: Date, last: Date, zone: &TimeZone) -> Self {
        Self {
            zone: zone.clone(),
            first,
            last,
            from_ms: midnight(first, zone),
            until_ms: midnight(day_after(last), zone),
            cutoff_ms: 0,
            is_shortened: false,
        }
    }

    /// Parses a request's period in the time zone `zone`, or else in the workspace's. It leaves out the days whose
    /// report data has expired, and fails with `report_data_expired` if no day remains.
    pub(crate) async fn load(
        state: &AppState,
        tenant: TenantId,
        from: &str,
        to: &str,
        zone: Option<String>,
    ) -> Result<Self, Problem> {
        let zone = match zone {
            Some(zone) => zone,
            None => state.query(tenant, query::TimeZone).await?,
        };
        let zone = calendar::time_zone(Some(zone.as_str()).filter(|name| !name.is_empty()))?;
        let period = Self::parse(from, to, &zone, runtime::clock::now_ms())?;
        period.without_days_before(report_cutoff::get(state, tenant).await?)
    }

    /// Leaves out each day that begins before `cutoff_ms`.
    fn without_days_before(mut self, cutoff_ms: Millis) -> Result<Self, Problem> {
        self.cutoff_ms = cutoff_ms;
        while self.from_ms < cutoff_ms {
            if self.first == self.last {
                return Err(report_cutoff::expired(cutoff_ms));
            }
            self.first = day_after(self.first);
            self.from_ms = midnight(self.first, &self.zone);
            self.is_shortened = true;
        }
        Ok(self)
    }

    /// Returns the period to compare with, unless some of its data has expired. The second value is the cutoff, if that has
    /// shortened this period or removed the other.
    pub(crate) fn unexpired_comparison(&self, comparison: ReportComparison) -> (Option<Self>, Option<Millis>) {
        match self.comparison(comparison) {
            Some(earlier) if earlier.from_ms < self.cutoff_ms => (None, Some(self.cutoff_ms)),
            earlier => (earlier, self.is_shortened.then_some(self.cutoff_ms)),
        }
    }

    /// Parses two inclusive dates. A running period ends with the current quarter hour.
    pub(crate) fn parse(from: &str, to: &str, zone: &TimeZone, now_ms: Millis) -> Result<Self, Problem> {
        let parse = |name: &str, text: &str| {
            let date = Date::strptime("%Y-%m-%d", text)
                .ok()
                .filter(|date| (1990..3000).contains(&date.year()));
            date.ok_or_else(|| {
                Problem::bad_request(
                    "bad_parameter",
                    format!("{name}: expected a date from 1990 on, such as 2026-01-31"),
                )
            })
        };
        let mut period = Self::whole(parse("from", from)?, parse("to", to)?, zone);
        if !(1..=DAYS_MAX).contains(&period.days()) {
            return Err(Problem::bad_request(
                "bad_parameter",
                "`to` must not be before `from`, or more than ten years after it",
            ));
        }
        if period.from_ms <= now_ms {
            period.until_ms = period.until_ms.min(quarter_hour_of(now_ms) + QUARTER_HOUR_MS);
        }
        Ok(period)
    }

    fn days(&self) -> i32 {
        (self.last - self.first).get_days() + 1
    }

    pub(crate) fn comparison(&self, comparison: ReportComparison) -> Option<Self> {
        let end = day_after(self.last);
        let month = |date: Date| i32::from(date.year()) * 12 + i32::from(date.month());
        let shift = match comparison {
            ReportComparison::None => return None,
            ReportComparison::Year => 1_i32.years(),
            ReportComparison::Previous if self.first.day() == 1 && end.day() == 1 => {
                (month(end) - month(self.first)).months()
            }
            ReportComparison::Previous => self.days().days(),
        };
        let first = self.first.saturating_sub(shift);
        let mut earlier = Self::whole(
            first,
            end.saturating_sub(shift).yesterday().ok()?.max(first),
            &self.zone,
        );
        // Otherwise every morning would look like a collapse in volume.
        if self.until_ms < midnight(end, &self.zone) {
            earlier.until_ms = earlier.until_ms.min(earlier.from_ms + (self.until_ms - self.from_ms));
        }
        Some(earlier)
    }

    pub(crate) fn default_interval(&self) -> CalendarInterval {
        match self.days() {
            ..=2 => CalendarInterval::Hour,
            3..=92 => CalendarInterval::Day,
            93..=300 => CalendarInterval::Week,
            _ => CalendarInterval::Month,
        }
    }

    /// Returns the starts of the intervals. The first one starts with the period.
    pub(crate) fn starts(&self, interval: CalendarInterval) -> Result<Vec<Millis>, Problem> {
        let starts = interval.starts(&self.zone, self.from_ms, self.until_ms)?;
        Ok(starts.into_iter().map(|start_ms| start_ms.max(self.from_ms)).collect())
    }

    /// Returns the length in calendar months, counting each month by the share of it that the period covers.
    pub(crate) fn months(&self) -> f64 {
        let months = self
            .first
            .first_of_month()
            .series(1_i32.months())
            .take_while(|month| *month <= self.last);
        let share = |month: Date| {
            let Self { from_ms, until_ms, .. } = Self::whole(month, month.last_of_month(), &self.zone);
            until_ms.min(self.until_ms).saturating_sub(from_ms.max(self.from_ms)) as f64 / (until_ms - from_ms) as f64
        };
        months.map(share).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    fn period(from: &str, to: &str, now_ms: Millis) -> Period {
        Period::parse(from, to, &TimeZone::get("Europe/Berlin").unwrap(), now_ms).unwrap()
    }

    #[test]
    fn comparisons_follow_the_calendar() {
        for (from, to, comparison, expected) in [
            (
                "2024-03-01",
                "2024-03-31",
                ReportComparison::Previous,
                "2024-02-01 2024-02-29",
            ),
            (
                "2024-03-04",
                "2024-03-10",
                ReportComparison::Previous,
                "2024-02-26 2024-03-03",
            ),
            (
                "2025-02-01",
                "2025-02-28",
                ReportComparison::Year,
                "2024-02-01 2024-02-29",
            ),
            (
                "2024-02-28",
                "2024-02-28",
                ReportComparison::Year,
                "2023-02-28 2023-02-28",
            ),
        ] {
            let earlier = period(from, to, 0).comparison(comparison).unwrap();
            assert_eq!(format!("{} {}", earlier.first, earlier.last), expected);
        }
        assert_eq!(
            period("2024-03-31", "2024-03-31", 0)
                .starts(CalendarInterval::Hour)
                .unwrap()
                .len(),
            23
        );
        assert_eq!(period("2024-02-01", "2024-04-15", 0).months(), 2.5);
    }

    #[test]
    fn expired_days_are_left_out_and_not_compared_with() {
        // In Berlin, the day of the cutoff has begun an hour before it.
        let cutoff_ms = period("2024-03-05", "2024-03-05", 0).from_ms + HOUR_MS;
        let kept = |from: &str, to: &str| period(from, to, 0).without_days_before(cutoff_ms);
        assert_eq!(
            kept("2024-03-01", "2024-03-05").unwrap_err().code,
            "report_data_expired"
        );
        for (from, first, has_comparison) in [
            ("2024-03-01", "2024-03-06", false),
            ("2024-03-10", "2024-03-10", false),
            ("2024-03-19", "2024-03-19", true),
        ] {
            let period = kept(from, "2024-03-20").unwrap();
            let (earlier, expired_before_ms) = period.unexpired_comparison(ReportComparison::Previous);
            assert_eq!(period.first.to_string(), first);
            assert_eq!(earlier.is_some(), has_comparison, "{from}");
            assert_eq!(expired_before_ms, (!has_comparison).then_some(cutoff_ms), "{from}");
        }
    }

    #[test]
    fn a_running_period_is_compared_with_an_equal_part() {
        let start_ms = period("2024-05-02", "2024-05-02", 0).from_ms;
        let today = period("2024-05-02", "2024-05-02", start_ms + 9 * HOUR_MS - 1);
        let yesterday = today.comparison(ReportComparison::Previous).unwrap();
        assert_eq!(
            (yesterday.from_ms, yesterday.until_ms),
            (start_ms - 24 * HOUR_MS, start_ms - 15 * HOUR_MS)
        );
    }
}
