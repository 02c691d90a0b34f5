//! `kaiwa-bench webhooks`: measures webhook delivery to many receivers. In the second phase, one receiver becomes slow
//! and another drops its connections. The other receivers must be unaffected. With `--backlog`, it measures the
//! throughput of one webhook instead.

mod throughput;

use std::collections::HashSet;
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use futures::{StreamExt, TryStreamExt, stream};
use protocol::token::Role;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::{CpuMonitor, Failures, Finding, ModeEnvironment, Output, cpu, pairs, row};
use crate::machine::load_average;
use crate::run::fixture::{RunFixture, client};
use crate::run::record::{Summary, histogram, took};
use crate::run::{self, TargetArgs};

/// The index of the receiver that becomes slow.
const SLOW: usize = 0;
/// The slow receiver's response time, which is within the 15-second webhook timeout.
const SLOW_ANSWER: Duration = Duration::from_secs(10);
/// The index of the receiver that closes connections without responding.
const DEAD: usize = 1;
/// The maximum time to wait for every healthy receiver to receive a message.
const LATE_MAX: Duration = Duration::from_secs(60);
/// An increase in p99 latency of up to this many milliseconds never fails the run, even if it exceeds the `--worse`
/// factor.
const WORSE_MS: f64 = 50.0;
const CALLS_AT_ONCE: usize = 16;

/// The arguments of `kaiwa-bench webhooks`.
#[derive(Debug, Args)]
pub(crate) struct WebhooksArgs {
    /// Number of webhooks, each with its own receiver. Two receivers misbehave in the second phase
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(3..=5_000))]
    receivers: u64,
    /// Messages per second. Each message is delivered to every receiver
    #[arg(long, default_value_t = 1.0)]
    rate: f64,
    /// Duration of each of the two phases (baseline, then with faulty receivers)
    #[arg(long = "for", value_name = "TIME", default_value = "20s", value_parser = run::time)]
    length: u64,
    /// Maximum ratio of the healthy receivers' p99 latency to the baseline. A higher ratio fails the run, unless the
    /// increase is 50 ms or less
    #[arg(long, value_name = "TIMES", default_value_t = 2.0)]
    worse: f64,
    /// Measure throughput instead: the rate at which one webhook delivers a backlog of this many events
    #[arg(long, value_name = "EVENTS", value_parser = clap::value_parser!(u64).range(1..))]
    backlog: Option<u64>,
    /// Number of conversations in the backlog
    #[arg(long, default_value_t = 500, requires = "backlog", value_parser = clap::value_parser!(u64).range(1..))]
    conversations: u64,
    /// Response time of the backlog's receiver, in milliseconds
    #[arg(long, default_value_t = 100, requires = "backlog")]
    delay_ms: u64,
    /// The webhook's `batch_size` setting
    #[arg(long, requires = "backlog")]
    batch_size: Option<u16>,
    /// The webhook's `concurrency` setting
    #[arg(long, requires = "backlog")]
    concurrency: Option<u16>,
    #[command(flatten)]
    place: TargetArgs,
    #[command(flatten)]
    output: Output,
}

/// Runs the webhook delivery test and reports the results.
pub(super) fn run(args: &WebhooksArgs) -> Result<ExitCode> {
    ensure!(args.rate > 0.0, "--rate must be greater than 0");
    let finding = match args.backlog {
        Some(events) => run::runtime()?.block_on(throughput::measure(args, events))?,
        None => run::runtime()?.block_on(make(args))?,
    };
    args.output.end(&finding)
}

/// The simulated webhook receivers. They share one HTTP listener, and each has its own path.
#[derive(Default)]
struct Receivers {
    are_two_bad: AtomicBool,
    /// The deliveries so far, as `(receiver, message number, arrival time)`.
    deliveries: Mutex<Vec<(usize, usize, Instant)>>,
}

impl Receivers {
    async fn listen(self: Arc<Self>, listener: TcpListener) {
        while let Ok((stream, _)) = listener.accept().await {
            let receivers = Arc::clone(&self);
            // Ignore errors. The node gets no response and retries the delivery.
            tokio::spawn(async move { receivers.answer(stream).await.ok() });
        }
    }

