//! A batch of rows that are waiting to be written.
//!
//! The commit thread fills the batch, so adding a row does little. The row is appended to a buffer that all rows share,
//! and linked to the previous row of its run (consecutive rows stored as one value). The writer thread assembles the
//! runs.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::{io, iter};

use foldhash::HashMap;
use sled::IVec;
use smallvec::SmallVec;

use super::super::rows_codec;
use super::pairs::Pair;
use crate::limits;
use crate::state_machine::ShardId;

/// The approximate memory overhead per key, in bytes.
const ROW_OVERHEAD_BYTES: usize = 192;
/// The size of the buffers that hold the rows. It is several times that of the largest row, so little is left unused.
const CHUNK_BYTES: usize = 1 << 20;

/// A key or a key prefix. Most are stored inline, so that a lookup follows no pointers to compare them.
type Key = SmallVec<[u8; 64]>;

/// Rows that are written atomically, together with each shard's applied log index.
#[derive(Default)]
pub(super) struct WriteBatch {
    /// The sequence number of the batch's last write, or 0 if it is empty.
    pub(super) last_write: u64,
    pub(super) applied: BTreeMap<ShardId, u64>,
    /// The approximate memory use of the batch, in bytes.
    pub(super) bytes: usize,
    /// The cost of writing the batch, which is limited by [`limits::ROWS_BATCH_MAX`]. A run of consecutive rows counts
    /// as 1, and a standalone row as `ROWS_RUN_TYPICAL`.
    weight: usize,
    /// Maps the key of each standalone row and of each run's first row to that row in `arena`.
    places: BTreeMap<Key, RowId>,
    /// For each key prefix, the end of its run with the highest sequence numbers.
    tails: HashMap<Key, Tail>,
    arena: Arena,
}

/// The end of a run.
struct Tail {
    row: RowId,
    /// The sequence number of `row`.
    number: u64,
    /// The size of the run once it is assembled.
    bytes: usize,
}

/// The position of a row in [`Arena::rows`].
#[derive(Clone, Copy)]
struct RowId(u32);

/// The stored values of rows, in the order of their arrival.
#[derive(Default)]
struct Arena {
    /// No chunk grows beyond its first capacity, so no value is ever moved.
    chunks: Vec<Vec<u8>>,
    rows: Vec<Location>,
}

struct Location {
    chunk: u32,
    start: u32,
    end: u32,
    /// The next row of the same run.
    next: Option<RowId>,
}

impl Arena {
    /// Adds the concatenation of `head` and `value` as a row that ends a run.
    fn push(&mut self, [head, value]: [&[u8]; 2]) -> RowId {
        let length = head.len() + value.len();
        let spare = self.chunks.last().map(|chunk| chunk.capacity() - chunk.len());
        if spare.is_none_or(|spare| spare < length) {
            self.chunks.push(Vec::with_capacity(length.max(CHUNK_BYTES)));
        }
        let last = self.chunks.len() - 1;
        let chunk = &mut self.chunks[last];
        let start = chunk.len();
        chunk.extend_from_slice(head);
        chunk.extend_from_slice(value);
        // A batch is far below 4 GiB.
        let row = RowId(self.rows.len() as u32);
        self.rows.push(Location {
            chunk: last as u32,
            start: start as u32,
            end: chunk.len() as u32,
            next: None,
        });
        row
    }

    /// Adds a row to the run that ends with `previous`.
    fn push_after(&mut self, previous: RowId, stored: [&[u8]; 2]) -> RowId {
        let row = self.push(stored);
        self.rows[previous.0 as usize].next = Some(row);
        row
    }

    fn get(&self, row: RowId) -> &[u8] {
        let at = &self.rows[row.0 as usize];
        &self.chunks[at.chunk as usize][at.start as usize..at.end as usize]
    }

    /// Returns the sequence number and stored value of each row in the run that starts with `first` and `number`.
    fn run(&self, first: RowId, number: u64) -> impl Iterator<Item = (u64, &[u8])> {
        let rows = iter::successors(Some(first), move |row| self.rows[row.0 as usize].next);
        (number..=u64::MAX).zip(rows.map(move |row| self.get(row)))
    }
}

