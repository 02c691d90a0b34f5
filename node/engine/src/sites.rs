//! What the engine needs to know about a [standby site](cluster::sites).

use cluster::shards::Shards;
use cluster::sites::{SiteRole, SiteStatus};
use cluster::transport::NodeId;

/// The replication lag up to which the standby counts as current, in milliseconds.
const CURRENT_LAG_MAX_MS: u64 = 2_000;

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

/// Returns whether this node may delete objects from a bucket that another site also uses.
///
/// A lagging standby still lists objects that this site has replaced. An unreachable one may have been promoted, and
/// its new objects look like orphans from here.
pub(crate) fn may_delete_shared(shards: &Shards) -> bool {
    shards.site_status().is_none_or(|status| {
        let has_standby = status
            .nodes
            .values()
            .any(|node| node.site.as_ref() != Some(&status.site));
        let is_current = nodes_with_role(&status, SiteRole::Standby).next().is_some()
            && status.shards.values().all(|shard| shard.lag_ms <= CURRENT_LAG_MAX_MS);
        status.is_serving && (is_current || !has_standby)
    })
}
