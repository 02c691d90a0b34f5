//! `kaiwa-bench find-max SCENARIO --slo LIMITS`: finds the largest factor by which a scenario's rates can be scaled
//! without violating the SLO.
//!
//! Each trial is a separate run with its own seed. It uses a fresh cluster unless `--target` is given.

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Result, ensure};
use clap::Args;

use crate::report::{Report, Verdict};
use crate::run::{self, Job, TargetArgs};
use crate::search::Search;
use crate::slo::{self, Limit};

/// Converts a scale factor to a percentage, which is the unit that the rate search uses.
const PERCENT: f64 = 100.0;
/// The fraction of scheduled messages that the cluster must acknowledge for a trial to pass.
const ACKNOWLEDGED_FRACTION_MIN: f64 = 0.95;

/// The arguments of `kaiwa-bench find-max`.
#[derive(Debug, Args)]
pub(crate) struct FindMaxArgs {
    /// Path of a scenario file, or the name of a built-in scenario
    #[arg(value_name = "SCENARIO")]
    scenario: PathBuf,
    /// Comma-separated latency limits, each of the form `[MEASURE.](p50|p90|p99|p999|max|mean)<TIME`. MEASURE defaults
    /// to `message_ack`
    #[arg(long, value_name = "LIMITS", default_value = "p99<100ms", value_parser = parse_slo)]
    slo: Slo,
    /// Factor by which all rates are multiplied in the first trial
    #[arg(long, default_value_t = 1.0)]
    scale: f64,
    /// Measurement duration of each trial, overriding the scenario's
    #[arg(long = "for", value_name = "TIME", value_parser = run::time)]
    length_ms: Option<u64>,
    /// Directory in which to write each trial's report
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Print a progress line every few seconds instead of the interactive display
    #[arg(long)]
    plain: bool,
    #[command(flatten)]
    place: TargetArgs,
}

/// A service level objective: a list of latency limits that must all hold.
#[derive(Clone, Debug, PartialEq)]
struct Slo(Vec<Limit>);

fn parse_slo(text: &str) -> Result<Slo, String> {
    let of_scenarios = &run::record::MEASURES[..run::record::Measure::List as usize];
    let measures: Vec<&'static str> = of_scenarios.iter().map(|(_, name, _)| *name).collect();
    let limits = text.split(',').map(|part| slo::parse(part, "message_ack", &measures));
    limits.collect::<Result<_, _>>().map(Slo)
}

impl Slo {
    /// Returns the reason a run violates the SLO, or `None` if it complies. Besides the latency limits, the cluster
    /// must acknowledge at least 95% of the messages, and the report's verdict must be a pass.
    fn broken(&self, report: &Report) -> Option<String> {
        for limit in &self.0 {
            let Some(summary) = report.measures.get(limit.measure) else {
                return Some(format!("no samples were recorded for {}", limit.measure));
            };
            let found_ms = limit.measured_ms(summary);
            if found_ms > limit.limit_ms {
                return Some(format!("{}.{} is {found_ms:.1} ms", limit.measure, limit.statistic));
            }
        }
        let count = |name: &str| report.counts.get(name).copied().unwrap_or(0) as f64;
        if count("acknowledged") < ACKNOWLEDGED_FRACTION_MIN * count("messages") {
            return Some(format!(
                "only {} of {} messages were acknowledged in time",
                count("acknowledged"),
                count("messages")
            ));
        }
        (report.verdict != Verdict::Pass).then(|| report.reasons.join("; "))
    }
}

/// Searches for the largest multiple of the scenario's rates that meets the SLO. Returns a success code only if it
/// finds one and no trial lost, duplicated or reordered a message or failed another correctness check.
///
/// # Errors
///
/// Fails if the scenario or `--scale` is invalid, a trial cannot run or is interrupted, or a report cannot be written.
pub(crate) fn run(args: &FindMaxArgs) -> Result<ExitCode> {
    let mut scenario = run::scenario(&args.scenario)?;
    scenario.length_ms = args.length_ms.unwrap_or(scenario.length_ms);
    ensure!(
        args.scale > 0.0 && args.scale.is_finite(),
        "--scale must be greater than 0"
    );
    let scenario = Arc::new(scenario);
    let runtime = run::runtime()?;
    let mut search = Search::from(args.scale * PERCENT);
    let (mut tries, mut faults) = (0, 0);
    let mut best: Option<(f64, f64)> = None;
    let found = loop {
        if let Some(found) = search.ended() {
            break found;
        }
        let scale = search.next / PERCENT;
        let job = Job {
            scenario: Arc::clone(&scenario),
            place: args.place.clone(),
            seed: scenario.seed + tries,
            scale,
            metrics_addr: None,
            quiet: false,
            plain: args.plain,
            fleet: None,
        };
        tries += 1;
        let report = runtime.block_on(run::make(&job))?;
        if let Some(out) = &args.out {
            report.write(&out.join(format!("try-{tries:02}")))?;
        }
        ensure!(!report.cut_short, "the search was interrupted");
        let broken = args.slo.broken(&report);
        faults += report.faults.count() - report.faults.unanswered;
        let rate = report.counts.get("acknowledged").copied().unwrap_or(0) as f64 / report.length_s;
        let word = broken.as_deref().unwrap_or("SLO met");
        run::say(&format!(
            "trial {tries}: scale {scale:.3}, {rate:.0} messages/s: {word}\n"
        ))?;
        if broken.is_none() {
            best = Some((search.next, rate));
        }
        search.learn(broken.is_none());
    };
    match (found, best) {
        (Some(percent), Some((_, rate))) => {
            run::say(&format!(
                "highest confirmed scale that meets the SLO: {:.3} ({rate:.0} messages/s)\n",
                percent / PERCENT
            ))?;
        }
        _ => run::say("found no scale that meets the SLO\n")?,
    }
    if faults > 0 {
        run::say(&format!(
            "FAIL: {faults} messages or conversations failed correctness checks\n"
        ))?;
    }
    Ok(if found.is_some() && faults == 0 {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}
