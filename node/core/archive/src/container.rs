//! The file format of every archive object: blocks in key order, followed by a footer that indexes them.
//!
//! ```text
//! block*    data, then the CRC-32 of the key and the data (u32)
//! entry*    key (u128), length of the data (u32)
//! metadata
//! trailer   number of blocks (u32), length of the metadata (u32), CRC-32 of the footer up to here (u32), "KWA1"
//! ```
//!
//! Integers are little-endian. The entries, the metadata and the trailer form the footer.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::{Buf, BufMut, Bytes};
use routing::platform::archive::ObjectId;

use crate::error::ArchiveError;

/// Ends every container. The digit is the version of the format.
const MAGIC: [u8; 4] = *b"KWA1";
const CHECKSUM_BYTES: usize = 4;
pub(crate) const ENTRY_BYTES: usize = 20;
const TRAILER_BYTES: usize = 16;

/// The checksum covers the key, so that a block that is read from the wrong offset or object fails the check.
fn block_checksum(key: u128, data: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&key.to_le_bytes());
    hasher.update(data);
    hasher.finalize()
}

/// Verifies the stored form of a block, and returns its data.
pub(crate) fn verify_block(id: ObjectId, key: u128, stored: &[u8]) -> Result<&[u8], ArchiveError> {
    match stored.split_last_chunk::<CHECKSUM_BYTES>() {
        Some((data, checksum)) if u32::from_le_bytes(*checksum) == block_checksum(key, data) => Ok(data),
        _ => Err(ArchiveError::corrupt(
            id,
            format!("block {key:032x} fails its checksum"),
        )),
    }
}

fn length(length: usize) -> u32 {
    u32::try_from(length).expect("blocks and metadata are smaller than 4 GiB")
}

/// Builds a container in memory. The result depends only on the blocks, not on the order in which they were added.
#[derive(Default)]
pub struct ContainerWriter {
    blocks: BTreeMap<u128, Box<[u8]>>,
    data_bytes: usize,
}

impl ContainerWriter {
    /// Creates an empty writer.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a block, replacing any block with the same key.
    pub fn push(&mut self, key: u128, block: &[u8]) {
        let replaced = self.blocks.insert(key, block.into());
        self.data_bytes += block.len();
        self.data_bytes -= replaced.map_or(0, |block| block.len());
    }

    /// Returns the number of blocks. [`Self::bytes`] returns their size.
    pub fn len(&self) -> usize {
        self.blocks.len()
    }

    /// Returns whether the writer has no blocks.
    pub fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    /// Returns the size that the container would have without metadata, in bytes.
    pub fn bytes(&self) -> usize {
        self.data_bytes + self.len() * (CHECKSUM_BYTES + ENTRY_BYTES) + TRAILER_BYTES
    }

    /// Returns the container. `metadata` is stored unencrypted in the footer.
    ///
    /// # Panics
    /// Panics if a block or the metadata has 4 GiB or more.
    pub fn finish(self, metadata: &[u8]) -> Bytes {
        let count = self.len();
        let mut container = Vec::with_capacity(self.bytes() + metadata.len());
        let mut footer = Vec::with_capacity(count * ENTRY_BYTES + metadata.len() + TRAILER_BYTES);
        for (key, block) in self.blocks {
            container.put_slice(&block);
            container.put_u32_le(block_checksum(key, &block));
            footer.put_u128_le(key);
            footer.put_u32_le(length(block.len()));
        }
        footer.put_slice(metadata);
        footer.put_u32_le(length(count));
        footer.put_u32_le(length(metadata.len()));
        let checksum = crc32fast::hash(&footer);
        footer.put_u32_le(checksum);
        footer.put_slice(&MAGIC);
        container.put_slice(&footer);
        container.into()
    }
}

/// The last bytes of a container, which locate the rest of the footer.
pub(crate) struct Trailer {
    blocks: u32,
    metadata_bytes: u32,
    checksum: u32,
}

impl Trailer {
    /// Reads the trailer from `tail`, which holds the last bytes of a container of `size` bytes.
    pub(crate) fn parse(id: ObjectId, tail: &[u8], size: u64) -> Result<Self, ArchiveError> {
        let bytes = tail
            .last_chunk::<TRAILER_BYTES>()
            .filter(|bytes| bytes.ends_with(&MAGIC));
        let mut bytes = &bytes.ok_or_else(|| ArchiveError::corrupt(id, "the trailer is missing"))?[..];
        let trailer = Self {
            blocks: bytes.get_u32_le(),
            metadata_bytes: bytes.get_u32_le(),
            checksum: bytes.get_u32_le(),
        };
        if trailer.footer_bytes() > size {
            return Err(ArchiveError::corrupt(id, "the footer is larger than the object"));
        }
        Ok(trailer)
    }

