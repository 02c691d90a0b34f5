//! The operations that use HTTP or LMTP.

use std::fmt;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use bytes::Bytes;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use protocol::token::Role;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};

use super::mix::{Mix, Operation};
use crate::lmtp;
use crate::modes::history::text::{Transcript, search_term};
use crate::run::fixture::{RunFixture, Tenant};

/// The number of supervisors who share the searches and reports. Each has a rate limit of their own.
pub(super) const SUPERVISORS: usize = 16;
const TIMEOUT: Duration = Duration::from_secs(30);
/// How long the cluster may take to recover from an overload.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The number of attempts after a permanent error, which a node also returns until it learns of a new tenant or key.
const ATTEMPTS_MIN: usize = 4;

/// A failed request.
#[derive(Debug)]
pub(crate) struct Failure {
    /// The API's error code, or the kind of transport error.
    pub code: String,
    detail: String,
    is_transient: bool,
}

impl Failure {
    fn new(code: &str, detail: impl fmt::Display, is_transient: bool) -> Self {
        Self {
            code: code.to_owned(),
            detail: format!("{detail:#}"),
            is_transient,
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code, self.detail)
    }
}

impl std::error::Error for Failure {}

impl From<reqwest::Error> for Failure {
    fn from(error: reqwest::Error) -> Self {
        let code = if error.is_timeout() {
            "timeout"
        } else {
            "connection_failed"
        };
        Self::new(code, anyhow::Error::from(error), true)
    }
}

/// Sends a request once, and returns the body of a successful response.
pub(crate) async fn send(request: RequestBuilder) -> Result<Bytes, Failure> {
    let response = request.send().await?;
    let status = response.status();
    let body = response.bytes().await?;
    if status.is_success() {
        return Ok(body);
    }
    let problem: Value = serde_json::from_slice(&body).unwrap_or_default();
    Err(Failure::new(
        problem["code"].as_str().unwrap_or(status.as_str()),
        problem["detail"].as_str().unwrap_or("unexpected response"),
        status.is_server_error() || status.as_u16() == 429,
    ))
}

/// Like [`send`], but parses the body.
pub(crate) async fn send_json(request: RequestBuilder) -> Result<Value, Failure> {
    let body = send(request).await?;
    serde_json::from_slice(&body).map_err(|error| Failure::new("invalid_response", error, false))
}

