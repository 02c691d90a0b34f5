//! The archived log in a backup location.
//!
//! ```text
//! log/<timeline>/shard-3/<after>-<last>-<from_ms>-<until_ms>.log    consecutive entries, immutable
//! log/<timeline>/shard-3/head                                       how far the shard is archived
//! ```
//!
//! Committed entries are the same on all replicas, so writers need no lock. Two writers at most produce files that
//! overlap. Both kinds of file end with a SHA-256 digest that also covers their path, so one that was copied from
//! another cluster, shard or position does not verify.

use std::collections::BTreeSet;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use cluster::codec;
use cluster::log_archive::{CommittedEntry, Timeline};
use cluster::state_machine::ShardId;
use futures::TryStreamExt;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use routing::command::FORMAT;
use runtime::object_store::is_missing;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::encryption;

const DIRECTORY: &str = "log";
const MAGIC: &[u8; 8] = b"kaiwa-lg";

/// The name of a file of log entries. Times are Unix milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogFile {
    /// The index that precedes the file's first entry.
    pub after: u64,
    /// The index of its last entry, or `after` if the file only records that the shard was idle.
    pub last: u64,
    /// The latest time that the entries up to `after` cover, or 0 if it is unknown.
    pub from_ms: u64,
    /// The latest time that the entries up to `last` cover.
    pub until_ms: u64,
}

impl LogFile {
    fn parse(name: &str) -> Option<Self> {
        let numbers = name.strip_suffix(".log")?.split('-').map(|number| number.parse().ok());
        let [after, last, from_ms, until_ms] = numbers.collect::<Option<Vec<u64>>>()?.try_into().ok()?;
        Some(Self {
            after,
            last,
            from_ms,
            until_ms,
        })
    }
}

impl std::fmt::Display for LogFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{:020}-{:020}-{}-{}.log",
            self.after, self.last, self.from_ms, self.until_ms
        )
    }
}

/// How far a shard is archived. It is written after the files that it counts. Times are Unix milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogHead {
    /// The index of the last entry that is archived, or lost in a gap.
    pub index: u64,
    /// No later entry was acknowledged by this time. It also advances while the shard is idle.
    pub until_ms: u64,
    /// The digest of the entry at `index`, if it is archived.
    pub digest: Option<u64>,
    /// The time at which the last gap ended, or 0.
    pub gap_ms: u64,
}

/// The error for a file that does not verify.
#[derive(Debug, thiserror::Error)]
#[error("it is damaged, or was copied from another cluster or shard (checksum mismatch)")]
struct ChecksumMismatch;

fn checksum(path: &Path, content: &[u8]) -> [u8; 32] {
    archive::sha256(&[path.to_string().as_bytes(), &archive::sha256(content)].concat())
}

fn encode<T: Serialize>(path: &Path, value: &T) -> Vec<u8> {
    let mut file = [&MAGIC[..], &FORMAT.to_le_bytes()].concat();
    codec::encode_into(&mut file, value);
    file.extend(checksum(path, &file));
    file
}

fn decode<T: DeserializeOwned>(path: &Path, file: &[u8]) -> Result<T> {
    let (content, sum) = file.split_last_chunk::<32>().ok_or(ChecksumMismatch)?;
    ensure!(*sum == checksum(path, content), ChecksumMismatch);
    let body = content.strip_prefix(MAGIC).and_then(|rest| rest.split_first_chunk());
    let (format, body) = body.ok_or(ChecksumMismatch)?;
    let format = u16::from_le_bytes(*format);
    ensure!(
        format == FORMAT,
        "it has data format {format}, but this build uses format {FORMAT}"
    );
    Ok(codec::decode(body, file.len())?)
}

/// Returns the timelines whose log is in a location.
///
/// # Errors
/// Fails if the location cannot be listed.
pub async fn timelines(root: &dyn ObjectStore) -> Result<BTreeSet<Timeline>> {
    let listing = root.list_with_delimiter(Some(&Path::from(DIRECTORY))).await?;
    let names = listing.common_prefixes.iter().filter_map(Path::filename);
    Ok(names.filter_map(Timeline::parse).collect())
}

