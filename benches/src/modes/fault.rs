//! `kaiwa-bench fault`: repeatedly kills, pauses or restarts the leader of all tenant shards under steady load.
//!
//! Measures the time until each shard acknowledges messages again, the size of the throughput dip and the time until
//! latency recovers. Also checks that no message is lost.

mod dip;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};
use local_cluster::LocalCluster;
use local_cluster::ledger::Side;
use reqwest::Method;
use rustix::process::{Pid, Signal, kill_process};
use serde::Serialize;
use serde_json::json;

use super::page::lines;
use super::pairs::{self, Clients, Population, Script, Traffic};
use super::{CpuMonitor, Failures, Finding, ModeEnvironment, Output, row};
use crate::machine::load_average;
use crate::run::fixture::{RunFixture, SHARDS};
use crate::run::sampler::Sample;
use crate::run::{self, LocalClusterArgs, record::Summary};
use dip::Dip;

/// The timeout for each preparation and recovery step, such as transferring leadership or reconnecting clients.
const ARRANGED_WITHIN: Duration = Duration::from_secs(60);
/// A node counts as caught up when it is at most this many log entries behind on every shard.
const LAG_MAX: u64 = 64;
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// The load counts as steady when no more than this many seconds' worth of messages are unanswered. The condition must
/// hold for [`FLOWING_LOOKS`] consecutive polls.
const FLOWING_S: f64 = 0.1;
const FLOWING_LOOKS: u32 = 20;

/// The kind of fault to inject into the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    /// Kill the node with SIGKILL and restart it after --down
    Kill,
    /// Pause the node with SIGSTOP and resume it with SIGCONT after --down
    Pause,
    /// Shut the node down gracefully and restart it immediately
    Restart,
}

/// The arguments of `kaiwa-bench fault`.
#[derive(Debug, Args)]
pub(crate) struct FaultArgs {
    /// Kind of fault to inject into the leader
    #[arg(long, value_enum, default_value_t = Kind::Kill)]
    kind: Kind,
    /// Number of faults to inject
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    times: u32,
    /// Messages per second, summed over both directions and all shards
    #[arg(long, default_value_t = 500.0)]
    rate: f64,
    /// Number of conversations. Each agent handles up to eight
    #[arg(long, default_value_t = 240)]
    conversations: usize,
    /// Number of tenants that share the conversations. Only the shards of these tenants are measured
    #[arg(long, default_value_t = SHARDS, value_parser = clap::value_parser!(u32).range(1..))]
    tenants: u32,
    /// Length of each message's text, in bytes
    #[arg(long, default_value_t = 200)]
    bytes: usize,
    /// Random seed for the message schedule
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How long to run without a fault before each injection, such as 4s. This period provides the baseline latency
    #[arg(long, value_name = "TIME", default_value = "4s", value_parser = run::time)]
    calm: u64,
    /// How long a killed or paused node stays down
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = run::time)]
    down: u64,
    /// Limit on failover time, in milliseconds: the time from a fault until every shard acknowledges messages again.
    /// The run fails if the median exceeds it
    #[arg(long, value_name = "MS")]
    ack_within_ms: Option<f64>,
    /// Limit on the time from a fault until p99 latency returns to normal, in milliseconds. The run fails if the median
    /// exceeds it
    #[arg(long, value_name = "MS")]
    normal_within_ms: Option<f64>,
    #[command(flatten)]
    own: LocalClusterArgs,
    #[command(flatten)]
    output: Output,
}

/// The timeline of one injected fault. Times are in microseconds from the start of the traffic.
struct InjectedFault {
    node: u64,
    calm_from_us: u64,
    /// The time just before the fault was injected, in microseconds since the traffic started.
    at_us: u64,
    /// The time just after the signal was sent to the node, in microseconds since the traffic started. It equals
    /// `at_us` for a restart. Only messages sent from then on are used to measure failover.
    done_us: u64,
    /// The time at which the node was running again and had caught up, in microseconds since the traffic started.
    back_us: u64,
    /// The end of this fault's observation period, in microseconds since the traffic started. It ends when the load is
    /// steady again.
    until_us: u64,
    /// The shards with traffic that the node led before the fault.
    led: Vec<u32>,
    /// For each conversation, whether its customer was connected to the failed node.
    customers_hit: Vec<bool>,
    agents_hit: Vec<bool>,
    /// The CPU use during the baseline period before the fault.
    sample: Sample,
}

