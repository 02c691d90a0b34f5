//! Expands the events of an iCalendar object into periods of local time.
//!
//! calcard parses the file and expands one rule at a time in floating time. Zones, exclusions
//! and overrides are applied here, for the reasons in `findings/calcard_expands_recurrences_incorrectly.sh`.

use std::collections::{BTreeMap, BTreeSet};

use calcard::common::timezone::Tz;
use calcard::common::{CalendarScale, PartialDateTime};
use calcard::icalendar::{
    ICalendar, ICalendarComponent as Component, ICalendarComponentType, ICalendarEntry as Entry, ICalendarFrequency,
    ICalendarParameterName, ICalendarProperty as Property, ICalendarRecurrenceRule, ICalendarStatus,
    ICalendarValue as Value,
};
use jiff::civil::DateTime;
use jiff::tz::{Offset, TimeZone};
use jiff::{SignedDuration, Timestamp};
use serde::Serialize;
use utoipa::ToSchema;

use super::zones::Zones;

/// The most occurrences of one rule, including past ones. A daily event reaches it after 54 years.
const OCCURRENCES_MAX: usize = 20_000;
/// The most values in a rule's `BY…` parts. Every candidate day is compared with each.
const RULE_VALUES_MAX: usize = 64;
const DAY: SignedDuration = SignedDuration::from_hours(24);

/// The reason why an event of an iCalendar file was not imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum EventSkipReason {
    /// The event is canceled.
    Canceled,
    /// A date is missing or invalid, or the event does not end after it starts.
    InvalidDates,
    /// The event's time zone is neither an IANA nor a Windows zone, and the file has no usable definition of it.
    UnknownTimeZone,
    /// The recurrence is invalid or not supported, such as an hourly or lunar one.
    UnsupportedRecurrence,
    /// The event takes place outside the opening hours of a working day.
    OutsideHours,
}

type Result<T> = std::result::Result<T, EventSkipReason>;

impl From<jiff::Error> for EventSkipReason {
    fn from(_: jiff::Error) -> Self {
        Self::InvalidDates
    }
}

/// A `DATE` or `DATE-TIME` value. Dates and floating times have no zone.
struct Moment {
    local: DateTime,
    zone: Option<TimeZone>,
    is_date: bool,
}

impl Moment {
    fn in_zone(&self, zone: Option<&TimeZone>) -> Result<DateTime> {
        convert(self.local, self.zone.as_ref(), zone)
    }
}

fn convert(local: DateTime, from: Option<&TimeZone>, to: Option<&TimeZone>) -> Result<DateTime> {
    match from.zip(to) {
        Some((from, to)) if from != to => Ok(to.to_datetime(from.to_timestamp(local)?)),
        _ => Ok(local),
    }
}

fn from_seconds(seconds: i64) -> Result<DateTime> {
    Ok(Offset::UTC.to_datetime(Timestamp::from_second(seconds)?))
}

fn floating(local: DateTime) -> Result<PartialDateTime> {
    let seconds = Offset::UTC.to_timestamp(local)?.as_second();
    Ok(PartialDateTime::from_naive_timestamp(seconds))
}

/// A reader for the events of one iCalendar object.
pub(super) struct EventReader<'a> {
    zones: Zones<'a>,
    /// The `RECURRENCE-ID` of each moved or canceled occurrence, by `UID`.
    overrides: BTreeMap<&'a str, Vec<&'a Entry>>,
    /// The highest `SEQUENCE` of each recurring event, by `UID`.
    revisions: BTreeMap<&'a str, i64>,
}

impl<'a> EventReader<'a> {
    pub(super) fn new(calendar: &'a ICalendar) -> Self {
        let mut overrides: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for component in &calendar.components {
            if let Some((uid, entry)) = component.uid().zip(component.property(&Property::RecurrenceId)) {
                overrides.entry(uid).or_default().push(entry);
            }
        }
        let zones = Zones::new(calendar);
        let mut revisions: BTreeMap<&str, i64> = BTreeMap::new();
        for (uid, sequence) in calendar.components.iter().filter_map(revision) {
            let latest = revisions.entry(uid).or_default();
            *latest = sequence.max(*latest);
        }
        Self {
            zones,
            overrides,
            revisions,
        }
    }

