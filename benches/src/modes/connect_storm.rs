//! `kaiwa-bench connect-storm`: opens many connections, all at once or at a fixed rate, and leaves them idle. Measures
//! the handshake latency, the failures and the memory per idle connection.

pub(super) mod share;

use std::fmt::Write;
use std::path::Path;
use std::process::{ExitCode, Stdio};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail, ensure};
use clap::{Args, ValueEnum};
use cluster::descriptors::Descriptors;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use super::raw::Reasons;
use super::{CpuMonitor, Failures, Finding, ModeEnvironment, Output, cores, cpu, histogram, row};
use crate::machine::{KernelMemory, Memory, load_average};
use crate::run::fixture::RunFixture;
use crate::run::record::Summary;
use crate::run::sampler::Sample;
use crate::run::{self, TargetArgs, verdict};
use crate::scenario::Scenario;
use share::{ConnectResult, HoldResult, Share};

/// The number of file descriptors reserved in each generator process for uses other than connections.
const OTHER_FILES: u64 = 500;
/// The time allowed for the nodes to settle before their memory is sampled.
const REST: Duration = Duration::from_secs(3);
/// The delay before the load generators start connecting, once all are ready. It gives each one time to receive the
/// common start time.
const TOGETHER_AFTER: Duration = Duration::from_millis(300);

/// The role with which the clients authenticate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum ClientRole {
    /// Connect each client as a different customer, without starting a conversation
    Customer,
    /// Connect each client as a different agent, without signing in to receive conversations
    Agent,
}

/// The arguments of `kaiwa-bench connect-storm`.
#[derive(Debug, Args)]
pub(crate) struct ConnectStormArgs {
    /// Total number of connections, spread over all nodes
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    connections: u64,
    /// Connections per second, evenly spaced. By default, all connections are opened at once
    #[arg(long)]
    rate: Option<f64>,
    /// How long to keep the connections open
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = run::time)]
    hold: u64,
    /// Role with which the clients authenticate
    #[arg(long, value_enum, default_value_t = ClientRole::Customer)]
    role: ClientRole,
    /// Number of source IP addresses to use, starting at 127.0.0.2 (0 uses the default address). Each address provides
    /// about 28,000 ports per node
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u64).range(0..=60_000))]
    source_addresses: u64,
    /// Number of generator processes. Use more to stay within the per-process limit on open files
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=256))]
    processes: u64,
    /// Time limit for a connection to complete its handshake
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = run::time)]
    deadline: u64,
    #[command(flatten)]
    place: TargetArgs,
    #[command(flatten)]
    output: Output,
}

/// A sample of the nodes' and the kernel's memory use.
#[derive(Clone, Debug, Serialize)]
struct MemorySample {
    nodes: Vec<Memory>,
    kernel: KernelMemory,
}

impl MemorySample {
    fn now(pids: &[u32]) -> Result<Self> {
        Ok(Self {
            nodes: pids.iter().map(|pid| Memory::of(*pid)).collect::<Result<_>>()?,
            kernel: KernelMemory::now()?,
        })
    }
}

/// A generator child process, controlled through JSON lines on its standard input and output.
struct Generator {
    child: Child,
    to: ChildStdin,
    from: Lines<BufReader<ChildStdout>>,
}

impl Generator {
    async fn start(share: &Share) -> Result<Self> {
        let mut child = Command::new(std::env::current_exe()?)
            .arg(share::COMMAND)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .context("failed to start a load generator process")?;
        let to = child
            .stdin
            .take()
            .context("the load generator process has no stdin pipe")?;
        let from = child
            .stdout
            .take()
            .context("the load generator process has no stdout pipe")?;
        let mut generator = Self {
            child,
            to,
            from: BufReader::new(from).lines(),
        };
        generator.send_line(share).await?;
        Ok(generator)
    }

    async fn send_line(&mut self, what: &impl Serialize) -> Result<()> {
        let line = serde_json::to_string(what)? + "\n";
        self.to
            .write_all(line.as_bytes())
            .await
            .context("failed to write to a load generator process")
    }

    async fn hear<T: DeserializeOwned>(&mut self) -> Result<T> {
        let line = self
            .from
            .next_line()
            .await?
            .context("a load generator process exited unexpectedly")?;
        serde_json::from_str(&line).context("failed to parse a load generator process's response")
    }
}

/// Raises the soft limit on open files to the hard limit and returns the limit in effect. Child processes inherit it.
pub(crate) fn files_max() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    let most = limit.maximum.unwrap_or(u64::MAX);
    let raised = Rlimit {
        current: limit.maximum,
        maximum: limit.maximum,
    };
    match setrlimit(Resource::Nofile, raised) {
        Ok(()) => most,
        Err(_) => limit.current.unwrap_or(most),
    }
}

