//! What the engine needs to know about a [standby site](cluster::sites).

use cluster::shards::Shards;
use cluster::sites::{SiteRole, SiteStatus};
use cluster::transport::NodeId;

/// Returns the number of promotions so far. Sequence numbers are unique only within one timeline, because a promotion
/// reuses those of the entries that it lost.
pub fn timeline(shards: &Shards) -> u64 {
    shards.promotions().len() as u64
}

/// Returns the reachable nodes that have `role`.
pub fn nodes_with_role(status: &SiteStatus, role: SiteRole) -> impl Iterator<Item = NodeId> {
    let nodes = status.nodes.iter();
    nodes
        .filter(move |(_, node)| node.role == Some(role))
        .map(|(id, _)| *id)
}
