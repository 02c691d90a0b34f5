//! Cached reads of single blocks.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use bytes::Bytes;
use routing::archive::{ArchiveObject, ObjectId};
use routing::ids::TenantId;

use crate::cache::Cache;
use crate::container::{ENTRY_BYTES, Footer, Trailer, verify_block};
use crate::error::ArchiveError;
use crate::source::Source;

/// The room for metadata in the first request for a footer.
const METADATA_GUESS_BYTES: u64 = 4 << 10;
/// Bounds the first request for a footer, because an object's items need not be blocks.
const FOOTER_GUESS_MAX_BYTES: u64 = 4 << 20;
/// The most that [`Reader::prefetch`] requests.
const PREFETCH_MAX_BYTES: u64 = 2 << 20;

/// Reads footers and blocks from a [`Source`], verifies their checksums and caches them. Clones share the caches.
///
/// Objects are immutable, so entries never go stale. Blocks are cached as they are stored, which is encrypted, so
/// destroying a key needs no invalidation either.
#[derive(Clone)]
pub struct Reader(Arc<Inner>);

struct Inner {
    source: Arc<dyn Source>,
    footers: Cache<(TenantId, ObjectId), Arc<Footer>>,
    blocks: Cache<(TenantId, ObjectId, u128), Bytes>,
}

impl Reader {
    /// Creates a reader whose caches hold up to `cache_bytes` together. Footers have their own half, so that a scan of
    /// many blocks does not evict them.
    pub fn new(source: Arc<dyn Source>, cache_bytes: u64) -> Self {
        Self(Arc::new(Inner {
            source,
            footers: Cache::new(cache_bytes / 2, |footer: &Arc<Footer>| footer.memory_bytes()),
            blocks: Cache::new(cache_bytes / 2, Bytes::len),
        }))
    }

    /// Returns the footer of `object`.
    ///
    /// # Errors
    /// Fails if the source fails or the footer is damaged.
    pub async fn footer(&self, tenant: TenantId, object: &ArchiveObject) -> Result<Arc<Footer>, ArchiveError> {
        let load = self.load_footer(tenant, object);
        let footer = self.0.footers.get_or_load((tenant, object.id), load).await;
        footer.inspect_err(|error| self.report(tenant, error))
    }

    /// Returns the block of `object` with this key, or `None` if the object has no such block.
    ///
    /// # Errors
    /// Fails if the source fails, or if the footer or the block is damaged.
    pub async fn block(
        &self,
        tenant: TenantId,
        object: &ArchiveObject,
        key: u128,
    ) -> Result<Option<Bytes>, ArchiveError> {
        if let Some(block) = self.cached_block(tenant, object, key) {
            return Ok(Some(block));
        }
        let Some(range) = self.footer(tenant, object).await?.range(key) else {
            return Ok(None);
        };
        let load = async move {
            let stored = self.fetch(tenant, object, range).await?;
            // A slice could keep a much larger network buffer alive, which the cache would not account for.
            verify_block(object.id, key, &stored).map(Bytes::copy_from_slice)
        };
        let block = self.0.blocks.get_or_load((tenant, object.id, key), load).await;
        block.map(Some).inspect_err(|error| self.report(tenant, error))
    }

    /// Caches the blocks with keys in a range, or the first 2 MiB of them, with one request. A scan of a bucket would
    /// otherwise wait for each block.
    ///
    /// # Errors
    /// Fails if the source fails or the footer is damaged. A damaged block is left for [`Self::block`] to report.
    pub async fn prefetch(
        &self,
        tenant: TenantId,
        object: &ArchiveObject,
        keys: RangeInclusive<u128>,
    ) -> Result<(), ArchiveError> {
        let footer = self.footer(tenant, object).await?;
        let mut blocks: Vec<(u128, Range<u64>)> = Vec::new();
        for &key in &footer.keys()[footer.keys().partition_point(|key| key < keys.start())..] {
            let Some(range) = footer.range(key).filter(|_| key <= *keys.end()) else {
                break;
            };
            if blocks.is_empty() && self.cached_block(tenant, object, key).is_some() {
                continue;
            }
            if range.end - blocks.first().map_or(range.start, |(_, first)| first.start) > PREFETCH_MAX_BYTES {
                break;
            }
            blocks.push((key, range));
        }
        let (Some((_, first)), Some((_, last))) = (blocks.first(), blocks.last()) else {
            return Ok(());
        };
        let offset = first.start;
        let stored = self.fetch(tenant, object, offset..last.end).await?;
        for (key, range) in blocks {
            let part = &stored[(range.start - offset) as usize..(range.end - offset) as usize];
            if let Ok(block) = verify_block(object.id, key, part).map(Bytes::copy_from_slice) {
                let load = std::future::ready(Ok(block));
                self.0.blocks.get_or_load((tenant, object.id, key), load).await?;
            }
        }
        Ok(())
    }

    fn report(&self, tenant: TenantId, error: &ArchiveError) {
        if let ArchiveError::Corrupt { object, .. } = error {
            self.0.source.report_corrupt(tenant, *object);
        }
    }

    /// Returns the footer of `object` if it is cached.
    pub fn cached_footer(&self, tenant: TenantId, object: &ArchiveObject) -> Option<Arc<Footer>> {
        self.0.footers.get(&(tenant, object.id))
    }

    /// Returns a block if it is cached. Only the footer can tell that a block does not exist.
    pub fn cached_block(&self, tenant: TenantId, object: &ArchiveObject, key: u128) -> Option<Bytes> {
        self.0.blocks.get(&(tenant, object.id, key))
    }

    /// Returns the memory that the caches use, in bytes.
    pub fn cached_bytes(&self) -> u64 {
        self.0.footers.bytes() + self.0.blocks.bytes()
    }

    async fn load_footer(&self, tenant: TenantId, object: &ArchiveObject) -> Result<Arc<Footer>, ArchiveError> {
        let size = object.bytes;
        let guess = u64::from(object.items) * ENTRY_BYTES as u64 + METADATA_GUESS_BYTES;
        let guess = guess.min(FOOTER_GUESS_MAX_BYTES).min(size);
        let mut tail = self.fetch(tenant, object, size - guess..size).await?;
        let needed = Trailer::parse(object.id, &tail, size)?.footer_bytes();
        if needed > guess {
            let head = self.fetch(tenant, object, size - needed..size - guess).await?;
            tail = [&head[..], &tail[..]].concat().into();
        }
        Footer::parse(object.id, &tail, size).map(Arc::new)
    }

    async fn fetch(&self, tenant: TenantId, object: &ArchiveObject, range: Range<u64>) -> Result<Bytes, ArchiveError> {
        let expected = range.end - range.start;
        let bytes = self.0.source.get_range(tenant, object, range).await?;
        if bytes.len() as u64 != expected {
            return Err(ArchiveError::corrupt(object.id, "the object is truncated"));
        }
        Ok(bytes)
    }
}
