//! Presents runs as text, as an HTML page and as one image.

mod plots;
mod tables;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use anyhow::Result;

pub(super) use self::plots::image;
use self::tables::Table;
use super::plan::Period;
use super::results::{self, Measurement, Run, counted};
use crate::report::Verdict;
use crate::report::html::{begin, escaped, figure, table};

const ABOUT: &str = "Each agent has three chats, and each person has a socket. The objective is a p99 below 100 ms for \
    deliveries and offers and below 300 ms for lists, with no growing lag and no lost message.";

/// Returns the runs that measured `period`, with those measurements.
fn measured(runs: &[Run], period: Period) -> Vec<(&Run, &Measurement)> {
    runs.iter()
        .filter_map(|run| Some((run, run.measurement(period)?)))
        .collect()
}

fn periods(runs: &[Run]) -> BTreeSet<Period> {
    let measurements = runs.iter().flat_map(|run| &run.measurements);
    measurements.map(|measurement| measurement.period).collect()
}

/// Returns a sentence for each build and number of nodes, about the largest size at which every run met the objective.
fn headlines(runs: &[Run]) -> Vec<String> {
    let mut series: BTreeMap<(&str, u64), BTreeMap<u64, Vec<&Measurement>>> = BTreeMap::new();
    for (run, steady) in measured(runs, Period::Steady) {
        let sizes = series.entry((&run.label, run.nodes)).or_default();
        sizes.entry(run.agents).or_default().push(steady);
    }
    let headline = |((label, nodes), sizes): ((&str, u64), BTreeMap<u64, Vec<&Measurement>>)| {
        let passed = |all: &[&Measurement]| all.iter().all(|steady| steady.verdict == Verdict::Pass);
        let nodes = counted(nodes, "node");
        match sizes.iter().rfind(|(_, all)| passed(all)) {
            Some((agents, all)) => {
                let per_core = all
                    .iter()
                    .map(|steady| steady.agents_per_core)
                    .fold(f64::INFINITY, f64::min);
                let agents = counted(*agents, "agent");
                format!("{label} on {nodes} met the objective with {agents}, at {per_core:.0} agents per core.")
            }
            None => format!("{label} on {nodes} did not meet the objective at any size."),
        }
    };
    series.into_iter().map(headline).collect()
}

/// Returns why the measurements of `period` did not pass.
fn reasons(runs: &[Run], period: Period) -> Vec<String> {
    let failed = measured(runs, period)
        .into_iter()
        .filter(|(_, measurement)| !measurement.reasons.is_empty());
    let reason = |(run, measurement): (&Run, &Measurement)| {
        format!("{}: {}", tables::title(run), measurement.reasons.join("; "))
    };
    failed.map(reason).collect()
}

/// Formats a table as aligned Markdown.
fn markdown(Table { head, rows }: &Table) -> String {
    let width = |column: usize| rows.iter().chain([head]).map(|row| row[column].chars().count()).max();
    let widths: Vec<usize> = (0..head.len())
        .map(|column| width(column).unwrap_or(0).max(3))
        .collect();
    let rule = widths.iter().enumerate().map(|(column, width)| match column {
        0 => "-".repeat(*width),
        _ => "-".repeat(width - 1) + ":",
    });
    let mut text = String::new();
    for row in [head, &rule.collect()].into_iter().chain(rows) {
        for (column, (cell, width)) in row.iter().zip(&widths).enumerate() {
            let _ = match column {
                0 => write!(text, "| {cell:<width$} |"),
                _ => write!(text, " {cell:>width$} |"),
            };
        }
        text.push('\n');
    }
    text
}

/// Returns the results as Markdown.
pub(super) fn text(runs: &[Run]) -> String {
    let mut text = String::new();
    for period in periods(runs) {
        let _ = writeln!(text, "## {}\n", period.title());
        for table in tables::all(&measured(runs, period)) {
            let _ = writeln!(text, "{}", markdown(&table));
        }
        for reason in reasons(runs, period) {
            let _ = writeln!(text, "{reason}\n");
        }
    }
    text + &headlines(runs).join("\n") + "\n"
}

/// Returns an HTML document without scripts or external resources.
///
/// # Errors
///
/// Fails if a plot cannot be drawn.
pub(super) fn page(runs: &[Run]) -> Result<String> {
    let html = |Table { head, rows }: Table| table(&Vec::from_iter(head.iter().map(String::as_str)), rows);
    let grid = |charts: Vec<_>| {
        format!(
            "<div class=\"grid\">{}</div>\n",
            String::from_iter(charts.iter().map(figure))
        )
    };
    let verdict = results::worst(runs).unwrap_or(Verdict::Invalid);
    let mut page = begin("kaiwa: agents per core", ABOUT, verdict, &[]);
    for headline in headlines(runs) {
        let _ = writeln!(page, "<p><b>{}</b></p>", escaped(&headline));
    }
    page += &grid(plots::by_size(runs)?);
    for period in periods(runs) {
        let _ = writeln!(page, "<h2>{}</h2>", period.title());
        for reason in reasons(runs, period) {
            let _ = writeln!(page, "<p class=\"reasons\">{}</p>", escaped(&reason));
        }
        let measured = measured(runs, period);
        let _ = writeln!(
            page,
            "<div class=\"tables\">{}</div>",
            String::from_iter(tables::all(&measured).into_iter().map(html))
        );
        for (run, measurement) in measured {
            let (title, charts) = (escaped(&tables::title(run)), grid(plots::over_time(measurement)?));
            let _ = writeln!(page, "<details><summary>Over time: {title}</summary>{charts}</details>");
        }
    }
    let _ = writeln!(
        page,
        "<h2>Environment</h2>{}</main></body></html>",
        html(tables::environments(runs))
    );
    Ok(page)
}
