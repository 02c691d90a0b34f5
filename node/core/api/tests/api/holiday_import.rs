//! Tests of the holiday import. Events are written with `|` between their lines.

use std::time::{Duration, Instant};

use api::admin::holiday_import::{EventSkipReason, HolidayImportRequest, HolidayProposal, propose};
use policy::calendars::{build, clock};
use policy::settings::{CalendarBody, ExceptionBody};
use routing::settings::WeeklyHours;

/// Returns a request for 2026 and 2027 with a schedule that is always open.
fn request(zone: &str, events: &[&str]) -> HolidayImportRequest {
    let events = events.join("|END:VEVENT|BEGIN:VEVENT|");
    let file = format!("BEGIN:VCALENDAR|X-WR-TIMEZONE:Europe/Berlin|BEGIN:VEVENT|{events}|END:VEVENT|END:VCALENDAR|");
    let all_day = |weekday| WeeklyHours {
        weekday,
        from_minute: 0,
        to_minute: 1440,
    };
    HolidayImportRequest {
        icalendar: file.replace('|', "\r\n"),
        time_zone: zone.to_owned(),
        weekly: (1..=7).map(all_day).collect(),
        from: Some("2026-01-01".to_owned()),
    }
}

fn later() -> Instant {
    Instant::now() + Duration::from_secs(3600)
}

fn import(zone: &str, events: &[&str]) -> HolidayProposal {
    propose(&request(zone, events), later()).unwrap()
}

/// Returns each proposed date, followed by the hours that stay open.
fn days(zone: &str, events: &[&str]) -> Vec<String> {
    let describe = |day: &ExceptionBody| {
        day.hours.iter().fold(day.date.clone(), |text, open| {
            format!("{text} {}-{}", clock(open.from_minute), clock(open.to_minute))
        })
    };
    import(zone, events).exceptions.iter().map(describe).collect()
}

#[test]
fn all_day_events_close_whole_days_in_any_zone() {
    let cases = [
        ("20260503", "2026-05-03"),
        ("20260503|DTEND;VALUE=DATE:20260503", "2026-05-03"),
        ("20260503|DTEND;VALUE=DATE:20260505", "2026-05-03 2026-05-04"),
        ("20251230|DURATION:P4D", "2026-01-01 2026-01-02"),
        (
            "19421126|RRULE:FREQ=YEARLY;BYMONTH=11;BYDAY=4TH",
            "2026-11-26 2027-11-25",
        ),
        ("20201225|RRULE:FREQ=YEARLY|EXDATE;VALUE=DATE:20261225", "2027-12-25"),
        ("20201225|RRULE:FREQ=YEARLY;UNTIL=20261225", "2026-12-25"),
        ("20201225|RRULE:FREQ=YEARLY;UNTIL=99991231", "2026-12-25 2027-12-25"),
        ("20251225|RRULE:FREQ=YEARLY;COUNT=2", "2026-12-25"),
        (
            "20250418|RDATE;VALUE=DATE:20260403,20270326|EXDATE;VALUE=DATE:20260403",
            "2027-03-26",
        ),
    ];
    for zone in ["Pacific/Auckland", "Europe/Berlin", "America/Los_Angeles"] {
        for (event, expected) in cases {
            let found = days(zone, &[&format!("DTSTART;VALUE=DATE:{event}")]);
            assert_eq!(found.join(" "), expected, "{event} in {zone}");
        }
    }
}

#[test]
fn a_holiday_without_a_midnight_closes_exactly_that_day() {
    let request = request("Africa/Cairo", &["DTSTART;VALUE=DATE:20260424"]);
    let ms = |text: &str| text.parse::<jiff::Timestamp>().unwrap().as_millisecond() as u64;
    let open = |exceptions| {
        let calendar = CalendarBody {
            name: "Cairo".to_owned(),
            time_zone: request.time_zone.clone(),
            weekly: request.weekly.clone(),
            exceptions,
        };
        build(&calendar.into(), ms("2026-04-01T00:00Z")).unwrap().hours
    };
    assert_eq!(open(Vec::new()).len(), 1, "there is no gap without the holiday");
    let hours = open(propose(&request, later()).unwrap().exceptions);
    assert_eq!(hours[0].to_ms, ms("2026-04-23T22:00Z"));
    assert_eq!(hours[1].from_ms, ms("2026-04-24T21:00Z"));
}

