//! `kaiwa-bench idle-cpu`: measures the CPU time of three nodes with one open conversation and no traffic.

use std::io::{self, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::Args;
use local_cluster::LocalOptions;
use serde_json::json;

use super::fixture::{MessageFixture, NODES, Population};
use crate::machine::ThreadUsage;

/// The time for the work that follows the start, such as the first write to the search index.
const WARM_UP: Duration = Duration::from_secs(15);

/// The arguments of `kaiwa-bench idle-cpu`.
#[derive(Debug, Args)]
pub(crate) struct IdleCpuArgs {
    /// Measurement duration, in seconds
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
    /// Path of the `kaiwa` binary. Defaults to the one in this program's directory
    #[arg(long)]
    binary: Option<PathBuf>,
}

/// Prints the CPU time and the thread sleeps per second, summed over the nodes.
///
/// # Errors
///
/// Fails if the cluster cannot be started, or a node exits.
pub(crate) fn run(args: &IdleCpuArgs) -> Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(measure(args))
}

async fn measure(args: &IdleCpuArgs) -> Result<()> {
    let dir = tempfile::tempdir()?;
    let options = LocalOptions {
        shards: 4,
        ..LocalOptions::new(super::binary(args.binary.as_deref())?, dir.path(), NODES as u64)
    };
    let mut fixture = MessageFixture::set(options, Population::ONE_CHAT).await?;
    tokio::time::sleep(WARM_UP).await;
    let (before, started) = (ThreadUsage::now(&fixture.pids())?, Instant::now());
    tokio::time::sleep(Duration::from_secs(args.seconds)).await;
    let used = ThreadUsage::now(&fixture.pids())?.since(&before);
    let seconds = started.elapsed().as_secs_f64();
    ensure!(fixture.cluster.running().len() == NODES, "a node has exited");
    let (cpu_ms, sleeps) = (used.cpu_ns as f64 / 1e6 / seconds, used.sleeps as f64 / seconds);
    let report = match args.json {
        true => json!({"cpu_ms_per_s": cpu_ms, "sleeps_per_s": sleeps}).to_string(),
        false => format!("{NODES} idle nodes, per second: {cpu_ms:.2} ms of CPU time, {sleeps:.0} thread sleeps"),
    };
    Ok(writeln!(io::stdout(), "{report}")?)
}
