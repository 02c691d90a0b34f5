//! The snapshot files of one shard. Each holds a checksummed header, the state, and the state's checksum.
//!
//! A snapshot is published by writing `<n>.partial`, syncing it, renaming it to `<name>.snapshot` and syncing the
//! directory. If a snapshot is found damaged on open, it is renamed to `<name>.snapshot.damaged` and the next older one
//! is used.

mod format;

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use bytes::Bytes;
use parking_lot::Mutex;

use self::format::{Hashing, Header};
use super::durable_file::{FailStop, create_directory, forget_cached, open, retry_on_fd_exhaustion, sync_dir};
use super::{LogPosition, StorageError, instruments};
use crate::limits;
use crate::state_machine::{ShardId, SnapshotWriter};

const SUFFIX: &str = "snapshot";
const PARTIAL_SUFFIX: &str = "partial";

/// The metadata in a snapshot file's header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotMeta {
    /// The position of the last log entry that the snapshot includes.
    pub position: LogPosition,
    /// The encoded Raft membership at that position. The snapshot store does not interpret it.
    pub membership: Bytes,
    /// The state's [digest](crate::state_machine::StateMachine::digest).
    pub digest: u64,
}

/// A description of a complete, durable snapshot file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotInfo {
    /// The metadata from the file's header.
    pub meta: SnapshotMeta,
    /// The size of the whole file, in bytes.
    pub file_bytes: u64,
    /// The path of the snapshot file.
    pub path: PathBuf,
}

/// The snapshot files of one shard on this node. Clones share the same store.
#[derive(Clone)]
pub struct SnapshotStore {
    inner: Arc<Inner>,
}

struct Inner {
    folder: PathBuf,
    shard: ShardId,
    /// The complete snapshots on disk, oldest first.
    published: Mutex<Vec<SnapshotInfo>>,
    /// Cloned by each reader before it looks up its snapshot. Deleted files must stay intact while there are readers.
    readers: Arc<()>,
    partial_count: AtomicU64,
    fail_stop: FailStop,
}

