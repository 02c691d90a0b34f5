//! `kaiwa-bench slow-consumers`: checks that the nodes disconnect clients that stop reading, and that other clients are
//! unaffected.
//!
//! The slow clients are supervisors who follow enough conversations to fill all buffers quickly. They read normally in
//! the first phase and stop in the second, so both phases carry the same load.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use clap::Args;
use local_cluster::Scrape;
use local_cluster::ledger::Side;
use protocol::frames::ClientFrame;
use serde_json::json;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::pairs::{self, Clients, Population, Script, Traffic};
use super::raw::{ConnectOptions, Reasons, Socket, greet, idle, next, send};
use super::{CpuMonitor, Failures, Finding, ModeEnvironment, Output, cpu, row};
use crate::machine::{Memory, load_average};
use crate::run::fixture::{RunFixture, client};
use crate::run::record::Summary;
use crate::run::sampler::Sample;
use crate::run::{self, TargetArgs};

/// The socket receive buffer of a slow client, in bytes. It is small so that the node notices the stall quickly. The
/// node's send buffer holds up to 4 MiB by default.
const RECEIVE_BUFFER: u32 = 4 << 10;
/// The target rate of traffic to each slow client, in bytes per second. At this rate, the buffers for a client that
/// stops reading fill within 30 seconds.
const BYTES_PER_S: f64 = 300e3;
/// The maximum number of conversations that one connection may follow.
const FOLLOWED_MAX: usize = 256;
/// The memory growth allowed per slow client, in MiB. It is twice the default limit on a socket's queued output.
const GROWTH_PER_CLIENT_MIB: f64 = 2.0;
/// A fixed allowance for the nodes' memory growth while clients are not reading, in MiB. The total limit also includes
/// the growth seen in the baseline phase and an allowance per slow client.
const GROWS_MIB: f64 = 48.0;
/// How long traffic runs before the baseline measurement starts.
const WARM_UP: Duration = Duration::from_secs(3);
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How long a stalled client waits, after it resumes reading, to find that the node closed its connection. After that,
/// it counts as not disconnected.
const LEFT_WITHIN: Duration = Duration::from_secs(15);
/// An increase in p99 latency of up to this many milliseconds never fails the run, even if it exceeds the `--worse`
/// factor.
const WORSE_MS: f64 = 10.0;

/// The arguments of `kaiwa-bench slow-consumers`.
#[derive(Debug, Args)]
pub(crate) struct SlowConsumersArgs {
    /// Number of connections that stop reading
    #[arg(long, default_value_t = 12, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    slow: u64,
    /// Number of conversations. Each slow client follows some of them
    #[arg(long, default_value_t = 48)]
    conversations: usize,
    /// Messages per second, summed over both directions
    #[arg(long, default_value_t = 200.0)]
    rate: f64,
    /// Length of each message's text, in bytes
    #[arg(long, default_value_t = 4_096)]
    bytes: usize,
    /// Duration of each of the two phases (baseline, then with slow clients)
    #[arg(long = "for", value_name = "TIME", default_value = "30s", value_parser = run::time)]
    length: u64,
    /// Maximum ratio of the healthy clients' p99 latency to the baseline. A higher ratio fails the run, unless the
    /// increase is 10 ms or less
    #[arg(long, value_name = "TIMES", default_value_t = 2.0)]
    worse: f64,
    /// Random seed for the message schedule
    #[arg(long, default_value_t = 1)]
    seed: u64,
    #[command(flatten)]
    place: TargetArgs,
    #[command(flatten)]
    output: Output,
}

impl SlowConsumersArgs {
    /// Returns the number of conversations that each slow client must follow to receive about [`BYTES_PER_S`].
    fn follows(&self, conversations: usize) -> usize {
        let each = self.rate / conversations as f64 * self.bytes as f64;
        ((BYTES_PER_S / each).ceil() as usize).clamp(1, conversations.min(FOLLOWED_MAX))
    }
}

/// Runs the slow consumer test and reports the results.
pub(super) fn run(args: &SlowConsumersArgs) -> Result<ExitCode> {
    ensure!(args.conversations > 0, "--conversations must be at least 1");
    let finding = run::runtime()?.block_on(make(args))?;
    args.output.end(&finding)
}

/// Whether the slow clients are currently reading normally, stalled, or reading their remaining data at the end of the
/// test.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SlowBehavior {
    Reads,
    Sleeps,
    ReadsWhatIsLeft,
}

