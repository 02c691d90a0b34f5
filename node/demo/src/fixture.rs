//! What all of a demo's actors share: where the nodes are, who is who, tokens, the tracker, the ticker.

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

/// Who is who in the sample tenant.
#[derive(Clone, Debug, Default)]
pub(super) struct Personas {
    /// Queues by id.
    pub queues: BTreeMap<QueueId, String>,
    /// Agents that are played.
    pub played: Vec<String>,
    /// Who of them serves which queue.
    pub members: BTreeMap<QueueId, Vec<(AgentId, String)>>,
    /// The agent that is left to the person who looks.
    pub yours: String,
    /// A supervisor.
    pub supervisor: String,
}

/// What all share.
pub(super) struct Fixture {
    /// Nodes' public URLs.
    pub urls: Vec<String>,
    /// Tokens.
    pub issuer: TokenIssuer,
    /// Who is who.
    pub personas: Personas,
    /// Statistics and ledgers.
    pub tracker: Tracker,
    /// What happens.
    pub ticker: Ticker,
    /// Grows at each kill: customers then say something soon, so that the pause can be seen.
    pub nudge: watch::Sender<u64>,
    /// No more customers; those who are there come to an end.
    pub draining: CancellationToken,
    /// Everybody goes home.
    pub shutdown: CancellationToken,
}

impl Fixture {
    /// Name of a queue.
    pub(super) fn queue(&self, queue: QueueId) -> &str {
        self.personas.queues.get(&queue).map_or("a queue", String::as_str)
    }

    /// A client for somebody, with a number that no client had before. `signed`: what their token says of them.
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

    /// Says something and waits for the acknowledgement, which goes into the tracker. `false`: it was refused, or the
    /// client has ended.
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

    /// Waits for a command that is no message.
    pub(super) async fn done(&self, pending: PendingAck) -> Result<Ack, ClientError> {
        let sent = Instant::now();
        let result = pending.await;
        if result.is_ok() {
            self.tracker.done(sent.elapsed());
        }
        result
    }
}

/// A client's events, with an eye on its connection.
pub(super) struct Connected {
    events: ClientEvents,
    lost_at: Option<Instant>,
}

impl Connected {
    /// The next event; what is about the connection is written into the tracker first. `None`: the client has ended.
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
                tracing::warn!(%conversation, have, prev, "an entry did not follow on the one before it");
            }
            Some(ClientEvent::Refused { code, detail }) => {
                fixture
                    .ticker
                    .tell(Kind::Fault, format!("A client was refused: {code}: {detail}"));
            }
            _ => {}
        }
        event
    }
}

/// A random time between two, in milliseconds.
pub(super) fn between(from_ms: u64, to_ms: u64) -> Duration {
    Duration::from_millis(rand::rng().random_range(from_ms..=to_ms))
}

/// True so many times in a hundred.
pub(super) fn percent(chance: u32) -> bool {
    rand::rng().random_range(0..100) < chance
}
