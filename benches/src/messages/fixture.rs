//! Sets up the cluster, customers and agents for the message benchmark. Each customer and agent has its own connection.
//!
//! The customer and the agent of a conversation are always on different nodes. Because all conversations share one
//! queue, this is arranged through connection order. The agents on one node sign in first. Customers on another node
//! then open exactly as many conversations as those agents can take.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use local_cluster::ledger::Side;
use local_cluster::{LocalCluster, LocalOptions};
use protocol::frames::{ClientFrame, RequestedPresence, web_chat};
use protocol::token::Role;
use routing::ids::TenantId;

use super::connection::LoadConnection;
use super::padding;
use super::recorder::Recorder;
use crate::access;

/// The ID of the benchmark's tenant.
pub(super) const TENANT: TenantId = TenantId(0x0193_0000_0000_7000_8000_0000_0000_00be);
const SECRET: &str = "a secret for measurements only, of more than 32 bytes";
const KID: &str = "bench-1";
/// The number of nodes in the message benchmark's cluster. Clients are always split into this many groups, so in a
/// smaller cluster several groups connect to the same node.
pub(super) const NODES: usize = 3;
/// The name of the queue for idle conversations, and the prefix of their customers' IDs.
pub(super) const STANDING: &str = "standing";
/// The timeout for connecting all clients and opening their conversations.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(120);

/// Extra node configuration that raises the rate limits, because one benchmark client sends as much as many real users.
const MORE: &str = "
[limits]
rate_per_principal = 1000000
burst_per_principal = 1000000
";

/// The run in progress, shared by all connection tasks.
pub(crate) struct Current {
    /// The run number, starting at 1. It is embedded in each message's text.
    pub run: u64,
    /// The time at which the run started.
    pub started: Instant,
    /// The recorder for the run's latencies and delivery outcomes.
    pub recorder: Recorder,
}

/// Counts of connection-level problems.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Observations {
    /// The number of times a client received a transcript entry whose sequence number skipped ahead. Each gap indicates
    /// a delivery bug in the node.
    pub gaps: u64,
    /// The number of connections that closed during a run.
    pub disconnects: u64,
}

#[derive(Default)]
struct ObservationLog {
    current: Option<Current>,
    noted: Observations,
    /// Maps each conversation ID to the index of its agent and the epoch that identifies the assignment.
    owners: HashMap<String, (usize, u64)>,
}

/// A shared handle through which connection tasks record their events.
#[derive(Clone, Default)]
pub(crate) struct SharedRecorders(Arc<Mutex<ObservationLog>>);

impl SharedRecorders {
    fn with<T>(&self, act: impl FnOnce(&mut ObservationLog) -> T) -> T {
        act(&mut self.0.lock().expect("the recorder lock is not poisoned"))
    }

    /// Starts recording a run.
    pub(super) fn begin(&self, current: Current) {
        self.with(|notes| notes.current = Some(current));
    }

    /// Stops recording and returns the run, or `None` if no run was in progress.
    pub(crate) fn end(&self) -> Option<Current> {
        self.with(|notes| notes.current.take())
    }

    /// Calls `act` with the recorder and the run's elapsed time in microseconds. Returns `None` if `run` is not the run
    /// in progress.
    pub(super) fn recorder<T>(&self, run: u64, act: impl FnOnce(&mut Recorder, u64) -> T) -> Option<T> {
        self.with(|notes| {
            let current = notes.current.as_mut().filter(|current| current.run == run)?;
            let now_us = current.started.elapsed().as_micros() as u64;
            Some(act(&mut current.recorder, now_us))
        })
    }

    /// Calls `act` with the current run's recorder, number and elapsed time in microseconds. Does nothing between runs.
    pub(super) fn with_recorder(&self, act: impl FnOnce(&mut Recorder, u64, u64)) {
        self.with(|notes| {
            if let Some(current) = notes.current.as_mut() {
                let now_us = current.started.elapsed().as_micros() as u64;
                act(&mut current.recorder, current.run, now_us);
            }
        });
    }

    /// Records that a conversation was assigned to an agent.
    pub(super) fn assigned(&self, conversation: String, agent: usize, epoch: u64) {
        self.with(|notes| notes.owners.insert(conversation, (agent, epoch)));
    }

