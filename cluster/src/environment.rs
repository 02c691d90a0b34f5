//! What a node's shards run on. The real thing is made by [`Environment::open`]; a simulation brings its own.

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
use crate::storage::{LogEngine, LogPosition, RowStore};
use crate::transport::tls::TlsError;
use crate::transport::{SharedHandler, Transport};

/// Published snapshots of one shard.
pub trait SnapshotFiles: Send + Sync + 'static {
    /// Writes a snapshot, makes it durable, publishes it; older ones may go.
    fn publish(&self, position: LogPosition, digest: u64, write: SnapshotWriter) -> io::Result<()>;
    /// Position of the newest readable snapshot.
    fn newest(&self) -> io::Result<Option<LogPosition>>;
    /// Its content; stays readable while it is held, even when a newer one is published.
    fn open(&self, position: LogPosition) -> io::Result<Box<dyn Read + Send>>;
    /// A place for a snapshot that arrives in pieces.
    fn spool(&self) -> io::Result<Box<dyn Spool>>;
    /// Removes all but the newest.
    fn keep_newest(&self) -> io::Result<()> {
        Ok(())
    }
    /// Sets all snapshots aside and notes, durably, that the replica must be filled anew.
    fn mark_resync_pending(&self, _what: Resync) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Removes all of them, durably: others hold the shard.
    fn remove_all(&self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
    /// It was filled, durably.
    fn mark_resynced(&self) -> io::Result<()> {
        Ok(())
    }
    /// What it must be filled with, if it must.
    fn is_resync_pending(&self) -> io::Result<Option<Resync>> {
        Ok(None)
    }
}

/// What a replica is filled with anew.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resync {
    /// The state alone: what it told was right so far, and so are its rows.
    State,
    /// And all rows.
    StateAndRows,
}

/// Bytes that arrive in pieces and are read when they are complete. What is dropped leaves nothing behind.
pub trait Spool: Write + Send {
    /// Everything written so far, from the beginning.
    fn read(&mut self) -> io::Result<Box<dyn Read + '_>>;
}

/// A small file that says which cluster this node belongs to, replaced as a whole, durably.
pub trait IdentityFile: Send + Sync + 'static {
    /// What was saved last.
    fn load(&self) -> io::Result<Option<Bytes>>;
    /// Replaces it; durable on return.
    fn save(&self, bytes: &[u8]) -> io::Result<()>;
}

/// Opens a shard's log.
pub type OpenLog = Arc<dyn Fn(ShardId) -> io::Result<Arc<dyn LogEngine>> + Send + Sync>;
/// Opens a shard's snapshots.
pub type OpenSnapshots = Arc<dyn Fn(ShardId) -> io::Result<Arc<dyn SnapshotFiles>> + Send + Sync>;
/// Starts the links, with the handler that takes what arrives.
pub type Connect = Box<dyn FnOnce(SharedHandler) -> Result<Box<dyn Links>, StartError> + Send>;

/// A node's links: how to use them, and how to end them.
pub trait Links: Send + Sync + 'static {
    /// Sends frames.
    fn transport(&self) -> Arc<dyn Transport>;
    /// Tells the peers which cluster this node belongs to; those of another one are refused from now on.
    fn joined(&self, cluster: ClusterId);
    /// Reads this node's certificates again, for new links; when that fails the old ones stay in force, and it says why.
    fn renew_certificates(&self) -> Result<(), TlsError> {
        Ok(())
    }
    /// When this node's certificate ends, seconds since 1970; `None` without one.
    fn certificate_expiry_unix(&self) -> Option<i64> {
        None
    }
    /// Says goodbye on every link and ends.
    fn stop(&self) -> BoxFuture<'_, ()>;
}

/// Where work that blocks runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blocking {
    /// On tokio's threads for it.
    Threads,
    /// Where it is called, so that a simulation stays on one thread.
    Inline,
}

impl Blocking {
    /// Runs `work`; fails only when it panicked or the runtime stops.
    pub(crate) async fn run<T: Send + 'static>(self, work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
        match self {
            Self::Threads => tokio::task::spawn_blocking(work).await.map_err(io::Error::other),
            Self::Inline => Ok(work()),
        }
    }

    /// Runs `work` behind everything else, on a thread of its own; for what takes seconds of a core. Fails as [`Self::run`].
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
                    // Who stopped waiting is no error.
                    let _ = done.send(work());
                };
                thread::Builder::new().name(name.to_owned()).spawn(act)?;
                result.await.map_err(io::Error::other)
            }
            Self::Inline => Ok(work()),
        }
    }
}

/// Everything that a run depends on: disk, links, wall clock.
pub struct Environment {
    /// Opens a shard's log.
    pub open_log: OpenLog,
    /// Opens a shard's snapshots.
    pub open_snapshots: OpenSnapshots,
    /// The node's rows.
    pub rows: Arc<dyn RowStore>,
    /// The node's identity.
    pub identity: Arc<dyn IdentityFile>,
    /// Starts the links.
    pub connect: Connect,
    /// Wall time, Unix milliseconds.
    pub wall_clock: Arc<dyn Fn() -> u64 + Send + Sync>,
    /// Where work that blocks runs.
    pub blocking: Blocking,
    /// openraft's `enable_leader_restore`: `Some(false)`, always. Anything else loses acknowledged commands, and
    /// exists so that the simulation can show that it would notice.
    pub leader_restore: Option<bool>,
}
