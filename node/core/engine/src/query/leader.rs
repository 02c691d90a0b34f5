//! Queries that need the queue manager, which runs only on the shard's leader.

use std::sync::Arc;

use protocol::frames::Waiting;
use routing::command::{Explanation, WaitEstimate};
use routing::ids::{AgentId, Channel, ConversationId, QueueId};
use routing::settings::Classification;
use routing::state::AdmissionPreview;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Explains how a conversation was routed, or why it is still waiting.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Explain {
    /// The conversation whose routing is explained.
    pub conversation: ConversationId,
    /// An optional agent. If set, the explanation says why the conversation was not offered to this agent.
    pub agent: Option<AgentId>,
}

/// The reasons why a conversation is still waiting, and what happens next.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WaitDetails {
    /// The reasons why it cannot be offered to any agent: `pick_only` (agents pick this work), `held` (the customer has
    /// disconnected), `rules` (automation rules run first), `proposed` (an offer is being made), `refused` (an offer will
    /// be retried) or `closed` (it waits for the queue to open).
    pub withheld: Vec<String>,
    /// Whether the queue is outside its business hours.
    pub queue_closed: bool,
    /// The number of agents in the queue.
    pub members: u32,
    /// The number of agents who could take the conversation now.
    pub eligible: u32,
    /// The preferred agent for whom the conversation is reserved, if any.
    pub reserved_for: Option<AgentId>,
    /// The time at which that reservation ends, in Unix milliseconds.
    pub reserved_until_ms: Option<u64>,
    /// The next change that can make more agents eligible, if one is scheduled.
    pub next_step: Option<WaitStep>,
    /// The median remaining wait in milliseconds. `null` if it is unknown, or the conversation is withheld or reserved.
    pub estimate_ms: Option<u64>,
}

/// A scheduled change that adds backup agents or relaxes the required skills.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WaitStep {
    /// The time of the change, in Unix milliseconds.
    pub at_ms: u64,
    /// The tier of backup agents that becomes eligible, or `null` if skills are relaxed instead.
    pub tier: Option<u8>,
    /// The number of additional agents who could then take the conversation.
    pub agents: u32,
}

/// An explanation of how a conversation was routed or why it is waiting, as returned by [`Explain`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoutingExplanation {
    /// The recorded reasons for the routing decision, or `None` if the conversation has not been routed.
    pub decided: Option<Arc<Explanation>>,
    /// The position in the queue, starting at 1, if the conversation is waiting.
    pub position: Option<u64>,
    /// The routing requirements, each with the number of agents that it rules out. If the query names an agent, lists
    /// only the requirements that this agent fails, each with a count of 1.
    pub removed: Vec<(String, u32)>,
    /// The other facts about a waiting conversation.
    pub wait: Option<Box<WaitDetails>>,
    /// A one-sentence summary.
    pub summary: String,
    /// The full explanation, one fact per sentence.
    pub sentences: Vec<String>,
}

/// Returns a conversation's position in its queue, or `None` if it is not waiting.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct QueuePosition {
    /// The conversation to look up.
    pub conversation: ConversationId,
}

/// Returns the [`QueuePosition`] of each of these conversations that is waiting, in no particular order. Each comes
/// with whether an agent who could serve it is available.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct QueuePositions(pub Vec<ConversationId>);

/// A waiting conversation's queue position and estimated wait, as returned by [`QueuePosition`].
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
            staffed: None,
        }
    }
}

/// Predicts which queue a new conversation would enter if it started now, and how long it would wait.
///
/// Counts only agents who serve the channel and meet the classification's requirements.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Availability {
    /// The conversation's channel.
    pub channel: Channel,
    /// The queues, priority and requirements that the routing rules chose for the conversation.
    pub classification: Box<Classification>,
}

/// The predicted queue, staffing and wait of a new conversation, as returned by [`Availability`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueAvailability {
    /// The queue that would accept the conversation, and its business hours.
    pub prospect: AdmissionPreview,
    /// Whether an eligible agent is online.
    pub staffed: bool,
    /// The estimated wait, or `None` if the queue is not staffed or has too little history.
    pub estimate: Option<WaitEstimate>,
}

/// Returns how many more conversations a queue's agents could take, or `None` if the queue does not exist.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct QueueCapacity(pub QueueId);

/// A queue's backlog and free agent capacity, as returned by [`QueueCapacity`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpareCapacity {
    /// Whether the queue is open.
    pub open: bool,
    /// The number of waiting conversations.
    pub waiting: u32,
    /// The number of conversations that the available agents could still take.
    pub free: u32,
    /// The average handle time per conversation in milliseconds, or 0 if there is no data yet.
    pub handle_ms: u64,
}
