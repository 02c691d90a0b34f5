//! Sets up long-lived conversations, each between a customer and an agent on different nodes. Both sides send messages
//! on a fixed schedule, without waiting for responses.
//!
//! Each tenant has one queue per node. The queue's customers connect to that node, and its agents connect to the next
//! one.

mod traffic;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use client::Client;
use futures::{StreamExt, TryStreamExt};
use local_cluster::ledger::{DeliveryLedger, Ledger, ViolationKind};
use protocol::frames::{Attribute, ClientFrame};
use protocol::token::Role;
use routing::ids::{ConversationId, Epoch};

use super::Failures;
use crate::run::events::{ClientEventKind, ClientId, EventSender, WorldEvent, customer_name};
use crate::run::fixture::{self, RunFixture};
use crate::run::record::Summary;
use crate::run::{transcripts, verdict};
use crate::scenario::Scenario;
use crate::scenario::tenants::{KIND, agent_name};

pub(super) use traffic::{MessageTiming, Script, Traffic, TrafficResult};

/// The number of concurrent conversations per agent.
pub(super) const PLACES: usize = 8;
const AT_ONCE: usize = 32;
const SETUP_TIMEOUT: Duration = Duration::from_secs(120);
/// The maximum number of transcripts that are read concurrently.
const READ_AT_ONCE: usize = 4;
/// The largest fraction of messages that may be rejected without failing the run.
const REFUSED_SHARE_MAX: f64 = 0.001;

/// A client and the node to which it should be connected.
pub(super) struct Member {
    pub client: Client,
    /// The node that the client should be connected to, as an index into [`Clients::urls`].
    pub home: usize,
}

/// A conversation and its customer's client.
pub(super) struct Pair {
    /// The index of the conversation's tenant in [`RunFixture::tenants`].
    pub tenant: usize,
    pub conversation: ConversationId,
    pub customer: Member,
}

/// All customers, agents and observing supervisors that are connected for a load test.
pub(super) struct Clients {
    pub nonce: u32,
    pub urls: Vec<String>,
    pub pairs: Vec<Pair>,
    pub agents: Vec<Member>,
    /// The supervisors who follow the first conversation. In client events, they are numbered as agents, starting after
    /// the last real agent.
    pub listeners: Vec<Member>,
}

/// Compares every stored transcript with the messages that were acknowledged. Returns the total number of messages that
/// are missing, duplicated or stored at the wrong position.
pub(super) async fn compare(stage: &RunFixture, clients: &Clients, accounts: &[DeliveryLedger]) -> Result<u64> {
    let http = fixture::client()?;
    let read = futures::stream::iter((0..).zip(&clients.pairs).zip(accounts)).map(|((pair, at), account)| {
        let http = &http;
        async move {
            let found = transcripts::read(http, stage, clients.nonce, (at.tenant, pair, at.conversation)).await?;
            let mut ledger = Ledger::default();
            for (message, seq) in account.places() {
                ledger.acknowledged(message, Some(seq));
            }
            let stored = found
                .into_iter()
                .flat_map(|(message, seqs)| seqs.into_iter().map(move |seq| (message, seq)));
            let mut violations = ledger.audit(stored);
            // Only acknowledgments were recorded, so every stored message counts as never sent.
            violations.retain(|violation| violation.kind != ViolationKind::Phantom);
            anyhow::Ok(violations.len() as u64)
        }
    });
    read.buffer_unordered(READ_AT_ONCE)
        .try_fold(0, |sum, missing| async move { Ok(sum + missing) })
        .await
}

/// The simulated clients of a load test, with the channel that receives their events and the agent currently assigned
/// to each conversation.
pub(super) struct Population {
    pub clients: Arc<Clients>,
    pub wire: EventSender,
    owners: Vec<Option<(usize, Epoch)>>,
    news: Receiver<WorldEvent>,
}

/// The parameters for generating a scenario: the number of nodes, tenants, conversations and supervisors.
pub(super) struct Layout {
    pub name: &'static str,
    pub about: &'static str,
    pub nodes: usize,
    /// The number of identically configured tenants.
    pub tenants: usize,
    /// The minimum total number of conversations. It is rounded up to divide evenly among tenants and nodes.
    pub conversations: usize,
    /// The number of supervisor accounts in each tenant.
    pub supervisors: usize,
}

/// Builds the smallest scenario, for a mode that needs a tenant but creates its own traffic.
pub(super) fn minimal_scenario(name: &'static str, about: &'static str) -> Result<Scenario> {
    scenario(&Layout {
        name,
        about,
        nodes: 1,
        tenants: 1,
        conversations: 1,
        supervisors: 0,
    })
}

