//! The interface that both engines implement.

use std::any::Any;
use std::sync::Arc;

use async_trait::async_trait;
use routing::ids::{ConversationId, CustomerId, TenantId};

use crate::document::{Change, Position};
use crate::error::SearchError;
use crate::query::{ContactQuery, ConversationQuery, Filter, Page};

/// A function that receives the [`crate::ConversationDocument::facts`] of one conversation.
pub type FactsVisitor = Arc<dyn Fn(&[u8]) + Send + Sync>;

/// A search engine with one index per tenant.
///
/// Only [`clear`](Self::clear) creates an index, so that a lost index is never mistaken for a complete one. A writer
/// therefore starts with [`position`](Self::position). If that returns `None`, or any call fails with
/// [`SearchError::Missing`], it calls `clear` and rebuilds.
#[async_trait]
pub trait SearchIndex: Any + Send + Sync + 'static {
    /// Returns whether all nodes use the same index. If so, only the leader of the tenant's shard should write.
    fn is_shared(&self) -> bool;

    /// Sets the timeline, which changes with a promotion or restore. A shared index from another timeline counts as
    /// missing, because it may hold changes that were lost. A local index always matches its replica.
    fn set_timeline(&self, _timeline: u64) {}

    /// Applies the changes in order and records `position`. They are searchable when this returns. A crash can lose
    /// the most recent calls, together with their positions.
    ///
    /// `position.feed` must not decrease until the next [`clear`](Self::clear). A shared index ignores the changes that
    /// are older than what it holds, so that a deposed leader does no harm.
    ///
    /// # Errors
    /// Returns [`SearchError::Missing`] if the index does not exist. After any other error, some of the changes may
    /// have been applied, and the call can be repeated.
    async fn apply(&self, tenant: TenantId, changes: Vec<Change>, position: Position) -> Result<(), SearchError>;

    /// Returns the position from which to resume, or `None` if the index must be rebuilt.
    ///
    /// # Errors
    /// Returns an error if the engine is unavailable.
    async fn position(&self, tenant: TenantId) -> Result<Option<Position>, SearchError>;

    /// Returns a page of the conversations that match.
    ///
    /// # Errors
    /// Returns an error if the index is missing or unavailable, the cursor is invalid, or the query is too broad.
    async fn search_conversations(
        &self,
        tenant: TenantId,
        query: &ConversationQuery,
    ) -> Result<Page<ConversationId>, SearchError>;

    /// Returns a page of the contacts that match.
    ///
    /// # Errors
    /// Returns an error if the index is missing or unavailable, the cursor is invalid, or the query is too broad.
    async fn search_contacts(&self, tenant: TenantId, query: &ContactQuery) -> Result<Page<CustomerId>, SearchError>;

    /// Calls `visit` once for each matching conversation that has facts, in any order, on a thread that may block.
    ///
    /// # Errors
    /// Returns an error if the index is missing or unavailable. Some conversations may have been visited by then.
    async fn scan_facts(&self, tenant: TenantId, filter: &Filter, visit: FactsVisitor) -> Result<(), SearchError>;

    /// Removes deleted and replaced documents from the files of all tenants. It rewrites every segment that has one, so
    /// call it only as often as the erasure deadline requires.
    ///
    /// # Errors
    /// Returns an error if the engine is unavailable.
    async fn purge(&self) -> Result<(), SearchError>;

    /// Replaces the tenant's index, if there is one, with an empty index that has no position.
    ///
    /// # Errors
    /// Returns an error if the engine is unavailable.
    async fn clear(&self, tenant: TenantId) -> Result<(), SearchError>;

    /// Deletes the tenant's index, if there is one.
    ///
    /// # Errors
    /// Returns an error if the engine is unavailable.
    async fn remove(&self, tenant: TenantId) -> Result<(), SearchError>;

    /// Returns the size of the tenant's index on this node's disk, or `None` if it is stored elsewhere or unreadable.
    async fn disk_bytes(&self, _tenant: TenantId) -> Option<u64> {
        None
    }

    /// Returns the tenants that have an index, in ascending order.
    ///
    /// # Errors
    /// Returns an error if the engine is unavailable.
    async fn tenants(&self) -> Result<Vec<TenantId>, SearchError>;
}
