//! The embedded engine, with one tantivy index per tenant.

mod checkpoint;
mod collector;
mod directory;
mod disk;
mod integrity;
mod schema;
mod slot;
mod tenant_index;
#[cfg(test)]
mod tests;
mod zones;

use std::any::Any;
use std::collections::BTreeMap;
use std::num::NonZero;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io, thread};

use async_trait::async_trait;
use parking_lot::Mutex;
use routing::ids::{ConversationId, CustomerId, TenantId};
use runtime::wrapping::StorageKey;
use tokio::sync::Semaphore;

pub use self::checkpoint::{Checkpoint, IndexFile, Manifest, StagedIndex, VerifiedIndex};
use self::slot::Slot;
use self::tenant_index::TenantIndex;
use crate::document::{Change, Position};
use crate::error::SearchError;
use crate::index::{FactsVisitor, SearchIndex};
use crate::plan::{Condition, Hits, Plan};
use crate::query::{ContactQuery, ConversationQuery, Filter, Page};
use crate::record::Kind;

/// The number of tenants that can write at the same time. Each needs an arena of up to 15 MB.
const CONCURRENT_WRITES: usize = 4;

/// How far below the node's priority searches run, as a nice value.
const SEARCH_NICENESS: i32 = 5;

/// How far below the node's priority writes run. It is less than for searches, because lists fail if writes starve.
const WRITE_NICENESS: i32 = 1;

/// The subdirectory for the copies that are not installed yet.
const STAGING_DIRECTORY: &str = "staging";

/// The average rate of a scrub, in bytes per millisecond (50 MB/s).
const SCRUB_BYTES_PER_MS: u64 = 50_000;

/// The embedded search engine.
///
/// A tenant's index is opened on first use and closed when it is idle. All work runs on threads with a lower priority
/// than the rest of the node.
pub struct TantivyIndex {
    /// The parent of the tenants' directories, or `None` to keep everything in memory.
    root: Option<PathBuf>,
    key: Option<StorageKey>,
    slots: Mutex<BTreeMap<TenantId, Arc<Slot>>>,
    searches: Arc<Semaphore>,
    /// Scans take much longer than searches, which must not wait for them.
    scans: Arc<Semaphore>,
    writes: Arc<Semaphore>,
}

