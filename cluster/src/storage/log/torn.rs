//! Recovery from a flush that was torn by a power failure.
//!
//! A disk writes the pages of a flush in any order. After a power failure, a file can have its full length but contain
//! a zeroed page followed by intact records. That flush was never acknowledged, so it can be truncated. Later
//! corruption of an acknowledged page looks the same, but must not be truncated.
//!
//! Flush numbers distinguish the two cases. Flushes are sequential, and each ends with its number. If a later flush's
//! number follows the hole, the flush with the hole had reached the disk:
//!
//! ```text
//!   … records, 7 │ records, [hole], records, 8           torn: 8 was never acknowledged
//!   … records, 7 │ records, [hole], records, 8 │ …, 9    damaged: 9 began when 8 was on disk
//! ```
//!
//! These markers are the persist records of Alagappan et al., "Protocol-Aware Recovery for Consensus-Based Storage"
//! (FAST 2018).

use std::fs::{self, OpenOptions};
use std::io;
use std::path::Path;
use std::sync::Arc;

use raft_log::codeq::Decode;
use raft_log::{RaftLogAction, RaftLogRecord, WALRecord};

use super::RaftLog;
use super::log_codec::{VOTE_MARK, WalTypes, WalVote};

/// The page size in bytes. A page is assumed to be the unit of atomic disk writes.
const PAGE: usize = 4096;
/// The size of a record's type field in bytes. The field is mostly zeros, so this many zeros at the end of a page do
/// not indicate a lost write.
const TYPE_BYTES: usize = 4;

/// Opens the log. If a power failure left the last flush partly written, truncates that flush first. Nothing before the
/// offset `durable_end` is truncated.
pub(super) fn open(wal_dir: &Path, durable_end: u64) -> io::Result<RaftLog> {
    let config = Arc::new(super::wal_config(wal_dir));
    let error = match RaftLog::open(config.clone()) {
        Err(error) if error.kind() == io::ErrorKind::InvalidData => error,
        opened => return opened,
    };
    let Some(bytes) = cut_off(wal_dir, durable_end)? else {
        return Err(error);
    };
    tracing::warn!(
        bytes,
        "truncated the log's last flush, which was torn by a power failure and never acknowledged"
    );
    RaftLog::open(config)
}

/// Truncates the last flush if a power failure left it partly written, and returns the number of bytes removed.
///
/// Returns `None` and changes nothing if the log is damaged in any other way.
fn cut_off(wal_dir: &Path, durable_end: u64) -> io::Result<Option<usize>> {
    // Only the newest file can be torn, because each file is synced before the next is created.
    let Some(newest) = super::segments::list(wal_dir)?.into_iter().max() else {
        return Ok(None);
    };
    let bytes = fs::read(&newest)?;
    let Some((end, last_flush)) = whole_records(&bytes) else {
        return Ok(None);
    };
    let was_durable = super::segments::offset_of(&newest).is_some_and(|start| start + (end as u64) < durable_end);
    if was_durable || !lacks_a_page(&bytes, end) || newest_flush(&bytes[end..]) > Some(last_flush + 1) {
        return Ok(None);
    }
    let file = OpenOptions::new().write(true).open(&newest)?;
    file.set_len(end as u64)?;
    file.sync_all()?;
    Ok(Some(bytes.len() - end))
}

/// Returns the offset of the first unreadable record and the number of the last flush before it.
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

/// Returns whether `bytes` shows a lost page write at or after offset `start`: zeros up to a page boundary, followed by
/// more data.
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

/// Scans `bytes`, which may contain unreadable records, for the markers that end each flush, and returns the highest
/// flush number.
fn newest_flush(bytes: &[u8]) -> Option<u64> {
    let starts = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(&VOTE_MARK));
    starts
        .filter_map(|at| WalVote::decode(&bytes[at..]).ok())
        .map(|vote| vote.flush())
        .max()
}
