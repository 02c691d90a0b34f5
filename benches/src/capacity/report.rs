//! The result of a capacity test, which is also the schema of `report.json`.

use std::fmt::Write;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result};
use serde::Serialize;

use super::diagnosis::{Cause, Diagnosis, diagnose};
use super::trial::Trial;
use super::{Workload, html};
use crate::report::{Environment, Verdict};
use crate::run::say;
use crate::search::Search;

/// The shortest trial that spans several updates of the backlog gauges, in milliseconds.
const BACKLOG_VISIBLE_MS: u64 = 30_000;

/// How a search ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Status {
    /// A load passed repeatedly, and a slightly higher one failed twice.
    Confirmed,
    /// The highest permitted load passed repeatedly.
    MaxRateReached,
    /// The generator or its machine was the limit.
    GeneratorLimited,
    /// No load met the objective.
    NotMet,
    /// A signal or an error stopped the search.
    Incomplete,
}

impl Status {
    /// Returns the status's label, and the verdict that determines its color and exit code.
    pub(super) fn describe(self) -> (&'static str, Verdict) {
        match self {
            Self::Confirmed => ("Confirmed", Verdict::Pass),
            Self::MaxRateReached => ("Reached --max-rate", Verdict::Pass),
            Self::GeneratorLimited => ("Limited by the test setup", Verdict::Invalid),
            Self::NotMet => ("Objective not met", Verdict::Fail),
            Self::Incomplete => ("Incomplete", Verdict::Fail),
        }
    }
}

/// The conclusions of a search, and all of its trials. Loads are in operations per second.
#[derive(Debug, Serialize)]
pub(super) struct CapacityReport {
    pub status: Status,
    /// The highest load that passed. It is unconfirmed if the search is incomplete.
    pub capacity: Option<f64>,
    /// The lowest load that failed twice.
    pub failing_rate: Option<f64>,
    pub bottleneck: Diagnosis,
    pub warnings: Vec<String>,
    pub workload: Workload,
    pub trials: Vec<Trial>,
    pub environment: Environment,
}

impl CapacityReport {
    /// Draws the conclusions from `trials`. `stopped` is the reason why the search ended early, if it did.
    pub(super) fn new(
        workload: Workload,
        search: &Search,
        trials: Vec<Trial>,
        stopped: Option<String>,
        environment: Environment,
    ) -> Self {
        let (capacity, failing_rate) = (search.highest_passing(), search.lowest_failing());
        let failed: Vec<&Trial> = trials
            .iter()
            .filter(|trial| Some(trial.rate) == failing_rate && !trial.passed())
            .collect();
        let bottleneck = diagnose(&failed, &workload.objective);
        let status = match (capacity, failing_rate) {
            _ if stopped.is_some() => Status::Incomplete,
            _ if matches!(bottleneck.cause, Cause::Generator | Cause::OtherProcesses) => Status::GeneratorLimited,
            (None, _) => Status::NotMet,
            (Some(_), None) => Status::MaxRateReached,
            (Some(_), Some(_)) => Status::Confirmed,
        };
        let mut report = Self {
            status,
            capacity,
            failing_rate,
            bottleneck,
            warnings: Vec::new(),
            workload,
            trials,
            environment,
        };
        let stopped = stopped.map(|reason| format!("The search stopped early: {reason}."));
        report.warnings = stopped.into_iter().chain(report.caveats()).collect();
        report
    }

    /// Returns the trials at a load, in the order in which they ran.
    pub(super) fn trials_at(&self, rate: Option<f64>) -> Vec<&Trial> {
        self.trials.iter().filter(|trial| Some(trial.rate) == rate).collect()
    }

    fn caveats(&self) -> Vec<String> {
        let any = |test: fn(&Trial) -> bool| self.trials.iter().any(test);
        let is_noisy = self
            .trials
            .iter()
            .any(|trial| trial.passed() != (Some(trial.rate) <= self.capacity));
        let conditions = [
            (
                is_noisy,
                "Some trials contradict the result. Longer trials (--for) reduce this noise.",
            ),
            (
                any(|trial| trial.usage.is_colocated),
                "The nodes shared a machine with the generator. Separate machines will give a different result.",
            ),
            (
                any(|trial| !trial.usage.is_colocated && trial.usage.node_cores.is_none()),
                "CPU saturation of the nodes cannot be recognized without --node-cores.",
            ),
            (
                any(|trial| trial.usage.nodes_missing > 0),
                "In some trials, a node restarted or its metrics could not be read.",
            ),
            (
                any(|trial| !trial.usage.nodes.iter().any(|node| node.is_leader)),
                "The shard's leader was not always observed. Pass --admin for every node.",
            ),
            (
                self.workload.length_ms < BACKLOG_VISIBLE_MS,
                "Trials shorter than 30 s can miss a growing index or archive backlog.",
            ),
            (cfg!(debug_assertions), "kaiwa-bench is an unoptimized build."),
        ];
        let mut caveats: Vec<String> = conditions
            .iter()
            .filter(|(holds, _)| *holds)
            .map(|(_, text)| (*text).to_owned())
            .collect();
        for limit in &self.workload.objective {
            let count = |trial: &Trial| trial.latencies.get(limit.measure).map_or(0, |summary| summary.count);
            if let Some(fewest) = self.trials_at(self.capacity).into_iter().map(count).min()
                && fewest < limit.samples_min()
            {
                caveats.push(format!("The limit {limit} rests on only {fewest} samples in a trial."));
            }
        }
        caveats
    }

    pub(super) fn headline(&self) -> String {
        match (self.capacity, self.status) {
            (None, _) => "No load passed".to_owned(),
            (Some(rate), Status::Confirmed) => format!("{rate:.0} operations/s"),
            (Some(rate), Status::Incomplete) => format!("{rate:.0} operations/s, unconfirmed"),
            (Some(rate), _) => format!("At least {rate:.0} operations/s"),
        }
    }

    /// Describes how often the loads on both sides of the limit passed.
    pub(super) fn support(&self) -> String {
        let sentences = [self.capacity, self.failing_rate].into_iter().flatten().map(|rate| {
            let trials = self.trials_at(Some(rate));
            let passed = trials.iter().filter(|trial| trial.passed()).count();
            format!("{passed} of {} trials passed at {rate:.0}/s.", trials.len())
        });
        sentences.collect::<Vec<_>>().join(" ")
    }

    fn summary(&self) -> String {
        let (cause, advice) = self.bottleneck.cause.describe();
        let mut text = format!(
            "\nCapacity: {} ({})\n  {}\nBottleneck: {cause}\n",
            self.headline(),
            self.status.describe().0,
            self.support()
        );
        for evidence in &self.bottleneck.evidence {
            let _ = writeln!(text, "  - {evidence}");
        }
        let _ = writeln!(text, "  {advice}");
        for warning in &self.warnings {
            let _ = writeln!(text, "Warning: {warning}");
        }
        text
    }

    /// Writes both files to `dir`, prints the summary or the JSON, and returns the exit code.
    pub(super) fn publish(&self, dir: &Path, as_json: bool) -> Result<ExitCode> {
        let write = |name: &str, content: &str| {
            let path = dir.join(name);
            std::fs::write(&path, content).with_context(|| format!("failed to write {}", path.display()))
        };
        let json = serde_json::to_string_pretty(self)? + "\n";
        write("report.json", &json)?;
        write("report.html", &html::page(self)?)?;
        say(&if as_json { json } else { self.summary() })?;
        eprintln!("Report: {}", dir.join("report.html").display());
        Ok(self.status.describe().1.exit_code())
    }
}
