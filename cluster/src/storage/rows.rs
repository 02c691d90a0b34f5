//! The on-disk row store, built on sled 0.34.
//!
//! Each node has one database, in which a single change updates both the rows and the applied index.
//!
//! ```text
//!   write ──► pending batches ──► writer thread ──┬─► append-only tables: LSM tree (journal, fdatasync)
//!                                                 └─► other tables, applied index, the tree's manifest: sled
//!   barrier: wait for the writer ──► flush sled ──► fdatasync on our own descriptor
//! ```
//!
//! Reads check the batches, then the database. Until log version [`ROW_JOURNAL`] is enabled there is no LSM tree, and
//! sled holds all tables.
//!
//! sled's cost depends on the number of keys rather than their size. Consecutive rows are therefore collected into a
//! run (see [`RUN_TABLES_FROM`]) and stored under the first row's key.
//!
//! sled's `flush` ends with `sync_file_range` and is not durable, so the barrier syncs sled's file itself. Values are
//! kept small and segments large, because sled's blob files are never synced.
//!
//! Compaction moves the content of sled and the tree to a compressed base file, so that they hold only the recent
//! changes. Rows from a snapshot or a backup bypass both where they can.
//!
//! sled cannot encrypt keys and keep them in order. With a storage key, the tree therefore takes all tables at any log
//! version, and sled holds no row. The journal's records and the files' blocks and indexes are encrypted.

mod base;
mod block;
mod cache;
mod compaction;
mod database;
#[cfg(test)]
mod encryption_tests;
mod evict;
mod import;
mod lsm;
mod opening;
mod pairs;
mod reopen;
mod verify;
mod write_batch;
mod writer;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Instant;

use bytes::{Buf, Bytes};
use parking_lot::{Condvar, Mutex, RwLock};
use sled::IVec;

use self::database::{Change, Database, prefix_end, run_sled};
pub(crate) use self::reopen::ReopenedRows;
use self::write_batch::WriteBatch;
use super::durable_file::FailStop;
use super::encryption::StorageKey;
use super::pin::{Pins, RowPin};
use super::rows_codec::{self, ExportPage};
use super::{Eviction, RowStore, RowVersion, instruments};
use crate::limits;
use crate::scheduling::{block_in_place, lock, read_lock};
use crate::socket_threads;
use crate::state_machine::{RUN_TABLES_FROM, Row, ShardId};
use crate::version::ROW_JOURNAL;

/// A [`RowStore`] backed by a sled database.
pub struct SledRows {
    shared: Arc<Shared>,
    writer: Option<JoinHandle<()>>,
    compactor: Option<JoinHandle<()>>,
    /// The directory lock, held while the store is open.
    _lock: File,
}

/// The result of opening the row store.
///
/// The caller must also compare [`RowStore::durable_index`] with the index of each shard's newest snapshot. If the
/// store is behind, the node stopped while rebuilding its rows, and the snapshot must be quarantined too.
pub enum RowsOpened {
    /// The store is intact or newly created.
    Ready(SledRows),
    /// The store was damaged, so it was quarantined and replaced with an empty one.
    ///
    /// The caller must also quarantine the local snapshots. The node must not lead or serve until the rows are rebuilt.
    Resync {
        /// The new, empty store.
        rows: SledRows,
        /// The new path of the damaged database, or `None` if its directory was missing.
        quarantine: Option<PathBuf>,
        /// A description of the damage.
        reason: String,
    },
}

struct Shared {
    folder: PathBuf,
    /// The key that encrypts new generations.
    storage_key: Option<StorageKey>,
    /// The current generation. It is replaced only while `writing` is held.
    database: RwLock<Arc<Database>>,
    queue: Mutex<Queue>,
    /// Held while changes are applied, so that an eviction sees no row change under it and a compaction misses none.
    writing: Mutex<Writing>,
    /// Tells the compaction thread to stop.
    is_closing: AtomicBool,
    /// Whether the log version allows an LSM tree.
    may_use_lsm: AtomicBool,
    /// Read-locked throughout a write, so that each write either precedes a pin or is seen by it.
    pins: RwLock<Pins>,
    /// Signals that the writer has work or should stop.
    work: Condvar,
    /// Tells the writer thread to write the current batch now instead of waiting for more rows.
    hurry: Condvar,
    /// Signals that the writer finished a batch or failed.
    written: Condvar,
    sync: Mutex<SyncState>,
    synced: Condvar,
    durable: RwLock<BTreeMap<ShardId, u64>>,
    fail_stop: FailStop,
}

