//! The files that belong to a data directory's storage key.
//!
//! ```text
//!   <data>/storage-key        a CRC-32 in hexadecimal, a space, and the key as the application has wrapped it
//!   <data>/storage-key.copy   the same
//!   <data>/encrypted-<ID>     an empty file, written before the first encrypted data
//! ```
//!
//! The last one names the key that the data needs, so another key is refused before anything is opened.

use std::path::Path;
use std::time::SystemTime;
use std::{fs, io};

use super::StorageKey;
use crate::storage::durable_file::{create_directory, replace, sync_dir};

const FILES: [&str; 2] = ["storage-key", "storage-key.copy"];
const MARKER_PREFIX: &str = "encrypted-";

fn with_checksum(wrapped: &str) -> String {
    format!("{:08x} {wrapped}\n", crc32fast::hash(wrapped.as_bytes()))
}

/// Returns the ID of the key that the data in `dir` needs, or `None` if nothing there is encrypted.
///
/// # Errors
///
/// Returns an error if the directory exists and cannot be read.
pub fn needed_key(dir: &Path) -> io::Result<Option<String>> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        entries => entries?,
    };
    for entry in entries {
        let name = entry?.file_name();
        if let Some(id) = name.to_str().and_then(|name| name.strip_prefix(MARKER_PREFIX)) {
            return Ok(Some(id.to_owned()));
        }
    }
    Ok(None)
}

/// Returns when `dir` got its storage key, or `None` if it has none or cannot be read.
pub(crate) fn encrypted_since(dir: &Path) -> Option<SystemTime> {
    let marker = dir.join(format!("{MARKER_PREFIX}{}", needed_key(dir).ok()??));
    fs::metadata(marker).ok()?.modified().ok()
}

/// Returns the wrapped storage key of `dir`, or `None` if it has never had one. Changes nothing.
///
/// # Errors
///
/// Returns an error if neither file can be read, or if both are damaged, or missing although the data needs them.
pub fn read(dir: &Path) -> io::Result<Option<String>> {
    let (mut is_expected, mut failure) = (needed_key(dir)?.is_some(), None);
    for name in FILES {
        match fs::read(dir.join(name)) {
            Ok(bytes) => {
                let text = String::from_utf8_lossy(&bytes);
                let wrapped = text.split_once(' ').map_or("", |(_, rest)| rest.trim_end());
                if text == with_checksum(wrapped) {
                    return Ok(Some(wrapped.to_owned()));
                }
                is_expected = true;
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => failure = Some(error),
        }
    }
    match failure {
        Some(error) => Err(error),
        None if is_expected => Err(io::Error::other(format!(
            "the file `storage-key` and its copy in {} are missing or damaged. Put one of them back, or empty the \
             directory: a node with peers is then repaired from them, and a single node needs `kaiwa restore`",
            dir.display()
        ))),
        None => Ok(None),
    }
}

/// Durably stores the wrapped storage key of `dir`, which is one line of text. A file that has it already is not written.
///
/// # Errors
///
/// Returns an error if a file cannot be written.
pub fn write(dir: &Path, wrapped: &str) -> io::Result<()> {
    create_directory(dir)?;
    let content = with_checksum(wrapped);
    for name in FILES {
        if !fs::read(dir.join(name)).is_ok_and(|found| found == content.as_bytes()) {
            replace(dir, name, content.as_bytes())?;
        }
    }
    Ok(())
}

/// Checks that `key` is the one that the data in `dir` needs, and records that it needs it from now on.
pub(crate) fn claim(dir: &Path, key: Option<&StorageKey>) -> io::Result<()> {
    let why = match (needed_key(dir)?, key.map(StorageKey::id)) {
        (None, Some(id)) => {
            fs::File::create(dir.join(format!("{MARKER_PREFIX}{id}")))?.sync_all()?;
            return sync_dir(dir);
        }
        (Some(needed), Some(id)) if needed != id => {
            format!("needs the storage key {needed}, but its file `storage-key` holds {id}")
        }
        (Some(_), None) => "is encrypted, but no wrapping key is configured".to_owned(),
        _ => return Ok(()),
    };
    Err(io::Error::other(format!("the data directory {} {why}", dir.display())))
}

/// Returns the names of the files that a copy of the data in `dir` needs. Not all of them may exist.
pub(crate) fn names(dir: &Path) -> io::Result<Vec<String>> {
    let marker = needed_key(dir)?.map(|id| format!("{MARKER_PREFIX}{id}"));
    Ok(FILES.into_iter().map(str::to_owned).chain(marker).collect())
}
