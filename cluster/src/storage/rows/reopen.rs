//! A row store wrapper that can reopen its database after a disk-full error, while callers keep the same handle.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};

use super::super::RowStore;
use super::{RowsOpened, SledRows};
use crate::state_machine::{Row, ShardId};
use crate::storage::encryption::StorageKey;
use crate::storage::{Eviction, RowPin, RowVersion};

/// How long to wait for calls in progress to release a failed store.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);

/// A [`RowStore`] that replaces its underlying database when it is reopened.
pub(crate) struct ReopenedRows {
    folder: PathBuf,
    key: Option<StorageKey>,
    /// `None` if the old store was closed and a new one could not be opened.
    open: RwLock<Option<Arc<SledRows>>>,
    /// Serializes calls to `reopen`.
    opening: Mutex<()>,
}

impl ReopenedRows {
    /// Wraps `rows`, which were opened from `folder`.
    pub(crate) fn new(folder: PathBuf, rows: SledRows) -> Self {
        Self {
            folder,
            key: rows.shared.storage_key.clone(),
            open: RwLock::new(Some(Arc::new(rows))),
            opening: Mutex::default(),
        }
    }

    fn rows(&self) -> io::Result<Arc<SledRows>> {
        self.open.read().clone().ok_or_else(closed)
    }

    /// Closes the failed store once all calls in progress have returned. Returns an error if they take longer than
    /// `RELEASE_TIMEOUT`.
    fn close(&self) -> io::Result<()> {
        let Some(rows) = self.open.write().take() else {
            return Ok(());
        };
        let until = Instant::now() + RELEASE_TIMEOUT;
        let mut rows = Some(rows);
        while let Some(held) = rows.take() {
            match Arc::try_unwrap(held) {
                Ok(last) => drop(last),
                Err(held) if Instant::now() < until => {
                    rows = Some(held);
                    thread::sleep(Duration::from_millis(10));
                }
                Err(held) => {
                    *self.open.write() = Some(held);
                    return Err(io::Error::new(
                        io::ErrorKind::ResourceBusy,
                        "cannot reopen the row store while it is still in use",
                    ));
                }
            }
        }
        Ok(())
    }
}

/// Returns the error for a closed store. It has the kind `StorageFull`, so callers handle it like a full disk and wait
/// for free space.
fn closed() -> io::Error {
    io::Error::new(
        io::ErrorKind::StorageFull,
        "the row store is closed until disk space is available",
    )
}

impl RowStore for ReopenedRows {
    fn write(&self, shard: ShardId, index: u64, rows: Vec<Row>) -> io::Result<()> {
        self.rows()?.write(shard, index, rows)
    }

    fn set_log_version(&self, version: u16) {
        if let Ok(rows) = self.rows() {
            rows.set_log_version(version);
        }
    }

    fn get(&self, shard: ShardId, table: u8, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.rows()?.get(shard, table, key)
    }

    fn written_at(&self, shard: ShardId, table: u8, key: &[u8]) -> io::Result<Option<u64>> {
        self.rows()?.written_at(shard, table, key)
    }

    fn scan(
        &self,
        shard: ShardId,
        table: u8,
        from: &[u8],
        until: &[u8],
        limit: usize,
    ) -> io::Result<Vec<(Vec<u8>, Bytes)>> {
        self.rows()?.scan(shard, table, from, until, limit)
    }

    fn barrier(&self, shard: ShardId, index: u64) -> io::Result<()> {
        self.rows()?.barrier(shard, index)
    }

    fn durable_index(&self, shard: ShardId) -> io::Result<u64> {
        self.rows()?.durable_index(shard)
    }

    fn export(
        &self,
        shard: ShardId,
        after: u64,
        up_to: u64,
        cursor: Option<Vec<u8>>,
        max_bytes: usize,
    ) -> io::Result<(Vec<u8>, Option<Vec<u8>>)> {
        self.rows()?.export(shard, after, up_to, cursor, max_bytes)
    }

    fn pin(&self, shard: ShardId) -> io::Result<RowPin> {
        self.rows()?.pin(shard)
    }

    fn discard_after(&self, shard: ShardId, index: u64) -> io::Result<()> {
        self.rows()?.discard_after(shard, index)
    }

    fn import(&self, shard: ShardId, exported: &[u8]) -> io::Result<()> {
        self.rows()?.import(shard, exported)
    }

