//! The way to the cluster: one node after the other, until one answers.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use axum::body::Bytes;
use backon::{ExponentialBuilder, Retryable};
use protocol::bridge::{CallPlan, CallReport, OpenCalls};
use reqwest::{Client, Method, RequestBuilder, Response, StatusCode};
use routing::ids::ConversationId;
use routing::limits::CALL_RETENTION_MS;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::BridgeArgs;

/// Longer than a node waits for changes.
const ANSWER_MAX: Duration = Duration::from_secs(8);
/// Longer than a model may take.
const UPLOAD_MAX: Duration = Duration::from_secs(900);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const UPLOAD_PAUSE_MAX: Duration = Duration::from_secs(120);
/// Of recordings that wait in memory for the cluster or its model: eighteen hours.
const UNSENT_MAX_BYTES: usize = 1 << 30;

#[derive(Debug, thiserror::Error)]
#[error("{0}: {1}")]
struct Refused(StatusCode, String);

/// Recording is switched off, or the call is forgotten.
fn is_final(error: &anyhow::Error) -> bool {
    matches!(
        error.downcast_ref(),
        Some(Refused(StatusCode::FORBIDDEN | StatusCode::NOT_FOUND, _))
    )
}

pub(super) struct Nodes {
    client: Client,
    urls: Vec<String>,
    pub secret: String,
    current: AtomicUsize,
    in_trouble: AtomicBool,
    unsent: Semaphore,
}

impl Nodes {
    pub(super) fn new(args: &BridgeArgs, secret: String) -> Result<Self> {
        let mut urls = Vec::new();
        for node in &args.nodes {
            let mut url = node.clone();
            url.path_segments_mut()
                .map_err(|()| anyhow!("--node {node}: it is written http://HOST:PORT or https://HOST"))?
                .pop_if_empty()
                .extend(["v1", "voice-lines", &args.tenant, &args.voice_line]);
            urls.push(url.into());
        }
        let client = Client::builder()
            .timeout(ANSWER_MAX)
            .connect_timeout(Duration::from_secs(2));
        Ok(Self {
            client: client.build()?,
            urls,
            secret,
            current: AtomicUsize::new(0),
            in_trouble: AtomicBool::new(false),
            unsent: Semaphore::new(UNSENT_MAX_BYTES),
        })
    }

    /// One try; after a failure the next goes to another node.
    async fn ask(
        &self,
        method: Method,
        path: &str,
        with: impl FnOnce(RequestBuilder) -> RequestBuilder,
    ) -> Result<Response> {
        let at = self.current.load(Ordering::Relaxed);
        let request = self.client.request(method, format!("{}/{path}", self.urls[at]));
        let answer = with(request.bearer_auth(&self.secret)).send().await;
        if answer.as_ref().is_ok_and(|answer| answer.status().is_success()) {
            return Ok(answer?);
        }
        // Of all calls that fail there, one turns to the next.
        let _ = (self.current).compare_exchange(at, (at + 1) % self.urls.len(), Ordering::Relaxed, Ordering::Relaxed);
        let answer = answer?;
        let status = answer.status();
        let problem: serde_json::Value = answer.json().await.unwrap_or_default();
        bail!(Refused(
            status,
            problem["detail"].as_str().unwrap_or_default().to_owned()
        ))
    }

    pub(super) fn are_away(&self) -> bool {
        self.in_trouble.load(Ordering::Relaxed)
    }

    /// Logs when trouble begins and ends, and not each try.
    async fn or_pause<T>(&self, tried: Result<T>) -> Option<T> {
        match (self.in_trouble.swap(tried.is_err(), Ordering::Relaxed), &tried) {
            (false, Err(error)) => tracing::warn!("calls stay as they are until a node answers: {error:#}"),
            (true, Ok(_)) => tracing::info!("a node answers again"),
            _ => {}
        }
        if tried.is_err() {
            sleep(RETRY_PAUSE).await;
        }
        tried.ok()
    }

    pub(super) async fn open_calls(&self) -> Vec<CallReport> {
        loop {
            let asked = self.ask(Method::GET, "calls", |request| request.timeout(10 * ANSWER_MAX));
            let tried = async { Ok(asked.await?.json().await?) };
            if let Some(OpenCalls { calls }) = self.or_pause(tried.await).await {
                return calls;
            }
        }
    }

    /// `None`: to be tried again.
    pub(super) async fn report(&self, report: &CallReport) -> Option<CallPlan> {
        let asked = self.ask(Method::POST, "calls", |request| request.json(report));
        let tried = async { Ok(asked.await?.json().await?) };
        self.or_pause(tried.await).await
    }

    /// Until the plan may have changed.
    pub(super) async fn changed(&self, conversation: ConversationId, mark: &str) {
        let path = format!("changes?conversation={conversation}&mark={mark}");
        self.or_pause(self.ask(Method::GET, &path, |request| request).await)
            .await;
    }

    /// Tries for as long as a call that has ended takes recordings.
    pub(super) async fn upload(&self, conversation: ConversationId, at_ms: u64, wav: Bytes) -> Result<()> {
        let Ok(_room) = self.unsent.try_acquire_many(wav.len().try_into()?) else {
            bail!("{UNSENT_MAX_BYTES} bytes of recordings wait already");
        };
        let path = format!("files?conversation={conversation}&at_ms={at_ms}");
        let until = Instant::now() + Duration::from_millis(CALL_RETENTION_MS);
        let backoff = ExponentialBuilder::new()
            .with_min_delay(RETRY_PAUSE)
            .with_max_delay(UPLOAD_PAUSE_MAX)
            .without_max_times();
        let attempt = || {
            self.ask(Method::POST, &path, |request| {
                request.timeout(UPLOAD_MAX).body(wav.clone())
            })
        };
        attempt
            .retry(backoff)
            .when(|error| Instant::now() < until && !is_final(error))
            .notify(|error, _| tracing::warn!(%conversation, "a recording is sent again: {error:#}"))
            .await
            .map(drop)
    }
}
