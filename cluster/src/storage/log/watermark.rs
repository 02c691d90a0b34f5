//! Detection of a log that was cut short, rolled back or replaced by another one.
//!
//! Such a log is valid in itself, so the evidence must be outside its directory. A watermark file holds the log's random
//! ID and the offset at which its last durable flush ends. The file is overwritten after each flush, before the flush is
//! acknowledged, and is not synced. It is therefore exact after a crash of the process, can lag after a power failure,
//! and is never ahead.
//!
//! Version 1.0.0 ignores the file, which also only makes it lag.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use rand::Rng;

use super::segments;
use crate::storage::StorageError;
use crate::storage::durable_file::{self, replace, retry_on_fd_exhaustion};

/// The file in the log's directory that holds its ID.
const ID_FILE: &str = "log-id";
/// The size of the file: the ID, the offset and a CRC-32 of both.
const FILE_BYTES: usize = 8 + 8 + 4;
/// The number of bytes before the watermark that must not all be zero. They include the checksum of a record.
const TAIL_BYTES: u64 = 32;

/// The open watermark file of a log.
pub(super) struct Watermark {
    file: File,
    id: [u8; 8],
}

impl Watermark {
    /// Checks that the log in `folder` is the one that the file at `path` describes, and reaches its watermark. Returns
    /// the watermark, or 0 if the file is missing or torn. Changes nothing.
    pub(super) fn check(folder: &Path, path: &Path) -> Result<u64, StorageError> {
        let failed = |source| StorageError::Io {
            folder: folder.to_owned(),
            source,
        };
        let Some((id, end)) = decode(&read_or_empty(path).map_err(failed)?) else {
            return Ok(0);
        };
        if read_or_empty(&folder.join(ID_FILE)).map_err(failed)? != id {
            return Err(StorageError::Missing {
                what: format!("this node's own log of the shard (`{ID_FILE}` is absent or names another log)"),
                path: folder.to_owned(),
            });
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
                    "it had {length} bytes from the start of {}, and was cut short, zeroed or replaced by an older copy",
                    segment.display()
                ),
            )),
        }
    }

    /// Opens the file at `path`, after [`Self::check`] has passed and the log in `folder` is locked. If the check found no
    /// watermark, gives the log a new ID and creates the file.
    pub(super) fn open(folder: &Path, path: &Path) -> io::Result<Self> {
        let id = match decode(&read_or_empty(path)?) {
            Some((id, _)) => id,
            None => {
                let id: [u8; 8] = rand::rng().random();
                replace(folder, ID_FILE, &id)?;
                let (dir, name) = path.parent().zip(path.file_name()).expect("the path names a file");
                replace(dir, &name.to_string_lossy(), &encode(id, 0))?;
                id
            }
        };
        let file = retry_on_fd_exhaustion(|| File::options().write(true).open(path))?;
        Ok(Self { file, id })
    }

    /// Records that the log is durable up to the offset `end`.
    pub(super) fn advance(&self, end: u64) {
        // A watermark may lag, so a failure must not fail writes that are already durable.
        let _ = self.file.write_all_at(&encode(self.id, end), 0);
    }
}

fn read_or_empty(path: &Path) -> io::Result<Vec<u8>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        read => read,
    }
}

fn encode(id: [u8; 8], end: u64) -> [u8; FILE_BYTES] {
    let mut bytes = [0; FILE_BYTES];
    bytes[..8].copy_from_slice(&id);
    bytes[8..16].copy_from_slice(&end.to_be_bytes());
    let checksum = crc32fast::hash(&bytes[..16]);
    bytes[16..].copy_from_slice(&checksum.to_be_bytes());
    bytes
}

fn decode(bytes: &[u8]) -> Option<([u8; 8], u64)> {
    let (id, rest) = bytes.split_first_chunk()?;
    let end = u64::from_be_bytes(*rest.first_chunk()?);
    (bytes == encode(*id, end)).then_some((*id, end))
}
