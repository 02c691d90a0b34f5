//! The copies of archive objects in a backup location.
//!
//! ```text
//! <location>/archive/<tenant>/<object>                  without a backup key
//! <location>/archive-<fingerprint>/<tenant>/<object>    encrypted with the key that has this fingerprint
//! ```
//!
//! Objects are immutable, so all backups in a location share one copy. Each key has its own directory, so that a change
//! of key never overwrites what an earlier backup needs.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use routing::ids::TenantId;
use routing::platform::archive::ArchiveObject;
use routing::state::State;
use runtime::object_store::{is_missing, write_paced};

use crate::encryption;
use crate::progress::Progress;
use crate::store::Store;

const PLAIN_DIRECTORY: &str = "archive";
/// The number of objects that are in transit, and so in memory, at once.
const CONCURRENCY: usize = 4;

/// An object and the tenant that owns it.
pub type TenantObject = (TenantId, ArchiveObject);

/// The error for an object of which a backup has no intact copy.
#[derive(Debug, thiserror::Error)]
pub enum DamagedCopy {
    /// The copy does not match the catalog's digest.
    #[error("{0} is damaged; delete it, and the next backup copies it again if the cluster has it")]
    Corrupt(Path),
    /// There is no copy.
    #[error("{0} is missing from the backup; the next backup copies it again if the cluster has it")]
    Missing(Path),
}

/// Returns the objects in the catalogs of a tenant shard.
pub fn listed_in(state: &State) -> Vec<TenantObject> {
    let mut objects = Vec::new();
    for (id, tenant) in state.tenants() {
        objects.extend(tenant.archive().iter().map(|object| (id, object.clone())));
    }
    objects
}

