//! Opens a tenant's index on demand, closes it when it is idle, and deletes it when it is unusable.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use std::{fmt, fs, io, thread};

use parking_lot::Mutex;
use routing::ids::TenantId;
use runtime::wrapping::StorageKey;
use tantivy::TantivyError;
use tantivy::directory::error::{LockError, OpenDirectoryError, OpenReadError, OpenWriteError};

use super::directory::{META_FILE, has_index};
use super::disk::Disk;
use super::integrity;
use super::tenant_index::TenantIndex;
use crate::document::Position;
use crate::error::SearchError;

/// The interval between checkpoints. After a crash, the changes of this period are applied again.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(10);

/// The time without writes after which the writer is closed, and without any use after which the index is closed.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The minimum interval at which errors cause the checksums to be verified.
const VERIFY_INTERVAL: Duration = Duration::from_secs(60);

/// How much of an index is verified before its first use, which queries wait for. The rest is left to the scrub.
const VERIFY_AT_OPEN_BYTES: u64 = 1 << 30;

/// Why an index that was open is no longer usable.
const LOST: &str = "its files were deleted or damaged, or could not be synced";

/// The place of a tenant's index. All methods but `new` block.
pub(super) struct Slot {
    /// Keeps writes in the order in which they were called.
    pub(super) write_order: Arc<tokio::sync::Mutex<()>>,
    tenant: TenantId,
    /// `None` if the index is in memory.
    path: Option<PathBuf>,
    key: Option<StorageKey>,
    state: Mutex<State>,
    last_verified: Mutex<Option<Instant>>,
}

enum State {
    /// The index has not been opened yet, or does not exist.
    Unknown,
    /// The index is open, and was last used at the given time.
    Open(Arc<TenantIndex>, Instant),
    /// The index was closed at the given position.
    Idle(Option<Position>),
}

impl State {
    fn holds(&self, index: &Arc<TenantIndex>) -> bool {
        matches!(self, Self::Open(open, _) if Arc::ptr_eq(open, index))
    }
}

impl Slot {
    pub(super) fn new(tenant: TenantId, path: Option<PathBuf>, key: Option<StorageKey>) -> Self {
        Self {
            write_order: Arc::default(),
            tenant,
            path,
            key,
            state: Mutex::new(State::Unknown),
            last_verified: Mutex::new(None),
        }
    }

    pub(super) fn is_open(&self) -> bool {
        matches!(*self.state.lock(), State::Open(..))
    }

