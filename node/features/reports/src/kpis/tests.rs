//! Tests of the parameters and the CSV format of reports.

use engine::reports::spreadsheet::escape_formula;

use super::model::ReportRow;
use super::{grouping, to_csv};

#[test]
fn csv_round_trips_and_always_has_a_header() {
    let mut row = ReportRow {
        name: Some("support, \"first\" line".to_owned()),
        service_level: Some(0.7778),
        ..ReportRow::default()
    };
    row.arrived = 100;
    let text = to_csv(&[row.clone(), row]).expect("rows serialize");
    let mut reader = csv::Reader::from_reader(text.as_slice());
    let back: Vec<ReportRow> = reader.deserialize().map(|row| row.expect("a row")).collect();
    assert_eq!(back.len(), 2);
    assert_eq!(back[0].name.as_deref(), Some("support, \"first\" line"));
    assert_eq!((back[1].arrived, back[1].service_level), (100, Some(0.7778)));
    let nothing = String::from_utf8(to_csv(&[]).expect("rows serialize")).expect("text");
    assert_eq!(nothing.lines().count(), 1);
    assert!(nothing.starts_with("interval_ms,queue,agent,name,channel,team,tag,interval_start,service_level,"));
}

#[test]
fn csv_escapes_formulas_but_not_numbers() {
    for formula in [
        "=1+1",
        "+cmd|' /C calc'!A0",
        "-2+3",
        "@SUM(A1)",
        "\t=1",
        "\r=1",
        "\n=1",
        "＝1+1",
        "-inf",
    ] {
        assert_eq!(escape_formula(formula), format!("'{formula}"));
    }
    for harmless in ["", "support", "a=b", "-3", "-0.25", "+81", "1e-7", "'quoted'"] {
        assert_eq!(escape_formula(harmless), harmless);
    }
    let row = ReportRow {
        name: Some("=HYPERLINK(\"http://evil.example\",\"a\"),=1".to_owned()),
        channel: Some("@chat".to_owned()),
        ..ReportRow::default()
    };
    let text = to_csv(&[row]).expect("rows serialize");
    let mut reader = csv::Reader::from_reader(text.as_slice());
    let back: ReportRow = reader.deserialize().next().expect("a line").expect("a row");
    assert_eq!(
        back.name.as_deref(),
        Some("'=HYPERLINK(\"http://evil.example\",\"a\"),=1")
    );
    assert_eq!(back.channel.as_deref(), Some("'@chat"));
}

#[test]
fn grouping_rejects_unknown_dimensions() {
    let both = grouping("queue, interval").expect("valid dimensions");
    assert!(both.queue && both.interval && !both.agent);
    assert!(grouping("queue,day").is_err());
}