    fn write_local(&self, shard: ShardId, row: Row) -> io::Result<()> {
        self.rows()?.write_local(shard, row)
    }

    fn import_newer(&self, shard: ShardId, exported: &[u8]) -> io::Result<()> {
        self.rows()?.import_newer(shard, exported)
    }

    fn clear(&self, shard: ShardId) -> io::Result<()> {
        self.rows()?.clear(shard)
    }

    fn forget_runs(&self, shard: ShardId, table: u8, from: &[u8], until: &[u8]) -> io::Result<()> {
        self.rows()?.forget_runs(shard, table, from, until)
    }

    fn remove_prefix(&self, shard: ShardId, table: u8, prefix: &[u8]) -> io::Result<usize> {
        self.rows()?.remove_prefix(shard, table, prefix)
    }

    fn versions(
        &self,
        shard: ShardId,
        table: u8,
        from: &[u8],
        until: &[u8],
        limit: usize,
    ) -> io::Result<Vec<RowVersion>> {
        self.rows()?.versions(shard, table, from, until, limit)
    }

    fn evict_all(&self, shard: ShardId, evictions: &[Eviction]) -> io::Result<usize> {
        self.rows()?.evict_all(shard, evictions)
    }

    fn bytes(&self) -> u64 {
        self.rows().map_or(0, |rows| rows.bytes())
    }

    fn check(&self) -> io::Result<()> {
        self.rows()?.check()
    }

    fn verify(&self, should_continue: &dyn Fn() -> bool) -> io::Result<()> {
        let rows = self.rows()?;
        // A store that has failed must be released, so that it can be reopened.
        rows.verify(&|| should_continue() && rows.check().is_ok())
    }

    fn reopen(&self) -> io::Result<()> {
        let _one_at_a_time = self.opening.lock();
        if self.check().is_ok() {
            return Ok(());
        }
        self.close()?;
        match SledRows::open_with_key(&self.folder, self.key.clone())? {
            RowsOpened::Ready(rows) => *self.open.write() = Some(Arc::new(rows)),
            // Recovering from damage affects snapshots and possibly the whole node, so it is left to the next startup.
            RowsOpened::Resync { reason, .. } => return Err(io::Error::new(io::ErrorKind::InvalidData, reason)),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHARD: ShardId = ShardId(1);

    fn row(number: u64) -> Vec<Row> {
        let key = number.to_be_bytes().to_vec();
        let value = Some(Bytes::from_static(b"value"));
        vec![Row { table: 1, key, value }]
    }

    fn held(rows: &ReopenedRows) -> Vec<u64> {
        let found = rows.scan(SHARD, 1, &[], &[0xff; 9], 100).unwrap();
        let number = |(key, _): (Vec<u8>, Bytes)| u64::from_be_bytes(key.try_into().unwrap());
        found.into_iter().map(number).collect()
    }

    #[test]
    fn reopening_after_full_disk_keeps_durable_rows() {
        let dir = tempfile::tempdir().unwrap();
        let RowsOpened::Ready(store) = SledRows::open(dir.path()).unwrap() else {
            panic!("a new store should be intact");
        };
        let rows = ReopenedRows::new(dir.path().to_owned(), store);
        rows.write(SHARD, 1, row(1)).unwrap();
        rows.barrier(SHARD, 1).unwrap();
        rows.reopen().unwrap();
        assert_eq!(held(&rows), [1], "a healthy store is unchanged");

        let full = io::Error::from(io::ErrorKind::StorageFull);
        rows.rows().unwrap().shared.fail("test", &full);
        assert_eq!(rows.check().unwrap_err().kind(), io::ErrorKind::StorageFull);
        assert!(rows.write(SHARD, 2, row(2)).is_err());
        assert!(rows.durable_index(SHARD).is_err());

        // Reopening waits for a reader that still holds the store.
        let held_by_a_reader = rows.rows().unwrap();
        let reader = thread::spawn(move || {
            thread::sleep(Duration::from_millis(50));
            drop(held_by_a_reader);
        });
        rows.reopen().unwrap();
        reader.join().unwrap();
        assert_eq!(rows.durable_index(SHARD).unwrap(), 1);
        rows.write(SHARD, 2, row(2)).unwrap();
        rows.barrier(SHARD, 2).unwrap();
        assert_eq!(held(&rows), [1, 2]);
    }
}
