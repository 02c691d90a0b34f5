//! The indexes of a node's tenants.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use routing::ids::TenantId;
use routing::platform::keys::Keys;
use runtime::error::EngineError;
use search::{SearchError, SearchIndex, TantivyIndex};
use tokio::sync::{Notify, Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout};

use super::batch::WaitingQueries;
use super::leases::Leases;
use super::lists::Lists;
use super::pending::Coverage;
use super::probe::Probe;
use super::source::ReplicaSource;
use super::tracker::Demand;
use super::writer::{INTERVAL, TenantIndex};

/// How long a query waits for the index to cover its read barrier.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(5);
/// For how long after its start queries wait for a rebuild to finish. That of a small tenant takes less.
const REBUILD_GRACE: Duration = Duration::from_secs(5);
/// The number of queries that use the index at a time, so that searches leave processors for chat.
const CONCURRENT_QUERIES: usize = 4;
/// The number of queries that load their results at a time. Each has a thread, which may wait for the archive.
const CONCURRENT_LOADS: usize = 32;
/// The number of indexes that are copied from other nodes at a time.
const CONCURRENT_COPIES: usize = 2;

/// A node's search index, with the state of indexing each tenant.
pub struct Indexer {
    /// Set once the node belongs to a cluster, whose ID is part of the names of shared indexes.
    index: OnceLock<Arc<dyn SearchIndex>>,
    tenants: Mutex<BTreeMap<TenantId, Arc<TenantIndex>>>,
    wake: Notify,
    waiting: WaitingQueries,
    must_purge: AtomicBool,
    /// Whether each query updates the index itself, because no worker does.
    is_inline: bool,
    pub(super) queries: Semaphore,
    loads: Semaphore,
    pub(super) lists: Lists,
    pub(crate) copies: Semaphore,
    pub(crate) leases: Leases,
}

impl Default for Indexer {
    fn default() -> Self {
        Self {
            index: OnceLock::new(),
            tenants: Mutex::default(),
            wake: Notify::new(),
            waiting: WaitingQueries::new(()),
            must_purge: AtomicBool::new(false),
            is_inline: false,
            queries: Semaphore::new(CONCURRENT_QUERIES),
            loads: Semaphore::new(CONCURRENT_LOADS),
            lists: Lists::default(),
            copies: Semaphore::new(CONCURRENT_COPIES),
            leases: Leases::default(),
        }
    }
}

impl Indexer {
    /// Creates an indexer for tests. Its index is in memory, and catches up whenever it is queried.
    pub fn in_memory() -> Self {
        Self::inline(Arc::new(TantivyIndex::in_memory()))
    }

    /// Creates an indexer for tests that updates `index` whenever it is queried.
    pub fn inline(index: Arc<dyn SearchIndex>) -> Self {
        Self {
            index: OnceLock::from(index),
            is_inline: true,
            ..Self::default()
        }
    }

    /// Sets the engine. Later calls have no effect.
    pub(crate) fn set_index(&self, index: Arc<dyn SearchIndex>) {
        self.index.get_or_init(|| index);
    }

    /// Returns the engine, or `None` if it is not open yet.
    pub(crate) fn index(&self) -> Option<&dyn SearchIndex> {
        self.index.get().map(|index| &**index)
    }

    /// Returns the embedded engine, if it is open and this node uses it.
    pub(crate) fn on_disk(&self) -> Option<&TantivyIndex> {
        TantivyIndex::on_disk(self.index()?)
    }

    /// Returns whether all nodes use one index, which only the leader of a tenant's shard writes and queries.
    pub(crate) fn is_shared(&self) -> bool {
        self.index().is_some_and(|index| index.is_shared())
    }

    /// Returns whether this node has opened the tenant's index and is not rebuilding it. This holds whenever
    /// [`Self::report`] has document counts and no rebuild, so two nodes never refer a query to each other.
    pub(crate) fn is_built(&self, tenant: TenantId) -> bool {
        let state = self.tenant(tenant);
        let is_counted = state.documents.lock().is_some();
        let status = state.status.borrow();
        (status.is_valid || is_counted) && status.progress.rebuild_percent.is_none()
    }

    pub(super) fn tenant(&self, tenant: TenantId) -> Arc<TenantIndex> {
        let mut tenants = self.tenants.lock();
        Arc::clone(
            tenants
                .entry(tenant)
                .or_insert_with(|| Arc::new(TenantIndex::new(tenant, self.waiting.clone()))),
        )
    }

    /// Updates the indexes that are due, and then waits until there may be more to do. `tenants` holds every tenant
    /// that this node indexes, with its latest feed event and its keys.
    pub(crate) async fn run_once(&self, source: &impl ReplicaSource, tenants: BTreeMap<TenantId, (u64, Weak<Keys>)>) {
        self.tenants.lock().retain(|tenant, _| tenants.contains_key(tenant));
        let mut next = runtime::ticks::next_tick(INTERVAL);
        if let Some(index) = self.index() {
            for (tenant, (feed, keys)) in &tenants {
                let state = self.tenant(*tenant);
                next = next.min(state.poll(source, index, (*feed, keys)).await);
                self.collect_erasures(&state);
            }
        }
        // A timeout means that the next step is due.
        let _ = timeout(next.saturating_duration_since(Instant::now()), self.wake.notified()).await;
    }