    /// Returns whether the file also has a later revision of a recurring event.
    pub(super) fn is_superseded(&self, event: &Component) -> bool {
        revision(event).is_some_and(|(uid, sequence)| self.revisions.get(uid) > Some(&sequence))
    }

    /// Returns the occurrences of an event in the local time of `zone`. Rules are expanded at least up to `until`.
    pub(super) fn periods(
        &self,
        event: &Component,
        zone: &TimeZone,
        until: DateTime,
    ) -> Result<Vec<std::ops::Range<DateTime>>> {
        if matches!(event.status(), Some(ICalendarStatus::Cancelled)) {
            return Err(EventSkipReason::Canceled);
        }
        let start = self
            .first(event, &Property::Dtstart)?
            .ok_or(EventSkipReason::InvalidDates)?;
        let length = self.length(event, &start)?;
        // Outlook writes all-day events as midnight to midnight in the author's zone.
        let is_all_day = start.local == start.local.start_of_day() && event.entries.iter().any(is_all_day_flag);
        let local = |time| convert(time, start.zone.as_ref().filter(|_| !is_all_day), Some(zone));
        let starts = self.starts(event, &start, until.saturating_add(DAY * 2))?;
        starts
            .into_iter()
            .map(|time| Ok(local(time)?..local(time.checked_add(length)?)?))
            .collect()
    }

    fn length(&self, event: &Component, start: &Moment) -> Result<SignedDuration> {
        let duration = event
            .property(&Property::Duration)
            .and_then(|entry| entry.values.first());
        let length = match (self.first(event, &Property::Dtend)?, duration) {
            (Some(end), _) => end.in_zone(start.zone.as_ref())?.duration_since(start.local),
            (None, Some(Value::Duration(duration))) => SignedDuration::from_secs(duration.as_seconds()),
            (None, Some(_)) => return Err(EventSkipReason::InvalidDates),
            (None, None) => SignedDuration::ZERO,
        };
        // The end is exclusive, but many feeds repeat the start date for a one-day event.
        if length.is_zero() && start.is_date {
            return Ok(DAY);
        }
        length
            .is_positive()
            .then_some(length)
            .ok_or(EventSkipReason::InvalidDates)
    }

    /// Returns the recurrence set (RFC 5545, section 3.8.5) in the zone of `start`, without overridden occurrences.
    fn starts(&self, event: &Component, start: &Moment, until: DateTime) -> Result<BTreeSet<DateTime>> {
        let zone = start.zone.as_ref();
        let overrides = event
            .uid()
            .and_then(|uid| self.overrides.get(uid))
            .map_or(&[][..], Vec::as_slice);
        if overrides
            .iter()
            .any(|entry| entry.has_parameter(&ICalendarParameterName::Range))
            || event.has_property(&Property::Exrule)
            || event.properties(&Property::Rrule).count() > 1
        {
            return Err(EventSkipReason::UnsupportedRecurrence);
        }
        let mut starts = BTreeSet::from([start.local]);
        if event.is_recurrence_override() {
            return Ok(starts);
        }
        match event.property(&Property::Rrule).and_then(|entry| entry.values.first()) {
            Some(Value::RecurrenceRule(rule)) => {
                let last = match rule.until.as_ref().map(|last| self.moment(last, None)).transpose()? {
                    Some(last) if last.is_date => last.local.end_of_day(),
                    Some(last) => last.in_zone(zone)?,
                    None => until,
                };
                starts.extend(expand(rule, start.local, last.min(until))?);
            }
            // Some feeds put an empty rule on every event.
            Some(Value::Text(text)) if text.trim().is_empty() => {}
            Some(_) => return Err(EventSkipReason::UnsupportedRecurrence),
            None => {}
        }
        // If either value is a date, the day alone identifies the occurrence.
        let occurrence = |moment: Moment| {
            if moment.is_date || start.is_date {
                return Ok(moment.local.date().to_datetime(start.local.time()));
            }
            moment.in_zone(zone)
        };
        for entry in event.properties(&Property::Rdate) {
            for moment in self.moments(entry)? {
                starts.insert(occurrence(moment)?);
            }
        }
        for entry in event.properties(&Property::Exdate).chain(overrides.iter().copied()) {
            for moment in self.moments(entry)? {
                starts.remove(&occurrence(moment)?);
            }
        }
        Ok(starts)
    }

