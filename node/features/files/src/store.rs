//! File storage in an S3-compatible object store.
//!
//! Each file is one object named `<tenant>/<file>`. The object is the concatenation of the file's parts, each encrypted
//! separately.

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use anyhow::Result;
use bytes::{Bytes, BytesMut};
use engine::store::tables::{Cipher, FileRef, TAG_BYTES};
use futures::TryStreamExt;
use futures::stream::BoxStream;
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore, ObjectStoreExt};
use parking_lot::Mutex;
use routing::conversation::files::Blob;
use routing::limits::FILE_PART_MAX_BYTES;
use runtime::config::FileSettings;
use runtime::metrics;
use runtime::object_store::{BeforeDelete, Deletion, DeletionKind, Timeouts, is_missing, open_attachments};
use tokio::time::timeout;

/// The timeout for writing a file to the object store. If it expires, the file remains in the cluster's own storage.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(20);
/// How long to skip the object store after a failed write. This prevents each later upload from waiting for its own
/// timeout.
const FAILURE_COOLDOWN: Duration = Duration::from_secs(30);

const PART_BYTES: u64 = FILE_PART_MAX_BYTES as u64;

/// The number of bytes that encryption adds to each chunk of a file. Because it is constant, offsets in the stored
/// object can be computed from offsets in the file.
const PART_OVERHEAD_BYTES: u64 = TAG_BYTES as u64;

/// Encrypts one chunk of a file with the conversation's key. `offset` is the chunk's position in the file.
fn encode(key: &Cipher, offset: u64, part: &[u8]) -> Bytes {
    key.encrypt(&offset.to_be_bytes(), part.into(), 0)
}

/// Decrypts one chunk of a file. `key` and `offset` must be the same as those given to [`encode`].
fn decode(key: &Cipher, offset: u64, stored: &[u8]) -> io::Result<Bytes> {
    key.open(&offset.to_be_bytes(), stored).map(Bytes::from)
}

/// Converts an offset in the plaintext file to an offset in the encrypted object. `offset` must be a chunk boundary or
/// the length of the file.
fn part_offset(offset: u64) -> u64 {
    offset + offset.div_ceil(PART_BYTES) * PART_OVERHEAD_BYTES
}

/// A client for the S3-compatible object store that holds encrypted file contents.
pub struct FileStore {
    objects: Arc<dyn ObjectStore>,
    cooldown_until: Mutex<Option<Instant>>,
    pub(crate) before_delete: OnceLock<BeforeDelete>,
}

impl FileStore {
    pub(super) fn new(settings: &FileSettings) -> Result<Option<Self>> {
        Ok(open_attachments(settings, Timeouts::INTERACTIVE)?.map(|objects| Self {
            objects,
            before_delete: OnceLock::new(),
            cooldown_until: Mutex::default(),
        }))
    }

    /// Encrypts a file's parts with `key` and writes them as one object.
    ///
    /// Returns `false` if the write failed, or was skipped because another one failed in the last 30 seconds. The file
    /// must then stay in the cluster.
    pub async fn put(&self, whose: &FileRef, key: &Cipher, parts: &[Blob]) -> bool {
        if (*self.cooldown_until.lock()).is_some_and(|until| Instant::now() < until) {
            return false;
        }
        let mut object = BytesMut::new();
        let mut offset = 0;
        for Blob(part) in parts {
            object.extend_from_slice(&encode(key, offset, part));
            offset += part.len() as u64;
        }
        let name = name(whose);
        let put: Result<()> = match timeout(UPLOAD_TIMEOUT, self.objects.put(&name, object.freeze().into())).await {
            Ok(result) => result.map(drop).map_err(Into::into),
            Err(elapsed) => Err(elapsed.into()),
        };
        metrics::file_store_call("put", put.is_ok());
        if let Err(error) = &put {
            *self.cooldown_until.lock() = Some(Instant::now() + FAILURE_COOLDOWN);
            let why = format!("{error:#}");
            tracing::warn!(tenant = %whose.tenant, file = %whose.file, why, "object store write failed; the file stays in the cluster");
        }
        put.is_ok()
    }

