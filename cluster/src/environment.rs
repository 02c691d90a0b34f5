//! Abstractions over a node's disk, network and clock. [`Environment::open`] creates the real implementations, and
//! simulations supply their own.

pub(crate) mod disk;

use std::io::{self, Read, Write};
use std::sync::Arc;
use std::thread;

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::sync::oneshot;

use crate::error::StartError;
use crate::scheduling::yield_to_foreground;
pub use crate::simulation::{Gate, seed_this_thread};
use crate::state_machine::{ShardId, SnapshotWriter};
use crate::status::ClusterId;
use crate::storage::{LogEngine, LogLoss, LogPosition, RowStore};
use crate::transport::tls::TlsError;
use crate::transport::{NodeId, SharedHandler, Transport};

/// Storage for the snapshots of one shard.
pub trait SnapshotFiles: Send + Sync + 'static {
    /// Writes a snapshot durably and makes it visible to readers. Older snapshots may be deleted.
    ///
    /// # Errors
    ///
    /// Returns an error if `write` or a disk operation fails.
    fn publish(&self, position: LogPosition, digest: u64, write: SnapshotWriter) -> io::Result<()>;
    /// Returns the log position of the newest readable snapshot, or `None` if there is none.
    ///
    /// # Errors
    ///
    /// Returns an error if the snapshots cannot be listed.
    fn newest(&self) -> io::Result<Option<LogPosition>>;
    /// Opens the content of the snapshot at `position`. The reader stays valid even if a newer snapshot replaces this
    /// one.
    ///
    /// # Errors
    ///
    /// Returns an error if the snapshot does not exist or cannot be read.
    fn open(&self, position: LogPosition) -> io::Result<Box<dyn Read + Send>>;
    /// Creates a temporary buffer for a snapshot that is received in chunks.
    ///
    /// # Errors
    ///
    /// Returns an error if the temporary file cannot be created.
    fn spool(&self) -> io::Result<Box<dyn Spool>>;
    /// Checks that a snapshot replaces the entries up to `purged`, which the log no longer has, unless a resync is
    /// pending. The default implementation is for storage that cannot lose files, and checks nothing.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no such snapshot.
    fn check_covers(&self, _purged: Option<LogPosition>) -> io::Result<()> {
        Ok(())
    }
    /// Reads the newest snapshot from the disk. If it is damaged, publishing another one still works.
    ///
    /// # Errors
    ///
    /// Returns an error if the snapshot is missing, damaged or unreadable.
    fn verify(&self) -> io::Result<()> {
        Ok(())
    }
    /// Deletes all snapshots except the newest.
    ///
    /// # Errors
    ///
    /// Returns an error if a snapshot cannot be deleted.
    fn keep_newest(&self) -> io::Result<()> {
        Ok(())
    }
    /// Durably records that this replica must fetch its data from the leader again. Also moves all its snapshots aside
    /// so that they are no longer used.
    ///
    /// # Errors
    ///
    /// Returns an error if a disk operation fails. The default implementation always returns
    /// [`io::ErrorKind::Unsupported`].
    fn mark_resync_pending(&self, _what: Resync) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Durably deletes all snapshots, after the shard has moved to other nodes.
    ///
    /// # Errors
    ///
    /// Returns an error if a snapshot cannot be deleted. The default implementation always returns
    /// [`io::ErrorKind::Unsupported`].
    fn remove_all(&self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Durably clears the marker set by [`Self::mark_resync_pending`].
    ///
    /// # Errors
    ///
    /// Returns an error if the marker cannot be removed.
    fn mark_resynced(&self) -> io::Result<()> {
        Ok(())
    }
    /// Returns which data this replica still has to fetch from the leader to resynchronize, or `None` if no
    /// resynchronization is pending.
    ///
    /// # Errors
    ///
    /// Returns an error if the marker file cannot be read.
    fn is_resync_pending(&self) -> io::Result<Option<Resync>> {
        Ok(None)
    }
}

/// The data that a replica must fetch from the leader when it resynchronizes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resync {
    /// Only the in-memory state. The replica keeps its rows in the key-value store, which are still correct.
    State,
    /// Both the in-memory state and all of the shard's rows in the key-value store.
    StateAndRows,
}

/// A temporary buffer that is written in chunks and read once complete. Dropping it deletes its content.
pub trait Spool: Write + Send {
    /// Returns a reader over everything written so far.
    ///
    /// # Errors
    ///
    /// Returns an error if the buffer cannot be rewound.
    fn read(&mut self) -> io::Result<Box<dyn Read + '_>>;
}

