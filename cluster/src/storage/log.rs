//! The on-disk Raft log, built on the `raft-log` crate, with one directory per shard.
//!
//! `raft-log` syncs once per requested flush, so this module implements group commit. One flush runs at a time, and all
//! appends that arrive during it share the next one. Batches grow with the load, without any artificial delay.
//!
//! ```text
//!   append ──► buffer ──► flush (write, fdatasync) ──► callbacks, in order
//!                 ▲                     │
//!                 └── appended meanwhile: the next flush starts when this one ends
//! ```

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak, mpsc};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::{Condvar, Mutex, RwLock};
use raft_log::api::raft_log_writer::RaftLogWriter;
use raft_log::codeq::OffsetSize;

use self::log_codec::{WalEntry, WalPosition, WalTypes, WalVote};
use self::segments::{CREATED_MARK, WAL_DIR};
use self::watermark::Watermark;
use super::durable_file::{FailStop, create_directory, forget_cached, replace};
use super::{LogEngine, LogPosition, LogState, OnFlushed, StorageError, instruments, is_full};
use crate::known_bugs::is_injected;
use crate::limits;
use crate::scheduling::{block_in_place, block_in_place_if, read_lock, write_lock};
use crate::transport::NodeId;

type RaftLog = raft_log::RaftLog<WalTypes>;

/// An allowance for the framing of the records since the last flush, in bytes.
const SEGMENT_MARGIN_BYTES: usize = 16 << 10;
/// The number of newest entries that are assumed to be in memory.
const CACHED_ENTRIES: u64 = 32;

/// The write-ahead log that stores one shard's Raft entries and vote on disk.
pub struct WalLog {
    shared: Arc<Shared>,
}

struct Shared {
    folder: PathBuf,
    /// The offset at which the last completed flush ends.
    durable_end: AtomicU64,
    watermark: Option<Watermark>,
    inner: RwLock<Inner>,
    /// Buffered writes that will share the next flush. Never lock `inner` while holding this lock.
    waiting: Mutex<Vec<Waiter>>,
    fail_stop: FailStop,
    /// The number of bytes passed to `append` that are not yet flushed to disk.
    unflushed_bytes: Mutex<usize>,
    flushed_some: Condvar,
    fsync_seconds: metrics::Histogram,
    append_seconds: metrics::Histogram,
}

struct Inner {
    /// The underlying `raft-log` instance, or `None` once the log is closed.
    log: Option<RaftLog>,
    in_flight: bool,
    /// The offset of the segment that the last flush ended in, or `None` before the first flush.
    segment: Option<u64>,
    /// An upper estimate of the offset at which the last change ends.
    end: u64,
}

impl Inner {
    /// Returns whether a change of this many bytes may fill the segment. `raft-log` then creates a file on the calling
    /// thread.
    fn may_start_segment(&self, bytes: usize) -> bool {
        let end = self.end + (bytes + SEGMENT_MARGIN_BYTES) as u64;
        self.segment
            .is_none_or(|start| end >= start + limits::LOG_CHUNK_BYTES as u64)
    }
}

struct Waiter {
    since: Instant,
    bytes: usize,
    is_append: bool,
    flushed: OnFlushed,
}

/// A flush in progress. Its callbacks run when it completes, or with an error if `raft-log` stops and drops it.
pub(super) struct FlushDone {
    shared: Weak<Shared>,
    started: Instant,
    /// Whether the flush ends in another segment than the one before it.
    is_new_segment: bool,
    /// The offset at which the flush ends.
    end: u64,
    waiters: Vec<Waiter>,
}

impl raft_log::Callback for FlushDone {
    fn send(mut self, result: io::Result<()>) {
        // This runs on the thread that flushes, so waiting here acts like a hung disk.
        while crate::failpoints::is_set("log::stall") {
            std::thread::sleep(std::time::Duration::from_millis(50));
        }
        let waiters = std::mem::take(&mut self.waiters);
        let Some(shared) = self.shared.upgrade() else {
            return;
        };
        let advance = |watermark: &Watermark| watermark.advance(self.end, self.is_new_segment);
        match result.and_then(|()| shared.watermark.as_ref().map_or(Ok(()), advance)) {
            Err(_) if is_injected("cluster::fsync_error_ignored") => {
                shared.start_next_flush();
                shared.settle(waiters, Ok(()));
            }
            Err(_) if is_injected("cluster::fsync_retried") => {
                shared.waiting.lock().splice(0..0, waiters);
                shared.start_next_flush();
            }
            Ok(()) => {
                shared.fsync_seconds.record(self.started.elapsed());
                shared.durable_end.store(self.end, Ordering::Relaxed);
                shared.start_next_flush();
                shared.settle(waiters, Ok(()));
            }
            Err(error) => shared.fail(waiters, &error),
        }
    }
}

