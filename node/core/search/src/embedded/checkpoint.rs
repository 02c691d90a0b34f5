//! Copies an index as files: a [`Checkpoint`] is read in chunks, which a [`StagedIndex`] writes.
//!
//! The files carry their own checksums. The source checks each before it sends its first chunk, and the copy is checked
//! whole before it can be installed.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use runtime::wrapping::at_rest::{StorageKey, Writer};
use serde::{Deserialize, Serialize};
use tantivy::directory::FileSlice;
use tantivy::{HasLen, Index, TantivyError};

use super::directory::META_FILE;
use super::disk::Disk;
use super::tenant_index::{Payload, TenantIndex};
use super::{integrity, run_in_background};
use crate::document::Position;
use crate::error::SearchError;
use crate::record::VERSION;

/// The most bytes that one read returns. A copy is synced after each chunk, so that it never stalls the Raft log.
const CHUNK_BYTES: usize = 2 << 20;

/// The description of a checkpoint. It is sent to peers and stored in backups as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The version of the records and the schema.
    version: u32,
    /// The content of `meta.json`.
    meta: String,
    /// The files of the segments.
    pub files: Vec<IndexFile>,
}

/// An immutable file of a checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndexFile {
    /// The name in the index's directory. Two copies of an index can give one name to different lists of deletions.
    pub name: String,
    /// The size in bytes.
    pub bytes: u64,
    /// 16 hexadecimal digits that tell files with the same name apart.
    pub fingerprint: String,
}

/// A durable commit of an index. Its files are mapped, so they stay readable after a merge has deleted them.
pub struct Checkpoint {
    /// What a [`StagedIndex`] needs to know.
    pub manifest: Manifest,
    /// How far the index is up to date.
    pub position: Position,
    contents: Vec<FileSlice>,
}

impl Checkpoint {
    /// Opens the commit in a directory from which nothing is deleted meanwhile. Returns `None` if it has no position.
    pub(super) fn open(disk: &Disk) -> tantivy::Result<Option<Self>> {
        let disk = disk.reopen()?;
        let stored = fs::read_to_string(disk.path.join(META_FILE))?;
        integrity::without_checksum(stored.as_bytes(), &disk)?;
        let meta = Index::open(disk.mapped.clone())?.load_metas()?;
        let Some(payload) = &meta.payload else {
            return Ok(None);
        };
        let Payload { version, position } = serde_json::from_str(payload)?;
        let (mut files, mut contents) = (Vec::new(), Vec::new());
        for name in integrity::required_files(&meta) {
            let content = disk.read(&name)?;
            files.push(IndexFile {
                name: name.to_string_lossy().into_owned(),
                bytes: content.len() as u64,
                fingerprint: integrity::fingerprint(&integrity::tail(&content)?),
            });
            contents.push(content);
        }
        Ok(Some(Self {
            manifest: Manifest {
                version,
                meta: stored,
                files,
            },
            position,
            contents,
        }))
    }

    /// Returns up to 2 MiB, and at least one byte, from `offset` in the file at position `file` of the manifest.
    ///
    /// # Errors
    /// Returns [`SearchError::Unavailable`] if the file is damaged or has no such byte.
    pub async fn read(self: Arc<Self>, file: usize, offset: u64) -> Result<Vec<u8>, SearchError> {
        run_in_background(move || {
            let start = usize::try_from(offset).unwrap_or(usize::MAX);
            let Some(content) = self.contents.get(file).filter(|content| start < content.len()) else {
                return Err(SearchError::unavailable("the checkpoint has no such byte"));
            };
            if start == 0 && !integrity::is_intact(content) {
                let name = Path::new(&self.manifest.files[file].name);
                return Err(SearchError::unavailable(integrity::corrupt(name)));
            }
            let chunk = content.read_bytes_slice(start..content.len().min(start + CHUNK_BYTES));
            Ok(chunk.map_err(SearchError::unavailable)?.as_slice().to_vec())
        })
        .await
    }
}

/// A copy of a checkpoint in a directory of its own, which is deleted unless the copy is installed.
///
/// Call [`write`](Self::write) until nothing is [`missing`](Self::missing), and then [`verify`](Self::verify).
pub struct StagedIndex {
    directory: StagingDirectory,
    disk: Disk,
    manifest: Manifest,
    /// The position in the manifest of the file that is being written.
    file: usize,
    /// How much of that file is written.
    offset: u64,
    /// The writer of that file, unless nothing of it is written.
    writer: Option<Writer<File>>,
}

