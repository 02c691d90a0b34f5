//! What a wallboard shows. A node makes it once a second for a tenant, from its own replica, however many ask.

use axum::http::header;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use engine::reports::wallboard::{BoardAgent, BoardCounts, BoardWaiting, WallboardSnapshot};
use engine::{AppState, query};
use routing::ids::{ConversationId, QueueId, TenantId};
use routing::report::Metrics;
use runtime::cache::TtlCache;
use runtime::clock::now_ms;
use runtime::limits::WALLBOARD_CACHE_TTL;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

use crate::model::report::{PresenceCounts, share};

/// A tenant at this moment, in short.
#[derive(Debug, Serialize, ToSchema)]
pub struct Wallboard {
    /// When it was made; at most a second ago.
    pub at_ms: u64,
    /// `recent` is of the quarter hours from this one on: the current one and the last four.
    pub from_ms: u64,
    /// All queues together.
    pub now: BoardCounts,
    /// All queues together.
    pub recent: WallboardMetrics,
    /// By id.
    pub queues: Vec<WallboardQueue>,
    /// How many agents there are of each presence.
    pub presences: PresenceCounts,
    /// At most 5,000; those who are signed out are the first to be left out.
    pub agents: Vec<BoardAgent>,
    /// The ten who have waited longest, the longest first.
    pub longest: Vec<BoardWaiting>,
    /// Where else this can be asked for.
    pub nodes: Vec<String>,
}

/// A queue on a wallboard.
#[derive(Debug, Serialize, ToSchema)]
pub struct WallboardQueue {
    /// Which.
    pub id: QueueId,
    /// What it is called.
    pub name: String,
    /// By its calendar.
    pub open: bool,
    /// Within so long its customers are to be answered.
    pub sla_threshold_ms: u64,
    /// Who has waited longest.
    pub first: Option<ConversationId>,
    /// At this moment.
    pub now: BoardCounts,
    /// Since `from_ms`.
    pub recent: WallboardMetrics,
}

/// Some figures of `ReportRow`, which has their formulas.
#[derive(Debug, Serialize, ToSchema)]
#[allow(missing_docs)]
pub struct WallboardMetrics {
    pub offered: u64,
    pub answered: u64,
    pub abandoned: u64,
    pub service_level: Option<f64>,
    pub average_speed_of_answer_ms: Option<u64>,
    pub offer_acceptance: Option<f64>,
    pub occupancy: Option<f64>,
}

impl From<&Metrics> for WallboardMetrics {
    fn from(figures: &Metrics) -> Self {
        Self {
            offered: figures.offered(),
            answered: figures.visits.answered,
            abandoned: figures.visits.abandoned,
            service_level: share(figures.service_level()),
            average_speed_of_answer_ms: figures.average_speed_of_answer_ms().mean(),
            offer_acceptance: share(figures.offer_acceptance()),
            occupancy: share(figures.occupancy()),
        }
    }
}

impl Wallboard {
    fn of(board: WallboardSnapshot, nodes: Vec<String>) -> Self {
        let queues = board.live.queues.into_iter().zip(board.queues);
        let queues = queues.map(|(recent, queue)| WallboardQueue {
            id: recent.queue,
            name: recent.name,
            open: queue.open,
            sla_threshold_ms: queue.sla_threshold_ms,
            first: queue.first,
            now: queue.counts,
            recent: (&recent.figures).into(),
        });
        Self {
            at_ms: board.live.at_ms,
            from_ms: board.live.from_ms,
            now: board.counts,
            recent: (&board.live.all).into(),
            queues: queues.collect(),
            presences: board.live.agents.into(),
            agents: board.agents,
            longest: board.longest,
            nodes,
        }
    }
}

/// A cache of each tenant's wallboard, as JSON. Clones share their entries.
#[derive(Clone)]
pub struct WallboardCache(TtlCache<TenantId, Bytes>);

impl Default for WallboardCache {
    fn default() -> Self {
        Self(TtlCache::new(WALLBOARD_CACHE_TTL))
    }
}

pub(crate) async fn wallboard_response(state: &AppState, tenant: TenantId) -> Result<Response, Problem> {
    let json = state
        .extension::<WallboardCache>()
        .0
        .get_or_load(tenant, load(state, tenant))
        .await?;
    Ok(([(header::CONTENT_TYPE, "application/json")], json).into_response())
}

async fn load(state: &AppState, tenant: TenantId) -> Result<Bytes, Problem> {
    let board = state.query(tenant, query::Wallboard { now_ms: now_ms() }).await?;
    let body = Wallboard::of(*board, state.backend.metadata().nodes.values().cloned().collect());
    let json = serde_json::to_vec(&body).map_err(|_| Problem::internal())?;
    Ok(json.into())
}
