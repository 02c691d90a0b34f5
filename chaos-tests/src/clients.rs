//! The simulated clients that generate load during a run.
//!
//! Customers and agents use WebSocket connections that fail over between nodes, and record everything in one
//! [`ClientLog`]. Readers query random nodes over REST. Customers also send some messages over REST without retrying,
//! which produces operations with an unknown outcome.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use client::{Client, ClientError, PendingAck};
use parking_lot::Mutex;
use protocol::frames::Ack;
use protocol::token::Role;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use routing::ids::ConversationId;
use tokio::task::JoinHandle;

use crate::client_log::{ClientLog, SharedClientLog};
use crate::deliveries::SharedDeliveries;
use crate::history::{Input, Name, Output, Pending, Presence, Recorder};
use crate::world::World;

mod agent;
mod customer;
mod reader;

use agent::Agent;
use customer::Customer;
use reader::Reader;

/// The rate and mix of the traffic that the simulated clients generate.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// The minimum interval between two messages of a customer. The actual interval is up to twice as long.
    pub between: Duration,
    /// The number of clients that continuously read conversations and agents over REST.
    pub readers: usize,
    /// How often customers send a message over REST instead of their WebSocket: one message in this many. 0 disables
    /// REST messages. REST requests are not retried after a timeout.
    pub rest_one_in: u64,
}

impl Pace {
    /// A traffic mix with only WebSocket chats, and no REST reads or REST messages.
    const CHAT: Self = Self {
        between: Duration::from_millis(700),
        readers: 0,
        rest_one_in: 0,
    };
}

impl Default for Pace {
    /// Returns a traffic mix of WebSocket chats, REST reads and messages sent over REST.
    fn default() -> Self {
        Self {
            between: Duration::from_millis(700),
            readers: 3,
            rest_one_in: 5,
        }
    }
}

/// The simulated clients of a chaos test: customers, agents and read-only REST clients. Dropping this value disconnects
/// them.
pub struct Clients {
    /// The record of everything that the clients sent and received.
    pub client_log: SharedClientLog,
    writing: Arc<AtomicBool>,
    flapping: Arc<AtomicBool>,
    agents: Vec<(String, Client)>,
    subjects: Subjects,
    /// The history of the clients' operations, for the linearizability check.
    pub recorder: Recorder,
    clients: Vec<Client>,
    tasks: Vec<JoinHandle<()>>,
}

impl Clients {
    /// Connects the tenant's agents and `customers` customers, who chat over WebSockets until [`Clients::fall_silent`]
    /// is called.
    pub fn start(world: &World, customers: usize) -> Self {
        Self::start_at(world, customers, Pace::CHAT, SharedDeliveries::default())
    }

    /// Connects the tenant's agents and `customers` customers, who generate the traffic that `pace` describes.
    /// Acknowledged and received messages are recorded in `deliveries`.
    pub fn start_at(world: &World, customers: usize, pace: Pace, deliveries: SharedDeliveries) -> Self {
        let client_log = SharedClientLog::new(
            ClientLog {
                deliveries,
                ..ClientLog::default()
            }
            .into(),
        );
        let recorder = client_log
            .try_lock()
            .expect("the log is not shared yet")
            .recorder
            .clone();
        let writing = Arc::new(AtomicBool::new(true));
        let subjects = Subjects::default();
        let mut clients = Self {
            client_log: client_log.clone(),
            writing: writing.clone(),
            flapping: Arc::default(),
            agents: Vec::new(),
            subjects: subjects.clone(),
            recorder: recorder.clone(),
            clients: Vec::new(),
            tasks: Vec::new(),
        };
        let urls = world.urls.clone();
        for (number, name) in world.agents.iter().enumerate() {
            let (client, events) = Client::connect(turned(&urls, number), world.token(Role::Agent, name), 1);
            clients.agents.push((name.clone(), client.clone()));
            clients.clients.push(client.clone());
            let agent = Agent {
                name: name.clone(),
                number,
                client,
                client_log: client_log.clone(),
                recorder: recorder.clone(),
                writing: writing.clone(),
                subjects: subjects.clone(),
            };
            clients.tasks.push(tokio::spawn(agent.live(events)));
        }
        for number in 0..customers {
            let token = world.token(Role::Customer, &customer::subject(number));
            let (client, events) = Client::connect(turned(&urls, number), token.clone(), 1);
            clients.clients.push(client.clone());
            let customer = Arc::new(Customer {
                number,
                client,
                client_log: client_log.clone(),
                recorder: recorder.clone(),
                writing: writing.clone(),
                texts: AtomicU64::new(0),
                pace,
                rest: customer::Rest::new(turned(&urls, number), token),
            });
            clients.tasks.push(tokio::spawn(customer.clone().read(events)));
            clients.tasks.push(tokio::spawn(customer.write()));
        }
        for number in 0..pace.readers {
            let reader = Reader::new(world, number, &client_log, &recorder, &subjects);
            clients.tasks.push(tokio::spawn(reader.look(writing.clone())));
        }
        clients
    }

