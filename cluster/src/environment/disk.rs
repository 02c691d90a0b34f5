//! The production environment: a data directory, TCP connections and the system clock.
//!
//! ```text
//!   <data>/format                the data format, written first
//!   <data>/identity              the cluster ID, the shards that have a log, and the local replicas
//!   <data>/*.copy                a second copy of each of those two
//!   <data>/storage-key           the wrapped key of an encrypted directory (`storage/encryption/key_files.rs`)
//!   <data>/shards/<n>/log        the Raft log and vote (raft-log), kept after the replica has moved away
//!   <data>/shards/<n>/snapshots
//!   <data>/shards/<n>/refill     the scope of a pending resync, if any
//!   <data>/shards/<n>.watermark  which log is this node's, and how far it reaches
//!   <data>/rows                  the row store (`storage/rows/database.rs`)
//!   <data>/diverged-<epoch>      the data that a fenced node had before it rejoined
//!   <data>/storage-failed        why the node stopped, until the next start logs it (`node/core/server/src/lib.rs`)
//! ```

mod encrypted_log;
mod identity_copy;

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use rand::Rng;

use self::encrypted_log::EncryptedLog;
use self::identity_copy::IdentityCopy;
use super::{Blocking, Environment, IdentityFile, Links, Resync, SnapshotFiles, Spool};
use crate::config::Config;
use crate::error::StartError;
use crate::format::identity_content;
use crate::scheduling::block_in_place;
use crate::state_machine::{ShardId, SnapshotWriter};
use crate::status::ClusterId;
use crate::storage::durable_file::{replace, retry_on_fd_exhaustion, sync_dir};
use crate::storage::encryption::{self, StorageKey};
use crate::storage::instruments::{self, Part};
use crate::storage::log::{WalLog, loss};
use crate::storage::rows::{ReopenedRows, RowsOpened, SledRows};
use crate::storage::snapshot::{SnapshotMeta, SnapshotStore};
use crate::storage::{LogEngine, LogLoss, LogPosition, LogState, RowStore, StorageError};
use crate::transport::tcp::TcpTransport;
use crate::transport::tls::TlsError;
use crate::transport::{NodeId, Transport};

const IDENTITY: &str = "identity";
/// A copy of the identity file. Without either, a node cannot tell which cluster its data belongs to.
const IDENTITY_COPY: &str = "identity.copy";
/// The name of a marker file that says a replica must be rebuilt from the leader. It lists the data to fetch and is
/// stored next to the shard's snapshot directory.
const RESYNC_MARKER: &str = "refill";
const RESYNC_STATE: &str = "state";
const RESYNC_ALL: &str = "state and rows";
/// Snapshots retained per shard: the newest, and a fallback in case the newest is damaged.
const SNAPSHOTS_RETAINED: usize = 2;
/// The context in which snapshots and their temporary copies are encrypted.
const SNAPSHOT_CONTEXT: &[u8] = b"snapshot";

impl Environment {
    /// Opens a data directory whose format has been checked. `has_peers` says whether it can be repaired from other nodes.
    pub(crate) fn on_disk(config: &Config, has_peers: bool) -> Result<Self, StartError> {
        let data = config.data_dir.clone();
        let rows = open_rows(&data, config.node, has_peers, config.storage_key.as_ref())?;
        let (log_key, snapshot_key) = (config.storage_key.clone(), config.storage_key.clone());
        let (log_data, snapshot_data) = (data.clone(), data.clone());
        let (node, format, listen, tls) = (config.node, config.format, config.listen, config.tls.clone());
        Ok(Self {
            open_log: Arc::new(move |shard| {
                let log = open_log(&log_data, shard, node)?;
                Ok(match log_key.clone() {
                    Some(key) => Arc::new(EncryptedLog { log, key }) as Arc<dyn LogEngine>,
                    None => Arc::new(log) as Arc<dyn LogEngine>,
                })
            }),
            open_snapshots: Arc::new(move |shard| {
                Ok(
                    Arc::new(DirSnapshots::open(&snapshot_data, shard, snapshot_key.as_ref())?)
                        as Arc<dyn SnapshotFiles>,
                )
            }),
            rows,
            identity: Arc::new(IdentityOnDisk { folder: data }),
            connect: Box::new(move |handler| {
                let incarnation = rand::rng().random();
                let transport = TcpTransport::start(node, format, listen, tls.as_ref(), incarnation, handler)
                    .map_err(|error| StartError::Links(error.to_string()))?;
                Ok(Box::new(TcpLinks(transport)) as Box<dyn Links>)
            }),
            wall_clock: Arc::new(wall_ms),
            blocking: Blocking::Threads,
            leader_restore: Some(false),
        })
    }
}