impl Drop for FlushDone {
    fn drop(&mut self) {
        let waiters = std::mem::take(&mut self.waiters);
        if let Some(shared) = self.shared.upgrade().filter(|_| !waiters.is_empty()) {
            shared.fail(waiters, &io::Error::other("the Raft log writer thread stopped"));
        }
    }
}

impl Shared {
    /// Reports the result of a flush to the callback of each write in `waiters`. Also wakes appends that are blocked by
    /// the limit on unflushed bytes.
    fn settle(&self, waiters: Vec<Waiter>, result: Result<(), &io::Error>) {
        let bytes: usize = waiters.iter().map(|waiter| waiter.bytes).sum();
        *self.unflushed_bytes.lock() -= bytes;
        self.flushed_some.notify_all();
        for waiter in waiters {
            if waiter.is_append && result.is_ok() {
                self.append_seconds.record(waiter.since.elapsed());
            }
            (waiter.flushed)(result.map_err(|error| io::Error::new(error.kind(), error.to_string())));
        }
    }

    /// Marks the log as failed and reports the error to all pending writes. May be called with `inner` locked.
    fn fail(&self, waiters: Vec<Waiter>, error: &io::Error) {
        instruments::failed("log_flush", error);
        tracing::error!(%error, "the Raft log failed and rejects writes until it is reopened");
        let first = self.fail_stop.fail(error);
        self.settle(waiters, Err(&first));
        let waiting = std::mem::take(&mut *self.waiting.lock());
        self.settle(waiting, Err(&first));
    }

    /// Starts a flush if writes are waiting. Runs on the writer thread after a successful flush.
    fn start_next_flush(self: &Arc<Self>) {
        let mut inner = self.inner.write();
        inner.in_flight = false;
        if !self.waiting.lock().is_empty() {
            // A failure is reported to the waiters.
            let _ = self.flush(&mut inner);
        }
    }

    /// Asks the writer thread to flush the buffered records, and to call back every pending write when it finishes.
    fn flush(self: &Arc<Self>, inner: &mut Inner) -> io::Result<()> {
        let waiters = std::mem::take(&mut *self.waiting.lock());
        let mut done = FlushDone {
            shared: Arc::downgrade(self),
            started: Instant::now(),
            is_new_segment: false,
            end: 0,
            waiters,
        };
        // If the log is closed or returns an error, dropping `done` fails the waiters.
        let log = inner
            .log
            .as_mut()
            .ok_or_else(|| io::Error::other("the Raft log is closed"))?;
        if let Some(vote) = log.log_state().vote() {
            let mark = vote.next_flush();
            log.save_vote(mark)?;
        }
        // An empty append only returns the position of the last record.
        done.end = log.append([])?.end().0;
        inner.end = done.end;
        // `newest_segment` is too slow for every flush.
        if inner
            .segment
            .is_none_or(|start| done.end >= start + limits::LOG_CHUNK_BYTES as u64)
        {
            let newest = newest_segment(log);
            done.is_new_segment = inner.segment.replace(newest) != Some(newest);
        }
        inner.in_flight = true;
        log.flush(true, Some(done))
    }
}

impl WalLog {
    /// Returns whether `folder` has the marker of a completely created log.
    pub(crate) fn exists(folder: &Path) -> bool {
        folder.join(CREATED_MARK).exists()
    }

    /// Checks that `folder` has the log of `node`, with every write that the file `watermark` records. Changes nothing,
    /// and reads only the end of the log. Returns the offset up to which the log is known to be durable.
    pub(crate) fn check(folder: &Path, watermark: &Path, node: NodeId) -> Result<u64, StorageError> {
        if segments::is_created(folder)? {
            return Watermark::check(folder, watermark, node);
        }
        let what = match folder.join(WAL_DIR).exists() {
            true => format!("the file `{CREATED_MARK}`"),
            false => "the Raft log".to_owned(),
        };
        let path = folder.to_owned();
        Err(StorageError::Missing { what, path })
    }

