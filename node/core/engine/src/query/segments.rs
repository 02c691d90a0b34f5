//! A replica's access to the objects of the archive.
//!
//! Rows leave the row store only after their object has entered the catalog. Every read therefore looks at the row
//! store first and takes the catalog afterward.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use archive::ArchiveError;
use archive::container::Footer;
use bytes::Bytes;
use routing::ids::ConversationId;
use routing::platform::archive::{ArchiveObject, Catalog, ObjectKind};
use routing::platform::keys::Slot;
use runtime::error::EngineError;

use super::replica::{ArchiveAccess, Block, Replica};
use crate::store::block::ArchivedConversation;

/// The longest wait for one footer or block.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
/// The number of cached blocks that a query may decode on a Tokio worker. A longer query moves to a blocking thread.
const WORKER_BLOCKS_MAX: usize = 4;
/// The error for an object that a rewrite replaced during the read.
const REPLACED: EngineError = EngineError::Overloaded { retry_after_ms: 10 };

impl Replica<'_> {
    /// Returns the current catalog of the tenant's archive.
    ///
    /// # Errors
    /// Returns [`EngineError::UnknownTenant`] if the tenant was deleted.
    pub fn catalog(&self) -> Result<Arc<Catalog>, EngineError> {
        self.with_tenant(|tenant| Arc::clone(tenant.archive()))
    }

    /// Returns the footer of an object, which lists its blocks.
    ///
    /// # Errors
    /// Returns [`EngineError::ArchiveUnavailable`] or [`EngineError::ArchiveCorrupt`] if the object cannot be read, and
    /// [`EngineError::Overloaded`] if it has left the catalog. Pass [`EngineError::ArchiveNotCached`] on to the engine,
    /// which then repeats the read on a blocking thread.
    pub fn archive_footer(&self, object: &ArchiveObject) -> Result<Arc<Footer>, EngineError> {
        match &self.archive {
            ArchiveAccess::None => Err(EngineError::ArchiveNotCached),
            ArchiveAccess::Cached(reader) => {
                let cached = reader.cached_footer(self.tenant, object);
                cached.ok_or(EngineError::ArchiveNotCached)
            }
            ArchiveAccess::Blocking(reader, runtime) => self.fetch(runtime, object, reader.footer(self.tenant, object)),
        }
    }

    /// Returns the block with `key` from an object, or `None` if the object has no such block.
    ///
    /// # Errors
    /// Fails in the same cases as [`Self::archive_footer`].
    pub fn archive_block(&self, object: &ArchiveObject, key: u128) -> Result<Option<Bytes>, EngineError> {
        match &self.archive {
            ArchiveAccess::Blocking(reader, runtime) => {
                self.fetch(runtime, object, reader.block(self.tenant, object, key))
            }
            _ if !self.archive_footer(object)?.contains(key) => Ok(None),
            ArchiveAccess::Cached(reader) if self.blocks_read.get() < WORKER_BLOCKS_MAX => {
                self.blocks_read.set(self.blocks_read.get() + 1);
                let cached = reader.cached_block(self.tenant, object, key);
                cached.map(Some).ok_or(EngineError::ArchiveNotCached)
            }
            _ => Err(EngineError::ArchiveNotCached),
        }
    }

    /// Caches the blocks of the conversations in `first..=last` with one request per segment.
    pub(super) fn prefetch(&self, first: ConversationId, last: ConversationId) -> Result<(), EngineError> {
        let ArchiveAccess::Blocking(reader, runtime) = &self.archive else {
            return Ok(());
        };
        self.with_catalog(|catalog| {
            for object in catalog.iter() {
                if let ObjectKind::Conversations {
                    first: low, last: high, ..
                } = object.kind
                    && low <= last
                    && high >= first
                {
                    self.fetch(runtime, object, reader.prefetch(self.tenant, object, first.0..=last.0))?;
                }
            }
            Ok(())
        })
    }

    fn fetch<T>(
        &self,
        runtime: &tokio::runtime::Handle,
        object: &ArchiveObject,
        read: impl Future<Output = Result<T, ArchiveError>>,
    ) -> Result<T, EngineError> {
        let unavailable = |reason: &dyn std::fmt::Display| {
            tracing::warn!(tenant = %self.tenant, object = %object.id, %reason, "failed to read the archive");
            EngineError::ArchiveUnavailable(object.id)
        };
        match runtime.block_on(async { tokio::time::timeout(FETCH_TIMEOUT, read).await }) {
            Ok(Ok(value)) => Ok(value),
            _ if self.catalog()?.get(object.id).is_none() => Err(REPLACED),
            Err(elapsed) => Err(unavailable(&elapsed)),
            Ok(Err(error @ ArchiveError::Unavailable { .. })) => Err(unavailable(&error)),
            Ok(Err(error)) => Err(self.corrupt(object, &error)),
        }
    }

    fn corrupt(&self, object: &ArchiveObject, reason: &dyn std::fmt::Display) -> EngineError {
        tracing::error!(tenant = %self.tenant, object = %object.id, %reason, "an archive object is missing or corrupt");
        EngineError::ArchiveCorrupt(object.id)
    }

    /// Repeats `read` with a new catalog if a rewrite replaced an object under it.
    pub(super) fn with_catalog<T>(&self, read: impl Fn(&Catalog) -> Result<T, EngineError>) -> Result<T, EngineError> {
        match read(&*self.catalog()?) {
            Err(error) if error == REPLACED => read(&*self.catalog()?),
            result => result,
        }
    }

    /// Returns a conversation's newest block among the segments that cover log index `since` or a later one.
    pub(super) fn block(&self, id: ConversationId, since: u64) -> Result<Option<Arc<Block>>, EngineError> {
        if self.keys().is_erased(id) {
            return Ok(None);
        }
        self.with_catalog(|catalog| {
            let mut without_key = None;
            for object in catalog.containing(id).take_while(|object| object.index >= since) {
                let is_same =
                    |last: &Arc<Block>| last.object == object.id && last.content.closed.view.conversation == id;
                if let Some(last) = self.last_block.borrow().clone().filter(is_same) {
                    return Ok(Some(last));
                }
                let Some(bytes) = self.archive_block(object, id.0)? else {
                    continue;
                };
                let content = ArchivedConversation::decode(self.keys(), id, &bytes);
                // A key is destroyed only when a block that was written later replaces it, in any segment.
                let Some(content) = content.map_err(|error| self.corrupt(object, &error))? else {
                    without_key = Some(object);
                    continue;
                };
                let block = Arc::new(Block {
                    object: object.id,
                    index: object.index,
                    slot: ArchivedConversation::key_slot(&bytes).unwrap_or(Slot::MIN),
                    content,
                });
                self.last_block.replace(Some(Arc::clone(&block)));
                return Ok(Some(block));
            }
            match without_key {
                Some(object) if since == 0 => Err(self.corrupt(object, &"the key of a block was destroyed")),
                _ => Ok(None),
            }
        })
    }

    /// Adds the IDs in `from..until` of archived conversations that are not erased to `ids`, and keeps the lowest
    /// `limit` of all. `select` lists the candidates in a segment, in ascending order.
    pub(super) fn add_archived_ids(
        &self,
        ids: BTreeSet<ConversationId>,
        (from, until): (ConversationId, ConversationId),
        limit: usize,
        select: impl Fn(&Footer, u128) -> Vec<u128>,
    ) -> Result<BTreeSet<ConversationId>, EngineError> {
        self.with_catalog(|catalog| {
            let overlapping = catalog.iter().filter_map(|object| match object.kind {
                ObjectKind::Conversations { first, last, .. } if first < until && last >= from => Some((first, object)),
                _ => None,
            });
            let mut segments: Vec<_> = overlapping.collect();
            segments.sort_by_key(|(first, _)| *first);
            let mut ids = ids.clone();
            let is_beyond = |ids: &BTreeSet<ConversationId>, id: ConversationId| {
                id >= until || (ids.len() >= limit && ids.last().is_none_or(|last| id > *last))
            };
            for (first, object) in segments {
                if is_beyond(&ids, first) {
                    break;
                }
                for id in select(&*self.archive_footer(object)?, from.0)
                    .into_iter()
                    .map(ConversationId)
                {
                    if is_beyond(&ids, id) {
                        break;
                    }
                    if !self.keys().is_erased(id) && ids.insert(id) && ids.len() > limit {
                        ids.pop_last();
                    }
                }
            }
            Ok(ids)
        })
    }
}

/// Returns the keys of a segment's blocks, starting at `from`.
pub(super) fn keys_from(footer: &Footer, from: u128) -> Vec<u128> {
    let keys = footer.keys();
    keys[keys.partition_point(|key| *key < from)..].to_vec()
}
