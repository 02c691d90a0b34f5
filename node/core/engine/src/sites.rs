//! What the engine needs to know about a [standby site](cluster::sites).
//!
//! # Timelines
//!
//! A restore, a recovery or the promotion of a site loses the end of each log and then reuses sequence numbers. IDs are
//! random and are not reused. Each such loss begins a **timeline**, and whatever keeps a position outside the replicas
//! carries it. Restores and recoveries are recorded in the metadata (`metadata/restores.rs`), and promotions in each node's identity.
//! The metadata also gets a copy of the promotions, because a restored cluster has new identities.
//!
//! | Holder | On another timeline |
//! |---|---|
//! | A WebSocket client | Both ends rewind all cursors in the handshake (`Resume::enter_timeline`). |
//! | A feed reader | An event belongs to the timeline of its timestamp, so survivors keep their IDs. The cursor of a lost event is refused (`node/core/api/src/admin/feed.rs`). |
//! | A webhook or stream | New events carry the `timeline` attribute. |
//! | OpenSearch, incremental sync, the analytics export and an import's checkpoint | They start over. |
//! | A messaging service or a bot that drops repeated requests | The request's key includes a salt (`Backend::entry_salt`). |
//! | A mailbox that drops duplicates | A `Message-ID` includes the log's time (`routing/src/state/platform/send_email.rs`). |
//! | A mail server that returns a bounce | The bounce address includes the salt. A report with another salt is unmatched. |
//! | A customer who knows a conversation's number | Numbers skip ahead (`routing/src/state/numbers.rs`). |
//! | A client that holds the version of a resource, a record or the policy | Versions skip ahead too. |
//! | A scheduled reply | It is held for a person, because it may have been sent or canceled. |
//! | A sink or an IMAP mailbox | Its checkpoint is replicated, so it goes back with the data. |
//! | The archive | Objects have random IDs. |
//! | A rejoining node | It sets its index and archive aside with its replicas, and replaces its process to drop all caches (`node/core/server/src/sites.rs`). |
//!
//! A leader without a lease is not ready, which ends its actors and sinks. The `site_redirect` worker sends `drain`
//! frames to clients outside the active site.

use cluster::shards::Shards;
use cluster::sites::{SiteRole, SiteStatus};
use cluster::transport::NodeId;

use crate::metadata::ClusterMetadata;

/// Returns the number of the current timeline, which increases with each promotion or restore. Sequence numbers are
/// unique only within one timeline.
pub fn timeline(shards: &Shards, metadata: &ClusterMetadata) -> u64 {
    let restores = &metadata.restores;
    restores.number(restores.count() + shards.promotions().len())
}

/// Returns `at_ms` if a restore or one of the `promotions` came before it, and otherwise 0.
pub(crate) fn entry_salt(metadata: &ClusterMetadata, promotions: &[u64], at_ms: u64) -> u64 {
    let mut ends = metadata.restores.ends().chain(promotions.iter().copied());
    if ends.any(|end_ms| end_ms <= at_ms) { at_ms } else { 0 }
}

/// Returns the reachable nodes that have `role`.
pub fn nodes_with_role(status: &SiteStatus, role: SiteRole) -> impl Iterator<Item = NodeId> {
    let nodes = status.nodes.iter();
    nodes
        .filter(move |(_, node)| node.role == Some(role))
        .map(|(id, _)| *id)
}

#[cfg(test)]
mod tests {
    use cluster::log_archive::Timeline;

    use super::*;

    #[test]
    fn only_entries_after_a_restore_or_a_promotion_have_a_salt() {
        let mut metadata = ClusterMetadata::default();
        assert_eq!(entry_salt(&metadata, &[], 2_000), 0);
        assert_eq!(
            [999, 1_000].map(|at_ms| entry_salt(&metadata, &[1_000], at_ms)),
            [0, 1_000]
        );
        metadata.restores.push(Timeline::parse("1-0").unwrap(), 1_000);
        assert_eq!([999, 2_000].map(|at_ms| entry_salt(&metadata, &[], at_ms)), [0, 2_000]);
    }
}
