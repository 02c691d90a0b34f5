//! `kaiwa-bench channels`: tests inbound messages from a simulated messaging provider and mail server.
//!
//! Like real providers, both simulators deliver to any node, send some messages twice, and retry until a message is
//! accepted. The leader is killed halfway through the test. Every message must be stored exactly once and in order.

use std::net::SocketAddr;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use futures::future::join_all;
use futures::{StreamExt, TryStreamExt, stream};
use protocol::conversation::{EntryContent, EntryPage, Party};
use routing::ids::CustomerId;
use serde_json::{Value, json};

use super::fault::{leaders, shard_of};
use super::{CpuMonitor, Failures, Finding, ModeEnvironment, Output, cpu, pairs, row};
use crate::lmtp;
use crate::machine::load_average;
use crate::run::fixture::{RunFixture, client};
use crate::run::record::{Summary, histogram, took};
use crate::run::{self, TargetArgs};

/// One in this many messages is delivered a second time, to a different node, to test deduplication.
const TWICE: usize = 10;
const AGAIN_AFTER: Duration = Duration::from_millis(100);
const TAKEN_WITHIN: Duration = Duration::from_secs(30);
const READ_AT_ONCE: usize = 16;
const SECRET: &str = "only the service knows it";

/// The arguments of `kaiwa-bench channels`.
#[derive(Debug, Args)]
pub(crate) struct ChannelsArgs {
    /// Messages per second, summed over all customers
    #[arg(long, default_value_t = 1_000.0)]
    rate: f64,
    /// Number of customers. Each customer's messages are delivered sequentially
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    customers: u64,
    /// Duration of the test, such as 30s or 10m
    #[arg(long = "for", value_name = "TIME", default_value = "20s", value_parser = run::time)]
    length: u64,
    /// Percentage of customers who write by email
    #[arg(long, value_name = "PERCENT", default_value_t = 20, value_parser = clap::value_parser!(u64).range(0..=100))]
    mail: u64,
    /// Do not kill the leader during the test
    #[arg(long)]
    calm: bool,
    #[command(flatten)]
    place: TargetArgs,
    #[command(flatten)]
    output: Output,
}

/// Runs the inbound channel test and reports the results.
pub(super) fn run(args: &ChannelsArgs) -> Result<ExitCode> {
    ensure!(args.rate > 0.0, "--rate must be greater than 0");
    let finding = run::runtime()?.block_on(make(args))?;
    args.output.end(&finding)
}

/// Returns the JSON configuration of the channel that receives messages from the simulated HTTP provider.
fn resource() -> Value {
    json!({
        "channel": "web_chat",
        "http": {
            "secrets": { "key": "pigeon" },
            "signature": { "header": "x-key", "algorithm": "secret", "secret": "key" },
            "receive": { "id": "event.id", "from": "event.from", "text": "event.text" },
            "send": { "url": "'http://127.0.0.1:9/'", "body": "{'to': to, 'text': text}" },
        },
    })
}

const MAILBOX: &str = "support@shop.example";

/// Returns the JSON configuration of the email channel, which receives mail over LMTP.
fn mailbox() -> Value {
    json!({ "channel": "web_chat", "email": { "address": MAILBOX, "smtp": "smtp://127.0.0.1:9" } })
}

struct Service {
    http: reqwest::Client,
    hooks: Vec<String>,
    mail: Vec<SocketAddr>,
    by_mail: u64,
    refused: AtomicU64,
}

fn address(customer: u64) -> String {
    format!("p{customer}@mail.example")
}

impl Service {
    fn is_mail(&self, customer: u64) -> bool {
        !self.mail.is_empty() && customer % 100 < self.by_mail
    }

    /// Makes one attempt to deliver a message, to the node selected by `attempt`. Returns an error if the message is
    /// not accepted.
    async fn bring(&self, customer: u64, number: usize, attempt: usize) -> Result<()> {
        if self.is_mail(customer) {
            let (server, id) = (
                self.mail[attempt % self.mail.len()],
                format!("{customer}.{number}@mail.example"),
            );
            return lmtp::deliver(server, &address(customer), MAILBOX, &id, &number.to_string()).await;
        }
        let message =
            json!({ "id": format!("{customer}-{number}"), "from": format!("P{customer}"), "text": number.to_string() });
        let request = self.http.post(&self.hooks[attempt % self.hooks.len()]);
        let answer = request.header("x-key", SECRET).json(&message).send().await?;
        match answer.status().is_success() {
            true => Ok(()),
            false => anyhow::bail!(answer.text().await.unwrap_or_default()),
        }
    }

