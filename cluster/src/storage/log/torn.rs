//! A flush that a power cut tore apart.
//!
//! The disk takes the pages of a flush in any order. When the power fails, the file may be as long as it should be and lack a
//! page in the middle: it reads as zeros, with whole records behind it. Nothing of that flush was acknowledged, so it can be
//! cut off. But a page of acknowledged records that rots away later looks the same, and must not be cut off.
//!
//! Flushes tell the two apart. They come one after the other, each ends with its number, and so a number behind the hole that
//! is not the next one proves that the flush with the hole had reached the disk:
//!
//! ```text
//!   … records, 7 │ records, [hole], records, 8           torn: 8 was never acknowledged
//!   … records, 7 │ records, [hole], records, 8 │ …, 9    damaged: 9 began when 8 was on disk
//! ```
//!
//! The marks are what Alagappan and others, "Protocol-Aware Recovery for Consensus-Based Storage" (FAST 2018), call persist
//! records.

use std::fs::{self, OpenOptions};
use std::io;
use std::path::Path;
use std::sync::Arc;

use raft_log::codeq::Decode;
use raft_log::{RaftLogAction, RaftLogRecord, WALRecord};

use super::RaftLog;
use super::log_codec::{VOTE_MARK, WalTypes, WalVote};

/// What a disk writes whole or not at all, and what a file system keeps in memory.
const PAGE: usize = 4096;
/// Every record begins with its type, mostly zeros: so few zeros before a page's end prove nothing.
const TYPE_BYTES: usize = 4;

/// Opens the log; a last flush that a power cut tore apart is cut off first.
pub(super) fn open(wal_folder: &Path) -> io::Result<RaftLog> {
    let config = Arc::new(super::wal_config(wal_folder));
    let error = match RaftLog::open(config.clone()) {
        Err(error) if error.kind() == io::ErrorKind::InvalidData => error,
        opened => return opened,
    };
    let Some(bytes) = cut_off(wal_folder)? else {
        return Err(error);
    };
    tracing::warn!(
        bytes,
        "a power cut tore the log's last flush, which nobody was told of: it is cut off"
    );
    RaftLog::open(config)
}

/// Cuts off the last flush when a power cut took pages out of it; how many bytes that were.
///
/// `None` when it is none of this: then the log is damaged, and nothing was changed.
fn cut_off(wal_folder: &Path) -> io::Result<Option<usize>> {
    // The file before the newest is synced before the newest begins.
    let Some(newest) = super::chunks(wal_folder)?.into_iter().max() else {
        return Ok(None);
    };
    let bytes = fs::read(&newest)?;
    let Some((end, last_flush)) = whole_records(&bytes) else {
        return Ok(None);
    };
    if !lacks_a_page(&bytes, end) || newest_flush(&bytes[end..]) > Some(last_flush + 1) {
        return Ok(None);
    }
    let file = OpenOptions::new().write(true).open(&newest)?;
    file.set_len(end as u64)?;
    file.sync_all()?;
    Ok(Some(bytes.len() - end))
}

/// Where the first record begins that cannot be read, and the number of the last flush before it.
fn whole_records(bytes: &[u8]) -> Option<(usize, u64)> {
    let mut rest = bytes;
    let mut last_flush = None;
    while !rest.is_empty() {
        let mut after = rest;
        let vote = match RaftLogRecord::<WalTypes>::decode(&mut after) {
            Ok(WALRecord::Action(RaftLogAction::SaveVote(vote))) => Some(vote),
            Ok(WALRecord::Checkpoint(state)) => state.vote().cloned(),
            Ok(WALRecord::Action(_)) => None,
            Err(_) => return Some((bytes.len() - rest.len(), last_flush?)),
        };
        last_flush = vote.map(|vote| vote.flush()).or(last_flush);
        rest = after;
    }
    None
}

/// Whether a page is all zeros, from `start` on, and more follows it.
fn lacks_a_page(bytes: &[u8], mut start: usize) -> bool {
    loop {
        let end = (start / PAGE + 1) * PAGE;
        if end >= bytes.len() {
            return false;
        }
        if end - start > TYPE_BYTES && bytes[start..end].iter().all(|byte| *byte == 0) {
            return true;
        }
        start = end;
    }
}

/// The highest number of a flush among records of which not all can be read.
fn newest_flush(bytes: &[u8]) -> Option<u64> {
    let starts = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(&VOTE_MARK));
    starts
        .filter_map(|at| WalVote::decode(&bytes[at..]).ok())
        .map(|vote| vote.flush())
        .max()
}