/// Applies changes to the current generation and, during a compaction, to the next one.
#[derive(Default)]
struct Writing {
    /// The number of keys that changed since the compaction thread last checked.
    changed_keys: usize,
    /// The number of keys of rows that changed in sled since the store was opened.
    sled_keys: u64,
    /// The generation that a running compaction is building, or the error with which a change to it failed.
    next: Option<io::Result<Arc<Database>>>,
}

impl Writing {
    /// Applies changes atomically. `db` must have been obtained after the lock.
    fn apply(&mut self, db: &Database, changes: Vec<Change>) -> sled::Result<()> {
        if changes.is_empty() {
            return Ok(());
        }
        self.changed_keys += changes.len();
        // Shorter keys are those of the applied indexes.
        let rows = || changes.iter().filter(|(key, _)| key.len() > 4);
        let in_lsm = db
            .lsm()
            .map_or(0, |lsm| rows().filter(|(key, _)| lsm.takes(key)).count()) as u64;
        let in_sled = rows().count() as u64 - in_lsm;
        self.sled_keys += in_sled;
        instruments::keys_written(in_sled, in_lsm);
        self.with_next(|next| next.apply_early(&changes));
        db.apply(changes)
    }

    /// Changes the generation that a compaction is building, if any. An error fails only the compaction.
    fn with_next(&mut self, change: impl FnOnce(&Database) -> sled::Result<()>) {
        if let Some(Ok(next)) = &self.next
            && let Err(error) = run_sled(|| change(next))
        {
            self.next = Some(Err(error));
        }
    }
}

#[derive(Default)]
struct Queue {
    /// The batch that is being filled with new writes.
    open: WriteBatch,
    /// Complete batches, oldest first. Each remains here until it is written to sled.
    closed: VecDeque<Arc<WriteBatch>>,
    bytes: usize,
    /// The sequence number of the last queued write.
    queued: u64,
    written: u64,
    /// The log index of each shard's last queued write.
    applied_queued: BTreeMap<ShardId, u64>,
    applied_written: BTreeMap<ShardId, u64>,
    /// For each shard, a log index after which no applied entry wrote rows. It is unknown after an import.
    newest_row: BTreeMap<ShardId, u64>,
    /// The number of callers that are waiting for the queue to be written.
    waiting: usize,
    is_closing: bool,
}

impl Queue {
    fn hurries(&self) -> bool {
        self.is_closing || self.waiting > 0 || !self.closed.is_empty()
    }

    fn is_empty(&self) -> bool {
        self.open.is_empty() && self.closed.is_empty()
    }

    fn close_batch(&mut self) {
        self.closed.push_back(Arc::new(std::mem::take(&mut self.open)));
    }
}

/// The rows of a key range, including tombstones, merged from the pending batches and sled.
struct Found<'a> {
    from: &'a [u8],
    until: &'a [u8],
    /// The number of rows that the scan must return, not counting deleted ones. Beyond that number, `rows` may be
    /// incomplete.
    limit: usize,
    rows: BTreeMap<Vec<u8>, Bytes>,
}

