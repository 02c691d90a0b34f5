//! `kaiwa-bench instructions`: counts the CPU instructions that a node executes per message, using Callgrind.
//!
//! Every instruction belongs to one part: that of its thread ([`THREADS`]), unless it runs within one of [`CALLS`].
//! Messages are sent in waves at a fixed pace, so the share of timers and of batches of rows does not depend on the
//! machine's speed, as long as it keeps up.
//!
//! The cluster has one node, because a node under Callgrind is too slow to keep Raft leadership in a larger cluster.
//! The counts therefore leave out replication and the links between nodes, which `kaiwa-bench counts` covers.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::io::{self, Write};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use cluster::limits::ROWS_BATCH_DELAY;
use local_cluster::{LocalOptions, NodeSetup};

use super::fixture::{MessageFixture, Population};
use super::{limits, waves};

/// The number of conversations that each customer and each agent takes part in.
const CONVERSATIONS_EACH: usize = 32;
/// The number of waves before counting starts. They give Callgrind time to instrument the message-handling code.
const WARM_UP_WAVES: usize = 6;
const WAVE_PERIOD: Duration = Duration::from_millis(200);

/// The part that a thread belongs to, as `(part, start of the name of a function that it runs)`. Callgrind does not
/// record the names of threads. The first match counts, and a thread without one belongs to `other`.
const THREADS: [(&str, &str); 4] = [
    ("sockets", "tungstenite::protocol::"),
    ("raft", "openraft::core::raft_core::"),
    ("raft", "chunked_wal::wal::flush_worker::write_all_vectored"),
    ("rows", "cluster::storage::rows::Shared::apply"),
];

/// The functions that belong to another part than their callers, together with their callees, as `(part, function,
/// the callers' part)`. `None` stands for the part of the thread.
const CALLS: [(&str, &str, Option<&str>); 5] = [
    ("engine", "engine::service::commands::short_path::begin", None),
    ("index", "engine::index::indexer::Indexer::run_once::{{closure}}", None),
    ("apply", "cluster::raft::machine::Machine::apply_entry", None),
    (
        "rows",
        "<cluster::storage::rows::SledRows as cluster::storage::RowStore>::write",
        Some("apply"),
    ),
    (
        "engine",
        "engine::service::commands::short_path::Submitted::finish",
        None,
    ),
];

/// The parts that a baseline records. The others include background work that falls into only some runs.
const BASELINE_PARTS: [&str; 5] = ["sockets", "engine", "raft", "apply", "rows"];
/// How far a count may exceed the baseline. It leaves room for one more batch of rows, and for the order of threads.
const TOLERANCE_PERCENT: u64 = 30;

/// Instruction counts by part.
type Parts = BTreeMap<&'static str, u64>;

/// The arguments of `kaiwa-bench instructions`.
#[derive(Debug, Args)]
pub(crate) struct InstructionsArgs {
    /// Maximum instructions per message for each part, such as `apply=15000,all=50000`. The command fails if a listed
    /// part exceeds its limit or is missing from the profile
    #[arg(long, value_name = "PART=INSTRUCTIONS", value_delimiter = ',', value_parser = limits::parse)]
    at_most: Vec<(String, u64)>,
    /// Fail if a count is more than 30% above the one in this file. If KAIWA_UPDATE is set, write the file first
    #[arg(long, value_name = "FILE", conflicts_with = "at_most")]
    baseline: Option<PathBuf>,
    /// Number of conversations. Each sends one message per wave. Keep this low with a debug build, because messages
    /// that take seconds are retried and counted twice
    #[arg(long, default_value = "96")]
    conversations: NonZeroUsize,
    /// Number of waves to measure. Customers and agents send them in turn
    #[arg(long, default_value = "60")]
    waves: NonZeroUsize,
    /// Path of the `kaiwa` binary. Defaults to the one in this program's directory
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Save the Callgrind profile to this file, for use with `callgrind_annotate`
    #[arg(long, value_name = "FILE")]
    profile: Option<PathBuf>,
}

