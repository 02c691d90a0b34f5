//! A workload in which customers write while no agent is available, and some replies cannot be delivered. It checks
//! that every message reaches an agent (invariant P), and that every reply is delivered or marked as failed (invariant
//! Q).
//!
//! It uses the tenant of the simulated messaging provider, which has no agent while faults are injected. An agent is
//! added after the last fault and must receive every message accepted in the meantime.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{Client, ClientEvent, ClientEvents};
use protocol::frames::{Ack, Attribute, ClientFrame, ServerFrame, TranscriptEntry};
use protocol::token::{Role, unix_now_s};
use reqwest::Method;
use routing::ids::ConversationId;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use crate::clients::turned;
use crate::deliveries::{self, CLOSING_RULE_TEXT, Deliveries, Position, SharedDeliveries};
use crate::provider::{self, AFTER_HOURS, Api, BLOCKED, RETIRED};
use crate::testbed::WAIT_TIMEOUT;
use crate::world::SUPERVISOR;

const AGENT: &str = "late";
const ARRIVAL_INTERVAL: Duration = Duration::from_millis(700);
/// The maximum number of conversations that this workload starts. All of them must fit within one agent's capacity and
/// one WebSocket's subscription limit.
const ARRIVALS_MAX: usize = 90;

/// Returns the tenant's queues, rules and calendar in the tenant file format. If `staffed` is false, no agent serves
/// any queue and the queue `after-hours` is closed.
pub(crate) fn settings(staffed: bool) -> String {
    // The Unix epoch was a Thursday.
    const DAYS: [&str; 7] = ["thu", "fri", "sat", "sun", "mon", "tue", "wed"];
    let (weekly, agent) = if staffed {
        let agent = format!(
            r#"
[[agent]]
name = "{AGENT}"
queues = ["pigeons", "after-hours"]
channels = {{ web_chat = {{ concurrent_max = 64 }}, pigeon = {{ concurrent_max = 64 }}, {AFTER_HOURS} = {{ concurrent_max = 64 }} }}
"#
        );
        (DAYS.map(|day| format!(r#"{day} = "00:00-24:00""#)).join(", "), agent)
    } else {
        let in_three_days = DAYS[(unix_now_s() as usize / 86_400 + 3) % 7];
        (format!(r#"{in_three_days} = "10:00-11:00""#), String::new())
    };
    // `abandon_hold` is short so that it passes within a run.
    format!(
        r#"
[[calendar]]
name = "office"
time_zone = "UTC"
weekly = {{ {weekly} }}
[[queue]]
name = "pigeons"
abandon_hold = "2s"
auto_away_after_timeouts = 0
[[queue]]
name = "after-hours"
calendar = "office"
auto_away_after_timeouts = 0
[[queue]]
name = "expiring"
escalations = [{{ waited = "2s", close = "{CLOSING_RULE_TEXT}" }}]
[[rule]]
name = "after-hours"
when = "channel == '{AFTER_HOURS}'"
queues = ["after-hours"]
[[rule]]
name = "expiring"
when = "attributes.kind == 'expiring'"
queues = ["expiring"]
[fallback]
queues = ["pigeons"]
{agent}"#
    )
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Arrival {
    /// A visitor writes twice over a WebSocket and disconnects.
    Vanishes,
    /// A visitor starts a conversation over REST and never connects.
    PostsOnce,
    /// A visitor writes and ends the conversation.
    Ends,
    /// A visitor writes to a queue that has a routing rule to close the conversation automatically.
    MeetsClosingRule,
    /// The provider forwards a message for a queue that is outside its business hours.
    AfterHours,
    /// A customer writes through the messaging provider, which then rejects all replies to that customer.
    Blocked,
    /// A customer writes through a messaging provider account that is deleted before the agent replies.
    RetiredAccount,
    /// The supervisor starts an outbound conversation with a customer who has no delivery address.
    NoRoute,
}

const ARRIVALS: [Arrival; 8] = [
    Arrival::Vanishes,
    Arrival::PostsOnce,
    Arrival::Ends,
    Arrival::MeetsClosingRule,
    Arrival::AfterHours,
    Arrival::Blocked,
    Arrival::RetiredAccount,
    Arrival::NoRoute,
];

/// Generates incoming conversations, and records what [`Backlog::serve`] needs to check them.
struct Arrivals {
    api: Api,
    deliveries: SharedDeliveries,
    /// The names of the chat visitors who reconnect at the end of the run to read their reply.
    visitors: Vec<String>,
    /// The conversations that the supervisor follows, because routing might never offer them to an agent.
    observed: Vec<ConversationId>,
}

impl Arrivals {
    async fn arrive(&mut self, number: usize) -> Result<()> {
        let arrival = ARRIVALS[number % ARRIVALS.len()];
        let name = format!("visitor-{number}");
        let text = format!("{name} ({arrival:?}) writes");
        let arrived = match arrival {
            Arrival::Vanishes | Arrival::Ends | Arrival::MeetsClosingRule => {
                self.chat(arrival, number, name, text).await
            }
            Arrival::PostsOnce => self.post(name, text).await,
            Arrival::AfterHours => self.by_provider(AFTER_HOURS, &name, number, text).await,
            Arrival::Blocked => {
                let from = format!("{BLOCKED}{number}");
                self.by_provider(provider::ACCOUNTS[0], &from, number, text).await
            }
            Arrival::RetiredAccount => self.by_provider(RETIRED, &name, number, text).await,
            Arrival::NoRoute => self.without_route(name, number).await,
        };
        arrived.with_context(|| format!("arrival {number} ({arrival:?})"))
    }

    async fn chat(&mut self, arrival: Arrival, number: usize, name: String, text: String) -> Result<()> {
        let token = provider::token(Role::Customer, &name);
        // Dropping the client closes its connection.
        let (client, _) = Client::connect(turned(&self.api.urls, number), token, 1);
        let mut attributes = BTreeMap::new();
        match arrival {
            Arrival::MeetsClosingRule => {
                attributes.insert("kind".to_owned(), Attribute::Text("expiring".to_owned()));
            }
            Arrival::Ends => {}
            _ => self.visitors.push(name),
        }
        let first = position(&client.start(attributes, Some(&text)).await?)?;
        self.deliveries.lock().messages.insert(text.clone(), Some(first));
        match arrival {
            Arrival::MeetsClosingRule => self.observed.push(first.0),
            Arrival::Ends => {
                let closed = position(&client.close_conversation(first.0).await?)?;
                self.deliveries.lock().ended.insert(closed);
            }
            _ => {
                let text = format!("{text} again");
                let second = position(&client.message(first.0, text.clone()).await?)?;
                self.deliveries.lock().messages.insert(text, Some(second));
            }
        }
        Ok(())
    }

    async fn post(&mut self, name: String, text: String) -> Result<()> {
        let token = provider::token(Role::Customer, &name);
        self.visitors.push(name);
        let body = json!({ "message": { "text": text } });
        let (status, answer) = self
            .api
            .call(&token, Method::POST, "/v1/conversations", Some((&body, "1-1")))
            .await;
        ensure!(status.is_success(), "{status}: {answer}");
        self.deliveries.lock().messages.insert(text, Some(receipt(&answer)?));
        Ok(())
    }

    async fn by_provider(&self, account: &str, from: &str, number: usize, text: String) -> Result<()> {
        self.api.pass_on(account, from, number, &text).await;
        self.deliveries.lock().messages.insert(text, None);
        Ok(())
    }

    /// Has the supervisor send a message to a customer who has no delivery address. The cluster must either reject the
    /// message or later mark it as failed.
    async fn without_route(&mut self, name: String, number: usize) -> Result<()> {
        let text = format!("the supervisor writes to {name}, who has no address");
        let to = json!({ "account": provider::ACCOUNTS[0] });
        let body = json!({ "channel": "pigeon", "customer": name, "to": to, "message": { "text": text } });
        let (token, key) = (
            provider::token(Role::Supervisor, SUPERVISOR),
            format!("100-{}", number + 1),
        );
        let (status, answer) = self
            .api
            .call(&token, Method::POST, "/v1/conversations", Some((&body, &key)))
            .await;
        if status.is_success() {
            let position = receipt(&answer)?;
            self.observed.push(position.0);
            self.deliveries.lock().replies.insert(text, position);
        }
        Ok(())
    }
}

fn position(ack: &Ack) -> Result<Position> {
    let position = ack.conversation.zip(ack.seq);
    position.with_context(|| format!("the acknowledgment has no conversation or sequence number: {ack:?}"))
}

fn receipt(started: &Value) -> Result<Position> {
    let receipt = &started["receipt"];
    let position = receipt["conversation"].as_str().zip(receipt["seq"].as_u64());
    let (conversation, seq) =
        position.with_context(|| format!("the receipt has no conversation or sequence number: {started}"))?;
    Ok((conversation.parse()?, seq))
}

/// A running workload of conversations that no agent can handle yet. Dropping it disconnects its clients.
pub struct Backlog {
    stop: Arc<AtomicBool>,
    arrivals: Option<JoinHandle<Arrivals>>,
    clients: Vec<Client>,
}

impl Backlog {
    /// Starts one conversation of each kind, and then keeps starting more in the background.
    ///
    /// # Errors
    /// Returns an error if the cluster does not accept one of the first conversations. No fault is active at that
    /// point.
    pub(crate) async fn start(api: Api, deliveries: SharedDeliveries) -> Result<Self> {
        let mut arrivals = Arrivals {
            api,
            deliveries,
            visitors: Vec::new(),
            observed: Vec::new(),
        };
        for (number, arrival) in ARRIVALS.iter().enumerate() {
            let arrived = tokio::time::timeout(WAIT_TIMEOUT, arrivals.arrive(number)).await;
            arrived.with_context(|| format!("{arrival:?} was not accepted within {WAIT_TIMEOUT:?}"))??;
        }
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        let arrivals = tokio::spawn(async move {
            for number in (ARRIVALS.len()..ARRIVALS_MAX).take_while(|_| !stopped.load(Ordering::Relaxed)) {
                // A node with a wrong clock may reject a new token. Rejected messages need not be delivered.
                if let Err(error) = arrivals.arrive(number).await {
                    tracing::info!("{error:#}");
                }
                tokio::time::sleep(ARRIVAL_INTERVAL).await;
            }
            arrivals
        });
        Ok(Self {
            stop,
            arrivals: Some(arrivals),
            clients: Vec::new(),
        })
    }

    /// Ends the workload by having an agent answer the whole backlog.
    ///
    /// Stops starting conversations and awaits `staff`, which adds an agent to the tenant. That agent signs in and
    /// answers every conversation. Once the agent has every message, the chat visitors reconnect to read their replies.
    ///
    /// # Errors
    /// Returns an error if `staff` fails, or if the last conversation or the agent's sign-in does not complete in time.
    pub(crate) async fn serve(&mut self, staff: impl Future<Output = Result<()>>) -> Result<()> {
        self.stop.store(true, Ordering::Relaxed);
        let arrivals = self.arrivals.take().context("the backlog has already been served")?;
        let arrivals = tokio::time::timeout(WAIT_TIMEOUT, arrivals).await;
        let arrivals = arrivals.context("timed out waiting for the last conversation to be accepted")??;
        staff.await?;
        let (urls, deliveries) = (&arrivals.api.urls, &arrivals.deliveries);
        let mut connect = |role, name: &str| {
            let (client, events) = Client::connect(turned(urls, self.clients.len()), provider::token(role, name), 2);
            self.clients.push(client.clone());
            (client, events)
        };

        let (supervisor, events) = connect(Role::Supervisor, SUPERVISOR);
        tokio::spawn(record(events, deliveries.clone(), Deliveries::observer_received));
        for conversation in &arrivals.observed {
            supervisor.say(ClientFrame::Follow {
                conversation: *conversation,
                cursor: 0,
            });
        }
        let (agent, events) = connect(Role::Agent, AGENT);
        tokio::spawn(work(agent.clone(), events, deliveries.clone()));
        let signed_in = tokio::time::timeout(WAIT_TIMEOUT, agent.sign_in()).await;
        signed_in.context("timed out waiting for the agent to sign in")??;
        // Reconnecting the visitors earlier would hide a bug where a conversation is offered only while its customer is
        // connected.
        deliveries::wait_until(deliveries, |all| all.unshown().is_empty()).await;
        for visitor in &arrivals.visitors {
            let (_, events) = connect(Role::Customer, visitor);
            tokio::spawn(record(events, deliveries.clone(), Deliveries::customer_received));
        }
        Ok(())
    }
}

impl Drop for Backlog {
    fn drop(&mut self) {
        self.arrivals.iter().for_each(JoinHandle::abort);
        self.clients.iter().for_each(Client::close);
    }
}

async fn record(
    mut events: ClientEvents,
    deliveries: SharedDeliveries,
    received: fn(&mut Deliveries, &TranscriptEntry),
) {
    while let Some(event) = events.recv().await {
        if let ClientEvent::Frame(ServerFrame::Entry(entry)) = event {
            received(&mut deliveries.lock(), &entry);
        }
    }
}

/// Accepts every offer and replies once to each assignment.
async fn work(agent: Client, mut events: ClientEvents, deliveries: SharedDeliveries) {
    while let Some(event) = events.recv().await {
        match event {
            ClientEvent::Frame(ServerFrame::Entry(entry)) => deliveries.lock().agent_received(&entry),
            ClientEvent::Frame(ServerFrame::Offered {
                conversation, epoch, ..
            }) => drop(agent.accept(conversation, epoch)),
            ClientEvent::Frame(ServerFrame::Assigned {
                conversation, epoch, ..
            }) => {
                let text = format!("{AGENT} replies in {conversation} under {epoch:?}");
                let (ack, deliveries) = (
                    agent.message_under(conversation, epoch, text.clone()),
                    deliveries.clone(),
                );
                tokio::spawn(async move {
                    if let Ok(ack) = ack.await {
                        let position = (conversation, ack.seq.unwrap_or(0));
                        deliveries.lock().replies.insert(text, position);
                    }
                });
            }
            _ => {}
        }
    }
}
