//! A tantivy directory whose commits do not wait for the disk.
//!
//! tantivy makes changes searchable only by committing, and its own directory syncs more than ten times per commit.
//! This one writes small files without syncing and keeps `meta.json` in memory. A checkpoint syncs the files that still exist
//! and then writes `meta.json`. The previous checkpoint's files are kept until then, so the disk always holds a
//! complete commit.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use runtime::wrapping::at_rest::Writer;
use tantivy::TantivyError;
use tantivy::directory::error::{DeleteError, LockError, OpenReadError, OpenWriteError};
use tantivy::directory::{
    AntiCallToken, Directory, DirectoryLock, FileHandle, Lock, TerminatingWrite, WatchCallback, WatchHandle, WritePtr,
};

use super::disk::Disk;
use super::integrity;

/// The file that lists a commit's segments and holds its payload.
pub(super) const META_FILE: &str = "meta.json";

/// tantivy's list of the files that it may delete. It is built from the directory's contents and never stored.
const MANAGED_FILE: &str = ".managed.json";

/// A large file is synced in steps of this size. Syncing a whole merged segment at once would stall the Raft log.
const PACE_BYTES: usize = 2 << 20;

#[derive(Clone, Debug)]
pub(super) struct CheckpointedDirectory {
    disk: Disk,
    state: Arc<Mutex<State>>,
    /// Locked for the duration of a checkpoint.
    backlog: Arc<Mutex<Backlog>>,
}

#[derive(Debug, Default)]
struct State {
    /// The contents of [`META_FILE`] and [`MANAGED_FILE`].
    metadata: BTreeMap<PathBuf, Vec<u8>>,
    /// The files that no checkpoint refers to, and whether each is completely written.
    new_files: BTreeMap<PathBuf, bool>,
    /// The deleted files that the last checkpoint may refer to.
    obsolete: Vec<PathBuf>,
    is_dirty: bool,
    is_closed: bool,
}

/// The remaining work of a checkpoint. If it fails, the next checkpoint takes over.
#[derive(Debug, Default)]
struct Backlog {
    unsynced: Vec<PathBuf>,
    obsolete: Vec<PathBuf>,
    /// Whether the first checkpoint has begun. It deletes the incomplete files that a crash left.
    is_recovered: bool,
}

impl CheckpointedDirectory {
    pub(super) fn open(disk: Disk) -> tantivy::Result<Self> {
        let (mut state, mut managed) = (State::default(), BTreeSet::<String>::new());
        for entry in fs::read_dir(&disk.path)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if !name.starts_with('.') {
                managed.insert(name);
            }
        }
        let has_meta = managed.remove(META_FILE);
        for name in &managed {
            disk.encrypt(Path::new(name))?;
        }
        if has_meta {
            let meta = integrity::without_checksum(&fs::read(disk.path.join(META_FILE))?, &disk)?;
            state.metadata.insert(META_FILE.into(), meta);
        }
        state
            .metadata
            .insert(MANAGED_FILE.into(), serde_json::to_vec(&managed)?);
        Ok(Self {
            disk,
            state: Arc::new(Mutex::new(state)),
            backlog: Arc::default(),
        })
    }

    /// Returns whether the directory is open and was not deleted.
    pub(super) fn is_usable(&self) -> bool {
        let is_closed = self.state.lock().is_closed;
        !is_closed && has_index(&self.disk.path)
    }

    /// Returns whether anything changed since the last checkpoint.
    pub(super) fn is_dirty(&self) -> bool {
        self.state.lock().is_dirty
    }

    /// Rejects all further changes, so that a merge that is still running cannot touch the next index at this path.
    pub(super) fn close(&self) {
        let _checkpoint = self.backlog.lock();
        self.state.lock().is_closed = true;
    }

    /// Makes the latest commit durable, and deletes the files that only earlier commits needed.
    pub(super) fn checkpoint(&self) -> io::Result<()> {
        let mut backlog = self.backlog.lock();
        let is_recovered = std::mem::replace(&mut backlog.is_recovered, true);
        let meta = {
            let mut state = self.state.lock();
            state.check_open()?;
            if !std::mem::take(&mut state.is_dirty) {
                return Ok(());
            }
            state.new_files.retain(|file, is_complete| {
                if *is_complete {
                    backlog.unsynced.push(file.clone());
                }
                !*is_complete
            });
            backlog.obsolete.append(&mut state.obsolete);
            state.metadata.get(Path::new(META_FILE)).cloned().unwrap_or_default()
        };
        // A merge gives corrupt data a valid checksum, so its inputs are checked before they are deleted.
        if is_recovered && let Err(error @ TantivyError::DataCorruption(_)) = self.verify(&backlog.obsolete) {
            self.state.lock().is_closed = true;
            return Err(io::Error::other(error.to_string()));
        }
        let result = integrity::with_checksum(&meta, &self.disk).and_then(|meta| self.persist(&mut backlog, &meta));
        if result.is_err() {
            self.state.lock().is_dirty = true;
        }
        result
    }

    /// Calls `read` with the directory's files while no checkpoint is written, so that all files of the last one exist.
    pub(super) fn hold_checkpoint<T>(&self, read: fn(&Disk) -> tantivy::Result<T>) -> tantivy::Result<T> {
        let _checkpoint = self.backlog.lock();
        self.state.lock().check_open()?;
        read(&self.disk)
    }

    fn persist(&self, backlog: &mut Backlog, meta: &[u8]) -> io::Result<()> {
        while let Some(file) = backlog.unsynced.last() {
            let outcome = match File::open(self.disk.path.join(file)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                opened => opened.and_then(|file| file.sync_data()),
            };
            if let Err(error) = outcome {
                // The file's data is lost, even if another attempt to sync it would succeed.
                self.state.lock().is_closed = true;
                return Err(error);
            }
            backlog.unsynced.pop();
        }
        self.disk.mapped.sync_directory()?;
        self.disk.mapped.atomic_write(Path::new(META_FILE), meta)?;
        self.disk.mapped.sync_directory()?;
        while let Some(file) = backlog.obsolete.last() {
            match fs::remove_file(self.disk.path.join(file)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => backlog.obsolete.pop(),
            };
        }
        Ok(())
    }

    /// Checks those of the files that exist against their checksums.
    fn verify(&self, files: &[PathBuf]) -> tantivy::Result<()> {
        let disk = self.disk.reopen()?;
        files
            .iter()
            .try_for_each(|file| integrity::verify(&disk, file).map(drop))
    }

    pub(super) fn disk(&self) -> &Disk {
        &self.disk
    }
}

