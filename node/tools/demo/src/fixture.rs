//! State shared by the demo's simulated clients.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::Context;
use local_cluster::ledger::Side;
use parking_lot::Mutex;
use rand::Rng;
use routing::ids::{AgentId, ConversationId, QueueId};
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use super::ticker::{Kind, Ticker};
use super::tracker::Tracker;
use crate::token_issuer::TokenIssuer;
use client::{Client, ClientError, ClientEvent, ClientEvents, PendingAck};
use protocol::attribute::Attributes;
use protocol::frames::Ack;
use protocol::token::{KeyError, Role};

const RETRY_FOR: Duration = Duration::from_secs(30);

/// The queues and staff of the sample tenant.
#[derive(Clone, Debug, Default)]
pub(super) struct Personas {
    /// Queue names by ID.
    pub queues: BTreeMap<QueueId, String>,
    /// Agent IDs by name.
    pub agents: BTreeMap<String, AgentId>,
    /// The names of each agent's queues and skills, by the agent's name.
    pub abilities: BTreeMap<String, BTreeSet<String>>,
    /// The names of the simulated agents.
    pub played: Vec<String>,
    /// The ID and name of each simulated agent, by queue.
    pub members: BTreeMap<QueueId, Vec<(AgentId, String)>>,
    /// The name of the agent account that the person running the demo signs in as. This agent is not simulated.
    pub yours: String,
    /// The agents that the person running the demo can sign in as, by role. They are not simulated.
    pub accounts: BTreeMap<String, AgentId>,
    /// The name of a simulated agent who is a supervisor.
    pub supervisor: String,
}

/// The cluster addresses, credentials and statistics that the demo's tasks share.
pub(super) struct Fixture {
    /// The base URL of each node's public API.
    pub urls: Vec<String>,
    /// The base URL of each node's admin API.
    pub admin_urls: Vec<String>,
    /// The key of the admin API.
    pub admin_key: String,
    /// The base URL of the demo's load balancer.
    pub url: String,
    /// The address at which each node accepts email.
    pub lmtp: Vec<SocketAddr>,
    /// A client that follows no redirects.
    pub http: reqwest::Client,
    /// The password of the person who runs the demo.
    pub password: String,
    /// The secret with which the simulated messaging providers authenticate.
    pub provider_secret: String,
    /// The scripted replies that remain in each live chat. They are shared, because a chat can be transferred.
    pub replies: Mutex<HashMap<ConversationId, VecDeque<String>>>,
    /// Signs tokens for the sample tenant.
    pub issuer: TokenIssuer,
    /// The queues and staff of the sample tenant.
    pub personas: Personas,
    /// The demo's statistics and its record of acknowledged messages.
    pub tracker: Tracker,
    /// The activity log of the cluster panel.
    pub ticker: Ticker,
    /// Incremented when a node is killed. Each simulated customer responds by sending a message, which measures the
    /// failover delay.
    pub nudge: watch::Sender<u64>,
    /// Notified while the cluster panel is open, which needs chats to show a failover.
    pub watched: Notify,
    /// Canceled when the demo begins to stop. No new customers arrive, and current ones finish their conversations.
    pub draining: CancellationToken,
    /// Canceled when all simulated clients must disconnect.
    pub shutdown: CancellationToken,
}

impl Fixture {
    /// Calls the public API as the agent with the given name. A `body` of `null` is not sent.
    pub(super) async fn call(
        &self,
        agent: &str,
        method: reqwest::Method,
        path: &str,
        body: Value,
    ) -> anyhow::Result<Value> {
        let role = if agent == self.personas.supervisor {
            Role::Supervisor
        } else {
            Role::Agent
        };
        let mut request = self.http.request(method, format!("{}{path}", self.url));
        if !body.is_null() {
            request = request.json(&body);
        }
        let request = request.bearer_auth(self.issuer.token(role, agent)?);
        Ok(send_with_retries(request).await?.json().await?)
    }

    /// Calls the public API as the simulated supervisor.
    pub(super) async fn supervise(&self, method: reqwest::Method, path: &str, body: Value) -> anyhow::Result<Value> {
        self.call(&self.personas.supervisor, method, path, body).await
    }

    /// Starts a request to the admin API of a node that is running. `path` is relative to that of the sample tenant.
    pub(super) async fn admin_request(
        &self,
        method: reqwest::Method,
        path: &str,
    ) -> anyhow::Result<reqwest::RequestBuilder> {
        for url in &self.admin_urls {
            if TcpStream::connect(url.trim_start_matches("http://")).await.is_ok() {
                let url = format!("{url}/v1/admin/tenants/{}{path}", self.issuer.tenant);
                return Ok(self.http.request(method, url).bearer_auth(&self.admin_key));
            }
        }
        anyhow::bail!("no node is running")
    }

