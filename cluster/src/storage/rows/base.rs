//! Files of sorted, compressed and immutable blocks.
//!
//! The *base file* is a copy of the database as of its last compaction. The *import file* receives further blocks in
//! any order. It holds only the blocks, and its owner stores their index entries. The LSM tree's *sorted files* have
//! the format of a base file.
//!
//! ```text
//!   file     blocks, index, offset of the index (8), checksum of the offset (8), checksum of the index (8)
//!   block    a zstd frame of: key length (4), key, value length (4), value, ...
//!   index    for each block: key length (4), first key, stored length (4), original length (4), checksum (8)
//! ```
//!
//! Sizes are in bytes, and all numbers are big-endian. The index stays in memory, and takes about 0.4% of the size of
//! the uncompressed rows. Blocks are kept in a [`BlockCache`].
//!
//! With a storage key, each block and the index are encrypted before their lengths and checksums are taken.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::ops::Bound;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::RwLock;
use sled::IVec;
use xxhash_rust::xxh3::xxh3_64;
use zstd::bulk::Compressor;

use super::super::durable_file::{self, forget_cached};
use super::super::encryption::StorageKey;
use super::super::rows_codec::damaged;
use super::block::{Block, part_at, put_part};
use super::cache::{BlockCache, Slot};
use super::pairs::{Pair, Source};
use crate::limits;

/// The size at which a block is complete, before compression.
const BLOCK_BYTES: usize = 32 << 10;
/// The number of blocks that one scan adds to the cache. A long scan would otherwise evict what short reads need.
const SCAN_CACHED_BLOCKS: usize = 2;
/// The compression level of base files and import files.
pub(super) const ZSTD_LEVEL: i32 = 3;
const TRAILER_BYTES: u64 = 24;
/// The context in which all parts of the row store are encrypted.
const CONTEXT: &[u8] = b"rows";

/// Encrypts a part of the row store, if there is a key.
pub(super) fn encrypt(key: Option<&StorageKey>, bytes: Vec<u8>) -> Vec<u8> {
    key.map(|key| key.encrypt(CONTEXT, &bytes)).unwrap_or(bytes)
}

/// Reverses [`encrypt`].
pub(super) fn decrypt(key: Option<&StorageKey>, stored: Vec<u8>) -> io::Result<Vec<u8>> {
    match key {
        Some(key) => key.decrypt(CONTEXT, &stored),
        None => Ok(stored),
    }
}

/// An open base file, import file or sorted file. The key ranges of its blocks do not overlap.
pub(super) struct BlockFile {
    path: PathBuf,
    file: File,
    /// The checksum of the index at the end of the file, which identifies its content. The import file has none.
    checksum: Option<u64>,
    /// The blocks by their first key.
    index: RwLock<Index>,
    cache: Arc<BlockCache>,
}

type Index = BTreeMap<Box<[u8]>, BlockLocation>;

#[derive(Clone)]
struct BlockLocation {
    slot: Arc<Slot>,
    offset: u64,
    stored_len: u32,
    original_len: u32,
    checksum: u64,
}

/// Adds the index entries of consecutive blocks that start at `offset`. Returns the offset at which they end.
fn add_entries(index: &mut Index, mut offset: u64, mut bytes: &[u8]) -> Option<u64> {
    while !bytes.is_empty() {
        let key = part_at(bytes, 0)?;
        let (stored_len, rest) = bytes[key.end..].split_first_chunk::<4>()?;
        let (original_len, rest) = rest.split_first_chunk::<4>()?;
        let (checksum, rest) = rest.split_first_chunk::<8>()?;
        let stored_len = u32::from_be_bytes(*stored_len);
        let location = BlockLocation {
            slot: Arc::default(),
            offset,
            stored_len,
            original_len: u32::from_be_bytes(*original_len),
            checksum: u64::from_be_bytes(*checksum),
        };
        index.insert(Box::from(&bytes[key]), location);
        offset += u64::from(stored_len);
        bytes = rest;
    }
    Some(offset)
}

pub(super) fn damage_in(path: &Path, what: &str) -> io::Error {
    damaged(&format!("the row store's file {} {what}", path.display()))
}

/// Treats a missing file as damage.
pub(super) fn existing(path: &Path, opened: io::Result<File>) -> io::Result<File> {
    opened.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => damage_in(path, "is missing"),
        _ => error,
    })
}

