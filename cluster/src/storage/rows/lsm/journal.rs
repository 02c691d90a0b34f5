//! An append-only file of checksummed records.
//!
//! ```text
//!   record   length of the pairs (8), checksum (8), pairs
//!   pair     key length (4), key, value length (4), value
//! ```
//!
//! Sizes are in bytes, and all numbers are big-endian. The checksum is seeded with the record's offset. With a storage key,
//! each stored pair has an empty key, and its value is an encrypted sequence of pairs.
//!
//! The owner stores how much of the file is *committed*. That part was synced first, so any fault in it is damage, and
//! whatever follows it is an interrupted write.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Instant;

use sled::IVec;
use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed};

use super::super::super::durable_file::{forget_cached, retry_on_fd_exhaustion};
use super::super::super::encryption::StorageKey;
use super::super::super::instruments;
use super::super::base::{damage_in, decrypt, encrypt, existing};
use super::super::block::{part_at, put_part};
use super::super::pairs::Pair;

const HEADER_BYTES: usize = 16;
/// How much of a record is written at a time. A buffer of this size stays in the processor's cache.
const WRITE_STEP_BYTES: usize = 128 << 10;

pub(super) struct Journal {
    file: File,
    bytes: u64,
    storage_key: Option<StorageKey>,
}

impl Journal {
    /// Creates an empty journal. The caller syncs the directory.
    pub(super) fn create(path: &Path, storage_key: Option<&StorageKey>) -> io::Result<Self> {
        let file = retry_on_fd_exhaustion(|| File::create(path))?;
        file.sync_all()?;
        Ok(Self {
            file,
            bytes: 0,
            storage_key: storage_key.cloned(),
        })
    }

    /// Opens a journal, calls `replay` with each record in its first `committed` bytes, and removes the rest. Returns
    /// an `InvalidData` error if the file is missing or those records are damaged.
    pub(super) fn open(
        path: &Path,
        committed: u64,
        storage_key: Option<&StorageKey>,
        replay: impl FnMut(Vec<Pair>),
    ) -> io::Result<Self> {
        let file = read(path, committed, storage_key, replay)?;
        if file.metadata()?.len() > committed {
            file.set_len(committed)?;
        }
        Ok(Self {
            file,
            bytes: committed,
            storage_key: storage_key.cloned(),
        })
    }

    /// Returns the size of the records.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Appends one record durably. The journal must not be used after an error.
    pub(super) fn append<'a>(&mut self, pairs: impl Iterator<Item = &'a Pair>) -> io::Result<()> {
        let start = self.bytes + HEADER_BYTES as u64;
        let (mut end, mut checksum) = (start, Xxh3::with_seed(self.bytes));
        let (mut pairs, mut step) = (pairs.peekable(), Vec::new());
        while let Some((key, value)) = pairs.next() {
            put_part(&mut step, key);
            put_part(&mut step, value);
            if step.len() >= WRITE_STEP_BYTES || pairs.peek().is_none() {
                if self.storage_key.is_some() {
                    let encrypted = encrypt(self.storage_key.as_ref(), std::mem::take(&mut step));
                    put_part(&mut step, &[]);
                    put_part(&mut step, &encrypted);
                }
                checksum.update(&step);
                self.file.write_all_at(&step, end)?;
                end += step.len() as u64;
                step.clear();
            }
        }
        let header = [end - start, checksum.digest()].map(u64::to_be_bytes);
        self.file.write_all_at(header.as_flattened(), self.bytes)?;
        let started = Instant::now();
        self.file.sync_data()?;
        instruments::record_fsync("kv", started.elapsed());
        self.bytes = end;
        Ok(())
    }
}

/// Works like [`Journal::open`], but changes nothing and returns the file.
pub(super) fn read(
    path: &Path,
    committed: u64,
    storage_key: Option<&StorageKey>,
    mut replay: impl FnMut(Vec<Pair>),
) -> io::Result<File> {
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
        let (mut pairs, end) = read_record(&content, offset).ok_or_else(invalid)?;
        if storage_key.is_some() {
            for (_, encrypted) in std::mem::take(&mut pairs) {
                pairs.extend(read_pairs(&decrypt(storage_key, encrypted.to_vec())?).ok_or_else(invalid)?);
            }
        }
        replay(pairs);
        offset = end;
    }
    Ok(file)
}

/// Returns the pairs of the record at `offset` and the offset at which it ends, or `None` if it is damaged.
fn read_record(content: &[u8], offset: usize) -> Option<(Vec<Pair>, usize)> {
    let (length, rest) = content[offset..].split_first_chunk::<8>()?;
    let (checksum, rest) = rest.split_first_chunk::<8>()?;
    let body = rest.get(..usize::try_from(u64::from_be_bytes(*length)).ok()?)?;
    if xxh3_64_with_seed(body, offset as u64) != u64::from_be_bytes(*checksum) {
        return None;
    }
    Some((read_pairs(body)?, offset + HEADER_BYTES + body.len()))
}

fn read_pairs(body: &[u8]) -> Option<Vec<Pair>> {
    let (mut pairs, mut at) = (Vec::new(), 0);
    while at < body.len() {
        let key = part_at(body, at)?;
        let value = part_at(body, key.end)?;
        at = value.end;
        pairs.push((IVec::from(&body[key]), IVec::from(&body[value])));
    }
    Some(pairs)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The checksum is written in steps and verified at once, and XXH3 treats several ranges of lengths differently.
    #[test]
    fn records_of_any_length_are_replayed() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("journal");
        let pair = |length: usize| (IVec::from("key"), IVec::from(vec![length as u8; length]));
        let mut records = vec![vec![pair(WRITE_STEP_BYTES / 3); 7], Vec::new()];
        records.extend([0, 100, 229, 230, 245, 1_013, 2_037, WRITE_STEP_BYTES].map(|length| vec![pair(length)]));
        for key in [None, Some(StorageKey::new(&[1; 32]))] {
            let mut journal = Journal::create(&path, key.as_ref()).unwrap();
            for record in &records {
                journal.append(record.iter()).unwrap();
            }
            let mut replayed = Vec::new();
            Journal::open(&path, journal.bytes(), key.as_ref(), |pairs| replayed.push(pairs)).unwrap();
            assert!(replayed == records);
        }
    }
}
