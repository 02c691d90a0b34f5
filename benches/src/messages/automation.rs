//! `kaiwa-bench automation`: measures how much message throughput automation rules and SLAs cost.
//!
//! Two clusters differ only in those settings. They take turns under the same load, so that a change in the machine's speed
//! affects both.

use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use local_cluster::LocalOptions;
use serde_json::json;

use super::fixture::{MessageFixture, NODES};
use super::{MessagesArgs, binary, drive, idle, search};
use crate::machine::CpuTimes;

/// A cluster is idle if its nodes together use less than this share of a core during [`IDLE_WINDOW`].
const IDLE_CORES: f64 = 0.4;
const IDLE_WINDOW: Duration = Duration::from_secs(3);
const IDLE_TIMEOUT: Duration = Duration::from_secs(900);

/// The arguments of `kaiwa-bench automation`.
#[derive(Debug, Args)]
pub(crate) struct AutomationArgs {
    /// Number of enabled automation rules
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..=500))]
    rules: u16,
    /// Number of SLA policies. Every conversation matches only the last one
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..))]
    slas: u16,
    /// Number of measurements of each cluster
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// Highest median loss of throughput that passes, in percent
    #[arg(long, default_value_t = 10.0)]
    loss_max: f64,
    #[command(flatten)]
    load: MessagesArgs,
}