    fn first(&self, event: &Component, property: &Property) -> Result<Option<Moment>> {
        let moments = event.property(property).map(|entry| self.moments(entry)).transpose()?;
        Ok(moments.and_then(|moments| moments.into_iter().next()))
    }

    fn moments(&self, entry: &Entry) -> Result<Vec<Moment>> {
        let read = |value: &Value| match value {
            Value::PartialDateTime(value) => self.moment(value, entry.tz_id()),
            Value::Period(_) => Err(EventSkipReason::UnsupportedRecurrence),
            _ => Err(EventSkipReason::InvalidDates),
        };
        entry.values.iter().map(read).collect()
    }

    fn moment(&self, value: &PartialDateTime, zone_name: Option<&str>) -> Result<Moment> {
        let parsed = value.to_date_time().ok_or(EventSkipReason::InvalidDates)?;
        let is_date = !value.has_time();
        let zone = match (parsed.offset, zone_name) {
            _ if is_date => None,
            (Some(offset), _) => Some(TimeZone::fixed(Offset::from_seconds(offset.local_minus_utc())?)),
            (None, Some(name)) => Some(self.zones.get(name).ok_or(EventSkipReason::UnknownTimeZone)?),
            (None, None) => None,
        };
        // "Forever" is commonly written as 9999-12-31, which is just outside the range of timestamps.
        let latest = Timestamp::MAX.as_second() - 2 * DAY.as_secs();
        let local = from_seconds(parsed.date_time.and_utc().timestamp().min(latest))?;
        Ok(Moment { local, zone, is_date })
    }
}

/// Returns the `UID` and `SEQUENCE` of a recurring event. Single events are left out, in case a feed reuses UIDs.
fn revision(event: &Component) -> Option<(&str, i64)> {
    let sequence = event
        .property(&Property::Sequence)
        .and_then(|entry| entry.values.first()?.as_integer());
    let is_series = event.is_recurrent() && !event.is_recurrence_override();
    is_series.then_some((event.uid()?, sequence.unwrap_or(0).max(0)))
}

fn is_all_day_flag(entry: &Entry) -> bool {
    matches!(&entry.name, Property::Other(name) if name.eq_ignore_ascii_case("X-MICROSOFT-CDO-ALLDAYEVENT"))
        && entry.values.first().and_then(Value::as_text) == Some("TRUE")
}

/// Returns the occurrences of a rule from `start` to `last`, inclusive.
fn expand(rule: &ICalendarRecurrenceRule, start: DateTime, last: DateTime) -> Result<Vec<DateTime>> {
    let lists = [
        rule.byday.len(),
        rule.bymonthday.len(),
        rule.byyearday.len(),
        rule.byweekno.len(),
        rule.bymonth.len(),
        rule.bysetpos.len(),
    ];
    if rule.freq > ICalendarFrequency::Daily
        || [&rule.byhour, &rule.byminute, &rule.bysecond]
            .iter()
            .any(|list| list.len() > 1)
        || lists.iter().sum::<usize>() > RULE_VALUES_MAX
        || !matches!(rule.rscale, None | Some(CalendarScale::Gregorian))
        || rule.skip.is_some()
        || (rule.count.is_some() && rule.until.is_some())
    {
        return Err(EventSkipReason::UnsupportedRecurrence);
    }
    if last < start {
        return Ok(Vec::new());
    }
    let mut rule = rule.clone();
    rule.until = Some(floating(last)?);
    let mut event = Component::new(ICalendarComponentType::VEvent);
    event.add_property(Property::Dtstart, floating(start)?);
    event.add_property(Property::Rrule, rule);
    let components = vec![event];
    let expanded = ICalendar { components }.expand_dates(Tz::Floating, OCCURRENCES_MAX);
    if !expanded.errors.is_empty() || expanded.events.len() >= OCCURRENCES_MAX {
        return Err(EventSkipReason::UnsupportedRecurrence);
    }
    let starts = expanded.events.iter().map(|event| event.start.naive_local());
    starts.map(|time| from_seconds(time.and_utc().timestamp())).collect()
}
