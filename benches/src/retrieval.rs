//! Measures article search through the API of a local node.

mod accuracy;
mod cost;
mod node;

use anyhow::Result;
use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum RetrievalCommand {
    /// Measure right, wrong and withheld answers on data sets of questions, beside their baselines and targets
    Accuracy(accuracy::AccuracyArgs),
    /// Measure the CPU time of a search over many articles, and whether searches delay routing
    Cost(cost::CostArgs),
}

/// Runs the command, and returns whether the results meet their targets.
pub(crate) fn run(command: &RetrievalCommand) -> Result<bool> {
    let runtime = tokio::runtime::Runtime::new()?;
    match command {
        RetrievalCommand::Accuracy(args) => runtime.block_on(accuracy::run(args)),
        RetrievalCommand::Cost(args) => runtime.block_on(cost::run(args)),
    }
}