impl TantivyIndex {
    /// Returns an engine that stores each tenant's index in a subdirectory of `root`. It deletes the unfinished copies
    /// that a crash has left there, which no erasure would reach.
    pub fn new(root: PathBuf) -> Self {
        if let Err(error) = fs::remove_dir_all(root.join(STAGING_DIRECTORY))
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(%error, "failed to delete unfinished copies of the search index");
        }
        Self::with_root(Some(root))
    }

    /// Encrypts the indexes with `key`, if there is one. An index from before the key is encrypted when it is opened.
    #[must_use]
    pub fn with_key(self, key: Option<StorageKey>) -> Self {
        Self { key, ..self }
    }

    /// Returns an engine that keeps its indexes in memory, for tests.
    pub fn in_memory() -> Self {
        Self::with_root(None)
    }

    /// Returns `index` if it is this engine and keeps its indexes in files.
    pub fn on_disk(index: &dyn SearchIndex) -> Option<&Self> {
        let index: &dyn Any = index;
        index.downcast_ref::<Self>().filter(|engine| engine.root.is_some())
    }

    fn with_root(root: Option<PathBuf>) -> Self {
        let cores = thread::available_parallelism().map_or(1, NonZero::get);
        Self {
            root,
            key: None,
            slots: Mutex::default(),
            // At least two, so that one slow search does not block every list.
            searches: Arc::new(Semaphore::new((cores / 2).clamp(2, 8))),
            scans: Arc::new(Semaphore::new((cores / 4).clamp(2, 4))),
            writes: Arc::new(Semaphore::new(CONCURRENT_WRITES)),
        }
    }

    /// Checks the files of a tenant's index against their checksums, slowly. Searches and writes continue meanwhile.
    ///
    /// # Errors
    /// Returns [`SearchError::Missing`] if the index does not exist, or was damaged and is now deleted.
    pub async fn scrub(&self, tenant: TenantId) -> Result<(), SearchError> {
        for (bytes, file) in self.run(tenant, TenantIndex::files).await? {
            self.run(tenant, move |index| index.verify_file(&file)).await?;
            tokio::time::sleep(Duration::from_millis(bytes / SCRUB_BYTES_PER_MS)).await;
        }
        Ok(())
    }

    /// Works like [`SearchIndex::purge`], for one tenant.
    ///
    /// # Errors
    /// Returns an error if the index is missing or cannot be written.
    pub async fn purge_tenant(&self, tenant: TenantId) -> Result<(), SearchError> {
        self.run(tenant, TenantIndex::purge).await
    }

    /// Makes a tenant's latest changes durable, and returns them for copying. Returns `None` if nothing was written yet.
    ///
    /// # Errors
    /// Returns an error if the index is missing or cannot be synced.
    pub async fn checkpoint(&self, tenant: TenantId) -> Result<Option<Checkpoint>, SearchError> {
        let opened = self
            .run(tenant, |index| index.with_checkpoint(Checkpoint::open))
            .await?;
        Ok(opened.flatten())
    }

    /// Starts a copy of the checkpoint that `manifest` describes.
    ///
    /// # Errors
    /// Returns [`SearchError::Unavailable`] if the checkpoint has another version, or the disk cannot be written.
    pub async fn stage(&self, manifest: Manifest) -> Result<StagedIndex, SearchError> {
        let parent = self.root.as_ref().map(|root| root.join(STAGING_DIRECTORY));
        let parent = parent.ok_or_else(|| SearchError::unavailable("the index is in memory"))?;
        let key = self.key.clone();
        run_in_background(move || StagedIndex::create(&parent, manifest, key.as_ref())).await
    }

    /// Replaces a tenant's index, if there is one, with a copy. A crash leaves one of the two, or none.
    ///
    /// # Errors
    /// Returns [`SearchError::Unavailable`] if the disk cannot be written.
    pub async fn install(&self, tenant: TenantId, copy: VerifiedIndex) -> Result<(), SearchError> {
        self.write(tenant, move |slot| slot.replace(|path| copy.move_to(path)))
            .await
    }

    /// Runs a job that need not wait for its turn among the writes or searches.
    async fn run<T: Send + 'static>(
        &self,
        tenant: TenantId,
        job: impl FnOnce(&TenantIndex) -> tantivy::Result<T> + Send + 'static,
    ) -> Result<T, SearchError> {
        let slot = self.slot(tenant);
        run_in_background(move || slot.run(job)).await
    }

    fn slot(&self, tenant: TenantId) -> Arc<Slot> {
        let create = || {
            Arc::new(Slot::new(
                tenant,
                self.root.as_ref().map(|root| root.join(tenant.to_string())),
                self.key.clone(),
            ))
        };
        Arc::clone(self.slots.lock().entry(tenant).or_insert_with(create))
    }

    async fn write(
        &self,
        tenant: TenantId,
        job: impl FnOnce(&Arc<Slot>) -> Result<(), SearchError> + Send + 'static,
    ) -> Result<(), SearchError> {
        let slot = self.slot(tenant);
        // The job holds the guards, because it keeps running if the caller is canceled.
        let turn = Arc::clone(&slot.write_order).lock_owned().await;
        let permit = Arc::clone(&self.writes).acquire_owned().await;
        run_blocking(WRITE_NICENESS, move || {
            let _guards = (turn, permit);
            job(&slot)
        })
        .await
    }

    async fn search(&self, tenant: TenantId, plan: &Plan) -> Result<Hits, SearchError> {
        let (slot, plan) = (self.slot(tenant), plan.clone());
        let permit = Arc::clone(&self.searches).acquire_owned().await;
        run_blocking(SEARCH_NICENESS, move || {
            let _permit = permit;
            slot.run(|index| index.search(&plan))
        })
        .await
    }
}

#[async_trait]
impl SearchIndex for TantivyIndex {
    fn is_shared(&self) -> bool {
        false
    }

    async fn apply(&self, tenant: TenantId, changes: Vec<Change>, position: Position) -> Result<(), SearchError> {
        self.write(tenant, move |slot| slot.run(|index| index.apply(changes, position)))
            .await
    }

    async fn position(&self, tenant: TenantId) -> Result<Option<Position>, SearchError> {
        let slot = self.slot(tenant);
        run_blocking(WRITE_NICENESS, move || slot.position()).await
    }