/// Returns the trigger and the condition of a rule. Half of the rules test messages, and a fifth test elapsed time.
fn rule(index: u16) -> (String, String) {
    let on = |trigger: &str| format!(r#"type = "{trigger}""#);
    let after = |since: &str| format!(r#"type = "elapsed", since = "{since}", after = "{index}m""#);
    let contains = |words: &str| format!(r#"field = "message", operator = "contains", values = [{words}]"#);
    let keywords = contains(&format!(r#""refund {index}", "cancel {index}", "invoice {index}""#));
    let tagged = format!(r#"field = "tag", operator = "is", values = ["tag-{index}"]"#);
    match index % 10 {
        // A text has its sender's message number. This matches each customer's tenth message of a run.
        _ if index == 0 => (on("message_received"), contains(r#"":9:>""#)),
        0..=2 => (on("message_received"), keywords),
        3 => (on("message_received"), tagged),
        4 => (on("agent_replied"), keywords),
        5 => (after("created"), tagged),
        6 => (after("customer_message"), tagged),
        7 => (on("conversation_created"), tagged),
        8 => (on("status_changed"), tagged),
        _ => (on("sla_warning"), tagged),
    }
}

fn settings(args: &AutomationArgs) -> String {
    let mut file = String::new();
    for index in 0..args.rules {
        let (trigger, condition) = rule(index);
        file += &format!(
            r#"
[[automation_rule]]
name = "rule-{index}"
title = "Rule {index}"
trigger = {{ {trigger} }}
conditions.all = [{{ {condition} }}]
actions = [{{ type = "set_priority", priority = 7 }}]
"#
        );
    }
    for index in 1..=args.slas {
        let operator = if index == args.slas { "is_not" } else { "is" };
        file += &format!(
            r#"
[[sla]]
name = "sla-{index}"
conditions.all = [{{ field = "attribute.plan", operator = "{operator}", values = ["plan-{index}"] }}]
first_response = "4h"
next_response = "10m"
resolution = "24h"
"#
        );
    }
    file
}

async fn start(load: &MessagesArgs, dir: &Path, settings: &str) -> Result<MessageFixture> {
    std::fs::create_dir_all(dir)?;
    let options = LocalOptions {
        shards: 4,
        ..LocalOptions::new(binary(load.binary.as_deref())?, dir, NODES as u64)
    };
    let fixture = MessageFixture::without_clients(options, load.population(), settings).await?;
    idle::open(&fixture, load.standing).await?;
    Ok(fixture)
}

/// Waits for indexing and segment merges, which would otherwise be charged to the cluster that was filled last.
async fn wait_until_idle(fixture: &MessageFixture) -> Result<()> {
    let pids = fixture.pids();
    let deadline = Instant::now() + IDLE_TIMEOUT;
    loop {
        let before = CpuTimes::now(&pids)?;
        tokio::time::sleep(IDLE_WINDOW).await;
        let cores = CpuTimes::now(&pids)?.since(&before).processes.iter().sum::<f64>() / IDLE_WINDOW.as_secs_f64();
        let lag = total(fixture, "kaiwa_index_lag_events", "").await?;
        if cores < IDLE_CORES && lag == 0.0 {
            writeln!(io::stderr(), "the idle cluster uses {cores:.2} cores")?;
            return Ok(());
        }
        ensure!(
            Instant::now() < deadline,
            "the cluster still uses {cores:.2} cores, and its index is {lag} events behind"
        );
    }
}

/// Returns the highest rate with `--find-max`, and otherwise the messages per second of the nodes' CPU time.
async fn throughput(load: &MessagesArgs, fixture: &MessageFixture, round: u64) -> Result<f64> {
    if load.find_max {
        let (is_correct, rate) = search::find_max(load, fixture, &mut |_| Ok(())).await?;
        return rate
            .filter(|_| is_correct)
            .context("the search found no rate, or messages were lost");
    }
    let run = drive::run(fixture, load.plan(round, load.rate)).await?;
    ensure!(
        run.correct() && !run.broken_off,
        "the cluster did not keep up:\n{}",
        super::report::text(&run)
    );
    Ok(run.outcome.throughput * run.measured_s / run.cpu.processes[1..].iter().sum::<f64>())
}

async fn total(fixture: &MessageFixture, metric: &str, label: &str) -> Result<f64> {
    let mut sum = 0.0;
    for node in fixture.cluster.ids() {
        sum += fixture.cluster.metrics(node).await?.sum(metric, label);
    }
    Ok(sum)
}

/// Runs the benchmark, and returns whether the loss is within the limit.
///
/// # Errors
///
/// Fails if a cluster cannot be started, loses messages or falls behind, or if the rules and SLAs were not at work.
pub(crate) fn run(args: &AutomationArgs) -> Result<bool> {
    ensure!(!args.load.close, "--close applies only to `messages`");
    args.load.runtime()?.block_on(measure(args))
}

async fn measure(args: &AutomationArgs) -> Result<bool> {
    let (load, temporary) = (&args.load, tempfile::tempdir()?);
    let dir = load.dir.as_deref().unwrap_or(temporary.path());
    let mut clusters = [
        start(load, &dir.join("without"), "").await?,
        start(load, &dir.join("with"), &settings(args)).await?,
    ];
    for cluster in &clusters {
        wait_until_idle(cluster).await?;
    }
    // Agents connect last, so that they cannot lose their assignments while the fill saturates the machine.
    for cluster in &mut clusters {
        cluster.connect(load.population()).await?;
    }
    let unit = if load.find_max {
        "messages/s"
    } else {
        "messages per CPU second"
    };
    let (mut rounds, mut losses) = (Vec::new(), Vec::new());
    for round in 1..=args.rounds {
        let mut rates = [0.0; 2];
        for index in if round % 2 == 1 { [0, 1] } else { [1, 0] } {
            rates[index] = throughput(load, &clusters[index], round).await?;
        }
        let [without, with] = rates;
        writeln!(
            io::stderr(),
            "round {round}: {without:.0} without, {with:.0} with ({unit})"
        )?;
        rounds.push(json!({"without": without, "with": with}));
        losses.push(100.0 * (1.0 - with / without));
    }
    let runs = total(&clusters[1], "kaiwa_automation_runs_total", "").await?;
    let triggers = total(&clusters[1], "kaiwa_automation_triggers_total", "").await?;
    let late = total(&clusters[1], "kaiwa_automation_triggers_total", r#"timing="late""#).await?;
    let sla_results = total(&clusters[1], "kaiwa_sla_results_total", "").await?;
    losses.sort_by(f64::total_cmp);
    let (best, loss, worst) = (losses[0], losses[losses.len() / 2], losses[losses.len() - 1]);
    let report = match load.json {
        true => json!({"unit": unit, "rounds": rounds, "loss_percent": loss, "triggers": triggers, "runs": runs})
            .to_string(),
        false => format!(
            "median loss {loss:.1} % ({best:.1} to {worst:.1}); {triggers} triggers, {runs} runs, {sla_results} SLA results"
        ),
    };
    writeln!(io::stdout(), "{report}")?;
    ensure!(
        runs > 0.0 && sla_results > 0.0,
        "no rule ran or no SLA was met; raise --rate or --seconds"
    );
    ensure!(late == 0.0, "the rules fell more than a minute behind");
    Ok(loss <= args.loss_max)
}