/// The archived log of one timeline.
#[derive(Clone)]
pub struct ArchivedLog {
    pub(crate) root: Arc<dyn ObjectStore>,
    pub(crate) secret: Option<String>,
    /// The timeline that wrote the log.
    pub timeline: Timeline,
}

impl ArchivedLog {
    fn path(&self, shard: ShardId, name: impl std::fmt::Display) -> Path {
        Path::from(format!("{DIRECTORY}/{}/shard-{shard}/{name}", self.timeline))
    }

    pub(crate) async fn shards(&self) -> Result<Vec<ShardId>> {
        let prefix = Path::from(format!("{DIRECTORY}/{}", self.timeline));
        let directories = self.root.list_with_delimiter(Some(&prefix)).await?.common_prefixes;
        let number = |directory: &Path| directory.filename()?.strip_prefix("shard-")?.parse().ok();
        Ok(directories.iter().filter_map(number).map(ShardId).collect())
    }

    /// Lists a shard's files in ascending order.
    pub(crate) async fn files(&self, shard: ShardId) -> Result<Vec<LogFile>> {
        let objects: Vec<_> = self.root.list(Some(&self.path(shard, ""))).try_collect().await?;
        let mut files = Vec::from_iter(
            objects
                .iter()
                .filter_map(|object| LogFile::parse(object.location.filename()?)),
        );
        files.sort_unstable();
        Ok(files)
    }

    /// Returns `None` if the head is missing or damaged. The files do not depend on it, and the nodes write it again.
    pub(crate) async fn head(&self, shard: ShardId) -> Result<Option<LogHead>> {
        let path = self.path(shard, "head");
        let file = match self.root.get(&path).await {
            Err(error) if is_missing(&error) => return Ok(None),
            response => response?.bytes().await?,
        };
        match decode(&path, &file) {
            Err(error) if error.is::<ChecksumMismatch>() => Ok(None),
            head => head.map(Some).with_context(|| path.to_string()),
        }
    }

    pub(crate) async fn put_head(&self, shard: ShardId, head: LogHead) -> Result<()> {
        let path = self.path(shard, "head");
        self.root.put(&path, encode(&path, &head).into()).await?;
        Ok(())
    }

    /// Stores a file atomically, and returns its size in bytes.
    pub(crate) async fn put(&self, shard: ShardId, file: LogFile, entries: Vec<CommittedEntry>) -> Result<u64> {
        let (path, secret) = (self.path(shard, file), self.secret.clone());
        let seal = move || encryption::encrypt_all(encode(&path, &entries), secret.as_deref());
        let content = runtime::task::spawn_blocking(seal).await??;
        let bytes = content.len() as u64;
        self.root.put(&self.path(shard, file), content.into()).await?;
        Ok(bytes)
    }

    /// Returns the verified entries of a file.
    ///
    /// # Errors
    /// Fails if the file is missing, damaged, encrypted with another key or in another data format.
    pub async fn get(&self, shard: ShardId, file: LogFile) -> Result<Vec<CommittedEntry>> {
        let (path, secret) = (self.path(shard, file), self.secret.clone());
        let context = format!("cannot read {path}");
        let read = async {
            let stored = self.root.get(&path).await?.bytes().await?;
            let open = move || decode(&path, &encryption::decrypt_all(stored, secret.as_deref())?);
            runtime::task::spawn_blocking(open).await?
        };
        read.await.context(context)
    }

    /// Deletes a file.
    ///
    /// # Errors
    /// Fails if the location is unavailable.
    pub async fn delete(&self, shard: ShardId, file: LogFile) -> Result<()> {
        Ok(self.root.delete(&self.path(shard, file)).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modified_truncated_or_moved_file_is_rejected() {
        let path = Path::from("log/a-0/shard-1/head");
        let file = encode(&path, &7_u64);
        assert_eq!(decode::<u64>(&path, &file).unwrap(), 7);
        assert!(decode::<u64>(&Path::from("log/a-1/shard-1/head"), &file).is_err());
        for at in 0..file.len() {
            let mut modified = file.clone();
            modified[at] ^= 1;
            for damaged in [&modified[..], &file[..at]] {
                assert!(decode::<u64>(&path, damaged).unwrap_err().is::<ChecksumMismatch>());
            }
        }
    }
}