    /// Sends an [`Self::admin_request`]. A `body` of `null` is not sent.
    pub(super) async fn admin(&self, method: reqwest::Method, path: &str, body: Value) -> anyhow::Result<Value> {
        let mut request = self.admin_request(method, path).await?;
        if !body.is_null() {
            request = request.json(&body);
        }
        Ok(send_with_retries(request).await?.json().await?)
    }

    /// Connects a client as the user `subject`, with a random client instance ID. `signed` holds the trusted attributes
    /// to put in the user's token.
    pub(super) fn client(
        &self,
        role: Role,
        subject: &str,
        signed: Attributes,
    ) -> Result<(Client, Connected), KeyError> {
        let token = self.issuer.token_of(role, subject, signed)?;
        let instance = rand::rng().random_range(1..1_u64 << 53);
        let (client, events) = Client::connect(self.urls.clone(), token, instance);
        Ok((client, Connected { events, lost_at: None }))
    }

    /// Sends a message, waits for its acknowledgment and records it in the tracker. Returns `false` if the message was
    /// rejected or the client has stopped.
    pub(super) async fn say(&self, client: &Client, conversation: ConversationId, by: Side, text: &str) -> bool {
        let sent = Instant::now();
        match client.message(conversation, text).await {
            Ok(ack) => {
                self.tracker
                    .acknowledged(conversation, by, text, ack.seq, sent.elapsed());
                true
            }
            Err(ClientError::Refused { .. }) => {
                self.tracker.refused();
                false
            }
            Err(_) => false,
        }
    }

    /// Waits for the server to acknowledge a command, and records the latency in the demo's outage statistics. Use it
    /// for commands other than chat messages.
    pub(super) async fn done(&self, pending: PendingAck) -> Result<Ack, ClientError> {
        let sent = Instant::now();
        let result = pending.await;
        if result.is_ok() {
            self.tracker.done(sent.elapsed());
        }
        result
    }
}

/// A wrapper around a simulated client's event stream. It records reconnects and missed transcript entries in the
/// demo's statistics.
pub(super) struct Connected {
    events: ClientEvents,
    lost_at: Option<Instant>,
}

impl Connected {
    /// Returns the client's next event, or `None` if the client has stopped. Reconnects and gaps are recorded in the
    /// tracker.
    pub(super) async fn next(&mut self, fixture: &Fixture) -> Option<ClientEvent> {
        let event = self.events.recv().await;
        match &event {
            Some(ClientEvent::Disconnected { .. }) => {
                self.lost_at.get_or_insert_with(Instant::now);
            }
            Some(ClientEvent::Connected { .. }) => {
                if let Some(lost_at) = self.lost_at.take() {
                    fixture.tracker.reconnected(lost_at.elapsed());
                }
            }
            Some(ClientEvent::Gap {
                conversation,
                have,
                prev,
            }) => {
                fixture.tracker.gap();
                tracing::warn!(%conversation, have, prev, "a client detected a gap between transcript entries");
            }
            Some(ClientEvent::Refused { code, detail }) => {
                fixture.ticker.log_activity(
                    Kind::Fault,
                    format!("A client connection was rejected: {code}: {detail}"),
                );
            }
            _ => {}
        }
        event
    }
}

/// Sends a request, and repeats it under the same idempotency key while the cluster has no leader.
pub(super) async fn send_with_retries(request: reqwest::RequestBuilder) -> anyhow::Result<reqwest::Response> {
    let request = request.header("idempotency-key", format!("{}-1", rand::random::<u64>()));
    let deadline = Instant::now() + RETRY_FOR;
    loop {
        let attempt = request.try_clone().context("the request cannot be repeated")?;
        let response = attempt.timeout(RETRY_FOR).send().await?;
        let (status, path) = (response.status(), response.url().path().to_owned());
        if status.is_success() {
            return Ok(response);
        }
        if !status.is_server_error() || Instant::now() > deadline {
            anyhow::bail!("{path} responded with {status}: {}", response.text().await?);
        }
        tokio::time::sleep(between(200, 400)).await;
    }
}

/// Returns a random duration between `from_ms` and `to_ms` milliseconds, inclusive.
pub(super) fn between(from_ms: u64, to_ms: u64) -> Duration {
    Duration::from_millis(rand::rng().random_range(from_ms..=to_ms))
}

/// Returns `true` with a probability of `chance` percent.
pub(super) fn percent(chance: u32) -> bool {
    rand::rng().random_range(0..100) < chance
}