/// Counts and prints the CPU instructions per message for each part. Returns `false` if a part exceeds its limit.
///
/// # Errors
///
/// Fails if Valgrind is not installed, the node cannot be profiled, a message is not delivered, the baseline cannot be
/// read, or a part with a limit is missing from the profile.
pub(crate) fn run(args: &InstructionsArgs) -> Result<bool> {
    Command::new("valgrind")
        .arg("--version")
        .output()
        .context("failed to run valgrind; install it (Debian package `valgrind`)")?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (threads, messages) = runtime.block_on(record(args))?;
    let profile = threads.concat();
    if let Some(kept) = &args.profile {
        fs::write(kept, &profile).with_context(|| format!("failed to write {}", kept.display()))?;
    }
    let mut each = parts(&threads);
    each.values_mut().for_each(|count| *count /= messages);
    let counts: Vec<_> = each.iter().map(|(part, count)| format!("{part} {count}")).collect();
    writeln!(io::stdout(), "instructions per message: {}", counts.join(", "))?;

    let functions = THREADS
        .iter()
        .map(|entry| entry.1)
        .chain(CALLS.iter().map(|entry| entry.1));
    let missing: Vec<&str> = functions.filter(|function| !has_run(&profile, function)).collect();
    if !missing.is_empty() {
        let problem = format!("some parts are incomplete, because these functions are not in the profile: {missing:?}");
        ensure!(args.baseline.is_none(), "{problem}; update the tables in {}", file!());
        eprintln!("warning: {problem}");
    }
    match &args.baseline {
        Some(file) => limits::check(&each, &baseline_limits(file, &each)?),
        None => limits::check(&each, &args.at_most),
    }
}

/// Returns the limits that the baseline in `file` implies. If `KAIWA_UPDATE` is set, `counts` become the baseline first.
fn baseline_limits(file: &Path, counts: &Parts) -> Result<Vec<(String, u64)>> {
    if std::env::var_os("KAIWA_UPDATE").is_some() {
        let line = |part: &&str| Some(format!("{part} {}\n", counts.get(*part)?));
        fs::write(file, BASELINE_PARTS.iter().filter_map(line).collect::<String>())?;
    }
    let advice = || {
        format!(
            "cannot read the baseline {}; record it with KAIWA_UPDATE=1",
            file.display()
        )
    };
    let baseline = fs::read_to_string(file).with_context(advice)?;
    let mut limits = Vec::new();
    for part in BASELINE_PARTS {
        let recorded = baseline.lines().find_map(|line| line.strip_prefix(part));
        let recorded = recorded.and_then(|count| count.trim().parse::<u64>().ok());
        let most = recorded.with_context(advice)? * (100 + TOLERANCE_PERCENT) / 100;
        limits.push((part.to_owned(), most));
    }
    Ok(limits)
}

/// Returns the profile of each thread, and the number of messages that they cover.
async fn record(args: &InstructionsArgs) -> Result<(Vec<String>, u64)> {
    let dir = tempfile::tempdir()?;
    let out = format!("--callgrind-out-file={}/profile", dir.path().display());
    let place = NodeSetup {
        launcher: [
            "valgrind",
            "--tool=callgrind",
            "--instr-atstart=no",
            // Valgrind runs one thread at a time. Without fair scheduling, a spinning thread can starve the others.
            "--fair-sched=yes",
            "--separate-threads=yes",
            "--compress-strings=no",
            &out,
        ]
        .map(OsString::from)
        .into(),
        // Valgrind serializes the threads anyway, and the count should not depend on the number of cores.
        environment: [("TOKIO_WORKER_THREADS".to_owned(), "1".into())].into(),
        ..NodeSetup::default()
    };
    let options = LocalOptions {
        places: [(1, place)].into(),
        ..LocalOptions::new(super::binary(args.binary.as_deref())?, dir.path(), 1)
    };
    let crowd = Population {
        conversations: args.conversations.get(),
        per_customer: CONVERSATIONS_EACH,
        per_agent: CONVERSATIONS_EACH,
    };
    let stage = MessageFixture::set(options, crowd).await?;
    let pid = stage.cluster.pid(1).context("the node has exited")?;
    send_monitor_command(pid, "instrumentation on")?;
    waves::send(&stage, 1, WARM_UP_WAVES, WAVE_PERIOD).await?;
    tokio::time::sleep(2 * ROWS_BATCH_DELAY).await;
    send_monitor_command(pid, "zero")?;
    let messages = waves::send(&stage, 2, args.waves.get(), WAVE_PERIOD).await?;
    send_monitor_command(pid, "dump")?;
    // The last rows are written after a delay, in which the other threads only run timers.
    tokio::time::sleep(2 * ROWS_BATCH_DELAY).await;
    send_monitor_command(pid, "dump")?;
    let (mut threads, mut later) = (read_dump(dir.path(), 1)?, read_dump(dir.path(), 2)?);
    later.retain(|thread| part_of(thread) == "rows");
    threads.append(&mut later);
    Ok((threads, messages))
}

