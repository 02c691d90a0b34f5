//! CSV files, invalid inputs and cancellation.

use jiff::tz::TimeZone;

use super::*;

fn read(rows: &str) -> Result<Demand, crate::CsvError> {
    read_demand(
        &format!("start,contacts,handle_seconds\n{rows}"),
        &TimeZone::get("Europe/Berlin").unwrap(),
    )
}

#[test]
fn a_file_may_have_gaps_and_a_repeated_hour() {
    let demand = read("2026-10-25 02:30,4.5,60\n2026-10-25 02:30,7,90\n2026-10-25 02:00,0,").unwrap();
    assert_eq!(demand.interval_minutes, 30);
    assert_eq!(demand.series[0].volume, [0.0, 4.5, 0.0, 7.0]);
    assert_eq!(demand.series[0].handle_time_s[3], 90.0);
}

#[test]
fn a_bad_row_is_reported_with_its_line() {
    for (row, expected) in [
        ("2027-01-04 09:30,-1,60", "`contacts`"),
        ("2027-01-04 09:30,NaN,60", "`contacts`"),
        ("2027-01-04 09:30,1,", "`handle_seconds`"),
        ("2027-01-04 09:00,1,60", "the same start"),
        ("2027-01-04 09:07,1,60", "minutes apart"),
        ("2072-01-04 09:30,1,60", "spans more than"),
    ] {
        let error = read(&format!("2027-01-04 09:00,1,60\n{row}")).unwrap_err();
        assert!(error.line == 3 && error.message.contains(expected), "{row}: {error}");
    }
}

#[test]
fn invalid_inputs_are_named() {
    let error = |change: fn(&mut Demand, &mut StaffingOptions)| {
        let (mut demand, mut options) = (demand(2, &[("q1", "voice", 1.0)]), options());
        change(&mut demand, &mut options);
        let center = ContactCenter::dedicated(&demand, 1);
        evaluate(
            &center,
            &demand,
            &options,
            &[on_duty("nobody", 0..1)],
            POISSON,
            &Control::default(),
        )
        .unwrap_err()
        .to_string()
    };
    assert!(error(|_, _| ()).contains("unknown agent `nobody`"));
    assert!(error(|_, options| options.goals.service_level = 80.0).contains("`service_level` is 80"));
    assert!(error(|_, options| options.shrinkage = f64::NAN).contains("`shrinkage`"));
    assert!(error(|demand, _| demand.series[0].handle_time_s.clear()).contains("per interval"));
    assert!(error(|demand, _| demand.series[0].volume[1] = 1e6).contains("simultaneous conversations"));
}

#[test]
fn a_plan_can_be_canceled() {
    let mut demand = demand(50, &[("q1", "voice", 1.0)]);
    demand.series[0].volume = (1..=50).map(f64::from).collect();
    let (center, control) = (center(&[(1, &[1])]), Control::default());
    let options = StaffingOptions {
        sample_size: 10_000_000,
        threads: 2,
        ..options()
    };
    std::thread::scope(|scope| {
        let running = scope.spawn(|| plan(&center, &demand, &options, &control));
        control.cancel();
        assert_eq!(running.join().unwrap(), Err(crate::Canceled.into()));
    });
}