impl SnapshotStore {
    /// Opens a shard's snapshot directory, creating it if needed.
    ///
    /// Verifies the newest snapshot in full. If it is damaged, it is quarantined and the next older one is verified.
    ///
    /// # Errors
    ///
    /// Returns [`StorageError::Io`] if an I/O operation fails or a snapshot has an unsupported schema.
    pub fn open(folder: &Path, shard: ShardId) -> Result<Self, StorageError> {
        let failed = |source| StorageError::Io {
            folder: folder.to_owned(),
            source,
        };
        create_directory(folder).map_err(failed)?;
        let mut published = find_published(folder, shard).map_err(failed)?;
        published.sort_by_key(|info| info.meta.position);
        while let Some(newest) = published.last() {
            match verify(&newest.path, shard) {
                Ok(_) => break,
                Err(error) if format::is_damage(&error) => {
                    quarantine(&newest.path, &error).map_err(failed)?;
                    published.pop();
                }
                Err(error) => return Err(failed(error)),
            }
        }
        let inner = Inner {
            folder: folder.to_owned(),
            shard,
            published: Mutex::new(published),
            readers: Arc::default(),
            partial_count: AtomicU64::new(0),
            fail_stop: FailStop::default(),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Returns the newest complete snapshot on disk, if any.
    pub fn latest(&self) -> Option<SnapshotInfo> {
        self.inner.published.lock().last().cloned()
    }

    /// Reads the newest snapshot from the disk and checks it. Creates the directory again if it is missing.
    ///
    /// # Errors
    ///
    /// Returns an error if the snapshot is missing, damaged or unreadable.
    pub fn verify_latest(&self) -> io::Result<()> {
        create_directory(&self.inner.folder)?;
        let _reader = self.inner.readers.clone();
        let Some(SnapshotInfo { path, .. }) = self.latest() else {
            return Ok(());
        };
        let verified = forget_cached(&path).and_then(|()| verify(&path, self.inner.shard).map(drop));
        verified.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
    }

    /// Writes a snapshot and blocks until it is durable. The row store must already be durable up to the snapshot's log
    /// position.
    ///
    /// # Errors
    ///
    /// Returns an error if the `state` callback or an I/O operation fails. Once the final sync or rename has failed,
    /// every later call fails too.
    pub fn publish(&self, meta: SnapshotMeta, state: SnapshotWriter) -> io::Result<SnapshotInfo> {
        self.inner.fail_stop.check()?;
        let result = self.write(meta, state);
        result.inspect_err(|error| instruments::failed("snapshot_publish", error))
    }

    fn write(&self, meta: SnapshotMeta, state: SnapshotWriter) -> io::Result<SnapshotInfo> {
        let partial = Partial::create(&self.inner)?;
        let mut header = Header {
            shard: self.inner.shard,
            state_bytes: 0,
            meta,
        };
        let paced = Paced {
            file: &partial.file,
            unsynced: 0,
        };
        let mut file = BufWriter::with_capacity(256 << 10, paced);
        file.write_all(&header.encode()?)?;
        let mut hashing = Hashing::new(file);
        state(&mut hashing)?;
        let (mut file, state_bytes, checksum) = hashing.finish();
        file.write_all(&checksum.to_be_bytes())?;
        file.flush()?;
        drop(file);
        header.state_bytes = state_bytes;
        partial.file.write_all_at(&header.encode()?, 0)?;
        let file_bytes = partial.file.metadata()?.len();
        partial.publish(header.meta, file_bytes)
    }

    fn find(&self, position: LogPosition) -> io::Result<SnapshotInfo> {
        let published = self.inner.published.lock();
        let found = published.iter().find(|info| info.meta.position == position);
        found.cloned().ok_or_else(|| {
            io::Error::new(
                io::ErrorKind::NotFound,
                format!("the snapshot at log position {position:?} was not found"),
            )
        })
    }

    /// Opens a reader for the state in the snapshot at `position`. If the checksum is wrong, the reader returns an
    /// error instead of end of file.
    ///
    /// # Errors
    ///
    /// Returns [`io::ErrorKind::NotFound`] if there is no such snapshot. Also fails if the file cannot be opened or its
    /// header is damaged.
    pub fn open_reader(&self, position: LogPosition) -> io::Result<SnapshotReader> {
        let reader = self.inner.readers.clone();
        let info = self.find(position)?;
        let mut file = BufReader::with_capacity(256 << 10, open(&info.path)?);
        let header = Header::read(&mut file, self.inner.shard)?;
        Ok(SnapshotReader {
            left: header.state_bytes,
            state: Hashing::new(file),
            is_checked: false,
            _reader: reader,
        })
    }

    /// Opens the snapshot file at `position` for sending to another replica. It stays readable even if the snapshot is
    /// pruned.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no such snapshot or its file cannot be opened.
    pub fn open_file(&self, position: LogPosition) -> io::Result<SnapshotFile> {
        let reader = self.inner.readers.clone();
        let info = self.find(position)?;
        Ok(SnapshotFile {
            file: open(&info.path)?,
            info,
            _reader: reader,
        })
    }

    /// Deletes all but the newest `keep` snapshots.
    ///
    /// # Errors
    ///
    /// Returns an error if a file cannot be deleted or the directory cannot be synced.
    pub fn prune(&self, keep: usize) -> io::Result<()> {
        let mut published = self.inner.published.lock();
        let surplus = published.len().saturating_sub(keep);
        let mut files = Vec::new();
        for info in published.drain(..surplus) {
            // While the file is open, removing it frees no blocks and is quick.
            files.extend(File::options().write(true).open(&info.path).ok());
            fs::remove_file(&info.path)?;
        }
        // The apply task takes this lock to find the newest snapshot.
        drop(published);
        if surplus > 0 {
            sync_dir(&self.inner.folder)?;
        }
        if Arc::strong_count(&self.inner.readers) == 1
            && let Err(error) = files.iter().try_for_each(free_gradually)
        {
            tracing::debug!(%error, "failed to shorten a deleted snapshot; its space is freed at once");
        }
        Ok(())
    }

    /// Renames every snapshot file so that it is no longer used. Call this when the row store is lost, because a
    /// snapshot is incomplete without its rows.
    ///
    /// # Errors
    ///
    /// Returns an error if a file cannot be renamed or the directory cannot be synced.
    pub fn quarantine_all(&self) -> io::Result<()> {
        let mut published = self.inner.published.lock();
        for info in published.drain(..) {
            fs::rename(&info.path, with_suffix(&info.path, "aside"))?;
        }
        sync_dir(&self.inner.folder)
    }

    /// Starts receiving a snapshot file from another replica.
    ///
    /// # Errors
    ///
    /// Returns an error if the temporary file cannot be created, or if an earlier sync failure stopped the store.
    pub fn begin_receive(&self) -> io::Result<SnapshotReceiver> {
        self.inner.fail_stop.check()?;
        Ok(SnapshotReceiver {
            partial: Partial::create(&self.inner)?,
            received: 0,
        })
    }
}

/// A reader for a snapshot's state that verifies the checksum when it reaches the end.
pub struct SnapshotReader {
    left: u64,
    state: Hashing<BufReader<File>>,
    is_checked: bool,
    _reader: Arc<()>,
}

impl SnapshotReader {
    /// Reads any remaining bytes and verifies the checksum. Call this if you stopped reading before end of file.
    ///
    /// # Errors
    ///
    /// Returns an error if the read fails, the file is truncated, or the checksum does not match.
    pub fn finish(mut self) -> io::Result<()> {
        io::copy(&mut self, &mut io::sink()).map(drop)
    }
}

impl Read for SnapshotReader {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let most = usize::try_from(self.left).unwrap_or(usize::MAX).min(to.len());
        if most > 0 {
            let count = self.state.read(&mut to[..most])?;
            if count == 0 {
                return Err(format::damaged("the snapshot is truncated"));
            }
            self.left -= count as u64;
            return Ok(count);
        }
        if self.left == 0 && !self.is_checked {
            self.state.check_trailer()?;
            self.is_checked = true;
        }
        Ok(0)
    }
}

/// An open snapshot file that can be sent to another replica in chunks.
pub struct SnapshotFile {
    file: File,
    info: SnapshotInfo,
    _reader: Arc<()>,
}

impl SnapshotFile {
    /// Returns the snapshot's metadata, size and path.
    pub fn info(&self) -> &SnapshotInfo {
        &self.info
    }

