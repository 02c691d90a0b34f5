//! Specialized load tests that a scenario file cannot express.
//!
//! Each mode is a subcommand. All modes report their results as text or JSON with a verdict, and use the same exit
//! codes as `run`.

mod abuse;
mod channels;
pub(crate) mod connect_storm;
mod drain;
mod fan_out;
mod fault;
pub(crate) mod history;
mod page;
mod pairs;
pub(crate) mod raw;
pub(crate) mod series;
mod slow_consumers;
mod soak;
mod starts;
mod webhooks;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use serde::Serialize;
use serde_json::Value;

use page::Chart;

use crate::machine::CpuTimes;
use crate::report::text::{self, latency as row};
use crate::report::{Environment, Verdict};
use crate::run::fixture::{RunFixture, TargetCluster};
use crate::run::record::{Summary, histogram, took};
use crate::run::sampler::Sample;
use crate::run::{environment, say, verdict};

/// A specialized load test, selected by subcommand.
#[derive(Debug, Subcommand)]
pub(crate) enum Mode {
    /// Measure failover time by killing, pausing or restarting the leader of all shards under steady load
    Fault(fault::FaultArgs),
    /// Open many idle connections, and measure connect time, failures and memory use
    ConnectStorm(connect_storm::ConnectStormArgs),
    /// Run a scenario for a long time, and check for growth in memory, latency and disk use
    Soak(soak::SoakArgs),
    /// Measure message delivery latency for one conversation that many supervisors follow
    FanOut(fan_out::FanOutArgs),
    /// Measure how fast a backlog of waiting conversations is assigned once agents sign in
    Drain(drain::DrainArgs),
    /// Measure how many conversations per second are started, offered, accepted and closed
    Starts(starts::StartsArgs),
    /// Check that clients that stop reading are disconnected without affecting other clients
    SlowConsumers(slow_consumers::SlowConsumersArgs),
    /// Measure how a flood of anonymous visitors affects the latency of other customers' messages
    Abuse(abuse::AbuseArgs),
    /// Measure webhook delivery to many receivers while one becomes slow and another fails
    Webhooks(webhooks::WebhooksArgs),
    /// Check that messages from external messaging providers and email are stored exactly once, despite redeliveries
    /// and a leader failure
    Channels(channels::ChannelsArgs),
    /// Measure how disk, memory, search, reports and recovery depend on the number of closed conversations
    History(history::HistoryArgs),
    /// Open a subset of the connections for connect-storm, which starts this command as a subprocess (internal)
    #[command(hide = true)]
    ConnectStormShare,
}

/// Runs the selected mode and returns the exit code for its verdict.
///
/// # Errors
///
/// Fails if the arguments are invalid or the test cannot be set up or completed.
pub(crate) fn run(mode: &Mode) -> Result<ExitCode> {
    match mode {
        Mode::Fault(args) => fault::run(args),
        Mode::ConnectStorm(args) => connect_storm::run(args),
        Mode::Soak(args) => soak::run(args),
        Mode::FanOut(args) => fan_out::run(args),
        Mode::Drain(args) => drain::run(args),
        Mode::Starts(args) => starts::run(args),
        Mode::SlowConsumers(args) => slow_consumers::run(args),
        Mode::Abuse(args) => abuse::run(args),
        Mode::Webhooks(args) => webhooks::run(args),
        Mode::Channels(args) => channels::run(args),
        Mode::History(args) => history::run(args),
        Mode::ConnectStormShare => connect_storm::share::run(),
    }
}

/// The command-line output options shared by all specialized load tests.
#[derive(Clone, Debug, Args)]
pub(crate) struct Output {
    /// Print only the result, as JSON
    #[arg(long)]
    json: bool,
    /// Directory in which to write report.json and report.html
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

/// The report of a specialized load test, with its verdict, correctness violations and measurements.
#[derive(Debug, Serialize)]
pub(crate) struct Finding {
    mode: &'static str,
    verdict: Verdict,
    /// Why the run failed or was invalid. Empty if it passed.
    reasons: Vec<String>,
    durability: String,
    environment: Environment,
    /// The number of correctness violations, by name. Every count must be 0 for a pass.
    faults: BTreeMap<&'static str, u64>,
    /// The test's measurements, as JSON. The structure differs for each kind of load test.
    metrics: Value,
    #[serde(skip)]
    text: String,
    #[serde(skip)]
    pictures: Vec<Chart>,
}

/// The machine environment and the cluster's durability settings, recorded for a load test's report.
#[derive(Debug)]
struct ModeEnvironment {
    durability: String,
    environment: Environment,
}

impl ModeEnvironment {
    fn of(stage: &RunFixture, place: &TargetCluster, load_before: String) -> Self {
        Self {
            durability: stage.durability.clone(),
            environment: environment::look(stage, place, load_before),
        }
    }
}

/// Measures the CPU use of the nodes, the load generators and the machine over a period.
struct CpuMonitor {
    nodes: usize,
    all: Vec<u32>,
    before: CpuTimes,
    since: Instant,
}

impl CpuMonitor {
    /// Starts measuring the node and generator processes with the given PIDs.
    fn begin(nodes: &[u32], generators: &[u32]) -> Result<Self> {
        let all = [nodes, generators].concat();
        Ok(Self {
            nodes: nodes.len(),
            before: CpuTimes::now(&all)?,
            since: Instant::now(),
            all,
        })
    }

