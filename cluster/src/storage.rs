//! Durable storage: Raft logs, snapshot files and the row store (a key-value store on sled and an LSM tree).
//!
//! | Data | Store | Durable once |
//! |---|---|---|
//! | Vote, entries, committed index, purge position | [`LogEngine`], one per shard | The callback runs, after fdatasync |
//! | Snapshots | Checksummed files, one directory per shard | The file is synced and renamed, and the directory is synced |
//! | Rows | [`RowStore`], one per node | [`RowStore::barrier`] returns |
//!
//! A failed fsync is never retried. The store returns the first error from every later call (fail-stop), and can only
//! be reopened as after a crash. A page that failed to write may remain in the page cache, marked as clean. Files are
//! therefore evicted from the cache before they are opened.
//!
//! # Failed writes
//!
//! A failed write stops the replica. The storage adapters record the first error (`raft/failure.rs`), and
//! `shards/maintenance/replica_recovery.rs` acts on it.
//!
//! | Cause | Result |
//! |---|---|
//! | Disk full | The replica closes, and reopens from disk when there is space. If sled failed, all replicas do, to rebuild unwritten rows from their logs. |
//! | Any other storage error | The node stops, and `kaiwa` exits with code 4. |
//! | An internal error | The replica stays closed until the node restarts. Clients are served through other nodes. |
//! | Damage | The node stops likewise, and repairs it when it starts (`shards/maintenance/repair.rs`). |
//!
//! A node with a nearly full disk leads only if no other can, and a leader with a slow disk transfers leadership to a
//! much faster voter. `docs/operators/storage.md` describes the same for operators.
//!
//! # Missing files
//!
//! A replica that has forgotten a vote or an entry must know that, so that it abstains (`raft/abstention.rs`). The
//! evidence for each part is outside it, and is written after the part is durable and before anything depends on it. A
//! crash in between is therefore never mistaken for a loss.
//!
//! | Part | Evidence that it existed |
//! |---|---|
//! | A shard's log and vote | The identity file lists the shard. Saving it first creates the logs of new shards (`identity.rs`). Opening a log never creates one, and a released replica keeps its log. |
//! | The end of a log, and whose log it is | `shards/N.watermark` in the data directory (`storage/log/watermark.rs`) |
//! | The end of a log whose watermark is lost or copied | The applied index of the rows |
//! | Older segments | Offsets are consecutive, and the first entry follows the purge position. |
//! | A snapshot | The log's purge position (`SnapshotFiles::check_covers`) |
//! | Rows | The newest snapshot's index. A complete log rebuilds them. |
//! | The identity file | Its copy, a log that has been used, or rows |
//! | The whole data directory | The peers list the node as a member. |
//!
//! Version 1.0.0 writes the same identity file and ignores the watermark, so a rollback leaves no stale record. A
//! rejoining node creates empty logs before it saves its new epoch. The application's archive and search index need no
//! evidence, because they are fetched or rebuilt.

pub(crate) mod durable_file;
pub mod encryption;
pub(crate) mod flush_times;
pub(crate) mod instruments;
pub mod log;
mod pin;
pub mod rows;
mod rows_codec;
pub mod simulated;
pub mod snapshot;

pub use instruments::Part;
pub use pin::RowPin;
pub(crate) use rows_codec::{rows_newer_than, rows_that, visit_rows};

use std::io;
use std::path::PathBuf;
use std::sync::mpsc;

use bytes::Bytes;

use crate::known_bugs::is_injected;
use crate::limits;
use crate::state_machine::{Row, ShardId};

/// Number of rows that [`RowStore::count`] reads per page.
const COUNT_PAGE_ROWS: usize = 1_000;

/// Returns whether `error` was caused by a lack of disk space, disk quota or file descriptors.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) || lacks_descriptors(error)
}

