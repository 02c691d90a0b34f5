//! File system helpers for durability: directory syncs, page cache eviction and fail-stop errors.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::lacks_descriptors;

/// How long to retry opening a file while no file descriptors are available.
const DESCRIPTOR_TIMEOUT: Duration = Duration::from_secs(5);

/// Opens a file or directory for reading. If too many files are open, retries with [`retry_on_fd_exhaustion`].
pub(crate) fn open(path: &Path) -> io::Result<File> {
    retry_on_fd_exhaustion(|| File::open(path))
}

/// Calls `open`, and retries for up to [`DESCRIPTOR_TIMEOUT`] while too many files are open.
pub(crate) fn retry_on_fd_exhaustion(open: impl Fn() -> io::Result<File>) -> io::Result<File> {
    let until = Instant::now() + DESCRIPTOR_TIMEOUT;
    loop {
        match open() {
            Err(error) if lacks_descriptors(&error) && Instant::now() < until => {
                thread::sleep(Duration::from_millis(20));
            }
            opened => return opened,
        }
    }
}

/// Syncs a directory, which makes the creation, renaming and removal of its entries durable.
pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    open(dir)?.sync_all()
}

/// Atomically and durably creates or replaces the file `name` in `dir`.
pub(crate) fn replace(dir: &Path, name: &str, content: &[u8]) -> io::Result<()> {
    let partial = dir.join(format!("{name}.partial"));
    let mut file = retry_on_fd_exhaustion(|| File::create(&partial))?;
    file.write_all(content)?;
    file.sync_all()?;
    fs::rename(&partial, dir.join(name))?;
    sync_dir(dir)
}

/// Durably creates a directory and any missing parents.
pub(super) fn create_directory(dir: &Path) -> io::Result<()> {
    if dir.is_dir() {
        return Ok(());
    }
    let parent = dir.parent().filter(|parent| !parent.as_os_str().is_empty());
    if let Some(parent) = parent {
        create_directory(parent)?;
    }
    match fs::create_dir(dir) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    sync_dir(parent.unwrap_or(Path::new(".")))
}

/// Evicts a file from the page cache so that later reads return what is really on disk. After a failed write, the cache
/// may hold unwritten pages that are marked as clean.
///
/// The file is synced first only because pages under writeback cannot be evicted. A successful sync here does not mean
/// that an earlier failed write reached the disk.
pub(super) fn forget_cached(file: &Path) -> io::Result<()> {
    let file = open(file)?;
    file.sync_data()?;
    if let Err(error) = rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed) {
        tracing::debug!(%error, "failed to evict a file from the page cache");
    }
    Ok(())
}

/// Stores a storage engine's first error, so that every later call can return it.
#[derive(Default)]
pub(super) struct FailStop(Mutex<Option<(io::ErrorKind, String)>>);

impl FailStop {
    /// Records `error` unless an error is already stored, and returns the first one.
    pub(super) fn fail(&self, error: &io::Error) -> io::Error {
        let mut first = self.0.lock();
        let (kind, text) = first.get_or_insert_with(|| (error.kind(), error.to_string()));
        io::Error::new(*kind, text.clone())
    }

    /// Returns the storage engine's first error, or `Ok` if the engine has not failed.
    pub(super) fn check(&self) -> io::Result<()> {
        match &*self.0.lock() {
            Some((kind, text)) => Err(io::Error::new(*kind, text.clone())),
            None => Ok(()),
        }
    }
}
