//! Detection of a log that was cut short, rolled back or replaced by another one.
//!
//! Such a log is valid in itself, so the evidence must be outside its directory. A watermark file holds the node's ID,
//! the log's random ID and the offset at which its last durable flush ends. The file is overwritten after each flush,
//! before the flush is acknowledged, but is synced only for a new segment. It is therefore exact after a crash of the
//! process, can lag within the newest segment after a power failure, and is never ahead.
//!
//! An older copy of the whole data directory brings its own watermark. The file therefore also holds its own creation
//! time, which no tool that copies files can preserve. A log without a watermark, or with a copied one, may be complete,
//! so it is kept, with a [`LogLoss::Suspected`]. A rollback below the file system cannot be detected here.
//!
//! Version 1.0.0 ignores the file, which also only makes it lag.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::UNIX_EPOCH;

use rand::Rng;

use super::{loss, segments};
use crate::storage::LogLoss;
use crate::storage::StorageError;
use crate::storage::durable_file::{self, replace, retry_on_fd_exhaustion};
use crate::transport::NodeId;

/// The file in the log's directory that holds its ID.
const ID_FILE: &str = "log-id";
/// The size of the file: the two IDs, the offset, the creation time and a CRC-32 of them.
const FILE_BYTES: usize = 8 + 8 + 8 + 8 + 4;
/// The number of bytes before the watermark that must not all be zero. They include the checksum of a record.
const TAIL_BYTES: u64 = 32;

/// The open watermark file of a log.
pub(super) struct Watermark {
    file: File,
    content: Content,
}

#[derive(Clone, Copy)]
struct Content {
    node: NodeId,
    id: [u8; 8],
    /// This is 0 until the first flush, which is part of opening the log. The log may not have `id` before that.
    end: u64,
    /// When the file was created, in Unix nanoseconds, or 0 if that is unknown.
    created: u64,
}

impl Content {
    /// Returns whether this was written to another file than one with the creation time `created`.
    fn is_copied_to(&self, created: u64) -> bool {
        created != self.created && created != 0 && self.created != 0
    }
}

impl Watermark {
    /// Returns whether the log in `folder` has a suspected loss, or [`Self::open`] would record one. Changes nothing.
    pub(super) fn is_suspected(folder: &Path, path: &Path) -> io::Result<bool> {
        if let Some(loss) = loss::read(folder)? {
            return Ok(loss == LogLoss::Suspected);
        }
        match decode(&read_or_empty(path)?) {
            Some(found) => Ok(found.is_copied_to(created_ns(&fs::metadata(path)?))),
            None => folder.join(ID_FILE).try_exists(),
        }
    }

    /// Checks that the file at `path` belongs to `node`, and that the log in `folder` is the one that the file describes
    /// and reaches its watermark. Returns the watermark, or 0 if the file is missing or torn. Changes nothing.
    pub(super) fn check(folder: &Path, path: &Path, node: NodeId) -> Result<u64, StorageError> {
        let failed = |source| StorageError::Io {
            folder: folder.to_owned(),
            source,
        };
        let Some(Content {
            node: owner, id, end, ..
        }) = decode(&read_or_empty(path).map_err(failed)?)
        else {
            return Ok(0);
        };
        let foreign = |reason| StorageError::ForeignLog {
            folder: folder.to_owned(),
            reason,
        };
        if owner != node {
            return Err(foreign(format!("it belongs to node {owner}")));
        }
        if end > 0 && read_or_empty(&folder.join(ID_FILE)).map_err(failed)? != id {
            return Err(foreign(format!("`{ID_FILE}` is absent or names another log")));
        }
        // Without such a segment, a purge has passed a watermark that lags.
        let Some(start) = segments::last_before(folder, end).map_err(failed)? else {
            return Ok(end);
        };
        let (segment, length) = (segments::path(folder, start), end - start);
        let tail_start = length.saturating_sub(TAIL_BYTES);
        let mut tail = vec![0; (length - tail_start) as usize];
        match durable_file::open(&segment).and_then(|file| file.read_exact_at(&mut tail, tail_start)) {
            Ok(()) if tail.iter().any(|byte| *byte != 0) => Ok(end),
            Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(failed(error)),
            _ => Err(segments::damaged(
                folder,
                format!(
                    "it ends before its last acknowledged write: {} was cut short, zeroed or replaced by an older \
                     copy, or a later file is missing",
                    segment.display()
                ),
            )),
        }
    }

