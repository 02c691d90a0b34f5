//! The record of which rows a replica has imported, which lets a later transfer skip them.
//!
//! It describes keys and log indexes rather than a sender's files, so any leader can continue from it, with any snapshot.

use std::io;

use serde::{Deserialize, Serialize};

use crate::codec;
use crate::limits::ROW_VALUE_MAX_BYTES;
use crate::raft::missing_rows::RowGap;
use crate::state_machine::{RESERVED_TABLE, Row, ShardId};
use crate::storage::RowStore;

const KEY: &[u8] = b"transfer";
/// The maximum number of ranges in a record. Forgetting a range only causes its rows to be sent again.
const RANGES_MAX: usize = 16;

/// The rows that a replica does not need from a sender.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Coverage {
    /// The row store's durable index when the imports began.
    pub(super) base: u64,
    ranges: Vec<Imported>,
}

/// States that the rows with keys before `until` have been imported up to log index `index`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Imported {
    /// An export cursor, or `None` for all keys.
    until: Option<Vec<u8>>,
    index: u64,
}

impl Imported {
    fn includes(&self, other: &Self) -> bool {
        let is_as_wide = match (&self.until, &other.until) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(own), Some(other)) => own >= other,
        };
        is_as_wide && self.index >= other.index
    }
}

/// Returns the highest log index of which a replica may have rows, including those of an interrupted transfer.
/// Fails if it lacks older rows.
pub(crate) fn highest_row_index(rows: &dyn RowStore, shard: ShardId) -> io::Result<u64> {
    if RowGap::saved(rows, shard)?.is_some() {
        return Err(io::Error::other("the replica has not copied all rows yet"));
    }
    let applied = Coverage::current(rows, shard)?.base;
    Ok(applied.max(highest_imported_index(rows, shard)?))
}

/// Returns the highest log index up to which the latest transfers have imported rows, or 0 if they have imported none.
pub(crate) fn highest_imported_index(rows: &dyn RowStore, shard: ShardId) -> io::Result<u64> {
    let imported = Coverage::saved(rows, shard)?.into_iter().flat_map(|saved| saved.ranges);
    Ok(imported.map(|range| range.index).fold(0, u64::max))
}

impl Coverage {
    /// Returns what the row store has now, including the imports of interrupted transfers.
    pub(super) fn current(rows: &dyn RowStore, shard: ShardId) -> io::Result<Self> {
        rows.barrier(shard, 0)?;
        let base = rows.durable_index(shard)?;
        // Log entries that were applied since the imports may have overwritten imported rows with older values.
        let saved = Self::saved(rows, shard)?.filter(|saved| saved.base == base);
        Ok(saved.unwrap_or(Self {
            base,
            ranges: Vec::new(),
        }))
    }

    pub(super) fn saved(rows: &dyn RowStore, shard: ShardId) -> io::Result<Option<Self>> {
        let saved = rows.get(shard, RESERVED_TABLE, KEY)?;
        Ok(saved.and_then(|bytes| codec::decode(&bytes, ROW_VALUE_MAX_BYTES).ok()))
    }

    /// Queues the record behind the rows that it describes, so that it never survives a crash without them.
    pub(super) fn save(&self, rows: &dyn RowStore, shard: ShardId) -> io::Result<()> {
        let row = Row {
            table: RESERVED_TABLE,
            key: KEY.to_vec(),
            value: Some(codec::encode(self)),
        };
        rows.write_local(shard, row)
    }

    /// Records that the rows before the export cursor `until` have been imported up to log index `index`.
    pub(super) fn extend(&mut self, until: Option<Vec<u8>>, index: u64) {
        let new = Imported { until, index };
        if self.ranges.iter().any(|range| range.includes(&new)) {
            return;
        }
        self.ranges.retain(|range| !new.includes(range));
        self.ranges.truncate(RANGES_MAX - 1);
        self.ranges.push(new);
    }

    /// Returns whether an earlier transfer left imported rows.
    pub(super) fn has_imports(&self) -> bool {
        !self.ranges.is_empty()
    }

    /// Returns the log index up to which the replica has all rows.
    pub(super) fn index(&self) -> u64 {
        let complete = self.ranges.iter().filter(|range| range.until.is_none());
        complete.map(|range| range.index).fold(self.base, u64::max)
    }

    /// Returns the log index up to which the replica has the row with the given full key.
    pub(super) fn index_of(&self, key: &[u8]) -> u64 {
        let has_key = |range: &&Imported| range.until.as_deref().is_none_or(|until| key < until);
        let ranges = self.ranges.iter().filter(has_key);
        ranges.map(|range| range.index).fold(self.base, u64::max)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::storage::rows_newer_than;
    use crate::storage::simulated::{DiskBehavior, SimulatedDisk};

    const SHARD: ShardId = ShardId(1);

    fn store() -> impl RowStore {
        SimulatedDisk::new(0, DiskBehavior::default()).open_rows()
    }

    fn write(rows: &dyn RowStore, index: u64, key: u8, value: Option<&'static str>) {
        let row = Row {
            table: 0,
            key: vec![key],
            value: value.map(Bytes::from),
        };
        rows.write(SHARD, index, vec![row]).unwrap();
        rows.barrier(SHARD, index).unwrap();
    }

    /// Transfers at most `pages` pages of one row each, and returns the number of rows that were not skipped.
    fn transfer(from: &dyn RowStore, to: &dyn RowStore, up_to: u64, pages: usize) -> usize {
        let known = Coverage::current(to, SHARD).unwrap();
        let (mut coverage, mut cursor, mut sent) = (known.clone(), None, 0);
        for _ in 0..pages {
            let (page, next) = from.export(SHARD, known.index().max(1), up_to, cursor, 3).unwrap();
            let empty = rows_newer_than(SHARD, &page, |_| u64::MAX).unwrap();
            let page = rows_newer_than(SHARD, &page, |key| known.index_of(key)).unwrap();
            sent += usize::from(page != empty);
            to.import(SHARD, &page).unwrap();
            coverage.extend(next.clone(), up_to);
            coverage.save(to, SHARD).unwrap();
            cursor = next;
            if cursor.is_none() {
                break;
            }
        }
        sent
    }

    fn all(rows: &dyn RowStore) -> Vec<(Vec<u8>, Bytes)> {
        rows.scan(SHARD, 0, &[], &[u8::MAX], usize::MAX).unwrap()
    }

    #[test]
    fn resumed_transfer_sends_only_missing_and_changed_rows() {
        let (leader, replica) = (store(), store());
        (0..10).for_each(|key| write(&leader, 2 + u64::from(key), key, Some("old")));
        assert_eq!(transfer(&leader, &replica, 11, 6), 6);
        write(&leader, 12, 1, Some("new"));
        write(&leader, 13, 2, None);
        assert_eq!(transfer(&leader, &replica, 13, 2), 1);
        assert_eq!(transfer(&leader, &replica, 13, usize::MAX), 1 + 4);
        assert_eq!(all(&replica), all(&leader));
        assert_eq!(Coverage::current(&replica, SHARD).unwrap().index(), 13);
    }

    #[test]
    fn applying_the_log_invalidates_earlier_imports() {
        let (leader, replica) = (store(), store());
        write(&leader, 2, 0, Some("old"));
        write(&leader, 3, 0, Some("new"));
        transfer(&leader, &replica, 3, usize::MAX);
        write(&replica, 2, 0, Some("old"));
        assert_eq!(transfer(&leader, &replica, 3, usize::MAX), 1);
        assert_eq!(all(&replica), all(&leader));
    }
}