/// Repeats a request that is not measured, for up to [`RECOVERY_TIMEOUT`]. `request` receives the attempt's index.
pub(crate) async fn retry<T, F>(request: impl Fn(usize) -> F) -> Result<T, Failure>
where
    F: Future<Output = Result<T, Failure>>,
{
    let (started, mut attempts) = (Instant::now(), 0);
    loop {
        let result = request(attempts).await;
        attempts += 1;
        let may_succeed = result
            .as_ref()
            .is_err_and(|failure| failure.is_transient || attempts < ATTEMPTS_MIN);
        if !may_succeed || started.elapsed() > RECOVERY_TIMEOUT {
            return result;
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// A client that performs operations in the test tenant, spread over all nodes.
pub(super) struct Requests {
    pub tenant: Tenant,
    urls: Vec<String>,
    http: reqwest::Client,
    lmtp: Vec<SocketAddr>,
    mailbox: String,
    seed: u64,
    /// The number of operations so far, which makes customers and message IDs unique.
    count: AtomicU64,
}

impl Requests {
    pub(super) fn new(cluster: &RunFixture, tenant: Tenant, mailbox: String, seed: u64) -> Result<Self> {
        let http = reqwest::Client::builder()
            .timeout(TIMEOUT)
            // A request on a connection that the node is closing as idle would count as the cluster's failure.
            .pool_idle_timeout(Duration::from_secs(4))
            .no_proxy()
            .build()?;
        Ok(Self {
            tenant,
            urls: cluster.urls.clone(),
            http,
            lmtp: cluster.mail.clone(),
            mailbox,
            seed,
            count: AtomicU64::new(0),
        })
    }

    /// Returns the URL of the node at index `node`, modulo the number of nodes.
    pub(super) fn url(&self, node: usize) -> &str {
        &self.urls[node % self.urls.len()]
    }

    fn request(&self, node: usize, method: Method, path: &str, token: &str) -> RequestBuilder {
        self.http
            .request(method, format!("{}{path}", self.url(node)))
            .bearer_auth(token)
    }

    fn token(&self, role: Role, number: usize) -> Result<String, Failure> {
        let token = self.tenant.token(role, &format!("{}-{number}", role.as_str()));
        token.map_err(|error| Failure::new("invalid_token", error, false))
    }

    /// Waits until every operation of the mix works on every node. A search waits for the index, so the next trial does
    /// not inherit a backlog.
    pub(super) async fn wait_until_ready(&self, mix: &Mix) -> Result<()> {
        let others = mix.requests().filter(|operation| *operation != Operation::Search);
        for operation in others.chain([Operation::Search]) {
            let nodes = 0..self.urls.len().max(self.lmtp.len());
            let probes = nodes.map(|node| retry(move |_| self.perform(operation, node)));
            let probed = futures::future::try_join_all(probes).await;
            probed.with_context(|| format!("the operation `{}` fails without load", operation.name()))?;
        }
        Ok(())
    }

    /// Performs one of [`Mix::requests`] through a node, without retries.
    pub(super) async fn perform(&self, operation: Operation, node: usize) -> Result<(), Failure> {
        let number = self.count.fetch_add(1, Ordering::Relaxed);
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed + number);
        let (path, query) = match operation {
            Operation::Chat => unreachable!("chat messages are sent over WebSockets"),
            Operation::Conversation => return self.start_and_close(node, number).await,
            Operation::Email => return self.email(node, number).await,
            Operation::Search => ("/v1/search", vec![("text", search_term(&mut rng, number + 1))]),
            Operation::Reports => {
                let today = Timestamp::now().to_zoned(TimeZone::UTC).date().to_string();
                let report = ["overview", "agents", "queues"][rng.random_range(0..3_usize)].to_owned();
                (
                    "/v1/reports/summary",
                    vec![("report", report), ("from", today.clone()), ("to", today)],
                )
            }
        };
        let token = self.token(Role::Supervisor, number as usize % SUPERVISORS)?;
        send(self.request(node, Method::GET, path, &token).query(&query))
            .await
            .map(drop)
    }

    async fn start_and_close(&self, node: usize, number: u64) -> Result<(), Failure> {
        let token = self.token(Role::Customer, number as usize)?;
        let text = Transcript::generate(self.seed, number, 1).messages.concat();
        let body = json!({ "message": { "text": text } });
        let started = send_json(
            self.request(node, Method::POST, "/v1/conversations", &token)
                .json(&body),
        )
        .await?;
        let id = started["receipt"]["conversation"].as_str();
        let id = id.ok_or_else(|| Failure::new("invalid_response", "the conversation ID is missing", false))?;
        self.close(node, id, &token).await
    }

    /// Closes a conversation unless it is closed already.
    pub(super) async fn close(&self, node: usize, id: &str, token: &str) -> Result<(), Failure> {
        let (path, body) = (format!("/v1/conversations/{id}/close"), json!({}));
        match send(self.request(node, Method::POST, &path, token).json(&body)).await {
            Err(failure) if failure.code != "wrong_state" => Err(failure),
            _ => Ok(()),
        }
    }

    async fn email(&self, node: usize, number: u64) -> Result<(), Failure> {
        let server = self.lmtp[node % self.lmtp.len()];
        // A sender with many open conversations would be quarantined. Being unique, the address is also a message ID.
        let from = format!("sender{number}@mail.example");
        let text = Transcript::generate(self.seed, number, 8).messages.join("\n");
        match tokio::time::timeout(TIMEOUT, lmtp::deliver(server, &from, &self.mailbox, &from, &text)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => {
                let is_deferred = error.to_string().starts_with('4');
                let code = if is_deferred { "email_deferred" } else { "email_failed" };
                Err(Failure::new(code, error.context(server), is_deferred))
            }
            Err(_) => Err(Failure::new("timeout", server, true)),
        }
    }
}
