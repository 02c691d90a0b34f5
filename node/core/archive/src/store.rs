//! Archive objects in a directory or a bucket, each under the name `<tenant>/<object>`.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use anyhow::Context;
use bytes::Bytes;
use futures::TryStreamExt;
use futures::future::BoxFuture;
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{GetOptions, ObjectMeta, ObjectStore, ObjectStoreExt};
use routing::ids::TenantId;
use routing::platform::archive::{ArchiveObject, ObjectId};
use runtime::config::ArchiveSettings;
use runtime::object_store::{Timeouts, is_missing, open, open_directory, transfer_time, write_paced};
use runtime::{Pacer, metrics};
use sha2::{Digest, Sha256};
use tokio::time::timeout;

use crate::error::ArchiveError;
use crate::source::Source;

/// The timeout for an operation with all its retries. Transfers get their `transfer_time` in addition.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for a listing, which takes a request per thousand objects.
const LIST_TIMEOUT: Duration = Duration::from_secs(300);
/// The timeout for finding out whether a read failed because the object is truncated.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The number of bytes that are hashed between chances for other threads to run.
const HASH_STEP_BYTES: usize = 64 << 10;

/// Returns the digest of an object, as the catalog records it.
pub fn sha256(bytes: &[u8]) -> [u8; 32] {
    let (mut hash, mut pacer) = (Sha256::new(), Pacer::default());
    for chunk in bytes.chunks(HASH_STEP_BYTES) {
        pacer.pace();
        hash.update(chunk);
    }
    hash.finalize().into()
}

/// Checks that `bytes` are the whole of `object`.
///
/// # Errors
/// Returns [`ArchiveError::Corrupt`] if the size or the digest differs from the catalog's.
pub fn verify(object: &ArchiveObject, bytes: &[u8]) -> Result<(), ArchiveError> {
    verify_size(object, bytes.len() as u64)?;
    if sha256(bytes) != object.sha256 {
        return Err(ArchiveError::corrupt(
            object.id,
            "its SHA-256 digest differs from the catalog's",
        ));
    }
    Ok(())
}

fn verify_size(object: &ArchiveObject, size: u64) -> Result<(), ArchiveError> {
    if size != object.bytes {
        let reason = format!("it has {size} bytes instead of {}", object.bytes);
        return Err(ArchiveError::corrupt(object.id, reason));
    }
    Ok(())
}

/// An entry of [`Store::list`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredObject {
    /// The object's ID.
    pub id: ObjectId,
    /// The object's size in bytes.
    pub bytes: u64,
    /// When the object was written, in milliseconds since the Unix epoch by the store's clock.
    pub modified_ms: u64,
}

/// The directory or bucket that holds archive objects. Every operation has a timeout.
#[derive(Clone, Debug)]
pub struct Store {
    objects: Arc<dyn ObjectStore>,
    is_shared: bool,
    /// The root of `objects`, if it is a local directory.
    directory: Option<PathBuf>,
}

impl Store {
    /// Wraps any object store. `is_shared` tells whether all nodes see the same objects.
    pub fn new(objects: Arc<dyn ObjectStore>, is_shared: bool) -> Self {
        Self {
            objects,
            is_shared,
            directory: None,
        }
    }

    /// Creates an empty store in memory that is not shared, for tests.
    pub fn in_memory() -> Self {
        Self::new(Arc::new(InMemory::new()), false)
    }

    /// Opens the store that `settings` name, for a node with this data directory. It sends no request.
    ///
    /// # Errors
    /// Fails if the settings are invalid or the directory cannot be created.
    pub fn open(settings: &ArchiveSettings, data_dir: &std::path::Path) -> anyhow::Result<Self> {
        match settings.directory(data_dir) {
            Some(dir) => Self::directory(&dir),
            None => {
                let url = settings.url.as_deref().unwrap_or_default();
                Ok(Self::new(open(url, &settings.s3, Timeouts::INTERACTIVE)?, true))
            }
        }
    }

    /// Opens a directory that belongs to this node, and removes the files of writes that a crash interrupted. No other
    /// process may be writing to it.
    ///
    /// # Errors
    /// Fails if the directory cannot be created or read.
    pub fn directory(dir: &std::path::Path) -> anyhow::Result<Self> {
        let objects = open_directory(dir)?;
        remove_partial_files(dir).with_context(|| dir.display().to_string())?;
        Ok(Self {
            directory: Some(dir.to_owned()),
            ..Self::new(objects, false)
        })
    }

    /// Returns whether all nodes see the same objects, as with a bucket.
    pub fn is_shared(&self) -> bool {
        self.is_shared
    }

    /// Returns the part of a shared store that belongs to one cluster, so that a restored copy of a cluster never
    /// deletes the objects of the original. A directory belongs to one node, and is returned as it is.
    #[must_use]
    pub fn for_cluster(&self, cluster: u128) -> Self {
        if !self.is_shared {
            return self.clone();
        }
        let prefixed = PrefixStore::new(self.objects.clone(), format!("{cluster:032x}"));
        Self::new(Arc::new(prefixed), true)
    }

