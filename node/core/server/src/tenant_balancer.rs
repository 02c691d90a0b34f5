//! The worker that carries out the plan of [`api::tenant_balancer`] while this node leads the metadata shard.
//!
//! Cooldowns and running moves are in the metadata, so a new leader continues where the last one stopped.

#[cfg(test)]
mod simulation;

use std::collections::BTreeSet;
use std::time::Duration;

use api::tenant_balancer::{PlannedMove, TenantPlan, plan};
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;
use engine::Engine;
use engine::metadata::ClusterMetadata;
use runtime::error::EngineError;
use runtime::{clock, metrics};
use tokio::time::Instant;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How long an imbalance must last, with the same nodes responding, before load moves a tenant.
const STABLE_FOR: Duration = Duration::from_secs(30);

/// The nodes that have reported an imbalance in every round since some time.
struct Imbalance {
    nodes: BTreeSet<NodeId>,
    since: Instant,
}

/// The next step of a plan.
enum Action {
    /// Raises the number of tenant shards to this count.
    Grow(u32),
    Move(PlannedMove),
}

/// Moves tenants, one at a time, until the future is dropped.
pub(crate) async fn run(engine: Engine) {
    let mut imbalance = None;
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        if !engine.leads_metadata() {
            imbalance = None;
        } else if let Err(error) = step(&engine, &mut imbalance).await {
            tracing::info!(%error, "the balancer postponed its tenant moves");
        }
    }
}

async fn step(engine: &Engine, imbalance: &mut Option<Imbalance>) -> Result<(), EngineError> {
    let (survey, traffic) = tokio::join!(engine.shards().survey_load(), engine.survey_traffic(None));
    // A deposed leader may have missed the off switch or a pin.
    engine.refresh_metadata().await?;
    let metadata = engine.metadata();
    let planned = plan(&survey, &traffic, &metadata, clock::now_ms());
    metrics::balancer_planned_moves(planned.moves.len());
    let nodes = traffic.into_keys().collect();
    match decide(planned, nodes, &metadata, imbalance, Instant::now()) {
        Some(Action::Grow(count)) => {
            engine.add_shards(count).await?;
            tracing::info!(shard = count, "the balancer is adding a shard for an isolated tenant");
        }
        Some(Action::Move(next)) => {
            engine.start_move(next.tenant, ShardId(next.to), next.reason).await?;
            tracing::info!(tenant = %next.tenant, to = next.to, why = %next.explanation, "the balancer is moving a tenant");
        }
        None => {}
    }
    Ok(())
}

/// Returns the step that is due, if any. `nodes` are those whose reports the plan is based on.
fn decide(
    planned: TenantPlan,
    nodes: BTreeSet<NodeId>,
    metadata: &ClusterMetadata,
    imbalance: &mut Option<Imbalance>,
    now: Instant,
) -> Option<Action> {
    let earlier = imbalance.take().filter(|earlier| earlier.nodes == nodes);
    let since = earlier.map_or(now, |earlier| earlier.since);
    *imbalance = (!planned.moves.is_empty()).then_some(Imbalance { nodes, since });
    if metadata.balancer.disabled || metadata.moves.values().any(|last| !last.phase.is_finished()) {
        return None;
    }
    if let Some(count) = planned.grow_to
        && metadata.growth.pending.is_none()
    {
        return Some(Action::Grow(count));
    }
    let next = planned.moves.into_iter().next()?;
    (next.reason == "isolation" || now - since >= STABLE_FOR).then_some(Action::Move(next))
}
