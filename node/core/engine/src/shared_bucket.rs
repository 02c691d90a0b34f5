//! Decides when objects may be deleted from a bucket that a standby site also uses.

use std::time::Duration;

use cluster::sites::SiteRole;
use routing::ids::TenantId;

use crate::engine::Engine;
use crate::metadata::METADATA_SHARD;
use crate::sites::nodes_with_role;

/// How long a deletion waits for the standby before it is postponed.
const STANDBY_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns whether this node may delete a tenant's objects from a bucket that another site also uses. Call it after
/// finding that they are unused. It waits up to two seconds for the standby.
///
/// A standby that lacks the commands which released the objects would need them after a promotion. An unreachable one
/// may have been promoted already, and its new objects look like orphans from here.
pub async fn may_delete_shared(engine: &Engine, tenant: TenantId) -> bool {
    let shards = engine.shards();
    let Some(status) = shards.site_status() else {
        return true;
    };
    if !status.is_serving || !shards.has_standby() {
        return status.is_serving;
    }
    let is_reachable = nodes_with_role(&status, SiteRole::Standby).any(|node| !shards.is_non_voting(node));
    // The deletion of a tenant is decided in the metadata.
    let shard = engine.metadata().shard_of(tenant).unwrap_or(METADATA_SHARD);
    let replica = shards.status().shards.into_iter().find(|it| it.shard == shard);
    match replica.filter(|it| is_reachable && it.closed.is_none()) {
        Some(replica) => {
            shards
                .wait_for_standby(shard, replica.last_index, STANDBY_TIMEOUT)
                .await
        }
        None => false,
    }
}
