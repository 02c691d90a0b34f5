//! Benchmarks of workforce planning: forecasts, staffing and schedules.

mod abandonment;
mod closed_loop;
mod forecast;
mod rosters;
mod schedules;
mod staffing;

use std::path::PathBuf;

use clap::Subcommand;
use planning::schedule::SolveOptions;

/// The subcommands of `kaiwa-bench plan`.
#[derive(Debug, Subcommand)]
pub(crate) enum PlanCommand {
    /// Compare forecasts with simple baselines on a recorded history
    Forecast(forecast::ForecastArgs),
    /// Time the staffing of a week for 1,000 agents and 20 skills, beside the replay of one day
    Staffing,
    /// Compare the hourly abandonment in a call log with the simulation and with Erlang A
    Abandonment {
        /// A CSV file with the columns arrival, outcome (answered or abandoned), wait_s, talk_s and agent
        file: PathBuf,
        /// The length of the intervals whose calls and talk time are known, in minutes
        #[arg(long, default_value_t = 15)]
        interval: u32,
        /// The wrap-up time after each call, in seconds
        #[arg(long, default_value_t = 0.0)]
        wrap_up: f64,
        /// The approximate number of calls to simulate
        #[arg(long, default_value_t = 4_000_000)]
        sample_size: u32,
    },
    /// Forecast, staff and schedule a week, run it on a cluster, and check the predicted service level
    ClosedLoop(closed_loop::ClosedLoopArgs),
    /// Solve shift scheduling instances of Curtois and Qu, and verify the rosters
    Rosters {
        /// Instance files in the text format of schedulingbenchmarks.org
        #[arg(required = true)]
        files: Vec<PathBuf>,
        /// The length of each search, in billions of operations. One takes 1 to 2 seconds in a release build
        #[arg(long, default_value_t = 25)]
        effort: u32,
        /// The seed of the search
        #[arg(long, default_value_t = 0)]
        seed: u64,
    },
    /// Schedule a week for generated contact centers whose requirement can be covered exactly
    Schedules {
        /// The number of agents of each contact center
        #[arg(default_values_t = [10, 50, 200, 1000])]
        agents: Vec<usize>,
        /// The length of each search, from 1 to 100
        #[arg(long, default_value_t = 1)]
        effort: u32,
    },
}

/// Runs a benchmark. Returns whether it met its targets.
pub(crate) fn run(command: &PlanCommand) -> anyhow::Result<bool> {
    match command {
        PlanCommand::Forecast(args) => forecast::run(args),
        PlanCommand::Staffing => staffing::run(),
        PlanCommand::Abandonment {
            file,
            interval,
            wrap_up,
            sample_size,
        } => abandonment::run(file, *interval, *wrap_up, *sample_size),
        PlanCommand::ClosedLoop(args) => closed_loop::run(args),
        PlanCommand::Rosters { files, effort, seed } => rosters::run(files, *effort, *seed),
        &PlanCommand::Schedules { ref agents, effort } => {
            schedules::run(agents, &SolveOptions { seed: 0, effort }).map(|()| true)
        }
    }
}

/// Returns the CPU time that this process has used.
fn cpu_seconds() -> f64 {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}
