//! File storage in an S3-compatible object store.
//!
//! Each file is one object named `<tenant>/<file>`. The object is the concatenation of the file's parts, each encrypted
//! separately.

use std::io;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bytes::{Bytes, BytesMut};
use engine::store::tables::{Cipher, FileRef, TAG_BYTES};
use parking_lot::Mutex;
use reqwest::{Response, StatusCode};
use routing::files::Blob;
use routing::limits::FILE_PART_MAX_BYTES;
use runtime::config::FileSettings;
use runtime::metrics;
use runtime::s3::{Credentials, S3, S3Timeouts};
use tokio::time::timeout;

/// The timeouts and attempt limit for S3 requests. They are short because a client is waiting.
const REQUEST_TIMEOUT: S3Timeouts = S3Timeouts {
    tries: 2,
    connect: Duration::from_secs(3),
    answer: Duration::from_secs(15),
};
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
    s3: S3,
    cooldown_until: Mutex<Option<Instant>>,
}

impl FileStore {
    pub(super) fn new(settings: &FileSettings) -> Result<Option<Self>> {
        let (Some(bucket), Some(key), Some(secret)) = (&settings.bucket, &settings.access_key, &settings.secret_key)
        else {
            return Ok(None);
        };
        let credentials = Credentials::new(key, &secret.0);
        let url = settings.endpoint_url.as_deref();
        Ok(Some(Self {
            s3: S3::new(bucket, url, &settings.region, credentials, REQUEST_TIMEOUT)?,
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
        let put = timeout(UPLOAD_TIMEOUT, self.s3.put(&name, object.freeze())).await;
        let put = put.unwrap_or_else(|late| Err(late.into()));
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
        let got = self
            .s3
            .get(&name(&whose), Some((part_offset(first), part_offset(end))))
            .await;
        metrics::file_store_call("get", got.is_ok());
        let Some(answer) = got? else {
            return Ok(None);
        };
        let status = answer.status();
        ensure!(
            status == StatusCode::PARTIAL_CONTENT,
            "the object store responded to a range request with {status} instead of 206"
        );
        Ok(Some(StoredFileReader {
            key,
            at: first,
            bytes,
            answer,
            read: BytesMut::new(),
        }))
    }

    /// Deletes a file's object. Succeeds if the object does not exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the store is unreachable or rejects the request.
    pub async fn remove(&self, whose: &FileRef) -> Result<()> {
        let removed = self.s3.remove(&name(whose)).await;
        metrics::file_store_call("delete", removed.is_ok());
        removed
    }

    /// Deletes all objects of a tenant, and returns their number.
    ///
    /// # Errors
    ///
    /// Returns an error if the store is unreachable or rejects a request.
    pub async fn remove_tenant(&self, tenant: routing::ids::TenantId) -> Result<usize> {
        let objects = self.s3.list_under(&format!("{tenant}/")).await?;
        for (name, _) in &objects {
            let removed = self.s3.remove(name).await;
            metrics::file_store_call("delete", removed.is_ok());
            removed?;
        }
        Ok(objects.len())
    }
}

fn name(whose: &FileRef) -> String {
    format!("{}/{}", whose.tenant, whose.file)
}

/// A reader that downloads a file from the object store and decrypts it one part at a time.
pub struct StoredFileReader {
    key: Cipher,
    /// The offset of the next part to read, in bytes from the start of the unencrypted file.
    at: u64,
    /// The total size of the unencrypted file, in bytes.
    bytes: u64,
    answer: Response,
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
            // Strip the URL from errors, because it is presigned and must not be logged.
            let some = self
                .answer
                .chunk()
                .await
                .map_err(|error| io::Error::other(error.without_url()))?;
            self.read.extend_from_slice(&some.ok_or(io::ErrorKind::UnexpectedEof)?);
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
