//! `kaiwa-bench instructions`: counts the CPU instructions that a node executes per message, using Callgrind.
//!
//! The count covers the path from the sender's socket through the engine, Raft, `apply` and fan-out to both recipients'
//! sockets. On a busy machine, timers and batching make the total vary by about 10%, whereas timings vary by about 50%.
//! The counts for the individual stages in [`PARTS`] are nearly constant.
//!
//! The cluster has one node, because a node under Callgrind is too slow to keep Raft leadership in a larger cluster.
//! Messages are sent in bursts, called waves, so the node processes full batches. The threads that write the log and
//! the key-value store are excluded, because their work depends on elapsed time.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{self, Write};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use clap::Args;
use local_cluster::{LocalOptions, NodeSetup};

use super::drive::{say, settle};
use super::fixture::{Current, MessageFixture, Population};
use super::recorder::{Recorder, Window};

/// The number of conversations that each customer and each agent takes part in.
const CONVERSATIONS_EACH: usize = 32;
const BYTES: usize = 200;
/// The number of rounds of messages to send before counting starts. They give Callgrind time to instrument the
/// message-handling code.
const WARM_UP_WAVES: usize = 3;

/// The stages of message processing that get their own instruction count, as `(label, function)`. A function's count
/// includes its callees.
const PARTS: [(&str, &str); 6] = [
    ("read", "protocol::frames::from_client::ClientEnvelope::parse"),
    ("engine", "engine::service::commands::execute::{{closure}}"),
    ("apply", "cluster::raft::machine::Machine::apply_entry"),
    ("apply.state", "routing::state::State::apply"),
    ("hub", "engine::subscriptions::Subscriptions::deliver_applied"),
    ("write", "protocol::frames::from_server::ServerFrame::to_text"),
];

/// The arguments of `kaiwa-bench instructions`.
#[derive(Debug, Args)]
pub(crate) struct InstructionsArgs {
    /// Maximum instructions per message for each processing stage, such as `apply=15000,all=50000`. The command fails
    /// if a listed stage exceeds its limit or is missing from the profile
    #[arg(long, value_name = "PART=INSTRUCTIONS", value_delimiter = ',', value_parser = bound)]
    at_most: Vec<(String, u64)>,
    /// Number of conversations. Each sends two messages per round. Keep this low with a debug build, because messages
    /// that take seconds are retried and counted twice
    #[arg(long, default_value = "96")]
    conversations: NonZeroUsize,
    /// Number of rounds to measure. In each round, both participants of every conversation send one message
    #[arg(long, default_value = "30")]
    waves: NonZeroUsize,
    /// Path of the `kaiwa` binary. Defaults to the one in this program's directory
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Save the Callgrind profile to this file, for use with `callgrind_annotate`
    #[arg(long, value_name = "FILE")]
    profile: Option<PathBuf>,
}

fn bound(text: &str) -> Result<(String, u64), &'static str> {
    let read = text
        .split_once('=')
        .and_then(|(part, most)| Some((part.to_owned(), most.parse().ok()?)));
    read.ok_or("expected PART=INSTRUCTIONS, such as apply=15000")
}

/// Counts and prints the CPU instructions per message for each processing stage. Returns `false` if a stage exceeds its
/// `--at-most` limit.
///
/// # Errors
///
/// Fails if Valgrind is not installed, the node cannot be profiled, a message is not delivered, or a stage named in
/// `--at-most` is missing from the profile.
pub(crate) fn run(args: &InstructionsArgs) -> Result<bool> {
    Command::new("valgrind")
        .arg("--version")
        .output()
        .context("failed to run valgrind; install it (Debian package `valgrind`)")?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let each = runtime.block_on(count(args))?;
    let counts: Vec<_> = each.iter().map(|(part, count)| format!("{part} {count}")).collect();
    writeln!(io::stdout(), "instructions per message: {}", counts.join(", "))?;
    let mut holds = true;
    for (part, most) in &args.at_most {
        let count = each
            .get(part.as_str())
            .with_context(|| format!("--at-most names `{part}`, which was not found in the callgrind profile"))?;
        if count > most {
            writeln!(
                io::stdout(),
                "{part} exceeds the limit of {most} instructions; use --profile FILE for a breakdown"
            )?;
            holds = false;
        }
    }
    Ok(holds)
}

