//! Read access to one tenant's in-memory state and stored rows, for use by queries.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use archive::Reader;
use bytes::Bytes;
use cluster::state_machine::ShardId;
use cluster::storage::RowStore;
use routing::ids::{ConversationId, TenantId};
use routing::platform::archive::ObjectId;
use routing::platform::keys::{Keys, Slot};
use routing::state::Tenant;
use runtime::error::EngineError;
use serde::de::DeserializeOwned;

use super::customers::CustomerRows;
use super::{AnyQuery, Query};
use crate::store::block::ArchivedConversation;
use crate::store::state_machine::SharedState;
use crate::store::tables::{Decryptor, FEED, feed_key};
use crate::store::tenant_rows::TenantRows;

/// One tenant's state, stored rows and archive on this node. Get one from a `LocalReader`.
///
/// Queries read rows after releasing the state's lock. That is safe because a row is removed only after the archive
/// has it.
pub struct Replica<'a> {
    pub(crate) state: &'a SharedState,
    pub(crate) rows: TenantRows<'a>,
    pub(super) decryptor: Decryptor,
    pub(super) tenant: TenantId,
    pub(super) archive: ArchiveAccess<'a>,
    /// Only a replica on a blocking thread has one.
    pub(super) row_barrier: Option<RowBarrier>,
    /// The number of blocks that were taken from the cache on a Tokio worker.
    pub(super) blocks_read: Cell<usize>,
    /// The last block that was decoded. Consecutive reads usually concern the same conversation.
    pub(super) last_block: RefCell<Option<Arc<Block>>>,
}

/// Blocks until the row store has the rows of all log entries up to the given index.
pub(crate) type RowBarrier = Arc<dyn Fn(u64) -> Result<(), EngineError> + Send + Sync>;

/// How much of the archive a [`Replica`] can read.
pub(super) enum ArchiveAccess<'a> {
    None,
    /// Only what is cached, because the thread is a Tokio worker.
    Cached(&'a Reader),
    Blocking(&'a Reader, tokio::runtime::Handle),
}

/// A conversation's decoded block.
pub(super) struct Block {
    pub object: ObjectId,
    /// The log index up to which the object covers rows.
    pub index: u64,
    /// The slot of the block's key, which tells the redactions that it reflects.
    pub slot: Slot,
    pub content: ArchivedConversation,
}

impl<'a> Replica<'a> {
    /// Creates a read view of a tenant, using the tenant's current encryption keys. It has no access to the archive.
    ///
    /// # Errors
    /// Returns [`EngineError::UnknownTenant`] if the state has no such tenant.
    pub fn new(
        state: &'a SharedState,
        rows: &'a dyn RowStore,
        shard: ShardId,
        tenant: TenantId,
    ) -> Result<Self, EngineError> {
        let found = state
            .read()
            .tenant(tenant)
            .map(|of| (of.keys().clone(), of.residence()));
        let (keys, residence) = found.ok_or(EngineError::UnknownTenant)?;
        Ok(Self {
            state,
            rows: TenantRows {
                store: rows,
                shard,
                tenant,
                residence,
            },
            decryptor: Decryptor::new(keys),
            tenant,
            archive: ArchiveAccess::None,
            row_barrier: None,
            blocks_read: Cell::default(),
            last_block: RefCell::default(),
        })
    }

    pub(crate) fn tenant_id(&self) -> TenantId {
        self.tenant
    }

    /// Returns the tenant's encryption keys as they were when this view was created.
    pub fn keys(&self) -> &Keys {
        self.decryptor.keys()
    }

    /// Runs a query without a read barrier, so the output may be stale.
    ///
    /// # Errors
    /// Returns an error if the query fails, or if only the leader can answer it.
    pub fn query<Q: Query>(&self, query: Q) -> Result<Q::Output, EngineError> {
        let query: AnyQuery = query.into();
        Q::unwrap_output(query.execute(self)?)
    }

    /// Calls `read` with the tenant's in-memory state while holding the shard's read lock.
    pub(crate) fn with_tenant<T>(&self, read: impl FnOnce(&Tenant) -> T) -> Result<T, EngineError> {
        let state = self.state.read();
        let tenant = state
            .tenant(self.tenant)
            .filter(|of| of.residence() == self.rows.residence);
        tenant.map(read).ok_or(EngineError::UnknownTenant)
    }

    /// Calls `read`, and discards its result if the tenant has left meanwhile, because its rows may then be incomplete.
    pub(super) fn while_resident<T>(
        &self,
        read: impl FnOnce(&Self) -> Result<T, EngineError>,
    ) -> Result<T, EngineError> {
        let result = read(self);
        self.with_tenant(|_| ()).and(result)
    }

    /// Waits for the rows up to log index `index`, which reach the row store shortly after the state has that index.
    /// The caller must not hold the state's lock.
    pub(super) fn wait_for_rows(&self, index: u64) -> Result<(), EngineError> {
        self.row_barrier.as_ref().map_or(Ok(()), |barrier| barrier(index))
    }

    pub(super) fn get(&self, table: u8, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.rows.get(table, key).map_err(internal)
    }

    /// Returns up to `limit` rows with keys in `[from, until)`.
    pub(super) fn scan(
        &self,
        table: u8,
        from: &[u8],
        until: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, EngineError> {
        self.rows.scan(table, from, until, limit).map_err(internal)
    }

    /// Returns up to `limit` of the first feed rows with numbers in `(after, last]`. Only an empty page is the last.
    pub(super) fn feed_rows(&self, after: u64, last: u64, limit: usize) -> Result<Vec<(Vec<u8>, Bytes)>, EngineError> {
        let scan = |end: u64| {
            let [from, until] = [after, end].map(|number| feed_key(self.tenant, number.saturating_add(1)));
            self.scan(FEED, &from, &until, limit)
        };
        // A scan copies `limit` rows from sled and from each queued batch, and blocks `apply` while it reads the newest
        // batch. Feed numbers are consecutive, so a narrow range avoids that, unless the rows have expired.
        let end = last.min(after.saturating_add(limit as u64));
        match scan(end)? {
            rows if rows.is_empty() && end < last => scan(last),
            rows => Ok(rows),
        }
    }

    /// Reads a stored row and decrypts it with its conversation's key. Returns `None` if the row is missing or erased.
    pub(super) fn conversation_row<T: DeserializeOwned>(
        &self,
        conversation: ConversationId,
        table: u8,
        key: &[u8],
    ) -> Result<Option<T>, EngineError> {
        match self.get(table, key)? {
            Some(row) => self.decryptor.decrypt_for(conversation, &row).map_err(internal),
            None => Ok(None),
        }
    }

    /// Returns the log index that wrote a row, or `u64::MAX` if the row store does not know it.
    pub(super) fn written_at(&self, table: u8, key: &[u8]) -> Result<u64, EngineError> {
        let index = self.rows.written_at(table, key).map_err(internal)?;
        Ok(index.unwrap_or(u64::MAX))
    }

    pub(crate) fn contacts(&self) -> CustomerRows<'_> {
        CustomerRows {
            rows: self.rows,
            decryptor: &self.decryptor,
            tenant: self.tenant,
            ahead: None,
        }
    }
}

/// Wraps a storage I/O error as an internal engine error.
pub(crate) fn internal(error: std::io::Error) -> EngineError {
    EngineError::Internal(error.to_string())
}
