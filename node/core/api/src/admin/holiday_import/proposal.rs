//! Subtracts the events of an iCalendar file from a weekly schedule.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Instant;

use calcard::icalendar::{ICalendar, ICalendarComponent, ICalendarProperty};
use calcard::{Entry, Parser};
use jiff::civil::{Date, DateTime, Time};
use jiff::{Timestamp, ToSpan};
use policy::calendars::{DAY_MINUTES, check, zone};
use policy::settings::{ExceptionBody, HoursBody};
use routing::limits::NAME_MAX_BYTES;
use routing::settings::{CalendarSettings, WeeklyHours};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::events::{EventReader, EventSkipReason};

const YEARS: i64 = 2;

/// An iCalendar file, and the schedule to apply its events to.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct HolidayImportRequest {
    /// The text of the `.ics` file. The whole request can have up to 2 MiB.
    pub icalendar: String,
    /// The IANA time zone of the schedule. Defaults to UTC.
    #[serde(default)]
    #[schema(example = "Asia/Tokyo")]
    pub time_zone: String,
    /// The regular opening hours, from which timed events are subtracted.
    #[serde(default)]
    #[schema(max_items = 64)]
    pub weekly: Vec<WeeklyHours>,
    /// The first day to import, as `YYYY-MM-DD`. Defaults to today.
    #[serde(default)]
    #[schema(format = Date, example = "2027-01-01")]
    pub from: Option<String>,
}

/// The calendar exceptions that an iCalendar file describes.
#[derive(Debug, Default, Serialize, ToSchema)]
pub struct HolidayProposal {
    /// One exception per day, in order. Events on the same day are combined.
    pub exceptions: Vec<ExceptionBody>,
    /// The events that were not imported, in the order of the file.
    pub skipped: Vec<SkippedCalendarEvent>,
    /// The number of other events that do not occur within the two years.
    pub out_of_range: u32,
}

/// An event of an iCalendar file that was not imported.
#[derive(Debug, Serialize, ToSchema)]
pub struct SkippedCalendarEvent {
    /// The event's title. Empty if it has none.
    pub name: String,
    /// The reason why it was not imported.
    pub reason: EventSkipReason,
}

/// Returns the exceptions for a file.
///
/// # Errors
/// Returns `invalid` if the file or the schedule is invalid, and `too_large` once `deadline` has passed.
pub fn propose(request: &HolidayImportRequest, deadline: Instant) -> Result<HolidayProposal, Problem> {
    let invalid = |pointer: &str, detail: String| Problem::invalid("invalid", pointer, detail);
    let zone = zone(&request.time_zone).map_err(|error| invalid("/time_zone", error.to_string()))?;
    let settings = CalendarSettings {
        weekly: request.weekly.clone(),
        ..CalendarSettings::default()
    };
    if let Some(error) = check(&settings).first() {
        return Err(invalid("/weekly", error.to_string()));
    }
    let today = zone.to_datetime(Timestamp::now()).date();
    let from = request.from.as_deref().map_or(Ok(today), str::parse::<Date>);
    let from = from.map_err(|_| invalid("/from", "use a date such as \"2027-01-01\"".to_owned()))?;
    let from = from.to_datetime(Time::midnight());
    let until = from.saturating_add(YEARS.years());
    let check_deadline = || {
        if Instant::now() < deadline {
            return Ok(());
        }
        let detail = "the file has too many events; export only the holidays";
        Err(Problem::invalid("too_large", "/icalendar", detail))
    };

    let mut proposal = HolidayProposal::default();
    let mut schedule = Schedule {
        weekly: &request.weekly,
        days: BTreeMap::new(),
    };
    for calendar in &parse(&request.icalendar)? {
        let reader = EventReader::new(calendar);
        for event in calendar.components.iter().filter(|part| part.component_type.is_event()) {
            check_deadline()?;
            if reader.is_superseded(event) {
                continue;
            }
            let name = title(event);
            let periods = match reader.periods(event, &zone, until) {
                Ok(periods) => periods,
                Err(reason) => {
                    proposal.skipped.push(SkippedCalendarEvent { name, reason });
                    continue;
                }
            };
            let (mut is_in_range, mut is_listed) = (false, false);
            let clipped = periods
                .iter()
                .map(|period| period.start.max(from)..period.end.min(until));
            for period in clipped.filter(|period| !period.is_empty()) {
                check_deadline()?;
                is_in_range = true;
                is_listed |= schedule.close(&period, &name);
            }
            if !is_in_range {
                proposal.out_of_range += 1;
            } else if !is_listed {
                let reason = EventSkipReason::OutsideHours;
                proposal.skipped.push(SkippedCalendarEvent { name, reason });
            }
        }
    }
    proposal.exceptions = schedule.days.into_values().collect();
    Ok(proposal)
}

