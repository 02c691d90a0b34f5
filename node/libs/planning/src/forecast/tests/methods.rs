//! Method choice, robustness, prediction intervals and tracking.

use super::*;

/// MSTL turns ten extra contacts into hundreds, mostly in closed hours.
#[test]
fn last_interval_has_little_leverage() {
    for seed in 0..5 {
        let mut past = random_history(-56..0, 50.0, 0.1, seed);
        let before = run(&past, &options(7));
        past.observations.last_mut().unwrap().contacts += 10;
        let after = run(&past, &options(7));
        let change = totals(&after)
            .iter()
            .sum::<u32>()
            .abs_diff(totals(&before).iter().sum());
        assert!(change <= 12, "seed {seed}: {change}");
        assert!(
            after.intervals[..16]
                .iter()
                .all(|night| night.contacts == VolumePrediction::default())
        );
    }
}

/// A season detector can find a day of 49 half hours, which moves the peak every day.
#[test]
fn peak_keeps_its_local_time_for_18_weeks() {
    let past = history(-28..0, |_, at| {
        if (at.hour(), at.minute()) == (10, 30) {
            300.0
        } else {
            daytime(at)
        }
    });
    let result = run(&past, &options(HORIZON_DAYS_MAX));
    let peaks = result
        .intervals
        .iter()
        .filter(|interval| interval.contacts.expected > 250.0);
    let times: Vec<String> = peaks
        .map(|peak| crate::csv_time(peak.start_ms, &zone())[11..16].into())
        .collect();
    assert_eq!(times, ["10:30"; 126]);
    assert!(result.days[125].contacts.upper_80 > result.days[0].contacts.upper_80 + 50);
}

#[test]
fn degenerate_histories_give_nonnegative_ordered_predictions() {
    let histories = [
        history(-56..0, |day, at| daytime(at) * f64::from(-day) / 20.0),
        history(-56..0, |day, at| f64::from(day == -56) * daytime(at)),
        history(-14..0, |day, _| if day % 5 == 0 { 1e7 } else { 1.0 }),
        random_history(-56..0, 0.03, 0.3, 1),
    ];
    for past in &histories {
        for method in [None, Some(ForecastMethod::DampedTrend)] {
            for interval in run(past, &ForecastOptions { method, ..options(28) }).intervals {
                let own = interval.contacts;
                assert!(own.expected.is_finite() && own.expected.is_sign_positive(), "{own:?}");
                assert!(
                    [
                        own.lower_95,
                        own.lower_80,
                        own.expected.round() as u32,
                        own.upper_80,
                        own.upper_95
                    ]
                    .is_sorted(),
                    "{own:?}"
                );
            }
        }
    }
}

#[test]
fn backtest_finds_trends_and_cycles() {
    let check = |method, days: i32, factor: fn(i32, DateTime) -> f64| {
        let all = history(-days..28, |day, at| daytime(at) * factor(day, at));
        let result = run(&all, &options(28));
        let best_single = result
            .backtest
            .iter()
            .find(|score| score.method != ForecastMethod::Combination);
        assert_eq!(best_single.unwrap().method, method);
        let median = run(
            &all,
            &ForecastOptions {
                method: Some(ForecastMethod::SeasonalMedian),
                ..options(28)
            },
        );
        let [own, simple] = [result, median].map(|series| accuracy(&series, &all).wape.unwrap());
        assert!(own < 0.6 * simple, "{method:?}: {own} against {simple}");
    };
    check(ForecastMethod::DampedTrend, 84, |day, _| 2.0 + f64::from(day) / 100.0);
    check(
        ForecastMethod::MonthlyCycle,
        210,
        |_, at| if at.day() <= 3 { 1.6 } else { 1.0 },
    );
    check(ForecastMethod::YearOverYear, 490, |_, at| {
        if at.month() % 3 == 1 { 1.5 } else { 1.0 }
    });
}