    /// Delivers a message, retrying on successive nodes until it is accepted, and returns the time taken.
    async fn deliver_message(&self, customer: u64, number: usize, from: usize) -> Result<Duration> {
        let began = Instant::now();
        for attempt in from.. {
            let Err(why) = self.bring(customer, number, attempt).await else {
                return Ok(began.elapsed());
            };
            self.refused.fetch_add(1, Ordering::Relaxed);
            ensure!(
                began.elapsed() < TAKEN_WITHIN,
                "a message was not accepted within {TAKEN_WITHIN:?}: {why}"
            );
            tokio::time::sleep(AGAIN_AFTER).await;
        }
        unreachable!("the retry loop has no upper bound")
    }

    /// Sends all of one customer's messages and returns each message's latency from its scheduled time to its
    /// acceptance.
    async fn write(&self, customer: u64, args: &ChannelsArgs, began: Instant) -> Result<Vec<Duration>> {
        let pause = Duration::from_secs_f64(args.customers as f64 / args.rate);
        let first = began + pause.mul_f64(customer as f64 / args.customers as f64);
        let end = began + Duration::from_millis(args.length);
        let mut late = Vec::new();
        loop {
            let number = late.len();
            let due = first + pause * number as u32;
            if due >= end {
                return Ok(late);
            }
            tokio::time::sleep_until(due.into()).await;
            let at = customer as usize + number;
            self.deliver_message(customer, number, at).await?;
            late.push(due.elapsed());
            if at.is_multiple_of(TWICE) {
                self.deliver_message(customer, number, at + 1).await?;
            }
        }
    }
}

/// Returns the text of every message that the cluster has stored from `address`. `token` is a supervisor's,
/// because no customer token can name a contact that was created from an address.
async fn stored_messages(
    http: &reqwest::Client,
    stage: &RunFixture,
    token: &str,
    address: &str,
) -> Result<Vec<String>> {
    let url = stage.urls.last().context("the cluster has no nodes")?;
    let get = async |path: String| -> Result<Value> {
        let answer = http.get(format!("{url}{path}")).bearer_auth(token).send().await?;
        Ok(answer.error_for_status()?.json().await?)
    };
    let mut conversations = Vec::new();
    for CustomerId(customer) in [
        CustomerId::of_address("web_chat", address),
        CustomerId::of_unverified_address("web_chat", address),
    ] {
        let page = get(format!("/v1/conversations?order=asc&customer={customer}")).await?;
        let listed = page["conversations"].as_array();
        conversations.extend_from_slice(listed.context("the response has no conversation list")?);
    }
    let mut texts = Vec::new();
    for conversation in conversations {
        let id = conversation["conversation"]
            .as_str()
            .context("a listed conversation has no ID")?;
        let mut after = 0;
        loop {
            let page = get(format!("/v1/conversations/{id}/entries?after={after}&limit=500")).await?;
            let page: EntryPage = serde_json::from_value(page)?;
            texts.extend(page.entries.into_iter().filter_map(|entry| match entry.content {
                EntryContent::Message {
                    author: Party::Customer,
                    body,
                } => Some(body.text),
                _ => None,
            }));
            match page.next_after {
                Some(next) => after = next,
                None => break,
            }
        }
    }
    Ok(texts)
}

