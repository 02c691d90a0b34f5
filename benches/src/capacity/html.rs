//! Renders a capacity report as one HTML file without scripts or external resources.

use std::collections::BTreeSet;
use std::fmt::Write;

use anyhow::Result;

use super::metrics::NodeUsage;
use super::mix::MEASURES;
use super::report::CapacityReport;
use super::trial::Trial;
use crate::report::html::{STYLE, escaped, figure, table};
use crate::report::plots::{Axis, Line, Plot, render};

const LAYOUT: &str = include_str!("page.css");

/// Returns the HTML document. Fails if a plot cannot be drawn.
pub(super) fn page(report: &CapacityReport) -> Result<String> {
    let mut page = conclusions(report);
    if !report.warnings.is_empty() {
        let _ = writeln!(page, "<aside>{}</aside>", list(&report.warnings));
    }
    if let Some(trial) = report
        .trials_at(report.capacity)
        .into_iter()
        .rfind(|trial| trial.passed())
    {
        let title = format!("Latency in the last passing trial at {:.0} operations/s", trial.rate);
        page += &section(&title, "", &latencies(report, trial));
    }
    let axis = Axis {
        label: "offered load (operations/s)",
        until: report.trials.iter().map(|trial| trial.rate).fold(1.0, f64::max) * 1.05,
        shaded_until: report.capacity.unwrap_or(0.0),
        dots: true,
    };
    for (title, plots) in [
        ("Latency", latency_plots(report, axis.until)),
        ("Resources", resource_plots(report)),
    ] {
        let _ = writeln!(
            page,
            "<h2>{title} by load</h2><p class=\"small\">Each dot is a trial. The gray area ends at the capacity. \
             Plots without data are omitted.</p><div class=\"grid\">"
        );
        for plot in plots {
            if plot
                .lines
                .iter()
                .any(|line| !line.theory && line.points.iter().any(|point| point.1 > 0.0))
            {
                page += &figure(&render(&plot, &axis)?);
            }
        }
        page += "</div>\n";
    }
    page += &section("Nodes on both sides of the limit", "", &nodes(report));
    page += &section("Trials", "prose", &trials(report));
    page += &section("Test setup", "prose", &setup(report));
    Ok(page + "</main></body></html>\n")
}

fn conclusions(report: &CapacityReport) -> String {
    let (status, verdict) = report.status.describe();
    let (cause, advice) = report.bottleneck.cause.describe();
    let (class, headline, support) = (verdict.word().to_lowercase(), report.headline(), report.support());
    let limits: Vec<String> = report.workload.objective.iter().map(ToString::to_string).collect();
    let (objective, mix) = (escaped(&limits.join(", ")), &report.workload.mix);
    let evidence = list(&report.bottleneck.evidence);
    let others = match report.bottleneck.also_observed.as_slice() {
        [] => String::new(),
        others => format!("<div class=\"small\">Also observed:{}</div>", list(others)),
    };
    format!(
        r#"<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>kaiwa capacity: {headline}</title><style>{STYLE}{LAYOUT}</style></head><body><main>
<h1>kaiwa capacity test <span class="badge {class}">{status}</span></h1>
<div class="cards">
<section><h2>Capacity of one tenant</h2><strong>{headline}</strong><p>{support}</p>
<p><b>Objective:</b> {objective}</p><p><b>Mix:</b> {mix}</p></section>
<section><h2>Bottleneck</h2><strong>{cause}</strong>{evidence}<p>{advice}</p>{others}</section>
</div>
"#
    )
}

fn list(items: &[String]) -> String {
    let items: Vec<String> = items.iter().map(|item| format!("<li>{}</li>", escaped(item))).collect();
    format!("<ul>{}</ul>", items.concat())
}

fn section(title: &str, class: &str, content: &str) -> String {
    format!("<h2>{title}</h2><div class=\"scroll {class}\">{content}</div>\n")
}

/// Returns a series with a point for each trial that has a value, ordered by load.
fn series(report: &CapacityReport, name: &str, value: impl Fn(&Trial) -> Option<f64>) -> Line {
    let mut line = Line::of(
        name,
        report
            .trials
            .iter()
            .filter_map(|trial| Some((trial.rate, value(trial)?))),
    );
    line.points.sort_by(|a, b| a.0.total_cmp(&b.0));
    line
}

fn dashed(line: Line) -> Line {
    Line { theory: true, ..line }
}

fn latency_plots(report: &CapacityReport, until: f64) -> Vec<Plot> {
    let plots = MEASURES.into_iter().map(|(measure, title)| {
        let mut lines = vec![
            series(report, "p50", |trial| Some(trial.latencies.get(measure)?.p50_ms)),
            series(report, "p99", |trial| Some(trial.latencies.get(measure)?.p99_ms)),
        ];
        for limit in report
            .workload
            .objective
            .iter()
            .filter(|limit| limit.measure == measure)
        {
            if !matches!(limit.statistic, "p50" | "p99") {
                lines.push(series(report, limit.statistic, |trial| trial.measured_ms(limit)));
            }
            let ends = [(0.0, limit.limit_ms), (until, limit.limit_ms)];
            lines.push(dashed(Line::of(format!("{} limit", limit.statistic), ends)));
        }
        Plot {
            title,
            y: "ms (logarithmic)",
            log: true,
            y_max: None,
            lines,
        }
    });
    plots.collect()
}