impl Found<'_> {
    /// Adds the rows in the pairs of one source, which must start with the pair that may contain the row `from`.
    fn add<B: AsRef<[u8]>>(&mut self, pairs: impl Iterator<Item = (B, B)>) -> io::Result<()> {
        let mut take = self.taker();
        for (key, kept) in pairs {
            if !rows_codec::each_row(key.as_ref(), kept.as_ref(), &mut take)? {
                break;
            }
        }
        Ok(())
    }

    /// Returns whether the rows of an append-only table follow each other without a gap from `from` to the end of the
    /// scan. Such rows are immutable, so older sources can add nothing.
    fn is_complete(&self) -> bool {
        let Ok((prefix, first)) = rows_codec::split_run_key(self.from) else {
            return false;
        };
        let mut expected = self.from.to_vec();
        for (count, key) in (1..).zip(self.rows.keys()) {
            let Some(next) = first.checked_add(count as u64).filter(|_| *key == expected) else {
                break;
            };
            expected[prefix.len()..].copy_from_slice(&next.to_be_bytes());
            if count == self.limit || expected.as_slice() >= self.until {
                return true;
            }
        }
        false
    }

    /// Returns a callback that adds rows from one source (a pending batch or sled) in key order. The callback returns
    /// `false` once it has enough rows. Visit the newest source first, because the first value for a key wins.
    fn taker(&mut self) -> impl FnMut(&[u8], &[u8]) -> io::Result<bool> {
        let mut present = 0;
        move |key, stored| {
            if key >= self.until {
                return Ok(false);
            }
            if key >= self.from
                && let Entry::Vacant(entry) = self.rows.entry(key.to_vec())
            {
                present += usize::from(rows_codec::read_row(stored)?.1.is_some());
                entry.insert(Bytes::copy_from_slice(stored));
            }
            Ok(present < self.limit)
        }
    }
}

#[derive(Default)]
struct SyncState {
    is_running: bool,
    started: u64,
    finished: u64,
}

impl Shared {
    /// Marks the store as failed and wakes all blocked callers. Returns the store's first error, which may be older
    /// than `error`.
    fn fail(&self, op: &'static str, error: &io::Error) -> io::Error {
        instruments::failed(op, error);
        if error.kind() == io::ErrorKind::InvalidData {
            instruments::corruption("kv");
            verify::mark_suspect(&self.folder);
        }
        tracing::error!(op, %error, "the row store failed and rejects requests until it is reopened");
        let first = self.fail_stop.fail(error);
        // Taking each lock once ensures that no thread is between its check and its wait.
        drop(self.queue.lock());
        drop(self.sync.lock());
        self.written.notify_all();
        self.synced.notify_all();
        first
    }

    fn database(&self) -> Arc<Database> {
        self.database.read().clone()
    }

    /// Runs an operation that may wait for sled or the disk. If it fails or panics, the store rejects all further
    /// requests.
    fn guarded<T>(&self, op: &'static str, act: impl FnOnce() -> sled::Result<T>) -> io::Result<T> {
        self.fail_stop.check()?;
        socket_threads::check_may_wait()?;
        run_sled(act).map_err(|error| self.fail(op, &error))
    }

    /// Works like [`Self::guarded`] on the current generation.
    fn with_sled<T>(&self, op: &'static str, act: impl FnOnce(&Database) -> sled::Result<T>) -> io::Result<T> {
        let db = self.database();
        self.guarded(op, || act(&db))
    }

    /// Applies changes atomically, bypassing the queue.
    fn apply(&self, op: &'static str, changes: Vec<Change>) -> io::Result<()> {
        let mut writing = self.writing.lock();
        self.with_sled(op, |db| writing.apply(db, changes))
    }

    /// Gives the database an LSM tree if it has none and the log version allows it.
    fn start_lsm(&self) -> io::Result<()> {
        if !self.may_use_lsm.load(Ordering::Relaxed) {
            return Ok(());
        }
        let mut writing = self.writing.lock();
        writing.with_next(Database::start_lsm);
        self.with_sled("kv_write", Database::start_lsm)
    }