    /// Returns the average CPU use since the start of the measurement, in cores.
    fn end(&self) -> Result<Sample> {
        let (used, took_s) = (
            CpuTimes::now(&self.all)?.since(&self.before),
            self.since.elapsed().as_secs_f64(),
        );
        let cores = |seconds: f64| seconds / took_s;
        let (nodes, generators) = used.processes.split_at(self.nodes);
        Ok(Sample {
            nodes_cpu: nodes.iter().copied().map(cores).collect(),
            generator_cpu: cores(generators.iter().sum()),
            machine_cpu: cores(used.machine),
            ..Sample::default()
        })
    }
}

/// Formats the CPU use of the nodes, the generator and the machine as one report line.
fn cpu(sample: &Sample) -> String {
    let nodes: Vec<String> = sample.nodes_cpu.iter().map(|cores| format!("{cores:.2}")).collect();
    let nodes = if nodes.is_empty() {
        // The nodes are remote, or their PIDs are unknown.
        "unknown".to_owned()
    } else {
        nodes.join(" + ")
    };
    format!(
        "CPU, in cores: nodes {nodes}, generator {:.2}, machine {:.2} of {:.0}",
        sample.generator_cpu,
        sample.machine_cpu,
        cores()
    )
}

fn cores() -> f64 {
    std::thread::available_parallelism().map_or(1, usize::from) as f64
}

/// Collects the cluster failures and measurement problems that determine whether a load test passes, fails or is
/// invalid.
#[derive(Debug, Default)]
pub(crate) struct Failures {
    faults: BTreeMap<&'static str, u64>,
    failures: Vec<String>,
    invalid: Vec<String>,
}

impl Failures {
    /// Adds `count` correctness violations under `name`. A nonzero total fails the run.
    pub(crate) fn fault(&mut self, name: &'static str, count: u64) {
        *self.faults.entry(name).or_default() += count;
    }

    /// Marks the run as failed, with `why` as the reason in the report. Use `fault` for violations that can be counted.
    pub(crate) fn fails(&mut self, why: impl Into<String>) {
        self.failures.push(why.into());
    }

    /// Adds reasons why the measurement is invalid, such as an overloaded load generator.
    pub(crate) fn invalid(&mut self, why: impl IntoIterator<Item = String>) {
        self.invalid.extend(why);
    }

    /// Marks the measurement as invalid if the machine was saturated by the generator or by unrelated processes.
    fn machine(&mut self, samples: &[&Sample]) {
        let nothing = Summary::default();
        self.invalid(verdict::limits(nothing, nothing, nothing, 0, samples, cores()));
    }
}

impl Output {
    /// Prints a progress message, unless `--json` is set.
    pub(crate) fn say(&self, text: &str) -> Result<()> {
        if !self.json {
            say(text)?;
        }
        Ok(())
    }

    /// Prints a description of the cluster under test, unless `--json` is set.
    pub(crate) fn introduce(&self, stage: &RunFixture) -> Result<()> {
        self.say(&stage.introduction())
    }

    /// Prints the report, writes it to the `--out` directory if one is given, and returns the exit code for its
    /// verdict.
    ///
    /// # Errors
    ///
    /// Fails if the report cannot be printed or written.
    pub(crate) fn end(&self, finding: &Finding) -> Result<ExitCode> {
        if self.json {
            say(&format!("{}\n", serde_json::to_string_pretty(finding)?))?;
        } else {
            say(&finding.to_text())?;
        }
        if let Some(out) = &self.out {
            std::fs::create_dir_all(out).with_context(|| out.display().to_string())?;
            std::fs::write(out.join("report.json"), serde_json::to_vec(finding)?)?;
            std::fs::write(out.join("report.html"), page::page(finding))?;
            self.say(&format!("report: {0}/report.html, {0}/report.json\n", out.display()))?;
        }
        Ok(finding.verdict.exit_code())
    }
}

impl Finding {
    /// Creates a report and derives its verdict from the failures in `against`.
    fn new(mode: &'static str, setting: ModeEnvironment, against: Failures, metrics: Value, text: String) -> Self {
        let Failures {
            faults,
            failures,
            invalid,
        } = against;
        let mut reasons: Vec<String> = faults
            .iter()
            .filter(|(_, count)| **count > 0)
            .map(|(name, count)| format!("{count} {name}"))
            .collect();
        reasons.extend(failures);
        let verdict = Verdict::of(&reasons, &invalid);
        reasons.extend(invalid);
        Self {
            mode,
            verdict,
            reasons,
            durability: setting.durability,
            environment: setting.environment,
            faults,
            metrics,
            text,
            pictures: Vec::new(),
        }
    }

    fn to_text(&self) -> String {
        let mut out = self.text.clone();
        let faults: Vec<String> = self
            .faults
            .iter()
            .map(|(name, count)| format!("{name} {count}"))
            .collect();
        let _ = writeln!(out, "  {}", faults.join(", "));
        let _ = writeln!(out, "  durability: {}", self.durability);
        text::judgement(&mut out, self.verdict, &self.reasons);
        out
    }
}