/// Checks that the open `file` is still the one at `path`.
pub(super) fn check_linked(file: &File, path: &Path) -> io::Result<()> {
    match file.metadata()?.nlink() > 0 && path.try_exists()? {
        true => Ok(()),
        false => Err(damage_in(path, "was deleted or replaced")),
    }
}

impl BlockFile {
    /// Opens a base file. Returns an `InvalidData` error if it is missing or damaged.
    pub(super) fn open_base(path: &Path, cache: &Arc<BlockCache>) -> io::Result<Self> {
        let file = existing(path, durable_file::open(path))?;
        let invalid = || damage_in(path, "has an invalid index");
        let bytes = file.metadata()?.len();
        let index_end = bytes.checked_sub(TRAILER_BYTES).ok_or_else(invalid)?;
        let mut trailer = [[0_u8; 8]; 3];
        file.read_exact_at(trailer.as_flattened_mut(), index_end)?;
        let [offset, offset_checksum, checksum] = trailer;
        // A damaged offset must not decide how much memory is allocated.
        if xxh3_64(&offset) != u64::from_be_bytes(offset_checksum) {
            return Err(invalid());
        }
        let offset = u64::from_be_bytes(offset);
        let mut index = vec![0; index_end.checked_sub(offset).ok_or_else(invalid)? as usize];
        file.read_exact_at(&mut index, offset)?;
        if xxh3_64(&index) != u64::from_be_bytes(checksum) {
            return Err(invalid());
        }
        let index = decrypt(cache.key.as_ref(), index)?;
        let opened = Self::new(path, file, [(0, index)], cache)?;
        Ok(Self {
            checksum: Some(u64::from_be_bytes(checksum)),
            ..opened
        })
    }

    /// Opens an import file. `entries` holds the offset and index entry of each block. Returns an `InvalidData` error
    /// if the file is missing or damaged.
    pub(super) fn open_imports(path: &Path, entries: Vec<(u64, Vec<u8>)>, cache: &Arc<BlockCache>) -> io::Result<Self> {
        let opened = durable_file::retry_on_fd_exhaustion(|| File::options().read(true).write(true).open(path));
        Self::new(path, existing(path, opened)?, entries, cache)
    }

    fn new(
        path: &Path,
        file: File,
        entries: impl IntoIterator<Item = (u64, Vec<u8>)>,
        cache: &Arc<BlockCache>,
    ) -> io::Result<Self> {
        let opened = Self {
            path: path.to_owned(),
            file,
            checksum: None,
            index: RwLock::default(),
            cache: cache.clone(),
        };
        opened.publish(entries)?;
        Ok(opened)
    }

    /// Returns a number that identifies the content of a base file or a sorted file.
    pub(super) fn checksum(&self) -> u64 {
        self.checksum.unwrap_or_default()
    }

    /// Checks that this is the file whose [`Self::checksum`] its owner has stored. Another one is valid in itself.
    pub(super) fn check_is(&self, checksum: u64) -> io::Result<()> {
        match self.checksum == Some(checksum) {
            true => Ok(()),
            false => Err(damage_in(&self.path, "was replaced by another file")),
        }
    }

    /// Reads the file from the disk and checks it, until `should_continue` returns `false`.
    pub(super) fn verify(&self, should_continue: &dyn Fn() -> bool) -> io::Result<()> {
        check_linked(&self.file, &self.path)?;
        forget_cached(&self.path)?;
        if let Some(checksum) = self.checksum {
            Self::open_base(&self.path, &self.cache)?.check_is(checksum)?;
        }
        let locations: Vec<BlockLocation> = self.index.read().values().cloned().collect();
        let mut locations = locations.iter().take_while(|_| should_continue());
        locations.try_for_each(|location| self.read_stored(location).map(drop))
    }

    /// Appends blocks durably, and returns the offset and index entry of each. Calls must not overlap.
    pub(super) fn append(&self, blocks: &[EncodedBlock]) -> io::Result<Vec<(u64, Vec<u8>)>> {
        let (mut offset, mut entries) = (self.bytes()?, Vec::new());
        for block in blocks {
            self.file.write_all_at(&block.stored, offset)?;
            entries.push((offset, block.entry.clone()));
            offset += block.stored.len() as u64;
        }
        self.file.sync_data()?;
        Ok(entries)
    }

    /// Makes blocks readable. Each item is an offset and the index entries of the blocks that start there.
    pub(super) fn publish(&self, entries: impl IntoIterator<Item = (u64, Vec<u8>)>) -> io::Result<()> {
        let (bytes, mut index) = (self.bytes()?, self.index.write());
        for (offset, entries) in entries {
            if add_entries(&mut index, offset, &entries).is_none_or(|end| end > bytes) {
                return Err(damage_in(&self.path, "does not match its index"));
            }
        }
        Ok(())
    }

