//! Has the cluster hold its shards as the directory wants it: on so many nodes, in as many zones as there are. The node that leads the
//! directory looks to it.

use std::time::{Duration, Instant};

use cluster::error::MembershipError;
use cluster::shards::{PlacementPolicy, Placer, Step};
use cluster::transport::NodeId;

use crate::engine::Engine;
use crate::metadata::{ClusterMetadata, METADATA_SHARD, MetadataCommand, Placement};

/// Between two looks when nothing was to be done.
const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// For others to take what a node holds that leaves. Who asks may ask again.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(540);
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

/// Looks to it whenever this node leads the directory.
pub async fn run(engine: Engine, replace_after: Duration) {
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
            Ok(Some(Step::Add(shard, node))) => tracing::info!(%shard, %node, "the node holds the shard now"),
            Ok(Some(Step::Remove(shard, node))) => tracing::info!(%shard, %node, "the node holds the shard no longer"),
            Err(error) => tracing::warn!(%error, "a replica is not yet where it is wanted"),
            Ok(None) => {}
        }
        if !matches!(step, Ok(Some(_))) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Says whether a node is being removed.
///
/// # Errors
/// The directory has no leader.
pub async fn set_leaving(engine: &Engine, node: NodeId, leaving: bool) -> Result<(), MembershipError> {
    let command = MetadataCommand::SetLeaving { node: node.0, leaving };
    engine.propose_metadata(command).await.map_err(|error| {
        tracing::warn!(%node, %error, "the directory was not told whether the node leaves");
        MembershipError::NoLeader(METADATA_SHARD)
    })
}

/// Has others hold what a node holds that is removed, if there are enough of them.
///
/// # Errors
/// It holds some of it still. The cluster goes on with it, and whoever asks may ask again.
pub async fn empty(engine: &Engine, node: NodeId) -> Result<(), MembershipError> {
    let Some(replicas) = engine.metadata().placement.replicas else {
        return Ok(());
    };
    // First of all, so that nothing is placed there any more.
    set_leaving(engine, node, true).await?;
    if usize::from(replicas) >= engine.shards().status().nodes.len() {
        return Ok(());
    }
    let until = Instant::now() + LEAVE_TIMEOUT;
    loop {
        let mut voters = engine.shards().voters().await.into_iter();
        let held = voters.find(|(shard, voters)| *shard != METADATA_SHARD && voters.contains(&node));
        match held {
            None => return Ok(()),
            Some((shard, _)) if Instant::now() >= until => {
                let why = format!("node {node} still holds it; others take it over, ask again");
                return Err(MembershipError::Timeout(shard, why));
            }
            Some(_) => tokio::time::sleep(RETRY_INTERVAL).await,
        }
    }
}