    /// Waits until a conversation is assigned, and returns the agent's index and the assignment's epoch.
    pub(crate) async fn owner(&self, conversation: &str) -> (usize, u64) {
        loop {
            if let Some(owner) = self.with(|notes| notes.owners.get(conversation).copied()) {
                return owner;
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    }

    /// Records a gap in the sequence of a conversation's entries.
    pub(super) fn gap(&self) {
        self.with(|notes| notes.noted.gaps += 1);
    }

    /// Counts and logs a closed connection. Disconnects outside a run are ignored, because they are caused by stopping
    /// the cluster.
    pub(super) fn disconnected(&self, who: &str, why: &str) {
        self.with(|notes| {
            if notes.current.is_some() {
                notes.noted.disconnects += 1;
                eprintln!("{who}: connection closed: {why}");
            }
        });
    }

    /// Returns the total numbers of sequence gaps and disconnects over all runs.
    pub(crate) fn noted(&self) -> Observations {
        self.with(|notes| notes.noted)
    }
}

/// A conversation and the connections of its two participants.
pub(crate) struct Pair {
    /// The conversation ID.
    pub conversation: Arc<str>,
    /// The epoch that identifies the agent's assignment to this conversation. The agent includes it with every message.
    pub epoch: u64,
    /// The connection of the customer who started the conversation.
    pub customer: LoadConnection,
    /// The connection of the assigned agent.
    pub agent: LoadConnection,
    /// Texts that the messages carry in rotation, if any. They must need no escaping in JSON.
    pub texts: Vec<Arc<str>>,
}

/// How many conversations the benchmark opens, and how many each customer and agent takes part in.
#[derive(Clone, Copy, Debug)]
pub(super) struct Population {
    /// The total number of active conversations.
    pub conversations: usize,
    /// The maximum number of conversations per customer.
    pub per_customer: usize,
    /// The maximum number of conversations per agent.
    pub per_agent: usize,
}

impl Population {
    /// One customer who talks to one agent.
    pub(super) const ONE_CHAT: Self = Self {
        conversations: 1,
        per_customer: 1,
        per_agent: 1,
    };
}

/// A running cluster with connected clients and open conversations.
pub(super) struct MessageFixture {
    /// The node processes.
    pub cluster: LocalCluster,
    /// The active conversations.
    pub pairs: Arc<Vec<Pair>>,
    /// The handle through which connection tasks record their events.
    pub board: SharedRecorders,
    /// The number of connected agents.
    pub agents: usize,
    /// The number of connected customers.
    pub customers: usize,
}

impl MessageFixture {
    /// Starts the nodes, connects the clients and opens the conversations.
    pub(super) async fn set(options: LocalOptions, crowd: Population) -> Result<Self> {
        let mut fixture = Self::without_clients(options, crowd, "").await?;
        fixture.connect(crowd).await?;
        Ok(fixture)
    }

    /// Starts the nodes and loads the tenant file, with `settings` appended to it.
    pub(super) async fn without_clients(options: LocalOptions, crowd: Population, settings: &str) -> Result<Self> {
        padding::prepare();
        let dir = options.dir.clone();
        let cluster = crate::access::start_unthrottled(LocalOptions {
            log: "warn".to_owned(),
            more: MORE.to_owned(),
            ..options
        })
        .await?;
        let places = places(crowd.conversations, crowd.per_agent);
        load_tenant(&cluster, &dir, &places, settings)?;
        Ok(Self {
            cluster,
            pairs: Arc::default(),
            board: SharedRecorders::default(),
            agents: places.iter().map(Vec::len).sum(),
            customers: 0,
        })
    }

    /// Connects the clients and opens their conversations.
    pub(super) async fn connect(&mut self, crowd: Population) -> Result<()> {
        let urls = self.cluster.api_urls();
        self.connect_to(&urls, crowd).await
    }

    /// Like [`Self::connect`], but uses only the nodes at `urls`. The first customer connects to the first of them, and
    /// that customer's agent to the second.
    pub(super) async fn connect_to(&mut self, urls: &[String], crowd: Population) -> Result<()> {
        let places = places(crowd.conversations, crowd.per_agent);
        let opening = self.open_conversations(urls, &places, crowd.per_customer);
        let pairs = tokio::time::timeout(CONNECT_TIMEOUT, opening).await;
        self.pairs = Arc::new(pairs.context("timed out while opening the conversations")??);
        Ok(())
    }

    async fn open_conversations(
        &mut self,
        urls: &[String],
        places: &[Vec<usize>],
        per_customer: usize,
    ) -> Result<Vec<Pair>> {
        let mut agents: Vec<LoadConnection> = Vec::new();
        let mut pairs = Vec::new();
        for (group, places) in places.iter().enumerate() {
            for _ in places {
                let number = agents.len();
                let (url, token) = (
                    &urls[(group + 1) % urls.len()],
                    token(Role::Agent, &agent_name(number))?,
                );
                let agent = LoadConnection::connect(url, token, self.board.clone(), Side::Agent, number).await?;
                let sign_in = ClientFrame::SignIn {
                    number: 0,
                    presence: RequestedPresence::Available,
                };
                agent.command(sign_in).await.context("an agent could not sign in")?;
                agents.push(agent);
            }
            let mut remaining = places.iter().sum::<usize>();
            while remaining > 0 {
                let now = remaining.min(per_customer);
                let number = self.customers;
                let token = token(Role::Customer, &format!("customer-{number}"))?;
                let customer = LoadConnection::connect(
                    &urls[group % urls.len()],
                    token,
                    self.board.clone(),
                    Side::Customer,
                    number,
                )
                .await?;
                self.customers += 1;
                let started = futures::future::join_all((0..now).map(|_| customer.command(start()))).await;
                for conversation in started {
                    let conversation = conversation.context("a conversation could not be started")?;
                    let conversation = conversation.context("the start acknowledgment has no conversation ID")?;
                    let (owner, epoch) = self.board.owner(&conversation).await;
                    pairs.push(Pair {
                        conversation: conversation.into(),
                        epoch,
                        customer: customer.clone(),
                        agent: agents[owner].clone(),
                        texts: Vec::new(),
                    });
                }
                remaining -= now;
            }
        }
        Ok(pairs)
    }

    /// Returns the nodes' process IDs, ordered by node ID.
    pub(super) fn pids(&self) -> Vec<u32> {
        let nodes = self.cluster.ids();
        nodes.into_iter().filter_map(|id| self.cluster.pid(id)).collect()
    }

    /// Returns the ID of the node that leads the tenant's shard.
    pub(super) async fn leader(&self) -> Result<u64> {
        let status = self.cluster.status(1).await?;
        status.leader(1).context("shard 1 has no leader")
    }
}

/// Returns the frame that starts a chat.
pub(crate) fn start() -> ClientFrame {
    ClientFrame::Start {
        number: 0,
        customer: None,
        channel: web_chat(),
        attributes: BTreeMap::new(),
        message: None,
        schedule: None,
        callback: None,
    }
}

/// Splits `conversations` evenly into one group per node, then divides each group among agents who take at most
/// `per_agent` each. Returns the agents' capacities for each group.
fn places(conversations: usize, per_agent: usize) -> Vec<Vec<usize>> {
    let group = |group: usize| {
        let mut left = conversations / NODES + usize::from(group < conversations % NODES);
        let mut places = Vec::new();
        while left > 0 {
            places.push(left.min(per_agent));
            left -= left.min(per_agent);
        }
        places
    };
    (0..NODES).map(group).collect()
}

fn agent_name(number: usize) -> String {
    format!("agent-{number:04}")
}

/// Issues a token for a customer or staff member of the benchmark tenant.
pub(super) fn token(role: Role, subject: &str) -> Result<String> {
    access::token(TENANT, KID, SECRET, role, subject)
}

fn load_tenant(cluster: &LocalCluster, dir: &Path, places: &[Vec<usize>], settings: &str) -> Result<()> {
    let mut file = format!(
        r#"
[tenant]
name = "bench"

[routing]
open_per_channel = 65535
# Closed conversations can be sealed only after they have left memory.
evict_after = "1s"

[[key]]
kid = "{KID}"
algorithm = "HS256"
secret = "{SECRET}"

[[queue]]
name = "general"
auto_accept = true

[[queue]]
name = "{STANDING}"

[[rule]]
name = "{STANDING}"
when = "customer.startsWith('{STANDING}')"
queues = ["{STANDING}"]

[fallback]
queues = ["general"]
"#
    );
    for (number, places) in places.iter().flatten().enumerate() {
        file += &format!(
            r#"
[[agent]]
name = "{}"
queues = ["general"]
channels = {{ web_chat = {{ concurrent_max = {places} }} }}
"#,
            agent_name(number)
        );
    }
    let path = dir.join("tenant.toml");
    std::fs::write(&path, file + settings)?;
    cluster.load_tenant(&path, TENANT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn total_capacity_equals_conversation_count() {
        for conversations in [1, 3, 24, 100, 301] {
            let places = places(conversations, 8);
            assert_eq!(places.iter().flatten().sum::<usize>(), conversations);
            let groups: Vec<usize> = places.iter().map(|group| group.iter().sum()).collect();
            assert!(
                groups.iter().max().unwrap() - groups.iter().min().unwrap() <= 1,
                "{groups:?}"
            );
            assert!(places.iter().flatten().all(|&places| (1..=8).contains(&places)));
        }
    }
}
