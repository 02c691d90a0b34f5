//! In-memory storage for a simulated node's snapshots and identity file. Both are written atomically.

use std::collections::BTreeMap;
use std::io::{self, Cursor, Read, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;

use super::oracle::Oracle;
use cluster::environment::{IdentityFile, Resync, SnapshotFiles, Spool};
use cluster::state_machine::{ShardId, SnapshotWriter};
use cluster::storage::simulated::SimulatedDisk;
use cluster::storage::{LogLoss, LogPosition, StorageError};

/// The number of snapshots retained: the newest, and a fallback in case it is corrupt.
const RETAINED_SNAPSHOTS: usize = 2;

#[derive(Clone)]
struct Snapshot {
    position: LogPosition,
    content: Bytes,
    /// Whether reading the snapshot fails with a checksum error.
    damaged: bool,
}

#[derive(Default)]
struct Files {
    identity: Option<Bytes>,
    /// Each shard's snapshots, oldest first.
    snapshots: BTreeMap<ShardId, Vec<Snapshot>>,
    resyncs: BTreeMap<ShardId, Resync>,
    losses: BTreeMap<ShardId, LogLoss>,
}

/// A simulated node's snapshots and identity file, which survive crashes.
#[derive(Clone, Default)]
pub(super) struct NodeFiles(Arc<Mutex<Files>>);

impl NodeFiles {
    /// Returns a handle through which the node's current process accesses its files. The handle's operations fail after
    /// a simulated crash clears the `lives` flag.
    pub(super) fn in_life(&self, lives: Arc<AtomicBool>, disk: SimulatedDisk, oracle: Oracle) -> LifeFiles {
        LifeFiles {
            files: self.clone(),
            lives,
            disk,
            oracle,
        }
    }

    /// Marks the shard's newest snapshot as corrupt. Returns `false` if there is no snapshot.
    pub(super) fn damage_newest_snapshot(&self, shard: ShardId) -> bool {
        let mut files = self.0.lock();
        let newest = files
            .snapshots
            .get_mut(&shard)
            .and_then(|snapshots| snapshots.last_mut());
        newest.map(|newest| newest.damaged = true).is_some()
    }

    /// Discards corrupt snapshots, newest first, until it finds an intact one, as the real store does on open. Returns
    /// the log position of that snapshot.
    pub(super) fn set_damaged_aside(&self, shard: ShardId) -> Option<LogPosition> {
        let mut files = self.0.lock();
        let snapshots = files.snapshots.entry(shard).or_default();
        while snapshots.last().is_some_and(|newest| newest.damaged) {
            snapshots.pop();
        }
        snapshots.last().map(|newest| newest.position)
    }

    pub(super) fn keep_only_identity(&self) {
        let mut files = self.0.lock();
        files.snapshots.clear();
        files.resyncs.clear();
    }

    pub(super) fn mark_resync_pending(&self, shard: ShardId, what: Resync) {
        self.0.lock().resyncs.insert(shard, what);
        self.quarantine_all(shard);
    }

    /// Returns whether the node has an identity and no unfinished repair.
    pub(super) fn is_intact(&self) -> bool {
        let files = self.0.lock();
        files.identity.is_some() && files.resyncs.is_empty() && files.losses.is_empty()
    }

    pub(super) fn quarantine_all(&self, shard: ShardId) {
        self.0.lock().snapshots.remove(&shard);
    }
}

#[derive(Clone)]
pub(super) struct LifeFiles {
    files: NodeFiles,
    lives: Arc<AtomicBool>,
    disk: SimulatedDisk,
    oracle: Oracle,
}

impl LifeFiles {
    fn check(&self) -> io::Result<()> {
        match self.lives.load(Ordering::Relaxed) {
            true => Ok(()),
            false => Err(io::Error::other("this node has crashed")),
        }
    }

    fn check_disk_space(&self) -> io::Result<()> {
        self.check()?;
        match self.disk.is_full() {
            false => Ok(()),
            true => Err(io::Error::new(io::ErrorKind::StorageFull, "disk full")),
        }
    }

    pub(super) fn of_shard(&self, shard: ShardId) -> ShardSnapshots {
        ShardSnapshots {
            files: self.clone(),
            shard,
        }
    }
}

impl IdentityFile for LifeFiles {
    fn load(&self) -> io::Result<Option<Bytes>> {
        self.check()?;
        Ok(self.files.0.lock().identity.clone())
    }

    fn save(&self, bytes: &[u8]) -> io::Result<()> {
        self.check_disk_space()?;
        self.files.0.lock().identity = Some(Bytes::copy_from_slice(bytes));
        Ok(())
    }

    fn log_loss(&self, shard: ShardId) -> io::Result<Option<LogLoss>> {
        self.check()?;
        Ok(self.files.0.lock().losses.get(&shard).copied())
    }

    fn set_log_loss(&self, shard: ShardId, loss: Option<LogLoss>) -> io::Result<()> {
        self.check()?;
        let losses = &mut self.files.0.lock().losses;
        losses.remove(&shard);
        losses.extend(loss.map(|loss| (shard, loss)));
        Ok(())
    }

    fn replace_log(&self, shard: ShardId) -> io::Result<()> {
        self.set_log_loss(shard, Some(LogLoss::Certain))?;
        self.disk.empty_log(shard);
        Ok(())
    }
}

pub(super) struct ShardSnapshots {
    files: LifeFiles,
    shard: ShardId,
}

impl SnapshotFiles for ShardSnapshots {
    fn publish(&self, position: LogPosition, _digest: u64, write: SnapshotWriter) -> io::Result<()> {
        let mut content = Vec::new();
        write(&mut content)?;
        self.files.check_disk_space()?;
        let mut files = self.files.files.0.lock();
        let snapshots = files.snapshots.entry(self.shard).or_default();
        if snapshots
            .last()
            .is_none_or(|newest| newest.position.index <= position.index)
        {
            snapshots.push(Snapshot {
                position,
                content: content.into(),
                damaged: false,
            });
            let surplus = snapshots.len().saturating_sub(RETAINED_SNAPSHOTS);
            snapshots.drain(..surplus);
        }
        Ok(())
    }

    fn newest(&self) -> io::Result<Option<LogPosition>> {
        self.files.check()?;
        let files = self.files.files.0.lock();
        let newest = files.snapshots.get(&self.shard).and_then(|snapshots| snapshots.last());
        Ok(newest.map(|newest| newest.position))
    }

    fn open(&self, position: LogPosition) -> io::Result<Box<dyn Read + Send>> {
        self.files.check()?;
        let files = self.files.files.0.lock();
        let mut snapshots = files.snapshots.get(&self.shard).into_iter().flatten();
        match snapshots.find(|snapshot| snapshot.position == position) {
            Some(found) if found.damaged => Err(io::Error::new(io::ErrorKind::InvalidData, "wrong checksum")),
            Some(found) => Ok(Box::new(Cursor::new(found.content.clone()))),
            None => Err(io::Error::new(io::ErrorKind::NotFound, "no such snapshot")),
        }
    }

    fn mark_resync_pending(&self, what: Resync) -> io::Result<()> {
        self.files.check()?;
        self.files.oracle.fired("resync");
        self.files.files.mark_resync_pending(self.shard, what);
        Ok(())
    }

    fn check_covers(&self, purged: Option<LogPosition>) -> io::Result<()> {
        let index = |at: Option<LogPosition>| at.map(|at| at.index);
        if index(self.newest()?) >= index(purged) || self.is_resync_pending()?.is_some() {
            return Ok(());
        }
        let (what, path) = ("a snapshot".to_owned(), "snapshots".into());
        Err(StorageError::Missing { what, path }.into())
    }

    fn mark_resynced(&self) -> io::Result<()> {
        self.files.check()?;
        self.files.files.0.lock().resyncs.remove(&self.shard);
        Ok(())
    }

    fn is_resync_pending(&self) -> io::Result<Option<Resync>> {
        Ok(self.files.files.0.lock().resyncs.get(&self.shard).copied())
    }

    fn spool(&self) -> io::Result<Box<dyn Spool>> {
        self.files.check_disk_space()?;
        self.files.oracle.snapshot_received();
        Ok(Box::new(MemorySpool(Vec::new())))
    }
}

struct MemorySpool(Vec<u8>);

impl Write for MemorySpool {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Spool for MemorySpool {
    fn read(&mut self) -> io::Result<Box<dyn Read + '_>> {
        Ok(Box::new(&self.0[..]))
    }
}
