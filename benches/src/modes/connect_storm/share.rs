//! The load generator subprocess of `kaiwa-bench connect-storm`. Each subprocess opens a subset of the connections.
//!
//! It reads instructions from standard input and responds on standard output, one JSON value per line. It exits when
//! its input is closed.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use hdrhistogram::Histogram;
use protocol::token::Role;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, BufReader, Lines, Stdin};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::ClientRole;
use crate::machine::Memory;
use crate::modes::raw::{ConnectOptions, Reasons, greet, idle, source};
use crate::modes::{histogram, took};
use crate::run::events::customer_name;
use crate::run::fixture::Tenant;
use crate::run::{runtime, say};

/// The name of the hidden subcommand that starts a generator subprocess.
pub(crate) const COMMAND: &str = "connect-storm-share";

/// The work assigned to one generator: the connections numbered `first`, `first + step` and so on, up to but excluding
/// `until`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Share {
    pub tenant: Tenant,
    pub role: ClientRole,
    pub nonce: u32,
    pub urls: Vec<String>,
    pub first: u64,
    pub step: u64,
    pub until: u64,
    /// Connections per second across all generators, or `None` to connect all at once.
    pub rate: Option<f64>,
    pub source_addresses: u64,
    pub deadline_ms: u64,
}

/// A generator's signal that it is ready. The parent replies with the start time, in microseconds since the Unix epoch.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Ready {
    pub connections: usize,
}

/// A generator's results after all its connection attempts have finished. Histograms are lists of `(value, count)`
/// pairs.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct ConnectResult {
    pub connected: u64,
    pub failed: Reasons,
    /// The latency from the intended connect time to the `welcome` frame, in microseconds.
    pub greeted_us: Vec<(u64, u64)>,
    /// The generator's delay from the intended connect time to the start of the attempt, in microseconds.
    pub lag_us: Vec<(u64, u64)>,
    /// The generator's memory use before it opened any connection.
    pub memory_before: Memory,
}

impl ConnectResult {
    /// Merges another generator's results into these.
    pub(crate) fn add(&mut self, other: Self) {
        self.connected += other.connected;
        add(&mut self.failed, other.failed);
        self.greeted_us.extend(other.greeted_us);
        self.lag_us.extend(other.lag_us);
        self.memory_before = Memory::sum([self.memory_before, other.memory_before]);
    }
}

/// A load generator's results from the idle phase, after it has opened its connections and kept them open for `--hold`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct HoldResult {
    /// The number of connections that closed prematurely, by reason.
    pub lost: Reasons,
    pub memory: Memory,
}

impl HoldResult {
    /// Merges another generator's results into these.
    pub(crate) fn add(&mut self, other: Self) {
        add(&mut self.lost, other.lost);
        self.memory = Memory::sum([self.memory, other.memory]);
    }
}

fn add(all: &mut Reasons, more: Reasons) {
    for (reason, count) in more {
        *all.entry(reason).or_default() += count;
    }
}

fn counted(histogram: &Histogram<u64>) -> Vec<(u64, u64)> {
    let recorded = histogram.iter_recorded();
    recorded
        .map(|value| (value.value_iterated_to(), value.count_at_value()))
        .collect()
}

/// Runs this process as a load generator for `connect-storm`, opening the connections that the parent requests on
/// standard input.
///
/// # Errors
///
/// Fails if standard input closes early or contains an invalid instruction.
pub(crate) fn run() -> Result<ExitCode> {
    let _ = super::files_max();
    runtime()?.block_on(play())?;
    Ok(ExitCode::SUCCESS)
}

fn answer(what: &impl Serialize) -> Result<()> {
    Ok(say(&format!("{}\n", serde_json::to_string(what)?))?)
}

async fn line(input: &mut Lines<BufReader<Stdin>>) -> Result<String> {
    input
        .next_line()
        .await?
        .context("the parent process closed the load generator's stdin")
}

/// The number and access token of a connection to open.
struct PlannedConnection {
    number: u64,
    token: String,
}

