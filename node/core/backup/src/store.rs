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
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use cluster::backup::BackupInfo;
use cluster::state_machine::ShardId;
use futures::TryStreamExt;
use object_store::path::Path as ObjectPath;
use object_store::{MultipartUpload, ObjectStore, ObjectStoreExt};
use routing::command::FORMAT;
use runtime::object_store::{S3_SCHEME, S3Options, Timeouts};
use tempfile::TempDir;

use crate::encryption;

const SUFFIX: &str = "backup";
/// The part size of a multipart upload. It is increased if the upload would exceed [`PARTS_MAX`] parts.
const PART_BYTES: u64 = 64 << 20;
const PARTS_MAX: u64 = 9_000;
/// The length of a file's start that holds its header. Encrypted content is readable only in whole chunks of 64 KiB.
const HEADER_CHUNK_BYTES: u64 = 68 << 10;

/// A backup file of one shard. It is displayed as its path relative to the backup location.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BackupFile {
    /// The shard that was backed up.
    pub shard: ShardId,
    /// The index of the last log entry that the file covers.
    pub index: u64,
    /// The file's size.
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
pub struct PendingFile {
    /// Where to write the content.
    pub path: PathBuf,
    _gone_with_it: Option<TempDir>,
}

impl Drop for PendingFile {
    fn drop(&mut self) {
        // The file is already gone if it was committed to a directory.
        let _ = fs::remove_file(&self.path);
    }
}

/// A backup location.
pub enum Store {
    /// A local directory.
    Directory(PathBuf),
    /// An object store.
    Bucket(Arc<dyn ObjectStore>),
}

impl Store {
    /// Returns the store for a backup location, which is either `s3://bucket/prefix` or a directory path.
    ///
    /// # Errors
    /// Fails if a bucket's URL is invalid or its credentials are missing.
    pub fn at(place: &str) -> Result<Self> {
        if place.starts_with(S3_SCHEME) {
            return bucket_at(place).map(Self::Bucket);
        }
        Ok(Self::Directory(place.into()))
    }

    /// Opens the whole location as an object store. Creates its directory if it is missing.
    ///
    /// # Errors
    /// Fails if the directory cannot be created.
    pub fn root(&self) -> Result<Arc<dyn ObjectStore>> {
        match self {
            Self::Directory(dir) => runtime::object_store::open_directory(dir),
            Self::Bucket(bucket) => Ok(Arc::clone(bucket)),
        }
    }

    /// Deletes a backup file.
    ///
    /// # Errors
    /// Fails if the location is unavailable.
    pub async fn delete(&self, file: &BackupFile) -> Result<()> {
        let deleted = self.root()?.delete(&ObjectPath::from(file.to_string())).await;
        deleted.with_context(|| file.to_string())
    }