    pub(crate) fn footer_bytes(&self) -> u64 {
        u64::from(self.blocks) * ENTRY_BYTES as u64 + u64::from(self.metadata_bytes) + TRAILER_BYTES as u64
    }
}

/// The index of a container. It takes 24 bytes of memory per block, and a lookup is a binary search.
#[derive(Debug, PartialEq, Eq)]
pub struct Footer {
    keys: Box<[u128]>,
    /// The offset of each block, followed by that of the footer.
    offsets: Box<[u64]>,
    metadata: Box<[u8]>,
}

impl Footer {
    /// Reads the footer from `tail`, which holds the last bytes of a container of `size` bytes.
    pub(crate) fn parse(id: ObjectId, tail: &[u8], size: u64) -> Result<Self, ArchiveError> {
        let corrupt = |reason: &str| ArchiveError::corrupt(id, reason);
        let trailer = Trailer::parse(id, tail, size)?;
        let start = (tail.len() as u64).checked_sub(trailer.footer_bytes());
        let start = start.ok_or_else(|| corrupt("the footer is incomplete"))? as usize;
        let checked = &tail[start..tail.len() - CHECKSUM_BYTES - MAGIC.len()];
        if crc32fast::hash(checked) != trailer.checksum {
            return Err(corrupt("the footer fails its checksum"));
        }
        let count = trailer.blocks as usize;
        let (mut entries, rest) = checked.split_at(count * ENTRY_BYTES);
        let (mut keys, mut offsets) = (Vec::with_capacity(count), Vec::with_capacity(count + 1));
        let mut offset = 0_u64;
        while entries.has_remaining() {
            keys.push(entries.get_u128_le());
            offsets.push(offset);
            offset = offset.saturating_add(u64::from(entries.get_u32_le()) + CHECKSUM_BYTES as u64);
        }
        offsets.push(offset);
        if offset != size - trailer.footer_bytes() || !keys.is_sorted_by(|a, b| a < b) {
            return Err(corrupt("the footer does not match the blocks"));
        }
        Ok(Self {
            keys: keys.into(),
            offsets: offsets.into(),
            metadata: rest[..trailer.metadata_bytes as usize].into(),
        })
    }

    /// Returns the keys of all blocks in ascending order.
    pub fn keys(&self) -> &[u128] {
        &self.keys
    }

    /// Returns whether the container has a block with this key.
    pub fn contains(&self, key: u128) -> bool {
        self.keys.binary_search(&key).is_ok()
    }

    /// Returns the bytes that were given to [`ContainerWriter::finish`].
    pub fn metadata(&self) -> &[u8] {
        &self.metadata
    }

    /// Returns where a block and its checksum are in the container.
    fn range(&self, key: u128) -> Option<Range<u64>> {
        self.keys.binary_search(&key).ok().map(|index| self.range_at(index))
    }

    pub(crate) fn range_at(&self, index: usize) -> Range<u64> {
        self.offsets[index]..self.offsets[index + 1]
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        size_of_val(&*self.keys) + size_of_val(&*self.offsets) + self.metadata.len()
    }
}

/// A whole container in memory, for work that reads most of its blocks, such as a rewrite.
#[derive(Debug)]
pub struct Container {
    id: ObjectId,
    bytes: Bytes,
    footer: Footer,
}

impl Container {
    /// Reads the footer of `bytes`. `id` names the object in errors.
    ///
    /// # Errors
    /// Returns [`ArchiveError::Corrupt`] if the footer is damaged.
    pub fn parse(id: ObjectId, bytes: Bytes) -> Result<Self, ArchiveError> {
        let footer = Footer::parse(id, &bytes, bytes.len() as u64)?;
        Ok(Self { id, bytes, footer })
    }

    /// Returns the container's index.
    pub fn footer(&self) -> &Footer {
        &self.footer
    }

    /// Returns the block with this key, if there is one.
    ///
    /// # Errors
    /// Returns [`ArchiveError::Corrupt`] if the block is damaged.
    pub fn block(&self, key: u128) -> Result<Option<Bytes>, ArchiveError> {
        self.footer.range(key).map(|range| self.read(key, range)).transpose()
    }

    /// Returns all keys and blocks in key order. A damaged block yields an error and does not end the iteration.
    pub fn blocks(&self) -> impl Iterator<Item = Result<(u128, Bytes), ArchiveError>> + '_ {
        let keys = self.footer.keys.iter().copied().enumerate();
        keys.map(|(index, key)| self.read(key, self.footer.range_at(index)).map(|block| (key, block)))
    }

    fn read(&self, key: u128, range: Range<u64>) -> Result<Bytes, ArchiveError> {
        let stored = &self.bytes[range.start as usize..range.end as usize];
        verify_block(self.id, key, stored).map(|data| self.bytes.slice_ref(data))
    }
}
