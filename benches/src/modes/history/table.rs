//! Formats the results as Markdown tables, and compares them with their targets.

use std::fmt::Write;

use super::results::{Column, Metric, Results, format_number};

/// For each metric, the factor by which it should be lower than in the baseline at the same size.
const IMPROVEMENTS: [(Metric, f64); 7] = [
    (Metric::SearchOldestMs, 200.0),
    (Metric::DiskBytesPerMessage, 4.0),
    (Metric::MemoryMb, 3.0),
    (Metric::BackupStallMs, 20.0),
    (Metric::AddNodeS, 10.0),
    (Metric::RestoreS, 5.0),
    (Metric::IntradayMs, 20.0),
];
const BUSY_P99_RATIO_MAX: f64 = 2.0;
/// The metrics that should grow by at most [`GROWTH_MAX`] when the history grows tenfold.
const BOUNDED: [Metric; 4] = [
    Metric::MemoryMb,
    Metric::BackupStallMs,
    Metric::RestartS,
    Metric::AddNodeS,
];
const GROWTH_MAX: f64 = 1.5;

/// Returns the measurements, the comparison with `baseline` at each common size, and the growth between each two sizes
/// that differ by a factor of ten.
pub(super) fn markdown(results: &Results, baseline: Option<&Results>) -> String {
    let mut out = String::new();
    let sizes: Vec<String> = results.sizes.keys().map(u64::to_string).collect();
    let columns: Vec<&Column> = results.sizes.values().collect();
    measurements(&mut out, "conversations", &sizes, &columns);
    measurements(
        &mut out,
        "separate histories",
        &["result".to_owned()],
        &[&results.other],
    );
    for (size, column) in &results.sizes {
        if let Some(baseline) = baseline
            && let Some(before) = baseline.sizes.get(size)
        {
            comparison(&mut out, *size, (before, &baseline.other), (column, &results.other));
        }
    }
    for (size, column) in &results.sizes {
        if let Some(tenfold) = results.sizes.get(&(size * 10)) {
            growth(&mut out, *size, column, tenfold);
        }
    }
    for (description, _) in results.problems() {
        let _ = writeln!(out, "- {description}");
    }
    out
}

fn measurements(out: &mut String, title: &str, headings: &[String], columns: &[&Column]) {
    let mut rows = String::new();
    for metric in Metric::ALL {
        let cells: Vec<String> = columns.iter().map(|column| column.cell(*metric)).collect();
        if cells.iter().any(|cell| !cell.is_empty()) {
            let _ = writeln!(rows, "| {} | {} |", metric.label(), cells.join(" | "));
        }
    }
    if !rows.is_empty() {
        let rule = "---:|".repeat(headings.len());
        let _ = writeln!(out, "| {title} | {} |\n|---|{rule}\n{rows}", headings.join(" | "));
    }
}

/// `before` and `after` each hold the results at `size`, and those of the separate histories.
fn comparison(out: &mut String, size: u64, before: (&Column, &Column), after: (&Column, &Column)) {
    let ((before, before_other), (after, after_other)) = (before, after);
    let _ = writeln!(
        out,
        "| {size} conversations | baseline | this build | ratio | target | result |"
    );
    out.push_str("|---|---:|---:|---:|---|---|\n");
    for (metric, factor) in IMPROVEMENTS {
        let ratio = ratio_of(after.get(metric), before.get(metric));
        let is_met = ratio.map(|ratio| ratio * factor <= 1.0);
        row(out, metric, (before, after), ratio, &format!("1/{factor}"), is_met);
    }
    let year = Metric::YearAgentReportMs;
    let ratio = ratio_of(after_other.get(year), before.get(Metric::IntradayMs));
    let (target, is_met) = ("below the baseline's intraday report", ratio.map(|ratio| ratio < 1.0));
    row(out, year, (before_other, after_other), ratio, target, is_met);
    let is_met = after.get(Metric::BusyP99Ratio).map(|ratio| ratio <= BUSY_P99_RATIO_MAX);
    let target = format!("at most {BUSY_P99_RATIO_MAX}");
    row(out, Metric::BusyP99Ratio, (before, after), None, &target, is_met);
    out.push('\n');
}

fn growth(out: &mut String, size: u64, column: &Column, tenfold: &Column) {
    let _ = writeln!(out, "| growth | {size} | {} | ratio | target | result |", size * 10);
    out.push_str("|---|---:|---:|---:|---|---|\n");
    for metric in BOUNDED {
        let ratio = ratio_of(tenfold.get(metric), column.get(metric));
        let condition = if metric == Metric::AddNodeS {
            " with a bucket"
        } else {
            ""
        };
        let (target, is_met) = (
            format!("at most {GROWTH_MAX}{condition}"),
            ratio.map(|ratio| ratio <= GROWTH_MAX),
        );
        row(out, metric, (column, tenfold), ratio, &target, is_met);
    }
    out.push('\n');
}

fn ratio_of(value: Option<f64>, reference: Option<f64>) -> Option<f64> {
    Some(value? / reference?)
}

fn row(
    out: &mut String,
    metric: Metric,
    (before, after): (&Column, &Column),
    ratio: Option<f64>,
    target: &str,
    is_met: Option<bool>,
) {
    let ratio = match ratio {
        Some(ratio) if ratio < 0.5 => format!("1/{}", format_number(ratio.recip())),
        Some(ratio) => format_number(ratio),
        None => String::new(),
    };
    let result = match is_met {
        Some(true) => "met",
        Some(false) => "**missed**",
        None => "not measured",
    };
    let (label, before, after) = (metric.label(), before.cell(metric), after.cell(metric));
    let _ = writeln!(out, "| {label} | {before} | {after} | {ratio} | {target} | {result} |");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn results(values: &[(u64, Metric, f64)]) -> Results {
        let mut results = Results::default();
        for &(size, metric, value) in values {
            results.sizes.entry(size).or_default().values.insert(metric, value);
        }
        results
    }

    #[test]
    fn ratios_are_judged_against_their_targets() {
        let baseline = results(&[
            (100, Metric::MemoryMb, 1_200.0),
            (100, Metric::RestoreS, 40.0),
            (100, Metric::IntradayMs, 800.0),
        ]);
        let mut current = results(&[
            (100, Metric::MemoryMb, 300.0),
            (100, Metric::RestoreS, 10.0),
            (1_000, Metric::MemoryMb, 600.0),
        ]);
        current.other.values.insert(Metric::YearAgentReportMs, 200.0);
        let text = markdown(&current, Some(&baseline));
        for line in [
            "| resident memory, MB | 300 | 600 |",
            "| resident memory, MB | 1200 | 300 | 1/4 | 1/3 | met |",
            "| restore until it serves, s | 40 | 10 | 1/4 | 1/5 | **missed** |",
            "| intraday report, ms | 800 |  |  | 1/20 | not measured |",
            "| a year's report by agent, ms |  | 200 | 1/4 | below the baseline's intraday report | met |",
            "| resident memory, MB | 300 | 600 | 2 | at most 1.5 | **missed** |",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is not in:\n{text}");
        }
    }
}