#[test]
fn until_is_an_instant() {
    let event = "DTSTART;TZID=Asia/Tokyo:20260827T180000|DURATION:PT6H|RRULE:FREQ=DAILY;UNTIL=20260831T145959Z";
    let found = days("Asia/Tokyo", &[event]);
    assert_eq!(found.len(), 5);
    assert_eq!(found[4], "2026-08-31 00:00-18:00");
}

#[test]
fn timed_events_follow_their_own_zone() {
    let weekly = "DTSTART;TZID=W. Europe Standard Time:20260323T120000|DURATION:PT1H|RRULE:FREQ=WEEKLY;COUNT=2";
    assert_eq!(
        days("UTC", &[weekly]),
        [
            "2026-03-23 00:00-11:00 12:00-24:00",
            "2026-03-30 00:00-10:00 11:00-24:00"
        ]
    );
    assert_eq!(
        days("Asia/Tokyo", &["DTSTART:20261224T030000Z|DTEND:20261225T145959Z"]),
        ["2026-12-24 00:00-12:00", "2026-12-25"]
    );
    let outlook = "DTSTART;TZID=Tokyo Standard Time:20260503T000000|DURATION:P1D|X-MICROSOFT-CDO-ALLDAYEVENT:TRUE";
    assert_eq!(days("Europe/Berlin", &[outlook]), ["2026-05-03"]);
}

/// Returns the hours in UTC at which 14:00 falls on January 15 and July 15 in a zone that the file defines.
fn two_pm_in_utc(name: &str, observances: &[(&str, &str, &str)]) -> Vec<String> {
    let event = |date: &str| format!("DTSTART;TZID=\"{name}\":{date}T140000|DURATION:PT30M");
    let mut request = request("UTC", &[&event("20260115"), &event("20260715")]);
    let mut zone = format!("BEGIN:VTIMEZONE|TZID:{}|", name.replace(',', "\\,"));
    for (kind, offset, rule) in observances {
        zone.push_str(&format!("BEGIN:{kind}|DTSTART:16010101T020000|TZOFFSETTO:{offset}|"));
        if !rule.is_empty() {
            zone.push_str(&format!("RRULE:FREQ=YEARLY;{rule}|"));
        }
        zone.push_str(&format!("END:{kind}|"));
    }
    zone.push_str("END:VTIMEZONE|BEGIN:VEVENT");
    request.icalendar = request
        .icalendar
        .replacen("BEGIN:VEVENT", &zone.replace('|', "\r\n"), 1);
    let days = propose(&request, later()).unwrap().exceptions;
    days.iter().map(|day| clock(day.hours[0].to_minute)).collect()
}

#[test]
fn outlook_zones_follow_their_definition() {
    let london = [
        ("STANDARD", "+0000", "BYDAY=-1SU;BYMONTH=10"),
        ("DAYLIGHT", "+0100", "BYDAY=-1SU;BYMONTH=3"),
    ];
    for name in ["(UTC+00:00) Dublin, Edinburgh, Lisbon, London", "Customized Time Zone"] {
        assert_eq!(two_pm_in_utc(name, &london), ["14:00", "13:00"], "{name}");
    }
    let st_johns = [
        ("DAYLIGHT", "-0130", "BYDAY=1SU;BYMONTH=4;UNTIL=20060402T000000Z"),
        ("STANDARD", "-0330", "BYDAY=SU;BYSETPOS=1;BYMONTH=11"),
        ("DAYLIGHT", "-0230", "BYDAY=SU;BYSETPOS=2;BYMONTH=3"),
    ];
    assert_eq!(two_pm_in_utc("(UTC-03:30) Neufundland", &st_johns), ["17:30", "16:30"]);
    let sydney = [
        ("STANDARD", "+1000", "INTERVAL=1;BYDAY=1SU;BYMONTH=4"),
        ("DAYLIGHT", "+1100", "INTERVAL=1;BYDAY=1SU;BYMONTH=10"),
    ];
    assert_eq!(two_pm_in_utc("(UTC+10:00) シドニー", &sydney), ["03:00", "04:00"]);
    let india = [("STANDARD", "+0530", ""), ("DAYLIGHT", "+0530", "")];
    assert_eq!(two_pm_in_utc("(UTC+05:30) Neu-Delhi", &india), ["08:30", "08:30"]);
    // The time zone database is more recent than a file.
    assert_eq!(two_pm_in_utc("Asia/Tokyo", &india), ["05:00", "05:00"]);
}

