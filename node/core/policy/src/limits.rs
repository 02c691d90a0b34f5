//! Limits for calendars and time zones. The limits of the replicated state are in [`routing::limits`].

use std::time::Duration;

/// The number of days ahead for which business hours and day boundaries are precomputed.
pub const CALENDAR_DAYS: u64 = 400;
/// A calendar's precomputed opening hours are extended when fewer than this many days of them remain.
pub const CALENDAR_DAYS_LEFT: u64 = 200;
/// The interval between checks for a newer time zone database on the host.
pub const TIME_ZONES_CHECK_INTERVAL: Duration = Duration::from_secs(300);

const _: () = assert!(CALENDAR_DAYS_LEFT < CALENDAR_DAYS);