fn resource_plots(report: &CapacityReport) -> Vec<Plot> {
    let nodes = report.trials.iter().flat_map(|trial| &trial.usage.nodes);
    let names: BTreeSet<&str> = nodes.map(|node| node.name.as_str()).collect();
    let per_node = |value: fn(&NodeUsage) -> f64| -> Vec<Line> {
        let line = |name: &str| {
            series(report, name, |trial| {
                trial.usage.nodes.iter().find(|node| node.name == name).map(value)
            })
        };
        names.iter().copied().map(line).collect()
    };
    let throughput = vec![
        series(report, "completed", |trial| {
            (!trial.aborted).then_some(trial.throughput)
        }),
        dashed(series(report, "offered", |trial| Some(trial.rate))),
    ];
    let machine = vec![
        series(report, "generator", |trial| Some(trial.usage.generator_cpu)),
        series(report, "all processes", |trial| Some(trial.usage.machine_cpu)),
        dashed(series(report, "available", |trial| Some(trial.usage.machine_cores))),
    ];
    let plot = |title, y, lines| Plot {
        title,
        y,
        log: false,
        y_max: None,
        lines,
    };
    vec![
        plot("Throughput", "operations/s", throughput),
        plot("Node CPU", "cores", per_node(|node| node.cpu)),
        plot("CPU of the generator's machine", "cores", machine),
        plot("State machine", "% busy", per_node(|node| node.apply_busy * 100.0)),
        plot("Log fsync, p99", "ms", per_node(|node| node.fsync_p99_ms)),
        plot("Memory", "MiB", per_node(|node| node.memory_mib)),
        plot("Index lag", "seconds", per_node(|node| node.index_lag_s.last)),
        plot(
            "Archive backlog",
            "conversations",
            per_node(|node| node.unsealed_conversations.last),
        ),
    ]
}

fn latencies(report: &CapacityReport, trial: &Trial) -> String {
    let rows = MEASURES.into_iter().filter_map(|(measure, title)| {
        let summary = trial.latencies.get(measure)?;
        let rate = summary.count as f64 * 1e3 / report.workload.length_ms as f64;
        let mut row = vec![title.to_owned(), format!("{rate:.1}"), summary.count.to_string()];
        row.extend([summary.p50_ms, summary.p90_ms, summary.p99_ms, summary.max_ms].map(|ms| format!("{ms:.1} ms")));
        Some(row)
    });
    table(
        &["Operation", "Per second", "Samples", "p50", "p90", "p99", "Maximum"],
        rows,
    )
}

fn nodes(report: &CapacityReport) -> String {
    let mut rows = Vec::new();
    for trial in [report.capacity, report.failing_rate]
        .into_iter()
        .filter_map(|rate| report.trials_at(rate).pop())
    {
        for node in &trial.usage.nodes {
            rows.push(vec![
                format!("{}{}", node.name, if node.is_leader { " (leader)" } else { "" }),
                format!("{:.0}/s", trial.rate),
                format!("{:.2}", node.cpu),
                format!("{:.0}%", node.apply_busy * 100.0),
                if node.is_leader {
                    format!("{:.1} ms", node.commit_p99_ms)
                } else {
                    "–".to_owned()
                },
                format!("{:.1} ms", node.fsync_p99_ms),
                format!("{:.1} s", node.index_lag_s.last),
                format!("{:.0}", node.unsealed_conversations.last),
                format!("{:.0}", node.rate_limited),
            ]);
        }
    }
    table(
        &[
            "Node",
            "Load",
            "Cores",
            "Applying",
            "Commit p99",
            "fsync p99",
            "Index lag",
            "Unsealed",
            "Rate limited",
        ],
        rows,
    )
}

fn trials(report: &CapacityReport) -> String {
    let rows = report.trials.iter().enumerate().map(|(index, trial)| {
        vec![
            (index + 1).to_string(),
            format!("{:.0}/s", trial.rate),
            format!("{:.0}/s", trial.throughput),
            trial.error_count().to_string(),
            format!("{:.1} ms", trial.generator_lag_ms),
            trial.verdict(),
        ]
    });
    table(
        &["Trial", "Offered", "Completed", "Errors", "Generator lag p99", "Result"],
        rows,
    )
}

fn setup(report: &CapacityReport) -> String {
    let (workload, environment) = (&report.workload, &report.environment);
    let (length_s, warm_up_s) = (workload.length_ms as f64 / 1e3, workload.warm_up_ms as f64 / 1e3);
    let rows = [
        ("Date", environment.at.clone()),
        ("Trials", format!("{length_s} s after a warm-up of {warm_up_s} s")),
        ("Arrivals", format!("Open loop, Poisson, seed {}", workload.seed)),
        ("Concurrent chats", workload.chats.to_string()),
        ("Nodes", environment.nodes.join(", ")),
        ("Node binary", environment.binary.clone()),
        ("File system", environment.file_system.clone()),
        (
            "Generator",
            format!("{}, commit {}", environment.build, environment.commit),
        ),
        (
            "Generator's machine",
            format!("{}, {} cores", environment.machine, environment.cores),
        ),
    ];
    table(
        &["Setting", "Value"],
        rows.map(|(name, value)| vec![name.to_owned(), value]),
    )
}
