//! The plots of a report.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use anyhow::Result;

use super::measured;
use super::tables::{busiest_per_agent, cpu_per_agent};
use crate::agents::plan::Period;
use crate::agents::results::{Measurement, OBJECTIVE, Run, counted};
use crate::modes::series::median;
use crate::report::Verdict;
use crate::report::html::escaped;
use crate::report::plots::{Axis, Chart, Line, Plot, SIZE, render};
use crate::run::record::{Interval, MEASURES, Measure};

/// The space above each plot of the image, for its title and legend, in pixels.
const CAPTION_HEIGHT: u32 = 50;

/// Names the series of a run, and returns its horizontal position.
type Placement = fn(&Run) -> (String, u64);

/// The values at each position of a series, and whether a run there did not pass.
type Series = BTreeMap<u64, (Vec<f64>, bool)>;

/// Returns a line for each series. Runs at one position are shown as their median, which is hollow unless all passed.
fn lines(runs: &[Run], place: Placement, value: impl Fn(&Run, &Measurement) -> Option<f64>) -> Vec<Line> {
    let mut series: BTreeMap<String, Series> = BTreeMap::new();
    for (run, steady) in measured(runs, Period::Steady) {
        let (name, x) = place(run);
        let (values, is_hollow) = series.entry(name).or_default().entry(x).or_default();
        values.extend(value(run, steady));
        *is_hollow |= steady.verdict != Verdict::Pass;
    }
    let line = |(name, positions): (String, Series)| {
        let mut line = Line::of(name, []);
        for (x, (values, is_hollow)) in positions {
            let point = median(&values).map(|y| (x as f64, y));
            line.points.extend(point);
            line.hollow.extend(point.filter(|_| is_hollow));
        }
        line
    };
    series.into_iter().map(line).collect()
}

fn limit(limit_ms: f64, until: f64) -> Line {
    Line {
        theory: true,
        ..Line::of("objective", [(0.0, limit_ms), (until, limit_ms)])
    }
}

fn plot(title: &'static str, y: &'static str, log: bool, lines: Vec<Line>) -> Plot {
    let y_max = None;
    Plot {
        title,
        y,
        log,
        y_max,
        lines,
    }
}

fn axis(label: &'static str, until: f64, dots: bool) -> Axis {
    let shaded_until = 0.0;
    Axis {
        label,
        until,
        shaded_until,
        dots,
    }
}

fn charts(plots: impl IntoIterator<Item = Plot>, axis: &Axis) -> Result<Vec<Chart>> {
    let has_data = |plot: &Plot| plot.lines.iter().any(|line| !line.theory && !line.points.is_empty());
    plots
        .into_iter()
        .filter(has_data)
        .map(|plot| render(&plot, axis))
        .collect()
}

/// Plots the steady load against the number of agents, and against the number of nodes if that varies.
pub(super) fn by_size(runs: &[Run]) -> Result<Vec<Chart>> {
    let by_agents: Placement = |run| (format!("{}, {}", run.label, counted(run.nodes, "node")), run.agents);
    let until = runs.iter().map(|run| run.agents).max().unwrap_or(1) as f64 * 1.05;
    let of = |value: fn(&Run, &Measurement) -> f64| lines(runs, by_agents, |run, steady| Some(value(run, steady)));
    let mut plots = vec![
        plot(
            "Agents per core",
            "agents",
            false,
            of(|_, steady| steady.agents_per_core),
        ),
        plot(
            "CPU time per agent, all nodes",
            "µs/s",
            false,
            of(|_, steady| cpu_per_agent(steady)),
        ),
        plot(
            "Bytes per agent",
            "B/s (logarithmic)",
            true,
            of(|_, steady| steady.bytes_per_agent_s),
        ),
    ];
    for ((measure, _, limit_ms), title) in OBJECTIVE.into_iter().zip(["Delivery, p99", "Offer, p99", "List, p99"]) {
        let mut lines = lines(runs, by_agents, |_, steady| Some(steady.latency(measure)?.p99_ms));
        lines.push(limit(limit_ms, until));
        plots.push(plot(title, "ms (logarithmic)", true, lines));
    }
    let is_passed = |(_, steady): &(&Run, &Measurement)| steady.verdict == Verdict::Pass;
    let (agents_label, nodes_label) = match measured(runs, Period::Steady).iter().all(is_passed) {
        true => ("agents", "nodes"),
        false => (
            "agents (hollow points: a run failed or was invalid)",
            "nodes (hollow points: a run failed or was invalid)",
        ),
    };
    let mut all = charts(plots, &axis(agents_label, until, true))?;
    let nodes: BTreeSet<u64> = runs.iter().map(|run| run.nodes).collect();
    if let Some(most) = nodes.last().filter(|_| nodes.len() > 1) {
        let by_nodes: Placement = |run| (format!("{}, {}", run.label, counted(run.agents, "agent")), run.nodes);
        let lines = lines(runs, by_nodes, |run, steady| Some(busiest_per_agent(run, steady)));
        let busiest = plot("CPU time per agent, busiest node", "µs/s", false, lines);
        all.extend(charts([busiest], &axis(nodes_label, (most + 1) as f64, true))?);
    }
    Ok(all)
}

/// Plots the latencies and the message rate of one window, second by second.
pub(super) fn over_time(measurement: &Measurement) -> Result<Vec<Chart>> {
    let intervals = || measurement.intervals.iter();
    let slowest = |measure: Measure| {
        let (_, key, name) = MEASURES[measure as usize];
        Line::of(
            name,
            intervals().filter_map(|interval| Some((interval.at_s, interval.measures.get(key)?.max_ms))),
        )
    };
    let measures = [
        Measure::MessageDelivery,
        Measure::StartOffer,
        Measure::List,
        Measure::Lag,
    ];
    let count = |interval: &Interval| interval.counts.get("acknowledged").copied().unwrap_or(0);
    let messages = Line::of(
        "acknowledged",
        intervals().map(|interval| (interval.at_s, count(interval) as f64)),
    );
    let plots = [
        plot(
            "Highest latency",
            "ms (logarithmic)",
            true,
            measures.map(slowest).into(),
        ),
        plot("Messages", "per interval", false, vec![messages]),
    ];
    charts(plots, &axis("seconds", measurement.seconds, false))
}

/// Returns an SVG image with the plots by size, in two columns.
///
/// # Errors
///
/// Fails if a plot cannot be drawn.
pub(in crate::agents) fn image(runs: &[Run]) -> Result<String> {
    let charts = by_size(runs)?;
    let (width, height) = (SIZE.0, SIZE.1 + CAPTION_HEIGHT);
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {} {}\" font-family=\"sans-serif\">\n\
         <rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n",
        2 * width,
        charts.len().div_ceil(2) as u32 * height
    );
    for (index, chart) in (0..).zip(&charts) {
        let entry =
            |(name, color): &(String, String)| format!("<tspan dx=\"14\" fill=\"{color}\">━ {}</tspan>", escaped(name));
        let _ = writeln!(
            svg,
            "<g transform=\"translate({} {})\"><text x=\"70\" y=\"24\" font-size=\"17\" font-weight=\"bold\">{}</text>\
             <text x=\"56\" y=\"44\" font-size=\"13\">{}</text><g transform=\"translate(0 {CAPTION_HEIGHT})\">{}</g></g>",
            index % 2 * width,
            index / 2 * height,
            escaped(chart.title),
            String::from_iter(chart.legend.iter().map(entry)),
            chart.svg
        );
    }
    Ok(svg + "</svg>\n")
}