    /// Lists the backup files of each shard, oldest first.
    ///
    /// # Errors
    /// Fails if the location is unavailable.
    pub async fn files(&self) -> Result<BTreeMap<ShardId, Vec<BackupFile>>> {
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
    ///
    /// # Errors
    /// Fails if its directory cannot be created.
    pub fn draft(&self, shard: ShardId) -> Result<PendingFile> {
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

    /// Stores `draft` atomically as `file`.
    ///
    /// # Errors
    /// Fails if the location is unavailable.
    pub async fn commit(&self, draft: PendingFile, file: &BackupFile) -> Result<()> {
        match self {
            Self::Directory(dir) => {
                let path = dir.join(file.to_string());
                fs::rename(&draft.path, &path)?;
                let dir = path.parent().unwrap_or(dir);
                Ok(File::open(dir)?.sync_all()?)
            }
            Self::Bucket(bucket) => upload(bucket, &file.to_string(), &draft.path).await,
        }
    }

    /// Returns the first `bytes` bytes of `file`, which must be at least that long, without downloading the rest.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub async fn read_start(&self, file: &BackupFile, bytes: u64) -> Result<Vec<u8>> {
        let mut start = Vec::new();
        match self {
            Self::Directory(_) => {
                self.open(file).await?.take(bytes).read_to_end(&mut start)?;
            }
            Self::Bucket(bucket) => {
                let range = bucket.get_range(&ObjectPath::from(file.to_string()), 0..bytes).await;
                start.extend_from_slice(&range.with_context(|| file.to_string())?);
            }
        }
        Ok(start)
    }

    /// Reads the header of `file` without downloading the rest.
    pub(crate) async fn header(&self, file: &BackupFile, secret: Option<&str>) -> Result<BackupInfo> {
        let start = self.read_start(file, file.bytes.min(HEADER_CHUNK_BYTES)).await?;
        let content = encryption::decrypt(std::io::Cursor::new(start), secret).with_context(|| file.to_string())?;
        cluster::backup::header(content, FORMAT).with_context(|| file.to_string())
    }

    /// Opens a backup file for reading. A file in a bucket is first downloaded to a temporary file.
    ///
    /// # Errors
    /// Fails if the file cannot be read.
    pub async fn open(&self, file: &BackupFile) -> Result<File> {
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

/// Opens `s3://bucket/prefix`. The region, endpoint and credentials come from the standard `AWS_*` environment
/// variables.
fn bucket_at(url: &str) -> Result<Arc<dyn ObjectStore>> {
    let options = S3Options::from_env();
    ensure!(
        options.has_credentials(),
        "S3 credentials are missing: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and also AWS_ENDPOINT_URL if the store is not Amazon S3"
    );
    runtime::object_store::open(url, &options, Timeouts::BATCH)
}

async fn files_in_bucket(bucket: &Arc<dyn ObjectStore>) -> Result<Vec<BackupFile>> {
    let mut objects = Vec::new();
    // The other directories can hold millions of objects.
    for directory in bucket.list_with_delimiter(None).await?.common_prefixes {
        if directory.filename().is_some_and(|name| name.starts_with("shard-")) {
            objects.extend(bucket.list(Some(&directory)).try_collect::<Vec<_>>().await?);
        }
    }
    // Ignore objects that are not backup files.
    Ok(objects
        .iter()
        .filter_map(|object| BackupFile::parse(object.location.as_ref(), object.size))
        .collect())
}

/// Uploads a local file in parts. The object becomes visible only when it is complete.
pub(crate) async fn upload(bucket: &Arc<dyn ObjectStore>, name: &str, from: &Path) -> Result<()> {
    let file = File::open(from)?;
    let part_bytes = PART_BYTES.max(file.metadata()?.len().div_ceil(PARTS_MAX));
    let mut upload = bucket.put_multipart(&ObjectPath::from(name)).await?;
    let result = upload_parts(upload.as_mut(), file, part_bytes).await;
    if result.is_err() {
        // The store keeps the parts of an unfinished upload, and charges for them.
        let _ = upload.abort().await;
    }
    result
}

async fn upload_parts(upload: &mut dyn MultipartUpload, mut file: File, part_bytes: u64) -> Result<()> {
    loop {
        let mut part = Vec::new();
        (&mut file).take(part_bytes).read_to_end(&mut part)?;
        if part.is_empty() {
            upload.complete().await?;
            return Ok(());
        }
        upload.put_part(part.into()).await?;
    }
}

/// Downloads an object to a temporary file, which is deleted when it is closed.
pub(crate) async fn download(bucket: &Arc<dyn ObjectStore>, name: &str) -> Result<File> {
    let mut chunks = bucket.get(&ObjectPath::from(name)).await?.into_stream();
    let mut file = tempfile::tempfile()?;
    while let Some(chunk) = chunks.try_next().await? {
        file.write_all(&chunk)?;
    }
    file.rewind()?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;

    use super::*;

    #[tokio::test]
    async fn a_file_round_trips_through_a_bucket() {
        let store = Store::Bucket(Arc::new(InMemory::new()));
        let file = BackupFile {
            shard: ShardId(3),
            index: 18_207,
            bytes: 7,
        };
        let draft = store.draft(file.shard).unwrap();
        fs::write(&draft.path, "content").unwrap();
        store.commit(draft, &file).await.unwrap();

        assert_eq!(store.files().await.unwrap()[&file.shard], [file]);
        assert_eq!(store.read_start(&file, 3).await.unwrap(), b"con");
        let downloaded = store.open(&file).await.unwrap();
        assert_eq!(std::io::read_to_string(downloaded).unwrap(), "content");
    }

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