/// Runs one slow client, which reads or stalls as `mood` directs. Returns the reason its connection ended.
async fn device(mut socket: Socket, mut mood: watch::Receiver<SlowBehavior>) -> String {
    loop {
        let wanted = *mood.borrow_and_update();
        match wanted {
            SlowBehavior::Reads => tokio::select! {
                changed = mood.changed() => if changed.is_err() { return "test ended".to_owned() },
                frame = next(&mut socket) => if let Err(why) = frame { return format!("while reading: {why}") },
            },
            SlowBehavior::Sleeps => {
                if mood.changed().await.is_err() {
                    return "test ended".to_owned();
                }
            }
            SlowBehavior::ReadsWhatIsLeft => {
                let end = tokio::time::timeout(LEFT_WITHIN, idle(socket)).await;
                return end.unwrap_or_else(|_| "not disconnected".to_owned());
            }
        }
    }
}

/// Connects the slow clients. Returns their tasks and the channel that controls their behavior.
async fn devices(
    args: &SlowConsumersArgs,
    stage: &RunFixture,
    tokens: Vec<String>,
    clients: &Clients,
) -> Result<(JoinSet<String>, watch::Sender<SlowBehavior>)> {
    let (mood, moods) = watch::channel(SlowBehavior::Reads);
    let mut devices = JoinSet::new();
    let follows = args.follows(clients.pairs.len());
    for (number, token) in tokens.into_iter().enumerate() {
        let greeting = ConnectOptions {
            url: &stage.urls[number % stage.urls.len()],
            token,
            instance: 1,
            source: None,
            receive_buffer: Some(RECEIVE_BUFFER),
        };
        let failed = |why: String| anyhow!("a slow client could not connect: {why}");
        let mut socket = greet(&greeting).await.map_err(failed)?;
        for pair in clients.pairs.iter().cycle().skip(number * follows).take(follows) {
            let frame = ClientFrame::Follow {
                conversation: pair.conversation,
                cursor: 0,
            };
            send(&mut socket, 0, frame).await.map_err(failed)?;
        }
        devices.spawn(device(socket, moods.clone()));
    }
    Ok((devices, mood))
}

/// Returns the total number of clients that the nodes have disconnected as slow consumers.
async fn cut(stage: &RunFixture) -> Result<f64> {
    let http = client()?;
    let mut sum = 0.0;
    for admin in &stage.admins {
        let text = http.get(format!("{admin}/metrics")).send().await?.text().await?;
        sum += Scrape::parse(&text).sum("kaiwa_slow_consumer_disconnects_total", "");
    }
    Ok(sum)
}

/// The raw measurements of the slow consumer test.
struct SlowConsumersResult {
    before: Summary,
    during: Summary,
    delivered: [Summary; 2],
    cut: f64,
    healthy_lost: u64,
    ends: Reasons,
    /// The nodes' total memory use at the start of the baseline phase, before any client stops reading.
    memory_first: Memory,
    memory_before: Memory,
    memory_most: Memory,
    samples: [Sample; 2],
}

async fn make(args: &SlowConsumersArgs) -> Result<Finding> {
    let script = Script::new(args.rate, args.seed, args.bytes, &[Side::Customer, Side::Agent])?;
    let temporary = tempfile::tempdir()?;
    let place = args.place.place(temporary.path())?;
    let (load_before, nonce) = (load_average(), rand::random());
    // On a target, the number of nodes is that of its URLs.
    let nodes = args.place.node_count();
    let scenario = pairs::scenario(&pairs::Layout {
        name: "slow-consumers",
        about: "Some connections stop reading",
        nodes,
        tenants: 1,
        conversations: args.conversations,
        supervisors: args.slow as usize,
    })?;
    let mut stage = RunFixture::set(&place, &scenario, nonce).await?;
    args.output.introduce(&stage)?;
    let crowd = Population::connect(&stage, &scenario, nonce).await?;
    let clients = Arc::clone(&crowd.clients);
    let tokens = pairs::supervisors(&stage, &scenario)?;
    let (devices, mood) = devices(args, &stage, tokens, &clients).await?;
    let talk = Traffic::begin(crowd, script);
    tokio::time::sleep(WARM_UP).await;
    let (length, pids) = (Duration::from_millis(args.length), stage.pids());
    let memory = || Memory::sum(pids.iter().filter_map(|pid| Memory::of(*pid).ok()));
    args.output.say("baseline: all clients are reading\n")?;
    let memory_first = memory();
    let (from_us, look) = (talk.now_us(), CpuMonitor::begin(&pids, &[std::process::id()])?);
    tokio::time::sleep(length).await;
    let (reading, cut_before, memory_before) = (look.end()?, cut(&stage).await?, memory());
    args.output.say(&format!("{} connections stop reading\n", args.slow))?;
    mood.send_replace(SlowBehavior::Sleeps);
    let (slow_us, look) = (talk.now_us(), CpuMonitor::begin(&pids, &[std::process::id()])?);
    let mut memory_most = memory_before;
    while talk.now_us() < slow_us + length.as_micros() as u64 {
        tokio::time::sleep(LOOK_EVERY).await;
        let now = memory();
        memory_most = if now.rss_kib > memory_most.rss_kib {
            now
        } else {
            memory_most
        };
    }
    let (until_us, sleeping) = (talk.now_us(), look.end()?);
    let cut_off = cut(&stage).await? - cut_before;
    let result = talk.end().await?;
    mood.send_replace(SlowBehavior::ReadsWhatIsLeft);
    let mut ends = Reasons::new();
    for end in devices.join_all().await {
        *ends.entry(end).or_default() += 1;
    }
    let mut against = Failures::default();
    result.weigh(&mut against);
    against.fault(
        "not in the transcript",
        pairs::compare(&stage, &clients, &result.accounts).await?,
    );
    clients.leave();
    let within = |from: u64, until: u64| move |message: &pairs::MessageTiming| (from..until).contains(&message.due_us);
    let slowed = SlowConsumersResult {
        before: result.acknowledged(within(from_us, slow_us)),
        during: result.acknowledged(within(slow_us, until_us)),
        delivered: [
            result.delivered(within(from_us, slow_us)),
            result.delivered(within(slow_us, until_us)),
        ],
        cut: cut_off,
        healthy_lost: result.connections_lost,
        ends,
        memory_first,
        memory_before,
        memory_most,
        samples: [reading, sleeping],
    };
    let finding = build_finding(args, &slowed, against, ModeEnvironment::of(&stage, &place, load_before));
    stage.end().await?;
    Ok(finding)
}

