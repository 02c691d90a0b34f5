//! The thread that folds sled's content and the LSM tree into a new base file, and empties both. Between and
//! during such compactions, it merges the tree's files.
//!
//! sled reuses the space of removed rows but rarely returns it, stores a row in two to three times its size, and keeps
//! a table of all its pages in memory. Compaction keeps these costs proportional to the recent changes.
//!
//! Reads and writes continue while the next base file is written. Every change in the meantime is applied to both
//! generations, so it does not matter which version of a changed key the scan sees. Only the switch delays the writer
//! thread, for one sync of sled and one of the directory. Until then, a failure or a crash merely leaves a directory to
//! delete.
//!
//! Base files are immutable. Renaming one file switches between the generations, and the next start deletes the
//! generation that the file does not name.

mod merging;

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use std::{io, mem, thread};

use super::super::durable_file::sync_dir;
use super::super::instruments;
use super::Shared;
use super::base::{BaseWriter, ZSTD_LEVEL};
use super::database::{self, BASE_FILE, Database, run_sled};
use super::lsm::{FLUSH_ALWAYS, Lsm};
use super::pairs::Pair;
use crate::failpoints::is_set;
use crate::limits;
use crate::scheduling::{Pacer, yield_to_foreground};

const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// The most keys that may change between two checks for a compaction to start. A busy node has no CPU time to spare,
/// and would soon fill the freed space again.
const CALM_KEYS_MAX: usize = 10_000;
/// How long a due compaction waits for a calm moment.
const DEFERRAL_MAX: Duration = Duration::from_secs(30 * 60);
/// The size of the recent changes from which a compaction no longer waits for a calm moment. During a bulk import, it
/// grows by about 1 GB a minute although the archive removes rows as fast as they arrive.
const DEFERRAL_MAX_BYTES: u64 = 2 << 30;
/// The least amount of uncompacted data that is worth a compaction.
const UNCOMPACTED_MIN_BYTES: u64 = 16 << 20;
/// The base file is rewritten only for changes of at least this fraction of its size, which bounds the writes per change.
const BASE_DIVISOR: u64 = 4;
/// The age at which a generation is compacted however little has changed. This removes deleted rows from the disk, and
/// verifies blocks that nothing else reads while the other replicas are still intact.
const GENERATION_AGE_MAX: Duration = Duration::from_secs(7 * 24 * 3600);
/// The least time between the start of the store or the end of a compaction and the next compaction.
const PAUSE: Duration = Duration::from_secs(60);
/// The pause also lasts at least this many times as long as the compaction, which bounds its share of the node's time.
const PAUSE_FACTOR: u32 = 10;
const RETRY_DELAY: Duration = Duration::from_secs(600);
const MERGE_RETRY_DELAY: Duration = Duration::from_secs(60);
/// How often a thread that waits for a failpoint or for other calls checks again.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A failpoint that makes compactions follow each other without a pause.
const COMPACT_ALWAYS: &str = "rows::compact_always";
/// A failpoint that makes the disk seem too full for a compaction.
const NO_SPACE: &str = "rows::no_space";
/// The step of writing the base file, which is reported repeatedly. Each step is also a failpoint that pauses there.
const COPYING: &str = "rows::copying";
/// The step at which the base file is complete.
const COPIED: &str = "rows::copied";
/// The step at which the next generation is complete and durable, and the writer thread waits.
const SWITCHING: &str = "rows::switching";
/// The step at which the next generation is current, and the previous one still exists.
const SWITCHED: &str = "rows::switched";
/// The step of merging sorted files, which is reported repeatedly.
const MERGING: &str = "rows::merging";