/// Returns whether `error` means that the process or the system has too many open files.
///
/// The standard library has no error kind for this. `raft-log`, sled's panics and [`durable_file::FailStop`] also
/// discard the error number, so the message is checked as well.
fn lacks_descriptors(error: &io::Error) -> bool {
    [rustix::io::Errno::MFILE, rustix::io::Errno::NFILE]
        .iter()
        .any(|errno| {
            let number = errno.raw_os_error();
            let message = io::Error::from_raw_os_error(number).to_string();
            let words = message.split(" (os error").next().unwrap_or(&message);
            error.raw_os_error() == Some(number) || error.to_string().contains(words)
        })
}

/// An error from opening a log, a snapshot directory or the row store.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The Raft log is damaged beyond an incomplete last write, so votes or acknowledged entries may be lost.
    #[error("the log in {folder} is damaged ({reason}), so votes and acknowledged entries may be missing")]
    DamagedLog {
        /// The shard's log directory.
        folder: PathBuf,
        /// A description of the damage.
        reason: String,
    },
    /// A file or directory that the node had is gone, and cannot be rebuilt from the rest of its data.
    #[error("{what} is missing from {path}")]
    Missing {
        /// A description of the missing part.
        what: String,
        /// The directory that should contain it.
        path: PathBuf,
    },
    /// The log was written by another node or for another shard, or has lost its ID.
    #[error("the log in {folder} is not the one that this node wrote for the shard ({reason})")]
    ForeignLog {
        /// The shard's log directory.
        folder: PathBuf,
        /// The evidence.
        reason: String,
    },
    /// Another process has locked the directory.
    #[error("{folder} is in use by another process")]
    InUse {
        /// The locked directory.
        folder: PathBuf,
    },
    /// An I/O operation failed, with no sign that the data is damaged.
    #[error("cannot open {folder}: {source}")]
    Io {
        /// The directory that was being opened.
        folder: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
}

impl StorageError {
    /// Returns whether data is missing or damaged, as opposed to being out of reach.
    pub fn is_loss(&self) -> bool {
        !matches!(self, Self::InUse { .. } | Self::Io { .. })
    }

    /// Returns the error inside `error` if it [is a loss](Self::is_loss).
    pub fn loss_within(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref::<Self>().filter(|inner| inner.is_loss())
    }
}

impl From<StorageError> for io::Error {
    fn from(error: StorageError) -> Self {
        let kind = match &error {
            StorageError::DamagedLog { .. } | StorageError::Missing { .. } | StorageError::ForeignLog { .. } => {
                io::ErrorKind::InvalidData
            }
            StorageError::InUse { .. } => io::ErrorKind::ResourceBusy,
            StorageError::Io { source, .. } => source.kind(),
        };
        io::Error::new(kind, error)
    }
}

/// A callback that runs once, after fdatasync or with the error that stopped the log engine.
///
/// It runs on the engine's thread, so it must be quick and must not call the engine. If the method that received it
/// returns an error, it may be dropped without being called.
pub type OnFlushed = Box<dyn FnOnce(io::Result<()>) + Send>;

/// Runs a log operation and blocks until it is durable. Intended for offline tools.
///
/// # Errors
///
/// Returns an error if `call` or the flush fails, or if the callback is dropped without being called.
pub fn flushed(call: impl FnOnce(OnFlushed) -> io::Result<()>) -> io::Result<()> {
    let (done, is_done) = mpsc::channel();
    call(Box::new(move |result| _ = done.send(result)))?;
    is_done.recv().map_err(io::Error::other)?
}

/// Works like [`flushed`] without blocking.
pub(crate) async fn durably(call: impl FnOnce(OnFlushed) -> io::Result<()>) -> io::Result<()> {
    let (done, flushed) = tokio::sync::oneshot::channel();
    call(Box::new(move |result| _ = done.send(result)))?;
    flushed.await.map_err(io::Error::other)?
}

/// Injects the deliberate test bug `cluster::ack_before_fsync` (see [`crate::known_bugs`]), which reports a write as
/// durable too early. If the bug is enabled, calls `flushed` immediately and returns a no-op callback. Otherwise
/// returns `flushed` unchanged.
fn early_if_bug_enabled(flushed: OnFlushed) -> OnFlushed {
    if !is_injected("cluster::ack_before_fsync") {
        return flushed;
    }
    flushed(Ok(()));
    Box::new(|_| {})
}