    /// Waits until at least `conversations` conversations are assigned to agents.
    ///
    /// # Errors
    /// Returns an error if that takes more than 60 seconds.
    pub async fn wait_until_owned(&self, conversations: usize) -> Result<()> {
        let owned = async {
            loop {
                let owned: usize = self.client_log.lock().await.owned.values().map(BTreeMap::len).sum();
                if owned >= conversations {
                    return;
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        let within = Duration::from_secs(60);
        tokio::time::timeout(within, owned)
            .await
            .context("timed out waiting for conversations to be assigned to agents")
    }

    /// Waits until every offer has ended, for example by being accepted or by expiring.
    ///
    /// # Errors
    /// Returns an error if an offer is still open after 60 seconds.
    pub async fn wait_until_offers_ended(&self) -> Result<()> {
        let until = Instant::now() + Duration::from_secs(60);
        loop {
            let client_log = self.client_log.lock().await;
            let open = client_log.offers.iter().find(|(_, offer)| offer.ended.is_none());
            let Some(((name, conversation, epoch), _)) = open else {
                return Ok(());
            };
            // An agent whose connection was rejected never sees their offers end, so the message lists such events.
            ensure!(
                Instant::now() < until,
                "the offer of {conversation} under {epoch:?} to {name} never ended (unexpected client events: {:?})",
                client_log.muddles
            );
            drop(client_log);
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Stops all clients from sending messages, but keeps them connected. Waits at most `within` for pending commands,
    /// and returns whether all of them got a response.
    pub async fn fall_silent(&self, within: Duration) -> bool {
        self.writing.store(false, Ordering::Relaxed);
        self.stop_flapping();
        let settled = async {
            while self.clients.iter().any(|client| client.waiting() > 0) {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::time::timeout(within, settled).await.is_ok()
    }

    /// Signs every agent in again. This is needed after a long outage, because the cluster signs out agents who stay
    /// disconnected for too long.
    pub fn sign_agents_in(&self) {
        for (agent, client) in self.connected_agents() {
            tokio::spawn(record(sign_in(&self.recorder, agent), client.sign_in()));
        }
    }

    /// Signs the agents in one at a time, `interval` apart. Returns the number of agents.
    pub async fn sign_agents_in_gradually(&self, interval: Duration) -> u64 {
        let agents = self.connected_agents();
        for (agent, client) in &agents {
            tokio::spawn(record(sign_in(&self.recorder, agent.clone()), client.sign_in()));
            tokio::time::sleep(interval).await;
        }
        agents.len() as u64
    }

    /// Signs every agent out, without waiting for the acknowledgments.
    pub fn sign_agents_out(&self) {
        for (agent, client) in self.connected_agents() {
            tokio::spawn(record(sign_out(&self.recorder, agent), client.sign_out()));
        }
    }

    /// Returns the ID and the client of each agent that has connected at least once.
    fn connected_agents(&self) -> Vec<(Name, &Client)> {
        let subjects = self.subjects.lock();
        let agents = self.agents.iter();
        agents
            .filter_map(|(name, client)| Some((subjects.get(name)?.as_str().into(), client)))
            .collect()
    }

    /// Returns the number of messages that have been acknowledged so far.
    pub async fn acknowledged(&self) -> usize {
        self.client_log.lock().await.ledger.acknowledgements()
    }

    /// Returns the IDs of the most recent conversations, newest first. `most` limits the number of IDs.
    pub async fn newest_conversations(&self, most: usize) -> Vec<String> {
        let client_log = self.client_log.lock().await;
        let newest = client_log.conversations.keys().rev().take(most);
        newest.map(ToString::to_string).collect()
    }

    /// Drops every client's connection, and returns the number of clients. Each client reconnects automatically.
    pub fn break_all(&self) -> u64 {
        self.clients.iter().for_each(Client::break_connection);
        self.clients.len() as u64
    }

    /// Makes `share` percent of the agents repeatedly sign out, sign in and drop their connections, until
    /// [`Clients::stop_flapping`] is called. The returned task yields the number of disruptions.
    pub fn let_agents_flap(&self, share: usize, seed: u64) -> JoinHandle<u64> {
        self.flapping.store(true, Ordering::Relaxed);
        let flapping = self.flapping.clone();
        let some = (self.agents.len() * share).div_ceil(100);
        let agents: Vec<(String, Client)> = self.agents.iter().take(some).cloned().collect();
        let (subjects, recorder) = (self.subjects.clone(), self.recorder.clone());
        tokio::spawn(async move {
            let mut dice = ChaCha8Rng::seed_from_u64(seed);
            let mut flaps = 0;
            while flapping.load(Ordering::Relaxed) && !agents.is_empty() {
                let (name, client) = &agents[dice.random_range(0..agents.len())];
                let subject = subjects.lock().get(name).cloned();
                match (dice.random_range(0..3), subject) {
                    // Do not wait for the result, which a concurrent fault may delay.
                    (1.., Some(agent)) => sign_out_and_in(&recorder, client, &agent),
                    _ => client.break_connection(),
                }
                flaps += 1;
                tokio::time::sleep(Duration::from_millis(dice.random_range(20..300))).await;
            }
            flaps
        })
    }

    /// Stops the agents from repeatedly signing out and disconnecting. See [`Clients::let_agents_flap`].
    pub fn stop_flapping(&self) {
        self.flapping.store(false, Ordering::Relaxed);
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
        self.clients.iter().for_each(Client::close);
    }
}

/// Signs an agent out and back in without waiting for the responses. Both operations are recorded for the
/// linearizability check.
fn sign_out_and_in(recorder: &Recorder, client: &Client, agent: &str) {
    let name = Name::from(agent);
    tokio::spawn(record(sign_out(recorder, name.clone()), client.sign_out()));
    tokio::spawn(record(sign_in(recorder, name), client.sign_in()));
}

fn sign_out(recorder: &Recorder, agent: Name) -> Pending {
    recorder.call(agent.clone(), Input::SignOut { agent })
}

fn sign_in(recorder: &Recorder, agent: Name) -> Pending {
    let presence = Presence::Available;
    recorder.call(agent.clone(), Input::SignIn { agent, presence })
}

/// A shared map from agent names to IDs. It is needed because recorded operations identify agents by ID, as the API
/// does.
type Subjects = Arc<Mutex<BTreeMap<String, String>>>;

/// Sends a request to the first node that accepts a connection. Returns `None` if no node does, in which case nothing
/// was sent.
async fn ask<'a>(
    urls: impl Iterator<Item = &'a String>,
    request: impl Fn(&str) -> reqwest::RequestBuilder,
) -> Option<reqwest::Result<reqwest::Response>> {
    for url in urls {
        match request(url).send().await {
            Err(error) if error.is_connect() => {}
            answer => return Some(answer),
        }
    }
    None
}

/// Returns `urls` rotated left by `by` positions, which spreads clients over all nodes.
pub(crate) fn turned(urls: &[String], by: usize) -> Vec<String> {
    let mut urls = urls.to_vec();
    let by = by % urls.len();
    urls.rotate_left(by);
    urls
}

/// Waits for the response to a message and records it in the client log.
pub(crate) async fn note(client_log: &SharedClientLog, text: String, conversation: ConversationId, ack: PendingAck) {
    let answer = ack.await;
    client_log.lock().await.answered(text, conversation, answer);
}

/// Waits for the response to a command and records it for the linearizability check. If no response arrives, the
/// recorded outcome remains unknown.
async fn record(pending: Pending, ack: PendingAck) -> Result<Ack, ClientError> {
    let result = ack.await;
    match &result {
        Ok(ack) => pending.done(Output::Ack {
            seq: ack.seq,
            epoch: ack.epoch.map(|epoch| epoch.0),
        }),
        Err(ClientError::Refused { code, .. }) => pending.refused(code.clone()),
        // The command was never sent.
        Err(ClientError::TooMany) => pending.refused("not_sent"),
        Err(ClientError::Ended) => pending.unknown(),
    }
    result
}

fn post(conversation: ConversationId, text: &str, by: crate::history::By) -> Input {
    Input::Post {
        conversation: conversation.to_string().into(),
        text: text.into(),
        by,
    }
}