/// Runs the failover test and reports the results.
pub(super) fn run(args: &FaultArgs) -> Result<ExitCode> {
    ensure!(args.conversations > 0, "--conversations must be at least 1");
    ensure!(
        args.own.nodes >= 3,
        "--nodes must be at least 3 to keep a quorum when one node fails"
    );
    let finding = run::runtime()?.block_on(make(args))?;
    args.output.end(&finding)
}

async fn make(args: &FaultArgs) -> Result<Finding> {
    let script = Script::new(args.rate, args.seed, args.bytes, &[Side::Customer, Side::Agent])?;
    let temporary = tempfile::tempdir()?;
    let place = args.own.place(temporary.path())?;
    let load_before = load_average();
    let about = "Leader failures with long-lived conversations on all shards";
    let scenario = pairs::scenario(&pairs::Layout {
        name: "fault",
        about,
        nodes: args.own.nodes as usize,
        tenants: args.tenants as usize,
        conversations: args.conversations,
        supervisors: 0,
    })?;
    let nonce: u32 = rand::random();
    let mut stage = RunFixture::set(&place, &scenario, nonce).await?;
    args.output.introduce(&stage)?;
    let local = stage
        .local
        .as_mut()
        .context("fault injection requires a local cluster")?;
    let mut shards = Vec::new();
    for tenant in &stage.tenants {
        shards.push(shard_of(local, &tenant.id.to_string()).await?);
    }
    let crowd = Population::connect(&stage, &scenario, nonce).await?;
    let clients = std::sync::Arc::clone(&crowd.clients);
    args.output.say(&format!(
        "{} conversations, {} agents, {} messages/s\n",
        clients.pairs.len(),
        clients.agents.len(),
        args.rate
    ))?;
    let mut strikes = Vec::new();
    let local = stage
        .local
        .as_mut()
        .context("fault injection requires a local cluster")?;
    // Under load, the transfers would leave a backlog that a nearly saturated cluster takes long to clear.
    lead_all(local, 1).await?;
    let talk = Traffic::begin(crowd, script);
    for number in 0..args.times {
        let node = u64::from(number) % args.own.nodes + 1;
        let strike = strike(args, local, &clients, &talk, &shards, node)
            .await
            .with_context(|| format!("fault {} on node {node}", number + 1))?;
        args.output.say(&format!(
            "fault {} of {}: node {node}, recovered after {:.1} s\n",
            number + 1,
            args.times,
            (strike.back_us - strike.at_us) as f64 / 1e6
        ))?;
        strikes.push(strike);
    }
    let result = talk.end().await?;
    let mut against = Failures::default();
    result.weigh(&mut against);
    let missing = pairs::compare(&stage, &clients, &result.accounts).await?;
    against.fault("not in the transcript", missing);
    clients.leave();
    let shard_of_pair: Vec<u32> = clients.pairs.iter().map(|pair| shards[pair.tenant]).collect();
    let dips: Vec<Dip> = strikes
        .iter()
        .map(|strike| dip::of(strike, &result.messages, &shard_of_pair))
        .collect();
    let medians = dip::medians(&dips);
    for (name, limit) in [
        ("next_ack_ms", args.ack_within_ms),
        ("normal_ms", args.normal_within_ms),
    ] {
        if let (Some(limit), Some(Some(found))) = (limit, medians.get(name))
            && *found > limit
        {
            against.fails(format!(
                "the median of {name} is {found:.0}, which exceeds the limit of {limit:.0}"
            ));
        }
    }
    let calm: Vec<&Sample> = strikes.iter().map(|strike| &strike.sample).collect();
    against.machine(&calm);
    let text = text(args, &dips, &medians, &result);
    let metrics = json!({
        "kind": args.kind,
        "rate": args.rate,
        "conversations": clients.pairs.len(),
        "messages": result.messages.len(),
        "refused": result.refused,
        "connections_lost": result.connections_lost,
        "owners_lost": result.owners_lost,
        "schedule_lag": Summary::from(&result.lag),
        "faults": dips,
        "medians": medians,
    });
    let setting = ModeEnvironment::of(&stage, &place, load_before);
    let mut finding = Finding::new("fault", setting, against, metrics, text);
    let (rates, p99s): (Vec<_>, Vec<_>) = strikes
        .iter()
        .map(|strike| dip::curves(strike, &result.messages))
        .unzip();
    finding.pictures = vec![
        lines(
            "Acknowledgments per second, aligned at the time of each fault",
            "1/s",
            &rates,
        )?,
        lines("p99 latency by intended send time", "ms", &p99s)?,
    ];
    stage.end().await?;
    Ok(finding)
}

