//! The thread that folds sled's content into a new base file and starts an empty sled database.
//!
//! sled reuses the space of removed rows but rarely returns it, stores a row in two to three times its size, and keeps
//! a table of all its pages in memory. Compaction keeps these costs proportional to the recent changes.
//!
//! Reads and writes continue while the next generation is written. The keys that change in the meantime are recorded
//! and copied afterward. Only the last of those copies and the switch delay the writer thread. Until the switch, a
//! failure or a crash merely leaves a directory to delete.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use std::{fs, io, mem, thread};

use sled::IVec;

use super::super::durable_file::create_directory;
use super::super::instruments;
use super::Shared;
use super::base::BaseWriter;
use super::database::{self, BASE_FILE, Change, Database, run_sled};
use crate::limits;
use crate::scheduling::yield_to_foreground;

const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// The most keys that may change between two checks for a compaction to start. A busy node has no CPU time to spare,
/// and would soon fill the freed space again.
const CALM_KEYS_MAX: usize = 10_000;
/// The least amount of uncompacted data that is worth a compaction.
const UNCOMPACTED_MIN_BYTES: u64 = 16 << 20;
/// The base file is rewritten only for changes of at least this fraction of its size, which bounds the writes per change.
const BASE_DIVISOR: u64 = 4;
/// The least time between the start of the store or the end of a compaction and the next compaction.
const PAUSE: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_secs(600);
/// The number of changed keys that are copied in one batch.
const COPY_KEYS: usize = 1_024;
/// How often changed keys are copied before the writer thread is made to wait for the rest.
const CATCH_UP_ROUNDS: usize = 8;

/// Compacts the store whenever that is due, until it is closed or fails.
pub(super) fn run(shared: &Shared) {
    yield_to_foreground(limits::ROWS_WRITER_NICE);
    let mut not_before = Instant::now() + PAUSE;
    loop {
        thread::park_timeout(CHECK_INTERVAL);
        if shared.is_closing.load(Ordering::Relaxed) || shared.fail_stop.check().is_err() {
            return;
        }
        let is_calm = mem::take(&mut shared.writing.lock().changed_keys) <= CALM_KEYS_MAX;
        let needed_bytes = space_needed_if_due(&shared.database());
        instruments::compaction_pending(needed_bytes.is_some());
        if let Some(needed_bytes) = needed_bytes
            && is_calm
            && Instant::now() >= not_before
        {
            let pause = match ensure_space(shared, needed_bytes).and_then(|()| compact(shared)) {
                Ok(()) => PAUSE,
                Err(_) if shared.is_closing.load(Ordering::Relaxed) => return,
                Err(error) => {
                    tracing::warn!(%error, "failed to compact the row store; will retry");
                    RETRY_DELAY
                }
            };
            not_before = Instant::now() + pause;
        }
    }
}

/// Returns an upper bound on the size of the next base file, or `None` if a compaction would gain too little.
fn space_needed_if_due(db: &Database) -> Option<u64> {
    let (base, uncompacted) = (db.base_bytes(), db.uncompacted_bytes().ok()?);
    (uncompacted >= UNCOMPACTED_MIN_BYTES.max(base / BASE_DIVISOR)).then_some(base + uncompacted)
}

/// Fails if the copy would take the space that the logs need.
fn ensure_space(shared: &Shared, bytes: u64) -> io::Result<()> {
    let disk = rustix::fs::statvfs(shared.folder.as_path())?;
    if disk.f_bavail.saturating_mul(disk.f_frsize) < bytes + limits::DISK_LOW_MAX_BYTES {
        return Err(io::Error::new(
            io::ErrorKind::StorageFull,
            "the disk has too little free space for a copy",
        ));
    }
    Ok(())
}

