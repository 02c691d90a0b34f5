//! `kaiwa-bench abuse`: measures how a flood of anonymous visitors affects the messages of a tenant's other customers.
//!
//! The nodes run with their default limits and budgets, and no address is exempt. Quiet periods and floods alternate,
//! so that a drift in the machine's speed affects both alike.

mod flood;

use std::fmt::Write;
use std::ops::Range;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::Args;
use local_cluster::ledger::Side;
use serde_json::{Value, json};
use tokio::runtime::Handle;

use self::flood::{Flood, FloodPeriod, WIDGET};
use super::connect_storm::files_max;
use super::pairs::{self, Population, Script, Traffic, TrafficResult};
use super::{CpuMonitor, Failures, Finding, ModeEnvironment, Output, cpu, row};
use crate::machine::load_average;
use crate::run::fixture::RunFixture;
use crate::run::record::Summary;
use crate::run::sampler::Sample;
use crate::run::{self, LocalClusterArgs};

/// The node configuration. It replaces the raised limits and the exemption of loopback that other tests use.
const CONFIG: &str = "[abuse]\nexempt = []\n";
/// The unmeasured time before each quiet period, in which the nodes warm up or close the visitors' sockets.
const SETTLE: Duration = Duration::from_secs(2);
const MESSAGE_BYTES: usize = 128;

/// The arguments of `kaiwa-bench abuse`.
#[derive(Debug, Args)]
pub(crate) struct AbuseArgs {
    /// Number of abusive visitors
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    visitors: u64,
    /// Number of loopback addresses that the visitors connect from, starting at 127.0.0.2
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    source_addresses: u64,
    /// Requests per second of all visitors together
    #[arg(long, default_value_t = 450.0)]
    abuse_rate: f64,
    /// Number of legitimate conversations. It is rounded up so that every agent is fully occupied
    #[arg(long, default_value_t = 48)]
    conversations: usize,
    /// Legitimate messages per second, summed over both directions
    #[arg(long, default_value_t = 100.0)]
    rate: f64,
    /// Number of rounds, each with a quiet period and a flood
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    rounds: u64,
    /// Duration of each quiet period and of each flood
    #[arg(long = "for", value_name = "TIME", default_value = "18s", value_parser = run::time)]
    length: u64,
    /// Maximum ratio of the p99 delivery latency in all floods to that in all quiet periods
    #[arg(long, value_name = "TIMES", default_value_t = 2.0)]
    worse: f64,
    /// Random seed for the message schedule
    #[arg(long, default_value_t = 1)]
    seed: u64,
    #[command(flatten)]
    own: LocalClusterArgs,
    #[command(flatten)]
    output: Output,
}

/// A quiet period and the flood after it. Times are in microseconds since the legitimate traffic started.
struct Round {
    quiet_us: Range<u64>,
    flood_us: Range<u64>,
    quiet_cpu: Sample,
    flood_cpu: Sample,
    abuse: FloodPeriod,
}

/// Runs the abuse test and reports the results.
pub(super) fn run(args: &AbuseArgs) -> Result<ExitCode> {
    ensure!(args.conversations > 0, "--conversations must be at least 1");
    ensure!(
        args.abuse_rate > 0.0 && args.abuse_rate.is_finite(),
        "--abuse-rate must be greater than 0"
    );
    let files = files_max();
    ensure!(
        args.visitors < files,
        "--visitors must be below the limit of {files} open files"
    );
    // The visitors have their own runtime, so that their tasks do not queue ahead of the measured clients.
    let visitors = run::runtime()?;
    let finding = run::runtime()?.block_on(measure(args, visitors.handle()))?;
    args.output.end(&finding)
}

async fn measure(args: &AbuseArgs, visitors: &Handle) -> Result<Finding> {
    let script = Script::new(args.rate, args.seed, MESSAGE_BYTES, &[Side::Customer, Side::Agent])?;
    let temporary = tempfile::tempdir()?;
    let place = args.own.place(temporary.path())?;
    let (load_before, nonce, nodes) = (load_average(), rand::random(), args.own.nodes as usize);
    let scenario = pairs::scenario(&pairs::Layout {
        name: "abuse",
        about: "Anonymous visitors flood a tenant",
        nodes,
        tenants: 1,
        // No agent has room for a visitor, so the visitors' conversations wait in a queue.
        conversations: args.conversations.next_multiple_of(pairs::PLACES * nodes),
        supervisors: 0,
    })?;
    let mut stage = RunFixture::with_config(&place, &scenario, nonce, CONFIG).await?;
    args.output.introduce(&stage)?;
    let tenant = stage.tenants[0].id;
    let widget = format!("/v1/admin/tenants/{tenant}/resources/widget/{WIDGET}");
    stage.put(0, &widget, &json!({ "origins": ["*"] })).await?;
    let mut flood = Flood::new(
        &stage.urls,
        tenant,
        args.visitors as usize,
        args.source_addresses as usize,
    )?;
    let population = Population::connect(&stage, &scenario, nonce).await?;
    let clients = Arc::clone(&population.clients);
    let traffic = Traffic::begin(population, script);
    let (length, rate, pids) = (Duration::from_millis(args.length), args.abuse_rate, stage.pids());
    let period = || {
        let now_us = traffic.now_us();
        now_us..now_us + args.length * 1_000
    };
    let mut rounds = Vec::new();
    for number in 1..=args.rounds {
        tokio::time::sleep(SETTLE).await;
        args.output.say(&format!("round {number}: quiet\n"))?;
        let (quiet_us, monitor) = (period(), CpuMonitor::begin(&pids, &[std::process::id()])?);
        tokio::time::sleep(length).await;
        let quiet_cpu = monitor.end()?;
        args.output.say(&format!("round {number}: flood\n"))?;
        let (flood_us, monitor) = (period(), CpuMonitor::begin(&pids, &[std::process::id()])?);
        let flooding = visitors.spawn(async move {
            let abuse = flood.run(rate, length).await;
            (flood, abuse)
        });
        let (returned, abuse) = flooding.await?;
        flood = returned;
        rounds.push(Round {
            quiet_us,
            flood_us,
            quiet_cpu,
            flood_cpu: monitor.end()?,
            abuse: abuse?,
        });
    }
    let result = traffic.end().await?;
    let mut failures = Failures::default();
    result.weigh(&mut failures);
    failures.fault("legitimate connections lost", result.connections_lost);
    failures.fault(
        "not in the transcript",
        pairs::compare(&stage, &clients, &result.accounts).await?,
    );
    clients.leave();
    let (metrics, text) = report(args, &rounds, &flood, &result, &mut failures);
    let environment = ModeEnvironment::of(&stage, &place, load_before);
    stage.end().await?;
    Ok(Finding::new("abuse", environment, failures, metrics, text))
}

