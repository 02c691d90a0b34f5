//! The workers that maintain this node's search index. See [`crate::index`].

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use cluster::state_machine::ShardId;
use cluster::status::ClusterId;
use cluster::transport::NodeId;
use futures::future::BoxFuture;
use routing::ids::TenantId;
use routing::platform::keys::Keys;
use runtime::error::EngineError;
use runtime::metrics;
use search::{SearchError, SearchIndex, VerifiedIndex};
use tokio::time::{sleep, timeout};

use super::Engine;
use crate::index::ReplicaSource;
use crate::query::{AnyOutput, AnyQuery, IndexStatus, Query, Replica};
use crate::store::applied_events::EventFeed;

/// The interval between attempts to open the index.
const OPEN_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between updates of the gauges.
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
/// The interval between checks for indexes that are no longer needed, unless a tenant is deleted meanwhile.
const CLEANUP_INTERVAL: Duration = Duration::from_secs(60);
/// How long a local index is kept without its replica, which may only be closed for a while.
const ORPHAN_GRACE: Duration = Duration::from_secs(600);
/// The longest delay before the first purge, so that frequent restarts cannot postpone it forever, and before a retry.
const EARLY_PURGE_DELAY: Duration = Duration::from_secs(600);
/// The delay before the first scrub. It is short, because only a part of a large index is verified when it is opened.
const FIRST_SCRUB_DELAY: Duration = Duration::from_secs(600);
/// The pause between scrubs.
const SCRUB_INTERVAL: Duration = Duration::from_secs(86_400);
/// How long a query waits for a peer to describe its index.
const PEER_STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// The erasure deadline of a cluster that has none.
const DEFAULT_DEADLINE: Duration = Duration::from_secs(86_400);

/// A function that opens the search engine for a cluster. It may block.
pub type OpenIndex = Arc<dyn Fn(ClusterId) -> Result<Arc<dyn SearchIndex>, SearchError> + Send + Sync>;

/// Starts the workers that update the index, report on it, and remove erased data from it within `erasure_deadline`.
pub fn start(engine: &Engine, open: OpenIndex, erasure_deadline: Option<Duration>) {
    let workers = engine.workers();
    workers.spawn_with("indexer", (engine.clone(), open), |(engine, open)| update(engine, open));
    workers.spawn_with("index_upkeep", engine.clone(), upkeep);
    workers.spawn_with("index_scrub", engine.clone(), scrub);
    // The other half of the deadline is for the purge itself.
    let interval = (erasure_deadline.unwrap_or(DEFAULT_DEADLINE) / 2).max(Duration::from_secs(1));
    workers.spawn_with("index_purge", engine.clone(), move |engine| purge(engine, interval));
}

async fn update(engine: Engine, open: OpenIndex) {
    let indexer = &engine.inner.indexer;
    let mut has_failed = false;
    while indexer.index().is_none() {
        if let Some(cluster) = engine.shards().cluster_id() {
            let open = Arc::clone(&open);
            let opened = runtime::task::spawn_blocking(move || open(cluster)).await;
            match opened.unwrap_or_else(|error| Err(SearchError::Unavailable(error.to_string()))) {
                Ok(index) => {
                    indexer.set_index(index);
                    break;
                }
                Err(error) => {
                    metrics::index_error("open");
                    if !std::mem::replace(&mut has_failed, true) {
                        tracing::error!(%error, "failed to open the search index; will retry");
                    }
                }
            }
        }
        sleep(OPEN_INTERVAL).await;
    }
    loop {
        if indexer.is_shared() && engine.metadata().restores.is_pending() {
            sleep(OPEN_INTERVAL).await;
            continue;
        }
        // A node knows its timeline before it leads a shard, so read the timeline second.
        let tenants = engine.indexed_tenants();
        if let Some(index) = indexer.index() {
            index.set_timeline(crate::sites::timeline(engine.shards(), &engine.metadata()));
        }
        indexer.run_once(&engine, tenants).await;
    }
}

async fn upkeep(engine: Engine) {
    let (mut orphans, mut cleaned) = (BTreeMap::new(), None::<(Instant, usize)>);
    loop {
        sleep(REPORT_INTERVAL).await;
        engine.inner.indexer.expire_lists();
        engine.inner.indexer.leases.expire();
        let metadata = engine.metadata();
        for tenant in engine.indexed_tenants().into_keys() {
            let report = engine.inner.indexer.report(&engine, tenant).await;
            if let (Ok(report), Some(record)) = (report, metadata.tenants.get(&tenant)) {
                let lag = (report.lag_events, Duration::from_millis(report.lag_ms));
                metrics::index_state(&record.name, lag, report.documents, report.rebuild_percent);
                if let Some(index) = engine.inner.indexer.index()
                    && let Some(bytes) = index.disk_bytes(tenant).await
                {
                    metrics::index_bytes(&record.name, bytes);
                }
            }
        }
        let deleted = metadata.deleted.len();
        if cleaned.is_none_or(|(at, before)| at.elapsed() >= CLEANUP_INTERVAL || before != deleted) {
            cleaned = Some((Instant::now(), deleted));
            if let Err(error) = engine.remove_unused_indexes(&mut orphans).await {
                metrics::index_error("remove");
                tracing::warn!(%error, "failed to remove unused search indexes; will retry");
            }
        }
    }
}

async fn scrub(engine: Engine) {
    sleep(FIRST_SCRUB_DELAY).await;
    loop {
        engine.inner.indexer.scrub().await;
        sleep(SCRUB_INTERVAL).await;
    }
}

