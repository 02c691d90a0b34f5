//! The base file: an immutable, sorted and compressed copy of the database as of its last compaction.
//!
//! ```text
//!   file     blocks, index, offset of the index (8), checksum of the offset (8), checksum of the index (8)
//!   block    a zstd frame of: key length (4), key, value length (4), value, ...
//!   index    for each block: key length (4), first key, stored length (4), original length (4), checksum (8)
//! ```
//!
//! Sizes are in bytes, and all numbers are big-endian. Only a few blocks and the index are kept in memory.
//! The index takes about 0.3% of the size of the uncompressed rows.

use std::fs::{self, File};
use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use sled::IVec;
use xxhash_rust::xxh3::xxh3_64;
use zstd::bulk::Compressor;

use super::super::durable_file::{self, forget_cached};
use super::super::rows_codec::damaged;
use crate::limits;

/// The size at which a block is complete, before compression.
const BLOCK_BYTES: usize = 32 << 10;
const CACHED_BLOCKS: usize = 64;
const ZSTD_LEVEL: i32 = 3;
const TRAILER_BYTES: u64 = 24;
/// The extension of a marker file that makes the next opening verify every block.
const SUSPECT_EXTENSION: &str = "suspect";

/// A key and its value.
pub(super) type Pair = (IVec, IVec);
/// A cached block and its number.
type CacheSlot = Mutex<Option<(usize, Arc<Block>)>>;

/// An open base file.
pub(super) struct Base {
    path: PathBuf,
    file: File,
    bytes: u64,
    index: Vec<BlockLocation>,
    cache: Vec<CacheSlot>,
}

struct BlockLocation {
    first_key: Box<[u8]>,
    offset: u64,
    stored_len: u32,
    original_len: u32,
    checksum: u64,
}

struct Block {
    bytes: Vec<u8>,
    /// The positions of each key and its value in `bytes`.
    pairs: Vec<(Range<usize>, Range<usize>)>,
}

impl Block {
    fn parse(bytes: Vec<u8>) -> Option<Self> {
        let (mut pairs, mut at) = (Vec::new(), 0);
        while at < bytes.len() {
            let key = part_at(&bytes, at)?;
            let value = part_at(&bytes, key.end)?;
            at = value.end;
            pairs.push((key, value));
        }
        Some(Self { bytes, pairs })
    }

    /// Returns the number of keys that sort before `key`.
    fn rank(&self, key: &[u8]) -> usize {
        self.pairs.partition_point(|(at, _)| self.bytes[at.clone()] < *key)
    }

    fn pair(&self, position: usize) -> Option<Pair> {
        let (key, value) = self.pairs.get(position)?.clone();
        Some((IVec::from(&self.bytes[key]), IVec::from(&self.bytes[value])))
    }
}

/// Returns the position of the bytes whose length is stored at `at`.
fn part_at(bytes: &[u8], at: usize) -> Option<Range<usize>> {
    let (length, rest) = bytes.get(at..)?.split_first_chunk::<4>()?;
    let length = u32::from_be_bytes(*length) as usize;
    (length <= rest.len()).then_some(at + 4..at + 4 + length)
}

fn put_part(bytes: &mut Vec<u8>, part: &[u8]) {
    // Keys and values are far below 4 GiB.
    bytes.extend_from_slice(&(part.len() as u32).to_be_bytes());
    bytes.extend_from_slice(part);
}

fn parse_index(mut bytes: &[u8]) -> Option<Vec<BlockLocation>> {
    let (mut index, mut offset) = (Vec::new(), 0);
    while !bytes.is_empty() {
        let key = part_at(bytes, 0)?;
        let (stored_len, rest) = bytes[key.end..].split_first_chunk::<4>()?;
        let (original_len, rest) = rest.split_first_chunk::<4>()?;
        let (checksum, rest) = rest.split_first_chunk::<8>()?;
        let stored_len = u32::from_be_bytes(*stored_len);
        index.push(BlockLocation {
            first_key: Box::from(&bytes[key]),
            offset,
            stored_len,
            original_len: u32::from_be_bytes(*original_len),
            checksum: u64::from_be_bytes(*checksum),
        });
        offset += u64::from(stored_len);
        bytes = rest;
    }
    Some(index)
}

fn damage_in(path: &Path, what: &str) -> io::Error {
    damaged(&format!("the row store's base file {} {what}", path.display()))
}

