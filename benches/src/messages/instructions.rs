//! `kaiwa-bench instructions`: what a message costs a node, in instructions as callgrind counts them, from the sender's socket through
//! engine, Raft, `apply` and hub to both readers' sockets. It is a real process, whose timers and batches differ from run to run:
//! by a tenth on a busy machine, where times differ by half. Its [`PARTS`] hardly depend on those, and the `release` suite checks their bounds.
//!
//! One node: under callgrind it is too slow to stay the leader of others. Messages go in waves that fill its batches. The threads that
//! write log and rows to the disk are left out: how much they do goes by the clock.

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

/// Of one customer, and of one agent.
const CONVERSATIONS_EACH: usize = 32;
const BYTES: usize = 200;
/// Until both sides have spoken, and callgrind has seen the code.
const WARM_UP_WAVES: usize = 3;

/// What is told apart: functions, with all that they call.
const PARTS: [(&str, &str); 7] = [
    ("read", "protocol::frames::from_client::ClientEnvelope::parse"),
    ("engine", "engine::service::commands::execute::{{closure}}"),
    ("apply", "cluster::raft::machine::Machine::apply_entry"),
    ("apply.state", "routing::state::State::apply"),
    ("hub", "engine::actors::supervisor::shard_actors::ShardActors::push"),
    (
        "hub",
        "<engine::actors::fan_out::PushBatch as core::ops::drop::Drop>::drop",
    ),
    ("write", "protocol::frames::from_server::ServerFrame::to_text"),
];

/// What to count.
#[derive(Debug, Args)]
pub(crate) struct InstructionsArgs {
    /// Fails when a part takes more, or is not found: `apply=15000,all=50000`
    #[arg(long, value_name = "PART=INSTRUCTIONS", value_delimiter = ',', value_parser = bound)]
    at_most: Vec<(String, u64)>,
    /// Each has two messages in a wave. A wave that takes seconds, as in a build for tests, is proposed again and counts twice
    #[arg(long, default_value = "96")]
    conversations: NonZeroUsize,
    /// Waves that are counted
    #[arg(long, default_value = "30")]
    waves: NonZeroUsize,
    /// The `kaiwa` binary; the one beside this program if not given
    #[arg(long)]
    binary: Option<PathBuf>,
    /// Keeps the profile here, for `callgrind_annotate`
    #[arg(long, value_name = "FILE")]
    profile: Option<PathBuf>,
}

fn bound(text: &str) -> Result<(String, u64), &'static str> {
    let read = text
        .split_once('=')
        .and_then(|(part, most)| Some((part.to_owned(), most.parse().ok()?)));
    read.ok_or("it is written like apply=15000")
}

/// Counts and prints. `false`: it is more than allowed.
pub(crate) fn run(args: &InstructionsArgs) -> Result<bool> {
    Command::new("valgrind")
        .arg("--version")
        .output()
        .context("this needs valgrind (Debian's package `valgrind`)")?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let each = runtime.block_on(count(args))?;
    let told: Vec<_> = each.iter().map(|(part, count)| format!("{part} {count}")).collect();
    writeln!(io::stdout(), "instructions a message: {}", told.join(", "))?;
    let mut holds = true;
    for (part, most) in &args.at_most {
        let count = each
            .get(part.as_str())
            .with_context(|| format!("no part `{part}` was seen"))?;
        if count > most {
            writeln!(
                io::stdout(),
                "{part} takes more than {most}: --profile FILE shows where they go"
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
            // It runs one thread at a time. Without turns, one that spins can keep the others waiting.
            "--fair-sched=yes",
            "--separate-threads=yes",
            "--compress-strings=no",
            &out,
        ]
        .map(OsString::from)
        .into(),
        // Its threads take turns anyway, and the figure should not depend on the number of cores.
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
    let pid = stage.cluster.pid(1).context("the node has ended")?;
    tell(pid, "instrumentation on")?;
    waves(&stage, 1, WARM_UP_WAVES).await?;
    tell(pid, "zero")?;
    let messages = waves(&stage, 2, args.waves.get()).await?;
    tell(pid, "dump")?;
    let profile = profiles_of_the_workers(dir.path())?;
    if let Some(kept) = &args.profile {
        std::fs::write(kept, &profile).with_context(|| format!("{} was not written", kept.display()))?;
    }
    Ok(parts(&profile)
        .into_iter()
        .map(|(part, count)| (part, count / messages))
        .collect())
}

/// In each wave everybody says one thing in each conversation. Gives the number of messages.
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
            say(&stage.pairs, run, id.context("the run has an account")?, BYTES);
        }
        settle(stage, run).await;
    }
    let outcome = stage.board.end().context("the run has an account")?.recorder.close();
    let (faults, refused) = (outcome.faults, outcome.refused);
    ensure!(
        faults.count() == 0 && refused.is_empty(),
        "not every message arrived: {faults:?}, refused {refused:?}"
    );
    Ok(outcome.acknowledged)
}

/// Gives callgrind a command, and waits until it is done.
fn tell(pid: u32, command: &str) -> Result<()> {
    let told = Command::new("vgdb")
        .arg(format!("--pid={pid}"))
        .args(["--max-invoke-ms=0", command])
        .output()?;
    ensure!(
        told.status.success(),
        "callgrind did not take `{command}`: {}",
        String::from_utf8_lossy(&told.stderr)
    );
    Ok(())
}

/// Each thread has one: those of the thread that applies and of the one for clients, one after the other.
fn profiles_of_the_workers(dir: &Path) -> Result<String> {
    let files = std::fs::read_dir(dir)?.flatten();
    let profiles = files.filter(|file| file.file_name().to_string_lossy().starts_with("profile.1-"));
    let texts = profiles.filter_map(|file| std::fs::read_to_string(file.path()).ok());
    let all: String = texts
        .filter(|text| text.contains("ShardStateMachine") || text.contains("ClientEnvelope::parse"))
        .collect();
    ensure!(
        all.contains("ShardStateMachine"),
        "callgrind saw no thread apply anything: has the binary its symbols?"
    );
    Ok(all)
}

/// In callgrind's format a call is three lines: `cfn=NAME`, `calls=…`, and a position with all that the calls cost.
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
