//! The cache of decompressed blocks that all files of a generation share.
//!
//! Eviction follows the CLOCK algorithm (Corbató, 1968), so a hit takes no shared lock. Blocks hold rows as they are
//! stored, so an erasure makes the cached copies unreadable too. A compaction discards the cache with its generation.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use zstd::bulk::Decompressor;

use super::super::encryption::StorageKey;
use super::block::Block;

/// The place of one block in the cache, with whether it was used since the last attempt to evict it.
#[derive(Default)]
pub(super) struct Slot(Mutex<Option<(Arc<Block>, bool)>>);

impl Slot {
    pub(super) fn get(&self) -> Option<Arc<Block>> {
        let mut slot = self.0.lock();
        let (block, is_used) = slot.as_mut()?;
        *is_used = true;
        Some(block.clone())
    }
}

pub(super) struct BlockCache {
    /// The key of the generation whose blocks are cached, if its files are encrypted.
    pub(super) key: Option<StorageKey>,
    bytes_max: usize,
    /// The slots that hold a block, in the order of eviction, and the size of those blocks.
    filled: Mutex<(VecDeque<Arc<Slot>>, usize)>,
    /// The contexts that are not in use.
    decompressors: Mutex<Vec<Decompressor<'static>>>,
    /// The number of blocks that were decompressed.
    #[cfg(test)]
    pub(super) decompressed: Mutex<usize>,
}

impl BlockCache {
    pub(super) fn new(bytes_max: usize, key: Option<StorageKey>) -> Self {
        Self {
            key,
            bytes_max,
            filled: Mutex::default(),
            decompressors: Mutex::default(),
            #[cfg(test)]
            decompressed: Mutex::default(),
        }
    }

    /// Decompresses a zstd frame whose content has `length` bytes.
    pub(super) fn decompress(&self, frame: &[u8], length: usize) -> io::Result<Vec<u8>> {
        #[cfg(test)]
        {
            *self.decompressed.lock() += 1;
        }
        let idle = self.decompressors.lock().pop();
        let mut decompressor = idle.map_or_else(Decompressor::new, Ok)?;
        let bytes = decompressor.decompress(frame, length)?;
        self.decompressors.lock().push(decompressor);
        Ok(bytes)
    }

    /// Puts a block into its slot, and evicts blocks until the cache is within its limit.
    pub(super) fn insert(&self, slot: &Arc<Slot>, block: Arc<Block>) {
        let (slots, bytes) = &mut *self.filled.lock();
        let size = block.memory_bytes();
        // Another reader may have loaded the same block.
        if slot.0.lock().replace((block, false)).is_none() {
            slots.push_back(slot.clone());
            *bytes += size;
        }
        while *bytes > self.bytes_max
            && let Some(oldest) = slots.pop_front()
        {
            let unused = oldest.0.lock().take_if(|(_, is_used)| !std::mem::take(is_used));
            match unused {
                Some((block, _)) => *bytes -= block.memory_bytes(),
                None => slots.push_back(oldest),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::block::put_part;
    use super::*;

    #[test]
    fn a_full_cache_keeps_the_block_in_use_and_the_newest_ones() {
        let mut bytes = Vec::new();
        put_part(&mut bytes, b"key");
        put_part(&mut bytes, b"value");
        let block = Arc::new(Block::parse(bytes).unwrap());
        let cache = BlockCache::new(3 * block.memory_bytes(), None);
        let slots: [Arc<Slot>; 10] = Default::default();
        for slot in &slots {
            cache.insert(slot, block.clone());
            cache.insert(slot, block.clone());
            assert!(slots[0].get().is_some());
        }
        let cached: Vec<_> = (0..10).filter(|number| slots[*number].get().is_some()).collect();
        assert_eq!(cached, [0, 8, 9]);
    }
}
