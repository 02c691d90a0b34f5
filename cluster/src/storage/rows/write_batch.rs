//! A batch of rows that are waiting to be written, already in sled's storage layout. Consecutive rows that are stored
//! as one value are appended to that value in place, so each row is copied only once.

use std::collections::BTreeMap;
use std::ops::Bound;

use foldhash::HashMap;

use super::super::rows_codec;
use crate::limits;
use crate::state_machine::ShardId;

/// The approximate memory overhead per key, in bytes.
const ROW_OVERHEAD_BYTES: usize = 128;

/// Rows that are written to sled atomically, together with each shard's applied log index.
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
    /// Maps each sled key to its index in `values`.
    places: BTreeMap<Vec<u8>, usize>,
    values: Vec<Value>,
    /// For each key prefix, the index in `values` of its newest run (consecutive rows stored as one value).
    runs: HashMap<Vec<u8>, usize>,
}

struct Value {
    kept: Vec<u8>,
    /// The sequence number of the last row, if this value packs several consecutive rows.
    last: u64,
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
        self.bytes += rows_codec::IN_RUN_HEAD_BYTES + stored[0].len() + stored[1].len();
        match rows_codec::is_in_run(key).then(|| rows_codec::split_run_key(key)) {
            Some(Ok((shared, number))) => self.put_in_run(key, (shared, number), stored),
            // Keys were validated when the rows were accepted.
            Some(Err(_)) => {}
            None => {
                let known = self.places.get(key).copied();
                let place = known.unwrap_or_else(|| self.begin(key, limits::ROWS_RUN_TYPICAL));
                self.values[place].kept = stored.concat();
            }
        }
    }

    /// Appends a row to the current run (consecutive rows stored as one value) for its key prefix. Starts a new run if
    /// the sequence numbers have a gap or the run is full.
    fn put_in_run(&mut self, key: &[u8], (shared, number): (&[u8], u64), stored: [&[u8]; 2]) {
        let highest = self.runs.get(shared).map(|&place| (place, &self.values[place]));
        let has_disk_space = |run: &Value| run.kept.len() + stored[1].len() <= limits::ROWS_RUN_MAX_BYTES;
        let place = match highest {
            Some((place, run)) if run.last.checked_add(1) == Some(number) && has_disk_space(run) => place,
            // An import and the local log may both supply the same row. Rows of runs are immutable, so skip duplicates.
            Some((_, run)) if number <= run.last => match self.before(key) {
                Some((first, run)) if first.starts_with(shared) && number <= run.last => return,
                _ => self.begin(key, 1),
            },
            _ => {
                let place = self.begin(key, 1);
                self.runs.insert(shared.to_vec(), place);
                place
            }
        };
        let run = &mut self.values[place];
        rows_codec::add_to_run(&mut run.kept, number, stored);
        run.last = number;
    }

    fn begin(&mut self, key: &[u8], weight: usize) -> usize {
        self.weight += weight;
        self.bytes += 2 * key.len() + ROW_OVERHEAD_BYTES;
        let (place, kept) = (self.values.len(), Vec::new());
        self.places.insert(key.to_vec(), place);
        self.values.push(Value { kept, last: 0 });
        place
    }

    /// Returns the last key and value at or before `key`.
    fn before(&self, key: &[u8]) -> Option<(&[u8], &Value)> {
        let mut up_to = self.places.range::<[u8], _>((Bound::Unbounded, Bound::Included(key)));
        up_to.next_back().map(|(key, &place)| (&key[..], &self.values[place]))
    }

    /// Returns the sled keys and values in order, starting with the one that may contain the row `key`.
    pub(super) fn reaching<'a>(&'a self, key: &'a [u8]) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        let run = rows_codec::is_in_run(key).then(|| self.before(key)).flatten();
        let first = run.map_or(key, |(first, _)| first);
        let rest = self.places.range::<[u8], _>((Bound::Included(first), Bound::Unbounded));
        rest.map(|(key, &place)| (&key[..], &self.values[place].kept[..]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state_machine::RUN_TABLES_FROM;

    #[test]
    fn runs_never_overlap_in_any_insertion_order() {
        let mut write_batch = WriteBatch::default();
        for number in [4u64, 5, 1, 5, 2, 4, 6, 9, 1, 10] {
            let key = rows_codec::row_key(ShardId(1), RUN_TABLES_FROM, &number.to_be_bytes());
            write_batch.put(&key, [&[], &[number as u8]]);
        }
        let rows_of = |(key, kept)| {
            let mut rows: Vec<u8> = Vec::new();
            let each = |_: &[u8], stored| {
                rows.extend(stored);
                Ok(true)
            };
            rows_codec::each_row(key, kept, each).unwrap();
            rows
        };
        let runs: Vec<_> = write_batch.reaching(&[]).map(rows_of).collect();
        assert_eq!(runs, [vec![1], vec![2], vec![4, 5, 6], vec![9, 10]]);
    }
}