    /// Returns whether the log in `folder` has a suspected loss, or gets one when it is opened. Changes nothing.
    pub(crate) fn is_suspected(folder: &Path, watermark: &Path) -> io::Result<bool> {
        Watermark::is_suspected(folder, watermark)
    }

    /// Works like [`Self::open`], but fails unless [`Self::check`] passes, and keeps the file `watermark` up to date. The
    /// file must be outside `folder`.
    pub(crate) fn open_existing(folder: &Path, watermark: &Path, node: NodeId) -> Result<Self, StorageError> {
        // This comes first, because opening repairs what looks like a torn write.
        let durable_end = Self::check(folder, watermark, node)?;
        Self::open_with(folder, durable_end, || {
            Watermark::open(folder, watermark, node).map(Some)
        })
    }

    /// Opens the shard log in `folder`, or creates it if there is none.
    ///
    /// An incomplete last write, which was never acknowledged, is truncated. All remaining entries are durable on
    /// return.
    ///
    /// # Errors
    ///
    /// Returns an error if the log is damaged, a segment before its last is missing, another process has it open, or an I/O
    /// operation fails.
    pub fn open(folder: &Path) -> Result<Self, StorageError> {
        Self::open_with(folder, 0, || Ok(None))
    }

    fn open_with(
        folder: &Path,
        durable_end: u64,
        open_watermark: impl FnOnce() -> io::Result<Option<Watermark>>,
    ) -> Result<Self, StorageError> {
        let failed = |source| StorageError::Io {
            folder: folder.to_owned(),
            source,
        };
        let is_created = segments::is_created(folder)?;
        let wal_dir = folder.join(WAL_DIR);
        create_directory(&wal_dir).map_err(failed)?;
        for segment in segments::list(&wal_dir).map_err(failed)? {
            forget_cached(&segment).map_err(failed)?;
        }
        let log = torn::open(&wal_dir, durable_end).map_err(|error| open_error(folder, error))?;
        if !has_oldest_segment(&log, folder).map_err(|error| open_error(folder, error))? {
            return Err(segments::damaged(
                folder,
                format!("its oldest file in `{WAL_DIR}` is missing"),
            ));
        }
        let shared = Shared {
            folder: folder.to_owned(),
            durable_end: AtomicU64::new(0),
            watermark: open_watermark().map_err(failed)?,
            inner: RwLock::new(Inner {
                log: Some(log),
                in_flight: false,
                segment: None,
                end: 0,
            }),
            waiting: Mutex::default(),
            fail_stop: FailStop::default(),
            unflushed_bytes: Mutex::default(),
            flushed_some: Condvar::new(),
            fsync_seconds: instruments::fsync_seconds("log"),
            append_seconds: instruments::append_seconds(),
        };
        let engine = Self {
            shared: Arc::new(shared),
        };
        // Sync now, so that everything that was read back is durable before the node relies on it.
        engine.change_and_wait(|_| Ok(())).map_err(failed)?;
        if !is_created {
            replace(folder, CREATED_MARK, &[]).map_err(failed)?;
        }
        Ok(engine)
    }

    /// Applies a change to the log and blocks until it and all earlier changes are durable.
    fn change_and_wait(&self, change: impl FnOnce(&mut RaftLog) -> io::Result<()>) -> io::Result<()> {
        let (sender, receiver) = mpsc::sync_channel(1);
        self.change(0, false, Box::new(move |result| drop(sender.send(result))), change)?;
        receiver
            .recv()
            .map_err(|_| io::Error::other("the Raft log writer thread stopped"))?
    }