    /// Lists the clusters that have objects in a shared store.
    ///
    /// # Errors
    /// Returns [`ArchiveError::Unavailable`] if the store fails.
    pub async fn clusters(&self) -> Result<Vec<u128>, ArchiveError> {
        let list = async { self.objects.list_with_delimiter(None).await.map_err(listing_failed) };
        let prefixes = run("list", None, LIST_TIMEOUT, list).await?.common_prefixes;
        let names = prefixes
            .iter()
            .filter_map(Path::filename)
            .filter(|name| name.len() == 32);
        Ok(names.filter_map(|name| u128::from_str_radix(name, 16).ok()).collect())
    }

    /// Returns the underlying object store.
    pub fn objects(&self) -> &Arc<dyn ObjectStore> {
        &self.objects
    }

    /// Returns the name of an object, relative to the store's root.
    pub fn path(tenant: TenantId, id: ObjectId) -> Path {
        Path::from(format!("{tenant}/{id}"))
    }

    /// Writes an object atomically and durably, replacing any damaged copy.
    ///
    /// # Errors
    /// Returns [`ArchiveError::Unavailable`] if the store fails. The object may have been written anyway.
    pub async fn put(&self, tenant: TenantId, id: ObjectId, bytes: Bytes) -> Result<(), ArchiveError> {
        let (path, limit) = (Self::path(tenant, id), time_limit(bytes.len() as u64));
        let put = async {
            let Some(dir) = self.directory.clone() else {
                let result = self.objects.put(&path, bytes.into()).await;
                return result.map(drop).map_err(|error| ArchiveError::unavailable(id, error));
            };
            let written = runtime::task::spawn_blocking(move || write_paced(&dir, &path, &bytes)).await;
            let written = written.unwrap_or_else(|error| Err(io::Error::other(error)));
            written.map_err(|error| ArchiveError::unavailable(id, error))
        };
        run("put", Some(id), limit, put).await
    }

    /// Reads a whole object and verifies it against the catalog's digest.
    ///
    /// # Errors
    /// Fails if the store is unavailable, or if the object is missing or corrupt.
    pub async fn get(&self, tenant: TenantId, object: &ArchiveObject) -> Result<Bytes, ArchiveError> {
        let get = async {
            let bytes = self.read(tenant, object, None).await?;
            let (id, object) = (object.id, object.clone());
            // Hashing takes milliseconds for each megabyte, which is too long for a worker thread.
            let verified = runtime::task::spawn_blocking(move || verify(&object, &bytes).map(|()| bytes));
            verified.await.map_err(|error| ArchiveError::unavailable(id, error))?
        };
        run("get", Some(object.id), time_limit(object.bytes), get).await
    }

    /// Reads a part of an object. It verifies the object's size, but no checksum. A range is cut at the object's end.
    ///
    /// # Errors
    /// Fails if the store is unavailable, or if the object is missing or has the wrong size.
    pub async fn get_range(
        &self,
        tenant: TenantId,
        object: &ArchiveObject,
        range: Range<u64>,
    ) -> Result<Bytes, ArchiveError> {
        let range = range.start..range.end.min(object.bytes);
        if range.is_empty() {
            return Ok(Bytes::new());
        }
        let limit = time_limit(range.end - range.start);
        run("get", Some(object.id), limit, self.read(tenant, object, Some(range))).await
    }

    async fn read(
        &self,
        tenant: TenantId,
        object: &ArchiveObject,
        range: Option<Range<u64>>,
    ) -> Result<Bytes, ArchiveError> {
        let path = Self::path(tenant, object.id);
        let options = GetOptions::default().with_range(range);
        let error = match self.objects.get_opts(&path, options).await {
            Ok(response) => {
                verify_size(object, response.meta.size)?;
                let bytes = response.bytes().await;
                return bytes.map_err(|error| ArchiveError::unavailable(object.id, error));
            }
            Err(error) if is_missing(&error) => return Err(ArchiveError::NotFound { object: object.id }),
            Err(error) => error,
        };
        // A range that starts beyond the end of a truncated object fails with the same kind of error as an outage.
        if let Ok(Ok(meta)) = timeout(PROBE_TIMEOUT, self.objects.head(&path)).await {
            verify_size(object, meta.size)?;
        }
        Err(ArchiveError::unavailable(object.id, error))
    }

