//! Conversion between Unix time and business time.
//!
//! Each calendar has a running total of the time for which it has been open, like an odometer. A clock stores the total
//! at its start, so it needs none of the calendar's history. When the hours change, the time that has already been
//! counted stays counted.

use serde::{Deserialize, Serialize};

use crate::ids::Millis;
use crate::settings::Calendar;

/// A calendar's total open time, as of its last change, opening or closing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Odometer {
    pub at_ms: Millis,
    pub open_ms: u64,
}

/// The time that counts toward an SLA.
#[derive(Clone, Copy, Debug)]
pub(crate) enum BusinessTime<'a> {
    /// All time counts.
    Always,
    /// A calendar's business hours count. A deleted calendar is `None`, and never opens again.
    Hours(Odometer, Option<&'a Calendar>),
}

impl BusinessTime<'_> {
    /// Returns the total business time at `at_ms`, which must not precede the odometer's time.
    pub(crate) fn total_ms(self, at_ms: Millis) -> u64 {
        let Self::Hours(odometer, calendar) = self else {
            return at_ms;
        };
        open_intervals(calendar, odometer.at_ms)
            .take_while(|(from_ms, _)| *from_ms < at_ms)
            .fold(odometer.open_ms, |total_ms, (from_ms, to_ms)| {
                total_ms.saturating_add(to_ms.min(at_ms) - from_ms)
            })
    }

    /// Returns the earliest time by which the nonzero `duration_ms` of business time has passed since `start_ms`.
    pub(crate) fn deadline_ms(self, start_ms: Millis, mut duration_ms: u64) -> Millis {
        let Self::Hours(_, calendar) = self else {
            return start_ms.saturating_add(duration_ms);
        };
        for (from_ms, to_ms) in open_intervals(calendar, start_ms) {
            if duration_ms <= to_ms - from_ms {
                return from_ms + duration_ms;
            }
            duration_ms -= to_ms - from_ms;
        }
        Millis::MAX
    }
}

/// Returns the open intervals from `start_ms` on, as (start, end). As for queues, a calendar is always open beyond the
/// period that it covers.
fn open_intervals(calendar: Option<&Calendar>, start_ms: Millis) -> impl Iterator<Item = (Millis, Millis)> {
    calendar.into_iter().flat_map(move |calendar| {
        let first = calendar.hours.partition_point(|hours| hours.to_ms <= start_ms);
        let covered = calendar.hours[first..].iter().map(|hours| (hours.from_ms, hours.to_ms));
        covered
            .chain([(calendar.covered_until_ms, Millis::MAX)])
            .map(move |(from_ms, to_ms)| (from_ms.max(start_ms), to_ms))
    })
}
