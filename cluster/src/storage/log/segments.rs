//! The files of a log: its segments and a marker.

use std::fs;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use raft_log::chunked_wal::Config;
use raft_log::codeq::Decode;
use raft_log::{ChunkId, RaftLogRecord};

use super::log_codec::WalTypes;
use crate::limits::SNAPSHOT_NICE;
use crate::scheduling::yield_to_foreground;
use crate::storage::durable_file::{forget_cached, open};
use crate::storage::{StorageError, instruments};

/// The marker file, next to the WAL directory. It exists once the log has been created completely.
pub(super) const CREATED_MARK: &str = "log-created";
/// The directory of the segments.
pub(super) const WAL_DIR: &str = "wal";

/// The pause before each purged segment is freed, which leaves the file system's journal to the log's flushes.
const FREE_INTERVAL: Duration = Duration::from_millis(10);
/// How long a purged segment stays open if it is not deleted, for example because the log has failed.
const DELETION_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the path of the segment that starts at `offset`. Paths sort in the order of their offsets.
pub(super) fn path(folder: &Path, offset: u64) -> PathBuf {
    folder.join(WAL_DIR).join(Config::chunk_file_name(ChunkId(offset)))
}

/// Lists the segments in `wal_dir`, in no particular order.
pub(super) fn list(wal_dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut segments = Vec::new();
    for entry in fs::read_dir(wal_dir)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "wal") {
            segments.push(path);
        }
    }
    Ok(segments)
}

/// Returns the offset of the last segment that starts before `end`.
pub(super) fn last_before(folder: &Path, end: u64) -> io::Result<Option<u64>> {
    Ok(list(&folder.join(WAL_DIR))?
        .iter()
        .filter_map(|segment| offset_of(segment))
        .filter(|start| *start < end)
        .max())
}

/// Returns the offset at which `segment` starts.
pub(super) fn offset_of(segment: &Path) -> Option<u64> {
    Config::parse_chunk_file_name(segment.file_name()?.to_str()?).ok()
}

/// Returns whether `folder` has the marker. If so, also checks that it has a segment. Changes nothing.
pub(super) fn is_created(folder: &Path) -> Result<bool, StorageError> {
    let failed = |source| StorageError::Io {
        folder: folder.to_owned(),
        source,
    };
    if !folder.join(CREATED_MARK).try_exists().map_err(failed)? {
        return Ok(false);
    }
    let segments = match list(&folder.join(WAL_DIR)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        listed => listed.map_err(failed)?,
    };
    for segment in segments {
        // `raft-log` deletes empty segments at the end, because an interrupted rotation leaves one.
        if fs::metadata(segment).map_err(failed)?.len() > 0 {
            return Ok(true);
        }
    }
    Err(damaged(
        folder,
        format!("its files in `{WAL_DIR}` are missing or empty"),
    ))
}

/// Reads the first `bytes` of a segment from the disk, and checks that they are whole records.
pub(super) fn verify(segment: &Path, bytes: u64) -> io::Result<()> {
    let read = || {
        forget_cached(segment)?;
        let mut rest = BufReader::with_capacity(256 << 10, open(segment)?).take(bytes);
        while rest.limit() > 0 {
            RaftLogRecord::<WalTypes>::decode(&mut rest)?;
        }
        Ok(())
    };
    read().map_err(|error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", segment.display())))
}

/// Keeps the purged segments at `offsets` open until `raft-log` has deleted them, and closes them on another thread.
///
/// `raft-log` deletes them all between two flushes. Freeing a file's blocks and pages takes milliseconds, but the kernel
/// leaves that to the last close. If a file or the thread is unavailable, only that benefit is lost.
pub(super) fn free_in_background(folder: &Path, offsets: impl Iterator<Item = u64>) {
    let paths = offsets.map(|offset| path(folder, offset));
    let files: Vec<_> = paths
        .filter_map(|path| Some((fs::File::open(&path).ok()?, path)))
        .collect();
    if files.is_empty() {
        return;
    }
    let _ = thread::Builder::new().name("log-purge".to_owned()).spawn(move || {
        yield_to_foreground(SNAPSHOT_NICE);
        let deadline = Instant::now() + DELETION_TIMEOUT;
        for (file, path) in files {
            thread::sleep(FREE_INTERVAL);
            while path.exists() && Instant::now() < deadline {
                thread::sleep(FREE_INTERVAL);
            }
            drop(file);
        }
    });
}

/// Counts a corruption and returns its error.
pub(super) fn damaged(folder: &Path, reason: String) -> StorageError {
    instruments::corruption("log");
    StorageError::DamagedLog {
        folder: folder.to_owned(),
        reason,
    }
}
