//! Backup storage in a local directory or an S3-compatible bucket.
//!
//! ```text
//! <location>/shard-3/00000000000000018207.backup    full backup up to log index 18207
//! <location>/shard-3/00000000000000020113.backup    incremental backup up to log index 20113
//! ```

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read, Seek, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ::cluster::state_machine::ShardId;
use anyhow::{Context, Result, bail};
use runtime::s3::Credentials;
use runtime::s3::S3;
use runtime::s3::S3Timeouts;
use tempfile::TempDir;

const SUFFIX: &str = "backup";
/// The S3 timeouts and attempts for backups. They are generous, because a slow backup is better than a failed one.
const S3_TIMEOUT: S3Timeouts = S3Timeouts {
    tries: 5,
    connect: Duration::from_secs(10),
    answer: Duration::from_secs(60),
};

/// A backup file of one shard. It is displayed as its path relative to the backup location.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BackupFile {
    pub shard: ShardId,
    /// The index of the last log entry that the file covers.
    pub index: u64,
    pub bytes: u64,
}

impl BackupFile {
    fn parse(path: &str, bytes: u64) -> Option<Self> {
        let (shard, index) = path.split_once('/')?;
        let index = index.strip_suffix(SUFFIX)?.strip_suffix('.')?.parse().ok()?;
        let shard = shard.strip_prefix("shard-")?.parse().ok()?;
        Some(Self {
            shard: ShardId(shard),
            index,
            bytes,
        })
    }
}

impl std::fmt::Display for BackupFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "shard-{}/{:020}.{SUFFIX}", self.shard, self.index)
    }
}

/// A temporary file that becomes part of the backup when it is passed to [`Store::commit`].
pub(super) struct PendingFile {
    pub path: PathBuf,
    _gone_with_it: Option<TempDir>,
}

pub(super) enum Store {
    Directory(PathBuf),
    Bucket(Box<S3>),
}

impl Store {
    /// Returns the store for a backup location, which is either `s3://bucket/prefix` or a directory path.
    pub(super) fn at(place: &str) -> Result<Self> {
        Ok(match place.strip_prefix("s3://") {
            Some(place) => Self::Bucket(Box::new(bucket_at(place)?)),
            None => Self::Directory(place.into()),
        })
    }

    /// Lists the backup files of each shard, oldest first.
    pub(super) async fn files(&self) -> Result<BTreeMap<ShardId, Vec<BackupFile>>> {
        let mut files = match self {
            Self::Directory(dir) => files_in(dir)?,
            Self::Bucket(bucket) => files_in_bucket(bucket).await?,
        };
        files.sort_unstable();
        let mut all: BTreeMap<ShardId, Vec<BackupFile>> = BTreeMap::new();
        files
            .into_iter()
            .for_each(|file| all.entry(file.shard).or_default().push(file));
        Ok(all)
    }

    /// Returns a temporary path for writing the next backup file of `shard`.
    pub(super) fn draft(&self, shard: ShardId) -> Result<PendingFile> {
        let (dir, temporary) = match self {
            Self::Directory(dir) => (dir.join(format!("shard-{shard}")), None),
            Self::Bucket(_) => {
                let dir = tempfile::tempdir()?;
                (dir.path().to_owned(), Some(dir))
            }
        };
        fs::create_dir_all(&dir).with_context(|| dir.display().to_string())?;
        Ok(PendingFile {
            path: dir.join("partial"),
            _gone_with_it: temporary,
        })
    }

    pub(super) async fn commit(&self, draft: PendingFile, file: &BackupFile) -> Result<()> {
        match self {
            Self::Directory(dir) => {
                let path = dir.join(file.to_string());
                fs::rename(&draft.path, &path)?;
                let dir = path.parent().unwrap_or(dir);
                Ok(File::open(dir)?.sync_all()?)
            }
            Self::Bucket(bucket) => bucket.put_file(&file.to_string(), &draft.path).await,
        }
    }