/// Runs the connection storm and reports the results.
pub(super) fn run(args: &ConnectStormArgs) -> Result<ExitCode> {
    ensure!(
        args.rate.is_none_or(|rate| rate > 0.0 && rate.is_finite()),
        "--rate must be greater than 0"
    );
    let (most, own) = (files_max(), args.place.is_own());
    let by_node = Descriptors { limit: most }.for_clients();
    let each = |parts: u64| args.connections.div_ceil(parts) + OTHER_FILES;
    ensure!(
        each(args.processes) <= most,
        "the limit on open files is {most} per process; use --processes {} or more",
        args.connections.div_ceil(most - OTHER_FILES.min(most - 1))
    );
    ensure!(
        !own || args.connections.div_ceil(args.place.own.nodes) <= by_node,
        "each local node accepts at most {by_node} connections; use --nodes {} or more",
        args.connections.div_ceil(by_node)
    );
    let finding = run::runtime()?.block_on(make(args))?;
    args.output.end(&finding)
}

fn scenario(args: &ConnectStormArgs) -> Result<Scenario> {
    let agents = if args.role == ClientRole::Agent {
        args.connections
    } else {
        1
    };
    let text = format!(
        "[scenario]\nname = \"connect-storm\"\n\n[[queue]]\nname = \"general\"\n\n\
         [[agents]]\nname = \"agents\"\nqueues = [\"general\"]\ncount = {agents}\nhandle = \"1h\"\n\n\
         [[customers]]\nname = \"customers\"\nqueue = \"general\"\nstanding = 1\n"
    );
    Scenario::parse("connect-storm", &text, Path::new("."))
}

async fn make(args: &ConnectStormArgs) -> Result<Finding> {
    let temporary = tempfile::tempdir()?;
    let place = args.place.place(temporary.path())?;
    let (load_before, nonce) = (load_average(), rand::random());
    let mut stage = RunFixture::set(&place, &scenario(args)?, nonce).await?;
    args.output.introduce(&stage)?;
    let storm = storm(args, &stage, nonce).await?;
    let finding = build_finding(args, &storm, ModeEnvironment::of(&stage, &place, load_before));
    stage.end().await?;
    Ok(finding)
}

/// The raw measurements of a `connect-storm` run, which opens many connections and leaves them idle.
struct Storm {
    reached: ConnectResult,
    held: HoldResult,
    before: MemorySample,
    during: MemorySample,
    after: MemorySample,
    took_s: f64,
    sample: Sample,
    generators: usize,
}

async fn storm(args: &ConnectStormArgs, stage: &RunFixture, nonce: u32) -> Result<Storm> {
    let tenant = stage.tenants.first().context("the scenario has no tenant")?;
    let mut generators = Vec::new();
    for first in 0..args.processes {
        let share = Share {
            tenant: tenant.clone(),
            role: args.role,
            nonce,
            urls: stage.urls.clone(),
            first,
            step: args.processes,
            until: args.connections,
            rate: args.rate,
            source_addresses: args.source_addresses,
            deadline_ms: args.deadline,
        };
        generators.push(Generator::start(&share).await?);
    }
    for generator in &mut generators {
        generator.hear::<share::Ready>().await?;
    }
    tokio::time::sleep(REST).await;
    let pids = stage.pids();
    let before = MemorySample::now(&pids)?;
    let own: Vec<u32> = generators.iter().filter_map(|generator| generator.child.id()).collect();
    let (watch, since) = (CpuMonitor::begin(&pids, &own)?, Instant::now());
    let at = SystemTime::now() + TOGETHER_AFTER;
    let at_us = at.duration_since(UNIX_EPOCH)?.as_micros() as u64;
    for generator in &mut generators {
        generator.send_line(&at_us).await?;
    }
    let mut reached = ConnectResult::default();
    for generator in &mut generators {
        reached.add(generator.hear().await?);
    }
    let (took_s, sample) = (since.elapsed().as_secs_f64(), watch.end()?);
    args.output.say(&format!(
        "{} of {} connected after {:.1} s; holding for {:.0} s\n",
        reached.connected,
        args.connections,
        took_s - TOGETHER_AFTER.as_secs_f64(),
        args.hold as f64 / 1e3
    ))?;
    tokio::time::sleep(Duration::from_millis(args.hold)).await;
    let during = MemorySample::now(&pids)?;
    let mut held = HoldResult::default();
    let count = generators.len();
    for mut generator in generators {
        generator.send_line(&"end").await?;
        held.add(generator.hear().await?);
        let status = generator.child.wait().await?;
        if !status.success() {
            bail!("a load generator process failed with {status}");
        }
    }
    tokio::time::sleep(REST).await;
    Ok(Storm {
        reached,
        held,
        before,
        during,
        after: MemorySample::now(&pids)?,
        took_s: took_s - TOGETHER_AFTER.as_secs_f64(),
        sample,
        generators: count,
    })
}

/// The memory growth per established connection, in KiB.
#[derive(Debug, Default, Serialize)]
struct MemoryPerConnection {
    nodes: Memory,
    generators: Memory,
    /// Unreclaimable kernel memory. It includes both ends of a connection if the generator runs on the nodes' machine.
    kernel_unreclaimable_kib: f64,
    kernel_tcp_buffers_kib: f64,
}

