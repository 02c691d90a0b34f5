//! The CSV formats of requirements, agents and shifts. Lists within a field are separated by `|`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time};
use jiff::tz::TimeZone;

use super::contract::{BreakRule, Contract, SLOT_MINUTES, ShiftPreferences};
use super::problem::{
    MAX_GROUPS, MAX_INTERVALS, MINUTE_MS, Requirement, SLOT_MS, ScheduleAgent, Shift, ShiftBreak, instant_ms,
};
use crate::{CsvError, CsvReader, CsvRow, CsvWriter, csv_time};

/// Reads the columns `start`, `end`, `group`, and the first present of `with_shrinkage`, `required` and `agents`.
///
/// Returns one requirement per group, in quarter hours over the whole file's period. Times without a row need no agents.
///
/// # Errors
///
/// Fails if a field is invalid, rows of a group overlap, or the file is empty or spans more than a year.
pub fn read_requirements(text: &str, zone: &TimeZone) -> Result<Vec<Requirement>, CsvError> {
    let mut reader = CsvReader::new(text)?;
    let (start, end) = (reader.required_column(&["start"])?, reader.required_column(&["end"])?);
    let group = reader.required_column(&["group"])?;
    let agents = reader.required_column(&["with_shrinkage", "required", "agents"])?;
    let mut groups = BTreeMap::<String, BTreeMap<u64, (u64, f64)>>::new();
    let (mut first, mut last) = (u64::MAX, 0);
    while let Some(row) = reader.next_row()? {
        let slot = |column| match row.time(column, zone)? {
            at if at.is_multiple_of(SLOT_MS) => Ok(at / SLOT_MS),
            _ => Err(row.invalid(column, "a time on a quarter hour")),
        };
        let (from, until) = (slot(start)?, slot(end)?);
        if until <= from {
            return Err(row.invalid(end, "a time after `start`"));
        }
        let periods = groups.entry(name(row, group)?).or_default();
        if periods
            .range(..until)
            .next_back()
            .is_some_and(|(_, (end, _))| *end > from)
        {
            return Err(row.error("the row overlaps an earlier row of the same group"));
        }
        periods.insert(from, (until, row.number(agents, 0.0..=1e6)?));
        (first, last) = (first.min(from), last.max(until));
        if last - first > MAX_INTERVALS as u64 || groups.len() > MAX_GROUPS {
            return Err(row.error("the file spans more than a year or has more than 1,000 groups"));
        }
    }
    if groups.is_empty() {
        return Err(CsvError {
            line: 1,
            message: "the file has no rows".to_owned(),
        });
    }
    let requirements = groups.into_iter().map(|(group, periods)| {
        let mut agents = vec![0.0; (last - first) as usize];
        for (from, (until, count)) in periods {
            agents[(from - first) as usize..(until - first) as usize].fill(count);
        }
        Requirement {
            group,
            start_ms: first * SLOT_MS,
            interval_minutes: SLOT_MINUTES,
            agents,
        }
    });
    Ok(requirements.collect())
}

/// Stores a field in an agent, or returns `None` if it is invalid.
type Setter = fn(&mut ScheduleAgent, &str) -> Option<()>;

const NUMBER: &str = "a whole number";
const CLOCK: &str = "a time of day such as 09:30";
const DAYS: &str = "days such as mon|tue|fri";

