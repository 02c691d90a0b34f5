//! Renders a report as a plain-text summary for the terminal.

use std::fmt::Write;

use super::{Report, Verdict};
use crate::run::record::{MEASURES, Summary};

/// Returns a multi-line summary of `report` that ends with the verdict.
pub(crate) fn text(report: &Report) -> String {
    let mut out = String::new();
    let _ = writeln!(
        out,
        "\n{}: seed {}, scale {}, {:.0} s measured after {:.0} s of warm-up{}; commit {}, {}",
        report.scenario,
        report.seed,
        report.scale,
        report.length_s,
        report.warm_up_s,
        if report.cut_short { ", stopped early" } else { "" },
        report.environment.commit,
        report.environment.build,
    );
    for (_, name, what) in MEASURES {
        if let Some(m) = report.measures.get(name) {
            latency(&mut out, what, m);
        }
    }
    let counts: Vec<String> = report
        .counts
        .iter()
        .map(|(name, count)| format!("{name} {count}"))
        .collect();
    let _ = writeln!(
        out,
        "  {}; commands {}, overtaken {}",
        counts.join(", "),
        report.commands,
        report.overtaken
    );
    let faults: Vec<String> = report
        .faults
        .all()
        .iter()
        .map(|(name, count)| format!("{name} {count}"))
        .collect();
    let _ = writeln!(out, "  {}; rejected {:?}", faults.join(", "), report.refused);
    for lost in &report.lost {
        let _ = writeln!(out, "  lost: {lost}");
    }
    let _ = writeln!(
        out,
        "  connections lost {}, unexpected unassignments {}, transfers {}, peak concurrent customers {}",
        report.connections_lost, report.owners_lost, report.transfers, report.customers_most
    );
    queueing(&mut out, report);
    processes(&mut out, report);
    let _ = writeln!(out, "  durability: {}", report.durability);
    judgement(&mut out, report.verdict, &report.reasons);
    out
}

/// Appends a line with the verdict and its reasons to `out`.
pub(crate) fn judgement(out: &mut String, verdict: Verdict, reasons: &[String]) {
    let colon = if reasons.is_empty() { "" } else { ": " };
    let _ = writeln!(out, "{}{colon}{}", verdict.word(), reasons.join("; "));
}

/// Appends a line with the percentiles and sample count of `m` to `out`, labeled `what`.
pub(crate) fn latency(out: &mut String, what: &str, m: &Summary) {
    let _ = writeln!(
        out,
        "  {what:<46} p50 {:>8.2}  p90 {:>8.2}  p99 {:>8.2}  p99.9 {:>8.2}  max {:>8.2} ms  ({})",
        m.p50_ms, m.p90_ms, m.p99_ms, m.p999_ms, m.max_ms, m.count
    );
}

fn queueing(out: &mut String, report: &Report) {
    let (Some(level), Some(abandonment)) = (report.service_level, report.abandonment) else {
        return;
    };
    let _ = writeln!(
        out,
        "  measured: service level ({:.0} s) {:.1} %, abandoned {:.1} %, mean queue length {:.2}, occupancy {:.1} %",
        report.service_level_s,
        level * 1e2,
        abandonment * 1e2,
        report.waiting_mean,
        report.occupancy * 1e2
    );
    if let Some(theory) = &report.prediction {
        let _ = writeln!(
            out,
            "  predicted: service level {:.1} %, abandoned {:.1} %, mean queue length {:.2}, occupancy {:.1} %{}{}",
            theory.service_level * 1e2,
            theory.abandonment * 1e2,
            theory.queue,
            theory.occupancy * 1e2,
            if theory.assumptions.is_empty() { "" } else { "; " },
            theory.assumptions.join("; ")
        );
    }
}

fn processes(out: &mut String, report: &Report) {
    let samples: Vec<_> = report.sampled().collect();
    let Some(last) = samples.last() else { return };
    let mean = |of: &dyn Fn(&super::Sample) -> f64| samples.iter().map(|s| of(s)).sum::<f64>() / samples.len() as f64;
    let nodes: Vec<String> = (0..last.nodes_cpu.len())
        .map(|n| {
            format!(
                "{:.2} cores {:.0} MiB",
                mean(&|s| s.nodes_cpu.get(n).copied().unwrap_or(0.0)),
                last.nodes_mib[n]
            )
        })
        .collect();
    let _ = writeln!(
        out,
        "  nodes: {}; {}: {:.2} cores {:.0} MiB; whole machine: {:.2} of {} cores",
        nodes.join(", "),
        if report.generators.is_empty() {
            "generator"
        } else {
            "coordinator and local generators"
        },
        mean(&|s| s.generator_cpu),
        last.generator_mib,
        mean(&|s| s.machine_cpu),
        report.environment.cores
    );
    if let Some(accounted) = &report.accounted {
        let _ = writeln!(
            out,
            "  verified across {} generators: {} conversations ({} spanning several generators) and {} acknowledged messages, including warm-up",
            report.generators.len(),
            accounted.conversations,
            accounted.across,
            accounted.messages
        );
    }
    for generator in &report.generators {
        let _ = writeln!(
            out,
            "  generator {} ({}): {} agents, {} customers; lag p99 {:.2} ms, timer lag p99 {:.2} ms; {:.2} of {} cores; clock offset {:+} µs, round trip {} µs, drift {:+} µs",
            generator.name,
            if generator.here { "local" } else { "remote" },
            generator.agents,
            generator.customers,
            generator.lag.p99_ms,
            generator.runtime.p99_ms,
            generator.cpu,
            generator.cores,
            generator.clock_offset_us,
            generator.clock_round_trip_us,
            generator.clock_drift_us,
        );
    }
}
