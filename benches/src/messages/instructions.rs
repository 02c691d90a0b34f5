//! `kaiwa-bench instructions`: what a message costs a node, in instructions as callgrind counts them, from the sender's socket through
//! engine, Raft, `apply` and hub to both readers' sockets. It is a real process, whose timers and batches differ from run to run:
//! by a tenth on a busy machine, where times differ by half.
//!
//! One node: under callgrind it is too slow to stay the leader of others. Messages go in waves that fill its batches. The threads that
//! write log and rows to the disk are left out: how much they do goes by the clock.

use std::ffi::OsString;
use std::io::{self, Write};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use clap::Args;
use client::local::{LocalOptions, Place};

use super::drive::{say, settle};
use super::ledger::{Ledger, Window};
use super::stage::{Crowd, Current, Stage};

/// Of one customer, and of one agent.
const CONVERSATIONS_EACH: usize = 32;
const BYTES: usize = 200;
/// Until both sides have spoken, and callgrind has seen the code.
const WARM_UP_WAVES: usize = 3;

/// What to count.
#[derive(Debug, Args)]
pub(crate) struct InstructionsArgs {
    /// Fails when a message takes more
    #[arg(long, value_name = "INSTRUCTIONS")]
    at_most: Option<u64>,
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

/// Counts and prints. `false`: it is more than allowed.
pub(crate) fn run(args: &InstructionsArgs) -> Result<bool> {
    Command::new("valgrind")
        .arg("--version")
        .output()
        .context("this needs valgrind (Debian's package `valgrind`)")?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let each = runtime.block_on(count(args))?;
    writeln!(io::stdout(), "{each} instructions a message")?;
    let passed = args.at_most.filter(|most| each > *most);
    if let Some(most) = passed {
        writeln!(
            io::stdout(),
            "that is more than {most}: --profile FILE shows where they go"
        )?;
    }
    Ok(passed.is_none())
}

async fn count(args: &InstructionsArgs) -> Result<u64> {
    let dir = tempfile::tempdir()?;
    let out = format!("--callgrind-out-file={}/profile", dir.path().display());
    let place = Place {
        launcher: [
            "valgrind",
            "--tool=callgrind",
            "--instr-atstart=no",
            "--separate-threads=yes",
            &out,
        ]
        .map(OsString::from)
        .into(),
        // Its threads take turns anyway, and the figure should not depend on the number of cores.
        environment: [("TOKIO_WORKER_THREADS".to_owned(), "1".into())].into(),
        ..Place::default()
    };
    let options = LocalOptions {
        places: [(1, place)].into(),
        ..LocalOptions::new(super::binary(args.binary.as_deref())?, dir.path(), 1)
    };
    let crowd = Crowd {
        conversations: args.conversations.get(),
        per_customer: CONVERSATIONS_EACH,
        per_agent: CONVERSATIONS_EACH,
    };
    let stage = Stage::set(options, crowd).await?;
    let pid = stage.cluster.pid(1).context("the node has ended")?;
    tell(pid, "instrumentation on")?;
    waves(&stage, 1, WARM_UP_WAVES).await?;
    tell(pid, "zero")?;
    let messages = waves(&stage, 2, args.waves.get()).await?;
    tell(pid, "dump")?;
    let profile = profile_of_the_worker(dir.path())?;
    if let Some(kept) = &args.profile {
        std::fs::write(kept, &profile).with_context(|| format!("{} was not written", kept.display()))?;
    }
    Ok(total(&profile)? / messages)
}

/// In each wave everybody says one thing in each conversation. Gives the number of messages.
async fn waves(stage: &Stage, run: u64, waves: usize) -> Result<u64> {
    let window = Window {
        from_us: 0,
        until_us: u64::MAX,
    };
    let (started, ledger) = (Instant::now(), Ledger::new(stage.pairs.len(), window));
    stage.board.begin(Current { run, started, ledger });
    for _ in 0..waves {
        for sender in 0..2 * stage.pairs.len() {
            let id = stage
                .board
                .ledger(run, |ledger, now_us| ledger.sent(sender, now_us, now_us));
            say(&stage.pairs, run, id.context("the run has an account")?, BYTES);
        }
        settle(stage, run).await;
    }
    let outcome = stage.board.end().context("the run has an account")?.ledger.close();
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

/// Each thread has one.
fn profile_of_the_worker(dir: &Path) -> Result<String> {
    let files = std::fs::read_dir(dir)?.flatten();
    let profiles = files.filter(|file| file.file_name().to_string_lossy().starts_with("profile.1-"));
    let mut texts = profiles.filter_map(|file| std::fs::read_to_string(file.path()).ok());
    texts
        .find(|text| text.contains("ShardHost"))
        .context("callgrind saw no thread apply anything: has the binary its symbols?")
}

fn total(profile: &str) -> Result<u64> {
    let total = profile
        .lines()
        .find_map(|line| line.strip_prefix("totals: ")?.parse().ok());
    total.context("the profile has no total")
}
