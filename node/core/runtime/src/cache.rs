//! Concurrent in-memory caches that evict the least recently used entry.
//!
//! [`Cache`] is synchronous. [`TtlCache`] loads missing values asynchronously. Both are thin typed wrappers around
//! moka, which other crates should use instead of moka itself, because each use of it is slow to compile.
//!
//! Entries expire by the system's monotonic clock, which `tokio::time::pause` does not affect.

mod erased;

use std::any::Any;
use std::fmt;
use std::hash::Hash;
use std::marker::PhantomData;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use routing::ids::TenantId;

use self::erased::{AsyncCache, Settings, SyncCache, Value};
use crate::limits::{CACHE_ENTRIES_MAX, CACHE_TTL};
use crate::metrics;
use crate::problem::Problem;

/// A cache of values that are derived from a tenant's resources, by tenant and resource name.
pub type ResourceCache<T> = TtlCache<(TenantId, String), Arc<T>>;

type Types<K, V> = PhantomData<fn(K, V) -> (K, V)>;

fn downcast<T: 'static>(erased: &dyn Any) -> &T {
    erased.downcast_ref().expect("a cache holds only its own types")
}

fn cloned<V: Clone + 'static>(value: Value) -> V {
    downcast::<V>(&*value).clone()
}

/// The settings of a cache. By default, it is unbounded and its entries do not expire.
#[must_use]
pub struct CacheBuilder<K, V> {
    settings: Settings,
    types: Types<K, V>,
}

impl<K: 'static, V: 'static> CacheBuilder<K, V> {
    /// Limits the number of entries or, with a [weigher](Self::weigher), their total weight.
    pub fn max_capacity(mut self, capacity: u64) -> Self {
        self.settings.max_capacity = Some(capacity);
        self
    }

    /// Makes an entry expire `duration` after it was inserted.
    pub fn time_to_live(mut self, duration: Duration) -> Self {
        self.settings.time_to_live = Some(duration);
        self
    }

    /// Makes an entry expire `duration` after it was last inserted or read.
    pub fn time_to_idle(mut self, duration: Duration) -> Self {
        self.settings.time_to_idle = Some(duration);
        self
    }

    /// Sets the function that returns an entry's weight, such as its size in bytes. Weights saturate at `u32::MAX`.
    pub fn weigher(mut self, weigher: impl Fn(&K, &V) -> usize + Send + Sync + 'static) -> Self {
        self.settings.weigher = Some(Box::new(move |key, value| {
            u32::try_from(weigher(downcast(key), downcast(&**value))).unwrap_or(u32::MAX)
        }));
        self
    }

    /// Creates a synchronous cache.
    pub fn build(self) -> Cache<K, V> {
        Cache {
            entries: SyncCache::new(self.settings),
            types: PhantomData,
        }
    }

    /// Creates a cache that loads values asynchronously.
    pub fn build_async(self) -> TtlCache<K, V> {
        TtlCache {
            entries: AsyncCache::new(self.settings),
            types: PhantomData,
        }
    }
}

/// A synchronous cache. Clones share their entries.
#[derive(Clone)]
pub struct Cache<K, V> {
    entries: SyncCache,
    types: Types<K, V>,
}

impl<K, V> fmt::Debug for Cache<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cache").finish_non_exhaustive()
    }
}

impl<K, V> Cache<K, V>
where
    K: Eq + Hash + Send + Sync + 'static,
    V: Clone + Send + Sync + 'static,
{
    /// Returns a builder for a cache of either kind.
    pub fn builder() -> CacheBuilder<K, V> {
        CacheBuilder {
            settings: Settings::default(),
            types: PhantomData,
        }
    }

    /// Returns the cached value, unless it has expired.
    pub fn get(&self, key: &K) -> Option<V> {
        self.entries.get(key).map(cloned)
    }

    /// Returns whether a value is cached, without counting that as a use.
    pub fn contains_key(&self, key: &K) -> bool {
        self.entries.contains_key(key)
    }

    /// Caches `value`, replacing any previous value.
    pub fn insert(&self, key: K, value: V) {
        self.entries.insert(Box::new(key), Arc::new(value));
    }

    /// Returns the cached value, or caches the result of `create`. Of concurrent calls for the same missing key, only
    /// one calls `create`.
    pub fn get_with(&self, key: K, create: impl FnOnce() -> V) -> V {
        let mut create = Some(create);
        let mut once = || Arc::new(create.take().expect("the value is created once")()) as Value;
        cloned(self.entries.get_with(Box::new(key), &mut once))
    }

    /// Evicts entries now. Otherwise that happens in batches, and the cache can exceed its capacity in between.
    pub fn run_pending_tasks(&self) {
        self.entries.run_pending_tasks();
    }

    /// Returns the total weight of the entries, as of the last eviction.
    pub fn weighted_size(&self) -> u64 {
        self.entries.0.weighted_size()
    }
}

