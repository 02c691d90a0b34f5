//! Queues, agents and the longest waits of this moment. Its cost goes by the number of agents and queues, however many customers wait.

use std::collections::BTreeMap;

use routing::ids::{AgentId, ConversationId, Millis, QueueId};
use routing::state::{PhaseCounts, Tenant};
use routing::view::Presence;
use runtime::limits::{WALLBOARD_AGENTS_MAX, WALLBOARD_LONGEST_WAITS};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{LiveReport, live};

/// A tenant now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub struct WallboardSnapshot {
    pub live: LiveReport,
    pub counts: BoardCounts,
    /// In the order of those of `live`.
    pub queues: Vec<WallboardQueue>,
    pub agents: Vec<BoardAgent>,
    pub longest: Vec<BoardWaiting>,
}

/// A queue now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub struct WallboardQueue {
    pub open: bool,
    pub sla_threshold_ms: u64,
    pub first: Option<ConversationId>,
    pub counts: BoardCounts,
}

/// What goes on at this moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = WallboardCounts)]
pub struct BoardCounts {
    /// Customers without an agent, those who are being offered included.
    pub waiting: u32,
    /// Of them, offered to an agent who has not answered yet.
    pub offers: u32,
    /// Conversations that agents have, or wrap up.
    pub serving: u32,
    /// Agents who take conversations, whether they have room or not.
    pub available: u32,
    /// How long the first of those who wait has waited.
    pub longest_wait_ms: Option<u64>,
}

/// An agent on a wallboard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = WallboardAgent)]
pub struct BoardAgent {
    /// Who.
    pub id: AgentId,
    /// What they are called.
    pub name: String,
    /// Presence.
    pub presence: Presence,
    /// Conversations that they have or are offered.
    pub load: u32,
}

/// Somebody who waits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = WallboardWaiting)]
pub struct BoardWaiting {
    /// Which.
    pub conversation: ConversationId,
    /// Whose.
    pub customer: String,
    /// Where.
    pub queue: QueueId,
    /// For how long.
    pub waited_ms: u64,
}

/// Of a tenant's state.
pub fn build_wallboard(tenant: &Tenant, at_ms: Millis) -> WallboardSnapshot {
    let live = live(tenant, at_ms);
    let mut available: BTreeMap<QueueId, u32> = BTreeMap::new();
    let mut agents = Vec::new();
    for view in tenant.agents() {
        for queue in view.settings.queues.keys() {
            *available.entry(*queue).or_default() += u32::from(view.presence == Presence::Available);
        }
        agents.push(BoardAgent {
            id: view.agent,
            name: view.settings.name.clone(),
            presence: view.presence,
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
    for view in tenant.queues() {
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
            queue: view.queue?,
            waited_ms: at_ms.saturating_sub(since_ms),
        })
    };
    WallboardSnapshot {
        counts: counts(tenant.counts(), live.agents[0], longest.first()),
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
