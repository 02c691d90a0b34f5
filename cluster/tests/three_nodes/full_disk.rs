//! Injects disk errors, such as a full disk, into one node's Raft logs.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use cluster::environment::Environment;
use cluster::storage::{LogEngine, LogPosition, LogState, OnFlushed};
use parking_lot::Mutex;

/// A switch that makes writes to a node's Raft logs fail with a given error kind.
#[derive(Clone)]
pub(super) struct Disk {
    fails: Arc<AtomicBool>,
    kind: io::ErrorKind,
    /// The callbacks of the purges whose flush has not been reported, or `None` unless purges are held.
    held_purges: Arc<Mutex<Option<Vec<OnFlushed>>>>,
}

impl Disk {
    /// Creates a healthy disk that returns errors of the given `kind` once [`Self::set_failing`] enables them.
    pub(super) fn failing_with(kind: io::ErrorKind) -> Self {
        Self {
            fails: Arc::default(),
            kind,
            held_purges: Arc::default(),
        }
    }

    pub(super) fn set_failing(&self, fails: bool) {
        self.fails.store(fails, Ordering::SeqCst);
    }

    /// Leaves the flushes of future purges pending until [`Self::fail_held_purges`].
    pub(super) fn hold_purges(&self) {
        *self.held_purges.lock() = Some(Vec::new());
    }

    pub(super) fn fail_held_purges(&self) {
        let held = self.held_purges.lock().take().unwrap_or_default();
        assert!(!held.is_empty(), "no purge is held");
        for flushed in held {
            flushed(Err(self.kind.into()));
        }
    }

    /// Wraps every log that `environment` opens, so that its writes fail when this disk does.
    pub(super) fn under(&self, environment: &mut Environment) {
        let (open, disk) = (environment.open_log.clone(), self.clone());
        environment.open_log = Arc::new(move |shard| {
            disk.check()?;
            let failed = AtomicBool::new(false);
            let (log, disk) = (open(shard)?, disk.clone());
            Ok(Arc::new(Log { log, disk, failed }) as Arc<dyn LogEngine>)
        });
    }

    fn check(&self) -> io::Result<()> {
        match self.fails.load(Ordering::SeqCst) {
            true => Err(self.kind.into()),
            false => Ok(()),
        }
    }
}

struct Log {
    log: Arc<dyn LogEngine>,
    disk: Disk,
    /// Whether a write has failed. Like the real log, this one then rejects all further writes.
    failed: AtomicBool,
}

impl Log {
    fn check(&self) -> io::Result<()> {
        if self.failed.load(Ordering::SeqCst) {
            return Err(self.disk.kind.into());
        }
        self.disk
            .check()
            .inspect_err(|_| self.failed.store(true, Ordering::SeqCst))
    }
}

impl LogEngine for Log {
    fn state(&self) -> io::Result<LogState> {
        self.log.state()
    }

    fn append(&self, entries: Vec<(LogPosition, Bytes)>, flushed: OnFlushed) -> io::Result<()> {
        match self.check() {
            Ok(()) => self.log.append(entries, flushed),
            // Like the real log, report the failure through the flush callback.
            Err(error) => {
                flushed(Err(error));
                Ok(())
            }
        }
    }

    fn truncate_after(&self, position: Option<LogPosition>, flushed: OnFlushed) -> io::Result<()> {
        self.check()?;
        self.log.truncate_after(position, flushed)
    }

    fn purge(&self, position: LogPosition, flushed: OnFlushed) -> io::Result<()> {
        self.check()?;
        let flushed: OnFlushed = match self.disk.held_purges.lock().as_mut() {
            Some(held) => {
                held.push(flushed);
                Box::new(drop::<io::Result<()>>)
            }
            None => flushed,
        };
        self.log.purge(position, flushed)
    }

    fn save_vote(&self, vote: Bytes, flushed: OnFlushed) -> io::Result<()> {
        self.check()?;
        self.log.save_vote(vote, flushed)
    }

    fn save_committed(&self, position: Option<LogPosition>) -> io::Result<()> {
        self.check()?;
        self.log.save_committed(position)
    }

    fn read(&self, from: u64, until: u64) -> io::Result<Vec<(LogPosition, Bytes)>> {
        self.log.read(from, until)
    }

    fn bytes(&self) -> u64 {
        self.log.bytes()
    }
}