/// Returns the prefix and sequence number of a key, if it is in an append-only table and has them.
fn split_in_run(key: &[u8]) -> Option<(&[u8], u64)> {
    rows_codec::is_in_run(key).then(|| rows_codec::split_run_key(key).ok())?
}

impl WriteBatch {
    pub(super) fn is_empty(&self) -> bool {
        self.last_write == 0
    }

    /// Returns whether the next write should start a new batch.
    pub(super) fn is_full(&self) -> bool {
        self.weight >= limits::ROWS_BATCH_MAX || self.bytes >= limits::ROWS_BATCH_MAX_BYTES
    }

    /// Adds a row to the batch. `key` includes the shard and table, and the two slices of `stored` are concatenated to
    /// form the value.
    pub(super) fn put(&mut self, key: &[u8], stored: [&[u8]; 2]) {
        self.bytes += size_of::<Location>() + stored[0].len() + stored[1].len();
        match split_in_run(key) {
            Some(parts) => self.put_in_run(key, parts, stored),
            // Keys were validated when the rows were accepted.
            None if rows_codec::is_in_run(key) => {}
            None => _ = self.begin(key, stored, limits::ROWS_RUN_TYPICAL),
        }
    }

    /// Appends a row to the current run for its key prefix. Starts a new run if the sequence numbers have a gap or the
    /// run is full.
    fn put_in_run(&mut self, key: &[u8], (prefix, number): (&[u8], u64), stored: [&[u8]; 2]) {
        let bytes = rows_codec::IN_RUN_HEAD_BYTES + stored[0].len() + stored[1].len();
        let has_room = |tail: &Tail| tail.bytes + stored[1].len() <= limits::ROWS_RUN_MAX_BYTES;
        match self.tails.get_mut(prefix) {
            Some(tail) if tail.number.checked_add(1) == Some(number) && has_room(tail) => {
                tail.row = self.arena.push_after(tail.row, stored);
                tail.number = number;
                tail.bytes += bytes;
            }
            // An import and the local log may both supply the same row. Rows of runs are immutable, so skip duplicates.
            Some(tail) if number <= tail.number => self.begin_unless_present(key, stored),
            _ => {
                let row = self.begin(key, stored, 1);
                self.tails.insert(Key::from_slice(prefix), Tail { row, number, bytes });
            }
        }
    }

    fn begin_unless_present(&mut self, key: &[u8], stored: [&[u8]; 2]) {
        let mut is_present = false;
        // The callback does not fail.
        let _ = self.each_row(key, |found, _| {
            is_present = found == key;
            Ok(found < key)
        });
        if !is_present {
            self.begin(key, stored, 1);
        }
    }

    /// Adds a standalone row or the first row of a run, in place of any with the same key.
    fn begin(&mut self, key: &[u8], stored: [&[u8]; 2], weight: usize) -> RowId {
        let row = self.arena.push(stored);
        if self.places.insert(Key::from_slice(key), row).is_none() {
            self.weight += weight;
            self.bytes += 2 * key.len() + ROW_OVERHEAD_BYTES;
        }
        row
    }

    /// Returns the key of the run that may contain the row `key`.
    fn run_before(&self, key: &[u8]) -> Option<&[u8]> {
        let mut up_to = self.places.range::<[u8], _>((Bound::Unbounded, Bound::Included(key)));
        let first = up_to.next_back()?.0.as_slice();
        key.starts_with(split_in_run(first)?.0).then_some(first)
    }