#[test]
fn prediction_intervals_cover_at_any_scale() {
    for (peak, cv) in [(8.0, 0.2), (60.0, 0.12), (2_000.0, 0.05)] {
        let (mut in_80, mut in_95) = (0.0, 0.0);
        for seed in 0..25 {
            let all = random_history(-56..7, peak, cv, seed);
            let measured = accuracy(&run(&all, &options(7)), &all);
            in_80 += measured.coverage_80.unwrap() / 25.0;
            in_95 += measured.coverage_95.unwrap() / 25.0;
        }
        assert!(
            (in_80 - 0.8).abs() < 0.03 && (in_95 - 0.95).abs() < 0.03,
            "peak {peak}: {in_80}, {in_95}"
        );
    }
}

#[test]
fn outlier_is_suggested_and_widens_intervals_until_excluded() {
    let past = history(-42..0, |day, at| daytime(at) * if day == -2 { 3.0 } else { 1.0 });
    let mut options = options(7);
    let with = run(&past, &options);
    assert_eq!(
        with.outliers,
        [ForecastOutlier {
            date: START.plus_days(-2),
            actual: 3000.0,
            expected: 1000.0
        }]
    );
    assert_eq!(totals(&with), [1000; 7]);
    options
        .adjustments
        .push(adjustment(ForecastAdjustmentKind::Exclude, "outage", -2));
    let without = run(&past, &options);
    assert_eq!(without.outliers, []);
    assert!(without.days[0].contacts.lower_95 > with.days[0].contacts.lower_95);
}

#[test]
fn outages_lower_the_bounds_but_not_the_expected_volume() {
    let past = history(-40..0, |day, at| {
        daytime(at) * f64::from(day % 5 != 0 || at.hour() >= 10)
    });
    let result = run(&past, &options(1));
    assert_eq!(
        (result.outliers.len(), result.uncertainty.outage_probability),
        (8, 0.04)
    );
    let morning = result.intervals[18].contacts;
    assert_eq!((morning.expected.round(), morning.lower_95), (50.0, 0));
    assert!(morning.lower_80 > 30);
}

#[test]
fn weekday_without_normal_days_is_not_taken_for_closed() {
    let one_closure = history(-14..0, |day, at| daytime(at) * f64::from(day != -5));
    assert_eq!(totals(&run(&one_closure, &options(7))), [1000; 7]);
    let adjustments = [-7, -14, -21]
        .map(|day| adjustment(ForecastAdjustmentKind::Exclude, "", day))
        .into();
    let result = forecast(
        &history(-21..0, |_, at| daytime(at)),
        None,
        &ForecastOptions {
            adjustments,
            ..options(7)
        },
        &Control::default(),
    );
    assert!(result.unwrap_err().to_string().contains("every day of the week"));
}

#[test]
fn lasting_changes_are_followed() {
    let doubled = history(-70..0, |day, at| daytime(at) * if day >= -14 { 2.0 } else { 1.0 });
    let total = totals(&run(&doubled, &options(1)))[0];
    assert!((1800..2200).contains(&total), "{total}");
    let retired = history(-70..0, |day, at| daytime(at) * f64::from(day < -28));
    assert!(totals(&run(&retired, &options(1)))[0] < 50);
    let open_on_sundays = history(-140..0, |day, at| daytime(at) * f64::from(day >= -21 || day % 7 != -1));
    let total = totals(&run(&open_on_sundays, &options(7)))[6];
    assert!((900..1100).contains(&total), "{total}");
}

#[test]
fn gaps_incomplete_days_and_the_future_are_ignored() {
    let gap = history(-70..0, |day, at| daytime(at) * f64::from(!(-30..-3).contains(&day)));
    let cut = VolumeHistory {
        until_ms: midnight(-1) + 17 * HOUR_MS,
        ..history(-28..0, |_, at| daytime(at))
    };
    let future = history(-28..7, |day, at| daytime(at) * if day < 0 { 1.0 } else { 1.1 });
    for past in [gap, cut, future] {
        assert_eq!(totals(&run(&past, &options(7))), [1000; 7]);
    }
}