/// Sends a monitor command to Callgrind through `vgdb` and waits for it to finish.
fn send_monitor_command(pid: u32, command: &str) -> Result<()> {
    let vgdb = Command::new("vgdb")
        .arg(format!("--pid={pid}"))
        .args(["--max-invoke-ms=0", command])
        .output()?;
    ensure!(
        vgdb.status.success(),
        "callgrind command `{command}` failed: {}",
        String::from_utf8_lossy(&vgdb.stderr)
    );
    Ok(())
}

/// Returns the profile of each thread in a dump. Dumps are numbered from 1, and each starts where the previous one ended.
fn read_dump(dir: &Path, number: u32) -> Result<Vec<String>> {
    let prefix = format!("profile.{number}-");
    let mut threads = Vec::new();
    for file in fs::read_dir(dir)?.flatten() {
        if file.file_name().to_string_lossy().starts_with(&prefix) {
            threads.push(fs::read_to_string(file.path())?);
        }
    }
    ensure!(!threads.is_empty(), "callgrind wrote no profile");
    Ok(threads)
}

/// Returns whether a profile has a function whose name starts with `function`.
fn has_run(profile: &str, function: &str) -> bool {
    profile.contains(&format!("\nfn={function}"))
}

fn part_of(thread: &str) -> &'static str {
    let found = THREADS.into_iter().find(|(_, function)| has_run(thread, function));
    found.map_or("other", |(part, _)| part)
}

/// Divides the instructions in the threads' profiles among the parts, and adds their total as `all`.
fn parts(threads: &[String]) -> Parts {
    let mut parts = Parts::new();
    for thread in threads {
        let own = part_of(thread);
        let total: u64 = thread
            .lines()
            .filter(|line| line.starts_with("totals: "))
            .map(cost)
            .sum();
        *parts.entry("all").or_default() += total;
        *parts.entry(own).or_default() += total;
        for (part, function, callers) in CALLS {
            let inclusive = inclusive_cost(thread, function);
            if inclusive > 0 {
                *parts.entry(part).or_default() += inclusive;
                let rest = parts.entry(callers.unwrap_or(own)).or_default();
                *rest = rest.saturating_sub(inclusive);
            }
        }
    }
    parts
}

/// Returns the instructions of all calls of `function`, including its callees.
///
/// Callgrind records a call in three lines: `cfn=NAME`, `calls=...`, and a source position followed by the cost.
fn inclusive_cost(profile: &str, function: &str) -> u64 {
    let (mut lines, mut sum) = (profile.lines(), 0);
    while lines.any(|line| line.strip_prefix("cfn=") == Some(function)) {
        sum += lines.nth(1).map_or(0, cost);
    }
    sum
}

fn cost(line: &str) -> u64 {
    line.split(' ').nth(1).and_then(|cost| cost.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_instruction_belongs_to_one_part() {
        let call = |index: usize, cost: u64| format!("cfn={}\ncalls=1 0\n0 {cost}\n", CALLS[index].1);
        let thread = |function: &str, calls: &[String], total: u64| {
            format!("events: Ir\nfn={function}\n{}\ntotals: {total}\n", calls.concat())
        };
        let threads = [
            thread(
                "tungstenite::protocol::WebSocket::read",
                &[call(0, 10), call(0, 20)],
                100,
            ),
            thread(THREADS[1].1, &[call(2, 400), call(3, 50)], 1000),
            thread(THREADS[2].1, &[], 7),
            thread(THREADS[3].1, &[], 200),
            thread("main", &[call(1, 5)], 9),
        ];
        let expected = [
            ("all", 1316),
            ("sockets", 70),
            ("engine", 30),
            ("raft", 607),
            ("apply", 350),
            ("rows", 250),
            ("index", 5),
            ("other", 4),
        ];
        assert_eq!(parts(&threads), Parts::from(expected));
    }
}
