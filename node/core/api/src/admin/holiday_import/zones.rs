//! Resolves the time zone names (`TZID`) of an iCalendar object.
//!
//! Outlook names a zone as Windows displays it, in the user's language, and defines it in a `VTIMEZONE`. calcard ignores
//! that definition, so it is translated to a POSIX TZ string here, which jiff evaluates.

use std::collections::BTreeMap;

use calcard::common::PartialDateTime;
use calcard::common::timezone::Tz;
use calcard::icalendar::timezone::TzResolver;
use calcard::icalendar::{
    ICalendar, ICalendarComponent as Component, ICalendarComponentType, ICalendarFrequency,
    ICalendarProperty as Property, ICalendarRecurrenceRule, ICalendarValue as Value,
};
use jiff::tz::{Offset, TimeZone};

/// The time zones that the events of one iCalendar object can name.
pub(super) struct Zones<'a> {
    defined: BTreeMap<&'a str, TimeZone>,
    names: TzResolver<&'a str>,
}

impl<'a> Zones<'a> {
    pub(super) fn new(calendar: &'a ICalendar) -> Self {
        let mut defined = BTreeMap::new();
        for zone in calendar.timezones() {
            let name = value(zone, &Property::Tzid).and_then(Value::as_text);
            let rules = posix_tz(calendar, zone).and_then(|text| TimeZone::posix(&text).ok());
            defined.extend(name.zip(rules));
        }
        let names = calendar.build_tz_resolver();
        Self { defined, names }
    }

    /// Returns the IANA zone of that name, or else the file's definition, or else the zone of a well-known name.
    pub(super) fn get(&self, name: &str) -> Option<TimeZone> {
        let iana = policy::calendars::zone(name).ok().filter(|_| !name.is_empty());
        iana.or_else(|| self.defined.get(name).cloned())
            .or_else(|| self.well_known(name))
    }

    fn well_known(&self, name: &str) -> Option<TimeZone> {
        // calcard would guess from a prefix such as "(UTC+05:30)", without its minutes or daylight saving time.
        let prefixed = name.trim().strip_prefix('(').and_then(|rest| rest.split_once(')'));
        match self.names.resolve(prefixed.map_or(name, |(_, places)| places.trim()))? {
            Tz::Tz(zone) => policy::calendars::zone(zone.name()).ok(),
            Tz::Fixed(offset) => Offset::from_seconds(offset.local_minus_utc()).ok().map(TimeZone::fixed),
            Tz::Floating => None,
        }
    }
}

fn value<'a>(component: &'a Component, property: &Property) -> Option<&'a Value> {
    component.property(property)?.values.first()
}

fn time<'a>(component: &'a Component, property: &Property) -> Option<&'a PartialDateTime> {
    match value(component, property)? {
        Value::PartialDateTime(time) => Some(&**time),
        _ => None,
    }
}

/// Returns the current rules of a `VTIMEZONE`, such as `STD-0:00DST-1:00,M3.5.0/1:00,M10.5.0/2:00`. Returns `None` unless
/// the zone has a constant offset or two yearly changes that never end.
fn posix_tz(calendar: &ICalendar, zone: &Component) -> Option<String> {
    let observances: Vec<&Component> = (zone.component_ids.iter())
        .filter_map(|id| calendar.components.get(*id as usize))
        .collect();
    let first = offset(observances.first()?)?;
    if observances.iter().all(|one| offset(one).as_ref() == Some(&first)) {
        return Some(format!("STD{first}"));
    }
    let (standard, ends) = current(&observances, &ICalendarComponentType::Standard)?;
    let (daylight, begins) = current(&observances, &ICalendarComponentType::Daylight)?;
    Some(format!("STD{standard}DST{daylight},{begins},{ends}"))
}

/// Returns the offset and the yearly onset of the latest observance of a kind whose rule never ends.
fn current(observances: &[&Component], kind: &ICalendarComponentType) -> Option<(String, String)> {
    let mut endless = Vec::new();
    for observance in observances.iter().filter(|one| one.component_type == *kind) {
        if let Some(Value::RecurrenceRule(rule)) = value(observance, &Property::Rrule)
            && rule.until.is_none()
            && rule.count.is_none()
        {
            endless.push((time(observance, &Property::Dtstart)?, rule, offset(observance)?));
        }
    }
    let (start, rule, offset) = endless.into_iter().max_by_key(|(start, ..)| start.year)?;
    Some((offset, onset(rule, start)?))
}

/// Returns the offset of an observance. POSIX counts it westward, so its sign is reversed.
fn offset(observance: &Component) -> Option<String> {
    let to = time(observance, &Property::Tzoffsetto)?;
    let sign = if to.tz_minus { '+' } else { '-' };
    Some(format!("{sign}{}:{:02}", to.tz_hour?, to.tz_minute.unwrap_or(0)))
}

/// Returns a rule such as "the last Sunday of March at 01:00" as `M3.5.0/1:00`.
fn onset(rule: &ICalendarRecurrenceRule, start: &PartialDateTime) -> Option<String> {
    let ([month], [day]) = (rule.bymonth.as_slice(), rule.byday.as_slice()) else {
        return None;
    };
    if rule.freq != ICalendarFrequency::Yearly || rule.interval.unwrap_or(1) != 1 || !rule.bymonthday.is_empty() {
        return None;
    }
    let week = match day.ordwk.map(i32::from).or(rule.bysetpos.first().copied())? {
        -1 => 5,
        week @ 1..=4 => week,
        _ => return None,
    };
    // Both formats number the weekdays from Sunday.
    let (month, weekday) = (month.month(), day.weekday as u8);
    let (hour, minute) = (start.hour.unwrap_or(0), start.minute.unwrap_or(0));
    Some(format!("M{month}.{week}.{weekday}/{hour}:{minute:02}"))
}
