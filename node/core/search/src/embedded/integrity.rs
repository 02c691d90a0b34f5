//! The checksums of an index's files.
//!
//! tantivy ends each file of a segment with a CRC-32, but never checks it. Its `meta.json` has none, so kaiwa adds one
//! as the first field. tantivy ignores that field, which lets release 1.0 read the file after a rollback.
//!
//! That checksum also covers the end of each segment file. A file with the content of another is valid in itself.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

use sha2::{Digest, Sha256};
use tantivy::directory::error::OpenReadError;
use tantivy::directory::{ManagedDirectory, MmapDirectory};
use tantivy::error::DataCorruption;
use tantivy::index::SegmentComponent;
use tantivy::{IndexMeta, TantivyError};

/// The length of a file's end that includes its footer, and so the checksum of its content.
pub(super) const TAIL_BYTES: usize = 256;
const CHECKSUM_START: &str = r#"{"checksum":""#;
/// The length of the checksum's field: its start, 16 digits, a quote and a comma.
const CHECKSUM_FIELD_BYTES: usize = CHECKSUM_START.len() + 18;

/// Returns a hash of `bytes` as 16 hexadecimal digits.
pub(super) fn fingerprint(bytes: &[u8]) -> String {
    let digest: [u8; 32] = Sha256::digest(bytes).into();
    let [a, b, c, d, e, f, g, h, ..] = digest;
    format!("{:016x}", u64::from_be_bytes([a, b, c, d, e, f, g, h]))
}

/// Adds a checksum to `meta`, the content of `meta.json` in `directory`.
pub(super) fn with_checksum(meta: &[u8], directory: &Path) -> io::Result<Vec<u8>> {
    let mut covered = meta.to_vec();
    for name in segment_files(meta) {
        let mut file = match File::open(directory.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            opened => opened?,
        };
        file.seek(SeekFrom::Start(
            file.metadata()?.len().saturating_sub(TAIL_BYTES as u64),
        ))?;
        file.read_to_end(&mut covered)?;
    }
    let field = format!("{CHECKSUM_START}{}\",", fingerprint(&covered));
    Ok([field.as_bytes(), meta.get(1..).unwrap_or_default()].concat())
}

/// Checks and removes the checksum of the `meta.json` in `directory`. One from release 1.0 has none.
pub(super) fn without_checksum(stored: &[u8], directory: &Path) -> tantivy::Result<Vec<u8>> {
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

/// Opens a directory for [`verify`]. Separate mappings keep the pages from staying in the resident memory of the process.
pub(super) fn open(path: &Path) -> tantivy::Result<ManagedDirectory> {
    ManagedDirectory::wrap(Box::new(MmapDirectory::open(path)?))
}

/// Reads a file of a segment, and returns whether it exists. Fails with [`TantivyError::DataCorruption`] if it is damaged.
pub(super) fn verify(directory: &ManagedDirectory, file: &Path) -> tantivy::Result<bool> {
    // tantivy panics at a file that is shorter than a footer.
    match catch_unwind(AssertUnwindSafe(|| directory.validate_checksum(file))) {
        Ok(Ok(true)) => Ok(true),
        Ok(Err(OpenReadError::FileDoesNotExist(_))) => Ok(false),
        Ok(Err(OpenReadError::IoError { io_error, .. })) if io_error.raw_os_error().is_some() => {
            Err(TantivyError::IoError(io_error))
        }
        _ => Err(corrupt(file)),
    }
}

pub(super) fn corrupt(file: &Path) -> TantivyError {
    DataCorruption::comment_only(format!("{} is missing or does not match its checksum", file.display())).into()
}
