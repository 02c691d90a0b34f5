//! The worker that carries out the plan of [`api::balancer`].
//!
//! Every node plans, and acts only if the first transfer is its own. There is no coordinator to fail over.
//!
//! Each node collects the replicas' load reports (`cluster/src/load.rs`) and runs the same pure planner. It transfers
//! only after a read barrier on the settings in the metadata shard. The command that creates a tenant names the busy
//! shards, so applying it stays deterministic.

use std::collections::BTreeSet;
use std::time::Duration;

use api::balancer::plan;
use cluster::load::LoadSurvey;
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;
use engine::Engine;
use tokio::time::Instant;

const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How long the same nodes must respond, and all shards keep their leaders and voters, before a transfer. This spaces
/// the transfers and avoids them during a rolling restart.
const STABLE_FOR: Duration = Duration::from_secs(30);
/// The same while a node is unreachable. It may only be restarting, and its return would change the plan.
const DEGRADED_STABLE_FOR: Duration = Duration::from_secs(60);

/// Balances shard leaders until the future is dropped.
pub(crate) async fn run(engine: Engine) {
    let (mut known, mut since) = (None, Instant::now());
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let survey = engine.shards().survey_load().await;
        let metadata = engine.metadata();
        let planned = plan(&survey, &metadata);
        runtime::metrics::balancer(planned.enabled, planned.transfers.len());
        let stable_for = match survey.unreachable.is_empty() {
            true => STABLE_FOR,
            false => DEGRADED_STABLE_FOR,
        };
        let current = Some((leaderships(&survey), survey.unreachable));
        if known != current {
            (known, since) = (current, Instant::now());
        }
        if let Some(next) = planned.transfers.first()
            && planned.enabled
            && next.from == engine.shards().node().0
            && since.elapsed() >= stable_for
            // This node may not have applied the off switch yet.
            && engine.refresh_metadata().await.is_ok()
            && engine.metadata().balancer == metadata.balancer
        {
            let (shard, to) = (ShardId(next.shard), NodeId(next.to));
            // The same load can make the tenant balancer start a move at the same time, after this plan was made.
            let objection = || {
                engine
                    .metadata()
                    .is_move_source(shard.0)
                    .then_some("a tenant move has begun")
            };
            match engine.shards().rebalance_leader(shard, to, &objection).await {
                Ok(()) => tracing::info!(%shard, %to, why = %next.explanation, "the balancer transferred leadership"),
                Err(why) => tracing::info!(%shard, %to, why, "the balancer postponed a transfer"),
            }
        }
    }
}

/// Returns each shard's leader, term and voters.
fn leaderships(survey: &LoadSurvey) -> Vec<(NodeId, Option<u64>, BTreeSet<NodeId>)> {
    let leaders = survey.shards.iter().filter_map(|shard| survey.leader(*shard));
    leaders
        .map(|(node, report)| (node, report.leader_term, report.voters.clone()))
        .collect()
}