    /// Queues a write for the writer thread, blocking while the queue is full. Skips the write if the shard has already
    /// queued the log index `index` or a later one. Pass `None` for imported rows.
    fn enqueue(&self, shard: ShardId, index: Option<u64>, put: impl FnOnce(&mut WriteBatch)) -> io::Result<()> {
        let mut queue = lock(&self.queue);
        self.fail_stop.check()?;
        while queue.bytes > limits::ROWS_PENDING_MAX_BYTES {
            // The caller may be on the commit thread.
            block_in_place(|| self.written.wait(&mut queue));
            self.fail_stop.check()?;
        }
        if let Some(index) = index {
            let applied = queue.applied_queued.entry(shard).or_default();
            if index <= *applied {
                return Ok(());
            }
            *applied = index;
            queue.open.applied.insert(shard, index);
        }
        queue.queued += 1;
        queue.open.last_write = queue.queued;
        let before = queue.open.bytes;
        put(&mut queue.open);
        queue.bytes += queue.open.bytes - before;
        match index {
            Some(index) if queue.open.bytes > before => _ = queue.newest_row.insert(shard, index),
            Some(_) => {}
            None => _ = queue.newest_row.remove(&shard),
        }
        if queue.open.is_full() {
            queue.close_batch();
        }
        self.work.notify_one();
        if queue.hurries() {
            self.hurry.notify_one();
        }
        Ok(())
    }

    /// Blocks until all writes queued so far are stored in sled.
    fn wait_until_written(&self) -> io::Result<()> {
        let mut queue = self.queue.lock();
        let queued = queue.queued;
        queue.waiting += 1;
        self.hurry.notify_one();
        let result = loop {
            if let Err(error) = self.fail_stop.check() {
                break Err(error);
            }
            if queue.written >= queued {
                break Ok(());
            }
            self.written.wait(&mut queue);
        };
        queue.waiting -= 1;
        result
    }

    /// Makes everything stored in sled so far durable. Callers that arrive during a sync share the next one.
    fn sync(&self) -> io::Result<()> {
        let mut sync = self.sync.lock();
        let wanted = sync.started + 1;
        loop {
            self.fail_stop.check()?;
            if sync.finished >= wanted {
                return Ok(());
            }
            if sync.is_running {
                self.synced.wait(&mut sync);
                continue;
            }
            sync.is_running = true;
            sync.started += 1;
            drop(sync);
            let result = self.sync_now();
            sync = self.sync.lock();
            sync.is_running = false;
            if result.is_ok() {
                sync.finished = sync.started;
            }
            self.synced.notify_all();
            result?;
        }
    }

    fn sync_now(&self) -> io::Result<()> {
        let applied = self.queue.lock().applied_written.clone();
        let started = Instant::now();
        // A generation that replaces this one already holds these writes durably.
        let db = self.database();
        self.guarded("kv_flush", || db.flush())?;
        // The journal's sync may have failed meanwhile.
        self.fail_stop.check()?;
        db.file.sync_data().map_err(|error| self.fail("kv_sync", &error))?;
        instruments::record_fsync("kv", started.elapsed());
        *self.durable.write() = applied;
        Ok(())
    }

    fn stored(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        self.fail_stop.check()?;
        let until = [key, &[0]].concat();
        let mut found = self.scan_pending(key, &until, 1)?;
        if found.rows.is_empty() && !rows_codec::is_in_run(key) {
            let found = self.with_sled("kv_get", |db| db.get(key))?;
            return Ok(found.map(|stored| Bytes::copy_from_slice(&stored)));
        }
        if found.rows.is_empty() {
            self.add_written("kv_get", &mut found)?;
        }
        Ok(found.rows.into_values().next())
    }

    /// Returns whether the store has no row, not even a deleted one, from key `first` to key `last`.
    fn is_vacant(&self, first: &[u8], last: &[u8]) -> io::Result<bool> {
        let until = [last, &[0]].concat();
        let mut found = self.scan_pending(first, &until, 1)?;
        self.add_written("kv_scan", &mut found)?;
        Ok(found.rows.is_empty())
    }

    /// Scans the write batches that are still queued in memory. Call this before reading sled, or a batch that moves to
    /// sled in between could be missed.
    fn scan_pending<'a>(&self, from: &'a [u8], until: &'a [u8], limit: usize) -> io::Result<Found<'a>> {
        let rows = BTreeMap::new();
        let mut found = Found {
            from,
            until,
            limit,
            rows,
        };
        let closed = {
            let queue = self.queue.lock();
            queue.open.each_row(from, found.taker())?;
            queue.closed.clone()
        };
        closed
            .iter()
            .rev()
            .try_for_each(|batch| batch.each_row(from, found.taker()))?;
        Ok(found)
    }

