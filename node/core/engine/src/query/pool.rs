//! Decides on which thread a read runs, and limits the reads that block.
//!
//! Queries are synchronous. One that misses the archive's caches on a Tokio worker runs again on a blocking thread. So
//! does one on a socket thread that needs rows that are not in memory.
//!
//! The queries of an expensive request run at normal priority, because the commit thread waits for the state's lock.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use archive::Reader;
use cluster::shards::Shards;
use cluster::socket_threads::without_waiting;
use cluster::state_machine::ShardId;
use cluster::storage::RowStore;
use parking_lot::Mutex;
use routing::ids::TenantId;
use runtime::error::EngineError;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::replica::{ArchiveAccess, Replica, RowBarrier};
use super::{AnyOutput, AnyQuery, Query, QueryClass};
use crate::store::state_machine::SharedState;

/// The number of long queries that run at once, on a node and for one tenant.
const SCANS_MAX: (usize, usize) = (4, 2);
/// The number of short queries from socket threads that wait for the row store at once, on a node and for one tenant.
const ROW_READS_MAX: (usize, usize) = (16, 8);
/// The number of short queries that wait for the archive at once, on a node and for one tenant.
const ARCHIVE_READS_MAX: (usize, usize) = (64, 32);
/// How long a short query waits for its turn at the archive. It bounds the queue while the bucket does not respond.
const ARCHIVE_QUEUE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a read waits for the rows of the log entry that is being applied.
const ROW_BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

/// A concurrency limit of which one tenant can take only a part. A tenant's further requests queue apart, so another
/// tenant never waits behind them.
pub struct FairLimit {
    node: Arc<Semaphore>,
    tenant_max: usize,
    tenants: Mutex<HashMap<TenantId, Weak<Semaphore>>>,
}

impl FairLimit {
    /// Creates a limit with the number of permits for the node, and the number that one tenant can hold.
    pub fn new((node_max, tenant_max): (usize, usize)) -> Self {
        Self {
            node: Arc::new(Semaphore::new(node_max)),
            tenant_max,
            tenants: Mutex::default(),
        }
    }

    fn of_tenant(&self, tenant: TenantId) -> Arc<Semaphore> {
        let mut tenants = self.tenants.lock();
        tenants.get(&tenant).and_then(Weak::upgrade).unwrap_or_else(|| {
            let semaphore = Arc::new(Semaphore::new(self.tenant_max));
            tenants.retain(|_, other| other.strong_count() > 0);
            tenants.insert(tenant, Arc::downgrade(&semaphore));
            semaphore
        })
    }

    /// Waits for a permit of the tenant and one of the node.
    ///
    /// # Errors
    /// Returns [`EngineError::Stopping`] if the limit is closed.
    pub async fn acquire(&self, tenant: TenantId) -> Result<[OwnedSemaphorePermit; 2], EngineError> {
        let closed = |_| EngineError::Stopping;
        let own = self.of_tenant(tenant).acquire_owned().await.map_err(closed)?;
        Ok([own, Arc::clone(&self.node).acquire_owned().await.map_err(closed)?])
    }
}

/// The resources that all reads on a node share. Cheap to clone.
#[derive(Clone)]
pub struct ReadPool(Arc<Shared>);

struct Shared {
    archive: OnceLock<Reader>,
    scans: FairLimit,
    row_reads: FairLimit,
    archive_reads: FairLimit,
}

impl Default for ReadPool {
    fn default() -> Self {
        Self(Arc::new(Shared {
            archive: OnceLock::new(),
            scans: FairLimit::new(SCANS_MAX),
            row_reads: FairLimit::new(ROW_READS_MAX),
            archive_reads: FairLimit::new(ARCHIVE_READS_MAX),
        }))
    }
}

impl ReadPool {
    /// Gives reads access to the archive. Only the first call has an effect.
    pub fn set_archive(&self, reader: Reader) {
        self.0.archive.get_or_init(|| reader);
    }

    /// Returns a reader of a shard's replica on this node.
    pub fn reader(&self, state: SharedState, rows: Arc<dyn RowStore>, shard: ShardId) -> LocalReader {
        let pool = self.clone();
        LocalReader {
            pool,
            state,
            rows,
            shard,
            row_barrier: None,
        }
    }
}

/// Reads a local replica and its archive without a read barrier, so results may be stale. Cheap to clone.
#[derive(Clone)]
pub struct LocalReader {
    pool: ReadPool,
    state: SharedState,
    rows: Arc<dyn RowStore>,
    shard: ShardId,
    pub(super) row_barrier: Option<RowBarrier>,
}

impl LocalReader {
    /// Lets reads on blocking threads wait until `shards` has finished applying a log entry. Reports need this if the
    /// replica applies entries while they run.
    pub(crate) fn with_row_barrier(mut self, shards: Shards) -> Self {
        let shard = self.shard;
        self.row_barrier = Some(Arc::new(move |index: u64| {
            let wait =
                async { tokio::time::timeout(ROW_BARRIER_TIMEOUT, shards.wait_until_applied(shard, index)).await };
            match Handle::current().block_on(wait) {
                Ok(Some(_)) => Ok(()),
                Ok(None) | Err(_) => Err(EngineError::NoLeader),
            }
        }));
        self
    }