impl Base {
    /// Opens a base file. Returns an `InvalidData` error if it is missing or damaged.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let file = match durable_file::open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(damage_in(path, "is missing"));
            }
            opened => opened?,
        };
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
        let base = Self {
            path: path.to_owned(),
            file,
            bytes,
            index: parse_index(&index).ok_or_else(invalid)?,
            cache: (0..CACHED_BLOCKS).map(|_| Mutex::new(None)).collect(),
        };
        let marker = path.with_extension(SUSPECT_EXTENSION);
        if marker.exists() {
            forget_cached(path)?;
            (0..base.index.len()).try_for_each(|number| base.read_block(number).map(drop))?;
            fs::remove_file(marker)?;
        }
        Ok(base)
    }

    /// Returns the size of the file.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    fn read_block(&self, number: usize) -> io::Result<Block> {
        let location = &self.index[number];
        let mut stored = vec![0; location.stored_len as usize];
        self.file.read_exact_at(&mut stored, location.offset)?;
        if xxh3_64(&stored) != location.checksum {
            // Without the marker, the node would start again and stop at the same block.
            let _ = fs::write(self.path.with_extension(SUSPECT_EXTENSION), b"");
            let what = format!("has an invalid checksum in the block at byte {}", location.offset);
            return Err(damage_in(&self.path, &what));
        }
        let bytes = zstd::bulk::decompress(&stored, location.original_len as usize)?;
        Block::parse(bytes).ok_or_else(|| damage_in(&self.path, "has a truncated block"))
    }

    fn block(&self, number: usize) -> io::Result<Arc<Block>> {
        let slot = &self.cache[number % CACHED_BLOCKS];
        let cached = slot.lock().clone().filter(|(cached, _)| *cached == number);
        if let Some((_, block)) = cached {
            return Ok(block);
        }
        let block = Arc::new(self.read_block(number)?);
        *slot.lock() = Some((number, block.clone()));
        Ok(block)
    }

    pub(super) fn get(&self, key: &[u8]) -> io::Result<Option<IVec>> {
        let found = self.before(&[key, &[0]].concat())?;
        Ok(found.filter(|(found, _)| found[..] == *key).map(|(_, value)| value))
    }

    /// Returns the last pair whose key sorts before `until`.
    pub(super) fn before(&self, until: &[u8]) -> io::Result<Option<Pair>> {
        let earlier = self.index.partition_point(|block| *block.first_key < *until);
        let Some(number) = earlier.checked_sub(1) else {
            return Ok(None);
        };
        let block = self.block(number)?;
        Ok(block.rank(until).checked_sub(1).and_then(|last| block.pair(last)))
    }

    /// Returns a cursor at the first key that does not sort before `from`.
    pub(super) fn cursor(&self, from: &[u8]) -> Cursor<'_> {
        let earlier = self.index.partition_point(|block| *block.first_key <= *from);
        Cursor {
            base: self,
            from: from.to_vec(),
            next_block: earlier.saturating_sub(1),
            current: None,
        }
    }
}

/// Reads the pairs of a base file in order.
pub(super) struct Cursor<'a> {
    base: &'a Base,
    from: Vec<u8>,
    next_block: usize,
    /// The current block and the position of its next pair.
    current: Option<(Arc<Block>, usize)>,
}

impl Cursor<'_> {
    /// Returns the next pair, or `None` at the end of the file.
    pub(super) fn advance(&mut self) -> io::Result<Option<Pair>> {
        loop {
            if let Some((block, position)) = &mut self.current
                && let Some(pair) = block.pair(*position)
            {
                *position += 1;
                return Ok(Some(pair));
            }
            if self.next_block >= self.base.index.len() {
                return Ok(None);
            }
            let block = self.base.block(self.next_block)?;
            let position = block.rank(&self.from);
            self.current = Some((block, position));
            self.next_block += 1;
        }
    }
}

/// Writes a base file.
pub(super) struct BaseWriter {
    file: File,
    compressor: Compressor<'static>,
    block: Vec<u8>,
    last_key: Vec<u8>,
    index: Vec<u8>,
    written: u64,
    unsynced: usize,
}

impl BaseWriter {
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        Ok(Self {
            file: File::create(path)?,
            compressor: Compressor::new(ZSTD_LEVEL)?,
            block: Vec::new(),
            last_key: Vec::new(),
            index: Vec::new(),
            written: 0,
            unsynced: 0,
        })
    }

    /// Appends a pair. Keys must be in ascending order and not empty.
    pub(super) fn push(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        // Lookups would silently miss rows in an unsorted file, and the original is about to be deleted.
        if key <= self.last_key.as_slice() {
            return Err(io::Error::other("the row store returned its keys out of order"));
        }
        self.last_key.clear();
        self.last_key.extend_from_slice(key);
        if self.block.len() >= BLOCK_BYTES {
            self.write_block()?;
        }
        if self.block.is_empty() {
            put_part(&mut self.index, key);
        }
        put_part(&mut self.block, key);
        put_part(&mut self.block, value);
        Ok(())
    }

    fn write_block(&mut self) -> io::Result<()> {
        let stored = self.compressor.compress(&self.block)?;
        self.file.write_all(&stored)?;
        self.index.extend_from_slice(&(stored.len() as u32).to_be_bytes());
        self.index.extend_from_slice(&(self.block.len() as u32).to_be_bytes());
        self.index.extend_from_slice(&xxh3_64(&stored).to_be_bytes());
        self.block.clear();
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
        if !self.block.is_empty() {
            self.write_block()?;
        }
        let checksum = xxh3_64(&self.index);
        let offset = self.written.to_be_bytes();
        self.index.extend_from_slice(&offset);
        self.index.extend_from_slice(&xxh3_64(&offset).to_be_bytes());
        self.index.extend_from_slice(&checksum.to_be_bytes());
        self.file.write_all(&self.index)?;
        self.file.sync_all()
    }
}