async fn purge(engine: Engine, interval: Duration) {
    let mut delay = interval.min(EARLY_PURGE_DELAY);
    loop {
        sleep(delay).await;
        delay = interval;
        if let Err(error) = engine.inner.indexer.purge().await {
            metrics::index_error("purge");
            tracing::warn!(%error, "failed to purge erased data from the search index; will retry");
            delay = interval.min(EARLY_PURGE_DELAY);
        }
    }
}

impl Engine {
    /// Returns whether this node writes and queries the indexes of the shard's tenants.
    fn indexes(&self, shard: ShardId) -> bool {
        let shards = &self.inner.shards;
        let leads = || {
            shards
                .leadership(shard)
                .is_some_and(|leadership| leadership.borrow().ready)
        };
        shards.is_here(shard) && (!self.inner.indexer.is_shared() || leads())
    }

    /// Returns the tenants that this node indexes, each with its latest feed event and its keys.
    fn indexed_tenants(&self) -> BTreeMap<TenantId, (u64, Weak<Keys>)> {
        let (metadata, mut found) = (self.metadata(), BTreeMap::new());
        for (shard, state) in self.inner.replicas.states() {
            if self.indexes(shard) {
                let state = state.read();
                let existing = state.tenants().filter(|(id, tenant)| {
                    !metadata.deleted.contains_key(id) && !metadata.is_elsewhere(*id, tenant.residence().epoch)
                });
                found.extend(existing.map(|(id, tenant)| (id, (tenant.feed().1, Arc::downgrade(tenant.keys())))));
            }
        }
        found
    }

    /// Removes the indexes of deleted tenants, and local indexes whose replica has left this node, because erasures no
    /// longer reach them. `orphans` records since when each has been without a replica.
    async fn remove_unused_indexes(&self, orphans: &mut BTreeMap<TenantId, Instant>) -> Result<(), SearchError> {
        let Some(index) = self.inner.indexer.index() else {
            return Ok(());
        };
        let metadata = self.metadata();
        for tenant in index.tenants().await? {
            let has_left = metadata
                .shard_of(tenant)
                .is_some_and(|shard| !self.inner.shards.is_here(shard));
            let is_orphan = if has_left && !index.is_shared() {
                orphans.entry(tenant).or_insert_with(Instant::now).elapsed() >= ORPHAN_GRACE
            } else {
                orphans.remove(&tenant);
                false
            };
            if is_orphan || metadata.deleted.contains_key(&tenant) {
                index.remove(tenant).await?;
                orphans.remove(&tenant);
                tracing::info!(%tenant, "removed a search index that is no longer needed");
            }
        }
        Ok(())
    }

    /// Answers a query from the search index. The caller has passed a read barrier.
    pub(super) async fn query_index(
        &self,
        tenant: TenantId,
        shard: ShardId,
        query: AnyQuery,
    ) -> Result<AnyOutput, EngineError> {
        let indexer = &self.inner.indexer;
        if !query.needs_search_engine() && self.inner.shards.is_here(shard) {
            return indexer.answer(self, tenant, &query).await;
        }
        if !self.indexes(shard) {
            return Err(EngineError::NoLeader);
        }
        // A move can leave most replicas without an index at once. Those that also had the source still have theirs.
        if self.metadata().moves.contains_key(&tenant)
            && !indexer.is_shared()
            && !indexer.is_built(tenant)
            && IndexStatus::from_any(&query).is_none()
            && let Some(peer) = self.peer_with_index(tenant, shard).await
            && let Ok(output) = self.query_peer(peer, tenant, shard, &query).await
        {
            return Ok(output);
        }
        indexer.answer(self, tenant, &query).await
    }

    /// Returns another voter of the shard that has a complete index of the tenant.
    async fn peer_with_index(&self, tenant: TenantId, shard: ShardId) -> Option<NodeId> {
        let replicas = self.shards().status().shards;
        let voters = replicas.into_iter().find(|replica| replica.shard == shard)?.voters;
        let status: AnyQuery = IndexStatus { rebuild: false }.into();
        for peer in voters {
            if peer != self.shards().node()
                && let Ok(Ok(output)) =
                    timeout(PEER_STATUS_TIMEOUT, self.query_peer(peer, tenant, shard, &status)).await
                && IndexStatus::unwrap_output(output).is_ok_and(|report| {
                    report.documents.is_some() && report.rebuild_percent.is_none() && report.error.is_none()
                })
            {
                return Some(peer);
            }
        }
        None
    }
}

impl ReplicaSource for Engine {
    fn node(&self) -> u64 {
        self.inner.shards.node().0
    }

    async fn read<T, F>(&self, tenant: TenantId, read: F) -> Result<T, EngineError>
    where
        T: Send + 'static,
        F: FnOnce(&Replica<'_>) -> Result<T, EngineError> + Send + 'static,
    {
        self.read_local(tenant, read).await
    }

    fn events(&self, tenant: TenantId) -> Option<EventFeed> {
        self.inner.replicas.events(self.metadata().shard_of(tenant)?)
    }

    fn copy_index(&self, tenant: TenantId) -> Option<BoxFuture<'static, Option<VerifiedIndex>>> {
        Some(Box::pin(self.clone().copy_index_from_peers(tenant)))
    }

    fn catch_up(&self, tenant: TenantId) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(async move {
            let shard = self.shard_of(tenant).await?;
            // Without a leader, the barrier would only time out, and delay the tenants of other shards.
            let leadership = self.inner.shards.leadership(shard);
            if leadership.is_none_or(|leadership| leadership.borrow().leader.is_none()) {
                return Err(EngineError::NoLeader);
            }
            self.barrier(shard).await
        })
    }
}
