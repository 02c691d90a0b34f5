//! An HTTP client that times requests, and distinguishes a node's refusal from other errors.

use std::fmt;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use reqwest::{RequestBuilder, StatusCode};
use serde_json::Value;

/// The limit for one request, and for any wait. A slow build must be measured, not cut off.
pub(super) const TIMEOUT: Duration = Duration::from_secs(1_800);
/// How long a write is repeated while the node is overloaded.
const RETRY_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// An error response of a node, or an error exit of the `kaiwa` command.
#[derive(Debug)]
pub(super) struct Refusal(pub String);

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Refusal {}

/// A successful response.
pub(super) struct Response {
    /// The time until the whole body had arrived, in milliseconds.
    pub ms: f64,
    /// The body, as a JSON string if it is not JSON.
    pub body: Value,
}

/// A client for one port of one node, with its own connection pool.
#[derive(Clone)]
pub(super) struct Api {
    http: reqwest::Client,
    pub url: String,
}

impl Api {
    pub(super) fn new(url: String) -> Result<Self> {
        let http = reqwest::Client::builder()
            .timeout(TIMEOUT)
            // Drop idle connections before the node does, so that no request is sent on one that is being closed.
            .pool_idle_timeout(Duration::from_secs(4))
            .no_proxy()
            .build()?;
        Ok(Self { http, url })
    }

    pub(super) async fn get(&self, path: &str, token: &str) -> Result<Response> {
        let started = Instant::now();
        let request = self.http.get(format!("{}{path}", self.url)).bearer_auth(token);
        read(request.send().await?, started).await
    }

    /// Prepares a POST request for [`write()`].
    pub(super) fn post(&self, path: &str, token: &str) -> RequestBuilder {
        self.http.post(format!("{}{path}", self.url)).bearer_auth(token)
    }
}

/// Sends a request, and repeats it while the node is overloaded.
pub(super) async fn write(request: RequestBuilder) -> Result<Value> {
    let started = Instant::now();
    loop {
        let attempt = request.try_clone().context("the request cannot be repeated")?;
        let response = attempt.send().await?;
        let is_busy = [StatusCode::TOO_MANY_REQUESTS, StatusCode::SERVICE_UNAVAILABLE].contains(&response.status());
        if !is_busy || started.elapsed() > RETRY_TIMEOUT {
            return Ok(read(response, started).await?.body);
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

async fn read(response: reqwest::Response, started: Instant) -> Result<Response> {
    let (status, path) = (response.status(), response.url().path().to_owned());
    let bytes = response.bytes().await?;
    let ms = started.elapsed().as_secs_f64() * 1e3;
    let body: Value =
        serde_json::from_slice(&bytes).unwrap_or_else(|_| Value::from(String::from_utf8_lossy(&bytes).into_owned()));
    if !status.is_success() {
        let detail = body["detail"].as_str().unwrap_or_default();
        return Err(Refusal(format!("{path} returned {status}: {detail}")).into());
    }
    Ok(Response { ms, body })
}

/// Returns the ID in the response to `POST /v1/conversations`.
pub(super) fn started_conversation(response: &Value) -> Result<String> {
    let id = response["receipt"]["conversation"].as_str();
    Ok(id.context("the response has no conversation ID")?.to_owned())
}

/// Waits until `is_done` returns `true`. `what` names the awaited event in the error.
pub(super) async fn wait_until(
    what: &str,
    timeout: Duration,
    mut is_done: impl AsyncFnMut() -> Result<bool>,
) -> Result<()> {
    let started = Instant::now();
    while !is_done().await? {
        ensure!(started.elapsed() < timeout, "timed out waiting for {what}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}
