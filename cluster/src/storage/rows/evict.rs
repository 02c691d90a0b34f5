//! Removes rows that the application no longer needs on this replica.

use std::io;

use sled::IVec;

use super::super::{Eviction, rows_codec};
use super::Shared;
use super::database::{Change, prefix_end};
use crate::limits;
use crate::state_machine::{RESERVED_TABLE, ShardId};

/// The number of sled keys and prefixes to visit before the writer thread gets another turn.
const STEP_KEYS: usize = limits::ROWS_BATCH_MAX / limits::ROWS_RUN_TYPICAL;

/// Implements [`RowStore::evict_all`](super::RowStore::evict_all).
pub(super) fn evict(shared: &Shared, shard: ShardId, evictions: &[Eviction]) -> io::Result<usize> {
    // Rows that are still queued would otherwise reach sled after the deletion.
    shared.wait_until_written()?;
    let (mut rest, mut resume_at, mut total) = (evictions, None::<Vec<u8>>, 0);
    while !rest.is_empty() {
        // Without the lock, the writer could replace a row between the check of its index and its deletion.
        let mut writing = shared.writing.lock();
        total += shared.with_sled("kv_erase", |db| {
            let (mut changes, mut visited) = (Vec::<Change>::new(), 0);
            'step: while let Some((eviction, later)) = rest.split_first() {
                let prefix = rows_codec::row_key(shard, eviction.table, &eviction.prefix);
                let until = prefix_end(&prefix);
                let from = resume_at.take().unwrap_or(prefix);
                for row in db.range(&from, until.as_deref()) {
                    let (key, stored) = row?;
                    if visited >= STEP_KEYS {
                        resume_at = Some(key.to_vec());
                        break 'step;
                    }
                    visited += 1;
                    let is_old = |_: &[u8], row: &[u8]| Ok(rows_codec::read_row(row)?.0 <= eviction.up_to_index);
                    if rows_codec::each_row(&key, &stored, is_old)? {
                        changes.push((key, None));
                    }
                }
                rest = later;
                visited += 1;
                if visited >= STEP_KEYS {
                    break;
                }
            }
            let removed = changes.len();
            writing.apply(db, changes).map(|()| removed)
        })?;
        parking_lot::MutexGuard::unlock_fair(writing);
    }
    Ok(total)
}

/// Removes the keys from `from` up to but not including `until`, except for the last `spared` ones. Returns how many
/// it removed.
pub(super) fn remove_range(
    shared: &Shared,
    op: &'static str,
    from: &[u8],
    until: Option<&[u8]>,
    spared: usize,
) -> io::Result<usize> {
    let (mut from, mut total) = (from.to_vec(), 0);
    loop {
        let mut changes: Vec<Change> = shared.with_sled(op, |db| {
            let rows = db.range(&from, until).take(STEP_KEYS + spared);
            rows.map(|row| row.map(|(key, _)| (key, None))).collect()
        })?;
        changes.truncate(changes.len().saturating_sub(spared));
        let Some((last, _)) = changes.last() else {
            return Ok(total);
        };
        from = last.to_vec();
        total += changes.len();
        shared.apply(op, changes)?;
    }
}

/// Implements [`RowStore::discard_after`](super::RowStore::discard_after).
pub(super) fn discard_after(shared: &Shared, shard: ShardId, index: u64) -> io::Result<()> {
    shared.wait_until_written()?;
    let prefix = rows_codec::applied_key(shard);
    // The index goes first. Rows without an index are harmless, but an index without its rows is not.
    if shared.queue.lock().applied_written.get(&shard) > Some(&index) {
        let value = IVec::from(&index.to_be_bytes()[..]);
        shared.apply("kv_write", vec![(IVec::from(&prefix[..]), Some(value))])?;
        {
            let mut queue = shared.queue.lock();
            queue.applied_queued.insert(shard, index);
            queue.applied_written.insert(shard, index);
        }
        shared.sync()?;
    }
    let (mut next, until) = (Some(rows_codec::row_key(shard, 0, &[])), prefix_end(&prefix));
    while let Some(from) = next.take() {
        let mut changes: Vec<Change> = Vec::new();
        next = shared.with_sled("kv_erase", |db| {
            for row in db.range(&from, until.as_deref()) {
                let (key, stored) = row?;
                if changes.len() == STEP_KEYS {
                    return Ok(Some(key.to_vec()));
                }
                let kept = rows_up_to(&key, &stored, index)?;
                // The record of an interrupted transfer describes rows that are discarded here.
                if kept.is_empty() || key.get(4) == Some(&RESERVED_TABLE) {
                    changes.push((key, None));
                } else if kept.len() < stored.len() {
                    changes.push((key, Some(IVec::from(kept))));
                }
            }
            Ok(None)
        })?;
        shared.apply("kv_erase", changes)?;
    }
    shared.sync()
}

/// Returns a sled value without the rows that were written after log index `index`.
fn rows_up_to(key: &[u8], stored: &[u8], index: u64) -> io::Result<Vec<u8>> {
    let mut kept = Vec::new();
    rows_codec::each_row(key, stored, |key, row| {
        if rows_codec::read_row(row)?.0 > index {
            return Ok(false);
        }
        match rows_codec::is_in_run(key) {
            true => rows_codec::add_to_run(&mut kept, rows_codec::split_run_key(key)?.1, [&[], row]),
            false => kept.extend_from_slice(row),
        }
        Ok(true)
    })?;
    Ok(kept)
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
    fn discarded_indexes_can_be_written_again() {
        let dir = tempfile::tempdir().unwrap();
        let rows = open(&dir);
        let tables = [1, RUN_TABLES_FROM];
        let write = |index, number| {
            let written = tables.map(|table| row(table, 1, number));
            rows.write(SHARD, index, written.to_vec()).unwrap();
        };
        (1..=4).for_each(|index| write(index, index));
        rows.discard_after(SHARD, 2).unwrap();
        assert_eq!(rows.durable_index(SHARD).unwrap(), 2);
        write(3, 9);
        assert_eq!(tables.map(|table| indexes(&rows, table)), [[1, 2, 3]; 2]);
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