pub(super) async fn shard_of(local: &LocalCluster, tenant: &str) -> Result<u32> {
    let place = local
        .admin(1, Method::GET, &format!("/v1/admin/tenants/{tenant}"), None)
        .await?;
    place["shard"]
        .as_u64()
        .map(|shard| shard as u32)
        .context("the admin API returned no shard for the tenant")
}

/// Returns the leader of each tenant shard as seen by node `asked`, or `None` for a shard without a leader.
pub(super) async fn leaders(local: &LocalCluster, asked: u64) -> Result<BTreeMap<u32, Option<u64>>> {
    let shards = local.status(asked).await?.shards.into_iter();
    Ok(shards
        .filter(|shard| shard.shard > 0)
        .map(|shard| (shard.shard, shard.leader))
        .collect())
}

/// Makes `node` the leader of all tenant shards, injects one fault, and waits for the cluster to recover. `loaded`
/// lists the shards that have traffic.
async fn strike(
    args: &FaultArgs,
    local: &mut LocalCluster,
    clients: &Clients,
    talk: &Traffic,
    loaded: &[u32],
    node: u64,
) -> Result<InjectedFault> {
    lead_all(local, node).await?;
    clients.go_home(ARRANGED_WITHIN).await?;
    flows(talk, args.rate).await?;
    let calm_from_us = talk.now_us();
    let pids: Vec<u32> = local.ids().into_iter().filter_map(|id| local.pid(id)).collect();
    let watch = CpuMonitor::begin(&pids, &[std::process::id()])?;
    tokio::time::sleep(Duration::from_millis(args.calm)).await;
    let sample = watch.end()?;
    let hit = |client| clients.node_of(client) == Some(node as usize - 1);
    let led = leaders(local, node).await?;
    let mut strike = InjectedFault {
        node,
        calm_from_us,
        at_us: 0,
        done_us: 0,
        back_us: 0,
        until_us: 0,
        led: led
            .into_iter()
            .filter(|(shard, leader)| *leader == Some(node) && loaded.contains(shard))
            .map(|(shard, _)| shard)
            .collect(),
        customers_hit: clients.pairs.iter().map(|pair| hit(&pair.customer.client)).collect(),
        agents_hit: clients.agents.iter().map(|agent| hit(&agent.client)).collect(),
        sample,
    };
    ensure!(
        !strike.led.is_empty(),
        "cannot inject a leader failure: node {node} no longer leads any shard"
    );
    let pid = local.pid(node).and_then(|pid| Pid::from_raw(pid as i32));
    let pid = pid.with_context(|| format!("cannot inject a fault: node {node} is not running"))?;
    strike.at_us = talk.now_us();
    let down = Duration::from_millis(args.down);
    match args.kind {
        Kind::Kill => {
            kill_process(pid, Signal::KILL)?;
            strike.done_us = talk.now_us();
            local.kill(node)?;
            tokio::time::sleep(down).await;
            local.start_node(node)?;
        }
        Kind::Pause => {
            kill_process(pid, Signal::STOP)?;
            strike.done_us = talk.now_us();
            tokio::time::sleep(down).await;
            kill_process(pid, Signal::CONT)?;
        }
        Kind::Restart => {
            strike.done_us = strike.at_us;
            local.stop(node).await?;
            local.start_node(node)?;
        }
    }
    local.wait_ready(ARRANGED_WITHIN).await?;
    caught_up(local, node).await?;
    strike.back_us = talk.now_us();
    flows(talk, args.rate).await?;
    strike.until_us = talk.now_us();
    Ok(strike)
}

/// Transfers the leadership of every tenant shard to `node`.
async fn lead_all(local: &LocalCluster, node: u64) -> Result<()> {
    let until = Instant::now() + ARRANGED_WITHIN;
    loop {
        let leaders = leaders(local, node).await?;
        let others: Vec<u32> = leaders
            .into_iter()
            .filter(|(_, leader)| *leader != Some(node))
            .map(|(shard, _)| shard)
            .collect();
        if others.is_empty() {
            return Ok(());
        }
        ensure!(
            Instant::now() < until,
            "timed out waiting for node {node} to lead shards {others:?}"
        );
        for shard in others {
            let path = format!("/v1/admin/cluster/shards/{shard}/leader");
            // The transfer is rejected while the node lags or an election is in progress. The loop retries it.
            let _ = local
                .admin(node, Method::POST, &path, Some(&json!({ "node": node })))
                .await;
        }
        tokio::time::sleep(LOOK_EVERY * 4).await;
    }
}

