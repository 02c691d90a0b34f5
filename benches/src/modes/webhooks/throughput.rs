//! `kaiwa-bench webhooks --backlog`: measures how fast one webhook delivers a backlog to a slow receiver.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::{CALLS_AT_ONCE, LATE_MAX, WebhooksArgs, Writer, request};
use crate::machine::load_average;
use crate::modes::{Failures, Finding, ModeEnvironment, pairs};
use crate::run::fixture::RunFixture;

/// What the receiver has accepted.
#[derive(Default)]
struct Received {
    /// The number of the next message of each conversation.
    next: HashMap<String, u64>,
    /// The number of events, without duplicates.
    events: u64,
    requests: u64,
    out_of_order: u64,
    last_at: Option<Instant>,
}

impl Received {
    fn record(&mut self, body: &Value) -> Result<()> {
        self.requests += 1;
        self.last_at = Some(Instant::now());
        for event in body.as_array().map_or(std::slice::from_ref(body), Vec::as_slice) {
            let text = event["data"]["content"]["body"]["text"].as_str();
            let number: u64 = text.context("the webhook event has no message text")?.parse()?;
            let next = self.next.entry(event["subject"].to_string()).or_default();
            if number >= *next {
                self.out_of_order += u64::from(number > *next);
                self.events += 1;
                *next = number + 1;
            }
        }
        Ok(())
    }
}

async fn respond(stream: TcpStream, delay: Duration, received: &Mutex<Received>) -> Result<()> {
    let mut stream = BufReader::new(stream);
    while let Some((_, body)) = request(&mut stream).await? {
        tokio::time::sleep(delay).await;
        received.lock().expect("the lock is not poisoned").record(&body)?;
        stream.get_mut().write_all(b"HTTP/1.1 204 No Content\r\n\r\n").await?;
    }
    Ok(())
}

async fn listen(listener: TcpListener, delay: Duration, received: Arc<Mutex<Received>>) {
    while let Ok((stream, _)) = listener.accept().await {
        let received = Arc::clone(&received);
        // After an error the node gets no response, and retries.
        tokio::spawn(async move { respond(stream, delay, &received).await.ok() });
    }
}

/// Writes at least `events` messages, and returns their number. The conversations take turns, as they do in real traffic.
async fn write_backlog(stage: &RunFixture, conversations: u64, events: u64) -> Result<u64> {
    let mut writers = Vec::new();
    for number in 0..conversations {
        writers.push(Writer::begin(stage, &format!("customer-{number}")).await?);
    }
    let rounds = events.div_ceil(conversations);
    for _ in 0..rounds {
        let writes = stream::iter(&mut writers).map(|writer| writer.write(Instant::now()));
        writes.buffer_unordered(CALLS_AT_ONCE).try_collect::<()>().await?;
    }
    Ok(rounds * conversations)
}

pub(super) async fn measure(args: &WebhooksArgs, events: u64) -> Result<Finding> {
    let temporary = tempfile::tempdir()?;
    let place = args.place.place(temporary.path())?;
    let load_before = load_average();
    let scenario = pairs::minimal_scenario("webhooks", "Delivery of a backlog to one slow webhook receiver")?;
    let mut stage = RunFixture::set(&place, &scenario, rand::random()).await?;
    args.output.introduce(&stage)?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/0", listener.local_addr()?);
    let received = Arc::new(Mutex::new(Received::default()));
    let listening = tokio::spawn(listen(
        listener,
        Duration::from_millis(args.delay_ms),
        Arc::clone(&received),
    ));

    let resources = format!("/v1/admin/tenants/{}/resources", stage.tenants[0].id);
    let secret = json!({ "value": "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw" });
    stage.put(0, &format!("{resources}/secret/ours"), &secret).await?;
    let mut webhook = json!({ "url": url, "secrets": ["ours"], "types": ["conversation.message"], "paused": true });
    for (name, value) in [("batch_size", args.batch_size), ("concurrency", args.concurrency)] {
        if let Some(value) = value {
            webhook[name] = json!(value);
        }
    }
    let path = format!("{resources}/webhook/backlog");
    stage.put(0, &path, &webhook).await?;
    args.output.say("writing the backlog\n")?;
    let expected = write_backlog(&stage, args.conversations, events).await?;

    webhook["paused"] = json!(false);
    let began = Instant::now();
    stage.put(0, &path, &webhook).await?;
    let is_over = || {
        let received = received.lock().expect("the lock is not poisoned");
        received.events >= expected || received.last_at.unwrap_or(began).elapsed() > LATE_MAX
    };
    while !is_over() {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    listening.abort();

    let received = std::mem::take(&mut *received.lock().expect("the lock is not poisoned"));
    let seconds = (received.last_at.unwrap_or_else(Instant::now) - began).as_secs_f64();
    let rate = received.events as f64 / seconds;
    let mut failures = Failures::default();
    failures.fault("not received", expected.saturating_sub(received.events));
    failures.fault("out of order", received.out_of_order);
    let text = format!(
        "\nwebhooks: {rate:.0} events/s ({} events in {} requests that took {} ms each)\n",
        received.events, received.requests, args.delay_ms
    );
    let metrics = json!({
        "events": received.events, "requests": received.requests, "events_per_second": rate,
        "delay_ms": args.delay_ms, "batch_size": args.batch_size, "concurrency": args.concurrency,
    });
    let environment = ModeEnvironment::of(&stage, &place, load_before);
    let finding = Finding::new("webhooks", environment, failures, metrics, text);
    stage.end().await?;
    Ok(finding)
}
