//! The checksums of an index's files.
//!
//! tantivy ends each file of a segment with a CRC-32, but never checks it. Its `meta.json` has none, so kaiwa adds one
//! as the first field. tantivy ignores that field, which lets release 1.0 read the file after a rollback.
//!
//! That checksum also covers the end of each segment file. A file with the content of another is valid in itself.

use std::collections::BTreeSet;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use tantivy::directory::FileSlice;
use tantivy::directory::error::OpenReadError;
use tantivy::directory::footer::Footer;
use tantivy::error::DataCorruption;
use tantivy::index::SegmentComponent;
use tantivy::{HasLen, IndexMeta, TantivyError};

use super::disk::Disk;

/// The length of a file's end that includes its footer, and so the checksum of its content.
const TAIL_BYTES: usize = 256;
/// How much of a file is checked at a time. An encrypted file would otherwise be decrypted into memory as a whole.
const VERIFY_STEP_BYTES: usize = 1 << 20;
const CHECKSUM_START: &str = r#"{"checksum":""#;
/// The length of the checksum's field: its start, 16 digits, a quote and a comma.
const CHECKSUM_FIELD_BYTES: usize = CHECKSUM_START.len() + 18;

/// Returns a hash of `bytes` as 16 hexadecimal digits.
pub(super) fn fingerprint(bytes: &[u8]) -> String {
    let digest: [u8; 32] = Sha256::digest(bytes).into();
    let [a, b, c, d, e, f, g, h, ..] = digest;
    format!("{:016x}", u64::from_be_bytes([a, b, c, d, e, f, g, h]))
}

/// Returns the end of a file, which identifies its content.
pub(super) fn tail(file: &FileSlice) -> io::Result<Vec<u8>> {
    let range = file.len().saturating_sub(TAIL_BYTES)..file.len();
    Ok(file.read_bytes_slice(range)?.as_slice().to_vec())
}

/// Adds a checksum to `meta`, the content of `meta.json` in `directory`.
pub(super) fn with_checksum(meta: &[u8], directory: &Disk) -> io::Result<Vec<u8>> {
    let mut covered = meta.to_vec();
    for name in segment_files(meta) {
        match directory.read(Path::new(&name)) {
            Ok(file) => covered.extend(tail(&file)?),
            Err(OpenReadError::FileDoesNotExist(_)) => {}
            // The error's number tells a failure of the system from damage.
            Err(OpenReadError::IoError { io_error, .. }) if io_error.raw_os_error().is_some() => {
                return Err(io::Error::from_raw_os_error(
                    io_error.raw_os_error().unwrap_or_default(),
                ));
            }
            Err(error) => return Err(io::Error::other(error)),
        }
    }
    let field = format!("{CHECKSUM_START}{}\",", fingerprint(&covered));
    Ok([field.as_bytes(), meta.get(1..).unwrap_or_default()].concat())
}

/// Checks and removes the checksum of the `meta.json` in `directory`. One from release 1.0 has none.
pub(super) fn without_checksum(stored: &[u8], directory: &Disk) -> tantivy::Result<Vec<u8>> {
    if !stored.starts_with(CHECKSUM_START.as_bytes()) {
        return Ok(stored.to_vec());
    }
    let meta = [b"{".as_slice(), stored.get(CHECKSUM_FIELD_BYTES..).unwrap_or_default()].concat();
    match with_checksum(&meta, directory)? == stored {
        true => Ok(meta),
        false => Err(corrupt(Path::new("meta.json"))),
    }
}

/// Works like [`required_files`] on the JSON of a commit, which tantivy decodes only while it opens an index.
fn segment_files(meta: &[u8]) -> Vec<String> {
    let meta: serde_json::Value = serde_json::from_slice(meta).unwrap_or_default();
    let mut names = Vec::new();
    for segment in meta["segments"].as_array().into_iter().flatten() {
        let id = segment["segment_id"].as_str().unwrap_or_default().replace('-', "");
        names.extend(["idx", "pos", "term", "store", "fast", "fieldnorm"].map(|kind| format!("{id}.{kind}")));
        let deletes = segment["deletes"]["opstamp"].as_u64();
        names.extend(deletes.map(|opstamp| format!("{id}.{opstamp}.del")));
    }
    names
}

/// Returns the files that a commit needs.
pub(super) fn required_files(meta: &IndexMeta) -> BTreeSet<PathBuf> {
    let mut files: BTreeSet<PathBuf> = meta.list_segment_files().into_iter().collect();
    for segment in &meta.segments {
        files.remove(&segment.relative_path(SegmentComponent::TempStore));
        if !segment.has_deletes() {
            files.remove(&segment.relative_path(SegmentComponent::Delete));
        }
    }
    files
}

/// Reads a file of a segment, and returns whether it exists. Fails with [`TantivyError::DataCorruption`] if it is damaged.
pub(super) fn verify(directory: &Disk, file: &Path) -> tantivy::Result<bool> {
    match directory.read(file) {
        Ok(content) if is_intact(&content) => Ok(true),
        Err(OpenReadError::FileDoesNotExist(_)) => Ok(false),
        Err(OpenReadError::IoError { io_error, .. }) if io_error.raw_os_error().is_some() => {
            Err(TantivyError::IoError(io_error))
        }
        _ => Err(corrupt(file)),
    }
}

/// Returns whether a file matches the checksum in its footer.
pub(super) fn is_intact(file: &FileSlice) -> bool {
    let check = || -> io::Result<bool> {
        let (footer, body) = Footer::extract_footer(file.clone())?;
        let mut checksum = crc32fast::Hasher::new();
        for start in (0..body.len()).step_by(VERIFY_STEP_BYTES) {
            let step = body.read_bytes_slice(start..body.len().min(start + VERIFY_STEP_BYTES))?;
            checksum.update(step.as_slice());
        }
        Ok(checksum.finalize() == footer.crc)
    };
    // tantivy panics at a file that is shorter than a footer.
    matches!(catch_unwind(AssertUnwindSafe(check)), Ok(Ok(true)))
}

pub(super) fn corrupt(file: &Path) -> TantivyError {
    DataCorruption::comment_only(format!("{} is missing or does not match its checksum", file.display())).into()
}
