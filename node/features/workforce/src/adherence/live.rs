//! Adherence at this moment, for the wallboard.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State;
use engine::http::caller::Caller;
use engine::watch::{Items, Periodic, Topic, WatchRequest};
use engine::{AppState, Reply, query};
use planning::schedule::Shift;
use protocol::access::{Identity, Permission, QueueScope, Requirement};
use routing::ids::{AgentId, Millis, TenantId};
use routing::view::Presence;
use runtime::cache::TtlCache;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

use super::timeline::{ScheduledActivity, boundaries};
use crate::published;

/// Agents without a shift this close to now are ignored, because they may not work by a schedule at all.
const NEARBY_MS: Millis = 12 * 3_600_000;

/// The interval between updates of a watch.
const INTERVAL: Duration = Duration::from_secs(3);

/// Adherence as a topic.
pub(crate) const TOPIC: Topic = Topic {
    name: "adherence",
    requirement: Requirement::any_of(&[Permission::WorkforceRead]),
    open: |request| {
        let source = Periodic {
            interval: Some(INTERVAL),
            load: |request| Box::pin(items(request)),
        };
        source.open(request)
    },
};

/// The shifts within [`NEARBY_MS`] of now, by agent ID and ordered by their start.
type NearbyShifts = BTreeMap<String, Vec<Shift>>;

/// The data that the watches of [`TOPIC`] share.
#[derive(Clone)]
pub(crate) struct LiveCache {
    items: TtlCache<(TenantId, QueueScope), Arc<Items>>,
    /// Shared by all scopes, so that each team does not scan the tenant's schedule.
    shifts: TtlCache<TenantId, Arc<NearbyShifts>>,
}

impl Default for LiveCache {
    fn default() -> Self {
        Self {
            items: TtlCache::new(INTERVAL),
            shifts: TtlCache::new(INTERVAL),
        }
    }
}

async fn items(WatchRequest { state, identity, .. }: &WatchRequest) -> Result<Arc<Items>, Problem> {
    let (cache, tenant) = (state.extension::<LiveCache>(), identity.tenant);
    let build = async {
        let shifts = cache.shifts.get_or_load(tenant, nearby_shifts(state, tenant)).await?;
        let mut items = Items::default();
        items.insert("adherence", &load(state, identity, &shifts).await?);
        Ok(Arc::new(items))
    };
    cache.items.get_or_load((tenant, identity.queues.clone()), build).await
}

async fn nearby_shifts(state: &AppState, tenant: TenantId) -> Result<Arc<NearbyShifts>, Problem> {
    let at_ms = now_ms();
    let shifts = published::shifts(state, tenant, at_ms.saturating_sub(NEARBY_MS), at_ms + NEARBY_MS).await?;
    let mut by_agent = NearbyShifts::new();
    for shift in shifts {
        by_agent.entry(shift.agent.clone()).or_default().push(shift);
    }
    Ok(Arc::new(by_agent))
}

/// The adherence of agents at one moment.
#[derive(Serialize, ToSchema)]
pub(crate) struct LiveAdherence {
    /// The time of the snapshot, in Unix milliseconds.
    at_ms: u64,
    /// The number of agents who are on a shift.
    on_shift: u32,
    /// The number of those who are in adherence.
    adherent: u32,
    /// The agents who are out of adherence, longest first. It includes those who work before or after their shift.
    deviations: Vec<AdherenceDeviation>,
}

/// An agent whose status does not match their schedule.
#[derive(Serialize, ToSchema)]
struct AdherenceDeviation {
    /// The agent's ID.
    agent: AgentId,
    /// The agent's name.
    name: String,
    /// What the agent is scheduled to do.
    scheduled: ScheduledActivity,
    /// The agent's status.
    presence: Presence,
    /// The last change of the status or of the scheduled activity, in Unix milliseconds.
    since_ms: u64,
}

/// Returns the agents who are out of adherence now.
#[utoipa::path(
    get, path = "/v1/workforce/adherence/live", tag = "workforce",
    responses((status = 200, body = LiveAdherence)),
    extensions(("x-permission" = json!("workforce:read")), ("x-audit" = json!("none")))
)]
pub(super) async fn live_adherence(State(state): State<AppState>, Caller(identity): Caller) -> Reply<LiveAdherence> {
    let shifts = nearby_shifts(&state, identity.tenant).await?;
    load(&state, &identity, &shifts).await.map(Json)
}

async fn load(state: &AppState, identity: &Identity, by_agent: &NearbyShifts) -> Result<LiveAdherence, Problem> {
    let at_ms = now_ms();
    let mut live = LiveAdherence {
        at_ms,
        on_shift: 0,
        adherent: 0,
        deviations: Vec::new(),
    };
    if by_agent.is_empty() {
        return Ok(live);
    }
    let board = query::Wallboard {
        now_ms: at_ms,
        scope: identity.queues.clone(),
    };
    for agent in state.query(identity.tenant, board).await?.agents {
        let Some(shifts) = by_agent.get(agent.id.to_string().as_str()) else {
            continue;
        };
        let shifts: Vec<&Shift> = shifts.iter().collect();
        let scheduled = ScheduledActivity::at(&shifts, at_ms);
        let is_adherent = scheduled.is_met_by(&agent.presence);
        if scheduled != ScheduledActivity::Off {
            live.on_shift += 1;
            live.adherent += u32::from(is_adherent);
        }
        if !is_adherent {
            let scheduled_since_ms = boundaries(&shifts).range(..=at_ms).next_back().copied().unwrap_or(0);
            live.deviations.push(AdherenceDeviation {
                agent: agent.id,
                name: agent.name,
                scheduled,
                presence: agent.presence,
                since_ms: agent.presence_since_ms.max(scheduled_since_ms),
            });
        }
    }
    live.deviations.sort_by_key(|deviation| deviation.since_ms);
    Ok(live)
}