/// Is called at each step of a compaction. An error ends the compaction.
type OnStep<'a> = &'a dyn Fn(&'static str) -> io::Result<()>;

/// What the store has been doing.
#[derive(Clone, Copy)]
struct Activity {
    /// The number of keys that changed since the last check.
    changed_keys: usize,
    /// The size of sled's file and the LSM tree.
    recent_bytes: u64,
}

/// Decides when a due compaction starts.
struct Schedule {
    not_before: Instant,
    due_since: Option<Instant>,
    is_failing: bool,
}

impl Schedule {
    fn new(not_before: Instant) -> Self {
        Self {
            not_before,
            due_since: None,
            is_failing: false,
        }
    }

    fn should_start(&mut self, now: Instant, is_due: bool, activity: Activity) -> bool {
        if !is_due {
            *self = Self::new(self.not_before);
            return false;
        }
        let due_since = *self.due_since.get_or_insert(now);
        let should_wait = activity.changed_keys > CALM_KEYS_MAX
            && activity.recent_bytes < DEFERRAL_MAX_BYTES
            && now < due_since + DEFERRAL_MAX;
        now >= self.not_before && !should_wait
    }

    fn succeeded(&mut self, now: Instant, took: Duration) {
        *self = Self::new(now + PAUSE.max(took * PAUSE_FACTOR));
    }

    fn failed(&mut self, now: Instant, took: Duration) {
        self.not_before = now + RETRY_DELAY.max(took * PAUSE_FACTOR);
        self.is_failing = true;
    }
}

/// Compacts the store whenever that is due, until it is closed or fails.
pub(super) fn run(shared: &Shared) {
    yield_to_foreground(limits::ROWS_WRITER_NICE);
    let mut schedule = Schedule::new(Instant::now() + PAUSE);
    let mut next_merge = Instant::now();
    loop {
        let interval = if is_set(COMPACT_ALWAYS) || is_set(FLUSH_ALWAYS) {
            POLL_INTERVAL
        } else {
            CHECK_INTERVAL
        };
        thread::park_timeout(interval);
        if is_closing(shared) || shared.fail_stop.check().is_err() {
            return;
        }
        let (started, is_forced) = (Instant::now(), is_set(COMPACT_ALWAYS));
        let changed_keys = mem::take(&mut shared.writing.lock().changed_keys);
        let activity = Activity {
            changed_keys,
            recent_bytes: shared.database().recent_bytes().unwrap_or(0),
        };
        let is_pending = is_forced || is_due(shared);
        let should_start = schedule.should_start(started, is_pending, activity) || is_forced;
        instruments::compaction(is_pending, schedule.is_failing);
        instruments::sorted_files(shared.database().lsm().map_or(0, Lsm::sorted_files));
        if !should_start {
            if started >= next_merge {
                next_merge = try_merge(shared, 0, 0, &|step| on_step(shared, step));
            }
            if let Err(error) = merging::remove_obsolete(shared) {
                tracing::warn!(%error, "failed to delete files of the row store; the next compaction deletes them");
            }
            continue;
        }
        let result = expected_bytes(shared).and_then(|bytes| ensure_space(shared, bytes));
        match result.and_then(|()| compact(shared, &|step| on_step(shared, step))) {
            Ok(()) => schedule.succeeded(Instant::now(), started.elapsed()),
            Err(_) if is_closing(shared) => return,
            Err(error) => {
                tracing::warn!(%error, "failed to compact the row store; will retry");
                schedule.failed(Instant::now(), started.elapsed());
            }
        }
    }
}

/// Performs the merge that is due, if any, and returns the earliest time of the next one. After a success, that is
/// `pause_factor` times its duration from now.
fn try_merge(shared: &Shared, spared: usize, pause_factor: u32, on_step: OnStep<'_>) -> Instant {
    let started = Instant::now();
    let pause = match merging::merge(shared, spared, on_step) {
        Err(error) if !is_closing(shared) => {
            tracing::warn!(%error, "failed to merge the row store's files; will retry");
            MERGE_RETRY_DELAY.max(started.elapsed() * PAUSE_FACTOR)
        }
        Ok(true) => started.elapsed() * pause_factor,
        _ => Duration::ZERO,
    };
    Instant::now() + pause
}

fn is_closing(shared: &Shared) -> bool {
    shared.is_closing.load(Ordering::Relaxed)
}

fn on_step(shared: &Shared, step: &'static str) -> io::Result<()> {
    if is_set(step) {
        tracing::warn!("paused at failpoint {step}");
        while is_set(step) && !is_closing(shared) {
            thread::sleep(POLL_INTERVAL);
        }
    }
    match step {
        COPYING | MERGING if is_closing(shared) => Err(io::ErrorKind::Interrupted.into()),
        COPYING | MERGING => ensure_space(shared, 0),
        _ => Ok(()),
    }
}

fn is_due(shared: &Shared) -> bool {
    let db = shared.database();
    let uncompacted = db.recent_bytes().unwrap_or(0) + db.hidden_bytes();
    uncompacted >= UNCOMPACTED_MIN_BYTES.max(db.base_bytes() / BASE_DIVISOR)
        || database::current_age(&shared.folder).is_some_and(|age| age >= GENERATION_AGE_MAX)
}

/// Estimates the size of the next base file. The estimate is low, so that a nearly full disk can still reclaim the
/// space of removed rows. The free space is checked again during the copy.
fn expected_bytes(shared: &Shared) -> io::Result<u64> {
    let db = shared.database();
    Ok(db.base_bytes().saturating_sub(db.hidden_bytes()) + db.recent_bytes()? / 4)
}

/// Returns the free disk space and the part of it that is reserved, in bytes.
fn disk_space(shared: &Shared) -> io::Result<(u64, u64)> {
    let disk = rustix::fs::statvfs(shared.folder.as_path())?;
    let low = limits::disk_low_bytes(disk.f_blocks.saturating_mul(disk.f_frsize));
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    Ok((free, reserved_bytes(free, low)))
}

/// Returns the space that a copy must leave, given the `low` space at which the node gives up its leadership.
///
/// A copy must not bring the node near that point. Once the node may be past it, only a compaction returns the space of
/// deleted rows, so the copy leaves just enough for the logs. That lasts until the node would accept writes again.
fn reserved_bytes(free: u64, low: u64) -> u64 {
    if free < limits::disk_recovered_bytes(low) {
        low / 4
    } else {
        2 * low
    }
}

/// Returns how many bytes can be written without using the reserve.
fn spare_bytes(shared: &Shared) -> io::Result<u64> {
    disk_space(shared).map(|(free, reserved)| free.saturating_sub(reserved))
}

/// Fails if writing `bytes` would use the reserve.
fn ensure_space(shared: &Shared, bytes: u64) -> io::Result<()> {
    let (free, reserved) = disk_space(shared)?;
    let needed = bytes + reserved;
    if free < needed || is_set(NO_SPACE) {
        let reason = format!("the copy needs at least {needed} bytes of free disk space, but there are {free}");
        return Err(io::Error::new(io::ErrorKind::StorageFull, reason));
    }
    Ok(())
}

/// Replaces a generation that lacks the store's key with an encrypted one. Call it before any other use of the store.
pub(super) fn encrypt(shared: &Shared) -> io::Result<()> {
    if shared.storage_key.is_none() || shared.database().is_encrypted() {
        return Ok(());
    }
    tracing::info!("encrypting the row store");
    ensure_space(shared, expected_bytes(shared)?)?;
    compact(shared, &|step| on_step(shared, step))
}

/// Replaces the current generation with the next one.
fn compact(shared: &Shared, on_step: OnStep<'_>) -> io::Result<()> {
    let started = Instant::now();
    remove_leftovers(shared)?;
    let old = shared.database();
    let new = Arc::new(Database::create(
        &shared.folder,
        old.generation + 1,
        shared.storage_key.clone(),
    )?);
    let mut writing = shared.writing.lock();
    writing.next = Some(Ok(new.clone()));
    if old.lsm().is_some() {
        writing.with_next(Database::start_lsm);
    }
    drop(writing);
    let result = write_base(shared, &old, &new, on_step).and_then(|()| switch(shared, &new, on_step));
    if let Err(error) = result {
        shared.writing.lock().next = None;
        close(new);
        // The next attempt or the next opening removes whatever remains.
        let _ = remove_leftovers(shared);
        return Err(error);
    }
    close(old);
    let (bytes, seconds) = (new.base_bytes(), started.elapsed().as_secs());
    tracing::info!(bytes, seconds, "compacted the row store");
    on_step(SWITCHED)?;
    remove_leftovers(shared)
}

/// Removes all generations but the current one.
fn remove_leftovers(shared: &Shared) -> io::Result<()> {
    // After a failed switch, it is unknown which generation is current on disk.
    shared.fail_stop.check()?;
    let current = shared.database().generation;
    database::remove_generations(&shared.folder, Some(current))
}

/// Closes a generation that is not current. Waits for calls in progress, so that none of them has to close it.
fn close(db: Arc<Database>) {
    while Arc::strong_count(&db) > 1 {
        thread::sleep(POLL_INTERVAL);
    }
    // sled panics if its last sync fails, which is of no consequence for this generation.
    let _ = run_sled(move || {
        drop(db);
        Ok(())
    });
}

/// Copies the content of `old` to the base file of `new`.
fn write_base(shared: &Shared, old: &Database, new: &Database, on_step: OnStep<'_>) -> io::Result<()> {
    let path = database::directory(&shared.folder, new.generation);
    let mut base = BaseWriter::create(&path.join(BASE_FILE), ZSTD_LEVEL, shared.storage_key.as_ref())?;
    let pairs = old.range(&[], None);
    // The scan reads at most the files that exist now.
    let scanned = old.lsm().map_or(0, Lsm::sorted_files);
    let next_merge = Cell::new(Instant::now());
    let report = || {
        if Instant::now() >= next_merge.get() {
            // Merges get at most half of the time, so that the compaction ends however fast rows arrive.
            next_merge.set(try_merge(shared, scanned, 1, on_step));
        }
        merging::remove_obsolete_of_both(shared, new)?;
        on_step(COPYING)
    };
    copy(shared, pairs, &mut base, &report)?;
    base.finish()?;
    sync_dir(&path)?;
    new.open_base()?;
    on_step(COPIED)
}

/// Writes `pairs` to a file. A failed read stops the store, but a failed write or `report` only ends the copy.
fn copy(
    shared: &Shared,
    mut pairs: impl Iterator<Item = sled::Result<Pair>>,
    to: &mut BaseWriter,
    report: &dyn Fn() -> io::Result<()>,
) -> io::Result<()> {
    let (mut copied, mut next_report, mut pacer) = (0, 0, Pacer::default());
    while let Some((key, value)) = shared.guarded("kv_scan", || pairs.next().transpose())? {
        to.push(&key, &value)?;
        copied += key.len() + value.len();
        if copied >= next_report {
            next_report = copied + limits::ROWS_PACE_BYTES;
            report()?;
        }
        pacer.pace();
    }
    Ok(())
}

/// Makes `new` the current generation.
fn switch(shared: &Shared, new: &Arc<Database>, on_step: OnStep<'_>) -> io::Result<()> {
    database::prepare_switch(&shared.folder, new.generation)?;
    // This leaves little to sync while the writer thread waits.
    sync(new)?;
    let mut writing = shared.writing.lock();
    writing.next.take().transpose()?;
    // The schema comes last, so that a database that lost any change since the scan began counts as damaged.
    run_sled(|| new.write_schema())?;
    sync(new)?;
    on_step(SWITCHING)?;
    shared.fail_stop.check()?;
    // After a failure, either generation may be current on disk, so neither may take more writes.
    database::commit_switch(&shared.folder).map_err(|error| shared.fail("kv_sync", &error))?;
    *shared.database.write() = new.clone();
    Ok(())
}

fn sync(db: &Database) -> io::Result<()> {
    run_sled(|| db.flush())?;
    db.file.sync_data()
}

#[cfg(test)]
mod tests;
