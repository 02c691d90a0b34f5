//! The indexer's access to the local replicas.

use futures::future::BoxFuture;
use routing::ids::TenantId;
use runtime::error::EngineError;
use search::VerifiedIndex;

use crate::query::Replica;
use crate::store::applied_events::EventFeed;

/// The local replicas of a node, or of a test double.
pub trait ReplicaSource: Send + Sync {
    /// Returns the ID of this node.
    fn node(&self) -> u64;

    /// Calls `read` with the tenant's local replica, on a thread that may block.
    ///
    /// # Errors
    /// Returns an error if this node has no replica of the tenant, or if `read` fails.
    fn read<T, F>(&self, tenant: TenantId, read: F) -> impl Future<Output = Result<T, EngineError>> + Send
    where
        T: Send + 'static,
        F: FnOnce(&Replica<'_>) -> Result<T, EngineError> + Send + 'static;

    /// Returns the events that the tenant's local replica applies. Without them, the indexer reads the feed's rows.
    fn events(&self, _tenant: TenantId) -> Option<EventFeed> {
        None
    }

    /// Returns the task that copies the tenant's index from another replica, or `None` if there can be no copy. The
    /// task returns `None` if no replica provides one.
    fn copy_index(&self, _tenant: TenantId) -> Option<BoxFuture<'static, Option<VerifiedIndex>>> {
        None
    }

    /// Waits until the tenant's local replica has applied everything that was committed before this call.
    ///
    /// # Errors
    /// Returns an error if the shard has no leader.
    fn catch_up(&self, tenant: TenantId) -> BoxFuture<'_, Result<(), EngineError>>;
}
