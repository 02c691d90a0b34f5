//! Queries that need the queue manager, which runs only on the shard's leader.

use std::sync::Arc;

use cluster::shards::Shards;
use cluster::state_machine::ShardId;
use protocol::frames::Waiting;
use routing::command::{Explanation, WaitEstimate};
use routing::ids::{AgentId, Channel, ConversationId, QueueId, TenantId};
use routing::rejection::Rejection;
use routing::settings::Classification;
use routing::state::AdmissionPreview;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;

use super::replica::Replica;
use crate::actors::queue_manager::QueueManagerMessage;
use crate::actors::supervisor::SupervisorMessage;
use crate::engine::why::explain_routing;
use crate::replicas::Replicas;
use crate::store::state_machine::SharedState;

/// One tenant's replica and queue manager on the shard's leader.
pub(crate) struct Leader<'a> {
    pub shards: &'a Shards,
    pub replicas: &'a Replicas,
    pub state: &'a SharedState,
    pub shard: ShardId,
    pub tenant: TenantId,
}

impl Leader<'_> {
    /// Calls `read` with the replica. A [`Replica`] is not `Sync`, so it cannot be borrowed across an `await`.
    pub(super) fn read<T>(&self, read: impl FnOnce(&Replica<'_>) -> Result<T, EngineError>) -> Result<T, EngineError> {
        let rows = self.shards.rows();
        let replica = Replica::new(self.state, rows.as_ref(), self.shard, self.tenant)?;
        read(&replica)
    }

    async fn query_queue_manager<T>(
        &self,
        ask: impl FnOnce(oneshot::Sender<T>) -> QueueManagerMessage,
    ) -> Result<T, EngineError> {
        let (reply, answer) = oneshot::channel();
        let supervisor = self.replicas.supervisor(self.shard).ok_or(EngineError::NoLeader)?;
        supervisor
            .post(SupervisorMessage::Ask(self.tenant, ask(reply)))
            .map_err(|_| EngineError::Overloaded { retry_after_ms: 100 })?;
        answer.await.map_err(|_| EngineError::NoLeader)
    }
}

/// Explains how a conversation was routed, or why it is still waiting.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Explain {
    /// The conversation.
    pub conversation: ConversationId,
    /// An agent for whom to explain why the conversation was not offered.
    pub agent: Option<AgentId>,
}

/// The output of [`Explain`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoutingExplanation {
    /// The recorded decision, if the conversation was routed.
    pub decided: Option<Arc<Explanation>>,
    /// The position in the queue, starting at 1, if the conversation is waiting.
    pub position: Option<u64>,
    /// Each predicate with the number of agents that it excludes. For a single agent, the failing predicates with count 1.
    pub removed: Vec<(String, u32)>,
    /// A one-sentence summary.
    pub summary: String,
    /// The full explanation, one fact per sentence.
    pub sentences: Vec<String>,
}

impl Explain {
    pub(super) async fn execute(self, leader: &Leader<'_>) -> Result<RoutingExplanation, EngineError> {
        let Self { conversation, agent } = self;
        let ask = |reply| QueueManagerMessage::Why(conversation, agent, reply);
        let waiting = leader.query_queue_manager(ask).await?;
        leader.read(|replica| {
            let view = replica.conversation(conversation)?;
            let view = view.ok_or(EngineError::Rejected(Rejection::UnknownConversation(conversation)))?;
            let now_ms = replica.state.read().at_ms();
            replica.with_tenant(|tenant| explain_routing(tenant, now_ms, &view, agent, waiting.as_ref()))
        })
    }
}

/// Returns a conversation's position in its queue, or `None` if it is not waiting.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct QueuePosition {
    /// The conversation.
    pub conversation: ConversationId,
}

/// The output of [`QueuePosition`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitStatus {
    /// The position in the queue, starting at 1.
    pub position: u64,
    /// The estimated remaining wait, or `None` if the queue has too little history.
    pub estimate: Option<WaitEstimate>,
}

impl From<WaitStatus> for Waiting {
    fn from(status: WaitStatus) -> Self {
        Self {
            position: status.position,
            p50_ms: status.estimate.map(|estimate| estimate.p50_ms),
            p90_ms: status.estimate.map(|estimate| estimate.p90_ms),
        }
    }
}

impl QueuePosition {
    pub(super) async fn execute(self, leader: &Leader<'_>) -> Result<Option<WaitStatus>, EngineError> {
        let ask = |reply| QueueManagerMessage::Waiting(self.conversation, reply);
        leader.query_queue_manager(ask).await
    }
}

/// Predicts the queue and the wait of a conversation that would start now.
///
/// Counts only agents who serve the channel and meet the classification's requirements.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Availability {
    /// The conversation's channel.
    pub channel: Channel,
    /// The conversation's classification.
    pub classification: Box<Classification>,
}

/// The output of [`Availability`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueAvailability {
    /// The queue that would accept the conversation, and its business hours.
    pub prospect: AdmissionPreview,
    /// Whether an eligible agent is online.
    pub staffed: bool,
    /// The estimated wait, or `None` if the queue is not staffed or has too little history.
    pub estimate: Option<WaitEstimate>,
}

impl Availability {
    pub(super) async fn execute(self, leader: &Leader<'_>) -> Result<QueueAvailability, EngineError> {
        let Self {
            channel,
            classification,
        } = self;
        let now_ms = leader.shards.now_ms(leader.shard);
        let prospect = leader
            .state
            .read()
            .prospect(leader.tenant, &classification.queues, now_ms);
        let prospect = prospect.ok_or(EngineError::UnknownTenant)?;
        let (staffed, estimate) = match prospect.queue.filter(|_| prospect.open) {
            Some(queue) => {
                let ask = |reply| QueueManagerMessage::Newcomer(queue, Some((channel, classification)), reply);
                leader.query_queue_manager(ask).await?
            }
            None => (false, None),
        };
        Ok(QueueAvailability {
            prospect,
            staffed,
            estimate,
        })
    }
}

/// Returns how many more conversations a queue's agents could take, or `None` if the queue does not exist.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct QueueCapacity(pub QueueId);

/// The output of [`QueueCapacity`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpareCapacity {
    /// Whether the queue is open.
    pub open: bool,
    /// The number of waiting conversations.
    pub waiting: u32,
    /// The number of conversations that the available agents could still take.
    pub free: u32,
    /// The average handle time, or 0 if none was observed.
    pub handle_ms: u64,
}

impl QueueCapacity {
    pub(super) async fn execute(self, leader: &Leader<'_>) -> Result<Option<SpareCapacity>, EngineError> {
        let queue = self.0;
        let capacity = {
            let state = leader.state.read();
            let tenant = state.tenant(leader.tenant).ok_or(EngineError::UnknownTenant)?;
            tenant.queue(queue).map(|view| SpareCapacity {
                open: view.open,
                waiting: tenant.queue_counts(queue).in_queue(),
                free: 0,
                handle_ms: tenant.handle_ms(queue),
            })
        };
        let Some(capacity) = capacity else {
            return Ok(None);
        };
        let ask = |reply| QueueManagerMessage::Room(queue, reply);
        let free = leader.query_queue_manager(ask).await?;
        Ok(Some(SpareCapacity { free, ..capacity }))
    }
}
