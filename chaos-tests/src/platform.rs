//! Simulated integrations: an unreliable webhook receiver, and a client that uploads files and resumes interrupted
//! uploads. They test that no webhook event (invariant M) and no file (invariant N) is lost.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::post;
use parking_lot::Mutex;
use protocol::token::{Role, unix_now_s};
use reqwest::Method;
use routing::ids::ConversationId;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::lab::net::Host;
use crate::oracle::FeedLine;
use crate::rest::{self, Rest};
use crate::world::{SUPERVISOR, TENANT, World};

/// How long the simulated file uploader waits between uploads.
const FILE_PAUSE: Duration = Duration::from_millis(1_500);
/// How long to wait for the webhook receiver to get all events after the clients stop sending.
const ALL_WITHIN: Duration = Duration::from_secs(60);

/// A file whose upload was acknowledged. Its content can be regenerated from the seed and the length.
#[derive(Clone, Debug)]
struct Sent {
    path: String,
    seed: u32,
    bytes: usize,
}

/// The result of verifying, at the end of a run, that uploaded files or channel messages arrived intact.
#[derive(Clone, Debug, Default)]
pub struct Found {
    /// The number of files or messages that were verified.
    pub read: u64,
    /// Descriptions of the files or messages that were lost, altered, duplicated or out of order.
    pub wrong: Vec<String>,
}

/// A running webhook receiver and file uploader. Dropping this value stops both.
pub struct Platform {
    received: Arc<Received>,
    sent: Arc<Mutex<Vec<Sent>>>,
    tasks: Vec<JoinHandle<()>>,
}

/// The webhook receiver's state, including the numbers of the accepted events in arrival order.
#[derive(Default)]
struct Received {
    taken: Mutex<Vec<u64>>,
    requests: AtomicU64,
    is_well: AtomicBool,
}

async fn receive(State(received): State<Arc<Received>>, body: String) -> StatusCode {
    // Stop failing at the end of the run, because an event that has failed repeatedly is retried only after minutes.
    let request = match received.is_well.load(Ordering::Relaxed) {
        true => 0,
        false => received.requests.fetch_add(1, Ordering::Relaxed) % 50,
    };
    match request {
        7 => return StatusCode::INTERNAL_SERVER_ERROR,
        23 => return StatusCode::SERVICE_UNAVAILABLE,
        31..36 => tokio::time::sleep(Duration::from_millis(300)).await,
        _ => {}
    }
    let event: Value = serde_json::from_str(&body).unwrap_or_default();
    let number: Option<u64> = event["id"].as_str().and_then(|id| id.rsplit('-').next()?.parse().ok());
    received.taken.lock().extend(number);
    // Simulate a lost response to a request that was processed.
    match request {
        41 => StatusCode::GATEWAY_TIMEOUT,
        _ => StatusCode::NO_CONTENT,
    }
}

impl Platform {
    /// Starts the webhook receiver, registers it with the tenant, and starts uploading files. Must be called inside the
    /// namespaces that [`crate::lab::enter`] creates.
    ///
    /// # Errors
    /// Returns an error if the receiver cannot listen, or if the webhook or the conversation for the uploads cannot be
    /// created.
    pub async fn start(world: &World) -> Result<Self> {
        let received = Arc::new(Received::default());
        let listener = TcpListener::bind((Host::Clients.address(), 0)).await?;
        let hook = json!({
            "url": format!("http://{}/hook", listener.local_addr()?), "secrets": ["chaos"], "types": ["conversation"],
        });
        let changes = json!({ "changes": [
            { "kind": "secret", "name": "chaos", "resource": { "value": "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw" } },
            { "kind": "webhook", "name": "chaos", "resource": hook },
        ]});
        let path = format!("/v1/admin/tenants/{TENANT}/resources");
        world.cluster.admin(1, Method::POST, &path, Some(&changes)).await?;
        let router = axum::Router::new()
            .route("/hook", post(receive))
            .with_state(received.clone());
        let serving = tokio::spawn(async move {
            if let Err(error) = axum::serve(listener, router).await {
                tracing::error!(%error, "the webhook receiver failed");
            }
        });
        let sent = Arc::default();
        let sender = Sender::begin(world, Arc::clone(&sent)).await?;
        Ok(Self {
            received,
            sent,
            tasks: vec![serving, tokio::spawn(sender.send_all())],
        })
    }

    /// Stops uploading files and stops injecting failures into the webhook receiver. An upload in progress is abandoned
    /// and is not verified later, because it was never acknowledged.
    pub fn fall_silent(&self) {
        self.tasks.iter().skip(1).for_each(JoinHandle::abort);
        self.received.is_well.store(true, Ordering::Relaxed);
    }

