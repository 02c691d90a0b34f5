//! Business hours, daylight saving time, holidays, campaigns and overrides.

use routing::settings::{CalendarException, CalendarSettings, WeeklyHours};

use super::ForecastAdjustmentKind::{Campaign, Holiday, Override};
use super::*;

/// Monday to Friday from 09:00 to 17:00. In the forecast's week, Thursday ends at noon and Friday is closed.
fn office_hours() -> CalendarSettings {
    let exception = |date: &str, name: &str, hours| CalendarException {
        date: date.into(),
        name: name.into(),
        hours,
    };
    CalendarSettings {
        name: "office".into(),
        time_zone: "Europe/Berlin".into(),
        weekly: (1..=5)
            .map(|weekday| WeeklyHours {
                weekday,
                from_minute: 540,
                to_minute: 1020,
            })
            .collect(),
        exceptions: vec![
            exception("03-25", "Half day", vec![(540, 720)]),
            exception("2027-03-26", "Good Friday", Vec::new()),
        ],
    }
}

#[test]
fn only_live_channels_are_zero_while_closed() {
    let mut past = history(-28..0, |_, _| 10.0);
    let calls = forecast(&past, Some(&office_hours()), &options(7), &Control::default()).unwrap();
    assert_eq!(totals(&calls), [160, 160, 160, 60, 0, 0, 0]);
    assert_eq!(calls.intervals[17].contacts, VolumePrediction::default());
    assert_eq!(calls.days[4].events, ["Good Friday"]);
    past.channel = Channel("email".into());
    let emails = forecast(&past, Some(&office_hours()), &options(6), &Control::default()).unwrap();
    assert_eq!(totals(&emails), [480; 6]);
}

#[test]
fn daylight_saving_days_have_23_and_25_hours() {
    let past = history(-28..0, |_, _| 10.0);
    for (day, hours) in [(date(2027, 3, 28), 23), (date(2027, 10, 31), 25)] {
        let result = run(
            &past,
            &ForecastOptions {
                start: LocalDate(day),
                interval_minutes: 15,
                ..options(1)
            },
        );
        assert_eq!(
            (result.intervals.len() as u32, totals(&result)[0]),
            (hours * 4, hours * 20)
        );
        assert!(
            result
                .intervals
                .windows(2)
                .all(|pair| pair[1].start_ms - pair[0].start_ms == HOUR_MS / 4)
        );
    }
}

#[test]
fn events_are_learned_by_name_and_leave_normal_days_alone() {
    let past = history(-56..0, |day, at| {
        daytime(at)
            * match day {
                -30 => 2.0,
                -20 => 1.2,
                -10 => 0.4,
                -9 => 1.6,
                _ => 1.0,
            }
    });
    let adjustments = vec![
        adjustment(Campaign, "sale", -30),
        adjustment(Campaign, "newsletter", -20),
        adjustment(Holiday, "carnival", -10),
        adjustment(Campaign, "sale", 0),
        adjustment(Campaign, "launch", 1),
        ForecastAdjustment {
            volume_percent: Some(10.0),
            ..adjustment(Campaign, "sale", 2)
        },
        adjustment(Holiday, "Easter", 3),
        ForecastAdjustment {
            queue: Some("sales".into()),
            ..adjustment(Campaign, "sale", 5)
        },
    ];
    assert_eq!(
        totals(&run(
            &past,
            &ForecastOptions {
                adjustments,
                ..options(6)
            }
        )),
        [2000, 1600, 1100, 400, 1300, 1000]
    );
}

#[test]
fn overrides_set_volume_and_handle_time() {
    let weekdays = history(-28..0, |day, at| daytime(at) * f64::from(day.rem_euclid(7) < 5));
    let adjustments = vec![
        ForecastAdjustment {
            volume_percent: Some(-50.0),
            handle_seconds: Some(99.0),
            ..adjustment(Override, "", 0)
        },
        ForecastAdjustment {
            contacts: Some(300.0),
            to: START.plus_days(5),
            ..adjustment(Override, "", 4)
        },
    ];
    let result = run(
        &weekdays,
        &ForecastOptions {
            adjustments,
            ..options(7)
        },
    );
    assert_eq!(totals(&result), [500, 1000, 1000, 1000, 300, 300, 0]);
    assert_eq!(
        (result.days[0].handle_seconds, result.days[0].overridden),
        (Some(99.0), true)
    );
    assert_eq!(result.intervals[5 * 48].contacts.expected, 0.0);
}