    /// Opens the file at `path`, after [`Self::check`] has passed and the log in `folder` is locked. If the check found no
    /// watermark, gives the log a new ID and creates the file. Records a suspected loss first, if there is one.
    pub(super) fn open(folder: &Path, path: &Path, node: NodeId) -> io::Result<Self> {
        let suspect = |why: &str| match loss::read(folder)? {
            Some(_) => Ok(()),
            None => {
                tracing::warn!(path = %path.display(), why, "the log may be older than what this node has acknowledged");
                loss::write(folder, Some(LogLoss::Suspected))
            }
        };
        let found = match decode(&read_or_empty(path)?) {
            Some(found) => found,
            None => {
                // A log without an ID is new, or was written by version 1.0.0.
                if folder.join(ID_FILE).try_exists()? {
                    suspect("the watermark is missing or damaged")?;
                }
                let (id, end, created) = (rand::rng().random(), 0, 0);
                let new = Content { node, id, end, created };
                let (dir, name) = path.parent().zip(path.file_name()).expect("the path names a file");
                replace(dir, &name.to_string_lossy(), &encode(new))?;
                new
            }
        };
        // The ID is written second, so that an interruption does not look like a lost watermark.
        if found.end == 0 {
            replace(folder, ID_FILE, &found.id)?;
        }
        let file = retry_on_fd_exhaustion(|| File::options().write(true).open(path))?;
        let created = created_ns(&file.metadata()?);
        if found.is_copied_to(created) {
            suspect("the watermark is a copy")?;
        }
        let content = Content { created, ..found };
        Ok(Self { file, content })
    }

    /// Records that the log is durable up to the offset `end`. With `sync`, the record survives a power failure.
    pub(super) fn advance(&self, end: u64, sync: bool) -> io::Result<()> {
        self.file.write_all_at(&encode(Content { end, ..self.content }), 0)?;
        if sync { self.file.sync_data() } else { Ok(()) }
    }
}

/// Returns when a file was created, in Unix nanoseconds, or 0 if that is unknown.
fn created_ns(file: &fs::Metadata) -> u64 {
    let since_epoch = file.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
    since_epoch.map_or(0, |since| since.as_nanos() as u64)
}

fn read_or_empty(path: &Path) -> io::Result<Vec<u8>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read,
    }
}

fn encode(Content { node, id, end, created }: Content) -> [u8; FILE_BYTES] {
    let mut bytes = [0; FILE_BYTES];
    bytes[..32].copy_from_slice([node.0.to_be_bytes(), id, end.to_be_bytes(), created.to_be_bytes()].as_flattened());
    let checksum = crc32fast::hash(&bytes[..32]);
    bytes[32..].copy_from_slice(&checksum.to_be_bytes());
    bytes
}

fn decode(bytes: &[u8]) -> Option<Content> {
    let &[node, id, end, created] = bytes.as_chunks().0 else {
        return None;
    };
    let [node, end, created] = [node, end, created].map(u64::from_be_bytes);
    let node = NodeId(node);
    Some(Content { node, id, end, created }).filter(|content| bytes == encode(*content))
}

#[cfg(test)]
mod tests {
    use super::super::WalLog;
    use super::*;

    #[test]
    fn interrupted_first_opening_is_no_loss() {
        for blocked in ["log-id.partial", "watermark.partial"] {
            let dir = tempfile::tempdir().unwrap();
            let folder = dir.path();
            let open = || WalLog::open_existing(folder, &folder.join("watermark"), NodeId(1)).map(drop);
            drop(WalLog::open(folder).unwrap());
            fs::create_dir(folder.join(blocked)).unwrap();
            assert!(open().is_err_and(|error| !error.is_loss()), "{blocked}");
            fs::remove_dir(folder.join(blocked)).unwrap();
            open().unwrap();
            open().unwrap();
            assert_eq!(loss::read(folder).unwrap(), None, "{blocked}");
            fs::remove_file(folder.join(ID_FILE)).unwrap();
            assert!(open().is_err_and(|error| error.is_loss()), "{blocked}");
        }
    }

    #[test]
    fn only_a_copied_or_lost_watermark_is_suspected() {
        let dir = tempfile::tempdir().unwrap();
        let [first, moved] = ["first", "moved"].map(|name| dir.path().join(name));
        let is_suspected = |folder: &Path| Watermark::is_suspected(folder, &folder.join("watermark")).unwrap();
        let open = |folder: &Path| drop(WalLog::open_existing(folder, &folder.join("watermark"), NodeId(1)).unwrap());
        // Version 1.0.0 leaves such a log.
        drop(WalLog::open(&first).unwrap());
        assert!(!is_suspected(&first));
        open(&first);
        fs::rename(&first, &moved).unwrap();
        assert!(!is_suspected(&moved));
        fs::remove_file(moved.join("watermark")).unwrap();
        assert!(is_suspected(&moved));
        open(&moved);
        assert!(is_suspected(&moved));
        loss::write(&moved, None).unwrap();
        assert!(!is_suspected(&moved));
    }

    #[test]
    fn flush_fails_if_its_watermark_cannot_be_written() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("watermark");
        let read_only = || {
            let watermark = Watermark::open(dir.path(), &path, NodeId(1))?;
            let file = File::open(&path)?;
            Ok(Some(Watermark { file, ..watermark }))
        };
        // Opening ends with a flush.
        let error = WalLog::open_with(dir.path(), 0, read_only).err().expect("an error");
        assert!(error.to_string().contains("Bad file descriptor"), "{error}");
    }
}