#[test]
fn an_override_changes_only_its_own_series() {
    let events = [
        "UID:other|SUMMARY:Other|DTSTART;VALUE=DATE:20260704|RRULE:FREQ=YEARLY;COUNT=1",
        "UID:a|SUMMARY:Regular|DTSTART;VALUE=DATE:20250704|RRULE:FREQ=YEARLY",
        "UID:a|SUMMARY:Observed|SEQUENCE:1|RECURRENCE-ID;VALUE=DATE:20260704|DTSTART;VALUE=DATE:20260703",
        "UID:a|RECURRENCE-ID;VALUE=DATE:20270704|STATUS:CANCELLED",
        "SUMMARY:Picnic\\, all staff|DTSTART;VALUE=DATE:20260703",
    ];
    let found = import("UTC", &events).exceptions;
    let found: Vec<_> = found.iter().map(|day| format!("{} {}", day.date, day.name)).collect();
    assert_eq!(found, ["2026-07-03 Observed, Picnic, all staff", "2026-07-04 Other"]);
}

#[test]
fn only_the_latest_revision_of_a_series_counts() {
    let first = "UID:a|DTSTART;VALUE=DATE:20250704|RRULE:FREQ=YEARLY";
    let revised = format!("{first}|SEQUENCE:1|EXDATE;VALUE=DATE:20260704");
    assert_eq!(days("UTC", &[first, &revised]), ["2027-07-04"]);
}

#[test]
fn skipped_events_are_reported() {
    use EventSkipReason::{Canceled, InvalidDates, UnknownTimeZone, UnsupportedRecurrence};
    for (event, reason) in [
        ("DTSTART:20260503|STATUS:CANCELLED", Canceled),
        (
            "DTSTART:20260503|RRULE:FREQ=DAILY;COUNT=1;UNTIL=20260505",
            UnsupportedRecurrence,
        ),
        ("UID:no-start", InvalidDates),
        ("DTSTART:20260230", InvalidDates),
        ("DTSTART:20260503|DTEND:20260501", InvalidDates),
        ("DTSTART;TZID=Atlantis:20260503T090000|DURATION:PT1H", UnknownTimeZone),
        (
            "DTSTART;TZID=\"(UTC+01:00) Atlantis\":20260503T090000|DURATION:PT1H",
            UnknownTimeZone,
        ),
        ("DTSTART:20260503|RRULE:FREQ=HOURLY;COUNT=2", UnsupportedRecurrence),
        ("DTSTART:20260503|RRULE:FREQ=SOMETIMES", UnsupportedRecurrence),
        (
            "DTSTART:20260217|RRULE:RSCALE=CHINESE;FREQ=YEARLY",
            UnsupportedRecurrence,
        ),
    ] {
        let proposal = import(
            "UTC",
            &[event, "DTSTART:20260101", "DTSTART:20251231", "DTSTART:20280101"],
        );
        let reasons: Vec<_> = proposal.skipped.iter().map(|skipped| skipped.reason).collect();
        assert_eq!(reasons, [reason], "{event}");
        assert_eq!((proposal.exceptions.len(), proposal.out_of_range), (1, 2), "{event}");
    }
}

#[test]
fn a_make_up_sunday_is_listed_but_an_evening_event_is_not() {
    let events = [
        "DTSTART:20260104T090000|DURATION:PT9H",
        "DTSTART:20260105T190000|DURATION:PT1H",
    ];
    let mut request = request("Asia/Shanghai", &events);
    request.weekly.truncate(1);
    request.weekly[0].to_minute = 18 * 60;
    let proposal = propose(&request, later()).unwrap();
    assert_eq!(proposal.exceptions.len(), 1);
    assert_eq!(proposal.exceptions[0].date, "2026-01-04");
    assert_eq!(proposal.skipped[0].reason, EventSkipReason::OutsideHours);
}

#[test]
fn incomplete_and_slow_files_are_rejected() {
    let mut request = request("UTC", &["DTSTART:20260503"]);
    assert_eq!(propose(&request, Instant::now()).unwrap_err().code, "too_large");
    let truncated = request.icalendar.replace("END:VCALENDAR", "");
    for text in [truncated.as_str(), "", "<html>\nEND:VCALENDAR"] {
        request.icalendar = text.to_owned();
        let problem = propose(&request, later()).unwrap_err();
        assert_eq!(problem.errors[0].pointer, "/icalendar", "{text}");
    }
}

#[test]
fn names_are_short_enough_to_save() {
    let long = format!("DTSTART;VALUE=DATE:20260504|SUMMARY:{}", "休".repeat(30));
    let proposal = import(
        "Asia/Tokyo",
        &[&long, "DTSTART;VALUE=DATE:20260504|SUMMARY:Greenery Day"],
    );
    assert_eq!(proposal.exceptions[0].name, "休".repeat(21));
}