fn each(storm: &Storm) -> MemoryPerConnection {
    let connections = (storm.reached.connected as f64).max(1.0);
    let by = |after: f64, before: f64| (after - before) / connections;
    let memory = |after: Memory, before: Memory| Memory {
        rss_kib: by(after.rss_kib, before.rss_kib),
        pss_kib: by(after.pss_kib, before.pss_kib),
        anonymous_kib: by(after.anonymous_kib, before.anonymous_kib),
    };
    let sum = |look: &MemorySample| Memory::sum(look.nodes.iter().copied());
    let (before, during) = (&storm.before, &storm.during);
    MemoryPerConnection {
        nodes: memory(sum(during), sum(before)),
        generators: memory(storm.held.memory, storm.reached.memory_before),
        kernel_unreclaimable_kib: by(during.kernel.unreclaimable_kib, before.kernel.unreclaimable_kib),
        kernel_tcp_buffers_kib: by(during.kernel.tcp_buffers_kib, before.kernel.tcp_buffers_kib),
    }
}

fn summary(counted: &[(u64, u64)]) -> Summary {
    let mut all = histogram();
    for (us, count) in counted {
        all.record_n(*us, *count).expect("the histogram resizes automatically");
    }
    (&all).into()
}

fn build_finding(args: &ConnectStormArgs, storm: &Storm, setting: ModeEnvironment) -> Finding {
    let each = each(storm);
    let (reached, held) = (&storm.reached, &storm.held);
    let (greeted, lag) = (summary(&reached.greeted_us), summary(&reached.lag_us));
    let mut against = Failures::default();
    let count = |reasons: &Reasons| reasons.values().sum::<u64>();
    against.fault("failed to connect", count(&reached.failed));
    against.fault("ended while held", count(&held.lost));
    // Without --rate, every connection is due at once, so schedule lag is expected.
    let late = args.rate.map_or_else(Summary::default, |_| lag);
    against.invalid(verdict::limits(
        late,
        Summary::default(),
        greeted,
        0,
        &[&storm.sample],
        cores(),
    ));
    let how = args
        .rate
        .map_or_else(|| "all at once".to_owned(), |rate| format!("{rate} per second"));
    let mut out = format!(
        "\nconnect-storm: {} connections, {how}, from {} processes to {} nodes; all attempts finished after {:.1} s\n",
        args.connections,
        storm.generators,
        setting.environment.nodes.len(),
        storm.took_s
    );
    row(&mut out, "connect: intended → welcome", &greeted);
    row(&mut out, "generator schedule lag", &lag);
    let _ = writeln!(out, "  failed {:?}; ended while held {:?}", reached.failed, held.lost);
    let mib = |kib: f64| kib / 1_024.0;
    let nodes =
        |look: &MemorySample| -> Vec<String> { look.nodes.iter().map(|m| format!("{:.0}", mib(m.rss_kib))).collect() };
    if !storm.before.nodes.is_empty() {
        let _ = writeln!(
            out,
            "  node RSS in MiB: before {}, while connected {}, after disconnecting {}",
            nodes(&storm.before).join(" + "),
            nodes(&storm.during).join(" + "),
            nodes(&storm.after).join(" + ")
        );
        let _ = writeln!(
            out,
            "  memory per connection: nodes {:.1} KiB RSS ({:.1} PSS, {:.1} anonymous); kernel (both ends) {:.1} KiB of objects and {:.1} KiB of buffers",
            each.nodes.rss_kib,
            each.nodes.pss_kib,
            each.nodes.anonymous_kib,
            each.kernel_unreclaimable_kib,
            each.kernel_tcp_buffers_kib,
        );
    }
    let _ = writeln!(
        out,
        "  generator memory per connection: {:.1} KiB ({:.0} MiB in total); sockets in use {:.0} → {:.0}",
        each.generators.pss_kib,
        mib(held.memory.rss_kib),
        storm.before.kernel.tcp_sockets,
        storm.during.kernel.tcp_sockets
    );
    let refused = storm.during.kernel.listen_overflows - storm.before.kernel.listen_overflows;
    let _ = writeln!(
        out,
        "  accept queue overflows on this machine (each delays a connection by 1 s or more): {refused:.0}"
    );
    let _ = writeln!(out, "  while connecting: {}", cpu(&storm.sample));
    let metrics = json!({
        "connections": args.connections, "connected": reached.connected, "rate": args.rate, "role": args.role,
        "processes": args.processes, "source_addresses": args.source_addresses, "took_s": storm.took_s,
        "greeted": greeted, "schedule_lag": lag, "failed": reached.failed, "lost": held.lost,
        "each": each, "before": storm.before, "during": storm.during, "after": storm.after,
        "generators": held.memory, "connecting": storm.sample,
    });
    Finding::new("connect-storm", setting, against, metrics, out)
}
