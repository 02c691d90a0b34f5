//! `kaiwa-bench` is the load-testing tool for kaiwa.
//!
//! It simulates agents and customers against real node processes, measures latency and throughput, and checks that no
//! acknowledged message is lost, duplicated or reordered. It can also simulate the routing core and compare the results
//! with queueing theory.
//!
//! # Example
//!
//! Run a bundled scenario on a local three-node cluster and write a report:
//!
//! ```sh
//! cargo build-release
//! target/release/kaiwa-bench run steady-chat --out report/
//! ```
//!
//! # Scope
//!
//! This crate injects only process faults and dropped client connections. Network and disk faults belong to
//! `chaos-tests`. Microbenchmarks are separate `cargo bench` targets, not subcommands.

mod access;
mod agents;
mod capacity;
mod compare;
mod find_max;
mod indexing;
mod lmtp;
mod machine;
mod messages;
mod modes;
mod plan;
mod report;
mod retrieval;
mod run;
mod scenario;
mod search;
mod sim;
mod slo;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

/// The global allocator. mimalloc keeps the generator's CPU usage low, which leaves more for a cluster on the same
/// machine.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Load-test a kaiwa cluster or simulate its routing core.
#[derive(Debug, Parser)]
#[command(name = "kaiwa-bench", version, arg_required_else_help = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run a scenario against a local cluster or an existing one
    Run(run::RunArgs),
    /// Run a scenario with several load generators that you start separately, on any machine
    Coordinate(run::CoordinateArgs),
    /// Join a run started by `coordinate` as one of its load generators
    Generate(run::fleet::GenerateArgs),
    /// Test whether the runs in B are significantly slower or faster than those in A
    Compare(compare::CompareArgs),
    /// Find the highest mixed load that a cluster sustains within a latency objective, and its bottleneck
    Capacity(capacity::CapacityArgs),
    /// Measure how many agents a core serves when agents, customers and supervisors use the web application
    Agents(agents::AgentsArgs),
    /// Simulate some of the teams of `agents`, which starts this command as a subprocess (internal)
    #[command(hide = true)]
    AgentsGenerator,
    /// Find the highest rate at which a scenario meets its service level objectives
    FindMax(find_max::FindMaxArgs),
    /// Measure WebSocket messaging between customers and agents on a local three-node cluster
    Messages(messages::MessagesArgs),
    /// Measure how much message throughput automation rules and SLAs cost
    Automation(messages::automation::AutomationArgs),
    /// Count the CPU instructions that a node executes per message, using callgrind
    Instructions(messages::instructions::InstructionsArgs),
    /// Count the task polls, allocations, thread sleeps and peer frames of a lone message on three nodes. Needs root
    ///
    /// It also needs binutils and a debug build. Sleeps include waits for the disk, so they depend on the file system of
    /// `TMPDIR`.
    Counts(messages::counts::CountsArgs),
    /// Measure the CPU time of an idle three-node cluster
    ///
    /// The measurement begins after a warm-up of 15 seconds. Use a release build.
    IdleCpu(messages::idle_cpu::IdleCpuArgs),
    #[command(flatten)]
    Mode(modes::Mode),
    /// Simulate the routing core in virtual time and compare it with exact results from queueing theory
    Sim(sim::SimArgs),
    /// Measure forecasts, staffing plans and schedules against their baselines
    #[command(subcommand)]
    Plan(plan::PlanCommand),
    /// Measure the accuracy and the cost of article search
    #[command(subcommand)]
    Retrieval(retrieval::RetrievalCommand),
}

fn main() -> ExitCode {
    let code = |good: bool| if good { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    let ended = match Cli::parse().command {
        Command::Run(args) => run::run(&args),
        Command::Coordinate(args) => run::coordinate(&args),
        Command::Generate(args) => run::fleet::generate(&args),
        Command::Compare(args) => compare::run(&args),
        Command::Capacity(args) => capacity::run(&args),
        Command::Agents(args) => agents::run(&args),
        Command::AgentsGenerator => agents::generator::run(),
        Command::FindMax(args) => find_max::run(&args),
        Command::Messages(args) => messages::run(&args).map(code),
        Command::Automation(args) => messages::automation::run(&args).map(code),
        Command::Instructions(args) => messages::instructions::run(&args).map(code),
        Command::Counts(args) => messages::counts::run(&args).map(code),
        Command::IdleCpu(args) => messages::idle_cpu::run(&args).map(|()| ExitCode::SUCCESS),
        Command::Mode(mode) => modes::run(&mode),
        Command::Sim(args) => sim::run(&args).map(code),
        Command::Plan(command) => plan::run(&command).map(code),
        Command::Retrieval(command) => retrieval::run(&command).map(code),
    };
    match ended {
        Ok(code) => code,
        Err(error) => {
            eprintln!("kaiwa-bench: {error:#}");
            ExitCode::FAILURE
        }
    }
}