/// A complete and intact copy, for [`crate::TantivyIndex::install`].
pub struct VerifiedIndex(StagingDirectory);

struct StagingDirectory(PathBuf);

impl Drop for StagingDirectory {
    fn drop(&mut self) {
        // What remains is deleted when the node starts.
        let _ = fs::remove_dir_all(&self.0);
    }
}

impl StagedIndex {
    /// Creates an empty copy under `parent`. It blocks.
    pub(super) fn create(parent: &Path, manifest: Manifest, key: Option<&StorageKey>) -> Result<Self, SearchError> {
        if manifest.version != VERSION {
            return Err(SearchError::unavailable("the checkpoint has another version"));
        }
        let is_plain = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'.');
        if !manifest.files.iter().all(|file| is_plain(&file.name)) {
            return Err(SearchError::unavailable("the checkpoint has an invalid file name"));
        }
        let path = parent.join(rand::random::<u64>().to_string());
        fs::create_dir_all(&path).map_err(SearchError::unavailable)?;
        let directory = StagingDirectory(path);
        Ok(Self {
            disk: Disk::open(&directory.0, key).map_err(SearchError::unavailable)?,
            directory,
            writer: None,
            manifest,
            file: 0,
            offset: 0,
        })
    }

    /// Returns the arguments of [`Checkpoint::read`] for the next chunk, or `None` if the copy is complete.
    pub fn missing(&self) -> Option<(usize, u64)> {
        (self.file < self.manifest.files.len()).then_some((self.file, self.offset))
    }

    /// Appends the next chunk durably.
    ///
    /// # Errors
    /// Returns [`SearchError::Unavailable`] if the chunk is empty, exceeds its file, or cannot be written.
    pub async fn write(mut self, chunk: Vec<u8>) -> Result<Self, SearchError> {
        run_in_background(move || {
            self.append(&chunk).map_err(SearchError::unavailable)?;
            Ok(self)
        })
        .await
    }

    fn append(&mut self, chunk: &[u8]) -> io::Result<()> {
        let end = self.offset + chunk.len() as u64;
        let expected = self.manifest.files.get(self.file);
        let Some(expected) = expected.filter(|file| !chunk.is_empty() && end <= file.bytes) else {
            return Err(io::Error::other("a file does not have the size in the manifest"));
        };
        let (name, is_complete) = (Path::new(&expected.name), end == expected.bytes);
        let mut writer = match self.writer.take() {
            Some(writer) => writer,
            None => self.disk.writer(name, File::create_new(self.disk.path.join(name))?)?,
        };
        writer.write_all(chunk)?;
        if is_complete {
            writer.finish()?;
        }
        writer.get_mut().sync_data()?;
        (self.file, self.offset, self.writer) = match is_complete {
            true => (self.file + 1, 0, None),
            false => (self.file, end, Some(writer)),
        };
        Ok(())
    }

    /// Checks every file. With `must_purge`, also rewrites the segments that have deleted documents.
    ///
    /// # Errors
    /// Returns [`SearchError::Unavailable`] if the copy is incomplete or damaged, or has another schema.
    pub async fn verify(self, must_purge: bool) -> Result<VerifiedIndex, SearchError> {
        run_in_background(move || {
            self.finish(must_purge).map_err(SearchError::unavailable)?;
            Ok(VerifiedIndex(self.directory))
        })
        .await
    }

    fn finish(&self, must_purge: bool) -> Result<(), TantivyError> {
        let path = &self.directory.0;
        append_durably(&path.join(META_FILE), self.manifest.meta.as_bytes())?;
        File::open(path)?.sync_all()?;
        let index = TenantIndex::open(self.disk.reopen()?)?;
        match must_purge {
            true => index.purge()?,
            false => index.verify()?,
        }
        // No thread may use the directory when it is renamed.
        index.maintain(std::time::Duration::ZERO)
    }
}

fn append_durably(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::options().create(true).append(true).open(path)?;
    file.write_all(bytes)?;
    file.sync_data()
}

impl VerifiedIndex {
    /// Renames the directory to `path`, which must not exist.
    pub(super) fn move_to(self, path: &Path) -> io::Result<()> {
        fs::rename(&self.0.0, path)?;
        path.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())
    }
}