    /// Calls `give` with the full key and stored value of each row in order, until it returns `false`. Starts at the
    /// key `from`, or at the start of the run that may contain it.
    pub(super) fn each_row(
        &self,
        from: &[u8],
        mut give: impl FnMut(&[u8], &[u8]) -> io::Result<bool>,
    ) -> io::Result<()> {
        let run = rows_codec::is_in_run(from).then(|| self.run_before(from)).flatten();
        let range = (Bound::Included(run.unwrap_or(from)), Bound::Unbounded);
        for (key, &first) in self.places.range::<[u8], _>(range) {
            let Some((prefix, number)) = split_in_run(key) else {
                if give(key.as_slice(), self.arena.get(first))? {
                    continue;
                }
                break;
            };
            let mut whole = Key::from_slice(key);
            for (number, stored) in self.arena.run(first, number) {
                whole[prefix.len()..].copy_from_slice(&number.to_be_bytes());
                if !give(whole.as_slice(), stored)? {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Returns the keys and values as the database stores them, in order.
    pub(super) fn pairs(&self) -> impl Iterator<Item = Pair> {
        let mut run = Vec::new();
        self.places.iter().map(move |(key, &first)| {
            let Some((_, number)) = split_in_run(key) else {
                return (IVec::from(key.as_slice()), IVec::from(self.arena.get(first)));
            };
            run.clear();
            for (number, stored) in self.arena.run(first, number) {
                rows_codec::add_to_run(&mut run, number, [&[], stored]);
            }
            (IVec::from(key.as_slice()), IVec::from(run.as_slice()))
        })
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::SmallRng;
    use rand::{Rng, SeedableRng};

    use super::*;
    use crate::state_machine::RUN_TABLES_FROM;

    fn rows_of((key, kept): Pair) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut rows = Vec::new();
        rows_codec::each_row(&key, &kept, |key, stored| {
            rows.push((key.to_vec(), stored.to_vec()));
            Ok(true)
        })
        .unwrap();
        rows
    }

    #[test]
    fn runs_never_overlap_in_any_insertion_order() {
        let mut write_batch = WriteBatch::default();
        for number in [4u64, 5, 1, 5, 2, 4, 6, 9, 1, 10] {
            let key = rows_codec::row_key(ShardId(1), RUN_TABLES_FROM, &number.to_be_bytes());
            write_batch.put(&key, [&[], &[number as u8]]);
        }
        let values = |pair: Pair| Vec::from_iter(rows_of(pair).into_iter().flat_map(|(_, stored)| stored));
        let runs: Vec<_> = write_batch.pairs().map(values).collect();
        assert_eq!(runs, [vec![1], vec![2], vec![4, 5, 6], vec![9, 10]]);
    }

    /// Covers several chunks, full runs, gaps, duplicates, replaced rows and keys that are not inline.
    #[test]
    fn a_batch_reads_and_writes_like_a_sorted_map() {
        let (mut random, mut write_batch) = (SmallRng::seed_from_u64(1), WriteBatch::default());
        let (mut model, mut last) = (BTreeMap::<Vec<u8>, Vec<u8>>::new(), [0_u64; 4]);
        for step in 0..2_000_u64 {
            let of = random.random_range(0..last.len());
            last[of] += 1;
            let number = match random.random_bool(0.97) {
                true => last[of],
                false => random.random_range(0..=last[of]),
            };
            let table = if of == 0 { 1 } else { RUN_TABLES_FROM };
            let key = [vec![of as u8; 30 * of], number.to_be_bytes().to_vec()].concat();
            let key = rows_codec::row_key(ShardId(1), table, &key);
            let (head, value) = (step.to_be_bytes(), vec![step as u8; random.random_range(0..2_000)]);
            write_batch.put(&key, [&head, &value]);
            if of == 0 || !model.contains_key(&key) {
                model.insert(key, [&head[..], &value[..]].concat());
            }
        }
        assert!(write_batch.arena.chunks.len() > 1);
        assert!(write_batch.pairs().flat_map(rows_of).eq(model.clone()));
        let largest = write_batch.pairs().map(|(_, kept)| kept.len()).max().unwrap();
        assert!(largest.abs_diff(limits::ROWS_RUN_MAX_BYTES) < 2_000, "{largest} bytes");
        for from in model.keys() {
            let mut found = Vec::new();
            let read = write_batch.each_row(from, |key, stored| {
                if key >= from.as_slice() {
                    found.push((key.to_vec(), stored.to_vec()));
                }
                Ok(found.len() < 3)
            });
            read.unwrap();
            let expected = model.range(from.clone()..).take(3);
            assert!(expected.map(|(key, stored)| (key.clone(), stored.clone())).eq(found));
        }
    }
}
