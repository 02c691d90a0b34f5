//! A node's part in running a standby site: it directs clients to the active site, and starts over after a rejoin.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use cluster::recovery::set_aside_diverged;
use cluster::sites::{SiteRole, SiteStatus};
use cluster::transport::NodeId;
use engine::Engine;
use engine::sites::nodes_with_role;
use tokio::time::{Instant, sleep, sleep_until};

/// The entries of the data directory that are derived from the replicas, and diverge with them.
const DERIVED: [&str; 3] = ["archive", "embeddings", "search"];
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time over which the clients of a node that still serves them are asked to reconnect.
const REDIRECT_PERIOD: Duration = Duration::from_secs(10);
const REDIRECT_BATCHES: u32 = 20;

/// The error that [`run`](crate::run) returns after a clean shutdown when the node must start again as a new process.
/// That is how a rejoining node drops everything that it has cached from its diverged replicas.
#[derive(Debug, thiserror::Error)]
#[error("the node must restart to rejoin the cluster")]
pub struct RestartRequired;

/// Moves the node's data to a subdirectory if the node was told to rejoin.
pub(crate) fn prepare_rejoin(data_dir: &Path) -> Result<()> {
    if let Some(kept) = set_aside_diverged(data_dir, &DERIVED).context("failed to set the diverged data aside")? {
        tracing::warn!(
            directory = %kept.display(),
            "rejoining with empty replicas; the previous data was set aside and must be deleted by hand"
        );
    }
    Ok(())
}

/// Returns the nodes that this node's clients should move to, or none if they should stay.
fn destinations(status: &SiteStatus) -> Vec<NodeId> {
    match status.role {
        SiteRole::Active if status.is_serving => Vec::new(),
        // Without a lease, this site is cut off and cannot know which of the other nodes are up.
        SiteRole::Active => {
            let elsewhere = status
                .nodes
                .iter()
                .filter(|(_, node)| node.site.as_ref() != Some(&status.site));
            elsewhere.map(|(id, _)| *id).collect()
        }
        SiteRole::Promoting => Vec::new(),
        SiteRole::Standby | SiteRole::Fenced | SiteRole::Rejoining => {
            nodes_with_role(status, SiteRole::Active).collect()
        }
    }
}

/// Asks clients to reconnect to the active site whenever this node is not part of it. Runs until the future is dropped.
pub(crate) async fn redirect_clients(engine: Engine) {
    let mut was_active = false;
    loop {
        sleep(CHECK_INTERVAL).await;
        let Some(status) = engine.shards().site_status() else {
            continue;
        };
        let metadata = engine.metadata();
        let nodes = destinations(&status)
            .into_iter()
            .filter(|node| !metadata.draining.contains(&node.0));
        let mut urls: Vec<String> = nodes.filter_map(|node| metadata.nodes.get(&node.0).cloned()).collect();
        was_active |= status.role == SiteRole::Active;
        if status.is_serving && !was_active {
            // If the sites share a URL, it has just led these clients here and would do so again.
            urls.retain(|url| metadata.nodes.get(&engine.shards().node().0) != Some(url));
        }
        if urls.is_empty() && status.role != SiteRole::Fenced {
            continue;
        }
        was_active = false;
        let sockets = engine.subscriptions().sockets();
        let batch = sockets.len().div_ceil(REDIRECT_BATCHES as usize);
        let started = Instant::now();
        for (turn, socket) in sockets.into_iter().enumerate() {
            if status.is_serving && turn % batch == 0 {
                sleep(REDIRECT_PERIOD / REDIRECT_BATCHES).await;
            }
            engine
                .subscriptions()
                .drain(socket, urls.get(turn % urls.len().max(1)).cloned());
        }
        if batch > 0 {
            // A client that cannot reach the other site comes back, and must get some time to work.
            sleep_until(started + 2 * REDIRECT_PERIOD).await;
        }
    }
}
