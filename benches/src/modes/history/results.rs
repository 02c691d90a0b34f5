//! The steps of the benchmark, what they measure, and the results as they appear in report.json.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

use anyhow::{Context, Result};
use clap::ValueEnum;
use serde::{Deserialize, Serialize};

use super::api::Refusal;
use super::site;

/// A part of the benchmark that succeeds or fails as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Step {
    /// Add conversations up to each size
    Fill,
    /// Wait for eviction, sealing and indexing. It precedes the measurements at each size
    #[value(hide = true)]
    Settle,
    /// Measure disk and memory use
    Storage,
    /// Time searches, a transcript and a list
    Search,
    /// Time the intraday report
    Intraday,
    /// Time reports by queue and by agent
    Reports,
    /// Measure message latency while ten agents search and list
    Latency,
    /// Time backups, and measure how long they stall messages
    Backup,
    /// Time a restore. Implies `backup`
    Restore,
    /// Time adding a node. Implies `restore`
    AddNode,
    /// Time restarts
    Restart,
    /// Import a year into a separate cluster, and time reports on it
    Year,
    /// Check first-contact resolution with many contacts. Uses a separate cluster unless the history has enough
    Contacts,
    /// Only report the results that --dir and --include hold
    None,
}

impl Step {
    /// The steps that measure the history at each size, in the order in which they run.
    pub(super) const PER_SIZE: [Self; 9] = [
        Self::Storage,
        Self::Search,
        Self::Intraday,
        Self::Reports,
        Self::Latency,
        Self::Backup,
        Self::Restore,
        Self::AddNode,
        Self::Restart,
    ];

    pub(super) fn name(self) -> String {
        let value = self.to_possible_value().expect("no step is skipped");
        value.get_name().to_owned()
    }
}

/// Defines [`Metric`] with the step and the label of each variant.
macro_rules! metrics {
    ($($name:ident: $step:ident, $label:literal;)*) => {
        /// A measured quantity.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub(super) enum Metric {
            $($name,)*
        }

        impl Metric {
            /// All metrics, in the order of the table's rows.
            pub(super) const ALL: &[Self] = &[$(Self::$name,)*];

            pub(super) fn step(self) -> Step {
                match self {
                    $(Self::$name => Step::$step,)*
                }
            }

            pub(super) fn label(self) -> &'static str {
                match self {
                    $(Self::$name => $label,)*
                }
            }
        }
    };
}

metrics! {
    FillMessagesPerS: Fill, "fill, messages/s";
    MemoryAfterFillMb: Fill, "resident memory right after the fill, MB";
    Messages: Storage, "messages";
    TextMb: Storage, "text, MB";
    DiskBytesPerMessage: Storage, "disk per message, bytes";
    RowsMb: Storage, "disk: key-value store, MB";
    ArchiveMb: Storage, "disk: archive, MB";
    IndexMb: Storage, "disk: search index, MB";
    OtherFilesMb: Storage, "disk: other files, MB";
    LogMb: Storage, "disk, not counted: Raft log, MB";
    SnapshotsMb: Storage, "disk, not counted: snapshots, MB";
    MemoryMb: Storage, "resident memory, MB";
    AnonymousMemoryMb: Storage, "resident memory without mapped files, MB";
    SearchOldestMs: Search, "search for the oldest conversation, ms";
    SearchCommonMs: Search, "search for a common word, ms";
    TranscriptMs: Search, "oldest transcript, ms";
    ListMs: Search, "first page of the list, ms";
    IntradayMs: Intraday, "intraday report, ms";
    QueueReportMs: Reports, "report by queue, ms";
    AgentReportMs: Reports, "report by agent, ms";
    CalmP99Ms: Latency, "message p99 when calm, ms";
    BusyP99Ms: Latency, "message p99 while ten agents search and list, ms";
    BusyP99Ratio: Latency, "message p99 while ten agents search and list, times the calm p99";
    BusyRequests: Latency, "searches and lists completed meanwhile";
    BackupStallMs: Backup, "longest stall during snapshot and backup, ms";
    CalmStallMs: Backup, "longest stall in as much time without a backup, ms";
    BackupS: Backup, "full backup, s";
    BackupMb: Backup, "full backup, MB";
    IncrementalBackupS: Backup, "incremental backup, s";
    RestoreS: Restore, "restore until it serves, s";
    RestoreIndexS: Restore, "restore until the index is complete, s";
    AddNodeS: AddNode, "adding a node until it votes, s";
    AddNodeMb: AddNode, "received by the new node until it votes, MB";
    AddNodeCompleteS: AddNode, "adding a node until it has the history, s";
    AddNodeIndexS: AddNode, "adding a node until its index is complete, s";
    RestartS: Restart, "restart, s";
    SecondRestartS: Restart, "second restart, s";
    MemoryAfterRestartMb: Restart, "resident memory after the restart, MB";
    YearAgentReportMs: Year, "a year's report by agent, ms";
    YearQueueReportMs: Year, "a year's report by queue and month, ms";
    Contacts: Contacts, "contacts with a resolved conversation";
    ContactsMemoryMb: Contacts, "resident memory with these contacts, MB";
    Returned: Contacts, "contacts who returned";
    Repeated: Contacts, "repeat contacts in the report";
}

pub(super) type Values = BTreeMap<Metric, f64>;

