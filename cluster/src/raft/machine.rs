//! Implements openraft's state machine with the application's [`StateMachine`], the row store and the snapshot files.
//!
//! A snapshot at index S is created in three steps:
//!
//! 1. Capture the state. This runs on the apply path and must be fast.
//! 2. Make the rows up to S durable.
//! 3. Write and publish the snapshot file.
//!
//! The log is purged up to S only after that, so the effects of every purged entry are on disk, in the snapshot
//! or in rows.

use std::io::{self, Read, Write};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use super::digests::{self, DigestAt, Digests};
use super::entry::{CommandBatch, Replies};
use super::failure::{FailureSlot, Panicked};
use super::log_growth::LogGrowth;
use super::missing_rows::MissingRows;
use super::{Entry, LogId, Snapshot, SnapshotMeta, StoredMembership, TypeConfig};
use crate::codec;
use crate::environment::{Blocking, SnapshotFiles, Spool};
use crate::known_bugs::is_injected;
use crate::limits;
use crate::scheduling::{block_in_place, block_in_place_if};
use crate::state_machine::{Batch, ShardId, SnapshotWriter, StateMachine};
use crate::storage::{LogPosition, RowStore};
use crate::version::{self, Unreadable, Versions};

/// The maximum size of a snapshot header in bytes, which is ample for a membership of several hundred nodes.
const HEAD_MAX_BYTES: usize = 256 << 10;
/// How long a replica applies entries before it lets other tasks run.
const APPLY_SLICE: Duration = Duration::from_millis(2);

/// The header that precedes the application's data in a snapshot: the enabled log version, the Raft metadata and the
/// last entry's timestamp in Unix milliseconds.
pub(crate) type Head = (u16, SnapshotMeta, u64);

/// A replica's progress as of its last applied log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AppliedMark {
    /// The index of the last applied entry.
    pub(crate) index: u64,
    /// The term of the last applied entry.
    pub(crate) term: u64,
    /// The timestamp of the last applied batch, in Unix milliseconds.
    pub(crate) at_ms: u64,
    /// The state digest after the last applied entry.
    pub(crate) digest: u64,
    /// The version of the log format that is enabled as of the last applied entry.
    pub(crate) version: u16,
}

impl Default for AppliedMark {
    /// Returns the progress of a replica that has not applied any entry.
    fn default() -> Self {
        Self {
            index: 0,
            term: 0,
            at_ms: 0,
            digest: 0,
            version: version::FIRST,
        }
    }
}

/// A handle to snapshot data that is passed through openraft.
pub(crate) enum SnapshotFile {
    /// A snapshot that is published in this node's snapshot store.
    Stored {
        /// The position of the last log entry that the snapshot includes.
        position: LogPosition,
    },
    /// A snapshot that was fully received from a peer and is not published yet.
    Received(Box<dyn Spool>),
}

/// The storage handles and shared state that a replica's state machine uses.
#[derive(Clone)]
pub(crate) struct Stores {
    pub(crate) shard: ShardId,
    pub(crate) rows: Arc<dyn RowStore>,
    pub(crate) missing_rows: MissingRows,
    pub(crate) snapshots: Arc<dyn SnapshotFiles>,
    pub(crate) blocking: Blocking,
    pub(crate) failure: FailureSlot,
    /// The versions of the log format that this build supports.
    pub(crate) reads: Versions,
    pub(crate) digests: Digests,
    pub(crate) growth: Arc<LogGrowth>,
    /// A reference-counted token that shows that the replica's storage is in use. Every task that may still write holds
    /// a clone, and the storage is released when the last one is dropped.
    pub(crate) in_use: Arc<()>,
}

pub(crate) struct Machine {
    stores: Stores,
    /// The application's state machine. It is only accessed through `&mut self`, and the mutex exists to make it `Sync`
    /// for openraft.
    user: Mutex<Box<dyn StateMachine>>,
    last_applied: Option<LogId>,
    membership: StoredMembership,
    at_ms: u64,
    /// The enabled version of the log format. See [`crate::version`].
    version: u16,
    mark: watch::Sender<AppliedMark>,
    instruments: Instruments,
}

