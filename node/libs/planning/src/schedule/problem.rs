//! The input and output of scheduling.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan, Zoned};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::contract::{Contract, InvalidField, SLOT_MINUTES, ShiftPreferences};

pub(super) const MINUTE_MS: u64 = 60_000;
pub(super) const SLOT_MS: u64 = SLOT_MINUTES as u64 * MINUTE_MS;
/// The start of the year 9000. Date arithmetic on earlier times cannot overflow.
const END_OF_TIME_MS: u64 = 221_845_392_000_000;
/// The maximum number of intervals in a [`Requirement`]: a year of quarter hours.
pub(super) const MAX_INTERVALS: usize = 366 * 96;
pub(super) const MAX_GROUPS: usize = 1000;

/// One week to schedule.
#[derive(Clone, Debug)]
pub struct ScheduleProblem {
    /// The first of the seven days. Each agent's shifts start on these dates in the agent's own time zone.
    pub week_start: Date,
    /// The time zone in which the requirements' week starts and ends.
    pub time_zone: TimeZone,
    /// One requirement per skill group, for up to 1,000 groups.
    pub requirements: Vec<Requirement>,
    /// Up to 10,000 agents.
    pub agents: Vec<ScheduleAgent>,
    /// The shifts of the weeks before and after. They count toward coverage, rest and consecutive days.
    pub adjacent_shifts: Vec<Shift>,
}

/// The agents that one skill group needs in consecutive intervals.
#[derive(Clone, Debug, PartialEq)]
pub struct Requirement {
    /// The name of the skill group.
    pub group: String,
    /// The start of the first interval, in milliseconds since the Unix epoch. It must be on a quarter hour.
    pub start_ms: u64,
    /// The length of each interval: 15, 30 or 60.
    pub interval_minutes: u32,
    /// The number of agents who must be on a shift and not on a break, per interval.
    pub agents: Vec<f64>,
}

/// An agent to schedule.
#[derive(Clone, Debug)]
pub struct ScheduleAgent {
    /// The agent's unique ID.
    pub id: String,
    /// The skill groups that the agent can work for, at least one. Each shift counts toward one of them.
    pub groups: Vec<String>,
    /// The time zone of the contract and the preferences.
    pub time_zone: TimeZone,
    /// The hard rules.
    pub contract: Contract,
    /// The soft rules.
    pub preferences: ShiftPreferences,
    /// Approved time off, in milliseconds since the Unix epoch.
    pub time_off: Vec<Range<u64>>,
}

/// A period in which an agent works.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Shift {
    /// The agent's ID.
    pub agent: String,
    /// The skill group that the shift covers.
    pub group: String,
    /// The start, in milliseconds since the Unix epoch.
    pub start_ms: u64,
    /// The exclusive end, at most 24 hours after the start.
    pub end_ms: u64,
    /// The breaks, in order and within the shift.
    pub breaks: Vec<ShiftBreak>,
}

/// A break within a shift.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShiftBreak {
    /// The start, in milliseconds since the Unix epoch.
    pub start_ms: u64,
    /// The exclusive end.
    pub end_ms: u64,
    /// Whether the break counts toward the weekly hours.
    pub paid: bool,
}

impl Shift {
    /// Returns whether the shift lasts up to 24 hours and its breaks lie within it, in order.
    pub fn is_well_formed(&self) -> bool {
        let breaks = self.breaks.iter().flat_map(|pause| [pause.start_ms, pause.end_ms]);
        self.end_ms < END_OF_TIME_MS
            && (1..=1440 * MINUTE_MS).contains(&self.end_ms.saturating_sub(self.start_ms))
            && self.breaks.iter().all(|pause| pause.start_ms < pause.end_ms)
            && [self.start_ms]
                .into_iter()
                .chain(breaks)
                .chain([self.end_ms])
                .is_sorted()
    }

    /// Returns the length without unpaid breaks, in milliseconds.
    pub fn paid_ms(&self) -> u64 {
        let unpaid = self.breaks.iter().filter(|pause| !pause.paid);
        unpaid
            .map(|pause| pause.end_ms.saturating_sub(pause.start_ms))
            .fold(self.end_ms.saturating_sub(self.start_ms), u64::saturating_sub)
    }

    /// Returns the periods between the breaks, in milliseconds since the Unix epoch.
    pub fn working_periods(&self) -> impl Iterator<Item = Range<u64>> {
        let starts = [self.start_ms]
            .into_iter()
            .chain(self.breaks.iter().map(|pause| pause.end_ms));
        let ends = self.breaks.iter().map(|pause| pause.start_ms).chain([self.end_ms]);
        starts
            .zip(ends)
            .map(|(start, end)| start..end)
            .filter(|period| !period.is_empty())
    }
}

