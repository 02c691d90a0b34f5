//! Cached reads of blocks, with read-ahead for scans.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use bytes::Bytes;
use routing::ids::TenantId;
use routing::platform::archive::{ArchiveObject, ObjectId};

use crate::cache::{Cache, ENTRY_OVERHEAD_BYTES};
use crate::container::{ENTRY_BYTES, Footer, Trailer, verify_block};
use crate::error::ArchiveError;
use crate::source::Source;

/// The room for metadata in the first request for a footer.
const METADATA_GUESS_BYTES: u64 = 4 << 10;
/// Bounds the first request for a footer, because an object's items need not be blocks.
const FOOTER_GUESS_MAX_BYTES: u64 = 4 << 20;
/// The most that one request for several blocks adds to the cache.
const WINDOW_MAX_BYTES: u64 = 1 << 20;
/// The least number of windows that fit in the cache, because a scan alternates between segments whose keys overlap.
const WINDOWS_MIN: u64 = 16;
/// A read is part of a scan if at least half of this many blocks before it are cached. Scans skip erased blocks, and
/// the feed is only roughly in key order.
const SCAN_LOOKBEHIND: usize = 8;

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
    window_bytes: u64,
}

impl Reader {
    /// Creates a reader whose caches hold up to `cache_bytes` together. Footers have their own half, so that a scan of
    /// many blocks does not evict them.
    pub fn new(source: Arc<dyn Source>, cache_bytes: u64) -> Self {
        Self(Arc::new(Inner {
            source,
            footers: Cache::new(cache_bytes / 2, |footer: &Arc<Footer>| footer.memory_bytes()),
            blocks: Cache::new(cache_bytes / 2, Bytes::len),
            window_bytes: (cache_bytes / 2 / WINDOWS_MIN).min(WINDOW_MAX_BYTES),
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
    /// An isolated read requests only its block. A read that continues a scan in key order also caches the blocks that
    /// follow, so that the scan does not wait for the source once per block.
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
        let footer = self.footer(tenant, object).await?;
        let Ok(index) = footer.keys().binary_search(&key) else {
            return Ok(None);
        };
        let load = async move {
            let stored = match self.read_ahead(tenant, object, &footer, index).await {
                Some(stored) => stored,
                None => self.fetch(tenant, object, footer.range_at(index)).await?,
            };
            // A slice could keep a much larger network buffer alive, which the cache would not account for.
            verify_block(object.id, key, &stored).map(Bytes::copy_from_slice)
        };
        let block = self.0.blocks.get_or_load((tenant, object.id, key), load).await;
        block.map(Some).inspect_err(|error| self.report(tenant, error))
    }

    /// Caches the blocks with keys in a range, or up to 1 MiB of them, with one request. This saves the single
    /// reads by which [`Self::block`] recognizes a scan.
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
        let all = footer.keys();
        let start = all.partition_point(|key| key < keys.start());
        let end = all.partition_point(|key| key <= keys.end());
        if let Some(first) = (start..end).find(|&index| !self.is_cached(tenant, object, all[index])) {
            let window = self.window(tenant, object, &footer, first..end);
            self.fetch_window(tenant, object, &footer, window).await?;
        }
        Ok(())
    }

    /// Caches the blocks from `index` on if a scan has reached it, and returns the stored form of the first one.
    async fn read_ahead(
        &self,
        tenant: TenantId,
        object: &ArchiveObject,
        footer: &Footer,
        index: usize,
    ) -> Option<Bytes> {
        let before = &footer.keys()[index.saturating_sub(SCAN_LOOKBEHIND)..index];
        let cached = before
            .iter()
            .filter(|&&key| self.is_cached(tenant, object, key))
            .count();
        if cached < SCAN_LOOKBEHIND / 2 {
            return None;
        }
        let window = self.window(tenant, object, footer, index..footer.keys().len());
        if window.len() == 1 {
            return None;
        }
        // The failure may concern only a later block, so the caller still tries its own.
        let stored = self.fetch_window(tenant, object, footer, window).await.ok()?;
        let range = footer.range_at(index);
        Some(stored.slice(..(range.end - range.start) as usize))
    }

    /// Shortens a range of block indexes to what is worth one request. The first block always remains.
    fn window(&self, tenant: TenantId, object: &ArchiveObject, footer: &Footer, indexes: Range<usize>) -> Range<usize> {
        let (start, mut end, mut bytes) = (indexes.start, indexes.start + 1, 0);
        for index in indexes {
            let range = footer.range_at(index);
            bytes += range.end - range.start + ENTRY_OVERHEAD_BYTES as u64;
            if bytes > self.0.window_bytes {
                break;
            }
            if !self.is_cached(tenant, object, footer.keys()[index]) {
                end = index + 1;
            }
        }
        start..end
    }

    /// Fetches the blocks at `indexes` with one request, caches the intact ones, and returns the response.
    async fn fetch_window(
        &self,
        tenant: TenantId,
        object: &ArchiveObject,
        footer: &Footer,
        indexes: Range<usize>,
    ) -> Result<Bytes, ArchiveError> {
        let (offset, end) = (
            footer.range_at(indexes.start).start,
            footer.range_at(indexes.end - 1).end,
        );
        let stored = self.fetch(tenant, object, offset..end).await?;
        for index in indexes {
            let (key, range) = (footer.keys()[index], footer.range_at(index));
            let part = &stored[(range.start - offset) as usize..(range.end - offset) as usize];
            if let Ok(block) = verify_block(object.id, key, part) {
                self.0
                    .blocks
                    .insert((tenant, object.id, key), Bytes::copy_from_slice(block));
            }
        }
        Ok(stored)
    }

    fn is_cached(&self, tenant: TenantId, object: &ArchiveObject, key: u128) -> bool {
        self.0.blocks.contains(&(tenant, object.id, key))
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
