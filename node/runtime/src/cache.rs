//! A bounded TTL cache for values that are expensive to load and may be slightly stale.

use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use moka::future::Cache;
use moka::policy::EvictionPolicy;
use routing::ids::TenantId;

use crate::limits::{CACHE_ENTRIES_MAX, CACHE_TTL};
use crate::metrics;
use crate::problem::Problem;

/// A cache of values that are derived from a tenant's resources, by tenant and resource name.
pub type ResourceCache<T> = TtlCache<(TenantId, String), Arc<T>>;

/// A cache of up to [`CACHE_ENTRIES_MAX`] entries that evicts the least recently used. Clones share their entries.
///
/// Entries expire by the system's monotonic clock, which `tokio::time::pause` does not affect. The default TTL is [`CACHE_TTL`].
#[derive(Clone)]
pub struct TtlCache<K, V>(Cache<K, V>);

impl<K, V> Default for TtlCache<K, V>
where
    K: Eq + Hash + Send + Sync + 'static,
    V: Clone + Send + Sync + 'static,
{
    fn default() -> Self {
        Self::new(CACHE_TTL)
    }
}

impl<K, V> TtlCache<K, V>
where
    K: Eq + Hash + Send + Sync + 'static,
    V: Clone + Send + Sync + 'static,
{
    /// Creates a cache whose entries expire `ttl` after they were inserted.
    pub fn new(ttl: Duration) -> Self {
        let cache = Cache::builder()
            .max_capacity(CACHE_ENTRIES_MAX)
            // The default policy may refuse new keys when the cache is full.
            .eviction_policy(EvictionPolicy::lru())
            .time_to_live(ttl)
            .build();
        Self(cache)
    }

    /// Returns the cached value, unless it has expired.
    pub async fn get(&self, key: &K) -> Option<V> {
        self.0.get(key).await
    }

    /// Caches `value`, replacing any previous value.
    pub async fn insert(&self, key: K, value: V) {
        self.0.insert(key, value).await;
    }

    /// Returns the cached value, or awaits `load` and caches its result. Concurrent calls for the same missing key
    /// share a single load.
    ///
    /// # Errors
    /// If the load fails, every caller that waited for it receives the error. Errors are not cached.
    pub async fn get_or_load(&self, key: K, load: impl Future<Output = Result<V, Problem>>) -> Result<V, Problem> {
        if let Some(value) = self.0.get(&key).await {
            return Ok(value);
        }
        let mut is_own_load = false;
        let load = load.inspect(|_| is_own_load = true);
        // This future is large. Boxing it keeps it out of every request handler's own future.
        let loaded = Box::pin(self.0.try_get_with(key, load)).await;
        // A failed query counts only itself. During an outage, all other requests of the tenant wait for that one query.
        if !is_own_load && let Err(problem) = &loaded {
            metrics::request_failed_with_code(problem.code);
        }
        loaded.map_err(Arc::unwrap_or_clone)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};
    use std::time::Instant;

    use futures::future::{join_all, pending, ready};
    use futures::poll;

    use super::*;
    use crate::error::EngineError;

    const HOUR: Duration = Duration::from_secs(3_600);

    #[tokio::test]
    async fn concurrent_misses_load_once() {
        let (cache, loads) = (TtlCache::<u32, u32>::new(HOUR), &AtomicU32::new(0));
        let load = || async move {
            let number = loads.fetch_add(1, Ordering::Relaxed);
            tokio::task::yield_now().await;
            Ok(number)
        };
        let values = join_all((0..10).map(|_| cache.get_or_load(1, load()))).await;
        assert_eq!(values, vec![Ok(0); 10]);
        assert_eq!(cache.get_or_load(2, load()).await, Ok(1));
    }

    #[tokio::test]
    async fn a_failed_or_canceled_load_does_not_affect_the_next() {
        let cache = TtlCache::<u32, u32>::new(HOUR);
        let failure = Err(Problem::internal());
        assert_eq!(cache.get_or_load(1, ready(failure.clone())).await, failure);

        let mut canceled = Box::pin(cache.get_or_load(1, pending()));
        let mut waiting = Box::pin(cache.get_or_load(1, ready(Ok(7))));
        assert!(poll!(&mut canceled).is_pending() && poll!(&mut waiting).is_pending());
        drop(canceled);
        assert_eq!(waiting.await, Ok(7));
    }

    #[tokio::test]
    async fn every_request_that_shares_a_failed_load_is_counted_once() {
        let recorder = metrics_exporter_prometheus::PrometheusBuilder::new().build_recorder();
        let _recording = ::metrics::set_default_local_recorder(&recorder);
        let cache = TtlCache::<u32, u32>::new(HOUR);
        let query = || async {
            tokio::task::yield_now().await;
            metrics::request_failed(&EngineError::NoLeader);
            Err(EngineError::NoLeader.into())
        };
        join_all((0..8).map(|_| cache.get_or_load(1, query()))).await;
        let text = recorder.handle().render();
        assert!(
            text.contains("kaiwa_requests_failed_total{reason=\"no_leader\"} 8\n"),
            "{text}"
        );
    }

    #[tokio::test]
    async fn an_entry_expires_even_while_it_is_read() {
        let ttl = Duration::from_millis(20);
        let (cache, inserted) = (TtlCache::<u32, u32>::new(ttl), Instant::now());
        cache.insert(1, 1).await;
        while cache.get(&1).await.is_some() {
            assert!(inserted.elapsed() < Duration::from_secs(30), "the entry did not expire");
            tokio::task::yield_now().await;
        }
        assert!(inserted.elapsed() >= ttl);
    }

    #[tokio::test]
    async fn a_full_cache_evicts_only_what_it_must() {
        let cache = TtlCache::<u64, u64>::new(HOUR);
        for key in 0..=CACHE_ENTRIES_MAX {
            cache.insert(key, key).await;
        }
        cache.0.run_pending_tasks().await;
        assert_eq!(cache.0.entry_count(), CACHE_ENTRIES_MAX);
        assert_eq!(cache.get(&CACHE_ENTRIES_MAX).await, Some(CACHE_ENTRIES_MAX));
    }
}