/// The optional columns of an agent, with the expected form. `time_off` depends on `time_zone`.
const AGENT_COLUMNS: [(&str, &str, Setter); 17] = [
    ("time_zone", "a time zone such as Europe/Berlin", |a, text| {
        TimeZone::get(text).ok().map(|zone| a.time_zone = zone)
    }),
    ("min_weekly_minutes", NUMBER, |a, text| {
        number(&mut a.contract.min_weekly_minutes, text)
    }),
    ("max_weekly_minutes", NUMBER, |a, text| {
        number(&mut a.contract.max_weekly_minutes, text)
    }),
    ("min_shift_minutes", NUMBER, |a, text| {
        number(&mut a.contract.min_shift_minutes, text)
    }),
    ("max_shift_minutes", NUMBER, |a, text| {
        number(&mut a.contract.max_shift_minutes, text)
    }),
    ("step_minutes", NUMBER, |a, text| {
        number(&mut a.contract.step_minutes, text)
    }),
    ("max_days_per_week", NUMBER, |a, text| {
        number(&mut a.contract.max_days_per_week, text)
    }),
    ("max_consecutive_days", NUMBER, |a, text| {
        number(&mut a.contract.max_consecutive_days, text)
    }),
    ("min_consecutive_days_off", NUMBER, |a, text| {
        number(&mut a.contract.min_consecutive_days_off, text)
    }),
    ("min_rest_minutes", NUMBER, |a, text| {
        number(&mut a.contract.min_rest_minutes, text)
    }),
    ("earliest_start", CLOCK, |a, text| {
        clock(text).map(|minute| a.contract.earliest_start_minute = minute)
    }),
    ("latest_start", CLOCK, |a, text| {
        clock(text).map(|minute| a.contract.latest_start_minute = minute)
    }),
    ("weekdays", DAYS, |a, text| {
        list(text, weekday).map(|days| a.contract.weekdays = days)
    }),
    (
        "breaks",
        "`none`, or breaks such as 15 paid 90-150|30 unpaid 210-300 from 360",
        |a, text| list(if text == "none" { "" } else { text }, break_rule).map(|rules| a.contract.breaks = rules),
    ),
    ("preferred_days_off", DAYS, |a, text| {
        list(text, weekday).map(|days| a.preferences.days_off = days)
    }),
    ("preferred_start", CLOCK, |a, text| {
        clock(text).map(|minute| a.preferences.start_minute = Some(minute))
    }),
    (
        "time_off",
        "days or periods such as 2027-01-05|2027-01-07 09:00/2027-01-07 12:00",
        |a, text| list(text, |item| period(item, &a.time_zone)).map(|periods| a.time_off = periods),
    ),
];

/// Reads one agent per row from the columns `agent` and `groups`, and optional columns for the contract, preferences,
/// time zone and time off. Empty fields default to [`Contract::default`] and `zone`.
///
/// # Errors
///
/// Fails if a field is invalid, an agent is listed twice, or a column is unknown, since it may be a misspelled rule.
pub fn read_agents(text: &str, zone: &TimeZone) -> Result<Vec<ScheduleAgent>, CsvError> {
    let mut reader = CsvReader::new(text)?;
    let (id, groups) = (
        reader.required_column(&["agent"])?,
        reader.required_column(&["groups", "group"])?,
    );
    let names = AGENT_COLUMNS.map(|(name, ..)| name);
    reader.reject_other_columns(&[&["agent", "groups", "group"], &names[..]].concat())?;
    let columns = names.map(|name| reader.column(&[name]));
    let (mut agents, mut ids) = (Vec::new(), BTreeSet::new());
    while let Some(row) = reader.next_row()? {
        let mut agent = ScheduleAgent {
            id: name(row, id)?,
            groups: items(row.text(groups)).map(str::to_owned).collect(),
            time_zone: zone.clone(),
            contract: Contract::default(),
            preferences: ShiftPreferences::default(),
            time_off: Vec::new(),
        };
        for (column, (_, expected, set)) in columns.iter().zip(AGENT_COLUMNS) {
            if let Some(column) = column.filter(|column| !row.text(*column).is_empty()) {
                set(&mut agent, row.text(column)).ok_or_else(|| row.invalid(column, expected))?;
            }
        }
        agent.validate().map_err(|error| row.error(error.to_string()))?;
        if !ids.insert(agent.id.clone()) {
            return Err(row.invalid(id, "an agent who is not listed yet"));
        }
        agents.push(agent);
    }
    Ok(agents)
}

/// Reads the format of [`write_shifts`]. The columns for breaks are optional.
///
/// # Errors
///
/// Fails if a field is invalid or a shift is not [well formed](Shift::is_well_formed).
pub fn read_shifts(text: &str, zone: &TimeZone) -> Result<Vec<Shift>, CsvError> {
    let mut reader = CsvReader::new(text)?;
    let (agent, group) = (reader.required_column(&["agent"])?, reader.required_column(&["group"])?);
    let (start, end) = (reader.required_column(&["start"])?, reader.required_column(&["end"])?);
    let break_columns = [
        (reader.column(&["paid_breaks"]), true),
        (reader.column(&["unpaid_breaks"]), false),
    ];
    let mut shifts = Vec::new();
    while let Some(row) = reader.next_row()? {
        let mut breaks = Vec::new();
        for (column, paid) in break_columns {
            let Some(column) = column else { continue };
            let periods = list(row.text(column), |item| period(item, zone));
            let periods =
                periods.ok_or_else(|| row.invalid(column, "periods such as 2027-01-07 12:00/2027-01-07 12:30"))?;
            breaks.extend(periods.iter().map(|period| ShiftBreak {
                start_ms: period.start,
                end_ms: period.end,
                paid,
            }));
        }
        breaks.sort_by_key(|pause| pause.start_ms);
        let shift = Shift {
            agent: name(row, agent)?,
            group: name(row, group)?,
            start_ms: row.time(start, zone)?,
            end_ms: row.time(end, zone)?,
            breaks,
        };
        if !shift.is_well_formed() {
            return Err(
                row.error("a shift must end within 24 hours of its start, and contain its breaks without overlap")
            );
        }
        shifts.push(shift);
    }
    Ok(shifts)
}

