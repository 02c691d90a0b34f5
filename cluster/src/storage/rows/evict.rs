//! Removes rows that the application no longer needs on this replica.

use std::io;

use super::super::{Eviction, rows_codec};
use super::{Shared, writer};
use crate::limits;
use crate::state_machine::ShardId;

/// The number of sled keys and prefixes to visit before the writer thread gets another turn.
const STEP_KEYS: usize = limits::ROWS_BATCH_MAX / limits::ROWS_RUN_TYPICAL;

/// Implements [`RowStore::evict_all`](super::RowStore::evict_all).
pub(super) fn evict(shared: &Shared, shard: ShardId, evictions: &[Eviction]) -> io::Result<usize> {
    // Rows that are still queued would otherwise reach sled after the deletion.
    shared.wait_until_written()?;
    let (mut rest, mut resume_at, mut total) = (evictions, None::<Vec<u8>>, 0);
    while !rest.is_empty() {
        // Without the lock, the writer could replace a row between the check of its index and its deletion.
        let writing = shared.writing.lock();
        total += shared.with_sled("kv_erase", |db| {
            let (mut batch, mut removed, mut visited) = (sled::Batch::default(), 0, 0);
            'step: while let Some((eviction, later)) = rest.split_first() {
                let prefix = rows_codec::row_key(shard, eviction.table, &eviction.prefix);
                for row in db.range(resume_at.take().unwrap_or_else(|| prefix.clone())..) {
                    let (key, stored) = row?;
                    if !key.starts_with(&prefix) {
                        break;
                    }
                    if visited >= STEP_KEYS {
                        resume_at = Some(key.to_vec());
                        break 'step;
                    }
                    visited += 1;
                    let is_old = |_: &[u8], row: &[u8]| Ok(rows_codec::read_row(row)?.0 <= eviction.up_to_index);
                    if rows_codec::each_row(&key, &stored, is_old)? {
                        batch.remove(key);
                        removed += 1;
                    }
                }
                rest = later;
                visited += 1;
                if visited >= STEP_KEYS {
                    break;
                }
            }
            if removed > 0 {
                writer::apply(db, batch, removed)?;
            }
            Ok(removed)
        })?;
        parking_lot::MutexGuard::unlock_fair(writing);
    }
    Ok(total)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::super::{RowsOpened, SledRows};
    use super::*;
    use crate::state_machine::{RUN_TABLES_FROM, Row};
    use crate::storage::RowStore;

    const SHARD: ShardId = ShardId(1);

    fn open(dir: &tempfile::TempDir) -> SledRows {
        let RowsOpened::Ready(rows) = SledRows::open(dir.path()).unwrap() else {
            panic!("a new store should be intact");
        };
        rows
    }

    fn row(table: u8, prefix: u8, number: u64) -> Row {
        let key = [&[prefix][..], &number.to_be_bytes()].concat();
        let value = Some(Bytes::from_static(b"value"));
        Row { table, key, value }
    }

    fn indexes(rows: &SledRows, table: u8) -> Vec<u64> {
        let found = rows.versions(SHARD, table, &[], &[0xff], usize::MAX).unwrap();
        found.iter().map(|row| row.index).collect()
    }

    #[test]
    fn newer_rows_and_other_prefixes_remain() {
        let dir = tempfile::tempdir().unwrap();
        let rows = open(&dir);
        let many = (0..2 * STEP_KEYS as u64).map(|number| row(1, 1, number));
        rows.write(SHARD, 1, many.chain([row(1, 2, 0)]).collect()).unwrap();
        let tombstone = Row {
            value: None,
            ..row(1, 1, 8)
        };
        rows.write(SHARD, 2, vec![tombstone]).unwrap();
        rows.write(SHARD, 3, vec![row(1, 1, 7)]).unwrap();
        assert!(indexes(&rows, 1).contains(&2));
        assert_eq!(rows.evict(SHARD, 1, &[1], 2).unwrap(), 2 * STEP_KEYS - 1);
        assert_eq!(indexes(&rows, 1), [3, 1]);
    }

    #[test]
    fn run_remains_until_its_newest_row_is_covered() {
        let dir = tempfile::tempdir().unwrap();
        let rows = open(&dir);
        let table = RUN_TABLES_FROM;
        for index in 1..=3 {
            rows.write(SHARD, index, vec![row(table, 1, index)]).unwrap();
        }
        rows.evict(SHARD, table, &[1], 2).unwrap();
        assert_eq!(indexes(&rows, table).last(), Some(&3));
        rows.evict(SHARD, table, &[1], 3).unwrap();
        assert!(indexes(&rows, table).is_empty());
    }
}