    /// Adds the rows in the memtable, unless they are not needed. Returns whether the scan is then complete.
    fn add_from_memory(&self, found: &mut Found<'_>) -> io::Result<bool> {
        if !rows_codec::is_in_run(found.from) {
            return Ok(false);
        }
        if !found.is_complete()
            && let Some(memtable) = self.database().lsm().map(|lsm| lsm.memtable())
        {
            let before = memtable.before(found.from).map(|(key, _)| key);
            let until = found.until;
            let pairs = memtable.pairs_from(before.as_deref().unwrap_or(found.from));
            // Stopping at a removed run keeps the step short.
            let pairs = pairs.skip_while(|(key, run)| run.is_empty() && Some(key) == before.as_ref());
            let added = found.add(pairs.take_while(|(key, run)| !run.is_empty() && key[..] < *until));
            added.map_err(|error| self.damaged(error))?;
        }
        Ok(found.is_complete())
    }

    /// Reads the key range of `found` from the database and merges those rows into it.
    fn add_written(&self, op: &'static str, found: &mut Found<'_>) -> io::Result<()> {
        if self.add_from_memory(found)? {
            return self.fail_stop.check();
        }
        let (from, until) = (found.from, found.until);
        let mut take = found.taker();
        let damage = self.with_sled(op, |db| {
            // A run that starts before the range may extend into it.
            let before = if rows_codec::is_in_run(from) {
                db.run_before(from)?
            } else {
                None
            };
            for row in db.range(before.as_deref().unwrap_or(from), Some(until)) {
                let (key, kept) = row?;
                match rows_codec::each_row(&key, &kept, &mut take) {
                    Ok(false) => break,
                    Ok(true) => {}
                    Err(error) => return Ok(Some(error)),
                }
            }
            Ok(None)
        })?;
        damage.map_or(Ok(()), |error| Err(self.damaged(error)))
    }

    fn damaged(&self, error: io::Error) -> io::Error {
        self.fail("kv_read", &error)
    }
}

impl RowStore for SledRows {
    fn write(&self, shard: ShardId, index: u64, rows: Vec<Row>) -> io::Result<()> {
        rows.iter().try_for_each(rows_codec::check)?;
        let pins = read_lock(&self.shared.pins);
        let mut mutable = rows.iter().filter(|row| row.table < RUN_TABLES_FROM).peekable();
        if pins.has(shard) && mutable.peek().is_some() {
            block_in_place(|| {
                mutable.try_for_each(|row| {
                    let key = rows_codec::row_key(shard, row.table, &row.key);
                    if let Some(stored) = self.shared.stored(&key)? {
                        pins.keep(shard, &key, index, &stored);
                    }
                    io::Result::Ok(())
                })
            })?;
        }
        self.shared.enqueue(shard, Some(index), |batch| {
            crate::codec::with_buffer(|key| {
                for row in &rows {
                    rows_codec::put_row_key(key, shard, row.table, &row.key);
                    let (head, value) = rows_codec::stored_parts(index, row);
                    batch.put(key, [&head, value]);
                }
            });
        })
    }

    fn set_log_version(&self, version: u16) {
        if version >= ROW_JOURNAL {
            self.shared.may_use_lsm.store(true, Ordering::Relaxed);
        }
    }

    fn get(&self, shard: ShardId, table: u8, key: &[u8]) -> io::Result<Option<Bytes>> {
        let Some(stored) = self.shared.stored(&rows_codec::row_key(shard, table, key))? else {
            return Ok(None);
        };
        let (_, value) = rows_codec::read_row(&stored).map_err(|error| self.shared.damaged(error))?;
        Ok(value.map(|value| stored.slice_ref(value)))
    }

    fn written_at(&self, shard: ShardId, table: u8, key: &[u8]) -> io::Result<Option<u64>> {
        let stored = self.shared.stored(&rows_codec::row_key(shard, table, key))?;
        let index = stored.map(|stored| rows_codec::read_row(&stored).map(|(index, _)| index));
        index.transpose().map_err(|error| self.shared.damaged(error))
    }