/// Returns `false` if the directory or its metadata was deleted.
pub(super) fn has_index(path: &Path) -> bool {
    path.join(META_FILE).try_exists().unwrap_or(true)
}

impl State {
    fn check_open(&self) -> io::Result<()> {
        if self.is_closed {
            return Err(io::Error::other("the index is closed"));
        }
        Ok(())
    }
}

impl Directory for CheckpointedDirectory {
    fn get_file_handle(&self, path: &Path) -> Result<Arc<dyn FileHandle>, OpenReadError> {
        self.disk.handle(path)
    }

    fn delete(&self, path: &Path) -> Result<(), DeleteError> {
        let mut state = self.state.lock();
        if state.is_closed {
            return Ok(());
        }
        if state.new_files.remove(path).is_some() {
            return self.disk.mapped.delete(path);
        }
        state.obsolete.push(path.to_owned());
        state.is_dirty = true;
        Ok(())
    }

    fn exists(&self, path: &Path) -> Result<bool, OpenReadError> {
        let is_metadata = self.state.lock().metadata.contains_key(path);
        Ok(is_metadata || self.disk.mapped.exists(path)?)
    }

    fn open_write(&self, path: &Path) -> Result<WritePtr, OpenWriteError> {
        let mut state = self.state.lock();
        let file = state
            .check_open()
            .and_then(|()| File::create_new(self.disk.path.join(path)))
            .and_then(|file| self.disk.writer(path, file))
            .map_err(|error| OpenWriteError::wrap_io_error(error, path.to_owned()))?;
        state.new_files.insert(path.to_owned(), false);
        Ok(BufWriter::new(Box::new(UnsyncedFile {
            file,
            path: path.to_owned(),
            state: Arc::clone(&self.state),
            unsynced: 0,
        })))
    }

    fn atomic_read(&self, path: &Path) -> Result<Vec<u8>, OpenReadError> {
        let data = self.state.lock().metadata.get(path).cloned();
        data.ok_or_else(|| OpenReadError::FileDoesNotExist(path.to_owned()))
    }

    fn atomic_write(&self, path: &Path, data: &[u8]) -> io::Result<()> {
        let mut state = self.state.lock();
        state.check_open()?;
        state.metadata.insert(path.to_owned(), data.to_vec());
        state.is_dirty |= path == Path::new(META_FILE);
        Ok(())
    }

    fn sync_directory(&self) -> io::Result<()> {
        Ok(())
    }

    fn acquire_lock(&self, lock: &Lock) -> Result<DirectoryLock, LockError> {
        self.disk.mapped.acquire_lock(lock)
    }

    fn watch(&self, _callback: WatchCallback) -> tantivy::Result<WatchHandle> {
        Ok(WatchHandle::empty())
    }
}

struct UnsyncedFile {
    file: Writer<File>,
    path: PathBuf,
    state: Arc<Mutex<State>>,
    unsynced: usize,
}

impl Write for UnsyncedFile {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        if self.unsynced == PACE_BYTES {
            self.file.get_mut().sync_data()?;
            self.unsynced = 0;
        }
        let written = self.file.write(&data[..data.len().min(PACE_BYTES - self.unsynced)])?;
        self.unsynced += written;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl TerminatingWrite for UnsyncedFile {
    fn terminate_ref(&mut self, _: AntiCallToken) -> io::Result<()> {
        self.file.finish()?;
        if let Some(is_complete) = self.state.lock().new_files.get_mut(&self.path) {
            *is_complete = true;
        }
        Ok(())
    }
}