fn build_finding(
    args: &SlowConsumersArgs,
    slowed: &SlowConsumersResult,
    mut against: Failures,
    setting: ModeEnvironment,
) -> Finding {
    against.machine(&[&slowed.samples[0], &slowed.samples[1]]);
    against.fault("slow ones not cut off", (args.slow as f64 - slowed.cut).max(0.0) as u64);
    against.fault("healthy connections lost", slowed.healthy_lost);
    for (what, before, during) in [
        ("acknowledgment", &slowed.before, &slowed.during),
        ("delivery", &slowed.delivered[0], &slowed.delivered[1]),
    ] {
        if during.p99_ms > (args.worse * before.p99_ms).max(before.p99_ms + WORSE_MS) {
            against.fails(format!(
                "the healthy clients' p99 {what} latency rose from {:.1} to {:.1} ms",
                before.p99_ms, during.p99_ms
            ));
        }
    }
    let mib = |from: Memory, to: Memory| (to.rss_kib - from.rss_kib) / 1_024.0;
    let usual_mib = mib(slowed.memory_first, slowed.memory_before).max(0.0);
    let grown_mib = mib(slowed.memory_before, slowed.memory_most);
    let allowed_mib = usual_mib + GROWS_MIB + GROWTH_PER_CLIENT_MIB * args.slow as f64;
    if grown_mib > allowed_mib {
        against.fails(format!(
            "node memory grew by {grown_mib:.0} MiB, compared with {usual_mib:.0} MiB in the baseline phase"
        ));
    }
    let mut out = format!(
        "\nslow-consumers: {} of {} connections stop reading, {} messages/s of {} bytes\n",
        args.slow,
        2 * args.conversations as u64 + args.slow,
        args.rate,
        args.bytes
    );
    row(&mut out, "acknowledged, baseline", &slowed.before);
    row(&mut out, "acknowledged, with slow clients", &slowed.during);
    row(&mut out, "delivered, baseline", &slowed.delivered[0]);
    row(&mut out, "delivered, with slow clients", &slowed.delivered[1]);
    let _ = writeln!(
        out,
        "  disconnected as slow consumers: {:.0}; close reasons seen by the slow clients: {:?}",
        slowed.cut, slowed.ends
    );
    if slowed.memory_first.rss_kib > 0.0 {
        let _ = writeln!(
            out,
            "  total node RSS in MiB: {:.0} at the start, {:.0} when the clients stopped reading, {:.0} at the peak afterward",
            slowed.memory_first.rss_kib / 1_024.0,
            slowed.memory_before.rss_kib / 1_024.0,
            slowed.memory_most.rss_kib / 1_024.0
        );
    }
    let _ = writeln!(out, "  {}", cpu(&slowed.samples[1]));
    let phases = BTreeMap::from([
        ("before", (&slowed.before, &slowed.delivered[0], &slowed.samples[0])),
        ("during", (&slowed.during, &slowed.delivered[1], &slowed.samples[1])),
    ]);
    let phases: BTreeMap<_, _> = phases
        .into_iter()
        .map(|(name, (ack, delivery, cpu))| (name, json!({ "ack": ack, "delivery": delivery, "cpu": cpu })))
        .collect();
    let metrics = json!({
        "slow": args.slow, "conversations": args.conversations, "rate": args.rate, "bytes": args.bytes,
        "phases": phases, "cut": slowed.cut, "ends": slowed.ends,
        "memory_first": slowed.memory_first, "memory_before": slowed.memory_before, "memory_most": slowed.memory_most,
    });
    Finding::new("slow-consumers", setting, against, metrics, out)
}
