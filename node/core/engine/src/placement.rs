//! Moves shard replicas until they match the replica count in the cluster metadata and are spread over zones. The
//! leader of the metadata shard does this work.
//!
//! The metadata shard is on every node, and operators can limit the number of replicas of the others. One replica moves
//! at a time (`cluster/src/shards/maintenance/placement.rs`). A node without a replica forwards commands and queries to
//! the leader, receives pushes as usual, and caches the agents' permissions (`engine/agent_cache.rs`).

use std::time::{Duration, Instant};

use cluster::error::MembershipError;
use cluster::shards::{PlacementPolicy, Placer, Step};
use cluster::transport::NodeId;
use futures::future::BoxFuture;

use crate::engine::Engine;
use crate::metadata::{ClusterMetadata, METADATA_SHARD, MetadataCommand, Placement};

/// How long to wait before checking replica placement again when no replica was moved.
const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// How long a request to remove a node waits while the move of its replicas makes no progress. The request can be
/// repeated after a timeout.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(300);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

fn wanted(directory: &ClusterMetadata) -> Option<PlacementPolicy> {
    let Placement {
        replicas,
        zones,
        leaving,
    } = &directory.placement;
    Some(PlacementPolicy {
        replicas: (*replicas)?.into(),
        zones: zones.iter().map(|(node, zone)| (NodeId(*node), zone.clone())).collect(),
        leaving: leaving.union(&directory.retired).copied().map(NodeId).collect(),
    })
}

/// Moves replicas, one at a time, whenever this node leads the metadata shard. Replicas on a node that has been down
/// for `replace_after` are replaced. Runs until the future is dropped.
pub fn run(engine: Engine, replace_after: Duration) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut placer = None;
        let mut changes = engine.metadata_changes();
        loop {
            changes.mark_unchanged();
            let mut leadership = engine.shards().leadership(METADATA_SHARD);
            let leads = leadership.as_mut().is_some_and(|now| now.borrow_and_update().ready);
            let step = match wanted(&engine.metadata()).filter(|_| leads) {
                Some(wanted) => {
                    let placer = placer.get_or_insert_with(|| Placer::new(engine.shards().clone(), replace_after));
                    placer.step(&wanted).await
                }
                None => {
                    placer = None;
                    if let Some(leadership) = &mut leadership {
                        tokio::select! {
                            _ = leadership.changed() => {}
                            _ = changes.changed() => {}
                        }
                    }
                    Ok(None)
                }
            };
            match &step {
                Ok(Some(Step::Add(shard, node))) => tracing::info!(%shard, %node, "added a replica"),
                Ok(Some(Step::Remove(shard, node))) => tracing::info!(%shard, %node, "removed a replica"),
                Err(error) => tracing::warn!(%error, "failed to move a replica; will retry"),
                Ok(None) => {}
            }
            if !matches!(step, Ok(Some(_))) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    })
}

/// Records in the cluster metadata whether `node` is being removed.
///
/// # Errors
/// Returns [`MembershipError::NoLeader`] if the change cannot be committed.
pub async fn set_leaving(engine: &Engine, node: NodeId, leaving: bool) -> Result<(), MembershipError> {
    let command = MetadataCommand::SetLeaving { node: node.0, leaving };
    engine.propose_metadata(command).await.map_err(|error| {
        tracing::warn!(%node, %error, "failed to record the node's removal status in the cluster metadata");
        MembershipError::NoLeader(METADATA_SHARD)
    })
}

/// Marks `node` as being removed and waits until its tenant shards have moved to other nodes.
///
/// Does nothing if no replica count is set, and does not wait if too few other nodes exist.
///
/// # Errors
/// Returns [`MembershipError::Timeout`] if there is no progress for five minutes. The move continues, and the
/// call can be repeated. Also fails if the metadata shard is unavailable.
pub async fn empty(engine: &Engine, node: NodeId) -> Result<(), MembershipError> {
    let Some(replicas) = engine.metadata().placement.replicas else {
        return Ok(());
    };
    // Mark the node first, so that no new replica is placed on it.
    set_leaving(engine, node, true).await?;
    let nodes = engine.shards().status().nodes;
    if usize::from(replicas) >= nodes.values().filter(|address| !address.is_non_voting()).count() {
        return Ok(());
    }
    let mut until = Instant::now() + LEAVE_TIMEOUT;
    let mut fewest = usize::MAX;
    loop {
        let mut held = engine.shards().voters().await;
        held.retain(|shard, voters| *shard != METADATA_SHARD && voters.contains(&node));
        if held.len() < fewest {
            (fewest, until) = (held.len(), Instant::now() + LEAVE_TIMEOUT);
        }
        // Replicas move one at a time, so progress in any shard brings this node's turn closer.
        for progress in engine.shards().catch_ups().await {
            until = until.max(Instant::now() + progress.time_left(LEAVE_TIMEOUT));
        }
        match held.into_keys().next() {
            None => return Ok(()),
            Some(shard) if Instant::now() >= until => {
                let why = format!("moving a replica off node {node} makes no progress; repeat the request to continue");
                return Err(MembershipError::Timeout(shard, why));
            }
            Some(_) => tokio::time::sleep(RETRY_INTERVAL).await,
        }
    }
}