    /// Applies a change to the log and includes it in the next flush.
    fn change(
        &self,
        bytes: usize,
        is_append: bool,
        flushed: OnFlushed,
        change: impl FnOnce(&mut RaftLog) -> io::Result<()>,
    ) -> io::Result<()> {
        let shared = &self.shared;
        let since = Instant::now();
        let mut inner = write_lock(&shared.inner);
        shared.fail_stop.check()?;
        let may_wait = inner.may_start_segment(bytes);
        inner.end += bytes as u64;
        let log = inner
            .log
            .as_mut()
            .ok_or_else(|| io::Error::other("the Raft log is closed"))?;
        block_in_place_if(may_wait, || change(log)).inspect_err(|error| self.stop_unless_refused(error))?;
        let flushed = super::early_if_bug_enabled(flushed);
        *shared.unflushed_bytes.lock() += bytes;
        shared.waiting.lock().push(Waiter {
            since,
            bytes,
            is_append,
            flushed,
        });
        if !inner.in_flight {
            return block_in_place_if(inner.may_start_segment(0), || shared.flush(&mut inner));
        }
        // The log may have failed between the first check and the push, which would miss this waiter.
        if let Err(first) = shared.fail_stop.check() {
            let waiting = std::mem::take(&mut *shared.waiting.lock());
            shared.settle(waiting, Err(&first));
            return Err(first);
        }
        Ok(())
    }

    /// Marks the log as failed unless the error is `InvalidInput`. A rejected change has no effect, but any other error
    /// leaves the log's state unknown.
    fn stop_unless_refused(&self, error: &io::Error) {
        if error.kind() != io::ErrorKind::InvalidInput {
            self.shared.fail(Vec::new(), error);
        }
    }

    /// Blocks while more than [`limits::LOG_UNFLUSHED_MAX_BYTES`] are waiting to be flushed.
    fn wait_for_capacity(&self) -> io::Result<()> {
        let mut unflushed = self.shared.unflushed_bytes.lock();
        while *unflushed > limits::LOG_UNFLUSHED_MAX_BYTES {
            self.shared.fail_stop.check()?;
            let flushed_some = &self.shared.flushed_some;
            block_in_place(|| flushed_some.wait_for(&mut unflushed, Duration::from_secs(1)));
        }
        Ok(())
    }

    fn with_log<T>(&self, look: impl FnOnce(&RaftLog) -> io::Result<T>) -> io::Result<T> {
        self.shared.fail_stop.check()?;
        let inner = read_lock(&self.shared.inner);
        look(
            inner
                .log
                .as_ref()
                .ok_or_else(|| io::Error::other("the Raft log is closed"))?,
        )
    }
}

impl Drop for WalLog {
    /// Flushes pending writes and waits for them, so that the log can be reopened immediately.
    fn drop(&mut self) {
        let mut inner = write_lock(&self.shared.inner);
        if !self.shared.waiting.lock().is_empty() {
            let _ = self.shared.flush(&mut inner);
        }
        let log = inner.log.take();
        // The writer's last callbacks lock `inner`.
        drop(inner);
        block_in_place(|| drop(log));
    }
}

impl LogEngine for WalLog {
    fn state(&self) -> io::Result<LogState> {
        self.with_log(|log| {
            let state = log.log_state();
            let position = |position: Option<&WalPosition>| position.map(|position| position.0);
            let last = position(state.last());
            Ok(LogState {
                vote: state.vote().map(|vote| vote.bytes.clone()),
                committed: position(state.committed()).min(last),
                purged: position(state.purged()),
                last,
            })
        })
    }

    fn append(&self, entries: Vec<(LogPosition, Bytes)>, flushed: OnFlushed) -> io::Result<()> {
        self.wait_for_capacity()?;
        let bytes = entries.iter().map(|(_, bytes)| bytes.len()).sum();
        self.change(bytes, true, flushed, |log| {
            let mut last = log.log_state().last().map(|last| last.0);
            for (position, _) in &entries {
                if last.is_some_and(|last| position.index != last.index + 1 || *position <= last) {
                    return Err(refused(format!(
                        "cannot append to the Raft log: entry {position:?} does not follow the last entry, {last:?}"
                    )));
                }
                last = Some(*position);
            }
            let entries = entries
                .into_iter()
                .map(|(position, bytes)| (WalPosition(position), WalEntry(bytes)));
            log.append(entries).map(drop)
        })
    }

