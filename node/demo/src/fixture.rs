//! State shared by the demo's simulated clients.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use local_cluster::ledger::Side;
use rand::Rng;
use routing::ids::{AgentId, ConversationId, QueueId};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::ticker::{Kind, Ticker};
use super::tracker::Tracker;
use crate::token_issuer::TokenIssuer;
use client::{Client, ClientError, ClientEvent, ClientEvents, PendingAck};
use protocol::attribute::Attributes;
use protocol::frames::Ack;
use protocol::token::{KeyError, Role};

/// The queues and staff of the sample tenant.
#[derive(Clone, Debug, Default)]
pub(super) struct Personas {
    /// Queue names by ID.
    pub queues: BTreeMap<QueueId, String>,
    /// The names of the simulated agents.
    pub played: Vec<String>,
    /// The ID and name of each simulated agent, by queue.
    pub members: BTreeMap<QueueId, Vec<(AgentId, String)>>,
    /// The name of the agent account that the person running the demo signs in as. This agent is not simulated.
    pub yours: String,
    /// The name of an agent who is a supervisor.
    pub supervisor: String,
}

/// The cluster addresses, credentials and statistics that the demo's tasks share.
pub(super) struct Fixture {
    /// The base URL of each node's public API.
    pub urls: Vec<String>,
    /// Signs tokens for the sample tenant.
    pub issuer: TokenIssuer,
    /// The queues and staff of the sample tenant.
    pub personas: Personas,
    /// The demo's statistics and its record of acknowledged messages.
    pub tracker: Tracker,
    /// The activity log shown on the demo page.
    pub ticker: Ticker,
    /// Incremented when a node is killed. Each simulated customer responds by sending a message, which measures the
    /// failover delay.
    pub nudge: watch::Sender<u64>,
    /// Canceled when the demo begins to stop. No new customers arrive, and current ones finish their conversations.
    pub draining: CancellationToken,
    /// Canceled when all simulated clients must disconnect.
    pub shutdown: CancellationToken,
}

impl Fixture {
    /// Returns the queue's name, or a placeholder if the ID is unknown.
    pub(super) fn queue(&self, queue: QueueId) -> &str {
        self.personas.queues.get(&queue).map_or("unknown queue", String::as_str)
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

/// Returns a random duration between `from_ms` and `to_ms` milliseconds, inclusive.
pub(super) fn between(from_ms: u64, to_ms: u64) -> Duration {
    Duration::from_millis(rand::rng().random_range(from_ms..=to_ms))
}

/// Returns `true` with a probability of `chance` percent.
pub(super) fn percent(chance: u32) -> bool {
    rand::rng().random_range(0..100) < chance
}
