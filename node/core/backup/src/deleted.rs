//! Copies of the attachments and archive objects that the cluster deletes, which a restore to an earlier time needs.
//!
//! An attachment in a bucket is copied to `deleted-attachments/<tenant>/<file>`. It stays encrypted with its
//! conversation's key, which only a restored state has.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use cluster::shards::Shards;
use futures::TryStreamExt;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use parking_lot::Mutex;
use routing::ids::{FileId, TenantId};
use runtime::metrics::log_archive as metrics;
use runtime::object_store::{BeforeDelete, Deletion, DeletionKind, is_missing};
use tokio::sync::Semaphore;

use crate::destination::Destination;
use crate::encryption;
use crate::objects::{BackupObjects, exists};

const DIRECTORY: &str = "deleted-attachments";
/// The number of copies in progress. It also limits the threads that a hung file system can block.
const CONCURRENCY: usize = 4;
const INTERACTIVE_TIMEOUT: Duration = Duration::from_secs(5);
const BACKGROUND_TIMEOUT: Duration = Duration::from_secs(120);
/// The longest time for which an outage postpones deletions.
const POSTPONE_MAX: Duration = Duration::from_secs(90 * 60);
/// How long after a failure deletions that can no longer wait proceed without another attempt.
const COOLDOWN: Duration = Duration::from_secs(30);
/// The time without failures after which the next one starts a new outage.
const OUTAGE_ENDS_AFTER: Duration = Duration::from_secs(600);
/// The allowance for the location's clock, and for the time between a copy and the command that deletes the file.
const CLOCK_MARGIN_MS: u64 = 5 * 60_000;

struct Preserver {
    shards: Shards,
    destination: Arc<Destination>,
    slots: Arc<Semaphore>,
    postpone_for: Duration,
    /// The first and the last failure of the current outage.
    outage: Mutex<Option<(Instant, Instant)>>,
}

/// Returns the hook that copies an object before it is deleted. Erasure takes precedence during a long outage.
pub(crate) fn hook(shards: Shards, destination: Arc<Destination>, erasure_deadline: Option<Duration>) -> BeforeDelete {
    metrics::unpreserved(0);
    let preserver = Arc::new(Preserver {
        shards,
        destination,
        slots: Arc::new(Semaphore::new(CONCURRENCY)),
        postpone_for: erasure_deadline.map_or(POSTPONE_MAX, |deadline| POSTPONE_MAX.min(deadline / 16)),
        outage: Mutex::default(),
    });
    Arc::new(move |deletion| Box::pin(preserver.clone().preserve(deletion)))
}

impl Preserver {
    async fn preserve(self: Arc<Self>, deletion: Deletion) -> Result<()> {
        if !exists(&*deletion.store, &deletion.path).await? {
            return Ok(());
        }
        let (path, is_interactive) = (deletion.path.clone(), deletion.kind == DeletionKind::Attachment);
        let outage = (*self.outage.lock()).filter(|(_, last)| last.elapsed() < OUTAGE_ENDS_AFTER);
        let is_overdue = outage.is_some_and(|(first, last)| last - first >= self.postpone_for);
        if !is_overdue || outage.is_some_and(|(_, last)| last.elapsed() > COOLDOWN) {
            let timeout = if is_interactive {
                INTERACTIVE_TIMEOUT
            } else {
                BACKGROUND_TIMEOUT
            };
            let result = tokio::time::timeout(timeout, self.clone().copy_in_task(deletion)).await;
            let result = result.unwrap_or_else(|elapsed| Err(elapsed.into()));
            let now = Instant::now();
            *self.outage.lock() = result.is_err().then(|| (outage.map_or(now, |(first, _)| first), now));
            if result.is_ok() || !(is_interactive || is_overdue) {
                return result.context("cannot copy the object to the backup location");
            }
        }
        metrics::unpreserved(1);
        tracing::error!(%path, "deleting an object that could not be copied to the backup location");
        Ok(())
    }

    /// The task keeps its slot after the caller has timed out.
    async fn copy_in_task(self: Arc<Self>, deletion: Deletion) -> Result<()> {
        let slot = self.slots.clone().acquire_owned().await?;
        let copy = async move {
            let _slot = slot;
            self.copy(deletion).await
        };
        runtime::task::spawn(copy).await?
    }

    async fn copy(&self, Deletion { kind, store, path }: Deletion) -> Result<()> {
        let timeline = self.shards.timeline().context("this node is not part of a cluster")?;
        let log = self.destination.open(timeline).await?;
        let copies = BackupObjects::new(log.root.clone(), log.secret.as_deref());
        let target = match kind {
            DeletionKind::ArchiveObject if copies.contains(&path).await? => return Ok(()),
            DeletionKind::ArchiveObject => copies.path_of_copy(&path),
            DeletionKind::Attachment | DeletionKind::ErasedAttachment => Path::from(format!("{DIRECTORY}/{path}")),
        };
        let content = match store.get(&path).await {
            // Another node has copied and deleted it.
            Err(error) if is_missing(&error) => return Ok(()),
            response => response?.bytes().await?,
        };
        let secret = log.secret.clone();
        let seal = move || encryption::encrypt_all(content.into(), secret.as_deref());
        let content = runtime::task::spawn_blocking(seal).await??;
        log.root.put(&target, content.into()).await?;
        Ok(())
    }
}

/// The copy of a deleted attachment.
pub struct DeletedAttachment {
    /// The tenant that owned it.
    pub tenant: TenantId,
    /// The latest time at which it can have existed, in Unix milliseconds.
    pub until_ms: u64,
    /// Its name in the bucket for attachments.
    name: Path,
    copy: Path,
}

impl DeletedAttachment {
    /// Lists the copies in a location.
    ///
    /// # Errors
    /// Fails if the location is unavailable.
    pub async fn list(root: &dyn ObjectStore) -> Result<Vec<Self>> {
        let objects: Vec<_> = root.list(Some(&Path::from(DIRECTORY))).try_collect().await?;
        let copies = objects.into_iter().filter_map(|object| {
            let path = object.location.to_string();
            let (_, name) = path.split_once('/')?;
            Some(Self {
                tenant: name.split_once('/')?.0.parse().ok()?,
                until_ms: u64::try_from(object.last_modified.timestamp_millis()).ok()? + CLOCK_MARGIN_MS,
                name: Path::from(name),
                copy: object.location,
            })
        });
        Ok(copies.collect())
    }

    /// Returns the ID of the file, or `None` if the object is not named like one.
    pub fn file(&self) -> Option<FileId> {
        self.name.filename()?.parse().ok()
    }

    /// Puts the attachment back into `bucket`, unless it is there.
    ///
    /// # Errors
    /// Fails if either store is unavailable, or if the copy cannot be decrypted.
    pub async fn restore(&self, root: &dyn ObjectStore, secret: Option<&str>, bucket: &dyn ObjectStore) -> Result<()> {
        if !exists(bucket, &self.name).await? {
            let stored = root.get(&self.copy).await?.bytes().await?;
            let content = encryption::decrypt_all(stored, secret).with_context(|| self.copy.to_string())?;
            bucket.put(&self.name, content.into()).await?;
        }
        Ok(())
    }

    /// Deletes the copy.
    ///
    /// # Errors
    /// Fails if the location is unavailable.
    pub async fn delete(&self, root: &dyn ObjectStore) -> Result<()> {
        Ok(root.delete(&self.copy).await?)
    }
}