    /// Returns the size of the file.
    pub(super) fn bytes(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read_stored(&self, location: &BlockLocation) -> io::Result<Vec<u8>> {
        let mut stored = vec![0; location.stored_len as usize];
        match self.file.read_exact_at(&mut stored, location.offset) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                return Err(damage_in(&self.path, "is truncated"));
            }
            read => read?,
        }
        if xxh3_64(&stored) != location.checksum {
            let what = format!("has an invalid checksum in the block at byte {}", location.offset);
            return Err(damage_in(&self.path, &what));
        }
        Ok(stored)
    }

    fn read_block(&self, location: &BlockLocation) -> io::Result<Block> {
        let stored = decrypt(self.cache.key.as_ref(), self.read_stored(location)?)?;
        let bytes = self.cache.decompress(&stored, location.original_len as usize)?;
        Block::parse(bytes).ok_or_else(|| damage_in(&self.path, "has a truncated block"))
    }

    fn block(&self, location: &BlockLocation, should_cache: bool) -> io::Result<Arc<Block>> {
        if let Some(block) = location.slot.get() {
            return Ok(block);
        }
        let block = Arc::new(self.read_block(location)?);
        if should_cache {
            self.cache.insert(&location.slot, block.clone());
        }
        Ok(block)
    }

    /// Returns the last block whose first key is within `end`.
    fn block_before(&self, end: Bound<&[u8]>) -> io::Result<Option<Arc<Block>>> {
        let range = (Bound::Unbounded, end);
        let found = self
            .index
            .read()
            .range::<[u8], _>(range)
            .next_back()
            .map(|(_, at)| at.clone());
        found.map(|location| self.block(&location, true)).transpose()
    }

    /// Returns the first block whose first key sorts after `key`, if that is before `until`.
    fn block_after(&self, key: &[u8], until: Option<&[u8]>) -> Option<BlockLocation> {
        let index = self.index.read();
        let (first, location) = index
            .range::<[u8], _>((Bound::Excluded(key), Bound::Unbounded))
            .next()?;
        until.is_none_or(|until| **first < *until).then(|| location.clone())
    }

    /// Returns whether the key range of any block intersects `first..=last`.
    pub(super) fn overlaps(&self, first: &[u8], last: &[u8]) -> io::Result<bool> {
        let block = self.block_before(Bound::Included(last))?;
        Ok(block.is_some_and(|block| block.last_key() >= first))
    }

    /// Returns the last pair whose key sorts before `until`.
    pub(super) fn before(&self, until: &[u8]) -> io::Result<Option<Pair>> {
        let block = self.block_before(Bound::Excluded(until))?;
        Ok(block.and_then(|block| block.pair(block.rank(until).checked_sub(1)?)))
    }

    /// Returns the pairs from `from` up to but not including `until`.
    pub(super) fn range(self: &Arc<Self>, from: &[u8], until: Option<&IVec>) -> Source {
        let mut cursor = Cursor {
            file: self.clone(),
            from: IVec::from(from),
            until: until.cloned(),
            current: None,
            blocks: 0,
        };
        Box::new(std::iter::from_fn(move || {
            cursor.advance().map_err(sled::Error::Io).transpose()
        }))
    }
}

/// Reads the pairs of a [`BlockFile`] in order.
struct Cursor {
    file: Arc<BlockFile>,
    from: IVec,
    until: Option<IVec>,
    /// The current block and the position of its next pair.
    current: Option<(Arc<Block>, usize)>,
    /// The number of blocks that were looked up.
    blocks: usize,
}

impl Cursor {
    /// Returns the next pair, or `None` at the end of the range.
    fn advance(&mut self) -> io::Result<Option<Pair>> {
        if self.blocks == 0 {
            let block = self.file.block_before(Bound::Included(&self.from))?;
            self.current = block.map(|block| (block.clone(), block.rank(&self.from)));
            self.blocks = 1;
        }
        let until = self.until.as_deref();
        loop {
            let mut passed = &self.from[..];
            if let Some((block, position)) = &mut self.current {
                match block.key(*position) {
                    Some(key) if until.is_some_and(|until| key >= until) => return Ok(None),
                    Some(_) => {
                        *position += 1;
                        return Ok(block.pair(*position - 1));
                    }
                    // An import may have added a block before `from` since the first lookup.
                    None => passed = passed.max(block.last_key()),
                }
            }
            let Some(next) = self.file.block_after(passed, until) else {
                return Ok(None);
            };
            self.blocks += 1;
            self.current = Some((self.file.block(&next, self.blocks <= SCAN_CACHED_BLOCKS)?, 0));
        }
    }
}

