//! The test node's search index, which is in memory and catches up whenever it is queried.

use std::sync::Arc;

use engine::index::{Indexer, ReplicaSource};
use engine::query::Replica;
use futures::future::BoxFuture;
use routing::ids::TenantId;
use runtime::error::EngineError;

use super::InMemoryBackend;

impl InMemoryBackend {
    /// Returns the indexer, which is created on first use.
    pub fn indexer(&self) -> Arc<Indexer> {
        Arc::clone(
            self.indexer
                .lock()
                .get_or_insert_with(|| Arc::new(Indexer::in_memory())),
        )
    }

    /// Replaces the indexer, for example with one that resumes an existing index as after a restart.
    pub fn set_indexer(&self, indexer: Indexer) {
        *self.indexer.lock() = Some(Arc::new(indexer));
    }
}

impl ReplicaSource for InMemoryBackend {
    fn node(&self) -> u64 {
        1
    }

    async fn read<T, F>(&self, tenant: TenantId, read: F) -> Result<T, EngineError>
    where
        T: Send + 'static,
        F: FnOnce(&Replica<'_>) -> Result<T, EngineError> + Send + 'static,
    {
        self.reader().read(tenant, read).await
    }

    fn catch_up(&self, _: TenantId) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(async move { Ok(()) })
    }
}