    async fn search_conversations(
        &self,
        tenant: TenantId,
        query: &ConversationQuery,
    ) -> Result<Page<ConversationId>, SearchError> {
        let plan = Plan::new(Kind::Conversation, query)?;
        let found = self.search(tenant, &plan).await?;
        Ok(plan.page(found, |hit| Some(ConversationId(hit.id))))
    }

    async fn search_contacts(&self, tenant: TenantId, query: &ContactQuery) -> Result<Page<CustomerId>, SearchError> {
        let plan = Plan::new(Kind::Contact, query)?;
        let found = self.search(tenant, &plan).await?;
        Ok(plan.page(found, |hit| hit.customer))
    }

    async fn scan_facts(&self, tenant: TenantId, filter: &Filter, visit: FactsVisitor) -> Result<(), SearchError> {
        let (slot, condition) = (self.slot(tenant), Condition::conversations(filter));
        // Routing reads one contact's facts, and must not wait behind reports.
        let permit = match filter.is_limited_to_customers() {
            true => None,
            false => Some(Arc::clone(&self.scans).acquire_owned().await),
        };
        run_blocking(SEARCH_NICENESS, move || {
            let _permit = permit;
            slot.run(|index| collector::scan_facts(&index.reader.searcher(), &index.fields, &condition, &*visit))
        })
        .await
    }

    async fn purge(&self) -> Result<(), SearchError> {
        let mut result = Ok(());
        for tenant in self.tenants().await? {
            match self.purge_tenant(tenant).await {
                // An unusable index was deleted, which also removes its documents.
                Ok(()) | Err(SearchError::Missing) => {}
                Err(error) => result = Err(error),
            }
        }
        result
    }

    async fn clear(&self, tenant: TenantId) -> Result<(), SearchError> {
        self.write(tenant, |slot| slot.clear()).await
    }

    async fn remove(&self, tenant: TenantId) -> Result<(), SearchError> {
        self.write(tenant, |slot| slot.remove()).await
    }

    async fn disk_bytes(&self, tenant: TenantId) -> Option<u64> {
        let path = self.root.as_ref()?.join(tenant.to_string());
        let measure = move || -> Option<u64> {
            // A merge may delete files meanwhile.
            let files = fs::read_dir(path).ok()?.filter_map(|entry| entry.ok()?.metadata().ok());
            Some(files.map(|file| file.len()).sum())
        };
        runtime::task::spawn_blocking(measure).await.ok()?
    }

    async fn tenants(&self) -> Result<Vec<TenantId>, SearchError> {
        let root = self.root.clone();
        let slots = self.slots.lock().clone();
        run_blocking(WRITE_NICENESS, move || {
            let Some(root) = root else {
                return Ok(slots.keys().copied().filter(|tenant| slots[tenant].is_open()).collect());
            };
            let entries = match fs::read_dir(root) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
                entries => entries.map_err(SearchError::unavailable)?,
            };
            let mut tenants = Vec::new();
            for entry in entries {
                let name = entry.map_err(SearchError::unavailable)?.file_name();
                tenants.extend(name.to_string_lossy().parse::<TenantId>().ok());
            }
            tenants.sort_unstable();
            Ok(tenants)
        })
        .await
    }
}

/// Runs a job with the priority of a write.
async fn run_in_background<T: Send + 'static>(
    job: impl FnOnce() -> Result<T, SearchError> + Send + 'static,
) -> Result<T, SearchError> {
    run_blocking(WRITE_NICENESS, job).await
}

/// Runs a job on a new thread with a lower priority, which the threads that tantivy starts inherit. Tokio's blocking
/// threads cannot run the job themselves, because they could never raise their priority again.
async fn run_blocking<T: Send + 'static>(
    niceness: i32,
    job: impl FnOnce() -> Result<T, SearchError> + Send + 'static,
) -> Result<T, SearchError> {
    let task = runtime::task::spawn_blocking(move || {
        let worker = thread::Builder::new().name("search".to_owned()).spawn(move || {
            // Other systems have only one priority for the whole process.
            if cfg!(target_os = "linux") {
                let _ = rustix::process::nice(niceness);
            }
            job()
        });
        let outcome = worker.map_err(SearchError::unavailable)?.join();
        outcome.unwrap_or_else(|_| Err(SearchError::unavailable("the search thread panicked")))
    });
    task.await.map_err(SearchError::unavailable)?
}