/// Why a step did not complete.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Problem {
    /// Whether the build refused a request. Otherwise it returned a wrong result, or none.
    pub refused: bool,
    pub detail: String,
}

impl Problem {
    pub(super) fn word(&self) -> &'static str {
        if self.refused { "refused" } else { "failed" }
    }
}

/// The results at one size of the history.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Column {
    pub values: Values,
    pub problems: BTreeMap<Step, Problem>,
}

impl Column {
    /// Replaces the results of `step`, and returns them as lines of progress output.
    pub(super) fn record(&mut self, step: Step, values: Values, outcome: Result<()>) -> String {
        let mut lines = String::new();
        for (metric, value) in &values {
            let _ = writeln!(lines, "  {}: {}", metric.label(), format_number(*value));
        }
        self.values.retain(|metric, _| metric.step() != step);
        self.values.extend(values);
        self.problems.remove(&step);
        if let Err(error) = outcome {
            let problem = Problem {
                refused: error.is::<Refusal>(),
                detail: format!("{error:#}").split_whitespace().collect::<Vec<_>>().join(" "),
            };
            let _ = writeln!(lines, "  {} {}: {}", step.name(), problem.word(), problem.detail);
            self.problems.insert(step, problem);
        }
        lines
    }

    pub(super) fn get(&self, metric: Metric) -> Option<f64> {
        self.values.get(&metric).copied()
    }

    /// Returns the text of a table cell, which is empty if the metric's step has not run.
    pub(super) fn cell(&self, metric: Metric) -> String {
        match (self.get(metric), self.problems.get(&metric.step())) {
            (Some(value), _) => format_number(value),
            (None, Some(problem)) => problem.word().to_owned(),
            (None, None) => String::new(),
        }
    }
}

/// All results for one build.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Results {
    /// The results by number of conversations.
    pub sizes: BTreeMap<u64, Column>,
    /// The results of the steps that have a history of their own.
    pub other: Column,
}

impl Results {
    /// Reads the results from the report.json of an earlier run.
    pub(super) fn read(file: &Path) -> Result<Self> {
        #[derive(Deserialize)]
        struct Report {
            metrics: Results,
        }
        let report: Option<Report> = site::load(file)?;
        Ok(report
            .with_context(|| format!("{} does not exist", file.display()))?
            .metrics)
    }

    /// Adds the sizes, and the steps with a history of their own, that only `earlier` has.
    pub(super) fn include(&mut self, earlier: Self) {
        for (size, column) in earlier.sizes {
            self.sizes.entry(size).or_insert(column);
        }
        let measured = self.other.values.keys().map(|metric| metric.step());
        let present: Vec<Step> = measured.chain(self.other.problems.keys().copied()).collect();
        let Column { values, problems } = earlier.other;
        let values = values
            .into_iter()
            .filter(|(metric, _)| !present.contains(&metric.step()));
        self.other.values.extend(values);
        let problems = problems.into_iter().filter(|(step, _)| !present.contains(step));
        self.other.problems.extend(problems);
    }

    /// Returns every problem, with a description that names its step and size.
    pub(super) fn problems(&self) -> Vec<(String, &Problem)> {
        let sizes = self
            .sizes
            .iter()
            .map(|(size, column)| (format!(" at {size} conversations"), column));
        let mut all = Vec::new();
        for (place, column) in sizes.chain([(String::new(), &self.other)]) {
            for (step, problem) in &column.problems {
                let description = format!("`{}` {}{place}: {}", step.name(), problem.word(), problem.detail);
                all.push((description, problem));
            }
        }
        all
    }
}

/// Formats a number with about three significant digits, or all the digits of its integer part.
pub(super) fn format_number(value: f64) -> String {
    let decimals = if value >= 100.0 || value.fract() == 0.0 {
        0
    } else if value >= 10.0 {
        1
    } else {
        2
    };
    format!("{value:.decimals$}")
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::*;

    #[test]
    fn a_step_replaces_its_earlier_results_and_distinguishes_refusals_from_failures() {
        let mut column = Column::default();
        column.record(Step::Intraday, [(Metric::IntradayMs, 12.34)].into(), Ok(()));
        column.record(Step::Search, [(Metric::SearchOldestMs, 5.0)].into(), Ok(()));
        column.record(Step::Search, Values::new(), Err(Refusal("413".to_owned()).into()));
        column.record(Step::Restore, Values::new(), Err(anyhow!("a message is missing")));
        let cells = [
            Metric::IntradayMs,
            Metric::SearchOldestMs,
            Metric::RestoreS,
            Metric::RestartS,
        ];
        assert_eq!(
            cells.map(|metric| column.cell(metric)),
            ["12.3", "refused", "failed", ""]
        );
        column.record(Step::Restore, Values::new(), Ok(()));
        assert_eq!(column.problems.len(), 1);
    }

    #[test]
    fn results_are_read_back_from_a_report() {
        let mut results = Results::default();
        let column = results.sizes.entry(1_000).or_default();
        column.record(Step::AddNode, [(Metric::AddNodeS, 1.5)].into(), Err(anyhow!("late")));
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("report.json");
        site::save(&file, &serde_json::json!({ "mode": "history", "metrics": results })).unwrap();
        assert_eq!(Results::read(&file).unwrap(), results);
    }
}