    /// Returns whether the store has the object with the right size. Only [`Self::get`] verifies its contents.
    ///
    /// # Errors
    /// Returns [`ArchiveError::Unavailable`] if the store fails.
    pub async fn exists(&self, tenant: TenantId, object: &ArchiveObject) -> Result<bool, ArchiveError> {
        let path = Self::path(tenant, object.id);
        let head = async {
            match self.objects.head(&path).await {
                Ok(meta) => Ok(meta.size == object.bytes),
                Err(object_store::Error::NotFound { .. }) => Ok(false),
                Err(error) => Err(ArchiveError::unavailable(object.id, error)),
            }
        };
        run("head", Some(object.id), OPERATION_TIMEOUT, head).await
    }

    /// Deletes an object. Succeeds if it does not exist. In a directory, a power cut can undo a deletion.
    ///
    /// # Errors
    /// Returns [`ArchiveError::Unavailable`] if the store fails.
    pub async fn delete(&self, tenant: TenantId, id: ObjectId) -> Result<(), ArchiveError> {
        let path = Self::path(tenant, id);
        let delete = async {
            match self.objects.delete(&path).await {
                Err(error) if !is_missing(&error) => Err(ArchiveError::unavailable(id, error)),
                _ => Ok(()),
            }
        };
        run("delete", Some(id), OPERATION_TIMEOUT, delete).await
    }

    /// Lists a tenant's objects in ID order. Files with other names are ignored.
    ///
    /// # Errors
    /// Returns [`ArchiveError::Unavailable`] if the store fails.
    pub async fn list(&self, tenant: TenantId) -> Result<Vec<StoredObject>, ArchiveError> {
        let prefix = Path::from(tenant.to_string());
        let list = async {
            let listed = self.objects.list(Some(&prefix)).try_collect::<Vec<_>>().await;
            listed.map_err(listing_failed)
        };
        let parse = |meta: &ObjectMeta| {
            let id = meta.location.filename()?.parse().ok()?;
            (meta.location == Self::path(tenant, id)).then(|| StoredObject {
                id,
                bytes: meta.size,
                modified_ms: u64::try_from(meta.last_modified.timestamp_millis()).unwrap_or(0),
            })
        };
        let listed = run("list", None, LIST_TIMEOUT, list).await?;
        let mut objects: Vec<StoredObject> = listed.iter().filter_map(parse).collect();
        objects.sort_unstable_by_key(|object| object.id);
        Ok(objects)
    }

    /// Lists the tenants that have objects in the store. A directory also lists those that had some.
    ///
    /// # Errors
    /// Returns [`ArchiveError::Unavailable`] if the store fails.
    pub async fn tenants(&self) -> Result<Vec<TenantId>, ArchiveError> {
        let list = async { self.objects.list_with_delimiter(None).await.map_err(listing_failed) };
        let prefixes = run("list", None, LIST_TIMEOUT, list).await?.common_prefixes;
        let tenants = prefixes.iter().filter_map(|prefix| prefix.filename()?.parse().ok());
        let mut tenants: Vec<TenantId> = tenants.collect();
        tenants.sort_unstable();
        Ok(tenants)
    }
}

impl Source for Store {
    fn get_range<'a>(
        &'a self,
        tenant: TenantId,
        object: &'a ArchiveObject,
        range: Range<u64>,
    ) -> BoxFuture<'a, Result<Bytes, ArchiveError>> {
        Box::pin(Store::get_range(self, tenant, object, range))
    }
}

fn time_limit(bytes: u64) -> Duration {
    OPERATION_TIMEOUT + transfer_time(bytes)
}

fn listing_failed(error: object_store::Error) -> ArchiveError {
    ArchiveError::Unavailable {
        object: None,
        reason: error.to_string(),
    }
}

/// Runs an operation with a timeout and counts its outcome.
async fn run<T>(
    op: &'static str,
    object: Option<ObjectId>,
    limit: Duration,
    operation: impl Future<Output = Result<T, ArchiveError>>,
) -> Result<T, ArchiveError> {
    let result = timeout(limit, operation).await.unwrap_or_else(|_| {
        let reason = format!("the store timed out after {} s", limit.as_secs());
        Err(ArchiveError::Unavailable { object, reason })
    });
    let outcome = match &result {
        Ok(_) => "ok",
        Err(ArchiveError::Unavailable { .. }) => "unavailable",
        Err(ArchiveError::NotFound { .. }) => "not_found",
        Err(ArchiveError::Corrupt { .. }) => "corrupt",
    };
    metrics::archive_store_request(op, outcome);
    result
}

/// Removes the files named `<object>#<number>`, in which `object_store` stages writes. Its listings hide them.
fn remove_partial_files(dir: &std::path::Path) -> io::Result<()> {
    for tenant in fs::read_dir(dir)? {
        let tenant = tenant?;
        if tenant.file_name().to_string_lossy().parse::<TenantId>().is_err() {
            continue;
        }
        for file in fs::read_dir(tenant.path())? {
            let file = file?;
            if file.file_name().to_string_lossy().contains('#') {
                fs::remove_file(file.path())?;
            }
        }
    }
    Ok(())
}
