//! Load-test reports, which are written as `report.json` and `report.html`.

pub(crate) mod html;
pub(crate) mod plots;
pub(crate) mod prediction;
pub(crate) mod text;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result};
use local_cluster::ledger::Faults;
use serde::{Deserialize, Serialize};

use crate::run::record::{Interval, Summary};
use crate::run::sampler::Sample;
use crate::run::{EXIT_INVALID, Lost};
use prediction::Prediction;

pub(crate) use text::text;

/// The overall result of a load test.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Verdict {
    /// The run found no correctness violations, and its measurements are valid.
    Pass,
    /// The run found a correctness violation, such as a lost message or a double assignment, or too many commands were
    /// rejected.
    Fail,
    /// The measurements are unreliable because the load generator or its machine may have been the bottleneck.
    Invalid,
}

impl Verdict {
    /// Derives the verdict from a run's problems: `Fail` if there are any `failures`, otherwise `Invalid` if `invalid`
    /// is not empty, otherwise `Pass`.
    pub(crate) fn of(failures: &[String], invalid: &[String]) -> Self {
        match (failures, invalid) {
            ([], []) => Self::Pass,
            ([], _) => Self::Invalid,
            _ => Self::Fail,
        }
    }

    /// Returns the verdict as an uppercase word. In lowercase, it is also the CSS class of the badge in HTML reports.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Self::Pass => "PASS",
            Self::Fail => "FAIL",
            Self::Invalid => "INVALID",
        }
    }

    /// Returns the process exit code: 0 for a pass, 1 for a failure and 3 for an invalid run.
    pub(crate) fn exit_code(self) -> ExitCode {
        match self {
            Self::Pass => ExitCode::SUCCESS,
            Self::Fail => ExitCode::FAILURE,
            Self::Invalid => ExitCode::from(EXIT_INVALID),
        }
    }
}

/// The machine, build and cluster that a run used.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Environment {
    pub at: String,
    pub machine: String,
    pub cores: usize,
    pub memory_gib: f64,
    pub kernel: String,
    pub file_system: String,
    /// The Git commit of the `kaiwa-bench` source tree.
    pub commit: String,
    /// The version and build profile of `kaiwa-bench`.
    pub build: String,
    /// The path and modification time of the node binary, or a placeholder for an external cluster.
    pub binary: String,
    pub nodes: Vec<String>,
    pub load_before: String,
    pub load_after: String,
}

/// Statistics for one load generator in a distributed run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct GeneratorReport {
    pub name: String,
    /// Whether the generator ran on the coordinator's machine.
    pub here: bool,
    pub agents: usize,
    pub customers: u64,
    /// The number of cores on the generator's machine.
    pub cores: usize,
    /// The generator's mean CPU usage during the measurement period, in cores.
    pub cpu: f64,
    /// The mean CPU usage of the generator's whole machine during the measurement period, in cores.
    pub machine_cpu: f64,
    pub mib: f64,
    /// How late the load generator performed its scheduled actions.
    pub lag: Summary,
    pub runtime: Summary,
    pub dropped: u64,
    /// The offset to add to the generator's clock to get the coordinator's time, in microseconds.
    pub clock_offset_us: i64,
    /// The shortest round-trip time measured while synchronizing clocks with the coordinator, in microseconds. The
    /// error in `clock_offset_us` is at most half of this.
    pub clock_round_trip_us: u64,
    /// The change in the clock offset during the run, in microseconds.
    pub clock_drift_us: i64,
    /// How late the load generator performed its scheduled actions over the course of the run, as
    /// `(seconds since the start, p99 delay in milliseconds)` points.
    pub lag_over_time: Vec<(f64, f64)>,
}

/// The number of conversations and messages whose delivery was checked in a distributed run. It covers all load
/// generators and includes the warm-up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Accounted {
    pub conversations: u64,
    /// The number of conversations whose participants were simulated by different load generators.
    pub across: u64,
    /// The number of acknowledged messages.
    pub messages: u64,
}