/// Replaces the current generation with the next one.
fn compact(shared: &Shared) -> io::Result<()> {
    let (old, started) = (shared.database(), Instant::now());
    let path = database::directory(&shared.folder, old.generation + 1);
    if path.exists() {
        fs::remove_dir_all(&path)?;
    }
    shared.writing.lock().recorded = Some(BTreeSet::new());
    let prepared = write_next(shared, &old);
    let mut writing = shared.writing.lock();
    let changed = writing.recorded.take().unwrap_or_default();
    let prepared = prepared.and_then(|new| {
        copy(shared, &old, &new, changed)?;
        // The schema comes last, so that a database that lost any of the copies counts as damaged.
        run_sled(|| new.write_schema())?;
        sync(&new)?;
        shared.fail_stop.check().map(|()| new)
    });
    let new = match prepared {
        Ok(new) => new,
        Err(error) => {
            drop(writing);
            // The next attempt or the next opening removes whatever remains.
            let _ = fs::remove_dir_all(&path);
            return Err(error);
        }
    };
    // After a failure, either generation may be current on disk, so neither may take more writes.
    database::write_current(&shared.folder, new.generation).map_err(|error| shared.fail("kv_sync", &error))?;
    let bytes = new.base_bytes();
    *shared.database.write() = Arc::new(new);
    drop(writing);
    // Calls in progress still use the old directory.
    while Arc::strong_count(&old) > 1 {
        thread::sleep(Duration::from_millis(10));
    }
    let path = database::directory(&shared.folder, old.generation);
    drop(old);
    tracing::info!(bytes, seconds = started.elapsed().as_secs(), "compacted the row store");
    fs::remove_dir_all(path)
}

/// Writes the next generation, except for the keys that are still recorded as changed.
fn write_next(shared: &Shared, old: &Database) -> io::Result<Database> {
    let path = database::directory(&shared.folder, old.generation + 1);
    create_directory(&path)?;
    let mut base = BaseWriter::create(&path.join(BASE_FILE))?;
    let mut pairs = old.range(&[], None);
    while let Some((key, value)) = shared.guarded("kv_scan", || pairs.next().transpose())? {
        if shared.is_closing.load(Ordering::Relaxed) {
            return Err(io::ErrorKind::Interrupted.into());
        }
        base.push(&key, &value)?;
    }
    base.finish()?;
    let new = Database::create(&shared.folder, old.generation + 1)?;
    for _ in 0..CATCH_UP_ROUNDS {
        let changed = shared.writing.lock().recorded.replace(BTreeSet::new());
        let changed = changed.unwrap_or_default();
        let is_last = changed.len() <= COPY_KEYS;
        copy(shared, old, &new, changed)?;
        sync(&new)?;
        if is_last {
            break;
        }
    }
    Ok(new)
}

/// Gives `keys` the same values in `new` as in `old`.
fn copy(shared: &Shared, old: &Database, new: &Database, keys: BTreeSet<IVec>) -> io::Result<()> {
    let keys: Vec<IVec> = keys.into_iter().collect();
    for chunk in keys.chunks(COPY_KEYS) {
        let read = |key: &IVec| old.get(key).map(|value| (key.clone(), value));
        let changes: Vec<Change> = shared.guarded("kv_get", || chunk.iter().map(read).collect())?;
        run_sled(|| new.apply(changes))?;
    }
    Ok(())
}