struct Instruments {
    apply_seconds: metrics::Histogram,
    batch_commands: metrics::Histogram,
}

impl Instruments {
    fn new(shard: ShardId) -> Self {
        let shard = shard.to_string();
        Self {
            apply_seconds: metrics::histogram!("kaiwa_raft_apply_duration_seconds", "shard" => shard.clone()),
            batch_commands: metrics::histogram!("kaiwa_raft_batch_entries", "shard" => shard, "stage" => "apply"),
        }
    }
}

impl Machine {
    /// Creates an empty state machine, which openraft then restores from the newest snapshot and the log.
    pub(crate) fn new(stores: Stores, mut user: Box<dyn StateMachine>, mark: watch::Sender<AppliedMark>) -> Self {
        user.restored_at(0);
        Self {
            instruments: Instruments::new(stores.shard),
            stores,
            user: Mutex::new(user),
            last_applied: None,
            membership: StoredMembership::default(),
            at_ms: 0,
            version: version::FIRST,
            mark,
        }
    }

    fn apply_entry(&mut self, entry: Entry) -> io::Result<Replies> {
        let replies = match &entry.payload {
            EntryPayload::Blank => Replies::default(),
            EntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(entry.log_id), membership.clone());
                let is_cut = |last: LogId| is_forced(last.leader_id.term, entry.log_id.leader_id.term);
                if self.version >= version::LOG_CUTS && self.last_applied.is_some_and(is_cut) {
                    block_in_place(|| self.user.get_mut().log_was_cut());
                }
                Replies::default()
            }
            EntryPayload::Normal(batch) => self.apply_batch(entry.log_id, batch)?,
        };
        self.last_applied = Some(entry.log_id);
        self.publish_mark();
        Ok(replies)
    }

    fn apply_batch(&mut self, id: LogId, batch: &CommandBatch) -> io::Result<Replies> {
        let no_batch = || {
            io::Error::new(
                io::ErrorKind::InvalidData,
                format!("log entry {} is not a valid command batch", id.index),
            )
        };
        let version = batch.version().ok_or_else(no_batch)?;
        // Check the version before decoding, so that an unsupported entry stops the replica instead of being misread.
        self.stores.reads.must_include(version)?;
        let (at_ms, commands) = batch.decode().ok_or_else(no_batch)?;
        let bytes: usize = commands.iter().map(Bytes::len).sum();
        self.stores.growth.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        // A new leader may propose under an older version before it has applied its predecessor's last entries.
        self.version = self.version.max(version);
        // A new leader's clock may be behind its predecessor's, and log time must never go backward.
        self.at_ms = self.at_ms.max(at_ms);
        self.stores.growth.rate.lock().record(self.at_ms, commands.len());
        let started = std::time::Instant::now();
        let batch = Batch {
            index: id.index,
            term: id.leader_id.term,
            at_ms: self.at_ms,
            version: self.version,
            commands: &commands,
        };
        // Without `catch_unwind`, openraft would silently continue without its state machine. The state is never used
        // after a panic.
        let user = self.user.get_mut();
        let apply = || catch_unwind(AssertUnwindSafe(|| user.apply(batch))).map_err(|_| io::Error::other(Panicked));
        let applied = block_in_place_if(bytes >= limits::APPLY_INLINE_MAX_BYTES, apply)?;
        let applied = applied.map_err(|error| Unreadable::Entry {
            index: id.index,
            reason: error.to_string(),
        })?;
        self.instruments.apply_seconds.record(started.elapsed().as_secs_f64());
        self.instruments.batch_commands.record(commands.len() as f64);
        if applied.replies.len() != commands.len() {
            return Err(io::Error::other(format!(
                "the state machine returned {} replies for {} commands",
                applied.replies.len(),
                commands.len()
            )));
        }
        if !applied.rows.is_empty() {
            self.stores.rows.set_log_version(self.version);
            self.stores.rows.write(self.stores.shard, id.index, applied.rows)?;
        }
        if commands.is_empty() {
            self.hash_full_state(id.index);
        }
        Ok(Replies(applied.replies))
    }

    /// Hashes the full state in a low-priority background task and records the result for the checkpoint at `index`.
    fn hash_full_state(&mut self, index: u64) {
        let (state, digests) = (self.user.get_mut().snapshot(), self.stores.digests.clone());
        let (shard, blocking) = (self.stores.shard, self.stores.blocking);
        crate::task::spawn(async move {
            let hash = blocking
                .run_in_background("checkpoint", limits::SNAPSHOT_NICE, move || digests::hash_of(state))
                .await
                .and_then(|hash| hash);
            match hash {
                Ok(digest) => digests.record_full(DigestAt { index, digest }),
                Err(error) => tracing::warn!(%shard, index, %error, "failed to hash the state at a checkpoint"),
            }
        });
    }

    fn publish_mark(&mut self) {
        let (index, term) = self.last_applied.map_or((0, 0), |id| (id.index, id.leader_id.term));
        let digest = self.user.get_mut().digest();
        self.stores.digests.note(DigestAt { index, digest });
        self.mark.send_replace(AppliedMark {
            index,
            term,
            at_ms: self.at_ms,
            digest,
            version: self.version,
        });
    }

    /// Replaces the state with the snapshot in `content`, whose last log ID must match `meta`.
    fn restore(&mut self, meta: &SnapshotMeta, content: &mut dyn Read) -> io::Result<()> {
        let (version, found, at_ms) = read_head(content, self.stores.reads)?;
        if found.last_log_id != meta.last_log_id {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!(
                    "the snapshot's last log ID is {:?}, expected {:?}",
                    found.last_log_id, meta.last_log_id
                ),
            ));
        }
        let mut source = Source { content, failed: false };
        if let Err(error) = self.user.get_mut().restore(&mut source) {
            if source.failed {
                return Err(error);
            }
            // Read to the end, where the checksum is verified, to distinguish a corrupt snapshot from an unknown
            // format.
            io::copy(&mut source, &mut io::sink())?;
            let (index, reason) = (index_of(meta), error.to_string());
            return Err(Unreadable::Snapshot { index, reason }.into());
        }
        self.stores.growth.bytes.store(0, Ordering::Relaxed);
        self.last_applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.at_ms = at_ms;
        self.version = version;
        self.user.get_mut().restored_at(index_of(meta));
        self.publish_mark();
        Ok(())
    }
}

