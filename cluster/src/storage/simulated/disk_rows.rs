//! The key-value row store of a simulated disk. A call to `barrier` makes all pending rows durable at once.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;

use super::super::rows_codec::{self, ExportPage};
use super::super::{Eviction, RowStore, RowVersion};
use super::Disk;
use crate::state_machine::{Row, ShardId};

#[derive(Clone, Default)]
struct Content {
    rows: BTreeMap<Vec<u8>, Bytes>,
    applied: BTreeMap<ShardId, u64>,
}

struct Change {
    shard: ShardId,
    index: Option<u64>,
    rows: Vec<(Vec<u8>, Vec<u8>)>,
}

impl Content {
    fn apply(&mut self, change: &Change) {
        for (key, stored) in &change.rows {
            self.rows.insert(key.clone(), Bytes::from(stored.clone()));
        }
        if let Some(index) = change.index {
            self.applied.insert(change.shard, index);
        }
    }

    fn clear(&mut self, shard: ShardId) {
        self.rows
            .retain(|key, _| !key.starts_with(&rows_codec::applied_key(shard)));
        self.applied.remove(&shard);
    }

    fn applied(&self, shard: ShardId) -> u64 {
        self.applied.get(&shard).copied().unwrap_or(0)
    }
}

/// A node's rows: the durable content, the content that the process sees, and the unflushed changes between them.
#[derive(Default)]
pub(super) struct RowFile {
    durable: Content,
    current: Content,
    waiting: VecDeque<Change>,
    damaged: bool,
}

impl RowFile {
    pub(super) fn crash(&mut self, kept: impl FnOnce(usize) -> usize) {
        let kept = kept(self.waiting.len());
        self.make_durable(kept);
        self.waiting.clear();
        self.current = self.durable.clone();
    }

    pub(super) fn damage(&mut self) {
        self.damaged = true;
    }

    pub(super) fn quarantine_if_damaged(&mut self) -> bool {
        let was_damaged = self.damaged;
        if was_damaged {
            *self = Self::default();
        }
        was_damaged
    }

    fn make_durable(&mut self, count: usize) {
        for change in self.waiting.drain(..count) {
            self.durable.apply(&change);
        }
    }

    fn take(&mut self, change: Change) {
        self.current.apply(&change);
        self.waiting.push_back(change);
    }
}

/// A [`RowStore`] on a simulated disk.
pub struct SimulatedRows {
    disk: Arc<Mutex<Disk>>,
    life: u64,
}

impl SimulatedRows {
    pub(super) fn open(disk: Arc<Mutex<Disk>>) -> Self {
        let life = disk.lock().lives;
        Self { disk, life }
    }

    fn with_file<T>(&self, act: impl FnOnce(&mut RowFile) -> io::Result<T>) -> io::Result<T> {
        let mut disk = self.disk.lock();
        if disk.lives != self.life {
            return Err(io::Error::other(
                "the simulated node crashed after this row store was opened",
            ));
        }
        act(&mut disk.rows)
    }
}

impl RowStore for SimulatedRows {
    fn write(&self, shard: ShardId, index: u64, rows: Vec<Row>) -> io::Result<()> {
        self.with_file(|file| {
            if index <= file.current.applied(shard) {
                return Ok(());
            }
            let rows: io::Result<_> = rows
                .iter()
                .map(|row| rows_codec::stored_row(shard, index, row))
                .collect();
            file.take(Change {
                shard,
                index: Some(index),
                rows: rows?,
            });
            Ok(())
        })
    }

    fn get(&self, shard: ShardId, table: u8, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.with_file(
            |file| match file.current.rows.get(&rows_codec::row_key(shard, table, key)) {
                Some(stored) => Ok(rows_codec::read_row(stored)?.1.map(|value| stored.slice_ref(value))),
                None => Ok(None),
            },
        )
    }

    fn scan(
        &self,
        shard: ShardId,
        table: u8,
        from: &[u8],
        until: &[u8],
        limit: usize,
    ) -> io::Result<Vec<(Vec<u8>, Bytes)>> {
        self.with_file(|file| {
            let mut found = Vec::new();
            if from >= until {
                return Ok(found);
            }
            let range = rows_codec::row_key(shard, table, from)..rows_codec::row_key(shard, table, until);
            for (key, stored) in file.current.rows.range(range) {
                if found.len() == limit {
                    break;
                }
                if let (_, Some(value)) = rows_codec::read_row(stored)? {
                    found.push((key[5..].to_vec(), stored.slice_ref(value)));
                }
            }
            Ok(found)
        })
    }

    fn barrier(&self, shard: ShardId, index: u64) -> io::Result<()> {
        let fails = {
            let disk = self.disk.lock();
            match disk.full {
                true => Some(io::ErrorKind::StorageFull),
                false => disk.fail_flushes.then_some(io::ErrorKind::Other),
            }
        };
        self.with_file(|file| {
            if let Some(kind) = fails {
                return Err(io::Error::new(kind, "simulated disk failure"));
            }
            if file.current.applied(shard) < index {
                file.take(Change {
                    shard,
                    index: Some(index),
                    rows: Vec::new(),
                });
            }
            file.make_durable(file.waiting.len());
            Ok(())
        })
    }

