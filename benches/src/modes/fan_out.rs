//! `kaiwa-bench fan-out`: measures message delivery latency for one conversation that is followed by many supervisors,
//! spread over all nodes.

use std::fmt::Write;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use local_cluster::ledger::Side;
use serde_json::json;

use super::pairs::{self, Population, Script, Traffic, TrafficResult};
use super::{CpuMonitor, Failures, Finding, ModeEnvironment, Output, cpu, row};
use crate::machine::load_average;
use crate::run::fixture::RunFixture;
use crate::run::record::Summary;
use crate::run::sampler::Sample;
use crate::run::{self, TargetArgs};

/// The arguments of `kaiwa-bench fan-out`.
#[derive(Debug, Args)]
pub(crate) struct FanOutArgs {
    /// Number of supervisors who follow the conversation, spread evenly over the nodes
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    listeners: u64,
    /// Messages per second sent by the customer
    #[arg(long, default_value_t = 20.0)]
    rate: f64,
    /// Duration of the measurement, such as 30s or 10m
    #[arg(long = "for", value_name = "TIME", default_value = "20s", value_parser = run::time)]
    length: u64,
    /// Length of each message's text, in bytes
    #[arg(long, default_value_t = 200)]
    bytes: usize,
    /// Random seed for the message schedule
    #[arg(long, default_value_t = 1)]
    seed: u64,
    #[command(flatten)]
    place: TargetArgs,
    #[command(flatten)]
    output: Output,
}

/// Measures how quickly one conversation's messages reach many supervisors, and prints the report. Returns the exit
/// code for the verdict.
pub(super) fn run(args: &FanOutArgs) -> Result<ExitCode> {
    let finding = run::runtime()?.block_on(make(args))?;
    args.output.end(&finding)
}

async fn make(args: &FanOutArgs) -> Result<Finding> {
    let script = Script::new(args.rate, args.seed, args.bytes, &[Side::Customer])?;
    let temporary = tempfile::tempdir()?;
    let place = args.place.place(temporary.path())?;
    let (load_before, nonce) = (load_average(), rand::random());
    let scenario = pairs::scenario(&pairs::Layout {
        name: "fan-out",
        about: "One conversation with many listeners",
        nodes: 1,
        tenants: 1,
        conversations: 1,
        supervisors: args.listeners as usize,
    })?;
    let mut stage = RunFixture::set(&place, &scenario, nonce).await?;
    args.output.introduce(&stage)?;
    let mut crowd = Population::connect(&stage, &scenario, nonce).await?;
    crowd.listen(&stage, &scenario).await?;
    let clients = Arc::clone(&crowd.clients);
    args.output
        .say(&format!("{} listeners connected\n", clients.listeners.len()))?;
    let watch = CpuMonitor::begin(&stage.pids(), &[std::process::id()])?;
    let talk = Traffic::begin(crowd, script);
    tokio::time::sleep(Duration::from_millis(args.length)).await;
    let sample = watch.end()?;
    let result = talk.end().await?;
    let missing = pairs::compare(&stage, &clients, &result.accounts).await?;
    clients.leave();
    let mut against = Failures::default();
    against.fault("not in the transcript", missing);
    let setting = ModeEnvironment::of(&stage, &place, load_before);
    let finding = build_finding(args, &result, &sample, against, setting);
    stage.end().await?;
    Ok(finding)
}

fn build_finding(
    args: &FanOutArgs,
    result: &TrafficResult,
    sample: &Sample,
    mut against: Failures,
    setting: ModeEnvironment,
) -> Finding {
    result.weigh(&mut against);
    against.machine(&[sample]);
    let (mut lost, mut heard) = (0, 0);
    for listener in &result.listeners {
        heard += listener.heard;
        // All listeners follow the first conversation.
        lost += listener.ledger.missed(&result.accounts[0]);
        let faults = listener.ledger.close();
        against.fault("duplicated at a listener", faults.duplicated);
        against.fault("misordered at a listener", faults.misordered);
    }
    against.fault("lost at a listener", lost);
    let (acked, delivered, listened) = (
        result.acknowledged(|_| true),
        result.delivered(|_| true),
        Summary::from(&result.listened),
    );
    let length_s = args.length as f64 / 1e3;
    let mut out = format!(
        "\nfan-out: {} messages/s to {} listeners for {length_s:.0} s\n",
        args.rate, args.listeners
    );
    row(&mut out, "message acknowledgment", &acked);
    row(&mut out, "message delivery", &delivered);
    row(&mut out, "message delivery to listeners", &listened);
    row(&mut out, "generator schedule lag", &(&result.lag).into());
    let _ = writeln!(
        out,
        "  messages {}, deliveries to listeners {heard} ({:.0} per second); rejected {:?}, connections lost {}",
        result.messages.len(),
        heard as f64 / length_s,
        result.refused,
        result.connections_lost
    );
    let _ = writeln!(out, "  {}", cpu(sample));
    let metrics = json!({
        "listeners": args.listeners, "rate": args.rate, "length_s": length_s, "bytes": args.bytes,
        "messages": result.messages.len(), "heard": heard, "ack": acked, "delivery": delivered, "listener": listened,
        "schedule_lag": Summary::from(&result.lag), "refused": result.refused, "cpu": sample,
    });
    Finding::new("fan-out", setting, against, metrics, out)
}
