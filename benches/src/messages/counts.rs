//! `kaiwa-bench counts`: counts the task polls, allocations, thread sleeps and peer frames of a lone message.
//!
//! The counts are sums over three running nodes, less what those do in the same time when idle. The customer and the
//! agent are on the two followers, which is the longest path. Each count is the median of several rounds, so that
//! occasional background work, such as the first write to the search index, does not change it.

mod uprobes;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use cluster::limits::ROWS_BATCH_DELAY;
use local_cluster::{LocalOptions, NodeSetup};
use reqwest::Method;
use serde_json::json;

use super::fixture::{MessageFixture, NODES, Population};
use super::{limits, waves};
use crate::machine::{self, ThreadUsage};
use crate::modes::series::median;
use uprobes::CallCounters;

/// The functions whose calls are counted, as `(count, function)`. An optimized build inlines some of them.
const FUNCTIONS: [(&str, &str); 5] = [
    ("polls", "tokio::runtime::task::state::State::transition_to_running"),
    ("allocations", "__rustc::__rust_alloc"),
    ("allocations", "__rustc::__rust_alloc_zeroed"),
    ("allocations", "__rustc::__rust_realloc"),
    ("frames", "cluster::transport::outbox::Outbox::push"),
];
/// The number of rounds with messages, and of idle rounds.
const ROUNDS: u64 = 7;
const MESSAGES_PER_ROUND: usize = 100;
/// About as long as a round with messages, so that periodic work affects both medians alike.
const IDLE_ROUND: Duration = Duration::from_secs(2);
/// With these election timeouts, a stall of the machine does not replace the leader. The heartbeat keeps its default.
const ELECTION_TIMEOUTS: [(&str, &str); 2] = [
    ("KAIWA_CLUSTER__ELECTION_MIN_MS", "3000"),
    ("KAIWA_CLUSTER__ELECTION_MAX_MS", "6000"),
];

/// The arguments of `kaiwa-bench counts`.
#[derive(Debug, Args)]
pub(crate) struct CountsArgs {
    /// Maximum counts per message, such as `polls=55,allocations=300,sleeps=20,frames=10`. The command fails if a
    /// count, rounded to a whole number, exceeds its limit
    #[arg(long, value_name = "NAME=COUNT", value_delimiter = ',', value_parser = limits::parse)]
    at_most: Vec<(String, u64)>,
    /// Path of a debug build of `kaiwa`. Defaults to the one in this program's directory
    #[arg(long)]
    binary: Option<PathBuf>,
}

/// What the nodes did in a period.
struct Round {
    seconds: f64,
    counts: BTreeMap<&'static str, u64>,
}

/// Prints the counts per message and the idle rates. Returns `false` if a count exceeds its `--at-most` limit.
///
/// # Errors
///
/// Fails if calls cannot be counted, a message is not delivered, or the leader changes.
pub(crate) fn run(args: &CountsArgs) -> Result<bool> {
    let dir = tempfile::tempdir()?;
    // A uprobe fires in every process that runs the file, so the nodes get their own copy.
    let binary = dir.path().join("kaiwa");
    fs::copy(super::binary(args.binary.as_deref())?, &binary).context("failed to copy the binary")?;
    // Otherwise the kernel would write the copy while the nodes flush their logs.
    File::open(&binary)?.sync_all()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let (busy, idle) = runtime.block_on(measure(&binary, dir.path()))?;

    let mut out = io::stdout();
    let rate = median_of(&busy, |round| MESSAGES_PER_ROUND as f64 / round.seconds);
    writeln!(
        out,
        "{ROUNDS} rounds of {MESSAGES_PER_ROUND} lone messages at {rate:.0}/s on {NODES} nodes; data on {}",
        machine::file_system(dir.path())
    )?;
    let mut counts = BTreeMap::new();
    for &name in busy[0].counts.keys() {
        let idle_rate = median_of(&idle, |round| round.counts[name] as f64 / round.seconds);
        let per_round = median_of(&busy, |round| round.counts[name] as f64 - idle_rate * round.seconds);
        let each = per_round / MESSAGES_PER_ROUND as f64;
        writeln!(out, "{name:<12}{each:>7.1} per message{idle_rate:>9.0}/s when idle")?;
        ensure!(each >= 1.0, "the counter of {name} does not see the messages");
        counts.insert(name, each.round() as u64);
    }
    limits::check(&counts, &args.at_most)
}

