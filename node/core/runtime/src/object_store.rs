//! Opens a local directory or an S3-compatible bucket as an [`ObjectStore`].

mod connector;

use std::fs::{self, File};
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use object_store::aws::AmazonS3Builder;
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{BackoffConfig, ObjectStore, RetryConfig};

use self::connector::Connector;
use crate::config::FileSettings;
pub use crate::config::{S3_SCHEME, S3Options};

const DEFAULT_REGION: &str = "us-east-1";
/// The slowest transfer that does not time out.
const MIN_BYTES_PER_SECOND: u64 = 256 << 10;
/// The most that [`write_paced`] syncs at once.
const PACE_BYTES: usize = 1 << 20;

/// The timeouts and the attempt limit for requests to a bucket.
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// The maximum number of attempts for a request that fails with a network error or a 5xx status.
    pub attempts: usize,
    /// The timeout for establishing a connection.
    pub connect: Duration,
    /// The timeout for each read of a response. An upload gets its [`transfer_time`] in addition.
    pub read: Duration,
}

impl Timeouts {
    /// Short timeouts, for requests for which a client waits.
    pub const INTERACTIVE: Self = Self {
        attempts: 2,
        connect: Duration::from_secs(3),
        read: Duration::from_secs(15),
    };
    /// Generous timeouts, for work that had better be slow than fail, such as a backup.
    pub const BATCH: Self = Self {
        attempts: 5,
        connect: Duration::from_secs(10),
        read: Duration::from_secs(60),
    };
}

/// What a [`Deletion`] removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeletionKind {
    /// An object of the archive of closed conversations.
    ArchiveObject,
    /// An attachment of an erased conversation or a deleted tenant.
    ErasedAttachment,
    /// An attachment whose deletion cannot be postponed, for example because a client waits for it.
    Attachment,
}

/// An object that is about to be deleted. It may be gone already.
pub struct Deletion {
    /// What the object holds.
    pub kind: DeletionKind,
    /// The store that holds the object.
    pub store: Arc<dyn ObjectStore>,
    /// The object's name, `<tenant>/<id>`.
    pub path: Path,
}

/// A hook that preserves an object for point-in-time restore. If it fails, the deletion must be retried later.
pub type BeforeDelete = Arc<dyn Fn(Deletion) -> futures::future::BoxFuture<'static, Result<()>> + Send + Sync>;

/// Returns the time that a timeout should allow for transferring `bytes`.
pub fn transfer_time(bytes: u64) -> Duration {
    Duration::from_secs(bytes / MIN_BYTES_PER_SECOND)
}

/// Opens `url`, which is `s3://bucket`, `s3://bucket/prefix` or the path of a directory. It sends no request.
///
/// # Errors
/// Fails if the URL or the endpoint is invalid, if a bucket has no credentials, or if the directory cannot be created.
pub fn open(url: &str, s3: &S3Options, timeouts: Timeouts) -> Result<Arc<dyn ObjectStore>> {
    if let Some(location) = url.strip_prefix(S3_SCHEME) {
        return open_bucket(location, s3, timeouts).with_context(|| url.to_owned());
    }
    ensure!(!url.contains("://"), "{url}: expected `s3://bucket/prefix` or a path");
    open_directory(url.as_ref())
}

/// Opens the bucket for attachments, if one is configured. It sends no request.
///
/// # Errors
/// Fails if the bucket's name or the endpoint is invalid.
pub fn open_attachments(settings: &FileSettings, timeouts: Timeouts) -> Result<Option<Arc<dyn ObjectStore>>> {
    let (Some(bucket), Some(key), Some(secret)) = (&settings.bucket, &settings.access_key, &settings.secret_key) else {
        return Ok(None);
    };
    let options = S3Options {
        endpoint_url: settings.endpoint_url.clone(),
        region: settings.region.clone(),
        access_key: Some(key.clone()),
        secret_key: Some(secret.clone()),
        session_token: None,
    };
    open(&format!("{S3_SCHEME}{bucket}"), &options, timeouts).map(Some)
}

/// Opens a directory, and creates it if it is missing.
///
/// A write returns after the file and its directory entries are synced. A deletion is not synced, so a power cut can
/// undo it.
///
/// # Errors
/// Fails if the directory cannot be created.
pub fn open_directory(dir: &std::path::Path) -> Result<Arc<dyn ObjectStore>> {
    let context = || dir.display().to_string();
    create_durably(dir).with_context(context)?;
    let store = LocalFileSystem::new_with_prefix(dir).with_context(context)?;
    Ok(Arc::new(store.with_fsync(true)))
}