/// The position of an entry in a Raft log. It corresponds to openraft's log ID, with one leader per term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct LogPosition {
    /// The term in which the entry was proposed.
    pub term: u64,
    /// The node ID of the leader that proposed the entry.
    pub leader: u64,
    /// The entry's index in the log.
    pub index: u64,
}

/// The persistent state of a Raft log: the saved vote, and the positions of the last purged, committed and appended
/// entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogState {
    /// The last saved Raft vote, in encoded form.
    pub vote: Option<Bytes>,
    /// The last saved commit position. It is never past `last`.
    pub committed: Option<LogPosition>,
    /// The position of the last purged entry, or `None` if nothing has been purged.
    pub purged: Option<LogPosition>,
    /// The position of the last entry, or `purged` if the log is empty.
    pub last: Option<LogPosition>,
}

/// How sure a node is that its log of a shard lacks votes or entries that it has acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum LogLoss {
    /// The log is valid, but nothing shows that it is the latest. It may be a copy, for example.
    Suspected,
    /// The log was missing or damaged, and was replaced with an empty one.
    Certain,
}

/// The durable Raft log of one shard.
///
/// Votes and entries are written in call order, and recent entries are read from memory. After a failed write, the
/// engine is stopped and every fallible method returns that first error.
pub trait LogEngine: Send + Sync + 'static {
    /// Returns the saved Raft vote and the positions of the last purged, committed and appended entries.
    ///
    /// # Errors
    ///
    /// Returns an error if an earlier failure stopped the engine.
    fn state(&self) -> io::Result<LogState>;
    /// Appends entries with consecutive indexes. They are readable on return, and `flushed` is called once they are
    /// durable.
    ///
    /// # Errors
    ///
    /// Returns [`io::ErrorKind::InvalidInput`] if the entries do not continue the log. Also fails if the write fails or
    /// the engine has stopped.
    fn append(&self, entries: Vec<(LogPosition, Bytes)>, flushed: OnFlushed) -> io::Result<()>;
    /// Removes all entries after `position`, or all entries if it is `None`. `flushed` is called once the change is
    /// durable.
    ///
    /// # Errors
    ///
    /// Returns [`io::ErrorKind::InvalidInput`] if `position` conflicts with the log or precedes the committed or purged
    /// position. Also fails if the write fails or the engine has stopped.
    fn truncate_after(&self, position: Option<LogPosition>, flushed: OnFlushed) -> io::Result<()>;
    /// Removes all entries up to and including `position`. `flushed` is called once the change is durable.
    ///
    /// # Errors
    ///
    /// Returns [`io::ErrorKind::InvalidInput`] if `position` conflicts with committed entries. Also fails if the write
    /// fails or the engine has stopped.
    fn purge(&self, position: LogPosition, flushed: OnFlushed) -> io::Result<()>;
    /// Saves the Raft vote, in order with the entries. `flushed` is called once it is durable.
    ///
    /// # Errors
    ///
    /// Returns an error if the write fails or the engine has stopped.
    fn save_vote(&self, vote: Bytes, flushed: OnFlushed) -> io::Result<()>;
    /// Saves the commit position, in order with the entries. It may not be durable until the next flush.
    ///
    /// # Errors
    ///
    /// Returns an error if the write fails or the engine has stopped.
    fn save_committed(&self, position: Option<LogPosition>) -> io::Result<()>;
    /// Returns the stored entries with indexes in `from..until`, in order.
    ///
    /// # Errors
    ///
    /// Returns an error if an entry is damaged or unreadable, or if the engine has stopped.
    fn read(&self, from: u64, until: u64) -> io::Result<Vec<(LogPosition, Bytes)>>;
    /// Starts a new log file, so that a purge can delete the previous one entirely. Blocks the calling thread.
    ///
    /// # Errors
    ///
    /// Returns an error if a write fails or the engine has stopped.
    fn begin_file(&self) -> io::Result<()> {
        Ok(())
    }
    /// Reads the log's files from the disk and checks them, without stopping the engine. A concurrent purge can make it
    /// fail once.
    ///
    /// # Errors
    ///
    /// Returns an error if a file is missing, damaged or unreadable.
    fn verify(&self) -> io::Result<()> {
        Ok(())
    }
    /// Returns the log's size on disk, in bytes.
    fn bytes(&self) -> u64;
    /// Returns whether the log has a storage key, but starts with entries that were written without it.
    fn awaits_encryption(&self) -> bool {
        false
    }
}