/// Groups the well-formed shifts by agent ID.
pub(super) fn by_agent(shifts: &[Shift]) -> BTreeMap<&str, Vec<&Shift>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for shift in shifts.iter().filter(|shift| shift.is_well_formed()) {
        groups.entry(shift.agent.as_str()).or_default().push(shift);
    }
    groups
}

pub(super) fn local_time(at_ms: u64, zone: &TimeZone) -> Zoned {
    Timestamp::from_millisecond(at_ms.min(END_OF_TIME_MS) as i64)
        .unwrap_or_default()
        .to_zoned(zone.clone())
}

/// Returns the time at which the clock shows `minute` minutes after midnight. A time that daylight saving time skips
/// moves forward by the length of the gap, and a repeated time means its first occurrence.
pub(super) fn instant_ms(date: Date, minute: u32, zone: &TimeZone) -> u64 {
    let local = date.at(0, 0, 0, 0).saturating_add(i64::from(minute).minutes());
    zone.to_timestamp(local)
        .map_or(END_OF_TIME_MS, |at| at.as_millisecond().max(0) as u64)
}

impl ScheduleAgent {
    pub(super) fn has_time_off(&self, start_ms: u64, end_ms: u64) -> bool {
        self.time_off
            .iter()
            .any(|off| off.start.max(start_ms) < off.end.min(end_ms))
    }

    /// Returns the contract's minimum for a week, less one working day's share for each permitted day with time off.
    pub fn min_weekly_minutes(&self, week_start: Date) -> u32 {
        let (contract, zone) = (&self.contract, &self.time_zone);
        let is_excused = |date: &Date| {
            // Time off on the next morning also rules out a night shift.
            let first_end = instant_ms(*date, contract.earliest_start_minute, zone)
                + u64::from(contract.min_shift_minutes) * MINUTE_MS;
            contract.weekdays.contains(&(date.weekday() as u8))
                && self.has_time_off(instant_ms(*date, 0, zone), first_end.max(instant_ms(*date, 1440, zone)))
        };
        let excused = week_start.series(1.day()).take(7).filter(is_excused).count() as u32;
        let days = self.working_days();
        contract.min_weekly_minutes.saturating_mul(days.saturating_sub(excused)) / days
    }

    /// Returns the number of working days in a full week.
    pub(super) fn working_days(&self) -> u32 {
        self.contract
            .max_days_per_week
            .min(self.contract.weekdays.len() as u32)
            .max(1)
    }

    pub(super) fn validate(&self) -> Result<(), InvalidField> {
        InvalidField::unless(
            (1..=100).contains(&self.groups.len()),
            "groups",
            "must list 1 to 100 skill groups",
        )?;
        self.contract.validate()?;
        self.preferences.validate()
    }
}

impl Requirement {
    fn validate(&self) -> Result<(), InvalidField> {
        InvalidField::unless(
            [15, 30, 60].contains(&self.interval_minutes),
            "interval_minutes",
            "must be 15, 30 or 60",
        )?;
        InvalidField::unless(
            self.start_ms.is_multiple_of(SLOT_MS),
            "start_ms",
            "must be on a quarter hour",
        )?;
        let valid = self.agents.iter().all(|agents| (0.0..=1e6).contains(agents));
        InvalidField::unless(valid, "agents", "must be from 0 to 1,000,000")
    }
}

impl ScheduleProblem {
    pub(super) fn validate(&self) -> Result<(), InvalidField> {
        InvalidField::unless(
            (1980..3000).contains(&self.week_start.year()),
            "week_start",
            "must be in the years 1980 to 2999",
        )?;
        InvalidField::unless(self.agents.len() <= 10_000, "agents", "must list at most 10,000 agents")?;
        let well_formed = self.adjacent_shifts.iter().all(Shift::is_well_formed);
        InvalidField::unless(
            well_formed,
            "adjacent_shifts",
            "must last up to 24 hours and contain their breaks",
        )?;
        let (mut ids, mut groups) = (BTreeSet::new(), BTreeSet::new());
        for requirement in &self.requirements {
            let path = format!("requirements[{}]", requirement.group);
            InvalidField::unless(groups.insert(&requirement.group), &path, "must be listed once")?;
            requirement.validate().map_err(|error| error.within(&path))?;
        }
        for agent in &self.agents {
            let path = format!("agents[{}]", agent.id);
            InvalidField::unless(ids.insert(&agent.id), &path, "must be listed once")?;
            agent.validate().map_err(|error| error.within(&path))?;
            groups.extend(&agent.groups);
        }
        InvalidField::unless(
            groups.len() <= MAX_GROUPS,
            "requirements",
            "must have at most 1,000 skill groups",
        )
    }
}