async fn make(args: &ChannelsArgs) -> Result<Finding> {
    let temporary = tempfile::tempdir()?;
    let place = args.place.place(temporary.path())?;
    let load_before = load_average();
    let scenario = pairs::scenario(&pairs::Layout {
        name: "channels",
        about: "Inbound messages from a messaging provider",
        nodes: 1,
        tenants: 1,
        conversations: 1,
        supervisors: 1,
    })?;
    let mut stage = RunFixture::set(&place, &scenario, rand::random()).await?;
    args.output.introduce(&stage)?;
    let tenant = stage.tenants[0].id;
    let resources = format!("/v1/admin/tenants/{tenant}/resources");
    stage
        .put(0, &format!("{resources}/secret/pigeon"), &json!({ "value": SECRET }))
        .await?;
    stage
        .put(0, &format!("{resources}/channel/pigeon"), &resource())
        .await?;
    stage.put(0, &format!("{resources}/channel/mail"), &mailbox()).await?;
    // Route every conversation to the only queue.
    let queues: Vec<_> = stage.tenants[0].queues.values().collect();
    let rules = json!({ "rules": [], "fallback": { "queues": queues } });
    stage
        .put(0, &format!("/v1/admin/tenants/{tenant}/rules"), &rules)
        .await?;
    let hook = |url: &String| format!("{url}/v1/channels/{tenant}/pigeon");
    let service = Service {
        http: client()?,
        hooks: stage.urls.iter().map(hook).collect(),
        mail: stage.mail.clone(),
        by_mail: args.mail,
        refused: AtomicU64::new(0),
    };

    let watch = CpuMonitor::begin(&stage.pids(), &[std::process::id()])?;
    let began = Instant::now();
    let writing = join_all((0..args.customers).map(|customer| service.write(customer, args, began)));
    let killing = async {
        let Some(local) = stage.local.as_mut().filter(|_| !args.calm) else {
            return anyhow::Ok(None);
        };
        tokio::time::sleep(Duration::from_millis(args.length / 2)).await;
        let shard = shard_of(local, &tenant.to_string()).await?;
        let leader = leaders(local, 1).await?.get(&shard).copied().flatten();
        let leader = leader.context("the tenant's shard has no leader")?;
        local.kill(leader)?;
        Ok(Some(leader))
    };
    let (late, killed) = tokio::join!(writing, killing);
    let (late, killed) = (late.into_iter().collect::<Result<Vec<_>>>()?, killed?);
    let sample = watch.end();
    if let Some(node) = killed {
        let local = stage
            .local
            .as_mut()
            .context("restarting a node requires a local cluster")?;
        local.start_node(node)?;
        local.wait_ready(TAKEN_WITHIN).await?;
    }

    let mut took_us = histogram();
    late.iter()
        .flatten()
        .for_each(|late| took(&mut took_us, late.as_micros() as u64));
    let supervisors = pairs::supervisors(&stage, &scenario)?;
    let token = supervisors.first().context("the scenario has no supervisor")?;
    let (http, stage_read, service) = (client()?, &stage, &service);
    let wrong: u64 = stream::iter((0..).zip(&late))
        .map(|(customer, late)| {
            let http = &http;
            async move {
                let name = match service.is_mail(customer) {
                    true => address(customer),
                    false => format!("P{customer}"),
                };
                let texts = stored_messages(http, stage_read, token, &name).await?;
                let right = (0..late.len()).map(|number| number.to_string());
                anyhow::Ok(u64::from(!texts.into_iter().eq(right)))
            }
        })
        .buffer_unordered(READ_AT_ONCE)
        .try_fold(0, |sum, wrong| async move { Ok(sum + wrong) })
        .await?;

    let mut against = Failures::default();
    against.fault("customers whose messages are not there once and in order", wrong);
    let count: usize = late.iter().map(Vec::len).sum();
    let all = Summary::from(&took_us);
    let mut out = format!(
        "\nchannels: {count} messages from {} customers, {:.0}/s, {}, one in {TWICE} delivered twice{}\n",
        args.customers,
        count as f64 / (args.length as f64 / 1_000.0),
        match service.mail.is_empty() {
            true => "no email".to_owned(),
            false => format!("{} % by email", service.by_mail),
        },
        killed.map_or_else(String::new, |node| format!("; the leader (node {node}) was killed"))
    );
    row(&mut out, "intended → committed", &all);
    if let Ok(sample) = &sample {
        out += &format!("  {}\n", cpu(sample));
    }
    let refused = service.refused.load(Ordering::Relaxed);
    out += &format!("  {refused} delivery attempts failed and were retried\n");
    let metrics = json!({ "messages": count, "refused": refused, "took": all, "killed": killed });
    let setting = ModeEnvironment::of(&stage, &place, load_before);
    let finding = Finding::new("channels", setting, against, metrics, out);
    stage.end().await?;
    Ok(finding)
}