    fn scan(
        &self,
        shard: ShardId,
        table: u8,
        from: &[u8],
        until: &[u8],
        limit: usize,
    ) -> io::Result<Vec<(Vec<u8>, Bytes)>> {
        if from >= until || limit == 0 {
            return Ok(Vec::new());
        }
        let (from, until) = (
            rows_codec::row_key(shard, table, from),
            rows_codec::row_key(shard, table, until),
        );
        let mut found = self.shared.scan_pending(&from, &until, limit)?;
        self.shared.add_written("kv_scan", &mut found)?;
        let mut rows = Vec::with_capacity(found.rows.len());
        for (mut key, mut stored) in found.rows {
            let (_, value) = rows_codec::read_row(&stored).map_err(|error| self.shared.damaged(error))?;
            if let Some(head) = value.map(|value| stored.len() - value.len()) {
                key.drain(..5);
                stored.advance(head);
                rows.push((key, stored));
            }
        }
        rows.truncate(limit);
        Ok(rows)
    }

    fn barrier(&self, shard: ShardId, index: u64) -> io::Result<()> {
        // Advance the applied index even if the entry produced no rows.
        self.shared.enqueue(shard, Some(index), |_| {})?;
        self.shared.wait_until_written()?;
        self.shared.sync()
    }

    fn durable_index(&self, shard: ShardId) -> io::Result<u64> {
        self.shared.fail_stop.check()?;
        Ok(self.shared.durable.read().get(&shard).copied().unwrap_or(0))
    }

    /// Exports a page of rows. Queued rows are not included, so first call `barrier` for the log index `up_to`.
    fn export(
        &self,
        shard: ShardId,
        after: u64,
        up_to: u64,
        cursor: Option<Vec<u8>>,
        max_bytes: usize,
    ) -> io::Result<(Vec<u8>, Option<Vec<u8>>)> {
        self.shared.fail_stop.check()?;
        let newest_row = self.shared.queue.lock().newest_row.get(&shard).copied();
        if newest_row.is_some_and(|newest| newest <= after) {
            return Ok((ExportPage::new(after, up_to).finish(), None));
        }
        let start = cursor.unwrap_or_else(|| rows_codec::row_key(shard, 0, &[]));
        let end = prefix_end(&rows_codec::applied_key(shard));
        let mut page = ExportPage::new(after, up_to);
        let mut looked_at = 0;
        let mut damage = None;
        let next = self.shared.with_sled("kv_export", |db| {
            for row in db.range(&start, end.as_deref()) {
                let (key, stored) = row?;
                if page.len() >= max_bytes || looked_at == limits::ROWS_EXPORT_SCAN_MAX {
                    return Ok(Some(key.to_vec()));
                }
                looked_at += 1;
                let offered = rows_codec::each_row(&key, &stored, |key, stored| page.offer(key, stored).map(|()| true));
                damage = offered.err();
                if damage.is_some() {
                    break;
                }
            }
            Ok(None)
        })?;
        match damage {
            Some(error) => Err(self.shared.damaged(error)),
            None => Ok((page.finish(), next)),
        }
    }

    fn pin(&self, shard: ShardId) -> io::Result<RowPin> {
        self.shared.fail_stop.check()?;
        let mut pins = block_in_place(|| self.shared.pins.write());
        let first_index = self.shared.queue.lock().applied_queued.get(&shard).copied();
        Ok(pins.add(shard, first_index.unwrap_or(0)))
    }

    fn discard_after(&self, shard: ShardId, index: u64) -> io::Result<()> {
        evict::discard_after(&self.shared, shard, index)
    }

    fn import(&self, shard: ShardId, exported: &[u8]) -> io::Result<()> {
        import::import(&self.shared, shard, rows_codec::read_export(shard, exported)?)
    }

    fn write_local(&self, shard: ShardId, row: Row) -> io::Result<()> {
        // Exports include only rows with an index above 0.
        let (key, stored) = rows_codec::stored_row(shard, 0, &row)?;
        self.shared
            .enqueue(shard, None, |batch| batch.put(&key, [&[], &stored]))
    }