    /// Returns the position. This does not count as use, so that polling keeps no index open.
    pub(super) fn position(self: &Arc<Self>) -> Result<Option<Position>, SearchError> {
        let mut state = self.state.lock();
        match &*state {
            State::Open(index, _) if index.is_usable() => return Ok(index.position()),
            State::Idle(position) if self.path.as_deref().is_some_and(has_index) => return Ok(position.clone()),
            _ => {}
        }
        match self.acquire(&mut state) {
            Ok(index) => Ok(index.position()),
            Err(SearchError::Missing) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Runs a job on the index. If the job fails because the index is damaged, the index is deleted.
    pub(super) fn run<T>(
        self: &Arc<Self>,
        job: impl FnOnce(&TenantIndex) -> tantivy::Result<T>,
    ) -> Result<T, SearchError> {
        let index = self.acquire(&mut self.state.lock())?;
        let error = match catch_panic(|| job(&index)) {
            Ok(output) => return Ok(output),
            Err(TantivyError::InvalidArgument(message)) if message.contains("max expansions") => {
                return Err(SearchError::TooBroad);
            }
            Err(error) => error,
        };
        if !self.is_damaged(&index, &error) {
            return Err(SearchError::unavailable(error));
        }
        let mut state = self.state.lock();
        if !state.holds(&index) {
            return Err(SearchError::Missing);
        }
        Err(self.discard(&mut state, &error))
    }

    pub(super) fn clear(self: &Arc<Self>) -> Result<(), SearchError> {
        let mut state = self.state.lock();
        self.delete(&mut state)?;
        let index = TenantIndex::create(self.path.as_deref(), self.key.as_ref()).map_err(SearchError::unavailable)?;
        self.install(&mut state, index).map(drop)
    }

    /// Deletes the index, and lets `create` put another one at its path.
    pub(super) fn replace(&self, create: impl FnOnce(&Path) -> io::Result<()>) -> Result<(), SearchError> {
        let path = self.path.as_deref().ok_or(SearchError::Missing)?;
        let mut state = self.state.lock();
        self.delete(&mut state)?;
        create(path).map_err(SearchError::unavailable)
    }

    pub(super) fn remove(&self) -> Result<(), SearchError> {
        self.delete(&mut self.state.lock())
    }

    /// Returns the open index, and opens it if necessary.
    fn acquire(self: &Arc<Self>, state: &mut State) -> Result<Arc<TenantIndex>, SearchError> {
        match state {
            State::Open(index, last_used) if index.is_usable() => {
                *last_used = Instant::now();
                return Ok(Arc::clone(index));
            }
            State::Open(..) => return Err(self.discard(state, &LOST)),
            State::Unknown | State::Idle(_) => {}
        }
        let Some(path) = self.path.as_deref().filter(|path| path.try_exists().unwrap_or(true)) else {
            return Err(SearchError::Missing);
        };
        let opened = catch_panic(|| {
            let index = TenantIndex::open(Disk::open(path, self.key.as_ref())?)?;
            match &*state {
                // The writer would continue from its own position, and the changes in between would be lost.
                State::Idle(position) if *position != index.position() => {
                    return Err(integrity::corrupt(Path::new(META_FILE)));
                }
                State::Idle(_) => {}
                _ => index.verify_up_to(VERIFY_AT_OPEN_BYTES)?,
            }
            Ok(index)
        });
        match opened {
            Ok(index) => self.install(state, index),
            Err(error) if is_transient(&error) => Err(SearchError::unavailable(error)),
            Err(error @ TantivyError::SchemaError(_)) => Err(self.discard_intact(state, &error)),
            Err(error) => Err(self.discard(state, &error)),
        }
    }

    /// Stores a newly opened index, and starts the thread that maintains it until it is closed.
    fn install(self: &Arc<Self>, state: &mut State, index: TenantIndex) -> Result<Arc<TenantIndex>, SearchError> {
        let index = Arc::new(index);
        let (slot, maintained) = (Arc::downgrade(self), Arc::downgrade(&index));
        thread::Builder::new()
            .name("search-checkpoint".to_owned())
            .spawn(move || maintenance_loop(&slot, &maintained))
            .map_err(SearchError::unavailable)?;
        *state = State::Open(Arc::clone(&index), Instant::now());
        Ok(index)
    }

    /// Writes a checkpoint, and closes the writer and the index if they have been idle for the given time.
    pub(super) fn maintain(&self, index: &Arc<TenantIndex>, idle: Duration) {
        if let Err(error) = index.maintain(idle) {
            tracing::warn!(tenant = %self.tenant, %error, "failed to write a checkpoint of the search index");
        }
        let mut state = self.state.lock();
        if !state.holds(index) {
            return;
        }
        if !index.is_usable() {
            self.discard(&mut state, &LOST);
            return;
        }
        // A third reference, besides the slot's and the caller's, belongs to a running job.
        let is_unused = Arc::strong_count(index) == 2;
        let is_idle = matches!(&*state, State::Open(_, last_used) if last_used.elapsed() >= idle);
        if is_unused && is_idle && index.is_durable() {
            *state = State::Idle(index.position());
        }
    }

    #[cfg(test)]
    pub(super) fn index(self: &Arc<Self>) -> Arc<TenantIndex> {
        self.acquire(&mut self.state.lock()).unwrap()
    }

    /// Returns whether an error calls for a rebuild. That takes long, so an error alone is not proof enough.
    fn is_damaged(&self, index: &TenantIndex, error: &TantivyError) -> bool {
        if !index.is_usable() || matches!(error, TantivyError::DataCorruption(_)) {
            return true;
        }
        if is_transient(error) {
            return false;
        }
        {
            let mut last_verified = self.last_verified.lock();
            if last_verified.is_some_and(|at| at.elapsed() < VERIFY_INTERVAL) {
                return false;
            }
            *last_verified = Some(Instant::now());
        }
        catch_panic(|| index.verify()).is_err_and(|error| !is_transient(&error))
    }

    /// Deletes a damaged index, and returns the error for the caller.
    fn discard(&self, state: &mut State, cause: &dyn fmt::Display) -> SearchError {
        runtime::metrics::search_index_damaged();
        self.discard_intact(state, cause)
    }

    /// Like [`Self::discard`], for an index that this version cannot use.
    fn discard_intact(&self, state: &mut State, cause: &dyn fmt::Display) -> SearchError {
        tracing::warn!(tenant = %self.tenant, %cause, "the search index is unusable and must be rebuilt");
        runtime::metrics::search_index_discarded();
        self.delete(state).err().unwrap_or(SearchError::Missing)
    }

    fn delete(&self, state: &mut State) -> Result<(), SearchError> {
        if let State::Open(index, _) = std::mem::replace(state, State::Unknown) {
            index.close();
        }
        match self.path.as_ref().map_or(Ok(()), fs::remove_dir_all) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(SearchError::unavailable(error)),
            _ => Ok(()),
        }
    }
}

fn maintenance_loop(slot: &Weak<Slot>, index: &Weak<TenantIndex>) {
    while index.strong_count() > 0 {
        thread::sleep(CHECKPOINT_INTERVAL);
        if let (Some(slot), Some(index)) = (slot.upgrade(), index.upgrade()) {
            slot.maintain(&index, IDLE_TIMEOUT);
        }
    }
}

/// Turns a panic into an error, because tantivy can panic on corrupt files.
fn catch_panic<T>(job: impl FnOnce() -> tantivy::Result<T>) -> tantivy::Result<T> {
    catch_unwind(AssertUnwindSafe(job)).unwrap_or_else(|_| Err(TantivyError::InternalError("panicked".to_owned())))
}

/// Returns whether an error comes from the system, such as a full disk, and not from the contents of the files.
fn is_transient(error: &TantivyError) -> bool {
    match error {
        TantivyError::IoError(io_error)
        | TantivyError::OpenReadError(OpenReadError::IoError { io_error, .. })
        | TantivyError::OpenWriteError(OpenWriteError::IoError { io_error, .. })
        | TantivyError::OpenDirectoryError(OpenDirectoryError::IoError { io_error, .. })
        | TantivyError::LockFailure(LockError::IoError(io_error), _) => {
            io_error.raw_os_error().is_some() && io_error.kind() != io::ErrorKind::NotFound
        }
        TantivyError::LockFailure(LockError::LockBusy, _) | TantivyError::SystemError(_) => true,
        _ => false,
    }
}
