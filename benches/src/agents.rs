//! `kaiwa-bench agents`: measures how many agents a core serves when everyone uses the web application.
//!
//! The [`coordinator`] starts a cluster, creates the [`tenant`] and divides its teams among [`generator`] processes. A
//! team's agents, customers and supervisors share a process, so one ledger sees both ends of each message. A [`team`]
//! decides when each [`person`] acts, and [`requests`] says what the application sends for that action.

mod chat;
mod coordinator;
pub(crate) mod generator;
mod http_client;
mod network;
mod person;
mod plan;
mod recorder;
mod report;
mod requests;
mod results;
mod socket;
mod team;
mod tenant;
mod usage;
mod webhook;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;

use self::coordinator::RunOptions;
use self::plan::Period;
use self::results::Run;
use crate::messages::binary;
use crate::report::Verdict;
use crate::run::{self, say};

/// The arguments of `kaiwa-bench agents`.
#[derive(Debug, Args)]
pub(crate) struct AgentsArgs {
    /// Numbers of agents, such as 500,1000,2000. Each gets a new cluster
    #[arg(long, value_delimiter = ',', required_unless_present = "include")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=plan::AGENTS_MAX))]
    agents: Vec<u64>,
    /// Numbers of nodes, such as 3,5,7. Every node is a replica. Only three vote, if the build has non-voting nodes
    #[arg(long, value_delimiter = ',', default_value = "3", value_parser = clap::value_parser!(u64).range(1..=15))]
    nodes: Vec<u64>,
    /// Duration of the measurement, and of each event
    #[arg(long = "for", value_name = "TIME", default_value = "2m", value_parser = run::time)]
    length_ms: u64,
    /// Time under load before the measurement starts
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = run::time)]
    warm_up: u64,
    /// Event: all agents open the application and sign in again within a minute
    #[arg(long)]
    sign_in: bool,
    /// Event: this many more customers arrive within a minute, and wait
    #[arg(long, value_name = "CUSTOMERS", value_parser = clap::value_parser!(u64).range(1..))]
    surge: Option<u64>,
    /// Time within which the surge arrives instead. Its measurement is longer by this time
    #[arg(long, value_name = "TIME", requires = "surge", value_parser = run::time)]
    surge_within: Option<u64>,
    /// Event: the leader of the tenant's shard is killed with SIGKILL
    #[arg(long)]
    kill_leader: bool,
    /// Closed conversations per agent that are imported first
    #[arg(long, value_name = "CONVERSATIONS", default_value_t = 4)]
    history: u64,
    /// Random seed for the text and the schedule
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Path of the `kaiwa` binary. Defaults to the one in this program's directory
    #[arg(long, env = "KAIWA_BIN")]
    binary: Option<PathBuf>,
    /// Name of the build in the report. Defaults to the binary's file name
    #[arg(long)]
    label: Option<String>,
    /// Directory for the nodes' temporary data, on the disk to be measured
    #[arg(long)]
    dir: Option<PathBuf>,
    /// Add the runs in an earlier report.json to the report. Repeat for each file
    #[arg(long, value_name = "FILE")]
    include: Vec<PathBuf>,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
    /// Directory in which to write report.json, report.html and agents.svg
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
}

impl AgentsArgs {
    fn options(&self, agents: u64, nodes: u64) -> Result<RunOptions> {
        let binary = binary(self.binary.as_deref())?;
        let file_name = binary.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let periods = [
            Some(Period::Steady),
            self.sign_in.then_some(Period::SignIn),
            self.surge.map(|_| Period::Surge),
            self.kill_leader.then_some(Period::Failover),
        ];
        let mut windows = plan::windows(periods.into_iter().flatten(), self.warm_up, self.length_ms);
        if let Some(ramp_ms) = self.surge_within {
            plan::spread_surge(&mut windows, Duration::from_millis(ramp_ms));
        }
        Ok(RunOptions {
            label: self.label.clone().unwrap_or(file_name),
            binary,
            dir: self.dir.clone().unwrap_or_else(std::env::temp_dir),
            nodes,
            teams: plan::teams(agents, self.surge.unwrap_or(0)),
            windows,
            history: self.history * agents,
            seed: self.seed,
        })
    }
}

/// Runs the benchmark at each size and reports the results. The exit code is that of the worst new measurement.
///
/// # Errors
///
/// Fails if a cluster cannot be set up, a process exits, or a report cannot be read or written. The reports in `--out`
/// then contain the runs that have finished.
pub(crate) fn run(args: &AgentsArgs) -> Result<ExitCode> {
    anyhow::ensure!(
        !args.kill_leader || args.nodes.iter().all(|nodes| *nodes >= 3),
        "--kill-leader needs at least three nodes"
    );
    if let Some(out) = &args.out {
        check_writable(out).with_context(|| format!("cannot write to {}", out.display()))?;
    }
    let mut runs: Vec<Run> = Vec::new();
    for file in &args.include {
        runs.extend(read(file).with_context(|| format!("cannot read the report {}", file.display()))?);
    }
    let included = runs.len();
    save(args.out.as_deref(), &runs)?;
    for nodes in &args.nodes {
        for agents in &args.agents {
            let options = args.options(*agents, *nodes)?;
            runs.push(run::runtime()?.block_on(coordinator::measure(&options))?);
            save(args.out.as_deref(), &runs)?;
        }
    }
    match args.json {
        true => say(&format!("{}\n", serde_json::to_string_pretty(&runs)?))?,
        false => say(&report::text(&runs))?,
    }
    Ok(results::worst(&runs[included..]).map_or(ExitCode::SUCCESS, Verdict::exit_code))
}

fn read(file: &Path) -> Result<Vec<Run>> {
    Ok(serde_json::from_slice(&std::fs::read(file)?)?)
}

/// Creates the directory `out` and checks that it accepts files, so that no run is lost at its end.
fn check_writable(out: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(out)?;
    tempfile::tempfile_in(out).map(drop)
}

fn save(out: Option<&Path>, runs: &[Run]) -> Result<()> {
    let Some(out) = out.filter(|_| !runs.is_empty()) else {
        return Ok(());
    };
    std::fs::write(out.join("report.json"), serde_json::to_vec(runs)?)?;
    std::fs::write(out.join("report.html"), report::page(runs)?)?;
    std::fs::write(out.join("agents.svg"), report::image(runs)?)?;
    Ok(())
}