    /// Reads up to `max_bytes` starting at `offset`. Returns an empty buffer at the end of the file.
    ///
    /// # Errors
    ///
    /// Returns an error if the read fails or the file is shorter than its recorded size.
    pub fn read_chunk(&self, offset: u64, max_bytes: usize) -> io::Result<Bytes> {
        let left = usize::try_from(self.info.file_bytes.saturating_sub(offset)).unwrap_or(usize::MAX);
        let mut chunk = vec![0; left.min(max_bytes)];
        self.file.read_exact_at(&mut chunk, offset)?;
        Ok(chunk.into())
    }
}

/// A snapshot file that is being received in chunks. Dropping it before it is finished deletes the file.
pub struct SnapshotReceiver {
    partial: Partial,
    received: u64,
}

impl SnapshotReceiver {
    /// Appends the next chunk to the file.
    ///
    /// # Errors
    ///
    /// Returns [`io::ErrorKind::InvalidInput`] if `offset` is not where the previous chunk ended. Also fails if the
    /// write fails.
    pub fn append_chunk(&mut self, offset: u64, chunk: &[u8]) -> io::Result<()> {
        if offset != self.received {
            let reason = format!("snapshot chunk has offset {offset}, expected {}", self.received);
            return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
        }
        (&self.partial.file).write_all(chunk)?;
        self.received += chunk.len() as u64;
        Ok(())
    }

    /// Returns the number of bytes received so far, which is the offset of the next chunk.
    pub fn received_bytes(&self) -> u64 {
        self.received
    }

    /// Verifies the received file and publishes it. The snapshot is durable on return.
    ///
    /// # Errors
    ///
    /// Returns an error if the file is incomplete, damaged or from another shard, or if an I/O operation fails.
    pub fn finish(self) -> io::Result<SnapshotInfo> {
        let verified = verify(&self.partial.path, self.partial.inner.shard);
        let meta = verified.inspect_err(|error| instruments::failed("snapshot_receive", error))?;
        self.partial.publish(meta, self.received)
    }
}

/// A temporary snapshot file that is still being written or received. It is deleted on drop unless it was completed.
struct Partial {
    inner: Arc<Inner>,
    file: File,
    path: PathBuf,
}

impl Partial {
    fn create(inner: &Arc<Inner>) -> io::Result<Self> {
        let number = inner.partial_count.fetch_add(1, Ordering::Relaxed);
        let path = inner.folder.join(format!("{number}.{PARTIAL_SUFFIX}"));
        let mut options = File::options();
        options.read(true).write(true).create(true).truncate(true);
        let file = retry_on_fd_exhaustion(|| options.open(&path))?;
        Ok(Self {
            inner: inner.clone(),
            file,
            path,
        })
    }