/// Returns whether a membership entry of `term` was written by a promotion or a recovery, given the term of the entry
/// before it. An elected leader begins its term with a blank entry instead.
pub(crate) fn is_forced(previous_term: u64, term: u64) -> bool {
    previous_term < term
}

pub(crate) fn position_of(meta: &SnapshotMeta) -> LogPosition {
    meta.last_log_id.map_or_else(LogPosition::default, super::log::position)
}

pub(crate) fn index_of(meta: &SnapshotMeta) -> u64 {
    meta.last_log_id.map_or(0, |id| id.index)
}

/// Returns a snapshot writer that outputs the content of `spool`, the temporary storage for a snapshot received from a
/// peer.
pub(crate) fn copy_of(mut spool: Box<dyn Spool>) -> SnapshotWriter {
    Box::new(move |out| io::copy(&mut *spool.read()?, out).map(drop))
}

pub(crate) fn write_head(head: &Head, out: &mut dyn Write) -> io::Result<()> {
    let bytes: Bytes = codec::encode(head);
    out.write_all(&(bytes.len() as u32).to_le_bytes())?;
    out.write_all(&bytes)
}

pub(crate) fn read_head(content: &mut dyn Read, reads: Versions) -> io::Result<Head> {
    let malformed =
        |what: String| io::Error::new(io::ErrorKind::InvalidData, format!("invalid snapshot header: {what}"));
    let mut length = [0; 4];
    content.read_exact(&mut length)?;
    let length = u32::from_le_bytes(length) as usize;
    if length > HEAD_MAX_BYTES {
        return Err(malformed(format!(
            "its length of {length} bytes exceeds the size limit"
        )));
    }
    let mut bytes = vec![0; length];
    content.read_exact(&mut bytes)?;
    // The first byte is the log version, as a one-byte varint. Check it first, because the rest of the layout depends
    // on it.
    reads.must_include(bytes.first().copied().unwrap_or_default().into())?;
    codec::decode(&bytes, HEAD_MAX_BYTES).map_err(|error| malformed(error.to_string()))
}