/// The key of a row and the log index that wrote it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowVersion {
    /// The row's key.
    pub key: Vec<u8>,
    /// The index of the log entry that last wrote or deleted the row.
    pub index: u64,
    /// Whether the row is a tombstone.
    pub is_deleted: bool,
}

/// A set of rows for [`RowStore::evict_all`] to remove.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Eviction {
    /// The table of the rows.
    pub table: u8,
    /// The prefix of their keys. No run may contain keys both with and without it.
    pub prefix: Vec<u8>,
    /// Rows that were written after this log index remain.
    pub up_to_index: u64,
}

/// A key-value store that all shards of a node share.
///
/// Reads see every written row, even before it is durable. After a storage failure, the store is stopped and returns
/// that first error until it is reopened.
///
/// A task that serves sockets may read only within [`crate::socket_threads::without_waiting`].
pub trait RowStore: Send + Sync + 'static {
    /// Queues the rows produced by applying log entry `index`.
    ///
    /// Rows are written in order, in background batches, together with the shard's applied index. An index that was
    /// already written is ignored.
    ///
    /// # Errors
    ///
    /// Returns [`io::ErrorKind::InvalidInput`] if a row is too large or is invalid for its table. Also fails if the
    /// store has stopped.
    fn write(&self, shard: ShardId, index: u64, rows: Vec<Row>) -> io::Result<()>;
    /// Tells the store that a shard on this node has enabled log version `version`. The store may from then on write
    /// files that builds without that version refuse to open.
    fn set_log_version(&self, _version: u16) {}
    /// Returns the value of a row, or `None` if the row does not exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the read fails, the row is damaged, or the store has stopped.
    fn get(&self, shard: ShardId, table: u8, key: &[u8]) -> io::Result<Option<Bytes>>;
    /// Returns the log index that last wrote or deleted a row. Returns `None` if there is no such row, or if the store
    /// does not record indexes.
    ///
    /// # Errors
    ///
    /// Fails in the same cases as [`Self::get`].
    fn written_at(&self, _shard: ShardId, _table: u8, _key: &[u8]) -> io::Result<Option<u64>> {
        Ok(None)
    }
    /// Returns up to `limit` key-value pairs with keys in `from..until`, in key order.
    ///
    /// # Errors
    ///
    /// Returns an error if the read fails, a row is damaged, or the store has stopped.
    fn scan(
        &self,
        shard: ShardId,
        table: u8,
        from: &[u8],
        until: &[u8],
        limit: usize,
    ) -> io::Result<Vec<(Vec<u8>, Bytes)>>;
    /// Returns the number of rows whose keys start with `prefix`, and the total size of their keys and values in bytes.
    /// Reads every matching row.
    ///
    /// # Errors
    ///
    /// Fails in the same cases as [`Self::scan`].
    fn count(&self, shard: ShardId, table: u8, prefix: &[u8]) -> io::Result<(u64, u64)> {
        let (mut count, mut bytes) = (0, 0);
        let mut from = prefix.to_vec();
        // This bound sorts after every key with the prefix.
        let until = [prefix, &[u8::MAX; limits::ROW_KEY_MAX_BYTES]].concat();
        loop {
            let page = self.scan(shard, table, &from, &until, COUNT_PAGE_ROWS)?;
            let sizes = page.iter().map(|(key, value)| (key.len() + value.len()) as u64);
            (count, bytes) = (count + page.len() as u64, bytes + sizes.sum::<u64>());
            match page.into_iter().nth(COUNT_PAGE_ROWS - 1) {
                // Continue at the smallest key after `last`.
                Some((last, _)) => from = [&last[..], &[0]].concat(),
                None => return Ok((count, bytes)),
            }
        }
    }
    /// Blocks until the rows that `shard` wrote up to log index `index` are durable. Afterward, [`Self::durable_index`]
    /// is at least `index`.
    ///
    /// These rows must already have been passed to `write` or `import`. Log entries that produced no rows need no
    /// `write` call.
    ///
    /// # Errors
    ///
    /// Returns an error if a write or sync fails, or if the store has stopped.
    fn barrier(&self, shard: ShardId, index: u64) -> io::Result<()>;
    /// Returns the last log index whose rows are durable for `shard`, or 0 if there is none.
    ///
    /// # Errors
    ///
    /// Returns an error if the store has stopped.
    fn durable_index(&self, shard: ShardId) -> io::Result<u64>;
    /// Exports a page of the rows of `shard` that were written at log indexes in `(after, up_to]`, for a backup or
    /// another replica.
    ///
    /// Pass `None` as the first `cursor`. Returns an encoded page of about `max_bytes` and the next cursor, which is
    /// `None` after the last page. A cursor is a full row key: the pages so far cover all smaller keys.
    ///
    /// # Errors
    ///
    /// Returns an error if the read fails, a row is damaged, or the store has stopped.
    fn export(
        &self,
        shard: ShardId,
        after: u64,
        up_to: u64,
        cursor: Option<Vec<u8>>,
        max_bytes: usize,
    ) -> io::Result<(Vec<u8>, Option<Vec<u8>>)>;
    /// Starts to keep the versions of `shard`'s rows that later writes replace, which [`Self::export`] skips. By
    /// default, nothing is kept.
    ///
    /// # Errors
    ///
    /// Returns an error if the store has stopped.
    fn pin(&self, _shard: ShardId) -> io::Result<RowPin> {
        Ok(RowPin::default())
    }
    /// Durably removes what `shard` wrote or imported for log indexes after `index`, so that other entries can take
    /// those indexes. The replica must be closed. By default, nothing is removed.
    ///
    /// # Errors
    ///
    /// Returns an error if a read, write or sync fails, or if the store has stopped.
    fn discard_after(&self, _shard: ShardId, _index: u64) -> io::Result<()> {
        Ok(())
    }
    /// Imports a page from [`Self::export`]. Call [`Self::barrier`] with the snapshot's index to make it durable.
    ///
    /// # Errors
    ///
    /// Returns [`io::ErrorKind::InvalidData`] if the page is damaged. Also fails if the store has stopped.
    fn import(&self, shard: ShardId, exported: &[u8]) -> io::Result<()>;
    /// Queues a row that belongs to no log entry and is never exported. It survives a crash only if all earlier writes
    /// and imports do.
    ///
    /// # Errors
    ///
    /// Returns an error if the row is invalid, or if the store has stopped or does not support this operation.
    fn write_local(&self, _shard: ShardId, _row: Row) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Imports a page whose rows are all newer than any stored row with the same key. If their key range is in use, this
    /// is several times faster than [`Self::import`], which then looks up each row.
    ///
    /// # Errors
    ///
    /// Fails in the same cases as [`Self::import`].
    fn import_newer(&self, shard: ShardId, exported: &[u8]) -> io::Result<()> {
        self.import(shard, exported)
    }
    /// Deletes all rows of `shard` and resets its durable index, syncing the change to disk. Used before the shard's
    /// replica is rebuilt or removed from this node.
    ///
    /// # Errors
    ///
    /// Returns an error if a write or sync fails, or if the store has stopped.
    fn clear(&self, shard: ShardId) -> io::Result<()>;
    /// Deletes expired rows with keys in `from..until` from an append-only table.
    ///
    /// Such a table stores consecutive rows in groups called runs. Only whole runs are deleted, so rows at the end of
    /// the range may remain. The deletion is not replicated, so the rows may reappear if the replica is rebuilt from
    /// the leader.
    ///
    /// # Errors
    ///
    /// Returns an error if a read or write fails, or if the store has stopped.
    fn forget_runs(&self, shard: ShardId, table: u8, from: &[u8], until: &[u8]) -> io::Result<()>;
    /// Deletes the rows whose keys start with `prefix`, and returns the number of rows and runs that it deleted. No run
    /// may contain keys both with and without the prefix.
    ///
    /// The deletion includes rows that are still queued for writing. It is not replicated.
    ///
    /// # Errors
    ///
    /// Returns an error if a read or write fails, or if the store has stopped or does not support this operation.
    fn remove_prefix(&self, _shard: ShardId, _table: u8, _prefix: &[u8]) -> io::Result<usize> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Returns the versions of up to `limit` rows with keys in `from..until`, in key order. Includes tombstones.
    ///
    /// # Errors
    ///
    /// Fails in the same cases as [`Self::scan`].
    fn versions(
        &self,
        shard: ShardId,
        table: u8,
        from: &[u8],
        until: &[u8],
        limit: usize,
    ) -> io::Result<Vec<RowVersion>>;
    /// Removes the rows and tombstones under `prefix` that were written at or before `up_to_index`, and returns the
    /// number of rows and runs that it removed. A run remains whole if it has a newer row.
    ///
    /// The removal is not replicated and leaves no tombstones. An import or a replay of the log can bring the rows back,
    /// and a replica that catches up from this one may keep an older version of them.
    ///
    /// # Errors
    ///
    /// Returns an error if a read or write fails, or if the store has stopped.
    fn evict(&self, shard: ShardId, table: u8, prefix: &[u8], up_to_index: u64) -> io::Result<usize> {
        let prefix = prefix.to_vec();
        self.evict_all(
            shard,
            &[Eviction {
                table,
                prefix,
                up_to_index,
            }],
        )
    }
    /// Performs several evictions in order. This is much faster than calling [`Self::evict`] for each.
    ///
    /// # Errors
    ///
    /// Returns an error if a read or write fails, or if the store has stopped.
    fn evict_all(&self, shard: ShardId, evictions: &[Eviction]) -> io::Result<usize>;
    /// Returns the store's size on disk, in bytes.
    fn bytes(&self) -> u64;
    /// Checks that the store has not stopped after a failure.
    ///
    /// # Errors
    ///
    /// Returns the failure that stopped the store.
    fn check(&self) -> io::Result<()> {
        Ok(())
    }
    /// Reads the store's files from the disk and checks them, without stopping the store. The next opening finds the same
    /// damage. A concurrent compaction can make it fail once.
    ///
    /// `should_continue` is called between steps, and ends the check if it returns `false`.
    ///
    /// # Errors
    ///
    /// Returns an error if a file is missing, damaged or unreadable.
    fn verify(&self, _should_continue: &dyn Fn() -> bool) -> io::Result<()> {
        Ok(())
    }
    /// Reopens the store after a failure. As in crash recovery, rows that were not yet durable may be lost. All
    /// replicas must have stopped using the store first.
    ///
    /// # Errors
    ///
    /// Returns an error if the store is still in use, is damaged, or cannot be opened.
    fn reopen(&self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fd_exhaustion_is_detected_in_wrapped_errors() {
        for errno in [rustix::io::Errno::MFILE, rustix::io::Errno::NFILE] {
            let plain = || io::Error::from(errno);
            let first = durable_file::FailStop::default().fail(&plain());
            let of_storage = io::Error::from(StorageError::Io {
                folder: "data".into(),
                source: plain(),
            });
            let panicked = io::Error::new(io::ErrorKind::InvalidData, format!("sled panicked: {:?}", plain()));
            for error in [plain(), first, of_storage, panicked] {
                assert!(is_full(&error), "{error}");
            }
        }
        assert!(!is_full(&io::Error::from(rustix::io::Errno::IO)));
        assert!(is_full(&io::Error::from(rustix::io::Errno::NOSPC)));
    }
}