/// A compressed block and its index entry.
pub(super) struct EncodedBlock {
    stored: Vec<u8>,
    entry: Vec<u8>,
}

/// Collects pairs into compressed blocks.
pub(super) struct BlockEncoder {
    compressor: Compressor<'static>,
    storage_key: Option<StorageKey>,
    block: Vec<u8>,
    last_key: Vec<u8>,
}

impl BlockEncoder {
    pub(super) fn new(zstd_level: i32, storage_key: Option<&StorageKey>) -> io::Result<Self> {
        Ok(Self {
            compressor: Compressor::new(zstd_level)?,
            storage_key: storage_key.cloned(),
            block: Vec::new(),
            last_key: Vec::new(),
        })
    }

    /// Appends a pair, and returns the block that it completes. Keys must be in ascending order and not empty.
    pub(super) fn push(&mut self, key: &[u8], value: &[u8]) -> io::Result<Option<EncodedBlock>> {
        // Lookups would silently miss rows in an unsorted file, and the original is about to be deleted.
        if key <= self.last_key.as_slice() {
            return Err(io::Error::other("the row store returned its keys out of order"));
        }
        self.last_key.clear();
        self.last_key.extend_from_slice(key);
        put_part(&mut self.block, key);
        put_part(&mut self.block, value);
        if self.block.len() < BLOCK_BYTES {
            return Ok(None);
        }
        self.finish_block()
    }

    /// Completes the current block, unless it is empty.
    pub(super) fn finish_block(&mut self) -> io::Result<Option<EncodedBlock>> {
        let Some(first_key) = part_at(&self.block, 0) else {
            return Ok(None);
        };
        let compressed = self.compressor.compress(&self.block)?;
        let (stored, mut entry) = (encrypt(self.storage_key.as_ref(), compressed), Vec::new());
        put_part(&mut entry, &self.block[first_key]);
        entry.extend_from_slice(&(stored.len() as u32).to_be_bytes());
        entry.extend_from_slice(&(self.block.len() as u32).to_be_bytes());
        entry.extend_from_slice(&xxh3_64(&stored).to_be_bytes());
        self.block.clear();
        Ok(Some(EncodedBlock { stored, entry }))
    }
}

/// Writes a base file or a sorted file.
pub(super) struct BaseWriter {
    file: File,
    encoder: BlockEncoder,
    index: Vec<u8>,
    written: u64,
    unsynced: usize,
}

impl BaseWriter {
    pub(super) fn create(path: &Path, zstd_level: i32, storage_key: Option<&StorageKey>) -> io::Result<Self> {
        Ok(Self {
            file: durable_file::retry_on_fd_exhaustion(|| File::create(path))?,
            encoder: BlockEncoder::new(zstd_level, storage_key)?,
            index: Vec::new(),
            written: 0,
            unsynced: 0,
        })
    }

    /// Appends a pair. Keys must be in ascending order and not empty.
    pub(super) fn push(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        let completed = self.encoder.push(key, value)?;
        completed.map_or(Ok(()), |block| self.write_block(block))
    }

    fn write_block(&mut self, EncodedBlock { stored, entry }: EncodedBlock) -> io::Result<()> {
        self.file.write_all(&stored)?;
        self.index.extend_from_slice(&entry);
        self.written += stored.len() as u64;
        // One large sync at the end would delay the log's flushes, which share the disk.
        self.unsynced += stored.len();
        if self.unsynced >= limits::ROWS_PACE_BYTES {
            self.unsynced = 0;
            self.file.sync_data()?;
        }
        Ok(())
    }

    /// Writes the index and syncs the file.
    pub(super) fn finish(mut self) -> io::Result<()> {
        if let Some(block) = self.encoder.finish_block()? {
            self.write_block(block)?;
        }
        self.index = encrypt(self.encoder.storage_key.as_ref(), std::mem::take(&mut self.index));
        let checksum = xxh3_64(&self.index);
        let offset = self.written.to_be_bytes();
        self.index.extend_from_slice(&offset);
        self.index.extend_from_slice(&xxh3_64(&offset).to_be_bytes());
        self.index.extend_from_slice(&checksum.to_be_bytes());
        self.file.write_all(&self.index)?;
        self.file.sync_all()
    }
}
