//! A cache that is bounded in bytes, can be read synchronously, and coalesces concurrent loads.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::OnceCell;

use crate::error::ArchiveError;

/// An estimate of the memory that the key and the cache's bookkeeping take for each entry.
pub(crate) const ENTRY_OVERHEAD_BYTES: usize = 320;

type Load<V> = OnceCell<Result<V, ArchiveError>>;

pub(crate) struct Cache<K, V> {
    entries: runtime::cache::Cache<K, V>,
    loads: Mutex<HashMap<K, Weak<Load<V>>>>,
}

impl<K, V> Cache<K, V>
where
    K: Copy + Eq + Hash + Send + Sync + 'static,
    V: Clone + Send + Sync + 'static,
{
    pub(crate) fn new(max_bytes: u64, size: fn(&V) -> usize) -> Self {
        let entries = runtime::cache::Cache::<K, V>::builder()
            .max_capacity(max_bytes)
            .weigher(move |_, value| size(value) + ENTRY_OVERHEAD_BYTES)
            .build();
        Self {
            entries,
            loads: Mutex::default(),
        }
    }

    pub(crate) fn get(&self, key: &K) -> Option<V> {
        self.entries.get(key)
    }

    /// Returns whether a value is cached, without counting that as a use.
    pub(crate) fn contains(&self, key: &K) -> bool {
        self.entries.contains_key(key)
    }

    pub(crate) fn insert(&self, key: K, value: V) {
        self.entries.insert(key, value);
        // Otherwise entries are evicted in batches, and dozens of large entries could exceed the bound meanwhile.
        self.entries.run_pending_tasks();
    }

    /// Returns the cached value, or loads it. Concurrent callers share one load and its result. If the loading caller
    /// is canceled, another one takes over. Errors are not cached.
    pub(crate) async fn get_or_load(
        &self,
        key: K,
        load: impl Future<Output = Result<V, ArchiveError>>,
    ) -> Result<V, ArchiveError> {
        if let Some(value) = self.get(&key) {
            return Ok(value);
        }
        let shared = self.join_load(key);
        let load_and_insert = async move {
            // Another load may have finished since the first lookup.
            let result = match self.get(&key) {
                Some(value) => Ok(value),
                None => load.await,
            };
            if let Ok(value) = &result {
                self.insert(key, value.clone());
            }
            self.loads.lock().remove(&key);
            result
        };
        let result = shared.get_or_init(move || load_and_insert).await;
        result.clone()
    }

    fn join_load(&self, key: K) -> Arc<Load<V>> {
        let mut loads = self.loads.lock();
        if let Some(load) = loads.get(&key).and_then(Weak::upgrade) {
            return load;
        }
        // Drops the loads whose callers were all canceled.
        loads.retain(|_, load| load.strong_count() > 0);
        let load = Arc::new(OnceCell::new());
        loads.insert(key, Arc::downgrade(&load));
        load
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.entries.run_pending_tasks();
        self.entries.weighted_size()
    }
}
