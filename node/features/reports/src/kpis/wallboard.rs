//! The wallboard, a live overview of a tenant's queues and agents. Each node caches a tenant's wallboard for about a
//! second, and all viewers with the same access share the cached copy.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::body::Bytes;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use engine::reports::wallboard::{BoardAgent, BoardCounts, WallboardSnapshot};
use engine::watch::{Items, Periodic, Topic, WatchRequest};
use engine::{AppState, query};
use protocol::access::{Identity, Permission, QueueScope, Requirement};
use routing::ids::{ConversationId, QueueId, TenantId};
use routing::report::Metrics;
use runtime::cache::TtlCache;
use runtime::clock::now_ms;
use runtime::limits::WALLBOARD_CACHE_TTL;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

use super::may_see_customers;
use super::model::{PresenceCounts, share};
use crate::goal::ServiceLevelGoal;

/// A live overview of a tenant's queues and agents.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct Wallboard {
    /// The time at which the overview was generated, in Unix milliseconds. It is at most one second old.
    pub at_ms: u64,
    /// The start of the period that `recent` covers, in Unix milliseconds. The period is the current 15-minute interval
    /// and the previous four.
    pub from_ms: u64,
    /// The current numbers of conversations and available agents, across all queues.
    pub now: BoardCounts,
    /// The metrics of all queues combined since `from_ms`.
    pub recent: WallboardMetrics,
    /// The service level goal of all queues, or `null` if their percentages differ.
    pub service_level_goal: Option<ServiceLevelGoal>,
    /// The status of each queue, ordered by queue ID.
    pub queues: Vec<WallboardQueue>,
    /// The number of agents in each presence state.
    pub presences: PresenceCounts,
    /// The status of up to 5,000 agents. If there are more, signed-out agents are omitted first.
    pub agents: Vec<BoardAgent>,
    /// The ten conversations that have waited longest, longest first.
    pub longest: Vec<WallboardWaiting>,
    /// The public URLs of the cluster's nodes. A client can fail over to any of them.
    pub nodes: Vec<String>,
}

/// A waiting conversation on the wallboard.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct WallboardWaiting {
    /// The ID of the waiting conversation.
    pub conversation: ConversationId,
    /// The ID of the waiting customer. Omitted unless the caller has `conversations:read` or `contacts:read`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub customer: Option<String>,
    /// The customer's name, as in a conversation's `contact_name`. Omitted whenever `customer` is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contact_name: Option<String>,
    /// The queue in which the conversation is waiting.
    pub queue: QueueId,
    /// The time that the conversation has waited so far, in milliseconds.
    pub waited_ms: u64,
}

/// The status of one queue on the wallboard.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct WallboardQueue {
    /// The ID of the queue.
    pub id: QueueId,
    /// The name of the queue.
    pub name: String,
    /// Whether the queue is open according to its business hours.
    pub open: bool,
    /// The queue's SLA threshold, which is the target time to answer, in milliseconds.
    pub sla_threshold_ms: u64,
    /// The queue's service level goal, or `null` if the queue has just been deleted.
    pub service_level_goal: Option<ServiceLevelGoal>,
    /// The ID of the conversation that has waited longest. `null` if none is waiting.
    pub first: Option<ConversationId>,
    /// The queue's current numbers of conversations and available agents.
    pub now: BoardCounts,
    /// The queue's metrics since the wallboard's `from_ms`.
    pub recent: WallboardMetrics,
}

/// The performance metrics that the wallboard shows for the recent period. Each has the same definition as in
/// `ReportRow`, and is `null` if there is no data.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct WallboardMetrics {
    /// The number of conversations that entered the queue, excluding those that were snoozed or moved to another queue.
    pub offered: u64,
    /// The number of conversations that received a first reply from an agent.
    pub answered: u64,
    /// The number of conversations in which the customer left before an agent replied.
    pub abandoned: u64,
    /// The share of conversations answered within the SLA threshold, ignoring those abandoned within it.
    pub service_level: Option<f64>,
    /// The mean wait of answered conversations, in milliseconds.
    pub average_speed_of_answer_ms: Option<u64>,
    /// The share of offers that agents accepted. Only accepted, declined and expired offers are counted.
    pub offer_acceptance: Option<f64>,
    /// The time that agents spent handling conversations, as a share of their handling and idle time.
    pub occupancy: Option<f64>,
}

impl From<&Metrics> for WallboardMetrics {
    fn from(metrics: &Metrics) -> Self {
        Self {
            offered: metrics.offered(),
            answered: metrics.visits.answered,
            abandoned: metrics.visits.abandoned,
            service_level: share(metrics.service_level()),
            average_speed_of_answer_ms: metrics.average_speed_of_answer_ms().mean(),
            offer_acceptance: share(metrics.offer_acceptance()),
            occupancy: share(metrics.occupancy()),
        }
    }
}