    /// Opens a reader for the file chunks that overlap the byte range `from..until`. `bytes` is the file's total size.
    ///
    /// Returns `None` if the object does not exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the store is unreachable, rejects the request, or does not respond with a partial range.
    pub async fn open(
        &self,
        (whose, key): (FileRef, Cipher),
        (from, until): (u64, u64),
        bytes: u64,
    ) -> Result<Option<StoredFileReader>> {
        let first = from / PART_BYTES * PART_BYTES;
        let end = until.next_multiple_of(PART_BYTES).min(bytes);
        let options = GetOptions::default().with_range(Some(part_offset(first)..part_offset(end)));
        let response = match self.objects.get_opts(&name(&whose), options).await {
            Err(error) if is_missing(&error) => Ok(None),
            result => result.map(Some),
        };
        metrics::file_store_call("get", response.is_ok());
        let Some(response) = response? else {
            return Ok(None);
        };
        Ok(Some(StoredFileReader {
            key,
            at: first,
            bytes,
            body: response.into_stream(),
            read: BytesMut::new(),
        }))
    }

    /// Deletes a file's object. Succeeds if the object does not exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the store is unreachable or rejects the request.
    pub async fn remove(&self, whose: &FileRef) -> Result<()> {
        self.delete(&name(whose), DeletionKind::Attachment).await
    }

    /// Like [`Self::remove`], but also fails while the object cannot be preserved for point-in-time restore.
    pub(crate) async fn remove_erased(&self, whose: &FileRef) -> Result<()> {
        self.delete(&name(whose), DeletionKind::ErasedAttachment).await
    }

    async fn delete(&self, path: &Path, kind: DeletionKind) -> Result<()> {
        if let Some(preserve) = self.before_delete.get() {
            let (store, path) = (self.objects.clone(), path.clone());
            preserve(Deletion { kind, store, path }).await?;
        }
        let deleted = match self.objects.delete(path).await {
            Err(error) if is_missing(&error) => Ok(()),
            result => result,
        };
        metrics::file_store_call("delete", deleted.is_ok());
        Ok(deleted?)
    }

    /// Deletes all objects of a tenant, and returns their number.
    ///
    /// # Errors
    ///
    /// Returns an error if the store is unreachable or rejects a request.
    pub async fn remove_tenant(&self, tenant: routing::ids::TenantId) -> Result<usize> {
        let prefix = Path::from(tenant.to_string());
        let objects: Vec<_> = self.objects.list(Some(&prefix)).try_collect().await?;
        for object in &objects {
            self.delete(&object.location, DeletionKind::ErasedAttachment).await?;
        }
        Ok(objects.len())
    }
}

fn name(whose: &FileRef) -> Path {
    Path::from(format!("{}/{}", whose.tenant, whose.file))
}

/// A reader that downloads a file from the object store and decrypts it one part at a time.
pub struct StoredFileReader {
    key: Cipher,
    /// The offset of the next part to read, in bytes from the start of the unencrypted file.
    at: u64,
    /// The total size of the unencrypted file, in bytes.
    bytes: u64,
    body: BoxStream<'static, object_store::Result<Bytes>>,
    /// Encrypted bytes that have been received but not yet returned.
    read: BytesMut,
}

impl StoredFileReader {
    /// Reads and decrypts the next part of the file.
    ///
    /// # Errors
    ///
    /// Returns an error if the download fails or ends early, or if the part cannot be decrypted.
    pub async fn next(&mut self) -> io::Result<Bytes> {
        let end = (self.at + PART_BYTES).min(self.bytes);
        let wanted = (part_offset(end) - part_offset(self.at)) as usize;
        while self.read.len() < wanted {
            let chunk = self.body.try_next().await.map_err(io::Error::other)?;
            self.read.extend_from_slice(&chunk.ok_or(io::ErrorKind::UnexpectedEof)?);
        }
        let part = decode(&self.key, self.at, &self.read.split_to(wanted))?;
        self.at = end;
        Ok(part)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn part_encryption_round_trips() {
        let key = Cipher::new(&[7; 16]);
        let part = [7; 100];
        let stored = encode(&key, PART_BYTES, &part);
        assert_eq!(stored.len() as u64, part.len() as u64 + PART_OVERHEAD_BYTES);
        assert_eq!(decode(&key, PART_BYTES, &stored).unwrap(), part[..]);
    }
}
