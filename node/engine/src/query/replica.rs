//! Read access to one tenant's in-memory state and stored rows, for use by queries.

use bytes::Bytes;
use cluster::state_machine::ShardId;
use cluster::storage::RowStore;
use routing::event::{ClosedConversation, ConversationView, Entry};
use routing::ids::{ConversationId, Seq, TenantId};
use routing::state::Tenant;
use runtime::error::EngineError;
use serde::de::DeserializeOwned;

use super::customers::CustomerRows;
use super::transcript::Transcripts;
use super::{AnyQuery, Query};
use crate::store::state_machine::SharedState;
use crate::store::tables::{CLOSED, Decryptor, ENTRIES, conversation_key, entry_key};

/// One tenant's state and stored rows on this node.
///
/// Queries read rows after releasing the state's lock. That is safe because rows are only appended.
pub struct Replica<'a> {
    pub(crate) state: &'a SharedState,
    pub(super) rows: &'a dyn RowStore,
    pub(super) decryptor: Decryptor,
    pub(super) shard: ShardId,
    pub(super) tenant: TenantId,
}

impl<'a> Replica<'a> {
    /// Creates a read view of a tenant, using the tenant's current encryption keys.
    ///
    /// # Errors
    /// Returns [`EngineError::UnknownTenant`] if the state has no such tenant.
    pub fn new(
        state: &'a SharedState,
        rows: &'a dyn RowStore,
        shard: ShardId,
        tenant: TenantId,
    ) -> Result<Self, EngineError> {
        let keys = state.read().tenant(tenant).map(|tenant| tenant.keys().clone());
        Ok(Self {
            state,
            rows,
            decryptor: Decryptor::new(keys.ok_or(EngineError::UnknownTenant)?),
            shard,
            tenant,
        })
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
        state.tenant(self.tenant).map(read).ok_or(EngineError::UnknownTenant)
    }

    pub(super) fn get(&self, table: u8, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.rows.get(self.shard, table, key).map_err(internal)
    }

    /// Returns up to `limit` rows with keys in `[from, until)`.
    pub(super) fn scan(
        &self,
        table: u8,
        from: &[u8],
        until: &[u8],
        limit: usize,
    ) -> Result<Vec<(Vec<u8>, Bytes)>, EngineError> {
        self.rows.scan(self.shard, table, from, until, limit).map_err(internal)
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

    /// Returns a conversation from the in-memory state or, if it is not there, from the archive.
    pub(crate) fn conversation(&self, id: ConversationId) -> Result<Option<ConversationView>, EngineError> {
        match self.with_tenant(|tenant| tenant.conversation(id))? {
            Some(view) => Ok(Some(view)),
            None => Ok(self.closed(id)?.map(|closed| closed.view)),
        }
    }

    /// Returns the stored form of a closed conversation, or `None` if it has never closed or is erased. It is outdated
    /// if the conversation is in memory, so read the state first.
    ///
    /// # Errors
    /// Returns an error if the storage cannot be read.
    pub fn closed(&self, id: ConversationId) -> Result<Option<ClosedConversation>, EngineError> {
        self.conversation_row(id, CLOSED, &conversation_key(self.tenant, id))
    }

    /// Returns one transcript entry, or `None` if it does not exist or is erased.
    pub(super) fn entry(&self, id: ConversationId, seq: Seq) -> Result<Option<Entry>, EngineError> {
        let key = entry_key(self.tenant, id, seq);
        let row = self.get(ENTRIES, &key)?;
        row.map_or(Ok(None), |row| self.transcripts().decode(id, &key, &row))
    }

    pub(super) fn transcripts(&self) -> Transcripts<'_> {
        Transcripts {
            rows: self.rows,
            decryptor: &self.decryptor,
            shard: self.shard,
            tenant: self.tenant,
        }
    }

    pub(super) fn contacts(&self) -> CustomerRows<'_> {
        CustomerRows {
            rows: self.rows,
            decryptor: &self.decryptor,
            shard: self.shard,
            tenant: self.tenant,
        }
    }
}

/// Wraps a storage I/O error as an internal engine error.
pub(crate) fn internal(error: std::io::Error) -> EngineError {
    EngineError::Internal(error.to_string())
}