impl Wallboard {
    fn of(
        board: WallboardSnapshot,
        goals: &BTreeMap<QueueId, ServiceLevelGoal>,
        nodes: Vec<String>,
        shows_customers: bool,
    ) -> Self {
        let longest = board.longest.into_iter().map(|waiting| WallboardWaiting {
            conversation: waiting.conversation,
            customer: shows_customers.then_some(waiting.customer),
            contact_name: waiting.contact_name.filter(|_| shows_customers),
            queue: waiting.queue,
            waited_ms: waiting.waited_ms,
        });
        let queues = board.live.queues.into_iter().zip(board.queues);
        let queues = queues.map(|(recent, queue)| WallboardQueue {
            id: recent.queue,
            name: recent.name,
            open: queue.open,
            sla_threshold_ms: queue.sla_threshold_ms,
            service_level_goal: goals.get(&recent.queue).copied(),
            first: queue.first,
            now: queue.counts,
            recent: (&recent.metrics).into(),
        });
        Self {
            at_ms: board.live.at_ms,
            from_ms: board.live.from_ms,
            now: board.counts,
            recent: (&board.live.all).into(),
            service_level_goal: ServiceLevelGoal::common(goals.values().copied()),
            queues: queues.collect(),
            presences: board.live.agents.into(),
            agents: board.agents,
            longest: longest.collect(),
            nodes,
        }
    }
}

/// Who shares a wallboard: a tenant, a scope, whether customers are shown, and whether their saved names are.
type Access = (TenantId, QueueScope, bool, bool);

fn access_of(identity: &Identity) -> Access {
    let (queues, reads_contacts) = (identity.queues.clone(), identity.has(Permission::ContactsRead));
    (identity.tenant, queues, may_see_customers(identity), reads_contacts)
}

/// A cache of wallboards, serialized for the route and for watches. Clones share the same underlying caches.
#[derive(Clone)]
pub(super) struct WallboardCache {
    bodies: TtlCache<Access, Bytes>,
    items: TtlCache<Access, Arc<Items>>,
}

impl Default for WallboardCache {
    fn default() -> Self {
        Self {
            bodies: TtlCache::new(WALLBOARD_CACHE_TTL),
            items: TtlCache::new(WALLBOARD_CACHE_TTL),
        }
    }
}

/// The wallboard as a topic. Each agent is an item, so an update has only the agents whose status or load changed.
pub(super) const TOPIC: Topic = Topic {
    name: "wallboard",
    requirement: Requirement::any_of(&[Permission::ReportsRead]),
    open: |request| {
        let source = Periodic {
            interval: Some(WALLBOARD_CACHE_TTL),
            load: |request| Box::pin(items(request)),
        };
        source.open(request)
    },
};

async fn items(WatchRequest { state, identity, .. }: &WatchRequest) -> Result<Arc<Items>, Problem> {
    let build = async {
        let (mut board, mut items) = (load(state, identity).await?, Items::default());
        for agent in std::mem::take(&mut board.agents) {
            items.insert(&agent.id, &agent);
        }
        let mut board = serde_json::to_value(board).map_err(|_| Problem::internal())?;
        board.as_object_mut().and_then(|fields| fields.remove("agents"));
        items.insert("board", &board);
        Ok(Arc::new(items))
    };
    let cache = &state.extension::<WallboardCache>().items;
    cache.get_or_load(access_of(identity), build).await
}

pub(super) async fn wallboard_response(state: &AppState, identity: &Identity) -> Result<Response, Problem> {
    let build = async {
        let json = serde_json::to_vec(&load(state, identity).await?);
        json.map(Bytes::from).map_err(|_| Problem::internal())
    };
    let cache = &state.extension::<WallboardCache>().bodies;
    let json = cache.get_or_load(access_of(identity), build).await?;
    Ok(([(header::CONTENT_TYPE, "application/json")], json).into_response())
}

async fn load(state: &AppState, identity: &Identity) -> Result<Wallboard, Problem> {
    let (now_ms, scope) = (now_ms(), identity.queues.clone());
    let mut board = state.query(identity.tenant, query::Wallboard { now_ms, scope }).await?;
    // The snapshot has only the names that the customers gave.
    if identity.has(Permission::ContactsRead) {
        for waiting in &mut board.longest {
            let summary = query::Summarize(waiting.conversation, identity.into());
            waiting.contact_name = state.query(identity.tenant, summary).await?.contact_name;
        }
    }
    let goals = ServiceLevelGoal::by_queue(state, identity).await?;
    let nodes = state.backend.metadata().nodes.values().cloned().collect();
    Ok(Wallboard::of(*board, &goals, nodes, may_see_customers(identity)))
}