    /// Frees the lists in memory that are no longer read.
    pub(crate) fn expire_lists(&self) {
        self.lists.expire();
    }

    fn collect_erasures(&self, state: &TenantIndex) {
        let has_erased = state.must_purge.swap(false, Ordering::Relaxed);
        self.must_purge.fetch_or(has_erased, Ordering::Relaxed);
    }

    /// Removes erased data from the index's files, if any was deleted since the last successful call.
    ///
    /// # Errors
    /// Returns an error if the engine is unavailable.
    pub async fn purge(&self) -> Result<(), SearchError> {
        match self.index() {
            Some(index) if self.must_purge.swap(false, Ordering::Relaxed) => {
                let states = self.tenants.lock().clone().into_values();
                let before: Vec<_> = states
                    .map(|state| (state.erasures.load(Ordering::SeqCst), state))
                    .collect();
                let purged = index.purge().await;
                purged.inspect_err(|_| self.must_purge.store(true, Ordering::Relaxed))?;
                for (erasures, state) in before {
                    state.purged.fetch_max(erasures, Ordering::SeqCst);
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Checks the files of each embedded index, and has the damaged ones replaced.
    pub(crate) async fn scrub(&self) {
        let Some(files) = self.on_disk() else {
            return;
        };
        let states = self.tenants.lock().clone();
        for (tenant, state) in states {
            match files.scrub(tenant).await {
                Ok(()) => {}
                Err(SearchError::Missing) => state.must_reopen.store(true, Ordering::Relaxed),
                Err(error) => {
                    runtime::metrics::index_error("scrub");
                    tracing::warn!(%tenant, %error, "failed to verify the search index");
                }
            }
        }
    }

    /// Waits until the tenant's index covers `wanted` and has all open conversations, and returns the engine and the
    /// tenant's state. Also waits for a rebuild that has just started, but does not fail because of it.
    pub(super) async fn wait_for(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        wanted: Coverage,
    ) -> Result<(&dyn SearchIndex, Arc<TenantIndex>), EngineError> {
        self.wait_for_probe(source, tenant, wanted, None, WAIT_MAX).await
    }

    /// Like [`Self::wait_for`], but also waits until `probe` is met, and for up to `wait_max`.
    pub(super) async fn wait_for_probe(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        wanted: Coverage,
        probe: Option<Probe>,
        wait_max: Duration,
    ) -> Result<(&dyn SearchIndex, Arc<TenantIndex>), EngineError> {
        let _waiting = self.waiting.subscribe();
        let probe = probe.map(Arc::new);
        let demand = Demand {
            coverage: wanted,
            probes: probe.iter().map(Arc::downgrade).collect(),
            is_eager: false,
        };
        if self.is_inline
            && let Some(index) = self.index()
        {
            let state = self.tenant(tenant);
            state.catch_up(source, index, demand.clone()).await;
            self.collect_erasures(&state);
        }
        let started = Instant::now();
        let covered = async {
            loop {
                // Looked up each time, because the worker drops the state of a tenant that it does not index yet.
                let state = self.tenant(tenant);
                let mut changes = state.status.subscribe();
                let status = changes.borrow_and_update().clone();
                if status.failure.is_some() {
                    return None;
                }
                let progress = &status.progress;
                // Data that cannot be read is reported as missing instead, because its retry comes much later.
                let is_rebuilding = progress.rebuild_percent.is_some() && progress.error.is_none();
                let is_recent = state.cleared_at.lock().is_some_and(|at| at.elapsed() < REBUILD_GRACE);
                // The last wait must end before the query times out.
                let has_time = started.elapsed() + 2 * INTERVAL < WAIT_MAX;
                let awaits_rebuild = is_rebuilding && (progress.lacks_open || (is_recent && has_time));
                let is_met = probe.as_ref().is_none_or(|probe| probe.is_met());
                if status.is_valid && progress.covered.includes(wanted) && is_met && !awaits_rebuild {
                    return self.index().map(|index| (index, state));
                }
                state.wanted.lock().add(demand.clone());
                self.wake.notify_one();
                // A timeout only repeats the request.
                let _ = timeout(INTERVAL, changes.changed()).await;
            }
        };
        let covered = timeout(wait_max, covered).await;
        covered.ok().flatten().ok_or(EngineError::SearchUnavailable)
    }

    /// Waits for a turn to load results.
    pub(super) async fn load_turn(&self) -> Result<SemaphorePermit<'_>, EngineError> {
        let turn = timeout(WAIT_MAX, self.loads.acquire()).await;
        turn.ok().and_then(Result::ok).ok_or(EngineError::ArchiveBusy)
    }
}
