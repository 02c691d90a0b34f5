//! A report as CSV (RFC 4180), with values in the forms that spreadsheets recognize.

use engine::reports::spreadsheet::escape_formula;
use jiff::Timestamp;
use policy::resources::ReportKind;
use runtime::error::EngineError;
use runtime::problem::Problem;

use crate::calendar::{self, CalendarInterval};
use crate::labels::{api_name, label};
use crate::model::{ReportSummary, ReportUnit, ReportValue};

pub(crate) const MEDIA_TYPE: &str = "text/csv; charset=utf-8";
/// Without it, Excel reads the file in a legacy encoding.
const BYTE_ORDER_MARK: &str = "\u{feff}";

pub(crate) fn file_name(report: ReportKind, summary: &ReportSummary) -> String {
    format!(
        "{}_{}_{}.csv",
        api_name(report),
        summary.current.from,
        summary.current.to
    )
}

/// Formats a value, or returns `None` if there is none.
pub(crate) fn format_value(unit: ReportUnit, value: &ReportValue) -> Option<String> {
    let value = value.value?;
    Some(match unit {
        ReportUnit::Count | ReportUnit::Score => (value.round() as i64).to_string(),
        ReportUnit::Percent => format!("{}%", (value * 1_000.0).round() / 10.0),
        ReportUnit::Money | ReportUnit::Number => ((value * 100.0).round() / 100.0).to_string(),
        ReportUnit::Duration => {
            let seconds = (value / 1_000.0).round() as u64;
            format!("{}:{:02}:{:02}", seconds / 3_600, seconds / 60 % 60, seconds % 60)
        }
    })
}

fn write<'a>(
    summary: &'a ReportSummary,
    heading: &str,
    rows: impl Iterator<Item = (String, &'a Vec<ReportValue>)>,
    language: &str,
) -> Result<Vec<u8>, Problem> {
    // A file has no place for the warning that the screen shows.
    if summary.incomplete {
        return Err(Problem {
            detail: "the report cannot be exported until the search index is complete".to_owned(),
            ..Problem::from(EngineError::SearchUnavailable)
        });
    }
    let mut writer = csv::WriterBuilder::new()
        .terminator(csv::Terminator::CRLF)
        .from_writer(Vec::from(BYTE_ORDER_MARK));
    let labels = summary.metrics.iter().map(|metric| metric.label.as_str());
    writer
        .write_record([heading].into_iter().chain(labels))
        .map_err(|_| Problem::internal())?;
    for (name, values) in rows.chain([(label(language, "total"), &summary.current.totals)]) {
        let cells = summary
            .metrics
            .iter()
            .zip(values)
            .map(|(metric, value)| format_value(metric.unit, value).unwrap_or_default());
        let record = [escape_formula(&name).into_owned()].into_iter().chain(cells);
        writer.write_record(record).map_err(|_| Problem::internal())?;
    }
    writer.into_inner().map_err(|_| Problem::internal())
}

pub(crate) fn rows(summary: &ReportSummary, language: &str) -> Result<Vec<u8>, Problem> {
    write(
        summary,
        &summary.by_label,
        summary.rows.iter().map(|row| (row.label.clone(), &row.values)),
        language,
    )
}

pub(crate) fn series(summary: &ReportSummary, language: &str) -> Result<Vec<u8>, Problem> {
    let zone = calendar::time_zone(Some(&summary.time_zone))?;
    let points = &summary.current.series;
    let starts = Vec::from_iter(points.iter().map(|point| {
        let start = Timestamp::from_millisecond(point.start_ms as i64).unwrap_or_default();
        start.to_zoned(zone.clone())
    }));
    // Spreadsheets read a time with an offset as text, so only a period in which the clocks go back has offsets.
    let repeats_times = starts.windows(2).any(|pair| pair[1].offset() < pair[0].offset());
    let (heading, pattern) = match summary.interval {
        CalendarInterval::Hour if repeats_times => ("time", "%Y-%m-%d %H:%M%:z"),
        CalendarInterval::Hour => ("time", "%Y-%m-%d %H:%M"),
        _ => ("date", "%Y-%m-%d"),
    };
    let rows = starts
        .iter()
        .zip(points)
        .map(|(start, point)| (start.strftime(pattern).to_string(), &point.values));
    write(
        summary,
        &format!("{} ({})", label(language, heading), summary.time_zone),
        rows,
        language,
    )
}
