//! Builds the wallboard, a live dashboard of queues, agents and the longest-waiting conversations. The cost grows with
//! the number of agents and queues, but not with the backlog.

use std::collections::BTreeMap;

use protocol::access::QueueScope;
use routing::ids::{AgentId, ConversationId, Millis, QueueId};
use routing::state::{PhaseCounts, Tenant};
use routing::view::Presence;
use runtime::limits::{WALLBOARD_AGENTS_MAX, WALLBOARD_LONGEST_WAITS};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{LiveReport, agent_views, live_of};

/// A snapshot of a tenant's queues, agents and longest waits for the wallboard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WallboardSnapshot {
    /// The recent KPIs of the tenant and its queues.
    pub live: LiveReport,
    /// The current counts across all queues.
    pub counts: BoardCounts,
    /// The current status of each queue, in the same order as `live.queues`.
    pub queues: Vec<WallboardQueue>,
    /// The tenant's agents, up to [`WALLBOARD_AGENTS_MAX`]. If there are more, offline agents are omitted first.
    pub agents: Vec<BoardAgent>,
    /// The longest-waiting conversations, longest first. At most [`WALLBOARD_LONGEST_WAITS`].
    pub longest: Vec<BoardWaiting>,
}

/// One queue's current status on the wallboard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WallboardQueue {
    /// Whether the queue is currently open.
    pub open: bool,
    /// The queue's SLA threshold: the longest wait that counts as answered in time, in milliseconds.
    pub sla_threshold_ms: u64,
    /// The conversation that has waited longest, or `None` if the queue is empty.
    pub first: Option<ConversationId>,
    /// The queue's current conversation and agent counts.
    pub counts: BoardCounts,
}

/// The current conversation and agent counts of a queue or a whole tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = WallboardCounts)]
pub struct BoardCounts {
    /// The number of conversations that are waiting for an agent, including those with a pending offer.
    pub waiting: u32,
    /// The number of waiting conversations that are offered to an agent who has not responded yet.
    pub offers: u32,
    /// The number of conversations that are assigned to an agent or in wrap-up.
    pub serving: u32,
    /// The number of available agents, including those at capacity. Bots do not count.
    pub available: u32,
    /// The longest current wait in milliseconds, or null if no conversation is waiting.
    pub longest_wait_ms: Option<u64>,
}

/// An agent on a wallboard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = WallboardAgent)]
pub struct BoardAgent {
    /// The agent's ID.
    pub id: AgentId,
    /// The agent's name.
    pub name: String,
    /// The agent's current presence.
    pub presence: Presence,
    /// The time at which the agent entered this status, in Unix milliseconds. Reconnecting does not change it.
    pub presence_since_ms: u64,
    /// The number of conversations that are assigned or offered to the agent.
    pub load: u32,
}

/// A waiting conversation on the wallboard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoardWaiting {
    /// The ID of the waiting conversation.
    pub conversation: ConversationId,
    /// The ID of the waiting customer.
    pub customer: String,
    /// The name or address that the customer gave.
    pub contact_name: Option<String>,
    /// The queue in which the conversation is waiting.
    pub queue: QueueId,
    /// The time that the conversation has waited so far, in milliseconds.
    pub waited_ms: u64,
}

/// Builds the wallboard from a tenant's state as of `at_ms`, for the queues in `scope` and their agents.
pub fn build_wallboard(tenant: &Tenant, at_ms: Millis, scope: &QueueScope) -> WallboardSnapshot {
    let views = agent_views(tenant, scope);
    let live = live_of(tenant, at_ms, scope, &views);
    let mut available: BTreeMap<QueueId, u32> = BTreeMap::new();
    let mut agents = Vec::with_capacity(views.len());
    let mut all_available = 0;
    for view in views {
        let count = u32::from(view.presence == Presence::Available && !view.settings.is_bot());
        all_available += count;
        for queue in view.settings.queues.keys() {
            *available.entry(*queue).or_default() += count;
        }
        agents.push(BoardAgent {
            id: view.agent,
            name: view.settings.name.clone(),
            presence: view.presence,
            presence_since_ms: view.presence_since_ms,
            load: view.load.into_values().map(u32::from).sum(),
        });
    }
    if agents.len() > WALLBOARD_AGENTS_MAX {
        agents.sort_by_key(|agent| agent.presence == Presence::Offline);
        agents.truncate(WALLBOARD_AGENTS_MAX);
    }
    let counts = |phases: PhaseCounts, available, first: Option<&(Millis, ConversationId)>| BoardCounts {
        waiting: phases.in_queue(),
        offers: phases.offered,
        serving: phases.assigned + phases.wrap_up,
        available,
        longest_wait_ms: first.map(|(since_ms, _)| at_ms.saturating_sub(*since_ms)),
    };
    let (mut queues, mut longest) = (Vec::new(), Vec::new());
    for view in tenant.queues().filter(|view| scope.contains(view.queue)) {
        let oldest = tenant.longest_waiting(view.queue, WALLBOARD_LONGEST_WAITS);
        let available = available.get(&view.queue).copied().unwrap_or_default();
        queues.push(WallboardQueue {
            open: view.open,
            sla_threshold_ms: view.settings.sla_threshold_ms,
            first: oldest.first().map(|(_, conversation)| *conversation),
            counts: counts(tenant.queue_counts(view.queue), available, oldest.first()),
        });
        longest.extend(oldest);
    }
    longest.sort_unstable();
    let waiting = |&(since_ms, conversation): &(Millis, ConversationId)| {
        let view = tenant.conversation(conversation)?;
        Some(BoardWaiting {
            conversation,
            customer: view.customer.0,
            contact_name: None,
            queue: view.queue?,
            waited_ms: at_ms.saturating_sub(since_ms),
        })
    };
    let mut total = counts(tenant.counts(), all_available, longest.first());
    if !scope.is_all() {
        total.waiting = queues.iter().map(|queue| queue.counts.waiting).sum();
        total.offers = queues.iter().map(|queue| queue.counts.offers).sum();
        total.serving = queues.iter().map(|queue| queue.counts.serving).sum();
    }
    WallboardSnapshot {
        counts: total,
        longest: longest
            .iter()
            .take(WALLBOARD_LONGEST_WAITS)
            .filter_map(waiting)
            .collect(),
        live,
        queues,
        agents,
    }
}