/// Builds a scenario for `layout`, with one queue, one agent group and one customer group per node.
pub(super) fn scenario(layout: &Layout) -> Result<Scenario> {
    let Layout {
        name,
        about,
        nodes,
        tenants,
        ..
    } = *layout;
    let each = layout.conversations.div_ceil(tenants * nodes).max(1);
    let mut text =
        format!("[scenario]\nname = {name:?}\nabout = {about:?}\n\n[[tenant]]\nname = \"pairs\"\ncount = {tenants}\n");
    for node in 1..=nodes {
        let _ = write!(
            text,
            "\n[[queue]]\nname = \"node-{node}\"\nauto_accept = true\n\
             \n[[agents]]\nname = \"agents-{node}\"\nqueues = [\"node-{node}\"]\ncount = {}\nconcurrency = {PLACES}\nhandle = \"24h\"\n\
             \n[[customers]]\nname = \"customers-{node}\"\nqueue = \"node-{node}\"\nstanding = {each}\n",
            each.div_ceil(PLACES),
        );
    }
    if layout.supervisors > 0 {
        let _ = write!(
            text,
            "\n[[agents]]\nname = \"supervisors\"\nsupervisor = true\nqueues = [\"node-1\"]\ncount = {}\nhandle = \"24h\"\n",
            layout.supervisors
        );
    }
    Scenario::parse(name, &text, Path::new("."))
}

fn authority(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.split('/').next().unwrap_or(rest)
}

impl Clients {
    /// Returns the index of the node to which `client` is connected, or `None` if it is disconnected.
    pub(super) fn node_of(&self, client: &Client) -> Option<usize> {
        let connected = client.connected();
        let url = connected.borrow();
        let at = authority(url.as_deref()?);
        self.urls.iter().position(|url| authority(url) == at)
    }

    fn members(&self) -> impl Iterator<Item = &Member> {
        let customers = self.pairs.iter().map(|pair| &pair.customer);
        customers.chain(&self.agents).chain(&self.listeners)
    }

    /// Moves every client back to its designated node by repeatedly dropping its connection until it reconnects there.
    /// Fails if this takes longer than `within`.
    pub(super) async fn go_home(&self, within: Duration) -> Result<()> {
        let until = Instant::now() + within;
        let going = futures::stream::iter(self.members())
            .map(|member| self.goes_home(member))
            .buffer_unordered(AT_ONCE)
            .for_each(|()| async {});
        tokio::time::timeout_at(until.into(), going)
            .await
            .context("timed out while reconnecting clients to the nodes that they were assigned to")
    }

    async fn goes_home(&self, member: &Member) {
        let mut connected = member.client.connected();
        loop {
            let there = connected.borrow_and_update().is_some();
            if there && self.node_of(&member.client) == Some(member.home) {
                return;
            }
            if there {
                member.client.break_connection();
            }
            // Retry after a timeout, in case the request was lost with a connection that closed on its own.
            let _ = tokio::time::timeout(Duration::from_secs(5), connected.changed()).await;
        }
    }

    /// Closes the connections of all clients.
    pub(super) fn leave(&self) {
        self.members().for_each(|member| member.client.close());
    }
}

impl Population {
    /// Signs in the agents, starts the conversations and waits until all of them are assigned.
    pub(super) async fn connect(stage: &RunFixture, scenario: &Scenario, nonce: u32) -> Result<Self> {
        let (wire, news) = EventSender::new(nonce, false);
        let agents = sign_in(stage, scenario, &wire).await?;
        let pairs = start(stage, scenario, &wire).await?;
        let mut crowd = Self {
            owners: vec![None; pairs.len()],
            clients: Arc::new(Clients {
                nonce,
                urls: stage.urls.clone(),
                pairs,
                agents,
                listeners: Vec::new(),
            }),
            wire,
            news,
        };
        crowd.wait_for_owners().await?;
        crowd.clients.go_home(SETUP_TIMEOUT).await?;
        Ok(crowd)
    }

    /// Connects all supervisors, spread evenly over the nodes, and subscribes them to the first conversation.
    pub(super) async fn listen(&mut self, stage: &RunFixture, scenario: &Scenario) -> Result<()> {
        let clients =
            Arc::get_mut(&mut self.clients).context("supervisors must subscribe before the traffic starts")?;
        let conversation = clients.pairs[0].conversation;
        for (number, token) in supervisors(stage, scenario)?.into_iter().enumerate() {
            let client = self
                .wire
                .connect(&stage.urls, token, ClientId::Agent(clients.agents.len() + number));
            client.say(ClientFrame::Follow {
                conversation,
                cursor: 0,
            });
            let home = number % stage.urls.len();
            clients.listeners.push(Member { client, home });
        }
        clients.go_home(SETUP_TIMEOUT).await
    }