    fn import_newer(&self, shard: ShardId, exported: &[u8]) -> io::Result<()> {
        let rows = rows_codec::read_export(shard, exported)?;
        let put = |batch: &mut WriteBatch| rows.iter().for_each(|(key, stored)| batch.put(key, [&[], stored]));
        self.shared.enqueue(shard, None, put)
    }

    fn clear(&self, shard: ShardId) -> io::Result<()> {
        let shared = &self.shared;
        shared
            .pins
            .read()
            .fail(Some(shard), "the replica was removed or rebuilt");
        shared.wait_until_written()?;
        // Remove the index first. Rows without an index are harmless, but an index without its rows is not.
        let prefix = rows_codec::applied_key(shard);
        shared.apply("kv_clear", vec![(IVec::from(&prefix[..]), None)])?;
        {
            let mut queue = shared.queue.lock();
            queue.applied_queued.remove(&shard);
            queue.applied_written.remove(&shard);
            queue.newest_row.remove(&shard);
        }
        shared.sync()?;
        evict::remove_range(shared, "kv_clear", &prefix, prefix_end(&prefix).as_deref(), 0)?;
        shared.sync()
    }

    fn forget_runs(&self, shard: ShardId, table: u8, from: &[u8], until: &[u8]) -> io::Result<()> {
        let (from, until) = (
            rows_codec::row_key(shard, table, from),
            rows_codec::row_key(shard, table, until),
        );
        // A run ends where the next one starts. Keep the last run, which may extend past the range.
        evict::remove_range(&self.shared, "kv_erase", &from, Some(until.as_slice()), 1).map(drop)
    }

    fn remove_prefix(&self, shard: ShardId, table: u8, prefix: &[u8]) -> io::Result<usize> {
        // Rows that are still queued would otherwise reach sled after the deletion.
        self.shared.wait_until_written()?;
        let prefix = rows_codec::row_key(shard, table, prefix);
        evict::remove_range(&self.shared, "kv_erase", &prefix, prefix_end(&prefix).as_deref(), 0)
    }

    fn versions(
        &self,
        shard: ShardId,
        table: u8,
        from: &[u8],
        until: &[u8],
        limit: usize,
    ) -> io::Result<Vec<RowVersion>> {
        if from >= until || limit == 0 {
            return Ok(Vec::new());
        }
        let (from, until) = (
            rows_codec::row_key(shard, table, from),
            rows_codec::row_key(shard, table, until),
        );
        let mut found = self.shared.scan_pending(&from, &until, limit)?;
        self.shared.add_written("kv_scan", &mut found)?;
        let rows = found.rows.iter().take(limit);
        let versions: io::Result<_> = rows.map(|(key, stored)| rows_codec::version(key, stored)).collect();
        versions.map_err(|error| self.shared.damaged(error))
    }

    fn evict_all(&self, shard: ShardId, evictions: &[Eviction]) -> io::Result<usize> {
        evict::evict(&self.shared, shard, evictions)
    }

    fn bytes(&self) -> u64 {
        self.shared.with_sled("kv_size", Database::bytes).unwrap_or(0)
    }

    fn check(&self) -> io::Result<()> {
        self.shared.fail_stop.check()
    }

    fn verify(&self, should_continue: &dyn Fn() -> bool) -> io::Result<()> {
        verify::verify(&self.shared, should_continue).inspect_err(|_| verify::mark_suspect(&self.shared.folder))
    }
}

impl Drop for SledRows {
    /// Waits for the writer to finish the queued batches.
    fn drop(&mut self) {
        self.shared.pins.read().fail(None, "the row store was closed");
        self.shared.queue.lock().is_closing = true;
        self.shared.work.notify_all();
        self.shared.hurry.notify_all();
        self.shared.is_closing.store(true, Ordering::Relaxed);
        if let Some(compactor) = self.compactor.take() {
            compactor.thread().unpark();
            let _ = compactor.join();
        }
        if let Some(writer) = self.writer.take() {
            // Any panic in sled has already been caught and reported.
            let _ = writer.join();
        }
    }
}

#[cfg(test)]
mod tests;