fn sync(db: &Database) -> io::Result<()> {
    run_sled(|| db.flush())?;
    db.file.sync_data()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::path::Path;

    use bytes::Bytes;

    use super::super::{RowsOpened, SledRows};
    use super::*;
    use crate::state_machine::{RUN_TABLES_FROM, Row, ShardId};
    use crate::storage::RowStore;

    const SHARD: ShardId = ShardId(1);

    fn open(dir: &Path) -> SledRows {
        let RowsOpened::Ready(rows) = SledRows::open(dir).unwrap() else {
            panic!("the store should be intact");
        };
        rows
    }

    fn key(number: u64) -> Vec<u8> {
        number.to_be_bytes().to_vec()
    }

    fn row(table: u8, number: u64, index: u64) -> Row {
        let (key, value) = (key(number), Some(Bytes::from(key(index).repeat(16))));
        Row { table, key, value }
    }

    /// Returns the log index of each row of a table.
    fn content(rows: &SledRows, table: u8) -> BTreeMap<Vec<u8>, u64> {
        let found = rows.versions(SHARD, table, &[], &[0xff], usize::MAX).unwrap();
        found.into_iter().map(|row| (row.key, row.index)).collect()
    }

    fn fill_and_compact(rows: &SledRows, count: u64) {
        let all = (0..count).map(|number| row(1, number, 1));
        rows.write(SHARD, 1, all.collect()).unwrap();
        rows.barrier(SHARD, 1).unwrap();
        compact(&rows.shared).unwrap();
    }

    #[test]
    fn writes_and_removals_during_compactions_survive_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let rows = open(dir.path());
        fill_and_compact(&rows, 2_000);
        let mut expected: BTreeMap<Vec<u8>, u64> = (0..2_000).map(|number| (key(number), 1)).collect();
        let mut index = 1;
        thread::scope(|scope| {
            let compactions = scope.spawn(|| (0..3).try_for_each(|_| compact(&rows.shared)));
            while index < 10 || !compactions.is_finished() {
                index += 1;
                let (written, removed) = (index * 37 % 3_000, index * 101 % 3_000);
                rows.write(SHARD, index, vec![row(1, written, index)]).unwrap();
                expected.insert(key(written), index);
                rows.evict(SHARD, 1, &key(removed), index).unwrap();
                expected.remove(&key(removed));
                assert_eq!(rows.get(SHARD, 1, &key(removed)).unwrap(), None);
            }
            compactions.join().unwrap().unwrap();
        });
        assert_eq!(content(&rows, 1), expected);
        assert_eq!(database::generations(dir.path()).unwrap(), [4]);
        drop(rows);
        let rows = open(dir.path());
        assert_eq!(content(&rows, 1), expected);
        assert_eq!(rows.durable_index(SHARD).unwrap(), index);
    }

    #[test]
    fn removed_rows_free_their_space() {
        let dir = tempfile::tempdir().unwrap();
        let rows = open(dir.path());
        fill_and_compact(&rows, 5_000);
        let full = rows.shared.database().base_bytes();
        assert_eq!(rows.remove_prefix(SHARD, 1, &[]).unwrap(), 5_000);
        assert!(content(&rows, 1).is_empty());
        compact(&rows.shared).unwrap();
        assert!(rows.shared.database().base_bytes() < full / 10);
    }

    #[test]
    fn a_removed_run_does_not_hide_the_run_that_replaced_it() {
        let dir = tempfile::tempdir().unwrap();
        let (rows, table) = (open(dir.path()), RUN_TABLES_FROM);
        for index in 1..=3 {
            rows.write(SHARD, index, vec![row(table, index, index)]).unwrap();
            rows.barrier(SHARD, index).unwrap();
        }
        compact(&rows.shared).unwrap();
        rows.discard_after(SHARD, 1).unwrap();
        let again = (2..=4).map(|number| row(table, number, 2));
        rows.write(SHARD, 2, again.collect()).unwrap();
        rows.barrier(SHARD, 2).unwrap();
        let written_at = |number| rows.written_at(SHARD, table, &key(number)).unwrap();
        assert_eq!([1, 3, 4, 5].map(written_at), [Some(1), Some(2), Some(2), None]);
    }

    #[test]
    fn an_interrupted_compaction_is_discarded() {
        let dir = tempfile::tempdir().unwrap();
        let rows = open(dir.path());
        fill_and_compact(&rows, 10);
        drop(write_next(&rows.shared, &rows.shared.database()).unwrap());
        rows.write(SHARD, 2, vec![row(1, 10, 2)]).unwrap();
        drop(rows);
        assert_eq!(content(&open(dir.path()), 1).len(), 11);
        assert_eq!(database::generations(dir.path()).unwrap(), [1]);
    }

    #[test]
    fn a_damaged_base_file_is_quarantined() {
        let dir = tempfile::tempdir().unwrap();
        let rows = open(dir.path());
        fill_and_compact(&rows, 2_000);
        let path = database::directory(dir.path(), 1).join(BASE_FILE);
        let mut bytes = fs::read(&path).unwrap();
        bytes[20] ^= 1;
        fs::write(&path, bytes).unwrap();
        let error = rows.get(SHARD, 1, &key(0)).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::InvalidData);
        drop(rows);
        let reopened = SledRows::open(dir.path()).unwrap();
        assert!(matches!(
            reopened,
            RowsOpened::Resync {
                quarantine: Some(_),
                ..
            }
        ));
    }
}