    /// Runs a query, on a blocking thread if it is long, has to wait for the archive, or would make a socket thread
    /// wait for the row store.
    ///
    /// # Errors
    /// Returns an error if the query fails, or if only the leader can answer it.
    pub async fn query<Q: Query>(&self, tenant: TenantId, query: Q) -> Result<Q::Output, EngineError> {
        Q::unwrap_output(self.query_any(tenant, query.into()).await?)
    }

    /// Runs a type-erased query. See [`Self::query`] for the typed form.
    ///
    /// # Errors
    /// Returns an error if the query fails, or if only the leader can answer it.
    pub async fn query_any(&self, tenant: TenantId, query: AnyQuery) -> Result<AnyOutput, EngineError> {
        let permits = if query.class() == QueryClass::Scan {
            self.pool.0.scans.acquire(tenant).await?
        } else {
            let result = if runtime::task::is_low_priority() {
                Box::pin(self.query_at_normal_priority(tenant, query.clone())).await
            } else {
                // Other threads read the row store directly, because such reads are short and usually cached.
                match without_waiting(|| self.read_cached(tenant, |replica| query.clone().execute(replica))) {
                    Some(result) => result,
                    None => Box::pin(self.query_rows(tenant, query.clone())).await,
                }
            };
            match result {
                Err(EngineError::ArchiveNotCached) => {}
                result => return result,
            }
            let turn = tokio::time::timeout(ARCHIVE_QUEUE_TIMEOUT, self.pool.0.archive_reads.acquire(tenant));
            Box::pin(turn).await.map_err(|_| EngineError::ArchiveBusy)??
        };
        Box::pin(self.read(tenant, move |replica| {
            // The permits stay with the thread, which runs on if the caller goes away.
            let _permits = permits;
            query.execute(replica)
        }))
        .await
    }

    async fn query_at_normal_priority(&self, tenant: TenantId, query: AnyQuery) -> Result<AnyOutput, EngineError> {
        let this = self.clone();
        // The workers of normal priority serve sockets too.
        let task = runtime::task::run_at_normal_priority(move || {
            let result = without_waiting(|| this.read_cached(tenant, |replica| query.clone().execute(replica)));
            (result, query)
        });
        let (result, query) = task.await.map_err(|error| EngineError::Internal(error.to_string()))?;
        match result {
            Some(result) => result,
            None => self.query_rows(tenant, query).await,
        }
    }

    /// Runs a short query on a blocking thread. It has its own limit and no access to the bucket, so that a bucket that
    /// does not respond cannot delay it.
    async fn query_rows(&self, tenant: TenantId, query: AnyQuery) -> Result<AnyOutput, EngineError> {
        let (this, permits) = (self.clone(), self.pool.0.row_reads.acquire(tenant).await?);
        let task = runtime::task::block_at_normal_priority(move || {
            let _permits = permits;
            this.read_cached(tenant, |replica| query.execute(replica))
        });
        task.await.map_err(|error| EngineError::Internal(error.to_string()))?
    }

    /// Calls `read` on the current thread, which must not serve sockets. It sees only the parts of the archive that are
    /// cached.
    ///
    /// # Errors
    /// Returns the error of `read`, which is [`EngineError::ArchiveNotCached`] if it needs more of the archive.
    pub fn read_cached<T>(
        &self,
        tenant: TenantId,
        read: impl FnOnce(&Replica<'_>) -> Result<T, EngineError>,
    ) -> Result<T, EngineError> {
        let mut replica = Replica::new(&self.state, self.rows.as_ref(), self.shard, tenant)?;
        if let Some(reader) = self.pool.0.archive.get() {
            replica.archive = ArchiveAccess::Cached(reader);
        }
        replica.while_resident(read)
    }

    /// Calls `read` on a blocking thread, with full access to the archive. The caller limits its own concurrency.
    ///
    /// # Errors
    /// Returns the error of `read`, or [`EngineError::UnknownTenant`] if the replica has no such tenant.
    pub async fn read<T: Send + 'static>(
        &self,
        tenant: TenantId,
        read: impl FnOnce(&Replica<'_>) -> Result<T, EngineError> + Send + 'static,
    ) -> Result<T, EngineError> {
        let (this, runtime) = (self.clone(), Handle::current());
        let task = runtime::task::block_at_normal_priority(move || {
            let mut replica = Replica::new(&this.state, this.rows.as_ref(), this.shard, tenant)?;
            if let Some(reader) = this.pool.0.archive.get() {
                replica.archive = ArchiveAccess::Blocking(reader, runtime);
            }
            replica.row_barrier.clone_from(&this.row_barrier);
            replica.while_resident(read)
        });
        task.await.map_err(|error| EngineError::Internal(error.to_string()))?
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn tenant_at_its_limit_does_not_delay_another() {
        let limit = FairLimit::new((2, 1));
        let first = limit.acquire(TenantId(1)).await.unwrap();
        let mut queued = Box::pin(limit.acquire(TenantId(1)));
        assert!((&mut queued).now_or_never().is_none());
        let _other = limit.acquire(TenantId(2)).now_or_never().unwrap().unwrap();
        assert!(limit.acquire(TenantId(3)).now_or_never().is_none());
        drop(first);
        assert!(queued.await.is_ok());
    }
}
