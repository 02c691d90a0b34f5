#!/usr/bin/env bash
# calcard's `expand_dates` returns wrong dates for ordinary recurring events, without an error.
#
# Expected:  RECURRENCE-ID replaces an occurrence of the series with the same UID. EXDATE also removes an RDATE.
#            UNTIL is an instant.
# Observed:  Overrides are matched by SEQUENCE instead of UID. A moved occurrence with a higher SEQUENCE appears on both
#            dates, and one with the same SEQUENCE can delete an unrelated event. EXDATE does not apply to RDATE. UNTIL is
#            compared with local time, so a series east of Greenwich can lose its last day.
# Versions:  calcard 0.3.14
# Date:      2026-12-28
# Impact:    An imported calendar would be closed on the wrong days. node/core/api/src/admin/holiday_import/events.rs expands one
#            rule at a time, and applies zones, exclusions and overrides itself.
# Source:    RFC 5545, sections 3.3.10, 3.8.4.4 and 3.8.5.1
#
# Fails if the behavior changes.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
mkdir "$folder/src"
cd "$folder"
cat >Cargo.toml <<'END'
[package]
name = "probe"
edition = "2021"

[dependencies]
calcard = { version = "=0.3.14", default-features = false }
END
cat >src/main.rs <<'END'
use calcard::{common::timezone::Tz, icalendar::ICalendar};

fn dates(events: &[&str]) -> Vec<String> {
    let text = format!("BEGIN:VCALENDAR|BEGIN:VEVENT|{}|END:VEVENT|END:VCALENDAR|", events.join("|END:VEVENT|BEGIN:VEVENT|"));
    let calendar = ICalendar::parse(text.replace('|', "\r\n")).unwrap();
    let expanded = calendar.expand_dates(Tz::UTC, 100);
    assert!(expanded.errors.is_empty());
    let uid = |id: u32| calendar.components[id as usize].uid().unwrap();
    let mut dates: Vec<_> = expanded.events.iter().map(|event| format!("{} {}", uid(event.comp_id), event.start.date_naive())).collect();
    dates.sort();
    println!("{events:?} became {dates:?}");
    dates
}

fn main() {
    let series = "UID:a|DTSTART;VALUE=DATE:20260704|RRULE:FREQ=YEARLY;COUNT=1";
    let moved = "UID:a|RECURRENCE-ID;VALUE=DATE:20260704|DTSTART;VALUE=DATE:20260703";
    assert_eq!(dates(&[series, moved]), ["a 2026-07-03"]);
    assert_eq!(dates(&[series, &format!("{moved}|SEQUENCE:1")]), ["a 2026-07-03", "a 2026-07-04"]);
    assert_eq!(dates(&[&series.replace("UID:a", "UID:b"), series, moved]), ["a 2026-07-03", "a 2026-07-04"]);
    assert_eq!(dates(&["UID:a|DTSTART;VALUE=DATE:20250418|RDATE;VALUE=DATE:20260403|EXDATE;VALUE=DATE:20260403"]).len(), 2);
    assert_eq!(dates(&["UID:a|DTSTART;TZID=Asia/Tokyo:20260827T180000|RRULE:FREQ=DAILY;UNTIL=20260831T145959Z"]).len(), 4);
}
END
cargo run --quiet