pub(crate) async fn exists(store: &dyn ObjectStore, path: &Path) -> Result<bool> {
    match store.head(path).await {
        Ok(_) => Ok(true),
        Err(object_store::Error::NotFound { .. }) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Formats bytes in lowercase hexadecimal.
pub fn hex(bytes: &[u8]) -> String {
    bytes
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect::<Vec<_>>()
        .concat()
}

/// Returns the name of the directory for what is encrypted with `secret`, given its name without a key.
pub(crate) fn key_directory(plain: &str, secret: Option<&str>) -> String {
    match secret {
        None => plain.to_owned(),
        Some(secret) => {
            let digest = archive::sha256(format!("kaiwa backup key fingerprint {secret}").as_bytes());
            format!("{plain}-{}", hex(&digest[..4]))
        }
    }
}

/// Returns whether `name` is the [`key_directory`] of `plain` for any key, or for none.
pub(crate) fn is_key_directory(plain: &str, name: &str) -> bool {
    name.strip_prefix(plain)
        .is_some_and(|rest| rest.is_empty() || (rest.len() == 9 && rest.starts_with('-')))
}

/// Runs `step` for each object, a few at a time, and reports the progress under `name`. Returns the objects for
/// which `step` returned `true`.
///
/// # Errors
/// Returns the first error of `step`.
pub async fn for_each<'a, E, F: Future<Output = Result<bool, E>>>(
    name: &str,
    objects: &'a [TenantObject],
    step: impl Fn(&'a TenantObject) -> F,
) -> Result<Vec<TenantObject>, E> {
    for_each_limited(name, objects, CONCURRENCY, step).await
}

/// Works like [`for_each`] with at most `concurrency` objects at a time.
///
/// # Errors
/// Returns the first error of `step`.
pub async fn for_each_limited<'a, E, F: Future<Output = Result<bool, E>>>(
    name: &str,
    objects: &'a [TenantObject],
    concurrency: usize,
    step: impl Fn(&'a TenantObject) -> F,
) -> Result<Vec<TenantObject>, E> {
    let progress = Progress::new(name, objects.len());
    let steps = objects.iter().map(|object| {
        let (step, progress) = (step(object), &progress);
        async move {
            let is_done = step.await?;
            progress.add_object(object.1.bytes);
            Ok::<_, E>(Vec::from_iter(is_done.then(|| object.clone())))
        }
    });
    let results = futures::stream::iter(steps).buffer_unordered(concurrency);
    results.try_concat().await
}

/// The archive objects in a backup location, as seen with one backup key.
pub struct BackupObjects {
    root: Arc<dyn ObjectStore>,
    /// The path of `root`, if it is a local directory.
    local_root: Option<PathBuf>,
    secret: Option<String>,
    directory: String,
}

impl BackupObjects {
    /// Opens the copies that are encrypted with `secret`.
    ///
    /// # Errors
    /// Fails if the location's directory cannot be created.
    pub fn open(store: &Store, secret: Option<&str>) -> Result<Self> {
        let mut objects = Self::new(store.root()?, secret);
        if let Store::Directory(dir) = store {
            objects.local_root = Some(dir.clone());
        }
        Ok(objects)
    }

    pub(crate) fn new(root: Arc<dyn ObjectStore>, secret: Option<&str>) -> Self {
        let directory = key_directory(PLAIN_DIRECTORY, secret);
        let secret = secret.map(str::to_owned);
        Self {
            root,
            local_root: None,
            secret,
            directory,
        }
    }

    /// Returns how many objects to copy from a running cluster at a time.
    ///
    /// Copies to a directory never wait for a network. Several of them would keep the node's cores busy with hashing
    /// and its disk with syncs, and messages would wait for both.
    pub fn copy_concurrency(&self) -> usize {
        if self.local_root.is_some() { 1 } else { CONCURRENCY }
    }

    fn path(directory: &str, (tenant, object): &TenantObject) -> Path {
        Path::from(format!("{directory}/{tenant}/{}", object.id))
    }

    /// Returns the places that may hold an object. The second serves files that were decrypted by hand.
    fn paths(&self, object: &TenantObject) -> [Path; 2] {
        [self.directory.as_str(), PLAIN_DIRECTORY].map(|directory| Self::path(directory, object))
    }

    /// Returns where the copy of an object belongs, given its name in the cluster's archive.
    pub(crate) fn path_of_copy(&self, name: &Path) -> Path {
        Path::from(format!("{}/{name}", self.directory))
    }

    /// Returns whether there is a copy of an object, given its name in the cluster's archive.
    pub(crate) async fn contains(&self, name: &Path) -> Result<bool> {
        exists(&*self.root, &self.path_of_copy(name)).await
    }

    async fn list(&self, directory: &Path) -> Result<BTreeSet<Path>> {
        let paths = self.root.list(Some(directory)).map_ok(|meta| meta.location);
        Ok(paths.try_collect().await?)
    }

    /// Returns those of `objects` that have no copy yet.
    ///
    /// # Errors
    /// Fails if the location is unavailable.
    pub async fn missing(&self, mut objects: Vec<TenantObject>) -> Result<Vec<TenantObject>> {
        let present = self.list(&Path::from(self.directory.as_str())).await?;
        objects.retain(|object| !present.contains(&Self::path(&self.directory, object)));
        Ok(objects)
    }

    /// Verifies an object's content, encrypts it if there is a key, and stores it atomically.
    ///
    /// # Errors
    /// Fails if the content is damaged or the location is unavailable.
    pub async fn put(&self, object: &TenantObject, content: Vec<u8>) -> Result<()> {
        let (entry, secret) = (object.1.clone(), self.secret.clone());
        let stored = runtime::task::spawn_blocking(move || -> Result<Vec<u8>> {
            archive::verify(&entry, &content)?;
            encryption::encrypt_all(content, secret.as_deref())
        });
        let (path, stored) = (Self::path(&self.directory, object), stored.await??);
        if let Some(dir) = self.local_root.clone() {
            let write = move || write_paced(&dir, &path, &stored).with_context(|| path.to_string());
            return runtime::task::spawn_blocking(write).await?;
        }
        let put = self.root.put(&path, stored.into()).await;
        put.map(drop).with_context(|| path.to_string())
    }

    /// Returns the decrypted and verified content of an object.
    ///
    /// # Errors
    /// Fails with [`DamagedCopy`] if there is no intact copy, or if the location is unavailable.
    pub async fn get(&self, object: &TenantObject) -> Result<Vec<u8>> {
        for path in self.paths(object) {
            let stored = match self.root.get(&path).await {
                Err(error) if is_missing(&error) => continue,
                response => response?.bytes().await?,
            };
            let (entry, secret) = (object.1.clone(), self.secret.clone());
            let content = runtime::task::spawn_blocking(move || -> Result<Vec<u8>> {
                let content = encryption::decrypt_all(stored, secret.as_deref())?;
                archive::verify(&entry, &content)?;
                Ok(content)
            });
            return content.await?.context(DamagedCopy::Corrupt(path));
        }
        Err(DamagedCopy::Missing(Self::path(&self.directory, object)).into())
    }

    /// Deletes every copy except those of `needed` under this key and those of objects that were sealed at or after
    /// `keep_from_ms`, in Unix milliseconds. Returns how many it deleted.
    ///
    /// # Errors
    /// Fails if the location is unavailable.
    pub async fn retain(&self, needed: &[TenantObject], keep_from_ms: u64) -> Result<usize> {
        let mut unused = BTreeSet::new();
        for directory in self.root.list_with_delimiter(None).await?.common_prefixes {
            if is_key_directory(PLAIN_DIRECTORY, directory.as_ref()) {
                unused.extend(self.list(&directory).await?);
            }
        }
        // Other files in these directories are not ours.
        unused.retain(|path| {
            path.filename()
                .and_then(|name| name.parse::<routing::ids::ObjectId>().ok())
                .is_some_and(|id| (id.0 >> 80) < u128::from(keep_from_ms))
        });
        let needed: BTreeSet<[Path; 2]> = needed.iter().map(|object| self.paths(object)).collect();
        for [own, plain] in needed {
            if !unused.remove(&own) {
                unused.remove(&plain);
            }
        }
        for path in &unused {
            self.root.delete(path).await.with_context(|| path.to_string())?;
        }
        Ok(unused.len())
    }
}

#[cfg(test)]
mod tests {
    use object_store::memory::InMemory;
    use routing::platform::archive::{ObjectId, ObjectKind};

    use super::*;

    const KEY: &str = "a backup key for tests, which is long enough";
    const CONTENT: &[u8] = b"the content of an object";

    fn object(id: u128) -> TenantObject {
        let object = ArchiveObject {
            id: ObjectId(id),
            kind: ObjectKind::Reports {
                from_ms: 0,
                until_ms: 1,
            },
            bytes: CONTENT.len() as u64,
            sha256: archive::sha256(CONTENT),
            index: 1,
            items: 1,
            sealed_at_ms: 0,
        };
        (TenantId(1), object)
    }

    #[tokio::test]
    async fn object_is_encrypted_and_copied_once_for_each_key() {
        let root: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let objects = BackupObjects::new(Arc::clone(&root), Some(KEY));
        objects.put(&object(1), CONTENT.to_vec()).await.unwrap();
        assert_eq!(objects.missing(vec![object(1), object(2)]).await.unwrap(), [object(2)]);
        assert_eq!(objects.get(&object(1)).await.unwrap(), CONTENT);
        let stored = root.get(&objects.paths(&object(1))[0]).await.unwrap();
        assert!(encryption::is_encrypted(&stored.bytes().await.unwrap()));

        let rotated = BackupObjects::new(root, Some("another key"));
        assert_eq!(rotated.missing(vec![object(1)]).await.unwrap(), [object(1)]);
    }

    #[tokio::test]
    async fn damaged_and_missing_objects_are_reported_by_name() {
        let root: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let objects = BackupObjects::new(Arc::clone(&root), None);
        assert!(objects.put(&object(1), b"something else".to_vec()).await.is_err());
        let [path, _] = objects.paths(&object(1));
        root.put(&path, CONTENT.to_ascii_uppercase().into()).await.unwrap();
        for (id, problem) in [(1, "is damaged"), (2, "is missing")] {
            let error = objects.get(&object(id)).await.unwrap_err().to_string();
            assert!(error.contains(&format!("{} {problem}", ObjectId(id))), "{error}");
        }
    }

    #[tokio::test]
    async fn pruning_deletes_unneeded_objects_and_copies_under_other_keys() {
        let root: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
        let [old, new] = [None, Some(KEY)].map(|key| BackupObjects::new(Arc::clone(&root), key));
        for (objects, id) in [(&old, 1), (&new, 1), (&new, 2)] {
            objects.put(&object(id), CONTENT.to_vec()).await.unwrap();
        }
        assert_eq!(
            new.retain(&[], 0).await.unwrap(),
            0,
            "the archived log needs recent objects"
        );
        assert_eq!(new.retain(&[object(1), object(1)], u64::MAX).await.unwrap(), 2);
        assert_eq!(new.missing(vec![object(1), object(2)]).await.unwrap(), [object(2)]);
        assert!(old.get(&object(1)).await.is_err());
    }
}