/// Summarizes the delivery latency of the messages that were due in the rounds' quiet periods and in their floods.
fn latencies(result: &TrafficResult, rounds: &[Round]) -> (Summary, Summary) {
    (
        result.delivered(|message| rounds.iter().any(|round| round.quiet_us.contains(&message.due_us))),
        result.delivered(|message| rounds.iter().any(|round| round.flood_us.contains(&message.due_us))),
    )
}

/// Returns the measurements as JSON and as text, and adds to `failures` what fails or invalidates the run.
fn report(
    args: &AbuseArgs,
    rounds: &[Round],
    flood: &Flood,
    result: &TrafficResult,
    failures: &mut Failures,
) -> (Value, String) {
    let active = flood.active() as u64;
    let mut out = format!(
        "\nabuse: {active} visitors from {} addresses at {} requests/s, {} legitimate messages/s\n",
        args.source_addresses.min(active),
        args.abuse_rate,
        args.rate
    );
    let mut by_round = Vec::new();
    for (index, round) in rounds.iter().enumerate() {
        let (number, (quiet, flooded)) = (index + 1, latencies(result, std::slice::from_ref(round)));
        let ratio = flooded.p99_ms / quiet.p99_ms;
        row(&mut out, &format!("delivered, quiet period {number}"), &quiet);
        row(&mut out, &format!("delivered, flood {number}"), &flooded);
        let _ = writeln!(
            out,
            "    p99 ratio {ratio:.2}; abusive requests: {}; {} sockets\n    {}",
            round.abuse.requests,
            round.abuse.sockets,
            cpu(&round.flood_cpu)
        );
        by_round.push(json!({
            "quiet": quiet, "flood": flooded, "ratio": ratio, "abuse": round.abuse,
            "quiet_cpu": round.quiet_cpu, "flood_cpu": round.flood_cpu,
        }));
    }
    let (quiet, flooded) = latencies(result, rounds);
    let ratio = flooded.p99_ms / quiet.p99_ms;
    row(&mut out, "delivered, all quiet periods", &quiet);
    row(&mut out, "delivered, all floods", &flooded);
    let _ = writeln!(out, "  p99 ratio: {ratio:.2} (limit {})", args.worse);
    for (step, counts) in &flood.by_step {
        let _ = writeln!(out, "  {step:?} requests: {counts} {:?}", counts.reasons);
    }

    if ratio > args.worse {
        failures.fails(format!(
            "the p99 delivery latency rose from {:.1} to {:.1} ms",
            quiet.p99_ms, flooded.p99_ms
        ));
    }
    let samples = rounds.iter().flat_map(|round| [&round.quiet_cpu, &round.flood_cpu]);
    failures.machine(&samples.collect::<Vec<_>>());
    let skipped: u64 = rounds.iter().map(|round| round.abuse.skipped).sum();
    let is_harmless = rounds.iter().all(|round| round.abuse.sockets == 0);
    let problems = [
        (active < args.visitors).then(|| {
            format!(
                "only {active} of {} visitors had a turn; raise --abuse-rate, --for or --rounds",
                args.visitors
            )
        }),
        (skipped > 0).then(|| format!("{skipped} abusive requests were not sent, because every visitor was waiting")),
        is_harmless.then(|| "no visitor held a socket".to_owned()),
        (quiet.count == 0 || flooded.count == 0).then(|| "no legitimate message was measured".to_owned()),
    ];
    failures.invalid(problems.into_iter().flatten());
    let metrics = json!({
        "visitors": active, "source_addresses": args.source_addresses, "abuse_rate": args.abuse_rate,
        "rate": args.rate, "rounds": by_round, "quiet": quiet, "flood": flooded, "ratio": ratio,
        "requests": flood.by_step,
    });
    (metrics, out)
}