fn median_of(rounds: &[Round], value: impl Fn(&Round) -> f64) -> f64 {
    median(&Vec::from_iter(rounds.iter().map(value))).expect("there is at least one round")
}

/// Returns the rounds with messages and the idle rounds.
async fn measure(binary: &Path, dir: &Path) -> Result<(Vec<Round>, Vec<Round>)> {
    let mut fixture = start(binary, dir).await?;
    let counters = CallCounters::attach(binary, &FUNCTIONS)?;
    let (leader, term) = leadership(&fixture).await?;
    let followers = fixture.cluster.ids().into_iter().filter(|&node| node != leader);
    let urls = followers.map(|node| fixture.cluster.api_url(node));
    let urls = urls.collect::<Result<Vec<_>>>()?;
    fixture.connect_to(&urls, Population::ONE_CHAT).await?;

    let pids = fixture.pids();
    let (mut busy, mut idle) = (Vec::new(), Vec::new());
    // The first messages fill caches, and do not take the fast path.
    waves::send(&fixture, 1, MESSAGES_PER_ROUND, Duration::ZERO).await?;
    for round in 0..ROUNDS {
        let messages = waves::send(&fixture, round + 2, MESSAGES_PER_ROUND, Duration::ZERO);
        busy.push(count(&counters, &pids, async { messages.await.map(drop) }).await?);
    }
    // The last messages' rows are still to be written.
    tokio::time::sleep(2 * ROWS_BATCH_DELAY).await;
    for _ in 0..ROUNDS {
        let wait = async {
            tokio::time::sleep(IDLE_ROUND).await;
            anyhow::Ok(())
        };
        idle.push(count(&counters, &pids, wait).await?);
    }
    ensure!(
        leadership(&fixture).await? == (leader, term),
        "the tenant's shard had an election during the measurement"
    );
    Ok((busy, idle))
}

/// Starts a cluster with one tenant shard, whose leader stays where it is.
async fn start(binary: &Path, dir: &Path) -> Result<MessageFixture> {
    let environment = ELECTION_TIMEOUTS.map(|(name, value)| (name.to_owned(), OsString::from(value)));
    let setup = NodeSetup {
        environment: environment.into(),
        ..NodeSetup::default()
    };
    let options = LocalOptions {
        places: (1..=NODES as u64).map(|node| (node, setup.clone())).collect(),
        ..LocalOptions::new(binary, dir, NODES as u64)
    };
    let fixture = MessageFixture::without_clients(options, Population::ONE_CHAT, "").await?;
    let (path, off) = ("/v1/admin/cluster/balance", json!({ "enabled": false }));
    fixture.cluster.admin(1, Method::PATCH, path, Some(&off)).await?;
    Ok(fixture)
}

/// Returns the leader and the term of the tenant's shard.
async fn leadership(fixture: &MessageFixture) -> Result<(u64, u64)> {
    let status = fixture.cluster.status(1).await?;
    let replica = status.replica(1).context("node 1 has no replica of shard 1")?;
    Ok((replica.leader.context("shard 1 has no leader")?, replica.term))
}

/// Counts what the processes `pids` do while `work` runs.
async fn count(counters: &CallCounters, pids: &[u32], work: impl Future<Output = Result<()>>) -> Result<Round> {
    let (threads, calls, started) = (ThreadUsage::now(pids)?, counters.read()?, Instant::now());
    work.await?;
    let sleeps = ThreadUsage::now(pids)?.since(&threads).sleeps;
    let (mut counts, seconds) = (counters.read()?, started.elapsed().as_secs_f64());
    for (name, total) in &mut counts {
        *total -= calls[name];
    }
    counts.insert("sleeps", sleeps);
    Ok(Round { seconds, counts })
}