/// Writes one row per shift, with times in `zone`. Each break is an ISO 8601 interval, `start/end`.
pub fn write_shifts(shifts: &[Shift], zone: &TimeZone) -> String {
    let mut writer = CsvWriter::new([
        "agent",
        "group",
        "start",
        "end",
        "paid_minutes",
        "paid_breaks",
        "unpaid_breaks",
    ]);
    let time = |at_ms| csv_time(at_ms, zone);
    for shift in shifts {
        let breaks = |paid| {
            let breaks = shift.breaks.iter().filter(|pause| pause.paid == paid);
            breaks
                .map(|pause| format!("{}/{}", time(pause.start_ms), time(pause.end_ms)))
                .collect::<Vec<_>>()
                .join("|")
        };
        writer.row([
            &shift.agent,
            &shift.group,
            &time(shift.start_ms),
            &time(shift.end_ms),
            &(shift.paid_ms() / MINUTE_MS),
            &breaks(true),
            &breaks(false),
        ]);
    }
    writer.finish()
}

fn name(row: CsvRow, column: usize) -> Result<String, CsvError> {
    match row.text(column) {
        "" => Err(row.invalid(column, "a name")),
        name => Ok(name.to_owned()),
    }
}

fn items(text: &str) -> impl Iterator<Item = &str> {
    text.split('|').map(str::trim).filter(|item| !item.is_empty())
}

fn list<T>(text: &str, parse: impl Fn(&str) -> Option<T>) -> Option<Vec<T>> {
    items(text).map(parse).collect()
}

fn number(field: &mut u32, text: &str) -> Option<()> {
    text.parse().ok().map(|value| *field = value)
}

fn clock(text: &str) -> Option<u32> {
    let time = Time::strptime("%H:%M", text)
        .or_else(|_| Time::strptime("%H:%M:00", text))
        .ok()?;
    Some(time.hour() as u32 * 60 + time.minute() as u32)
}

fn weekday(text: &str) -> Option<u8> {
    let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    Some(days.iter().position(|day| day.eq_ignore_ascii_case(text))? as u8 + 1)
}

fn break_rule(text: &str) -> Option<BreakRule> {
    let (rule, min_shift) = text.split_once(" from ").unwrap_or((text, "0"));
    let [minutes, pay @ ("paid" | "unpaid"), window] = rule.split_whitespace().collect::<Vec<_>>()[..] else {
        return None;
    };
    let (earliest, latest) = window.split_once('-')?;
    Some(BreakRule {
        minutes: minutes.parse().ok()?,
        paid: pay == "paid",
        min_shift_minutes: min_shift.trim().parse().ok()?,
        earliest_after_minutes: earliest.parse().ok()?,
        latest_after_minutes: latest.parse().ok()?,
    })
}

/// Parses `start/end` or a single date. A date without a time stands for the whole day.
fn period(text: &str, zone: &TimeZone) -> Option<Range<u64>> {
    let instant = |text: &str, minute_of_date| {
        if let Ok(date) = Date::strptime("%F", text) {
            return Some(instant_ms(date, minute_of_date, zone));
        }
        let at = text
            .parse::<Timestamp>()
            .or_else(|_| zone.to_timestamp(text.parse::<DateTime>()?));
        at.ok()?.as_millisecond().try_into().ok()
    };
    let (start, end) = text.split_once('/').unwrap_or((text, text));
    Some(instant(start.trim(), 0)?..instant(end.trim(), 1440)?).filter(|period| !period.is_empty())
}
