//! `kaiwa-bench messages`: measures message throughput and latency on three local nodes.
//!
//! Customers and agents connect to different nodes over WebSocket and send messages in both directions. The schedule is
//! open-loop, so it does not wait for responses. `--saturate` replaces it with a closed loop.

pub(crate) mod automation;
mod closing;
pub(crate) mod connection;
pub(crate) mod counts;
pub(crate) mod drive;
pub(crate) mod fixture;
mod idle;
pub(crate) mod idle_cpu;
pub(crate) mod instructions;
mod limits;
mod padding;
pub(crate) mod recorder;
mod report;
pub(crate) mod schedule;
mod search;
mod waves;

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use local_cluster::LocalOptions;
use serde_json::json;

use crate::machine;
use crate::run::fixture::STOPPED_WITHIN;
use drive::{Plan, Run};
use fixture::{MessageFixture, Population};
use schedule::Arrivals;

/// The arguments of `kaiwa-bench messages`.
#[derive(Debug, Args)]
pub(crate) struct MessagesArgs {
    /// Messages per second, summed over both directions. With --find-max, the rate of the first trial
    #[arg(long, default_value_t = 200.0)]
    rate: f64,
    /// Measure the highest throughput: each side of each conversation sends a message as soon as its previous one is
    /// acknowledged
    #[arg(long, conflicts_with_all = ["rate", "arrivals", "find_max"])]
    saturate: bool,
    /// Measurement duration of each run, in seconds
    #[arg(long, default_value_t = 20)]
    seconds: u64,
    /// Time to send messages before the measurement starts, in seconds
    #[arg(long, value_name = "SECONDS", default_value_t = 3)]
    warm_up: u64,
    /// Number of active conversations
    #[arg(long, default_value_t = 100)]
    conversations: usize,
    /// Conversations per customer. Higher values carry the same load over fewer connections
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=200))]
    per_customer: u16,
    /// Conversations per agent
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=200))]
    per_agent: u16,
    /// Number of additional idle conversations to open first, to test with a large state
    #[arg(long, default_value_t = 0)]
    standing: u64,
    /// Length of each message's text, in bytes
    #[arg(long, default_value_t = 200)]
    bytes: usize,
    /// Distribution of message send times
    #[arg(long, value_enum, default_value_t = Arrivals::Poisson)]
    arrivals: Arrivals,
    /// Random seed for the message schedule
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Search for the highest rate at which the p99 acknowledgment latency stays within --p99-ms
    #[arg(long)]
    find_max: bool,
    /// Highest p99 acknowledgment latency that --find-max accepts, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 100.0)]
    p99_ms: f64,
    /// After the run, close the conversations and wait until every node has indexed and archived them. Reports the
    /// throughput including that time
    #[arg(long, conflicts_with = "find_max")]
    close: bool,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
    /// Path of the `kaiwa` binary. Defaults to the one in this program's directory
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Data directory for the nodes, on the disk to be measured. Defaults to a temporary directory
    #[arg(long)]
    dir: Option<PathBuf>,
}

impl MessagesArgs {
    /// Validates the arguments, and returns the runtime for the clients.
    fn runtime(&self) -> Result<tokio::runtime::Runtime> {
        ensure!(self.conversations > 0, "--conversations must be at least 1");
        ensure!(
            self.rate > 0.0 && self.seconds > 0,
            "--rate and --seconds must be greater than 0"
        );
        ensure!(
            self.bytes <= routing::limits::BODY_MAX_BYTES,
            "--bytes exceeds the message size limit of 32 KiB"
        );
        let runtime = tokio::runtime::Builder::new_multi_thread()
            // The sender has its own thread. More workers would only compete with the nodes for CPU.
            .worker_threads(1)
            .enable_all()
            .build()?;
        Ok(runtime)
    }

    fn population(&self) -> Population {
        Population {
            conversations: self.conversations,
            per_customer: self.per_customer.into(),
            per_agent: self.per_agent.into(),
        }
    }

    fn plan(&self, run: u64, rate: f64) -> Plan {
        Plan {
            run,
            rate,
            is_closed_loop: self.saturate,
            warm_up: Duration::from_secs(self.warm_up),
            length: Duration::from_secs(self.seconds),
            arrivals: self.arrivals,
            seed: self.seed + run - 1,
            bytes: self.bytes,
        }
    }
}

