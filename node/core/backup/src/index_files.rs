//! The files of search indexes in a backup location.
//!
//! ```text
//! <location>/search/<tenant>.<name>                  without a backup key
//! <location>/search-<fingerprint>/<tenant>.<name>    encrypted with the key that has this fingerprint
//! ```
//!
//! This module stores them by name. `node/src/cli/backup/search_index.rs` decides what they are.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufReader, Read, Write};

use age::stream::StreamWriter;
use anyhow::{Context, Result};
use futures::TryStreamExt;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use tempfile::NamedTempFile;

use crate::encryption;
use crate::objects::{is_key_directory, key_directory};
use crate::store::{Store, download, upload};

const PLAIN_DIRECTORY: &str = "search";

/// The index files in a backup location, as seen with one backup key.
pub struct IndexFiles<'a> {
    store: &'a Store,
    secret: Option<&'a str>,
    directory: String,
}

/// A file that becomes part of the backup when it is passed to [`IndexFiles::commit`].
pub struct Draft {
    name: String,
    file: NamedTempFile,
    /// The writer of `file`, if there is a key.
    encrypted: Option<StreamWriter<File>>,
}

impl Draft {
    /// Appends a few megabytes at most, and syncs them, so that no large sync stalls a node that shares the disk.
    ///
    /// # Errors
    /// Fails if the file cannot be written.
    pub fn append(&mut self, bytes: &[u8]) -> Result<()> {
        match &mut self.encrypted {
            Some(writer) => writer.write_all(bytes)?,
            None => self.file.write_all(bytes)?,
        }
        Ok(self.file.as_file().sync_data()?)
    }
}

impl<'a> IndexFiles<'a> {
    /// Returns the files that are encrypted with `secret`.
    pub fn new(store: &'a Store, secret: Option<&'a str>) -> Self {
        Self {
            store,
            secret,
            directory: key_directory(PLAIN_DIRECTORY, secret),
        }
    }

    /// Returns the names of the files.
    ///
    /// # Errors
    /// Fails if the location is unavailable.
    pub async fn names(&self) -> Result<BTreeSet<String>> {
        let paths = list(&*self.store.root()?, &Path::from(self.directory.as_str())).await?;
        Ok(paths.iter().filter_map(Path::filename).map(str::to_owned).collect())
    }

    /// Starts a file. `name` must begin with a tenant's ID.
    ///
    /// # Errors
    /// Fails if no temporary file can be created.
    pub fn draft(&self, name: String) -> Result<Draft> {
        let file = match self.store {
            Store::Directory(root) => {
                let dir = root.join(&self.directory);
                fs::create_dir_all(&dir).with_context(|| dir.display().to_string())?;
                // With this prefix, `retain` deletes what an interrupted run leaves.
                let prefix = format!("{name}.partial-");
                tempfile::Builder::new()
                    .prefix(&prefix)
                    .make_in(&dir, |path| File::create_new(path))?
            }
            Store::Bucket(_) => NamedTempFile::new()?,
        };
        let encrypted = match self.secret {
            Some(secret) => Some(encryption::encrypt(file.as_file().try_clone()?, secret)?),
            None => None,
        };
        Ok(Draft { name, file, encrypted })
    }

    /// Stores a file atomically, in place of any other with its name.
    ///
    /// # Errors
    /// Fails if the location is unavailable.
    pub async fn commit(&self, draft: Draft) -> Result<()> {
        let Draft { name, file, encrypted } = draft;
        if let Some(writer) = encrypted {
            writer.finish()?;
        }
        match self.store {
            Store::Directory(root) => {
                let dir = root.join(&self.directory);
                file.as_file().sync_all()?;
                file.persist(dir.join(name))?;
                Ok(File::open(dir)?.sync_all()?)
            }
            Store::Bucket(bucket) => upload(bucket, &format!("{}/{name}", self.directory), file.path()).await,
        }
    }

    /// Returns a reader of a file's decrypted content.
    ///
    /// # Errors
    /// Fails if the file is missing or cannot be decrypted.
    pub async fn open(&self, name: &str) -> Result<Box<dyn Read + Send>> {
        let path = format!("{}/{name}", self.directory);
        let file = match self.store {
            Store::Directory(root) => File::open(root.join(&path)).map_err(anyhow::Error::from),
            Store::Bucket(bucket) => download(bucket, &path).await,
        };
        let content = file.and_then(|file| encryption::decrypt(BufReader::new(file), self.secret));
        content.context(path)
    }

    /// Deletes every file except those of `needed` under this key, and returns how many it deleted.
    ///
    /// # Errors
    /// Fails if the location is unavailable.
    pub async fn retain(&self, needed: &BTreeSet<String>) -> Result<usize> {
        let (root, mut deleted) = (self.store.root()?, 0);
        for directory in root.list_with_delimiter(None).await?.common_prefixes {
            let directory_name: &str = directory.as_ref();
            if !is_key_directory(PLAIN_DIRECTORY, directory_name) {
                continue;
            }
            let is_own = directory_name == self.directory;
            for path in list(&*root, &directory).await? {
                // Other files in these directories are not ours.
                let name = path.filename().filter(|name| name.starts_with("ten_"));
                if name.is_some_and(|name| !(is_own && needed.contains(name))) {
                    root.delete(&path).await.with_context(|| path.to_string())?;
                    deleted += 1;
                }
            }
        }
        Ok(deleted)
    }
}

async fn list(root: &dyn ObjectStore, directory: &Path) -> Result<Vec<Path>> {
    let paths = root.list(Some(directory)).map_ok(|meta| meta.location);
    Ok(paths.try_collect().await?)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use object_store::memory::InMemory;

    use super::*;

    #[tokio::test]
    async fn files_are_encrypted_with_the_key_and_pruned_under_every_key() {
        let dir = tempfile::tempdir().unwrap();
        for store in [
            Store::Directory(dir.path().to_owned()),
            Store::Bucket(Arc::new(InMemory::new())),
        ] {
            let [old, new] = [None, Some("a backup key")].map(|key| IndexFiles::new(&store, key));
            for (files, name) in [(&old, "ten_1.a"), (&new, "ten_1.a"), (&new, "ten_1.b")] {
                let mut draft = files.draft(name.to_owned()).unwrap();
                draft.append(b"some ").unwrap();
                draft.append(b"content").unwrap();
                files.commit(draft).await.unwrap();
                let content = std::io::read_to_string(files.open(name).await.unwrap()).unwrap();
                assert_eq!(content, "some content");
            }
            let path = Path::from(format!("{}/ten_1.a", new.directory));
            let stored = store.root().unwrap().get(&path).await.unwrap();
            assert!(encryption::is_encrypted(&stored.bytes().await.unwrap()));

            let needed = BTreeSet::from(["ten_1.a".to_owned()]);
            assert_eq!(new.retain(&needed).await.unwrap(), 2);
            assert_eq!(new.names().await.unwrap(), needed);
            assert!(old.names().await.unwrap().is_empty());
        }
    }
}