fn parse(text: &str) -> Result<Vec<ICalendar>, Problem> {
    let detail = "the file is not a complete iCalendar (.ics) file";
    let malformed = || Problem::invalid("invalid", "/icalendar", detail);
    // The parser accepts a truncated download, whose later holidays would be missing.
    let last_line = text.trim_end().lines().next_back().unwrap_or_default();
    if !last_line.eq_ignore_ascii_case("END:VCALENDAR") {
        return Err(malformed());
    }
    let (mut parser, mut calendars) = (Parser::new(text.trim()), Vec::new());
    loop {
        match parser.entry() {
            Entry::ICalendar(calendar) => calendars.push(calendar),
            Entry::Eof => return Ok(calendars),
            _ => return Err(malformed()),
        }
    }
}

fn title(event: &ICalendarComponent) -> String {
    let summary = event.property(&ICalendarProperty::Summary);
    let text = summary
        .and_then(|entry| entry.values.first()?.as_text())
        .unwrap_or_default();
    let words: Vec<&str> = text.split_whitespace().collect();
    // A calendar with a longer name in an exception cannot be saved.
    let mut title = words.join(" ");
    title.truncate(title.floor_char_boundary(NAME_MAX_BYTES));
    title
}

struct Schedule<'a> {
    weekly: &'a [WeeklyHours],
    days: BTreeMap<Date, ExceptionBody>,
}

impl Schedule<'_> {
    /// Removes a period from the opening hours. Returns whether any day lists it.
    fn close(&mut self, period: &Range<DateTime>, name: &str) -> bool {
        let mut is_listed = false;
        let midnights = period.start.start_of_day().series(1.day());
        for midnight in midnights.take_while(|midnight| *midnight < period.end) {
            let minute = |seconds: i64| (seconds / 60).clamp(0, DAY_MINUTES.into()) as u16;
            let from = minute(period.start.duration_since(midnight).as_secs());
            // Rounded up, so that 23:59:59 ends the day.
            let to = minute(period.end.duration_since(midnight).as_secs() + 59);
            let weekday = midnight.weekday().to_monday_one_offset() as u8;
            let weekly = self.weekly.iter().filter(|hours| hours.weekday == weekday);
            let usual: Vec<_> = weekly.map(|usual| hours(usual.from_minute, usual.to_minute)).collect();
            // An event on a day off is listed, because it can announce a make-up workday.
            if !usual.is_empty() && subtract(&usual, from, to) == usual {
                continue;
            }
            let day = self.days.entry(midnight.date()).or_insert_with(|| ExceptionBody {
                date: midnight.date().to_string(),
                name: name.to_owned(),
                hours: usual,
            });
            day.hours = subtract(&day.hours, from, to);
            if !day.name.contains(name) && day.name.len() + ", ".len() + name.len() <= NAME_MAX_BYTES {
                day.name.push_str(if day.name.is_empty() { "" } else { ", " });
                day.name.push_str(name);
            }
            is_listed = true;
        }
        is_listed
    }
}

fn hours(from_minute: u16, to_minute: u16) -> HoursBody {
    HoursBody { from_minute, to_minute }
}

fn subtract(open: &[HoursBody], from: u16, to: u16) -> Vec<HoursBody> {
    let around = |open: &HoursBody| {
        [
            hours(open.from_minute, open.to_minute.min(from)),
            hours(open.from_minute.max(to), open.to_minute),
        ]
    };
    open.iter()
        .flat_map(around)
        .filter(|rest| rest.from_minute < rest.to_minute)
        .collect()
}
