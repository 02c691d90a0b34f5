//! Queries for files.

use routing::conversation::files::{Blob, FileHead, Upload};
use routing::ids::FileId;
use runtime::error::EngineError;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::replica::{Replica, internal};
use crate::store::tables::{FILE_PARTS, FILES, file_key, part_key};

/// Returns a file's metadata, or `None` if the file is unknown or erased.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct File(pub FileId);

/// The upload status and metadata of a file, as returned by [`File`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileState {
    /// The upload is in progress.
    Uploading(Upload),
    /// The upload is complete.
    Whole(FileHead),
}

impl File {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<FileState>, EngineError> {
        if let Some(upload) = replica.with_tenant(|tenant| tenant.upload(self.0).cloned())? {
            return Ok(Some(FileState::Uploading(upload)));
        }
        Ok(decrypted(replica, FILES, &file_key(replica.tenant, self.0))?.map(FileState::Whole))
    }
}

/// Returns one chunk of the content of a file that is stored in the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FilePart {
    /// The file to read from.
    pub file: FileId,
    /// The byte offset of the chunk within the file.
    pub offset: u64,
}

impl FilePart {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<Blob>, EngineError> {
        decrypted(replica, FILE_PARTS, &part_key(replica.tenant, self.file, self.offset))
    }
}

/// Reads and decrypts a row. Returns `None` if the row is missing or erased.
fn decrypted<T: DeserializeOwned>(replica: &Replica<'_>, table: u8, key: &[u8]) -> Result<Option<T>, EngineError> {
    match replica.get(table, key)? {
        Some(row) => replica.decryptor.open(&row).map_err(internal),
        None => Ok(None),
    }
}