/// Writes an object of a [directory](open_directory) atomically and durably. It blocks.
///
/// Unlike the store's own `put`, it syncs as it writes, because one large sync stalls a Raft log on the same disk.
///
/// # Errors
/// Fails if the file cannot be written or synced. The object may have been replaced anyway.
pub fn write_paced(dir: &std::path::Path, object: &Path, bytes: &[u8]) -> io::Result<()> {
    let path = dir.join(object.to_string());
    // The store does not list names of this form, which it uses for its own unfinished writes.
    let partial = dir.join(format!("{object}#{}", rand::random::<u64>()));
    let parent = path.parent().unwrap_or(dir);
    create_durably(parent)?;
    let write = || -> io::Result<()> {
        let mut file = File::create_new(&partial)?;
        for chunk in bytes.chunks(PACE_BYTES) {
            file.write_all(chunk)?;
            file.sync_data()?;
        }
        file.sync_all()?;
        fs::rename(&partial, &path)
    };
    write().inspect_err(|_| drop(fs::remove_file(&partial)))?;
    File::open(parent)?.sync_all()
}

/// Creates a directory and syncs its entry. `LocalFileSystem` syncs only the directories that it creates itself.
fn create_durably(dir: &std::path::Path) -> io::Result<()> {
    let dir = std::path::absolute(dir)?;
    let missing = dir.ancestors().take_while(|ancestor| !ancestor.exists()).count();
    fs::create_dir_all(&dir)?;
    let mut parents = dir.ancestors().skip(1).take(missing);
    parents.try_for_each(|parent| File::open(parent)?.sync_all())
}

fn open_bucket(location: &str, s3: &S3Options, timeouts: Timeouts) -> Result<Arc<dyn ObjectStore>> {
    let (bucket, prefix) = location.split_once('/').unwrap_or((location, ""));
    // `object_store` panics if it cannot make a URI of the bucket, the region and the endpoint.
    let is_name = |name: &str| name.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    ensure!(!bucket.is_empty() && is_name(bucket), "invalid bucket name");
    ensure!(is_name(&s3.region), "invalid region");
    let region = if s3.region.is_empty() {
        DEFAULT_REGION
    } else {
        &s3.region
    };
    let (access_key, secret_key) = (s3.access_key.as_ref().zip(s3.secret_key.as_ref()))
        .context("the bucket's access key or secret key is missing")?;
    let retry = RetryConfig {
        backoff: BackoffConfig {
            init_backoff: Duration::from_millis(500),
            max_backoff: Duration::from_secs(8),
            base: 2.0,
        },
        max_retries: timeouts.attempts.saturating_sub(1),
        // A retry reuses the request's signature, which expires after 15 minutes.
        retry_timeout: Duration::from_secs(600),
    };
    let mut builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_region(region)
        .with_access_key_id(access_key)
        .with_secret_access_key(&secret_key.0)
        .with_retry(retry)
        // Not every S3-compatible store implements `DeleteObjects`.
        .with_disable_bulk_delete(true)
        .with_http_connector(Connector::new(timeouts)?);
    if let Some(endpoint) = &s3.endpoint_url {
        let endpoint = reqwest::Url::parse(endpoint).with_context(|| endpoint.clone())?;
        ensure!(
            matches!(endpoint.scheme(), "http" | "https"),
            "the endpoint is not an HTTP URL"
        );
        builder = builder.with_endpoint(endpoint.as_str()).with_allow_http(true);
    }
    if let Some(token) = &s3.session_token {
        builder = builder.with_token(&token.0);
    }
    let prefix = Path::parse(prefix.trim_matches('/'))?;
    Ok(Arc::new(PrefixStore::new(builder.build()?, prefix)))
}

/// Returns whether a failed read or deletion means that the object does not exist.
///
/// `object_store` reports every 404 as `NotFound`, including that of a missing bucket or a misconfigured proxy. Those
/// are outages: they must not pass for a lost object or a completed deletion. This function does not apply to `head`,
/// whose response has no error code.
pub fn is_missing(error: &object_store::Error) -> bool {
    let object_store::Error::NotFound { source, .. } = error else {
        return false;
    };
    let message = source.to_string();
    !message.contains("404 Not Found") || message.contains("NoSuchKey")
}

#[cfg(test)]
mod tests;
