//! Agents and customers that a test controls step by step.
//!
//! Their events go into the shared client log for the invariant checks. Agents also store each frame that they receive,
//! so that a test can wait for frames and count them.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use client::{Client, ClientEvent, ClientEvents};
use protocol::frames::{Attribute, ClientFrame, RequestedPresence, ScheduledFor, ServerFrame, Text, web_chat};
use protocol::token::Role;
use routing::event::OfferOutcome;
use routing::ids::{AgentId, ConversationId, Epoch, Millis};
use tokio::task::JoinHandle;

use crate::client_log::SharedClientLog;
use crate::clients::{note, turned};
use crate::fixture::now_ms;
use crate::world::World;

/// The maximum time that a scripted test waits for an expected event.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

/// Polls `found` until it returns a value. `what` describes the awaited condition for the error message.
///
/// # Errors
/// Returns an error if `found` returns no value within [`WAIT_TIMEOUT`].
pub async fn until<T>(what: &str, mut found: impl FnMut() -> Option<T>) -> Result<T> {
    let until = Instant::now() + WAIT_TIMEOUT;
    loop {
        if let Some(found) = found() {
            return Ok(found);
        }
        if Instant::now() > until {
            bail!("timed out after {WAIT_TIMEOUT:?} waiting until {what}");
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// An agent or supervisor client that a test controls step by step.
pub struct ScriptedAgent {
    /// The agent's name in the tenant's configuration.
    pub name: String,
    /// The agent's WebSocket client.
    pub client: Client,
    heard: Arc<ReceivedEvents>,
    client_log: SharedClientLog,
    task: JoinHandle<()>,
}

#[derive(Default)]
struct ReceivedEvents {
    id: OnceLock<AgentId>,
    subject: OnceLock<String>,
    accepts: AtomicBool,
    frames: Mutex<Vec<ServerFrame>>,
    /// Each change of the connection: its time, and the reason for its loss or `None` if it was established.
    connections: Mutex<Vec<(Millis, Option<String>)>>,
}

impl ReceivedEvents {
    fn record_connection(&self, event: &ClientEvent) {
        let loss = match event {
            ClientEvent::Connected { .. } => None,
            ClientEvent::Disconnected { why, .. } => Some(why.clone()),
            _ => return,
        };
        let mut connections = self.connections.lock().expect("the lock is poisoned");
        // Most attempts during an outage fail for the same reason.
        if connections.last().is_none_or(|(_, last)| *last != loss) {
            connections.push((now_ms(), loss));
        }
    }
}

impl ScriptedAgent {
    /// Connects an agent without signing them in. `number` selects the first node to try, and `accepts` sets whether
    /// offers are accepted automatically.
    pub fn open(
        world: &World,
        client_log: &SharedClientLog,
        number: usize,
        name: &str,
        role: Role,
        accepts: bool,
    ) -> Self {
        let urls = turned(&world.cluster.api_urls(), number);
        let (client, events) = Client::connect(urls, world.token(role, name), 1);
        let heard = Arc::new(ReceivedEvents::default());
        heard.accepts.store(accepts, Ordering::Relaxed);
        let task = tokio::spawn(listen(
            name.to_owned(),
            client.clone(),
            Arc::clone(&heard),
            client_log.clone(),
            events,
        ));
        Self {
            name: name.to_owned(),
            client,
            heard,
            client_log: client_log.clone(),
            task,
        }
    }

    /// Signs the agent in, and waits until their ID is known.
    ///
    /// # Errors
    /// Returns an error if the sign-in is rejected or no welcome frame arrives in time.
    pub async fn sign_in(&self) -> Result<()> {
        self.client
            .sign_in()
            .await
            .with_context(|| format!("{} failed to sign in", self.name))?;
        until("the welcome frame arrives", || self.heard.id.get().copied()).await?;
        Ok(())
    }

    /// Returns the agent's ID. Panics if the agent has not connected yet.
    pub fn id(&self) -> AgentId {
        *self.heard.id.get().expect("the agent has not signed in")
    }

    /// Sets the agent's status to available, or to away if `available` is `false`.
    ///
    /// # Errors
    /// Returns an error if the command is rejected or the client is closed.
    pub async fn is(&self, available: bool) -> Result<()> {
        let presence = match available {
            true => RequestedPresence::Available,
            false => RequestedPresence::Away {
                reason: "lunch".to_owned(),
            },
        };
        let change = self.client.command(ClientFrame::Presence { number: 0, presence });
        change
            .await
            .with_context(|| format!("{} failed to change their status", self.name))?;
        Ok(())
    }

    /// Sets whether the agent accepts offers automatically. Enabling this also accepts the offers that are currently
    /// open.
    pub fn accepts(&self, every: bool) {
        self.heard.accepts.store(every, Ordering::Relaxed);
        if every {
            for (conversation, offer) in self.all_offers() {
                if self.offer_ends(conversation, offer.epoch).is_empty() {
                    drop(self.client.accept(conversation, offer.epoch));
                }
            }
        }
    }

    /// Returns the values that the function `of` extracts from the WebSocket frames that this agent has received, in
    /// order. Frames for which it returns `None` are skipped.
    pub fn heard<T>(&self, of: impl FnMut(&ServerFrame) -> Option<T>) -> Vec<T> {
        let frames = self.heard.frames.lock().expect("the lock is poisoned");
        frames.iter().filter_map(of).collect()
    }

    /// Returns all offers that the agent has received, in order.
    pub fn all_offers(&self) -> Vec<(ConversationId, Offer)> {
        self.heard(|frame| match frame {
            ServerFrame::Offered {
                conversation,
                epoch,
                at_ms,
                deadline_ms,
                ..
            } => Some((
                *conversation,
                Offer {
                    epoch: *epoch,
                    at_ms: *at_ms,
                    deadline_ms: *deadline_ms,
                },
            )),
            _ => None,
        })
    }

    /// Returns the offers that the agent has received for one conversation, in order.
    pub fn offers(&self, of: ConversationId) -> Vec<Offer> {
        let all = self.all_offers().into_iter().filter(|(id, _)| *id == of);
        all.map(|(_, offer)| offer).collect()
    }

    /// Returns the timestamp and outcome of each `OfferEnded` frame that this agent received for one offer. The
    /// conversation `of` and the epoch `under` identify the offer. A correct cluster sends at most one such frame.
    pub fn offer_ends(&self, of: ConversationId, under: Epoch) -> Vec<(Millis, OfferOutcome)> {
        self.heard(|frame| match frame {
            ServerFrame::OfferEnded {
                conversation,
                epoch,
                outcome,
                at_ms,
                ..
            } if *conversation == of && *epoch == under => Some((*at_ms, outcome.clone())),
            _ => None,
        })
    }

    /// Describes the conversation's offers, how they ended and when the agent was connected, for a failed check.
    pub fn describe_offers(&self, of: ConversationId) -> String {
        let offers = self.offers(of).into_iter();
        let offers = Vec::from_iter(offers.map(|offer| (offer, self.offer_ends(of, offer.epoch))));
        let connections = self.heard.connections.lock().expect("the lock is poisoned");
        format!("{} got {offers:?}; connections: {connections:?}", self.name)
    }

    /// Returns a record for each time that the conversation was assigned to this agent, as a pair of timestamp and
    /// assignment epoch.
    pub fn assignments(&self, of: ConversationId) -> Vec<(Millis, Epoch)> {
        self.heard(|frame| match frame {
            ServerFrame::Assigned {
                conversation,
                epoch,
                at_ms,
                ..
            } if *conversation == of => Some((*at_ms, *epoch)),
            _ => None,
        })
    }

    /// Waits until the conversation is assigned to this agent, and returns the timestamp and epoch of the first
    /// assignment.
    ///
    /// # Errors
    /// Returns an error if that does not happen within [`WAIT_TIMEOUT`].
    pub async fn until_assigned(&self, of: ConversationId) -> Result<(Millis, Epoch)> {
        let what = format!("{} is assigned {of}", self.name);
        until(&what, || self.assignments(of).first().copied()).await
    }

    /// Sends a message as this agent, and records the outcome in the client log.
    pub async fn say(&self, conversation: ConversationId, text: String) {
        self.client_log.lock().await.ledger.sent(text.clone());
        let ack = self.client.message(conversation, text.clone());
        note(&self.client_log, text, conversation, ack).await;
    }
}

impl Drop for ScriptedAgent {
    fn drop(&mut self) {
        self.task.abort();
        self.client.close();
    }
}

/// An offer of a conversation that a scripted agent received.
#[derive(Clone, Copy, Debug)]
pub struct Offer {
    /// The offer's epoch, a number that distinguishes it from other offers of the same conversation. The agent needs it
    /// to accept or decline.
    pub epoch: Epoch,
    /// The time at which the offer was made, in Unix milliseconds.
    pub at_ms: Millis,
    /// The time at which the offer expires, in Unix milliseconds.
    pub deadline_ms: Millis,
}

async fn listen(
    name: String,
    client: Client,
    heard: Arc<ReceivedEvents>,
    client_log: SharedClientLog,
    mut events: ClientEvents,
) {
    while let Some(event) = events.recv().await {
        if let ClientEvent::Connected { welcome, .. } = &event {
            heard.subject.get_or_init(|| welcome.subject.clone());
            if let Ok(id) = welcome.subject.parse() {
                heard.id.get_or_init(|| id);
            }
        }
        heard.record_connection(&event);
        let subject = heard.subject.get().map(String::as_str).unwrap_or_default();
        client_log.lock().await.record_agent_event(&name, subject, &event);
        let ClientEvent::Frame(frame) = event else { continue };
        if let ServerFrame::Offered {
            conversation, epoch, ..
        } = &frame
            && heard.accepts.load(Ordering::Relaxed)
        {
            drop(client.accept(*conversation, *epoch));
        }
        heard.frames.lock().expect("the lock is poisoned").push(frame);
    }
}

/// A customer client with one conversation. A test controls it step by step.
pub struct Visitor {
    /// The customer's name, which is the subject of their access token.
    pub name: String,
    /// The ID of the conversation that the customer started.
    pub conversation: ConversationId,
    /// The time at which the conversation started, in Unix milliseconds.
    pub started_ms: Millis,
    /// The customer's WebSocket client.
    pub client: Client,
    client_log: SharedClientLog,
}

/// The options with which a scripted customer starts a conversation.
#[derive(Default)]
pub struct ArrivalOptions {
    /// The value of the conversation's `kind` attribute, which selects the routing rule.
    pub kind: &'static str,
    /// The time at which the conversation enters its queue, or `None` to queue it immediately.
    pub schedule: Option<ScheduledFor>,
    /// Whether to start the conversation without a first message.
    pub silent: bool,
}

impl Visitor {
    /// Connects a customer and starts a conversation, with a first message unless `options.silent` is set.
    ///
    /// # Errors
    /// Returns an error if the cluster rejects the conversation or its acknowledgment is incomplete.
    pub async fn arrive(
        world: &World,
        client_log: &SharedClientLog,
        name: String,
        options: ArrivalOptions,
    ) -> Result<Self> {
        let number = name.bytes().map(usize::from).sum();
        let urls = turned(&world.cluster.api_urls(), number);
        let (client, mut events) = Client::connect(urls, world.token(Role::Customer, &name), 1);
        let (theirs, who, stays) = (client_log.clone(), name.clone(), client.clone());
        // The task holds a client handle, so the customer stays connected until the run ends or `go` is called.
        tokio::spawn(async move {
            let _stays = stays;
            while let Some(event) = events.recv().await {
                theirs.lock().await.record_customer_event(&who, &event);
            }
        });
        let text = format!("{name} says hello");
        client_log.lock().await.ledger.sent(text.clone());
        let kind = Attribute::Text(options.kind.to_owned());
        let ack = client.command(ClientFrame::Start {
            number: 0,
            customer: None,
            channel: web_chat(),
            attributes: BTreeMap::from([("kind".to_owned(), kind)]),
            message: (!options.silent).then(|| Text::plain(text.clone())),
            schedule: options.schedule,
            callback: None,
        });
        let ack = ack
            .await
            .with_context(|| format!("{name} failed to start a conversation"))?;
        let conversation = ack.conversation.context("the acknowledgment has no conversation ID")?;
        let mut noted = client_log.lock().await;
        noted.conversations.insert(conversation, number);
        if !options.silent {
            // Other entries, such as a move out of a closed queue, can precede the first message.
            let seq = ack.seq.context("the acknowledgment has no sequence number")?;
            noted.ledger.acknowledged(text, Some((conversation, seq)));
        }
        drop(noted);
        Ok(Self {
            name,
            conversation,
            started_ms: ack.at_ms,
            client,
            client_log: client_log.clone(),
        })
    }

    /// Sends a message as this customer, and returns its timestamp in Unix milliseconds.
    ///
    /// # Errors
    /// Returns an error if the message is rejected or the client is closed.
    pub async fn say(&self, text: String) -> Result<Millis> {
        self.client_log.lock().await.ledger.sent(text.clone());
        let ack = self.client.message(self.conversation, text.clone());
        let ack = ack
            .await
            .with_context(|| format!("{} failed to send `{text}`", self.name))?;
        let at = (
            self.conversation,
            ack.seq.context("the acknowledgment has no sequence number")?,
        );
        self.client_log.lock().await.ledger.acknowledged(text, Some(at));
        Ok(ack.at_ms)
    }

    /// Disconnects the customer permanently, without closing the conversation.
    pub async fn go(&self) {
        self.client_log.lock().await.gone.insert(self.conversation);
        self.client.close();
    }
}