    fn publish(self, meta: SnapshotMeta, file_bytes: u64) -> io::Result<SnapshotInfo> {
        let inner = &self.inner;
        let LogPosition { term, leader, index } = meta.position;
        let path = inner.folder.join(format!("{index:020}-{term}-{leader}.{SUFFIX}"));
        let started = Instant::now();
        let durable = || -> io::Result<()> {
            self.file.sync_all()?;
            fs::rename(&self.path, &path)?;
            sync_dir(&inner.folder)
        };
        durable().map_err(|error| inner.fail_stop.fail(&error))?;
        instruments::record_fsync("snapshot", started.elapsed());
        let info = SnapshotInfo { meta, file_bytes, path };
        let mut published = inner.published.lock();
        published.retain(|other| other.path != info.path);
        published.push(info.clone());
        published.sort_by_key(|info| info.meta.position);
        Ok(info)
    }
}

impl Drop for Partial {
    fn drop(&mut self) {
        // This fails harmlessly if the file was published, because it has been renamed.
        let _ = fs::remove_file(&self.path);
    }
}

/// Frees the space of a deleted file in steps of [`limits::SNAPSHOT_FREE_BYTES`].
fn free_gradually(file: &File) -> io::Result<()> {
    let metadata = file.metadata()?;
    let mut length = metadata.len();
    // The file may have another name, such as a hard link that an operator made.
    while metadata.nlink() == 0 && length > limits::SNAPSHOT_FREE_BYTES {
        length -= limits::SNAPSHOT_FREE_BYTES;
        file.set_len(length)?;
        file.sync_data()?;
    }
    Ok(())
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".");
    name.push(suffix);
    name.into()
}

fn quarantine(path: &Path, error: &io::Error) -> io::Result<()> {
    instruments::corruption("snapshot");
    tracing::error!(path = %path.display(), %error, "quarantining a damaged snapshot");
    fs::rename(path, with_suffix(path, "damaged"))?;
    sync_dir(path.parent().unwrap_or(Path::new(".")))
}

/// Lists the complete snapshots in `dir` by reading their headers. Deletes leftover temporary files and quarantines
/// snapshots with a damaged header.
fn find_published(dir: &Path, shard: ShardId) -> io::Result<Vec<SnapshotInfo>> {
    let mut published = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        let Some(extension) = path.extension() else { continue };
        if extension == PARTIAL_SUFFIX {
            fs::remove_file(&path)?;
        } else if extension == SUFFIX {
            let mut file = open(&path)?;
            match Header::read(&mut file, shard) {
                Ok(header) => {
                    let file_bytes = file.metadata()?.len();
                    published.push(SnapshotInfo {
                        meta: header.meta,
                        file_bytes,
                        path,
                    });
                }
                Err(error) if format::is_damage(&error) => quarantine(&path, &error)?,
                Err(error) => return Err(error),
            }
        }
    }
    Ok(published)
}

/// Reads a whole snapshot file, verifies its checksums and length, and returns its metadata.
fn verify(path: &Path, shard: ShardId) -> io::Result<SnapshotMeta> {
    let mut file = BufReader::with_capacity(256 << 10, open(path)?);
    let header = Header::read(&mut file, shard)?;
    let mut state = Hashing::new(file);
    let state_bytes = io::copy(&mut (&mut state).take(header.state_bytes), &mut io::sink())?;
    if state_bytes != header.state_bytes {
        return Err(format::damaged("the snapshot is truncated"));
    }
    state.check_trailer()?;
    let mut file = state.into_inner();
    let end = file.stream_position()?;
    if file.seek(SeekFrom::End(0))? != end {
        return Err(format::damaged("the snapshot has trailing data after its checksum"));
    }
    Ok(header.meta)
}

/// A writer that syncs incrementally. Syncing hundreds of megabytes at once would stall log flushes.
struct Paced<'a> {
    file: &'a File,
    unsynced: usize,
}

impl Write for Paced<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.file.write(bytes)?;
        self.unsynced += written;
        if self.unsynced >= limits::SNAPSHOT_PACE_BYTES {
            self.unsynced = 0;
            self.file.sync_data()?;
        }
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

#[cfg(test)]
mod tests;