    async fn wait_for_owners(&mut self) -> Result<()> {
        let until = Instant::now() + SETUP_TIMEOUT;
        while self.owners.iter().any(Option::is_none) {
            ensure!(
                Instant::now() < until,
                "timed out waiting for the conversations to be assigned"
            );
            while let Ok(piece) = self.news.try_recv() {
                if let (ClientId::Agent(agent), ClientEventKind::Assigned { customer, epoch, .. }) =
                    (piece.who, piece.what)
                    && let Some(owner) = self.owners.get_mut(customer as usize)
                {
                    *owner = Some((agent, epoch));
                }
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(())
    }
}

async fn sign_in(stage: &RunFixture, scenario: &Scenario, wire: &EventSender) -> Result<Vec<Member>> {
    let mut agents = Vec::new();
    for tenant in &stage.tenants {
        for (group, plan) in scenario.agents.iter().filter(|plan| !plan.supervisor).enumerate() {
            let home = (group + 1) % stage.urls.len();
            for number in 0..plan.count {
                let token = tenant.token(Role::Agent, &agent_name(plan, number))?;
                let client = wire.connect(&stage.urls, token, ClientId::Agent(agents.len()));
                agents.push(Member { client, home });
            }
        }
    }
    let signing_in = futures::stream::iter(&agents)
        .map(|agent| async { agent.client.sign_in().await.context("an agent could not sign in") })
        .buffer_unordered(AT_ONCE)
        .try_for_each(|_| async { Ok(()) });
    tokio::time::timeout(SETUP_TIMEOUT, signing_in)
        .await
        .context("timed out while signing in the agents")??;
    Ok(agents)
}

/// Issues a token for each supervisor of the first tenant.
pub(super) fn supervisors(stage: &RunFixture, scenario: &Scenario) -> Result<Vec<String>> {
    let plans = scenario.agents.iter().filter(|plan| plan.supervisor);
    plans
        .flat_map(|plan| (0..plan.count).map(move |number| agent_name(plan, number)))
        .map(|name| stage.tenants[0].token(Role::Supervisor, &name))
        .collect()
}

async fn start(stage: &RunFixture, scenario: &Scenario, wire: &EventSender) -> Result<Vec<Pair>> {
    let mut customers = Vec::new();
    for tenant in 0..stage.tenants.len() {
        for (group, plan) in scenario.customers.iter().enumerate() {
            let crate::scenario::ArrivalPattern::Standing { count, .. } = plan.arrival else {
                continue;
            };
            customers.extend((0..count).map(|_| (tenant, group % stage.urls.len(), plan.name.clone())));
        }
    }
    let starting =
        futures::stream::iter(customers.into_iter().enumerate()).map(|(number, (tenant, home, kind))| async move {
            let number = number as u32;
            let token = stage.tenants[tenant].token(Role::Customer, &customer_name(wire.nonce, number))?;
            let client = wire.connect(&stage.urls, token, ClientId::Customer(number));
            let ack = client
                .start(BTreeMap::from([(KIND.to_owned(), Attribute::Text(kind))]), None)
                .await;
            let ack = ack.context("a conversation could not be started")?;
            Ok(Pair {
                tenant,
                conversation: ack
                    .conversation
                    .context("the start acknowledgment has no conversation ID")?,
                customer: Member { client, home },
            })
        });
    tokio::time::timeout(SETUP_TIMEOUT, starting.buffered(AT_ONCE).try_collect())
        .await
        .context("timed out while starting the conversations")?
}

impl TrafficResult {
    /// Records this run's problems in `against`, which determines the verdict. They include delivery faults, too many
    /// rejected messages, clients that terminated, and a load generator that fell behind.
    pub(super) fn weigh(&self, against: &mut Failures) {
        for (name, count) in self.faults.all() {
            against.fault(name, count);
        }
        let refused: u64 = self.refused.values().sum();
        if refused as f64 > REFUSED_SHARE_MAX * self.messages.len() as f64 {
            against.fails(format!(
                "{refused} of {} messages rejected: {:?}",
                self.messages.len(),
                self.refused
            ));
        }
        for (why, count) in &self.ended {
            against.fails(format!("{count} clients terminated: {why}"));
        }
        let (lag, late) = (Summary::from(&self.lag), Summary::from(&self.late));
        against.invalid(verdict::limits(lag, late, self.acknowledged(|_| true), 0, &[], 0.0));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn agents_have_capacity_for_every_conversation() {
        let layout = Layout {
            name: "pairs",
            about: "",
            nodes: 3,
            tenants: 4,
            conversations: 100,
            supervisors: 5,
        };
        let scenario = scenario(&layout).unwrap();
        assert_eq!((scenario.agents.len(), scenario.agents[3].count), (4, 5));
        assert_eq!((scenario.tenant_count(), scenario.queues.len()), (4, 3));
        for (agents, customers) in scenario.agents.iter().zip(&scenario.customers) {
            let crate::scenario::ArrivalPattern::Standing { count, .. } = customers.arrival else {
                panic!("{customers:?}")
            };
            assert_eq!((count, agents.queues[0]), (9, customers.queue));
            assert!(agents.count * agents.concurrency >= count);
        }
        assert_eq!(authority("http://127.0.0.1:80/"), "127.0.0.1:80");
        assert_eq!(authority("ws://127.0.0.1:80/v1/ws"), "127.0.0.1:80");
    }
}
