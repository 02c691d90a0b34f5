//! Bytes of files in an S3 compatible store: one object for each, `<tenant>/<file>`, of the same parts that the cluster has.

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

/// People wait for it.
const REQUEST_TIMEOUT: S3Timeouts = S3Timeouts {
    tries: 2,
    connect: Duration::from_secs(3),
    answer: Duration::from_secs(15),
};
/// A file that is not there by then stays in the cluster.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(20);
/// A store that has not taken a file is left alone for so long: not everybody who sends one is to wait for it.
const FAILURE_COOLDOWN: Duration = Duration::from_secs(30);

const PART_BYTES: u64 = FILE_PART_MAX_BYTES as u64;

/// How many bytes longer a part is in the store. The same for all, so that a range of a file is one of its object.
const PART_OVERHEAD_BYTES: u64 = TAG_BYTES as u64;

/// A part as the store is to have it, sealed with the key of its conversation; `offset` is where it begins in the file.
fn encode(key: &Cipher, offset: u64, part: &[u8]) -> Bytes {
    key.encrypt(&offset.to_be_bytes(), part.into(), 0)
}

/// The part again.
fn decode(key: &Cipher, offset: u64, stored: &[u8]) -> io::Result<Bytes> {
    key.open(&offset.to_be_bytes(), stored).map(Bytes::from)
}

/// Where a part begins in the object, or, given the file's length, where it ends.
fn part_offset(offset: u64) -> u64 {
    offset + offset.div_ceil(PART_BYTES) * PART_OVERHEAD_BYTES
}

/// The store.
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

    /// Brings a whole file there. `false`: it is not there, and the cluster has to keep it.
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
            tracing::warn!(tenant = %whose.tenant, file = %whose.file, why, "the store has not taken a file: the cluster keeps it");
        }
        put.is_ok()
    }

    /// A file of so many bytes, to be read from the part that has `from` to the one that has the byte before `until`. `None`: it is not there.
    ///
    /// # Errors
    /// The store does not answer, or refuses.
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
            "asked for a range, the store answers {status}"
        );
        Ok(Some(StoredFileReader {
            key,
            at: first,
            bytes,
            answer,
            read: BytesMut::new(),
        }))
    }

    /// Removes a file; also when it is not there.
    ///
    /// # Errors
    /// The store does not answer, or refuses.
    pub async fn remove(&self, whose: &FileRef) -> Result<()> {
        let removed = self.s3.remove(&name(whose)).await;
        metrics::file_store_call("delete", removed.is_ok());
        removed
    }
}

fn name(whose: &FileRef) -> String {
    format!("{}/{}", whose.tenant, whose.file)
}

/// A file on its way from the store.
pub struct StoredFileReader {
    key: Cipher,
    /// Where its next part begins.
    at: u64,
    /// All of it.
    bytes: u64,
    answer: Response,
    /// Of the next part.
    read: BytesMut,
}

impl StoredFileReader {
    /// The next part.
    ///
    /// # Errors
    /// The answer has ended early, or is not what was brought there.
    pub async fn next(&mut self) -> io::Result<Bytes> {
        let end = (self.at + PART_BYTES).min(self.bytes);
        let wanted = (part_offset(end) - part_offset(self.at)) as usize;
        while self.read.len() < wanted {
            // Its address is signed, and no business of the log.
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
    fn parts_come_back_as_they_were_brought() {
        let key = Cipher::new(&[7; 16]);
        let part = [7; 100];
        let stored = encode(&key, PART_BYTES, &part);
        assert_eq!(stored.len() as u64, part.len() as u64 + PART_OVERHEAD_BYTES);
        assert_eq!(decode(&key, PART_BYTES, &stored).unwrap(), part[..]);
    }
}
