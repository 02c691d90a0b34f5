//! What the engine needs to know about a [standby site](cluster::sites).
//!
//! # Timelines
//!
//! The promotion of a standby site can lose the end of each log, and then reuses sequence numbers. IDs are random and
//! are not reused. The number of promotions is the **timeline**, and whatever keeps a position outside the replicas
//! carries it.
//!
//! | Holder | On another timeline |
//! |---|---|
//! | A WebSocket client | Both ends rewind all cursors in the handshake (`Resume::enter_timeline`). |
//! | A feed reader | An event belongs to the timeline of its timestamp, so survivors keep their IDs. The cursor of a lost event is refused (`node/core/api/src/admin/feed.rs`). |
//! | A webhook or stream | New events carry the `timeline` attribute. |
//! | OpenSearch and the analytics export | They start over. |
//! | A rejoining node | It sets its index and archive aside with its replicas, and replaces its process to drop all caches (`node/core/server/src/sites.rs`). |
//!
//! A leader without a lease is not ready, which ends its actors and sinks. The `site_redirect` worker sends `drain`
//! frames to clients outside the active site.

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