#[test]
fn handle_time_follows_the_time_of_day() {
    let mut past = history(-56..0, |_, at| daytime(at));
    let result = run(&past, &options(1));
    for (slot, seconds) in [(18, 180.0), (30, 240.0)] {
        assert!((result.intervals[slot].handle_seconds.unwrap() - seconds).abs() < 5.0);
    }
    for seen in &mut past.observations {
        (seen.handled, seen.total_handle_seconds) = (0, 0.0);
    }
    assert_eq!(run(&past, &options(1)).days[0].handle_seconds, None);
}

#[test]
fn accuracy_covers_only_the_intervals_that_have_ended() {
    let result = run(&history(-28..0, |_, at| daytime(at)), &options(7));
    let mut actual = history(-1..7, |_, at| daytime(at) * if at.hour() < 13 { 1.6 } else { 1.0 });
    actual.until_ms = midnight(1) + 8 * HOUR_MS + 1;
    let measured = accuracy(&result, &actual);
    assert_eq!(
        (measured.intervals, measured.actual, measured.days.len()),
        (64, 1300.0, 2)
    );
    assert_eq!((measured.bias, measured.coverage_95), (Some(-0.231), Some(0.5)));
    assert!((measured.wape.unwrap() - 300.0 / 1300.0).abs() < 0.003);
    actual.until_ms = midnight(0);
    assert_eq!(accuracy(&result, &actual), ForecastAccuracy::default());
}

#[test]
fn reforecast_moves_with_the_evidence() {
    let result = run(&random_history(-56..0, 50.0, 0.1, 1), &options(1));
    let mut expected = result.intervals.iter();
    let busy = history(0..1, |_, _| expected.next().unwrap().contacts.expected * 1.3);
    let at = |hour| {
        reforecast(
            &result,
            &VolumeHistory {
                until_ms: midnight(0) + hour * HOUR_MS,
                ..busy.clone()
            },
        )
    };
    assert_eq!(at(7).unwrap().intervals, result.intervals[14..]);
    let (early, late) = (at(9).unwrap(), at(16).unwrap());
    assert!(
        [1.02, early.factor, 1.18, late.factor, 1.3].is_sorted(),
        "{} {}",
        early.factor,
        late.factor
    );
    assert!((late.intervals[0].contacts.expected / result.intervals[32].contacts.expected - late.factor).abs() < 0.001);
    assert_eq!(at(24), None);
}

#[test]
fn unusable_input_is_explained() {
    let control = Control::default();
    let error = |days: i32, options| {
        forecast(&history(-days..0, |_, at| daytime(at)), None, &options, &control)
            .unwrap_err()
            .to_string()
    };
    assert!(error(13, options(7)).starts_with("queue \"support\" has 13 usable days"));
    assert!(error(0, options(7)).contains("has 0 usable days"));
    assert_eq!(error(14, options(127)), "`days` is 127; use 1 to 126");
    let adjustments = vec![ForecastAdjustment {
        contacts: Some(f64::NAN),
        ..adjustment(ForecastAdjustmentKind::Override, "", 0)
    }];
    assert!(
        error(
            14,
            ForecastOptions {
                adjustments,
                ..options(7)
            }
        )
        .contains("2027-03-22 needs `contacts` from 0")
    );
    control.cancel();
    assert_eq!(error(14, options(7)), "the computation was canceled");
}

#[test]
fn only_a_long_gap_in_quiet_hours_is_taken_for_closed() {
    let past = history(-42..0, |day, at| match (day % 7, at.hour(), at.minute()) {
        (0, 23, 30) | (0, 2..=4, _) => 0.0,
        _ => daytime(at).max(1.0),
    });
    let monday = run(&past, &options(1)).intervals;
    assert!(monday[47].contacts.expected > 0.5);
    assert!(monday[6].contacts.expected < 1e-9);
}