/// Waits until every shard's leader reports that `node` has caught up.
async fn caught_up(local: &LocalCluster, node: u64) -> Result<()> {
    let until = Instant::now() + ARRANGED_WITHIN;
    let name = node.to_string();
    loop {
        let mut known = BTreeMap::new();
        for id in local.ids() {
            for shard in local.status(id).await?.shards {
                if shard.role == "leader" {
                    let lag = if id == node {
                        Some(0)
                    } else {
                        shard.lag.get(&name).copied()
                    };
                    known.insert(shard.shard, lag);
                }
            }
        }
        let near = |lag: &Option<u64>| lag.is_some_and(|lag| lag <= LAG_MAX);
        if known.len() as u32 == SHARDS + 1 && known.values().all(near) {
            return Ok(());
        }
        ensure!(
            Instant::now() < until,
            "timed out waiting for node {node} to catch up; lag by shard: {known:?}"
        );
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Waits until messages are acknowledged as fast as they are sent.
async fn flows(talk: &Traffic, rate: f64) -> Result<()> {
    let until = Instant::now() + ARRANGED_WITHIN;
    let most = (rate * FLOWING_S).max(16.0) as u64;
    let mut looks = 0;
    while looks < FLOWING_LOOKS {
        ensure!(
            Instant::now() < until,
            "timed out waiting for the load to stabilize: {} messages are unanswered",
            talk.open()
        );
        looks = if talk.open() <= most { looks + 1 } else { 0 };
        tokio::time::sleep(LOOK_EVERY).await;
    }
    Ok(())
}

fn text(
    args: &FaultArgs,
    dips: &[Dip],
    medians: &BTreeMap<&'static str, Option<f64>>,
    result: &pairs::TrafficResult,
) -> String {
    let ms = |value: Option<f64>| value.map_or_else(|| "-".to_owned(), |ms| format!("{ms:.0}"));
    let what = match args.kind {
        Kind::Kill => "kill -9 of",
        Kind::Pause => "SIGSTOP to",
        Kind::Restart => "restart of",
    };
    let mut out = format!(
        "\n{what} the leader of all shards, {} times, at {} messages/s\n  \
         times in ms from the fault; next ack: first acknowledgment of a message sent after the fault, on the slowest shard\n  \
         {:>3} {:>4} | {:>8}  {:<24} | {:>10} {:>9} | {:>8} | {:>9} {:>8} {:>13} | {:>10} | {:>7}\n",
        args.times,
        args.rate,
        "#",
        "node",
        "next ack",
        "by shard",
        "others ack",
        "own node",
        "gap",
        "p99",
        "normal",
        "others normal",
        "dip, msg·s",
        "back s",
    );
    for (number, dip) in dips.iter().enumerate() {
        let shards: Vec<String> = dip.shards.values().map(|shard| ms(shard.next_ack_ms)).collect();
        let _ = writeln!(
            out,
            "  {:>3} {:>4} | {:>8}  {:<24} | {:>10} {:>9} | {:>8.0} | {:>9.1} {:>8} {:>13} | {:>10.1} | {:>7.1}",
            number + 1,
            dip.node,
            ms(dip.next_ack_ms),
            shards.join(" "),
            ms(dip.others_next_ack_ms),
            ms(dip.own_next_ack_ms),
            dip.gap_ms,
            dip.p99_before_ms,
            ms(dip.normal_ms),
            ms(dip.others_normal_ms),
            dip.dip_message_s,
            dip.back_s,
        );
    }
    let median = |name: &str| medians.get(name).copied().flatten();
    let _ = writeln!(
        out,
        "  median:    {:>8}  {:<24} | {:>10} {:>9} | {:>8} | {:>9.1} {:>8} {:>13} | {:>10.1} | {:>7.1}",
        ms(median("next_ack_ms")),
        "",
        ms(median("others_next_ack_ms")),
        ms(median("own_next_ack_ms")),
        ms(median("gap_ms")),
        median("p99_before_ms").unwrap_or(0.0),
        ms(median("normal_ms")),
        ms(median("others_normal_ms")),
        median("dip_message_s").unwrap_or(0.0),
        median("back_s").unwrap_or(0.0),
    );
    row(
        &mut out,
        "message acknowledgment (whole run)",
        &result.acknowledged(|_| true),
    );
    row(&mut out, "message delivery (whole run)", &result.delivered(|_| true));
    row(&mut out, "generator schedule lag", &(&result.lag).into());
    let _ = writeln!(
        out,
        "  messages {}, rejected {:?}, connections lost {}, assignments lost {}",
        result.messages.len(),
        result.refused,
        result.connections_lost,
        result.owners_lost
    );
    out
}
