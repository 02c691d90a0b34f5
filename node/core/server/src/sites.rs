//! A node's part in running a standby site: it directs clients to the active site, records promotions, and starts
//! over after a rejoin.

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

/// Keeps the metadata's copy of the promotions current, because a recovery can come at any time. Runs until the future
/// is dropped.
pub(crate) async fn record_promotions(engine: Engine) {
    loop {
        runtime::ticks::sleep_to_tick(CHECK_INTERVAL).await;
        engine.record_promotions().await;
    }
}

/// Returns the nodes that this node's clients should move to, or none if they should stay.
fn destinations(status: &SiteStatus) -> Vec<NodeId> {
    let is_elsewhere = |node: &NodeId| status.nodes[node].site.as_ref() != Some(&status.site);
    let active = nodes_with_role(status, SiteRole::Active);
    match status.role {
        SiteRole::Active if status.is_serving => Vec::new(),
        // Without a lease, this site is cut off and cannot know which of the other nodes are up.
        SiteRole::Active => status.nodes.keys().copied().filter(is_elsewhere).collect(),
        SiteRole::Promoting => Vec::new(),
        // For about a second after a switchover, this site's other nodes still appear to be active.
        SiteRole::Standby => active.filter(is_elsewhere).collect(),
        SiteRole::Fenced | SiteRole::Rejoining => active.collect(),
    }
}

/// Asks clients to reconnect to the active site whenever this node is not part of it. Runs until the future is dropped.
pub(crate) async fn redirect_clients(engine: Engine) {
    let mut was_active = false;
    loop {
        runtime::ticks::sleep_to_tick(CHECK_INTERVAL).await;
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

#[cfg(test)]
mod tests {
    use cluster::sites::SiteNode;
    use cluster::sites::SiteRole::{Active, Standby};

    use super::*;

    fn seen_from_east(nodes: [(&str, SiteRole); 3]) -> SiteStatus {
        let nodes = nodes.map(|(site, role)| SiteNode {
            site: Some(site.to_owned()),
            role: Some(role),
        });
        SiteStatus {
            site: "east".to_owned(),
            role: Standby,
            epoch: 0,
            active_site: Some("west".to_owned()),
            is_serving: true,
            witness_reachable: None,
            lease_remaining_ms: None,
            nodes: (1..).map(NodeId).zip(nodes).collect(),
            shards: Default::default(),
            last_promotion: None,
        }
    }

    #[test]
    fn a_switchover_does_not_send_clients_to_the_old_site() {
        let outdated = seen_from_east([("east", Standby), ("east", Active), ("west", Standby)]);
        assert!(destinations(&outdated).is_empty());
        let partly_updated = seen_from_east([("east", Standby), ("east", Active), ("west", Active)]);
        assert_eq!(destinations(&partly_updated), [NodeId(3)]);
    }
}