    async fn answer(&self, stream: TcpStream) -> Result<()> {
        let mut stream = BufReader::new(stream);
        while let Some((receiver, event)) = request(&mut stream).await? {
            let at = Instant::now();
            match receiver {
                DEAD if self.are_two_bad.load(Ordering::Relaxed) => return Ok(()),
                SLOW if self.are_two_bad.load(Ordering::Relaxed) => tokio::time::sleep(SLOW_ANSWER).await,
                _ => {}
            }
            let number = event["data"]["content"]["body"]["text"]
                .as_str()
                .context("the webhook event has no message text")?;
            self.deliveries
                .lock()
                .expect("the lock is not poisoned")
                .push((receiver, number.parse()?, at));
            stream.get_mut().write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await?;
        }
        Ok(())
    }

    /// Returns how many healthy receivers have received message `number`.
    fn have(&self, number: usize) -> usize {
        let deliveries = self.deliveries.lock().expect("the lock is not poisoned");
        let healthy = deliveries
            .iter()
            .filter(|(who, what, _)| *what == number && ![SLOW, DEAD].contains(who));
        healthy.map(|(who, ..)| who).collect::<HashSet<_>>().len()
    }
}

/// Reads one HTTP request and returns the receiver's index and the JSON body, or `None` if the connection has closed.
async fn request(stream: &mut BufReader<TcpStream>) -> Result<Option<(usize, Value)>> {
    let (mut receiver, mut length) = (None, 0);
    loop {
        let mut line = String::new();
        if stream.read_line(&mut line).await? == 0 {
            return Ok(None);
        }
        let line = line.trim_end();
        if let Some(path) = line.strip_prefix("POST /") {
            receiver = Some(path.split(' ').next().unwrap_or_default().parse()?);
        } else if let Some((name, value)) = line.split_once(':') {
            if name.eq_ignore_ascii_case("content-length") {
                length = value.trim().parse()?;
            }
        } else if line.is_empty() {
            break;
        }
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await?;
    Ok(Some((
        receiver.context("the webhook request is not a POST")?,
        serde_json::from_slice(&body)?,
    )))
}

/// A customer who sends consecutively numbered messages over REST.
struct Writer {
    http: reqwest::Client,
    conversations: String,
    token: String,
    path: String,
    /// The intended send time of each message, indexed by message number.
    due: Vec<Instant>,
}

impl Writer {
    async fn begin(stage: &RunFixture, customer: &str) -> Result<Self> {
        let mut writer = Self {
            http: client()?,
            conversations: format!("{}/v1/conversations", stage.urls[0]),
            token: stage.tenants[0].token(Role::Customer, customer)?,
            path: String::new(),
            due: Vec::new(),
        };
        let begun = writer.post(json!({})).await?;
        let id = begun["receipt"]["conversation"]
            .as_str()
            .context("the start response has no conversation ID")?;
        writer.path = format!("/{id}/messages");
        Ok(writer)
    }

    async fn post(&self, body: Value) -> Result<Value> {
        let request = self.http.post(format!("{}{}", self.conversations, self.path));
        let answer = request.bearer_auth(&self.token).json(&body).send().await?;
        Ok(answer.error_for_status()?.json().await?)
    }

    /// Sends the next message immediately and records `due` as its intended send time.
    async fn write(&mut self, due: Instant) -> Result<()> {
        let text = self.due.len().to_string();
        self.due.push(due);
        self.post(json!({ "body": { "text": text } })).await.map(drop)
    }

    /// Sends messages at `--rate` for the duration given by `--for`.
    async fn go_on(&mut self, args: &WebhooksArgs) -> Result<()> {
        let (began, length) = (Instant::now(), Duration::from_millis(args.length));
        for number in 0.. {
            let due = began + Duration::from_secs_f64(f64::from(number) / args.rate);
            if due > began + length {
                break;
            }
            tokio::time::sleep_until(due.into()).await;
            self.write(due).await?;
        }
        Ok(())
    }
}

/// Creates one webhook for each receiver.
async fn set(args: &WebhooksArgs, stage: &RunFixture, address: &str) -> Result<()> {
    let resources = format!("/v1/admin/tenants/{}/resources", stage.tenants[0].id);
    let secret = json!({ "value": "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw" });
    stage.put(0, &format!("{resources}/secret/ours"), &secret).await?;
    let hooks = (0..args.receivers).map(|number| {
        let url = format!("http://{address}/{number}");
        let hook = json!({ "url": url, "secrets": ["ours"], "types": ["conversation.message"] });
        let path = format!("{resources}/webhook/{number}");
        async move { stage.put(0, &path, &hook).await }
    });
    stream::iter(hooks).buffer_unordered(CALLS_AT_ONCE).try_collect().await
}

async fn until_all_have(args: &WebhooksArgs, receivers: &Receivers, number: usize) {
    let until = Instant::now() + LATE_MAX;
    while receivers.have(number) < args.receivers as usize - 2 && Instant::now() < until {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn make(args: &WebhooksArgs) -> Result<Finding> {
    let temporary = tempfile::tempdir()?;
    let place = args.place.place(temporary.path())?;
    let load_before = load_average();
    let scenario = pairs::minimal_scenario("webhooks", "Webhook delivery to many receivers, two of them faulty")?;
    let mut stage = RunFixture::set(&place, &scenario, rand::random()).await?;
    args.output.introduce(&stage)?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?.to_string();
    let receivers = Arc::new(Receivers::default());
    let listening = tokio::spawn(Arc::clone(&receivers).listen(listener));
    set(args, &stage, &address).await?;
    let mut writer = Writer::begin(&stage, "ann").await?;
    writer.write(Instant::now()).await?;
    until_all_have(args, &receivers, 0).await;

    let mut phases = Vec::new();
    for (are_two_bad, what) in [
        (false, "baseline: all receivers respond\n"),
        (true, "one receiver becomes slow and one drops connections\n"),
    ] {
        args.output.say(what)?;
        receivers.are_two_bad.store(are_two_bad, Ordering::Relaxed);
        let (first, watch) = (
            writer.due.len(),
            CpuMonitor::begin(&stage.pids(), &[std::process::id()])?,
        );
        writer.go_on(args).await?;
        phases.push((first..writer.due.len(), watch.end()?));
        until_all_have(args, &receivers, writer.due.len() - 1).await;
    }
    listening.abort();

    let mut against = Failures::default();
    against.machine(&[&phases[0].1, &phases[1].1]);
    let deliveries = std::mem::take(&mut *receivers.deliveries.lock().expect("the lock is not poisoned"));
    let mut seen = HashSet::new();
    let mut took_us = [histogram(), histogram()];
    let healthy = deliveries.iter().filter(|(who, ..)| ![SLOW, DEAD].contains(who));
    for (_, number, at) in healthy.filter(|(who, number, _)| seen.insert((*who, *number))) {
        if let Some(phase) = phases.iter().position(|(numbers, _)| numbers.contains(number)) {
            took(&mut took_us[phase], (*at - writer.due[*number]).as_micros() as u64);
        }
    }
    let expected = (args.receivers as usize - 2) * writer.due.len();
    against.fault("not received", (expected - seen.len()) as u64);
    let [before, during] = took_us.each_ref().map(Summary::from);
    if during.p99_ms > (args.worse * before.p99_ms).max(before.p99_ms + WORSE_MS) {
        let (was, is) = (before.p99_ms, during.p99_ms);
        against.fails(format!(
            "the healthy receivers' p99 latency rose from {was:.1} to {is:.1} ms"
        ));
    }
    let mut out = format!(
        "\nwebhooks: {} messages/s to each of {} receivers\n",
        args.rate, args.receivers
    );
    row(&mut out, "intended → received, baseline", &before);
    row(&mut out, "intended → received, with two faulty receivers", &during);
    out += &format!("  {}\n", cpu(&phases[1].1));
    let metrics = json!({ "receivers": args.receivers, "rate": args.rate, "before": before, "during": during });
    let finding = Finding::new(
        "webhooks",
        ModeEnvironment::of(&stage, &place, load_before),
        against,
        metrics,
        out,
    );
    stage.end().await?;
    Ok(finding)
}