    fn truncate_after(&self, position: Option<LogPosition>, flushed: OnFlushed) -> io::Result<()> {
        self.change(0, false, flushed, |log| {
            let state = log.log_state();
            let purged = state.purged().map(|purged| purged.0);
            let keep = position.or(purged);
            if keep.map(|keep| keep.index) < purged.map(|purged| purged.index) {
                return Err(refused(format!(
                    "cannot truncate the Raft log after {keep:?}: it is already purged up to {purged:?}"
                )));
            }
            if state.last().map(|last| last.0.index) <= keep.map(|keep| keep.index) {
                return Ok(());
            }
            if let Some(keep) = keep.filter(|keep| Some(*keep) != purged)
                && position_at(log, keep.index)? != Some(keep)
            {
                return Err(refused(format!(
                    "cannot truncate the Raft log after {keep:?}: the entry was not found"
                )));
            }
            if keep < state.committed().map(|committed| committed.0) {
                return Err(refused(format!(
                    "cannot truncate the Raft log after {keep:?}: later entries are committed"
                )));
            }
            log.truncate(keep.map_or(0, |keep| keep.index + 1)).map(drop)
        })
    }

    fn purge(&self, position: LogPosition, flushed: OnFlushed) -> io::Result<()> {
        self.change(0, false, flushed, |log| {
            let state = log.log_state();
            let purged = state.purged().map(|purged| purged.0);
            if purged.is_some_and(|purged| position.index <= purged.index) {
                return Ok(());
            }
            let committed = state.committed().map(|committed| committed.0);
            if purged
                .max(committed)
                .is_some_and(|settled| position.index > settled.index && position < settled)
            {
                return Err(refused(format!(
                    "cannot purge the Raft log up to {position:?}: an earlier entry has a higher committed term"
                )));
            }
            // The snapshot may conflict with the uncommitted tail of the log. If so, truncate the tail first.
            let conflicts = match state.last() {
                Some(last) if last.0.index >= position.index => position_at(log, position.index)? != Some(position),
                Some(last) => last.0 > position,
                None => false,
            };
            if conflicts {
                if purged < state.committed().map(|committed| committed.0) {
                    return Err(refused(format!(
                        "cannot purge the Raft log up to {position:?}: it conflicts with committed entries"
                    )));
                }
                log.truncate(purged.map_or(0, |purged| purged.index + 1))?;
            }
            let before = log.stat().closed_chunks;
            log.purge(WalPosition(position))?;
            let oldest = oldest_segment(log);
            let purged = before.iter().map(|chunk| chunk.global_start);
            segments::free_in_background(&self.shared.folder, purged.filter(|start| *start < oldest));
            Ok(())
        })
    }

    fn save_vote(&self, vote: Bytes, flushed: OnFlushed) -> io::Result<()> {
        self.change(0, false, flushed, |log| {
            let vote = WalVote::after(log.log_state().vote(), vote);
            log.save_vote(vote).map(drop)
        })
    }

    /// Saves the position of the last committed entry with the next flush. Ignores a position that is not in this log,
    /// so the saved position never points past the end of the log.
    fn save_committed(&self, position: Option<LogPosition>) -> io::Result<()> {
        let Some(position) = position else { return Ok(()) };
        let mut inner = write_lock(&self.shared.inner);
        self.shared.fail_stop.check()?;
        let may_wait = inner.may_start_segment(0);
        let log = inner
            .log
            .as_mut()
            .ok_or_else(|| io::Error::other("the Raft log is closed"))?;
        let state = log.log_state();
        if state.committed().is_some_and(|committed| position <= committed.0) {
            return Ok(());
        }
        let is_held = state.purged().is_some_and(|purged| purged.0 == position)
            || position_at(log, position.index)? == Some(position);
        if is_held {
            block_in_place_if(may_wait, || log.commit(WalPosition(position)))
                .inspect_err(|error| self.stop_unless_refused(error))?;
        }
        Ok(())
    }