/// Runs the message benchmark and prints the results. Returns `false` if a correctness check failed, the measurement is
/// invalid, or `--find-max` found no rate.
///
/// # Errors
///
/// Fails if an argument is out of range or the cluster cannot be started or queried.
pub(crate) fn run(args: &MessagesArgs) -> Result<bool> {
    args.runtime()?.block_on(measure(args))
}

/// Returns the path of the `kaiwa` binary: `named` if given, otherwise the one in this program's directory.
pub(crate) fn binary(named: Option<&Path>) -> Result<PathBuf> {
    let binary = match named {
        Some(binary) => binary.to_owned(),
        None => std::env::current_exe()?.with_file_name("kaiwa"),
    };
    ensure!(
        binary.exists(),
        "{} does not exist; build it with `cargo build-release`",
        binary.display()
    );
    Ok(binary)
}

async fn measure(args: &MessagesArgs) -> Result<bool> {
    let temporary = tempfile::tempdir()?;
    let dir = args.dir.clone().unwrap_or_else(|| temporary.path().to_owned());
    let options = LocalOptions {
        shards: 4,
        ..LocalOptions::new(binary(args.binary.as_deref())?, &dir, fixture::NODES as u64)
    };
    let mut stage = MessageFixture::set(options, args.population())
        .await
        .context("failed to set up the cluster")?;
    let pids = stage.pids();
    let mut out = io::stdout();
    let about = format!(
        "3 nodes (processes {pids:?}), {} conversations, {} customers and {} agents (one connection each), {} bytes per message, equal traffic in both directions\n\
         data on {} ({}); durability: {}",
        args.conversations,
        stage.customers,
        stage.agents,
        args.bytes,
        dir.display(),
        machine::file_system(&dir),
        report::DURABILITY,
    );
    if !args.json {
        writeln!(out, "{about}")?;
    }
    let cost = match args.standing {
        0 => None,
        count => Some(idle::open(&stage, count).await?),
    };
    if let Some(cost) = cost.as_ref().filter(|_| !args.json) {
        let mib = |bytes: u64| bytes >> 20;
        let nodes: Vec<String> = (cost.resident.iter().zip(cost.each()))
            .map(|((before, after), each)| format!("{} → {} MiB ({each} bytes each)", mib(*before), mib(*after)))
            .collect();
        let rate = cost.count as f64 / cost.took.as_secs_f64();
        writeln!(
            out,
            "{} idle conversations opened at {rate:.0}/s; resident memory of the nodes: {}",
            cost.count,
            nodes.join(", "),
        )?;
    }
    let mut runs = Vec::new();
    let mut show = |run: &Run| -> Result<()> {
        if args.json {
            runs.push(report::json(run));
        } else {
            writeln!(io::stdout(), "{}", report::text(run))?;
        }
        Ok(())
    };
    let mut closed = None;
    let (good, found) = if args.find_max {
        let (good, found) = search::find_max(args, &stage, &mut show).await?;
        (good, Some(found))
    } else {
        let began = Instant::now();
        let run = drive::run(&stage, args.plan(1, args.rate)).await?;
        show(&run)?;
        if args.close && run.correct() {
            closed = Some(closing::measure(&stage, began, run.outcome.acknowledged).await?);
        }
        (
            run.correct() && !run.broken_off && run.generator_limited().is_none(),
            None,
        )
    };
    if args.json {
        let found = found.map(|rate| json!({"p99_ms_max": args.p99_ms, "rate": rate}));
        let standing = cost.map(|cost| {
            json!({
                "count": cost.count,
                "seconds": cost.took.as_secs_f64(),
                "resident_bytes": cost.resident,
                "bytes_each": cost.each(),
            })
        });
        let all = json!({"about": about, "standing": standing, "runs": runs, "find_max": found, "closing": closed});
        writeln!(out, "{}", serde_json::to_string_pretty(&all)?)?;
    } else if let Some(found) = found {
        match found {
            Some(rate) => writeln!(
                out,
                "highest confirmed rate with p99 ≤ {} ms: {rate:.0} messages/s",
                args.p99_ms
            )?,
            None => writeln!(out, "found no rate with p99 ≤ {} ms", args.p99_ms)?,
        }
    } else if let Some(closed) = closed {
        writeln!(
            out,
            "closing, indexing and sealing took {:.1} s, and {:.1} s of the nodes' CPU time; {:.1} messages/s including it",
            closed.seconds, closed.cpu_s, closed.throughput
        )?;
    }
    stage.cluster.stop_all(STOPPED_WITHIN).await?;
    Ok(good)
}