/// The results of a scenario run, as stored in `report.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    pub format: u32,
    pub verdict: Verdict,
    /// The reasons why the run failed or is invalid. Empty if it passed.
    pub reasons: Vec<String>,
    pub scenario: String,
    pub about: String,
    pub seed: u64,
    /// The factor by which all arrival and message rates were multiplied.
    pub scale: f64,
    pub warm_up_s: f64,
    pub length_s: f64,
    /// Whether the user stopped the run early. If so, `length_s` is the time that was actually measured.
    #[serde(default)]
    pub cut_short: bool,
    pub interval_s: f64,
    pub service_level_s: f64,
    pub durability: String,
    pub environment: Environment,
    pub agents: usize,
    /// The total number of conversations that all agents can handle at once.
    pub places: usize,
    /// Latency summaries for the measurement period, by metric name.
    pub measures: BTreeMap<String, Summary>,
    pub counts: BTreeMap<String, u64>,
    pub faults: Faults,
    /// Details of the first few lost messages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost: Vec<Lost>,
    pub refused: BTreeMap<String, u64>,
    pub commands: u64,
    /// The number of commands rejected because the conversation had just been closed or reassigned. These are not
    /// failures.
    pub overtaken: u64,
    /// The number of scheduled customers who were never started, because the load generator had reached its limit on
    /// concurrent customers.
    pub dropped: u64,
    pub connections_lost: u64,
    pub owners_lost: u64,
    pub transfers: u64,
    pub customers_most: usize,
    /// The fraction of arriving customers who were answered within `service_level_s`, or `None` if no customers
    /// arrived.
    pub service_level: Option<f64>,
    pub abandonment: Option<f64>,
    /// The mean number of waiting conversations during the measurement period, as counted by the generator.
    pub waiting_mean: f64,
    /// The mean fraction of the agents' total conversation capacity that was in use during the measurement period.
    pub occupancy: f64,
    pub prediction: Option<Prediction>,
    pub intervals: Vec<Interval>,
    pub samples: Vec<Sample>,
    /// Statistics for each generator. Empty unless the run was distributed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub generators: Vec<GeneratorReport>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accounted: Option<Accounted>,
    /// The text of the scenario file.
    pub scenario_text: String,
}

impl Report {
    /// Writes `report.json` and `report.html` to `dir`, creating the directory if needed.
    ///
    /// # Errors
    ///
    /// Returns an error if a plot cannot be drawn, or the directory or a file cannot be written.
    pub(crate) fn write(&self, dir: &Path) -> Result<()> {
        std::fs::create_dir_all(dir).with_context(|| dir.display().to_string())?;
        std::fs::write(dir.join("report.json"), serde_json::to_vec(self)?)?;
        std::fs::write(dir.join("report.html"), html::page(self)?)?;
        Ok(())
    }

    /// Reads a report from a JSON file, or from `report.json` if `path` is a directory.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read or is not a valid report.
    pub(crate) fn read(path: &Path) -> Result<Self> {
        let file = if path.is_dir() {
            path.join("report.json")
        } else {
            path.to_owned()
        };
        let text = std::fs::read_to_string(&file).with_context(|| file.display().to_string())?;
        serde_json::from_str(&text).with_context(|| format!("{} is not a valid load-test report", file.display()))
    }

    /// Returns the report's per-interval statistics, excluding the warm-up and anything after the measurement period.
    pub(crate) fn measured(&self) -> impl Iterator<Item = &Interval> {
        let (from_s, until_s) = (self.warm_up_s, self.warm_up_s + self.length_s);
        self.intervals
            .iter()
            .filter(move |interval| interval.at_s >= from_s && interval.at_s < until_s)
    }

    /// Returns the samples of resource usage taken during the measurement period, which excludes the warm-up.
    pub(crate) fn sampled(&self) -> impl Iterator<Item = &Sample> {
        let (from_s, until_s) = (self.warm_up_s, self.warm_up_s + self.length_s);
        self.samples
            .iter()
            .filter(move |sample| sample.at_s >= from_s && sample.at_s <= until_s + 1.0)
    }
}