    fn read(&self, from: u64, until: u64) -> io::Result<Vec<(LogPosition, Bytes)>> {
        let read = self.with_log(|log| {
            let last = log.log_state().last().map_or(0, |last| last.0.index);
            block_in_place_if(from.saturating_add(CACHED_ENTRIES) < last, || {
                let entries = log.read(from, until.max(from));
                entries
                    .map(|entry| entry.map(|(position, entry)| (position.0, entry.0)))
                    .collect()
            })
        });
        read.inspect_err(|error: &io::Error| {
            if matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof) {
                instruments::corruption("log");
                self.shared.fail(Vec::new(), error);
            }
        })
    }

    /// Forces the log to start a new file by padding the current one, because `raft-log` only rotates a full file. The
    /// padding is written in small steps to avoid delaying appends.
    fn begin_file(&self) -> io::Result<()> {
        let newest = || self.with_log(|log| Ok(newest_segment(log)));
        let before = newest()?;
        while newest()? == before {
            self.change_and_wait(|log| {
                (0..limits::LOG_PADDING_RECORDS).try_for_each(|_| {
                    let known = log.log_state().clone();
                    log.update_state(known).map(drop)
                })
            })?;
        }
        Ok(())
    }

    fn verify(&self) -> io::Result<()> {
        let durable_end = self.shared.durable_end.load(Ordering::Relaxed);
        let stat = self.with_log(|log| Ok(log.stat()))?;
        for chunk in stat.closed_chunks.iter().chain([&stat.open_chunk]) {
            let bytes = chunk.global_end.min(durable_end).saturating_sub(chunk.global_start);
            if bytes > 0 {
                segments::verify(&segments::path(&self.shared.folder, chunk.global_start), bytes)?;
            }
        }
        Ok(())
    }

    fn bytes(&self) -> u64 {
        self.with_log(|log| Ok(log.on_disk_size())).unwrap_or(0)
    }
}

fn refused(reason: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, reason)
}

fn position_at(log: &RaftLog, index: u64) -> io::Result<Option<LogPosition>> {
    let entry = log.read(index, index + 1).next().transpose()?;
    Ok(entry.map(|(position, _)| position.0))
}

fn wal_config(wal_dir: &Path) -> raft_log::Config {
    let mut config = raft_log::Config::new(wal_dir.display());
    config.log_cache_capacity = Some(limits::LOG_CACHE_BYTES);
    config.wal.chunk_max_size = Some(limits::LOG_CHUNK_BYTES);
    config.wal.read_buffer_size = Some(1 << 20);
    // The default waits 1 ms to batch writes. Here writes accumulate during the previous flush instead.
    config.wal.flush_batch_wait = Some(Duration::ZERO);
    // `wait_for_capacity` applies backpressure. The crate's own limit would block the writer thread, which starts the
    // next flush.
    config.wal.flush_queue_max_bytes = Some(usize::MAX / 2);
    config
}

/// Returns the offset of the first segment that has not been purged.
fn oldest_segment(log: &RaftLog) -> u64 {
    let stat = log.stat();
    stat.closed_chunks.first().unwrap_or(&stat.open_chunk).global_start
}

/// Returns the offset of the segment that receives the log's writes.
fn newest_segment(log: &RaftLog) -> u64 {
    log.stat().open_chunk.chunk_id.offset()
}

/// Returns whether the log still has the segment with its first entry. Only a purge deletes segments.
fn has_oldest_segment(log: &RaftLog, folder: &Path) -> io::Result<bool> {
    let state = log.log_state();
    match state.purged() {
        None => segments::path(folder, 0).try_exists(),
        Some(purged) if state.last() <= Some(purged) => Ok(true),
        Some(purged) => Ok(position_at(log, purged.0.index + 1)?.is_some()),
    }
}

/// Classifies an error from opening the log as a lock conflict, an I/O error or damage.
fn open_error(folder: &Path, error: io::Error) -> StorageError {
    use io::ErrorKind as Kind;
    let folder = folder.to_owned();
    match error.kind() {
        Kind::WouldBlock => StorageError::InUse { folder },
        Kind::NotFound
        | Kind::PermissionDenied
        | Kind::ReadOnlyFilesystem
        | Kind::StorageFull
        | Kind::QuotaExceeded
        | Kind::OutOfMemory
        | Kind::InvalidInput => StorageError::Io { folder, source: error },
        _ if is_full(&error) => StorageError::Io { folder, source: error },
        // Unreadable sectors also end up here.
        _ => segments::damaged(&folder, error.to_string()),
    }
}

mod log_codec;
pub(crate) mod loss;
mod segments;
mod torn;
mod watermark;

#[cfg(test)]
mod tests;
