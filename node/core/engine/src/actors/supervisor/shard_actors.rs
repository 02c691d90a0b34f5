//! Tracks a shard's actors during one leadership term, and which nodes subscribe to each conversation and agent.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use cluster::transport::NodeId;
use foldhash::{HashMap, HashSet};
use ractor::ActorId;
use routing::ids::{AgentId, ConversationId, TenantId};
use runtime::workers::RestartPolicy;

use super::missing_customers::MissingCustomers;
use crate::actors::agent::AgentMessage;
use crate::actors::consumer::Consumer;
use crate::actors::conversation::ConversationMessage;
use crate::actors::leader_context::LeaderContext;
use crate::actors::mailbox::{Mailbox, PostError};
use crate::actors::queue_manager::QueueManagerMessage;
use crate::actors::telemetry::EventMetrics;
use crate::rpc::{Followed, Listeners, durable_updates};
use crate::store::applied_events::EventBatch;

/// The identity of a child actor, used to restart it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Child {
    QueueManager(TenantId),
    Followed(TenantId, Followed),
}

pub(super) struct ListeningNode {
    pub(super) incarnation: u64,
    /// Whether the node delivers durable updates from its own replica.
    pub(super) is_local: bool,
    pub(super) heard_at: Instant,
    /// Whether the node must register all of its subscriptions again. Set when a subscriber count from the node is
    /// lost.
    pub(super) stale: bool,
    pub(super) counts: HashMap<(TenantId, Followed), Listeners>,
    /// The keys of `counts` that the node has not repeated since it began to register again.
    pub(super) unconfirmed: HashSet<(TenantId, Followed)>,
}

/// The actors that run while this node leads a shard. Dropping this value stops them.
pub(super) struct ShardActors {
    pub(super) leader: Arc<LeaderContext>,
    pub(super) consumer: Arc<Consumer>,
    pub(super) queue_managers: BTreeMap<TenantId, Mailbox<QueueManagerMessage>>,
    pub(super) conversations: HashMap<(TenantId, ConversationId), Mailbox<ConversationMessage>>,
    /// For each conversation with an actor, whether a customer has connected and has not been reported as gone.
    pub(super) customers_seen: HashMap<(TenantId, ConversationId), Arc<AtomicBool>>,
    pub(super) missing_customers: MissingCustomers,
    /// For conversations whose actor has failed: the backoff, and the time of the last restart.
    pub(super) conversation_backoffs: HashMap<(TenantId, ConversationId), (RestartPolicy, Instant)>,
    pub(super) agents: HashMap<(TenantId, AgentId), Mailbox<AgentMessage>>,
    pub(super) agent_histories: HashMap<(TenantId, AgentId), AgentHistory>,
    pub(super) children: HashMap<ActorId, Child>,
    pub(super) nodes: BTreeMap<NodeId, ListeningNode>,
    /// The nodes that subscribe to live updates for each conversation and agent.
    pub(super) listening: HashMap<(TenantId, Followed), Vec<NodeId>>,
    pub(super) measures: EventMetrics,
}

impl Drop for ShardActors {
    /// Stops the term's actors and workers. This also runs when the supervisor fails.
    fn drop(&mut self) {
        self.leader.feed.close();
        self.leader.ended.cancel();
        self.leader.workers.stop();
        let cells = (self.queue_managers.values().map(|m| m.actor().get_cell()))
            .chain(self.conversations.values().map(|m| m.actor().get_cell()))
            .chain(self.agents.values().map(|m| m.actor().get_cell()));
        cells.for_each(|cell| cell.stop(None));
    }
}

impl ShardActors {
    pub(super) fn new(leader: Arc<LeaderContext>, consumer: Arc<Consumer>, measures: EventMetrics) -> Self {
        Self {
            leader,
            consumer,
            queue_managers: BTreeMap::new(),
            conversations: HashMap::default(),
            customers_seen: HashMap::default(),
            missing_customers: MissingCustomers::default(),
            conversation_backoffs: HashMap::default(),
            agents: HashMap::default(),
            agent_histories: HashMap::default(),
            children: HashMap::default(),
            nodes: BTreeMap::new(),
            listening: HashMap::default(),
            measures,
        }
    }

    pub(super) fn stop_queue_manager(&mut self, tenant: TenantId) {
        if let Some(manager) = self.queue_managers.remove(&tenant) {
            self.children.remove(&manager.actor().get_id());
            manager.actor().stop(None);
        }
    }

    pub(super) fn has_actor(&self, tenant: TenantId, followed: Followed) -> bool {
        match followed {
            Followed::Conversation(id) => self.conversations.contains_key(&(tenant, id)),
            Followed::Agent(id) => self.agents.contains_key(&(tenant, id)),
        }
    }