async fn count(args: &InstructionsArgs) -> Result<BTreeMap<&'static str, u64>> {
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
    waves(&stage, 1, WARM_UP_WAVES).await?;
    send_monitor_command(pid, "zero")?;
    let messages = waves(&stage, 2, args.waves.get()).await?;
    send_monitor_command(pid, "dump")?;
    let profile = profiles_of_the_workers(dir.path())?;
    if let Some(kept) = &args.profile {
        std::fs::write(kept, &profile).with_context(|| format!("failed to write {}", kept.display()))?;
    }
    Ok(parts(&profile)
        .into_iter()
        .map(|(part, count)| (part, count / messages))
        .collect())
}

/// Sends `waves` rounds of messages, waiting for delivery after each round. In a round, both participants of every
/// conversation send one message. Returns the number of acknowledged messages.
async fn waves(stage: &MessageFixture, run: u64, waves: usize) -> Result<u64> {
    let window = Window {
        from_us: 0,
        until_us: u64::MAX,
    };
    let (started, recorder) = (Instant::now(), Recorder::new(stage.pairs.len(), window));
    stage.board.begin(Current { run, started, recorder });
    for _ in 0..waves {
        for sender in 0..2 * stage.pairs.len() {
            let id = stage
                .board
                .recorder(run, |recorder, now_us| recorder.sent(sender, now_us, now_us));
            say(
                &stage.pairs,
                run,
                id.context("latency recording was not started for this run")?,
                BYTES,
            );
        }
        settle(&stage.board, run).await;
    }
    let outcome = stage
        .board
        .end()
        .context("latency recording was not started for this run")?
        .recorder
        .close();
    let (faults, refused) = (outcome.faults, outcome.refused);
    ensure!(
        faults.count() == 0 && refused.is_empty(),
        "some messages were not delivered correctly: {faults:?}, rejected {refused:?}"
    );
    Ok(outcome.acknowledged)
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

/// Returns the concatenated Callgrind profiles of the thread that applies commands and the thread that serves clients.
fn profiles_of_the_workers(dir: &Path) -> Result<String> {
    let files = std::fs::read_dir(dir)?.flatten();
    let profiles = files.filter(|file| file.file_name().to_string_lossy().starts_with("profile.1-"));
    let texts = profiles.filter_map(|file| std::fs::read_to_string(file.path()).ok());
    let all: String = texts
        .filter(|text| text.contains("ShardStateMachine") || text.contains("ClientEnvelope::parse"))
        .collect();
    ensure!(
        all.contains("ShardStateMachine"),
        "the callgrind profile contains no state machine calls; check that the binary has symbols"
    );
    Ok(all)
}

/// Parses a Callgrind profile and returns the instruction count of each stage in `PARTS`, plus the total under `all`.
///
/// Callgrind records a call in three lines: `cfn=NAME`, `calls=...`, and a source position followed by the inclusive
/// cost.
fn parts(profile: &str) -> BTreeMap<&'static str, u64> {
    let (mut lines, mut parts) = (profile.lines(), BTreeMap::new());
    while let Some(line) = lines.next() {
        let (part, cost) = match PARTS.iter().find(|(_, name)| line.strip_prefix("cfn=") == Some(name)) {
            Some((part, _)) => (*part, lines.nth(1).unwrap_or_default()),
            None if line.starts_with("totals: ") => ("all", line),
            None => continue,
        };
        let cost = cost.split(' ').nth(1).and_then(|cost| cost.parse::<u64>().ok());
        *parts.entry(part).or_default() += cost.unwrap_or_default();
    }
    parts
}