/// A small, atomically replaced file that records which cluster this node belongs to, and which shards it has logs for.
///
/// A shard's log is created before the file lists the shard, and is never deleted. A listed shard without a log has
/// therefore lost it. The provided methods are for storage that cannot lose files, and do nothing.
pub trait IdentityFile: Send + Sync + 'static {
    /// Returns the content that was last saved, or `None` if the file does not exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the file exists but cannot be read.
    fn load(&self) -> io::Result<Option<Bytes>>;
    /// Atomically replaces the file's content. The new content is durable on return.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be written or synced.
    fn save(&self, bytes: &[u8]) -> io::Result<()>;
    /// Writes the file again unless the disk has `bytes`, which were last saved. Returns whether it was damaged.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be written or synced.
    fn repair(&self, _bytes: &[u8]) -> io::Result<bool> {
        Ok(false)
    }
    /// Returns the loss that is recorded for the log of `shard`. Opening the log can record one.
    ///
    /// # Errors
    ///
    /// Returns an error if the record cannot be read.
    fn log_loss(&self, _shard: ShardId) -> io::Result<Option<LogLoss>> {
        Ok(None)
    }
    /// Durably records or clears a loss for the log of `shard`, which must exist.
    ///
    /// # Errors
    ///
    /// Returns an error if a disk operation fails. The default implementation always returns
    /// [`io::ErrorKind::Unsupported`].
    fn set_log_loss(&self, _shard: ShardId, _loss: Option<LogLoss>) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Quarantines what is left of the log of `shard`, and creates an empty one with a [`LogLoss::Certain`]. A crash
    /// never leaves the empty log without that record.
    ///
    /// # Errors
    ///
    /// Returns an error if a disk operation fails. The default implementation always returns
    /// [`io::ErrorKind::Unsupported`].
    fn replace_log(&self, _shard: ShardId) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Durably creates an empty log for `shard`, unless it has one. Never call it for a shard whose log may have been
    /// used and lost.
    ///
    /// # Errors
    ///
    /// Returns an error if a disk operation fails.
    fn create_log(&self, _shard: ShardId) -> io::Result<()> {
        Ok(())
    }
    /// Checks that `node` still has its log of a listed shard, without changing it.
    ///
    /// # Errors
    ///
    /// Returns an error if the log is missing, lacks its end, or is another log.
    fn check_log(&self, _shard: ShardId, _node: NodeId) -> io::Result<()> {
        Ok(())
    }
    /// Checks that `node`, which lacks this file, is new.
    ///
    /// # Errors
    ///
    /// Returns an error if a log has a vote or an entry.
    fn check_unused(&self, _node: NodeId) -> io::Result<()> {
        Ok(())
    }
}

/// A function that opens a shard's Raft log, which [`IdentityFile::create_log`] must have created.
pub type OpenLog = Arc<dyn Fn(ShardId) -> io::Result<Arc<dyn LogEngine>> + Send + Sync>;
/// A function that opens a shard's snapshot storage.
pub type OpenSnapshots = Arc<dyn Fn(ShardId) -> io::Result<Arc<dyn SnapshotFiles>> + Send + Sync>;
/// A function that starts the connections to other nodes. Its argument handles incoming messages.
pub type Connect = Box<dyn FnOnce(SharedHandler) -> Result<Box<dyn Links>, StartError> + Send>;

/// A handle to a node's connections to its peers.
pub trait Links: Send + Sync + 'static {
    /// Returns the transport that sends messages to other nodes.
    fn transport(&self) -> Arc<dyn Transport>;
    /// Sets the cluster ID that this node presents to its peers. Peers of other clusters are rejected from then on.
    fn joined(&self, cluster: ClusterId);
    /// Reloads this node's TLS certificates for new connections.
    ///
    /// # Errors
    ///
    /// Returns an error if the new certificates cannot be loaded. The old ones then remain in use.
    fn renew_certificates(&self) -> Result<(), TlsError> {
        Ok(())
    }
    /// Returns the expiry time of this node's certificate in Unix seconds, or `None` without TLS.
    fn certificate_expiry_unix(&self) -> Option<i64> {
        None
    }
    /// Closes all peer connections gracefully.
    fn stop(&self) -> BoxFuture<'_, ()>;
}

/// The strategy for running blocking work, such as disk I/O.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blocking {
    /// Runs the work on separate threads, normally Tokio's blocking pool.
    Threads,
    /// Runs the work on the calling thread, which keeps a simulation single-threaded.
    Inline,
}

impl Blocking {
    /// Runs the blocking function `work` on Tokio's blocking pool, or inline in a simulation. Fails only if `work`
    /// panics or the runtime shuts down.
    pub(crate) async fn run<T: Send + 'static>(self, work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
        match self {
            Self::Threads => crate::task::spawn_blocking(work).await.map_err(io::Error::other),
            Self::Inline => Ok(work()),
        }
    }

    /// Runs CPU-heavy `work` on a dedicated thread with the given `nice` value. Fails if the thread cannot start or
    /// `work` panics.
    pub(crate) async fn run_in_background<T: Send + 'static>(
        self,
        name: &str,
        nice: i32,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<T> {
        match self {
            Self::Threads => {
                let (done, result) = oneshot::channel();
                let act = move || {
                    yield_to_foreground(nice);
                    // The caller may have stopped waiting.
                    let _ = done.send(work());
                };
                thread::Builder::new().name(name.to_owned()).spawn(act)?;
                result.await.map_err(io::Error::other)
            }
            Self::Inline => Ok(work()),
        }
    }
}

/// A node's external dependencies: storage, peer connections and the wall clock.
pub struct Environment {
    /// Opens a shard's Raft log.
    pub open_log: OpenLog,
    /// Opens a shard's snapshot storage.
    pub open_snapshots: OpenSnapshots,
    /// The key-value store that all shards on this node share.
    pub rows: Arc<dyn RowStore>,
    /// The file that records which cluster this node belongs to.
    pub identity: Arc<dyn IdentityFile>,
    /// Starts the connections to other nodes.
    pub connect: Connect,
    /// Returns the wall time in Unix milliseconds.
    pub wall_clock: Arc<dyn Fn() -> u64 + Send + Sync>,
    /// The strategy for running blocking work.
    pub blocking: Blocking,
    /// Whether a restarted leader may resume its Raft term without an election (openraft's `enable_leader_restore`).
    /// Must be `Some(false)` in production.
    ///
    /// Any other value can lose acknowledged commands. The field exists so that tests can enable this bug and confirm
    /// that the simulation detects it.
    pub leader_restore: Option<bool>,
}