    /// Waits up to 60 seconds for the webhook receiver to get every transcript event in `feed`. Returns the feed
    /// positions of the events that it accepted, in arrival order.
    pub async fn received(&self, world: &mut World, feed: &[FeedLine]) -> Vec<u64> {
        let until = Instant::now() + ALL_WITHIN;
        loop {
            let taken = self.received.taken.lock().clone();
            let known: BTreeSet<u64> = taken.iter().copied().collect();
            let entries = feed.iter().filter(|line| line.entry.is_some());
            let missing: Vec<u64> = entries
                .map(|line| line.number)
                .filter(|number| !known.contains(number))
                .collect();
            if missing.is_empty() {
                return taken;
            }
            if Instant::now() > until {
                let path = format!("/v1/admin/tenants/{TENANT}/webhooks");
                let node = world.cluster.running().first().copied().unwrap_or(1);
                let status = world.cluster.admin(node, Method::GET, &path, None).await;
                let first: Vec<_> = missing.iter().take(20).collect();
                tracing::warn!(
                    "the webhook is missing {} events, starting with {first:?}; status: {status:?}",
                    missing.len()
                );
                return taken;
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// Downloads every acknowledged file from every running node and compares it with the uploaded content.
    ///
    /// # Errors
    /// Returns an error if a node cannot be reached. Missing or altered files are reported in the result instead.
    pub async fn read_files(&self, world: &mut World) -> Result<Found> {
        let (sent, token) = (self.sent.lock().clone(), world.token(Role::Supervisor, SUPERVISOR));
        let (http, mut found) = (reqwest::Client::new(), Found::default());
        for node in world.cluster.running() {
            let url = world.cluster.api_url(node)?;
            for file in &sent {
                let answer = rest::read(http.get(format!("{url}{}", file.path)).bearer_auth(&token)).await?;
                let status = answer.status();
                let bytes = answer.bytes().await?;
                found.read += 1;
                if bytes != content(file.seed, file.bytes) {
                    let wrong = format!(
                        "{} differs from the upload of {} bytes: node {node} returned {} bytes ({status})",
                        file.path,
                        file.bytes,
                        bytes.len()
                    );
                    found.wrong.push(wrong);
                }
            }
        }
        Ok(found)
    }
}

impl Drop for Platform {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

fn content(seed: u32, bytes: usize) -> Vec<u8> {
    let words = (0..).map(|n: u32| n.wrapping_add(seed).wrapping_mul(2_654_435_761).to_le_bytes());
    words.flatten().take(bytes).collect()
}

/// A client that uploads files with the resumable tus protocol, failing over between nodes.
struct Sender {
    http: reqwest::Client,
    urls: Vec<String>,
    token: String,
    conversation: ConversationId,
    sent: Arc<Mutex<Vec<Sent>>>,
}

impl Sender {
    /// Creates the conversation that receives the files. It is snoozed until tomorrow so that it is not offered to an
    /// agent.
    async fn begin(world: &World, sent: Arc<Mutex<Vec<Sent>>>) -> Result<Self> {
        let tomorrow_ms = 1_000 * (unix_now_s() + 86_400);
        let start = json!({ "customer": "sends files", "schedule": { "at_ms": tomorrow_ms } });
        let boss = Rest::supervisor(world, world.urls.clone());
        let started = boss.post("/v1/conversations", &start).await?;
        let conversation = started["receipt"]["conversation"]
            .as_str()
            .context("the response has no conversation ID")?;
        Ok(Self {
            http: reqwest::Client::builder().timeout(Duration::from_secs(10)).build()?,
            urls: world.urls.clone(),
            token: world.token(Role::Supervisor, SUPERVISOR),
            conversation: conversation.parse()?,
            sent,
        })
    }

    async fn send_all(self) {
        for seed in 0.. {
            let bytes = 70_000 + 10_000 * (seed as usize % 9);
            let path = self.send(&content(seed, bytes)).await;
            self.sent.lock().push(Sent { path, seed, bytes });
            tokio::time::sleep(FILE_PAUSE).await;
        }
    }

    /// Sends a request of the tus upload protocol to each node in turn, until `wanted` extracts a value from a
    /// successful response. Returns `None` after a short delay if no node succeeds.
    async fn ask<T>(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, String)],
        (body, wanted): (&[u8], impl Fn(&reqwest::Response) -> Option<T>),
    ) -> Option<T> {
        for url in &self.urls {
            let mut request = self
                .http
                .request(method.clone(), format!("{url}{path}"))
                .bearer_auth(&self.token);
            request = request.header("tus-resumable", "1.0.0").body(body.to_vec());
            for (name, value) in headers {
                request = request.header(*name, value);
            }
            let answer = request.send().await.ok().filter(|answer| answer.status().is_success());
            if let Some(found) = answer.as_ref().and_then(&wanted) {
                return Some(found);
            }
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
        None
    }

    /// Uploads a file, resuming after each failure, and returns its URL path.
    async fn send(&self, file: &[u8]) -> String {
        let text = |answer: &reqwest::Response, name| Some(answer.headers().get(name)?.to_str().ok()?.to_owned());
        let path = format!("/v1/conversations/{}/files", self.conversation);
        let length = [("upload-length", file.len().to_string())];
        let place = loop {
            let begun = self.ask(Method::POST, &path, &length, (b"", |answer| text(answer, "location")));
            if let Some(place) = begun.await {
                break place;
            }
        };
        loop {
            let offset = |answer: &reqwest::Response| text(answer, "upload-offset")?.parse::<usize>().ok();
            let Some(there) = self.ask(Method::HEAD, &place, &[], (b"", offset)).await else {
                continue;
            };
            if there == file.len() {
                return place;
            }
            let from = [
                ("upload-offset", there.to_string()),
                ("content-type", "application/offset+octet-stream".to_owned()),
            ];
            self.ask(Method::PATCH, &place, &from, (&file[there..], offset)).await;
        }
    }
}