async fn play() -> Result<()> {
    let mut input = BufReader::new(tokio::io::stdin()).lines();
    let share: Share = serde_json::from_str(&line(&mut input).await?)?;
    let mut planned = Vec::new();
    for number in (share.first..share.until).step_by(share.step as usize) {
        let token = match share.role {
            ClientRole::Customer => share
                .tenant
                .token(Role::Customer, &customer_name(share.nonce, number as u32))?,
            ClientRole::Agent => share.tenant.token(Role::Agent, &format!("agents-{number:05}"))?,
        };
        planned.push(PlannedConnection { number, token });
    }
    answer(&Ready {
        connections: planned.len(),
    })?;
    let at_us: u64 = serde_json::from_str(&line(&mut input).await?)?;
    let now_us = SystemTime::now().duration_since(UNIX_EPOCH)?.as_micros() as u64;
    let at = Instant::now() + Duration::from_micros(at_us.saturating_sub(now_us));
    let memory_before = Memory::of(std::process::id())?;
    let (mut reached, mut ends) = storm(share, planned, at).await;
    reached.memory_before = memory_before;
    answer(&reached)?;
    line(&mut input).await?;
    let mut held = HoldResult {
        memory: Memory::of(std::process::id())?,
        ..HoldResult::default()
    };
    while let Ok(reason) = ends.try_recv() {
        add(&mut held.lost, Reasons::from([(reason, 1)]));
    }
    answer(&held)
}

/// Opens all connections on schedule. Returns the results, and a channel that receives the reason whenever an
/// established connection closes.
async fn storm(
    share: Share,
    planned: Vec<PlannedConnection>,
    at: Instant,
) -> (ConnectResult, mpsc::UnboundedReceiver<String>) {
    let (ended, ends) = mpsc::unbounded_channel();
    let share = Arc::new(share);
    let (mut reached, mut greeted_us, mut lag_us) = (ConnectResult::default(), histogram(), histogram());
    let mut trying = JoinSet::new();
    for planned in planned {
        let after_s = share.rate.map_or(0.0, |rate| planned.number as f64 / rate);
        let intended = at + Duration::from_secs_f64(after_s);
        tokio::time::sleep_until(intended.into()).await;
        let (share, ended) = (Arc::clone(&share), ended.clone());
        trying.spawn(async move { connect(&share, planned, intended, ended).await });
    }
    while let Some(tried) = trying.join_next().await {
        let (lag, result) = tried.unwrap_or_else(|error| (Duration::ZERO, Err(error.to_string())));
        took(&mut lag_us, lag.as_micros() as u64);
        match result {
            Ok(after) => {
                reached.connected += 1;
                took(&mut greeted_us, after.as_micros() as u64);
            }
            Err(reason) => *reached.failed.entry(reason).or_default() += 1,
        }
    }
    (reached.greeted_us, reached.lag_us) = (counted(&greeted_us), counted(&lag_us));
    (reached, ends)
}

async fn connect(
    share: &Share,
    planned: PlannedConnection,
    intended: Instant,
    ended: mpsc::UnboundedSender<String>,
) -> (Duration, Result<Duration, String>) {
    let lag = intended.elapsed();
    let nodes = share.urls.len() as u64;
    let greeting = ConnectOptions {
        url: &share.urls[(planned.number % nodes) as usize],
        token: planned.token,
        instance: 1 + planned.number,
        source: (share.source_addresses > 0)
            .then(|| source((planned.number / nodes % share.source_addresses) as usize)),
        receive_buffer: None,
    };
    let until = intended + Duration::from_millis(share.deadline_ms);
    match tokio::time::timeout_at(until.into(), greet(&greeting)).await {
        Ok(Ok(socket)) => {
            let after = intended.elapsed();
            tokio::spawn(async move {
                let _ = ended.send(idle(socket).await);
            });
            (lag, Ok(after))
        }
        Ok(Err(reason)) => (lag, Err(reason)),
        Err(_) => (lag, Err("handshake timed out".to_owned())),
    }
}
