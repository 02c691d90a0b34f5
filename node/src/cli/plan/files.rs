//! Input and output files, and the time zone in which they are read.

use std::fmt::Display;
use std::path::Path;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use planning::LocalDate;
use planning::staffing::ContactCenter;
use policy::tenant_file::{Existing, TenantFile};
use routing::ids::Millis;

use super::progress::note;
use crate::cli::{CliError, read_file};

pub(super) fn invalid(error: impl Display) -> CliError {
    CliError::Usage(error.to_string())
}

/// Reads and parses a file. An error names the file.
pub(super) fn parse_file<T, E: Display>(path: &Path, parse: impl FnOnce(&str) -> Result<T, E>) -> Result<T, CliError> {
    parse(&read_file(path)?).map_err(|error| invalid(format!("{}: {error}", path.display())))
}

pub(super) fn write_file(path: &Path, text: &str) -> Result<(), CliError> {
    std::fs::write(path, text).map_err(|error| anyhow::anyhow!("{}: {error}", path.display()))?;
    note(format!("wrote {}", path.display()));
    Ok(())
}

/// Reads the routing policy and the agents of a tenant file.
pub(super) fn read_center(path: &Path) -> Result<ContactCenter, CliError> {
    let file = TenantFile::parse(&path.display().to_string(), &read_file(path)?, std::env::vars())?;
    let planned = file.plan(&Existing::default()).map_err(invalid)?;
    Ok(ContactCenter {
        policy: planned.policy,
        agents: planned.agents.into_iter().map(|(_, agent)| agent).collect(),
    })
}

/// Returns the given time zone, or else that of the policy or its first calendar, or else UTC.
pub(super) fn zone_name<'a>(given: Option<&'a str>, center: Option<&'a ContactCenter>) -> &'a str {
    let of_policy = center.and_then(|ContactCenter { policy, .. }| {
        let calendars = policy.calendars.values().map(|calendar| &calendar.settings.time_zone);
        [&policy.routing.time_zone]
            .into_iter()
            .chain(calendars)
            .find(|name| !name.is_empty())
    });
    given.or(of_policy.map(String::as_str)).unwrap_or("UTC")
}

pub(super) fn time_zone(name: &str) -> Result<TimeZone, CliError> {
    policy::calendars::zone(name).map_err(invalid)
}

pub(super) fn date_at(at_ms: Millis, zone: &TimeZone) -> Result<LocalDate, CliError> {
    let at = Timestamp::from_millisecond(at_ms as i64).map_err(invalid)?;
    Ok(LocalDate(zone.to_datetime(at).date()))
}

pub(super) fn midnight_ms(date: LocalDate, zone: &TimeZone) -> Result<Millis, CliError> {
    Ok(zone.to_timestamp(date.0.into()).map_err(invalid)?.as_millisecond() as Millis)
}

/// Returns the indexes of those of `count` intervals from `start_ms` that start in `period`.
///
/// Fails if there are none.
pub(super) fn intervals_in(
    period: &std::ops::Range<Millis>,
    start_ms: Millis,
    minutes: u32,
    count: usize,
) -> Result<std::ops::Range<usize>, CliError> {
    let index =
        |at_ms: Millis| count.min(at_ms.saturating_sub(start_ms).div_ceil(u64::from(minutes) * 60_000) as usize);
    let indexes = Some(index(period.start)..index(period.end)).filter(|indexes| !indexes.is_empty());
    indexes.ok_or_else(|| invalid("the file has no intervals in the planned period; check --start"))
}