/// A cache for values that are expensive to load and may be slightly stale. Clones share their entries.
///
/// By default, it holds up to [`CACHE_ENTRIES_MAX`] entries for [`CACHE_TTL`]. [`Cache::builder`] has other settings.
#[derive(Clone)]
pub struct TtlCache<K, V> {
    entries: AsyncCache,
    types: Types<K, V>,
}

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
    /// Creates a cache of up to [`CACHE_ENTRIES_MAX`] entries that expire `ttl` after they were inserted.
    pub fn new(ttl: Duration) -> Self {
        let builder = Cache::builder().max_capacity(CACHE_ENTRIES_MAX);
        builder.time_to_live(ttl).build_async()
    }

    /// Returns the cached value, unless it has expired.
    pub async fn get(&self, key: &K) -> Option<V> {
        self.entries.get(key).await.map(cloned)
    }

    /// Caches `value`, replacing any previous value.
    pub async fn insert(&self, key: K, value: V) {
        self.entries.insert(Box::new(key), Arc::new(value)).await;
    }

    /// Returns the cached value, or awaits `load` and caches its result. Concurrent calls for the same missing key
    /// share a single load, and must use the same error type.
    ///
    /// # Errors
    /// If the load fails, every caller that waited for it receives the error. Errors are not cached.
    pub async fn try_get_with<E>(&self, key: K, load: impl Future<Output = Result<V, E>> + Send) -> Result<V, E>
    where
        E: Clone + Send + Sync + 'static,
    {
        let load = pin!(load.map(|result| match result {
            Ok(value) => Ok(Arc::new(value) as Value),
            Err(error) => Err(Arc::new(error) as Value),
        }));
        match self.entries.try_get_with(Box::new(key), load).await {
            Ok(value) => Ok(cloned(value)),
            Err(error) => Err(cloned(Arc::unwrap_or_clone(error))),
        }
    }

    /// Like [`try_get_with`](Self::try_get_with), for a request. Each request that shares a failed load is counted as
    /// failed in the metrics.
    ///
    /// # Errors
    /// Returns the error of the load.
    pub async fn get_or_load(
        &self,
        key: K,
        load: impl Future<Output = Result<V, Problem>> + Send,
    ) -> Result<V, Problem> {
        if let Some(value) = self.get(&key).await {
            return Ok(value);
        }
        let mut is_own_load = false;
        // Boxing the load keeps it out of every request handler's own future.
        let loaded = Box::pin(self.try_get_with(key, load.inspect(|_| is_own_load = true))).await;
        // A failed query counts only itself. During an outage, all other requests of the tenant wait for that one query.
        if !is_own_load && let Err(problem) = &loaded {
            metrics::request_failed_with_code(problem.code);
        }
        loaded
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
        cache.entries.0.run_pending_tasks().await;
        assert_eq!(cache.entries.0.entry_count(), CACHE_ENTRIES_MAX);
        assert_eq!(cache.get(&CACHE_ENTRIES_MAX).await, Some(CACHE_ENTRIES_MAX));
    }

    #[test]
    fn a_value_is_created_once_and_found_by_an_equal_key() {
        let cache: Cache<(u32, String), u32> = Cache::builder().build();
        let key = |name: &str| (1, name.to_owned());
        assert_eq!(cache.get_with(key("a"), || 7), 7);
        assert_eq!(cache.get_with(key("a"), || 8), 7);
        assert!(cache.contains_key(&key("a")) && !cache.contains_key(&key("b")));
        cache.insert(key("a"), 9);
        assert_eq!((cache.get(&key("a")), cache.get(&key("b"))), (Some(9), None));
    }

    #[test]
    fn a_weigher_bounds_the_total_weight_and_the_least_recently_used_entry_goes_first() {
        let builder = Cache::<String, String>::builder().max_capacity(10);
        let cache = builder.weigher(|key, value| key.len() + value.len()).build();
        for key in ["a", "b", "c"] {
            cache.insert(key.to_owned(), "1234".to_owned());
            cache.run_pending_tasks();
        }
        assert_eq!(cache.weighted_size(), 10);
        assert_eq!(
            ["a", "b", "c"].map(|key| cache.contains_key(&key.to_owned())),
            [false, true, true]
        );
    }
}