    /// Returns the first `bytes` bytes of `file`, which must be at least that long, without downloading the rest.
    pub(super) async fn read_start(&self, file: &BackupFile, bytes: u64) -> Result<Vec<u8>> {
        let mut start = Vec::new();
        match self {
            Self::Directory(_) => {
                self.open(file).await?.take(bytes).read_to_end(&mut start)?;
            }
            Self::Bucket(bucket) => {
                let answer = bucket.get(&file.to_string(), Some((0, bytes))).await?;
                let mut answer =
                    answer.with_context(|| format!("{file}: the backup file was not found in the bucket"))?;
                while let Some(chunk) = answer.chunk().await? {
                    start.extend_from_slice(&chunk);
                }
            }
        }
        Ok(start)
    }

    /// Opens a backup file for reading. A file in a bucket is first downloaded to a temporary file.
    pub(super) async fn open(&self, file: &BackupFile) -> Result<File> {
        let opened = match self {
            Self::Directory(dir) => File::open(dir.join(file.to_string())).map_err(anyhow::Error::from),
            Self::Bucket(bucket) => download(bucket, &file.to_string()).await,
        };
        opened.with_context(|| file.to_string())
    }
}

/// Lists the backup files in a directory. The list is empty if the directory does not exist.
fn files_in(dir: &Path) -> Result<Vec<BackupFile>> {
    let mut found = Vec::new();
    if !dir.exists() {
        return Ok(found);
    }
    for shard in fs::read_dir(dir).with_context(|| dir.display().to_string())? {
        let shard = shard?;
        if !shard.file_type()?.is_dir() {
            continue;
        }
        for file in fs::read_dir(shard.path())? {
            let file = file?;
            let path = format!("{}/{}", shard.file_name().display(), file.file_name().display());
            found.extend(BackupFile::parse(&path, file.metadata()?.len()));
        }
    }
    Ok(found)
}

/// Creates an S3 client for `bucket/prefix`. The region, endpoint and credentials come from the standard `AWS_*`
/// environment variables.
fn bucket_at(place: &str) -> Result<S3> {
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let region = variable("AWS_REGION").or_else(|| variable("AWS_DEFAULT_REGION"));
    let region = region.unwrap_or_else(|| "us-east-1".to_owned());
    let Some(credentials) = Credentials::from_env() else {
        bail!(
            "S3 credentials are missing: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and also AWS_ENDPOINT_URL if the store is not Amazon S3"
        );
    };
    let url = variable("AWS_ENDPOINT_URL");
    S3::new(place, url.as_deref(), &region, credentials, S3_TIMEOUT)
}

async fn files_in_bucket(bucket: &S3) -> Result<Vec<BackupFile>> {
    let all = bucket.list().await?;
    // Ignore objects that are not backup files.
    Ok(all
        .iter()
        .filter_map(|(name, bytes)| BackupFile::parse(name, *bytes))
        .collect())
}

/// Downloads an object to a temporary file, which is deleted when it is closed.
async fn download(bucket: &S3, name: &str) -> Result<File> {
    let answer = bucket.get(name, None).await?;
    let mut answer = answer.context("the backup file was not found in the bucket")?;
    let mut file = tempfile::tempfile()?;
    while let Some(some) = answer.chunk().await? {
        file.write_all(&some)?;
    }
    file.rewind()?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_backup_file_names_are_parsed() {
        let file = BackupFile {
            shard: ShardId(3),
            index: 18_207,
            bytes: 7,
        };
        assert_eq!(file.to_string(), "shard-3/00000000000000018207.backup");
        assert_eq!(BackupFile::parse(&file.to_string(), 7), Some(file));
        for other in [
            "old/shard-3/1.backup",
            "shard-3/partial",
            "shard-3/1.txt",
            "shard-x/1.backup",
            "1.backup",
            "other/1.backup",
        ] {
            assert_eq!(BackupFile::parse(other, 7), None, "{other}");
        }
    }
}
