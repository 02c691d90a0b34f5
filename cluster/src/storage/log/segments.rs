//! Detection of missing segments, which are the files of a log.
//!
//! `raft-log` notices only a gap between two segments. Without its newest segment, a log looks like an earlier state of
//! itself, with an older vote and fewer entries. A marker file therefore holds the offset of the newest segment. It is
//! updated after that segment is durable and before any write to the segment is acknowledged, so it can lag after a
//! crash but is never ahead.
//!
//! Version 1.0.0 creates the marker empty and never changes it. That, too, only makes it lag.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use raft_log::ChunkId;
use raft_log::chunked_wal::Config;

use crate::storage::durable_file::replace;
use crate::storage::{StorageError, instruments};

/// The marker file, next to the WAL directory. It exists once the log has been created completely.
pub(super) const CREATED_MARK: &str = "log-created";
/// The directory of the segments.
pub(super) const WAL_DIR: &str = "wal";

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

/// Durably records that the log in `folder` has a segment at `offset`.
pub(super) fn record(folder: &Path, offset: u64) -> io::Result<()> {
    replace(folder, CREATED_MARK, offset.to_string().as_bytes())
}

/// Checks that the recorded segment or a later one exists, and returns the recorded offset. Returns `None` if there is
/// no marker. Changes nothing.
pub(super) fn check_newest(folder: &Path) -> Result<Option<u64>, StorageError> {
    let failed = |source| StorageError::Io {
        folder: folder.to_owned(),
        source,
    };
    let offset = match fs::read(folder.join(CREATED_MARK)) {
        Ok(content) if content.is_empty() => 0,
        Ok(content) => String::from_utf8_lossy(&content)
            .parse()
            .map_err(|_| damaged(folder, format!("`{CREATED_MARK}` does not contain an offset")))?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(failed(error)),
    };
    let segments = match list(&folder.join(WAL_DIR)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        listed => listed.map_err(failed)?,
    };
    let recorded = path(folder, offset);
    for segment in segments.iter().filter(|segment| **segment >= recorded) {
        // `raft-log` deletes empty segments at the end, because an interrupted rotation leaves one.
        if fs::metadata(segment).map_err(failed)?.len() > 0 {
            return Ok(Some(offset));
        }
    }
    Err(match segments.is_empty() {
        true => damaged(folder, format!("its files in `{WAL_DIR}` are missing")),
        false => lost(folder, offset),
    })
}

/// Returns the error for a log that lacks the segment at `offset`.
pub(super) fn lost(folder: &Path, offset: u64) -> StorageError {
    damaged(
        folder,
        format!("{} is missing or empty", path(folder, offset).display()),
    )
}

/// Counts a corruption and returns its error.
pub(super) fn damaged(folder: &Path, reason: String) -> StorageError {
    instruments::corruption("log");
    StorageError::DamagedLog {
        folder: folder.to_owned(),
        reason,
    }
}
