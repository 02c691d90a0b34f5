//! CSV files.

use super::*;
use crate::{CsvError, CsvReader};

fn read(csv: &str) -> Result<Vec<VolumeHistory>, CsvError> {
    read_history(
        csv,
        &HistoryImport {
            zone: zone(),
            queue: "support".into(),
            channel: Channel("voice".into()),
        },
    )
}

#[test]
fn contact_log_is_counted_per_series() {
    let series = read(
        "arrival,queue,talk_seconds,wrap_up_seconds,agent\n\
         2027-03-22 09:14:59,,100,10,ann\n\
         2027-03-22 09:20:00,sales,,,\n\
         2027-03-22T08:00:00Z,support,0,0,\n",
    )
    .unwrap();
    let expected = VolumeObservation {
        start_ms: midnight(0) + 9 * HOUR_MS,
        contacts: 2,
        handled: 1,
        total_handle_seconds: 110.0,
    };
    assert_eq!(
        (series[0].queue.as_str(), &series[1].observations[..]),
        ("sales", &[expected][..])
    );
    assert_eq!(series[1].until_ms, expected.start_ms + HOUR_MS / 2);
}

#[test]
fn interval_length_is_detected_in_a_spreadsheet_export() {
    for (second, minutes, first_count) in [
        ("09:05", 15, 7),
        ("09:10", 30, 7),
        ("09:15", 15, 3),
        ("09:30", 30, 3),
        ("10:00", 60, 3),
    ] {
        let series = read(&format!(
            "\u{feff}Start;Calls\r\n2027-03-22 09:00;3\r\n2027-03-22 {second}; 4.0\r\n;\r\n"
        ))
        .unwrap();
        assert_eq!(
            (series[0].interval_minutes, series[0].observations[0].contacts),
            (minutes, first_count)
        );
    }
}

#[test]
fn repeated_hour_may_appear_twice_and_skipped_hour_may_be_empty() {
    let series = read("start,contacts\n2027-03-28 02:30,0\n2027-10-31 02:30,1\n2027-10-31 02:30,2\n").unwrap();
    assert_eq!(
        series[0].observations[1].start_ms - series[0].observations[0].start_ms,
        HOUR_MS
    );
}

#[test]
fn errors_name_the_line_with_either_line_ending() {
    let rows = [
        (
            "22.03.2027 10:00,1,1",
            "`start` is \"22.03.2027 10:00\"; expected a time such as",
        ),
        ("2027-03-28 02:30,1,1", "daylight saving time does not skip"),
        ("2027-03-22 10:00,-1,1", "`contacts` is \"-1\""),
        ("2027-03-22 10:00,1.5,1", "a whole number"),
        ("2027-03-22 10:00,1,NaN", "`handle_seconds` is \"NaN\""),
        ("2027-03-22 10:00,1", "has 2 fields, but the header has 3"),
        ("2027-03-22 09:00,1,1", "an earlier row has the same start"),
    ];
    for (row, message) in rows {
        for ending in ["\n", "\r\n"] {
            let error =
                read(&["start,contacts,handle_seconds", "2027-03-22 09:00,1,1", "", row].join(ending)).unwrap_err();
            assert!(error.line == 4 && error.message.contains(message), "{row}: {error}");
        }
    }
}

#[test]
fn files_of_the_wrong_shape_are_rejected() {
    let files = [
        ("", "needs a column named `arrival` or `start`"),
        ("start,contcts\n2027-03-22 09:00,5", "needs a `contacts` column"),
        ("start,contacts\n", "no rows"),
        ("start,contacts\n2027-03-22 00:00,5\n2027-03-23 00:00,5", "daily totals"),
    ];
    for (csv, message) in files {
        assert!(read(csv).unwrap_err().message.contains(message), "{csv}");
    }
}

#[test]
fn written_names_are_not_formulas_and_can_be_read_again() {
    let past = VolumeHistory {
        queue: "=a,b".into(),
        ..history(-14..0, |_, _| 10.0)
    };
    let csv = write_forecast(&[run(&past, &options(1))], &zone());
    assert!(csv.contains("\n2027-03-22T00:00:00+01:00,\"'=a,b\",voice,10,"), "{csv}");
    assert_eq!(
        CsvReader::new(&csv).unwrap().next_row().unwrap().unwrap().text(1),
        "=a,b"
    );
}

#[test]
fn decimal_commas_need_semicolons() {
    let series = read("start;contacts;handle_seconds\n2027-03-22 09:00;2;300,5\n").unwrap();
    assert!((series[0].observations[0].total_handle_seconds - 601.0).abs() < 1e-9);
    assert!(read("start,contacts\n2027-03-22 09:00,\"1,000\"\n").is_err());
}