    /// Stops an actor and discards the data that would otherwise survive its restart.
    pub(super) fn remove_actor(&mut self, tenant: TenantId, followed: Followed) {
        if let Followed::Conversation(id) = followed {
            self.customers_seen.remove(&(tenant, id));
            self.conversation_backoffs.remove(&(tenant, id));
        }
        self.remove_actor_state(tenant, followed);
    }

    pub(super) fn remove_actor_state(&mut self, tenant: TenantId, followed: Followed) {
        let cell = match followed {
            Followed::Conversation(id) => self.conversations.remove(&(tenant, id)).map(|m| m.actor().get_cell()),
            Followed::Agent(id) => {
                self.agent_histories.remove(&(tenant, id));
                self.agents.remove(&(tenant, id)).map(|m| m.actor().get_cell())
            }
        };
        if let Some(cell) = cell {
            self.children.remove(&cell.get_id());
            cell.stop(None);
        }
    }

    /// Tells a conversation's or agent's actor how many subscribers it has on a node. If the actor's mailbox is full,
    /// the node is marked as needing to register its subscriptions again.
    pub(super) fn notify_listeners(
        &mut self,
        tenant: TenantId,
        followed: Followed,
        node: NodeId,
        listeners: Listeners,
    ) {
        let posted = match followed {
            Followed::Conversation(id) => self
                .conversations
                .get(&(tenant, id))
                .map(|m| m.post(ConversationMessage::Listeners(node, listeners))),
            Followed::Agent(id) => self
                .agents
                .get(&(tenant, id))
                .map(|m| m.post(AgentMessage::Connections(node, listeners.staff))),
        };
        // A stopped actor receives the counts again when it restarts.
        if posted == Some(Err(PostError::Full))
            && let Some(listening) = self.nodes.get_mut(&node)
        {
            listening.stale = true;
        }
    }

    /// Begins a node's registration of all its subscriptions, which may take many calls. Its earlier ones count until
    /// [`Self::end_registration`], so that nobody is taken for disconnected in the meantime.
    pub(super) fn begin_registration(&mut self, node: NodeId, incarnation: u64, is_local: bool) {
        let counts = self.nodes.remove(&node).map(|known| known.counts).unwrap_or_default();
        let listening = ListeningNode {
            incarnation,
            is_local,
            heard_at: Instant::now(),
            stale: false,
            unconfirmed: counts.keys().copied().collect(),
            counts,
        };
        self.nodes.insert(node, listening);
    }

    /// Removes the subscriptions that a node has not repeated since [`Self::begin_registration`].
    pub(super) fn end_registration(&mut self, node: NodeId) {
        let Some(listening) = self.nodes.get_mut(&node) else {
            return;
        };
        let ended = std::mem::take(&mut listening.unconfirmed);
        for key in &ended {
            listening.counts.remove(key);
        }
        self.unsubscribe(node, ended);
    }

    /// Removes all subscriptions of a node that has timed out.
    pub(super) fn forget(&mut self, node: NodeId) {
        if let Some(listening) = self.nodes.remove(&node) {
            self.unsubscribe(node, listening.counts.into_keys());
        }
    }

    fn unsubscribe(&mut self, node: NodeId, keys: impl IntoIterator<Item = (TenantId, Followed)>) {
        for (tenant, followed) in keys {
            self.record_listeners(tenant, followed, node, false);
            self.notify_listeners(tenant, followed, node, Listeners::default());
        }
    }

    pub(super) fn followed_by_nodes(&self, tenant: TenantId, followed: Followed) -> bool {
        self.listening.contains_key(&(tenant, followed))
    }

    pub(super) fn record_listeners(&mut self, tenant: TenantId, followed: Followed, node: NodeId, listens: bool) {
        let nodes = self.listening.entry((tenant, followed)).or_default();
        nodes.retain(|other| *other != node);
        if listens {
            nodes.push(node);
        } else if nodes.is_empty() {
            self.listening.remove(&(tenant, followed));
        }
    }

    /// Sends the durable updates of `batches` to the subscribed nodes that do not deliver from their own replica.
    pub(super) fn push(&self, batches: &[Arc<EventBatch>]) {
        cluster::fail_point!("actors::fan_out");
        if self.nodes.values().all(|node| node.is_local) {
            return;
        }
        let is_pushed = |node: &NodeId| self.nodes.get(node).is_some_and(|node| !node.is_local);
        let mut gathering = self.leader.fan_out.gather();
        for batch in batches {
            for push in durable_updates(&batch.events) {
                if let Some(nodes) = self.listening.get(&(push.tenant, push.what.followed())) {
                    gathering.push(nodes.iter().copied().filter(is_pushed), &push);
                }
            }
        }
    }
}

/// The data about an agent that survives restarts of the agent's actor.
#[derive(Default)]
pub(super) struct AgentHistory {
    pub(super) policy: RestartPolicy,
    pub(super) restarted_at: Option<Instant>,
}
