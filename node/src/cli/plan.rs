//! `kaiwa plan`: forecasts, staffing plans and schedules, computed from CSV files or by a cluster.
//!
//! Results go to files, and progress and summaries to standard error. Standard output has only the ID of a plan that a
//! cluster stored, so that a script can pass it to the next command.

mod files;
mod forecast;
mod progress;
mod remote;
mod schedule;
mod staff;

use clap::Subcommand;

use super::CliError;

#[derive(Debug, Subcommand)]
pub(super) enum PlanCommand {
    /// Forecast volume and handle time from past traffic
    Forecast(forecast::ForecastArgs),
    /// Compute the agents that a forecast requires, by simulating the router
    Staff(staff::StaffArgs),
    /// Generate a week of shifts that cover a staffing plan
    Schedule(schedule::ScheduleArgs),
}

pub(super) fn run(command: &PlanCommand) -> Result<(), CliError> {
    match command {
        PlanCommand::Forecast(args) => forecast::run(args),
        PlanCommand::Staff(args) => staff::run(args),
        PlanCommand::Schedule(args) => schedule::run(args),
    }
}