/// A reader of snapshot data that remembers whether a read failed. This distinguishes storage errors from decoding
/// errors.
struct Source<'a> {
    content: &'a mut dyn Read,
    failed: bool,
}

impl Read for Source<'_> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let read = self.content.read(to);
        read.inspect_err(|error| self.failed |= error.kind() != io::ErrorKind::Interrupted)
    }
}

/// A writer that counts the bytes written through it.
struct Counted<'a> {
    out: &'a mut dyn Write,
    bytes: u64,
}

impl Write for Counted<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.out.write(bytes)?;
        self.bytes += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// A copy of a replica's state that is waiting to be written as the newest snapshot. It can be written only once.
pub(crate) struct Builder {
    stores: Stores,
    meta: SnapshotMeta,
    at_ms: u64,
    version: u16,
    digest: u64,
    state: Mutex<Option<SnapshotWriter>>,
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        let built = self.build().await;
        self.stores.failure.note(built)
    }
}

impl Builder {
    async fn build(&mut self) -> io::Result<Snapshot> {
        let state = self.state.get_mut().take().ok_or_else(|| {
            io::Error::other("cannot build the snapshot: each snapshot builder can be used only once")
        })?;
        let (stores, head) = (self.stores.clone(), (self.version, self.meta.clone(), self.at_ms));
        let (position, index, digest) = (position_of(&self.meta), index_of(&self.meta), self.digest);
        let started = std::time::Instant::now();
        let blocking = stores.blocking;
        blocking
            .run_in_background("snapshot", limits::SNAPSHOT_NICE, move || {
                if is_injected("cluster::purge_before_snapshot_durable") {
                    return Ok(());
                }
                stores.rows.barrier(stores.shard, index)?;
                let shard = stores.shard.to_string();
                let write: SnapshotWriter = Box::new(move |out| {
                    let mut counted = Counted { out, bytes: 0 };
                    write_head(&head, &mut counted)?;
                    state(&mut counted)?;
                    metrics::gauge!("kaiwa_raft_snapshot_bytes", "shard" => shard).set(counted.bytes as f64);
                    Ok(())
                });
                stores.snapshots.publish(position, digest, write)
            })
            .await??;
        let seconds = started.elapsed().as_secs_f64();
        metrics::histogram!("kaiwa_raft_snapshot_duration_seconds", "shard" => self.stores.shard.to_string(), "op" => "build")
            .record(seconds);
        self.stores.growth.built_index.store(index, Ordering::Relaxed);
        self.stores.growth.built.notify_one();
        Ok(Snapshot {
            meta: self.meta.clone(),
            snapshot: SnapshotFile::Stored { position },
        })
    }
}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.last_applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut yield_at = Instant::now() + APPLY_SLICE;
        while let Some((entry, responder)) = entries.try_next().await? {
            // A replica that catches up must not keep the commit thread from its other work.
            if Instant::now() >= yield_at {
                tokio::task::yield_now().await;
                yield_at = Instant::now() + APPLY_SLICE;
            }
            let _lock = self.stores.missing_rows.write_lock().await;
            let applied = self.apply_entry(entry);
            let replies = self.stores.failure.note(applied)?;
            if let Some(responder) = responder {
                responder.send(replies);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        self.stores.growth.bytes.store(0, Ordering::Relaxed);
        Builder {
            stores: self.stores.clone(),
            meta: SnapshotMeta {
                last_log_id: self.last_applied,
                last_membership: self.membership.clone(),
            },
            at_ms: self.at_ms,
            version: self.version,
            digest: self.user.get_mut().digest(),
            state: Mutex::new(Some(self.user.get_mut().snapshot())),
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotFile) -> Result<(), io::Error> {
        let installed = self.install(meta, snapshot).await;
        self.stores.failure.note(installed)
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        let found = block_in_place(|| self.current_snapshot());
        self.stores.failure.note(found)
    }
}

impl Machine {
    async fn install(&mut self, meta: &SnapshotMeta, snapshot: SnapshotFile) -> io::Result<()> {
        let index = index_of(meta);
        match snapshot {
            SnapshotFile::Stored { position } => {
                let durable = self.stores.rows.durable_index(self.stores.shard)?;
                if durable < index {
                    return Err(io::Error::new(
                        io::ErrorKind::InvalidData,
                        format!(
                            "cannot install the snapshot at log index {index}: the row store has been flushed to disk only up to index {durable}"
                        ),
                    ));
                }
                let mut content = self.stores.snapshots.open(position)?;
                self.restore(meta, &mut content)
            }
            SnapshotFile::Received(mut spool) => {
                block_in_place(|| self.restore(meta, &mut *spool.read()?))?;
                let stores = self.stores.clone();
                let (position, digest) = (position_of(meta), self.user.get_mut().digest());
                let blocking = stores.blocking;
                blocking
                    .run(move || {
                        stores.rows.barrier(stores.shard, index)?;
                        stores.snapshots.publish(position, digest, copy_of(spool))
                    })
                    .await?
            }
        }
    }

    fn current_snapshot(&self) -> io::Result<Option<Snapshot>> {
        let Some(position) = self.stores.snapshots.newest()? else {
            return Ok(None);
        };
        let (_, meta, _) = read_head(&mut *self.stores.snapshots.open(position)?, self.stores.reads)?;
        Ok(Some(Snapshot {
            meta,
            snapshot: SnapshotFile::Stored { position },
        }))
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;
    use crate::codec::CodecError;
    use crate::raft::log::log_id;
    use crate::raft::network::tests::NoFiles;
    use crate::state_machine::Applied;
    use crate::storage::simulated::{DiskBehavior, SimulatedDisk};

    struct Stateless;

    impl StateMachine for Stateless {
        fn apply(&mut self, _: Batch<'_>) -> Result<Applied, CodecError> {
            Ok(Applied::default())
        }

        fn digest(&self) -> u64 {
            0
        }

        fn snapshot(&mut self) -> SnapshotWriter {
            Box::new(|_| Ok(()))
        }

        fn restore(&mut self, _: &mut dyn Read) -> io::Result<()> {
            Ok(())
        }
    }

    /// A snapshot transfer relies on this, also on a replica that lacks no rows.
    #[tokio::test]
    async fn an_entry_waits_for_the_write_lock_of_the_rows() {
        let missing_rows = MissingRows::default();
        let stores = Stores {
            shard: ShardId(1),
            rows: Arc::new(SimulatedDisk::new(0, DiskBehavior::default()).open_rows()),
            missing_rows: missing_rows.clone(),
            snapshots: Arc::new(NoFiles),
            blocking: Blocking::Inline,
            failure: FailureSlot::default(),
            reads: Versions::up_to(version::FIRST),
            digests: Digests::default(),
            growth: Arc::default(),
            in_use: Arc::default(),
        };
        let (mark, applied) = watch::channel(AppliedMark::default());
        let mut machine = Machine::new(stores, Box::new(Stateless), mark);
        let entry = Entry {
            log_id: log_id(LogPosition {
                term: 1,
                leader: 1,
                index: 5,
            }),
            payload: EntryPayload::Blank,
        };

        let lock = missing_rows.write_lock().await;
        let mut applying = Box::pin(machine.apply(futures::stream::iter([Ok((entry, None))])));
        assert!((&mut applying).now_or_never().is_none());
        assert_eq!(applied.borrow().index, 0);
        drop(lock);
        applying.await.unwrap();
        assert_eq!(applied.borrow().index, 5);
    }
}
