//! An append-only file of checksummed records.
//!
//! ```text
//!   record   length of the pairs (8), checksum (8), pairs
//!   pair     key length (4), key, value length (4), value
//! ```
//!
//! Sizes are in bytes, and all numbers are big-endian. The checksum is seeded with the record's offset.
//!
//! The owner stores how much of the file is *committed*. That part was synced first, so any fault in it is damage, and
//! whatever follows it is an interrupted write.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Instant;

use sled::IVec;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::super::super::durable_file::{forget_cached, retry_on_fd_exhaustion};
use super::super::super::instruments;
use super::super::base::{damage_in, existing};
use super::super::block::{part_at, put_part};
use super::super::pairs::Pair;

const HEADER_BYTES: usize = 16;

pub(super) struct Journal {
    file: File,
    bytes: u64,
}

impl Journal {
    /// Creates an empty journal. The caller syncs the directory.
    pub(super) fn create(path: &Path) -> io::Result<Self> {
        let file = retry_on_fd_exhaustion(|| File::create(path))?;
        file.sync_all()?;
        Ok(Self { file, bytes: 0 })
    }

    /// Opens a journal, calls `replay` with each record in its first `committed` bytes, and removes the rest. Returns
    /// an `InvalidData` error if the file is missing or those records are damaged.
    pub(super) fn open(path: &Path, committed: u64, mut replay: impl FnMut(Vec<Pair>)) -> io::Result<Self> {
        let opened = retry_on_fd_exhaustion(|| File::options().read(true).write(true).open(path));
        let file = existing(path, opened)?;
        forget_cached(path)?;
        let length = file.metadata()?.len();
        if length < committed {
            return Err(damage_in(path, &format!("has {length} of its {committed} bytes")));
        }
        let mut content = vec![0; committed as usize];
        file.read_exact_at(&mut content, 0)?;
        let mut offset = 0;
        while offset < content.len() {
            let invalid = || damage_in(path, &format!("has an invalid record at byte {offset}"));
            let (pairs, end) = read_record(&content, offset).ok_or_else(invalid)?;
            replay(pairs);
            offset = end;
        }
        if length > committed {
            file.set_len(committed)?;
        }
        Ok(Self { file, bytes: committed })
    }

    /// Returns the size of the records.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Appends one record durably. The journal must not be used after an error.
    pub(super) fn append<'a>(&mut self, pairs: impl Iterator<Item = &'a Pair> + Clone) -> io::Result<()> {
        let bytes: usize = pairs.clone().map(|(key, value)| 8 + key.len() + value.len()).sum();
        let mut record = Vec::with_capacity(HEADER_BYTES + bytes);
        record.resize(HEADER_BYTES, 0);
        for (key, value) in pairs {
            put_part(&mut record, key);
            put_part(&mut record, value);
        }
        let (header, body) = record.split_at_mut(HEADER_BYTES);
        header[..8].copy_from_slice(&(body.len() as u64).to_be_bytes());
        header[8..].copy_from_slice(&xxh3_64_with_seed(body, self.bytes).to_be_bytes());
        self.file.write_all_at(&record, self.bytes)?;
        let started = Instant::now();
        self.file.sync_data()?;
        instruments::record_fsync("kv", started.elapsed());
        self.bytes += record.len() as u64;
        Ok(())
    }
}

/// Returns the pairs of the record at `offset` and the offset at which it ends, or `None` if it is damaged.
fn read_record(content: &[u8], offset: usize) -> Option<(Vec<Pair>, usize)> {
    let (length, rest) = content[offset..].split_first_chunk::<8>()?;
    let (checksum, rest) = rest.split_first_chunk::<8>()?;
    let body = rest.get(..usize::try_from(u64::from_be_bytes(*length)).ok()?)?;
    if xxh3_64_with_seed(body, offset as u64) != u64::from_be_bytes(*checksum) {
        return None;
    }
    let (mut pairs, mut at) = (Vec::new(), 0);
    while at < body.len() {
        let key = part_at(body, at)?;
        let value = part_at(body, key.end)?;
        at = value.end;
        pairs.push((IVec::from(&body[key]), IVec::from(&body[value])));
    }
    Some((pairs, offset + HEADER_BYTES + body.len()))
}