fn wall_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_millis() as u64)
}

fn shard_dir(data: &Path, shard: ShardId) -> PathBuf {
    data.join("shards").join(shard.to_string())
}

fn log_dir(data: &Path, shard: ShardId) -> PathBuf {
    shard_dir(data, shard).join("log")
}

fn watermark_file(data: &Path, shard: ShardId) -> PathBuf {
    shard_dir(data, shard).with_extension("watermark")
}

fn open_log(data: &Path, shard: ShardId, node: NodeId) -> Result<WalLog, StorageError> {
    WalLog::open_existing(&log_dir(data, shard), &watermark_file(data, shard), node)
}

/// Deletes the newest file of a shard's log if all of its entries are purged. A missing or damaged log is left alone.
pub(crate) fn delete_purged_log_files(data: &Path, shard: ShardId, node: NodeId) -> io::Result<()> {
    if !log_dir(data, shard).try_exists()? {
        return Ok(());
    }
    match open_log(data, shard, node) {
        // Closing a file deletes it if it has no other entries.
        Ok(log) => log.begin_file(),
        Err(error) if error.is_loss() => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Returns whether a shard's log may be older than what the node has acknowledged, without opening it.
pub(crate) fn is_log_suspected(data: &Path, shard: ShardId) -> io::Result<bool> {
    WalLog::is_suspected(&log_dir(data, shard), &watermark_file(data, shard))
}

/// Returns the shards that have the directory `name`.
fn shards_with(data: &Path, name: &str) -> io::Result<Vec<ShardId>> {
    let dirs = match fs::read_dir(data.join("shards")) {
        Ok(dirs) => dirs.collect::<io::Result<Vec<_>>>()?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        Err(error) => return Err(error),
    };
    let dirs = dirs.iter().filter(|dir| dir.path().join(name).is_dir());
    let shards = dirs.filter_map(|dir| dir.file_name().to_str()?.parse().ok().map(ShardId));
    Ok(shards.collect())
}

fn missing_identity(data: &Path) -> io::Error {
    let why = format!(
        "the file `{IDENTITY}` and its copy are missing from {}, so its data belongs to no known cluster. If they were \
         moved, put them back. If a restore into this directory was interrupted, run it again. Otherwise, empty the \
         directory: a node with peers is then repaired from them, and a single node needs `kaiwa restore`",
        data.display()
    );
    io::Error::new(io::ErrorKind::InvalidData, why)
}

/// Checks that a data directory without an identity has no logs either. Changes nothing.
pub(crate) fn check_no_logs(data: &Path) -> io::Result<()> {
    match shards_with(data, "log")?.is_empty() {
        true => Ok(()),
        false => Err(missing_identity(data)),
    }
}

/// Checks that a replica that has been opened still has its snapshot directory. Changes nothing.
pub(crate) fn check_snapshot_dir(data: &Path, shard: ShardId) -> io::Result<()> {
    let path = shard_dir(data, shard);
    if watermark_file(data, shard).try_exists()? && !path.join("snapshots").try_exists()? {
        let what = "the directory `snapshots`".to_owned();
        return Err(StorageError::Missing { what, path }.into());
    }
    Ok(())
}

/// Opens the node's on-disk key-value store (the row store).
///
/// If the store is damaged or missing, it is moved aside together with the snapshots that depend on it. Its data is then
/// rebuilt by replaying the Raft logs. A shard whose log lacks entries that the replay needs is marked for a resync, which
/// fails on a single node.
///
/// With a `key`, rows and snapshots that were written without one are encrypted first.
fn open_rows(
    data: &Path,
    node: NodeId,
    has_peers: bool,
    key: Option<&StorageKey>,
) -> Result<Arc<dyn RowStore>, StartError> {
    let existed = data.join("rows").try_exists()?;
    let (rows, is_lost) = match SledRows::open_with_key(&data.join("rows"), key.cloned()).map_err(io::Error::from)? {
        RowsOpened::Ready(rows) => (rows, false),
        RowsOpened::Resync {
            rows,
            quarantine,
            reason,
        } => {
            tracing::error!(reason, ?quarantine, "quarantined the damaged row store");
            (rows, true)
        }
    };
    let folder = data.to_owned();
    let has_identity = IdentityOnDisk { folder }.load()?.is_some();
    // A new cluster would reuse the log indexes of these rows.
    if !rows.is_empty() && !data.join("shards").try_exists()? && !has_identity {
        return Err(missing_identity(data).into());
    }
    let mut is_repaired = is_lost;
    for shard in shards_with(data, "snapshots")? {
        let snapshots = DirSnapshots::open(data, shard, key)?;
        snapshots.encrypt_newest()?;
        let newest = snapshots.newest()?.map_or(0, |newest| newest.index);
        if rows.durable_index(shard)? >= newest {
            continue;
        }
        // A snapshot from a leader or a backup is ahead of the log until the log is purged.
        let is_complete =
            |state: LogState| state.purged.is_none() && state.last.is_some_and(|last| last.index >= newest);
        let can_replay = match open_log(data, shard, node) {
            Ok(log) => is_complete(log.state()?),
            Err(error) if error.is_loss() => false,
            Err(error) => return Err(io::Error::from(error).into()),
        };
        if can_replay {
            snapshots.store.quarantine_all()?;
        } else if has_peers {
            snapshots.mark_resync_pending(Resync::StateAndRows)?;
        } else {
            if !existed {
                // The new, empty store would be in the way of the one that the operator puts back.
                drop(rows);
                fs::remove_dir_all(data.join("rows"))?;
            }
            let what = format!("an intact copy of data that the log of shard {shard} cannot rebuild");
            let path = data.join("rows");
            return Err(io::Error::from(StorageError::Missing { what, path }).into());
        }
        is_repaired = true;
    }
    if is_repaired {
        instruments::repair(Part::Rows, &"rows are missing or damaged");
    }
    Ok(Arc::new(ReopenedRows::new(data.join("rows"), rows)))
}

/// Returns the data directory's disk usage in bytes, split into Raft logs (`log`), snapshots (`snapshots`) and the
/// key-value store (`kv`). Unreadable files count as 0.
pub(crate) fn bytes_by_kind(data: &Path) -> [(&'static str, u64); 3] {
    let shards: Vec<PathBuf> = entries(&data.join("shards")).map(|shard| shard.path()).collect();
    let of_all = |kind: &str| shards.iter().map(|shard| bytes_in(&shard.join(kind))).sum();
    [
        ("log", of_all("log")),
        ("snapshots", of_all("snapshots")),
        ("kv", bytes_in(&data.join("rows"))),
    ]
}

fn entries(dir: &Path) -> impl Iterator<Item = fs::DirEntry> {
    fs::read_dir(dir).into_iter().flatten().flatten()
}

fn bytes_in(dir: &Path) -> u64 {
    let bytes = |entry: fs::DirEntry| match entry.metadata() {
        Ok(about) if about.is_dir() => bytes_in(&entry.path()),
        // Count allocated 512-byte blocks, because a file's length can differ from the space that it uses.
        Ok(about) => about.blocks() * 512,
        Err(_) => 0,
    };
    entries(dir).map(bytes).sum()
}

struct DirSnapshots {
    store: SnapshotStore,
    folder: PathBuf,
    key: Option<StorageKey>,
}

impl DirSnapshots {
    fn open(data: &Path, shard: ShardId, key: Option<&StorageKey>) -> io::Result<Self> {
        let folder = shard_dir(data, shard).join("snapshots");
        let store = SnapshotStore::open(&folder, shard)?;
        let key = key.cloned();
        Ok(Self { store, folder, key })
    }

    /// Replaces snapshots from before the storage key with an encrypted copy of the newest.
    fn encrypt_newest(&self) -> io::Result<()> {
        let Some(newest) = self.store.latest().filter(|_| self.key.is_some()) else {
            return Ok(());
        };
        let (mut start, position) = (Vec::new(), newest.meta.position);
        let content = self.store.open_reader(position)?;
        content.take(encryption::MAGIC_BYTES as u64).read_to_end(&mut start)?;
        if encryption::is_encrypted(&start) {
            return Ok(());
        }
        // The older ones go first, because nothing looks at them once the newest is encrypted.
        self.store.prune(1)?;
        let mut content = self.store.open_reader(position)?;
        let copy: SnapshotWriter = Box::new(move |out| io::copy(&mut content, out).map(drop));
        self.publish(position, newest.meta.digest, copy)
    }

    fn resync_marker(&self) -> PathBuf {
        self.folder.with_file_name(RESYNC_MARKER)
    }
}

fn sync_parent_dir(file: &Path) -> io::Result<()> {
    sync_dir(file.parent().unwrap_or(Path::new(".")))
}

impl SnapshotFiles for DirSnapshots {
    fn publish(&self, position: LogPosition, digest: u64, write: SnapshotWriter) -> io::Result<()> {
        let key = self.key.clone();
        let write: SnapshotWriter = Box::new(move |out| {
            let mut out = encryption::Writer::new(key.as_ref(), SNAPSHOT_CONTEXT, out)?;
            write(&mut out)?;
            out.finish()
        });
        self.store.publish(
            SnapshotMeta {
                position,
                membership: Bytes::new(),
                digest,
            },
            write,
        )?;
        self.store.prune(SNAPSHOTS_RETAINED)
    }

    fn check_covers(&self, purged: Option<LogPosition>) -> io::Result<()> {
        let Some(purged) = purged else { return Ok(()) };
        if self.newest()?.is_some_and(|newest| newest.index >= purged.index) || self.is_resync_pending()?.is_some() {
            return Ok(());
        }
        // Opening has created the directory if it was missing. It would be in the way of the one that is put back.
        let _ = fs::remove_dir(&self.folder);
        let what = format!("an intact snapshot of the log up to entry {}", purged.index);
        let path = self.folder.clone();
        Err(StorageError::Missing { what, path }.into())
    }

    fn verify(&self) -> io::Result<()> {
        self.store.verify_latest()
    }

    fn keep_newest(&self) -> io::Result<()> {
        self.store.prune(1)
    }

    fn newest(&self) -> io::Result<Option<LogPosition>> {
        Ok(self.store.latest().map(|newest| newest.meta.position))
    }

    fn open(&self, position: LogPosition) -> io::Result<Box<dyn Read + Send>> {
        let content = self.store.open_reader(position)?;
        match &self.key {
            Some(key) => Ok(Box::new(encryption::Reader::new(key, SNAPSHOT_CONTEXT, content)?)),
            None => Ok(Box::new(content)),
        }
    }

    fn mark_resync_pending(&self, what: Resync) -> io::Result<()> {
        // Write the marker first, so that a crash cannot leave a replica without snapshots and without a pending
        // resync.
        let note = match what {
            Resync::State => RESYNC_STATE,
            Resync::StateAndRows => RESYNC_ALL,
        };
        let mut file = retry_on_fd_exhaustion(|| File::create(self.resync_marker()))?;
        file.write_all(note.as_bytes())?;
        file.sync_all()?;
        sync_parent_dir(&self.resync_marker())?;
        self.store.quarantine_all()
    }

    fn remove_all(&self) -> io::Result<()> {
        self.store.prune(0)
    }

    fn mark_resynced(&self) -> io::Result<()> {
        fs::remove_file(self.resync_marker())?;
        sync_parent_dir(&self.resync_marker())
    }

    fn is_resync_pending(&self) -> io::Result<Option<Resync>> {
        match fs::read_to_string(self.resync_marker()) {
            Ok(note) if note == RESYNC_STATE => Ok(Some(Resync::State)),
            // A full resync is always safe, so use it for any other content.
            Ok(_) => Ok(Some(Resync::StateAndRows)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn spool(&self) -> io::Result<Box<dyn Spool>> {
        // Unlink the file at once, so that it disappears with its last handle, even after a crash.
        let path = self
            .folder
            .join(format!("arriving-{:016x}", rand::rng().random::<u64>()));
        let mut options = File::options();
        options.read(true).write(true).create_new(true);
        let file = retry_on_fd_exhaustion(|| options.open(&path))?;
        fs::remove_file(&path)?;
        Ok(Box::new(FileSpool {
            file: encryption::Writer::new(self.key.as_ref(), SNAPSHOT_CONTEXT, file)?,
            key: self.key.clone(),
        }))
    }
}

struct FileSpool {
    file: encryption::Writer<File>,
    key: Option<StorageKey>,
}

impl Write for FileSpool {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Spool for FileSpool {
    fn read(&mut self) -> io::Result<Box<dyn Read + '_>> {
        self.file.finish()?;
        let file = self.file.get_mut();
        file.seek(SeekFrom::Start(0))?;
        let content = io::BufReader::with_capacity(256 << 10, file);
        match &self.key {
            Some(key) => Ok(Box::new(encryption::Reader::new(key, SNAPSHOT_CONTEXT, content)?)),
            None => Ok(Box::new(content)),
        }
    }
}

pub(crate) struct IdentityOnDisk {
    pub(crate) folder: PathBuf,
}

impl IdentityOnDisk {
    fn read(&self, name: &str) -> io::Result<Option<Bytes>> {
        match fs::read(self.folder.join(name)) {
            Ok(bytes) => Ok(Some(bytes.into())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn intact_copy(&self) -> Option<IdentityCopy> {
        IdentityCopy::decode(&self.read(IDENTITY_COPY).ok()??)
    }
}

impl IdentityFile for IdentityOnDisk {
    fn load(&self) -> io::Result<Option<Bytes>> {
        match (self.read(IDENTITY), self.intact_copy()) {
            (Ok(Some(original)), copy)
                if identity_content(&original).is_some()
                    && copy.as_ref().is_none_or(|copy| !copy.has_replaced(&original)) =>
            {
                Ok(Some(original))
            }
            (_, Some(copy)) => Ok(Some(copy.content)),
            // A damaged copy still shows that the node is not new.
            (Ok(None), None) => self.read(IDENTITY_COPY),
            (original, None) => original,
        }
    }

    fn save(&self, bytes: &[u8]) -> io::Result<()> {
        let copy = IdentityCopy::after(self.intact_copy(), bytes);
        replace(&self.folder, IDENTITY, bytes)?;
        replace(&self.folder, IDENTITY_COPY, &copy.encode())
    }

    fn repair(&self, bytes: &[u8]) -> io::Result<bool> {
        let has_original = self.read(IDENTITY).is_ok_and(|found| found.as_deref() == Some(bytes));
        let copy = self.intact_copy();
        // A crash while saving, or version 1.0.0, leaves the copy behind or absent.
        let is_damaged = !has_original || (copy.is_none() && self.folder.join(IDENTITY_COPY).exists());
        if !has_original || copy.is_none_or(|copy| copy.content != bytes) {
            self.save(bytes)?;
        }
        Ok(is_damaged)
    }

    fn log_loss(&self, shard: ShardId) -> io::Result<Option<LogLoss>> {
        loss::read(&log_dir(&self.folder, shard))
    }

    fn set_log_loss(&self, shard: ShardId, loss: Option<LogLoss>) -> io::Result<()> {
        loss::write(&log_dir(&self.folder, shard), loss)
    }

    fn replace_log(&self, shard: ShardId) -> io::Result<()> {
        loss::replace_log(&log_dir(&self.folder, shard), &watermark_file(&self.folder, shard))
    }

    fn create_log(&self, shard: ShardId) -> io::Result<()> {
        let folder = log_dir(&self.folder, shard);
        if !WalLog::exists(&folder) {
            block_in_place(|| WalLog::open(&folder).map(drop))?;
        }
        Ok(())
    }

    fn check_log(&self, shard: ShardId, node: NodeId) -> io::Result<()> {
        let watermark = watermark_file(&self.folder, shard);
        WalLog::check(&log_dir(&self.folder, shard), &watermark, node)?;
        Ok(())
    }

    fn check_unused(&self, node: NodeId) -> io::Result<()> {
        // A crash while joining a cluster leaves empty logs.
        for shard in shards_with(&self.folder, "log")? {
            if WalLog::exists(&log_dir(&self.folder, shard))
                && open_log(&self.folder, shard, node)?.state()? != LogState::default()
            {
                return Err(missing_identity(&self.folder));
            }
            // The node may now become a new member instead.
            self.set_log_loss(shard, None)?;
        }
        Ok(())
    }
}

struct TcpLinks(Arc<TcpTransport>);

impl Links for TcpLinks {
    fn transport(&self) -> Arc<dyn Transport> {
        self.0.clone()
    }

    fn joined(&self, cluster: ClusterId) {
        self.0.set_cluster_id(Some(cluster.0.to_be_bytes()));
    }

    fn renew_certificates(&self) -> Result<(), TlsError> {
        self.0.reload()
    }

    fn certificate_expiry_unix(&self) -> Option<i64> {
        self.0.not_after_unix()
    }

    fn stop(&self) -> BoxFuture<'_, ()> {
        self.0.stop().boxed()
    }
}