    fn durable_index(&self, shard: ShardId) -> io::Result<u64> {
        self.with_file(|file| Ok(file.durable.applied(shard)))
    }

    fn export(
        &self,
        shard: ShardId,
        after: u64,
        up_to: u64,
        cursor: Option<Vec<u8>>,
        max_bytes: usize,
    ) -> io::Result<(Vec<u8>, Option<Vec<u8>>)> {
        self.with_file(|file| {
            let start = cursor.unwrap_or_else(|| rows_codec::row_key(shard, 0, &[]));
            let end = rows_codec::shard_end(shard).map_or(Bound::Unbounded, |end| Bound::Excluded(end.to_vec()));
            let mut page = ExportPage::new(after, up_to);
            for (key, stored) in file.durable.rows.range((Bound::Included(start), end)) {
                if page.len() >= max_bytes {
                    return Ok((page.finish(), Some(key.clone())));
                }
                page.offer(key, stored)?;
            }
            Ok((page.finish(), None))
        })
    }

    fn import(&self, shard: ShardId, exported: &[u8]) -> io::Result<()> {
        let mut rows = rows_codec::read_export(shard, exported)?;
        self.with_file(|file| {
            let mut newer = Vec::new();
            for (key, stored) in rows.drain(..) {
                let present = file
                    .current
                    .rows
                    .get(&key)
                    .map(|present| rows_codec::read_row(present))
                    .transpose()?;
                if present.is_none_or(|(index, _)| rows_codec::read_row(&stored).is_ok_and(|(new, _)| new > index)) {
                    newer.push((key, stored));
                }
            }
            file.take(Change {
                shard,
                index: None,
                rows: newer,
            });
            Ok(())
        })
    }

    fn write_local(&self, shard: ShardId, row: Row) -> io::Result<()> {
        let rows = vec![rows_codec::stored_row(shard, 0, &row)?];
        self.with_file(|file| {
            file.take(Change {
                shard,
                index: None,
                rows,
            });
            Ok(())
        })
    }

    fn discard_after(&self, shard: ShardId, index: u64) -> io::Result<()> {
        let prefix = rows_codec::applied_key(shard);
        // Local records have index 0.
        let survives = |stored: &[u8]| rows_codec::read_row(stored).is_ok_and(|row| (1..=index).contains(&row.0));
        self.with_file(|file| {
            file.make_durable(file.waiting.len());
            for content in [&mut file.current, &mut file.durable] {
                content
                    .rows
                    .retain(|key, stored| !key.starts_with(&prefix) || survives(stored));
                content
                    .applied
                    .entry(shard)
                    .and_modify(|applied| *applied = index.min(*applied));
            }
            Ok(())
        })
    }

    fn clear(&self, shard: ShardId) -> io::Result<()> {
        self.with_file(|file| {
            file.make_durable(file.waiting.len());
            file.current.clear(shard);
            file.durable.clear(shard);
            Ok(())
        })
    }

    fn forget_runs(&self, shard: ShardId, table: u8, from: &[u8], until: &[u8]) -> io::Result<()> {
        let (from, until) = (
            rows_codec::row_key(shard, table, from),
            rows_codec::row_key(shard, table, until),
        );
        self.with_file(|file| {
            for content in [&mut file.current, &mut file.durable] {
                content.rows.retain(|key, _| !(&from..&until).contains(&key));
            }
            Ok(())
        })
    }

    fn versions(
        &self,
        shard: ShardId,
        table: u8,
        from: &[u8],
        until: &[u8],
        limit: usize,
    ) -> io::Result<Vec<RowVersion>> {
        let range = rows_codec::row_key(shard, table, from)..rows_codec::row_key(shard, table, until.max(from));
        self.with_file(|file| {
            let rows = file.current.rows.range(range).take(limit);
            rows.map(|(key, stored)| rows_codec::version(key, stored)).collect()
        })
    }

    fn evict_all(&self, shard: ShardId, evictions: &[Eviction]) -> io::Result<usize> {
        self.with_file(|file| {
            // A removal never reaches the disk before an earlier write.
            file.make_durable(file.waiting.len());
            let before = file.current.rows.len();
            for eviction in evictions {
                let prefix = rows_codec::row_key(shard, eviction.table, &eviction.prefix);
                let is_old =
                    |row: &[u8]| rows_codec::read_row(row).is_ok_and(|(index, _)| index <= eviction.up_to_index);
                for content in [&mut file.current, &mut file.durable] {
                    content
                        .rows
                        .retain(|key, row| !(key.starts_with(&prefix) && is_old(row)));
                }
            }
            Ok(before - file.current.rows.len())
        })
    }

    fn bytes(&self) -> u64 {
        self.with_file(|file| {
            Ok(file
                .current
                .rows
                .iter()
                .map(|(key, row)| (key.len() + row.len()) as u64)
                .sum())
        })
        .unwrap_or(0)
    }
}
