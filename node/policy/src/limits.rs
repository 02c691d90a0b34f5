//! How far calendars reach. Those of the replicated state are in [`routing::limits`].

use std::time::Duration;

/// Days ahead for which calendars and the tenant's days are made.
pub const CALENDAR_DAYS: u64 = 400;
/// When less than so many days are left, more are made.
pub const CALENDAR_DAYS_LEFT: u64 = 200;
/// Between looks at the host's rules of time zones.
pub const TIME_ZONES_CHECK_INTERVAL: Duration = Duration::from_secs(300);

const _: () = assert!(CALENDAR_DAYS_LEFT < CALENDAR_DAYS);
