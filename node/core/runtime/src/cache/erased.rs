//! moka's caches, with the types of their keys and values erased.
//!
//! The compiler generates about 1,300 functions for each pair of types that a moka cache is used with. Nothing in this
//! module is generic, so that happens once. The cost is an allocation for each key and each value.

use std::any::Any;
use std::hash::{Hash, Hasher};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use moka::policy::EvictionPolicy;

/// A key of any type. Keys of different types are not equal.
pub(super) trait Key: Any + Send + Sync {
    fn hash_into(&self, state: &mut dyn Hasher);
    fn equals(&self, other: &dyn Key) -> bool;
}

impl<K: Eq + Hash + Send + Sync + 'static> Key for K {
    fn hash_into(&self, mut state: &mut dyn Hasher) {
        self.hash(&mut state);
    }

    fn equals(&self, other: &dyn Key) -> bool {
        (other as &dyn Any).downcast_ref() == Some(self)
    }
}

impl Hash for dyn Key {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.hash_into(state);
    }
}

impl PartialEq for dyn Key {
    fn eq(&self, other: &Self) -> bool {
        self.equals(other)
    }
}

impl Eq for dyn Key {}

/// A value, or the error of a load.
pub(super) type Value = Arc<dyn Any + Send + Sync>;

pub(super) type Weigher = Box<dyn Fn(&dyn Key, &Value) -> u32 + Send + Sync>;

pub(super) type Load<'a> = Pin<&'a mut (dyn Future<Output = Result<Value, Value>> + Send + 'a)>;

#[derive(Default)]
pub(super) struct Settings {
    pub(super) max_capacity: Option<u64>,
    pub(super) time_to_live: Option<Duration>,
    pub(super) time_to_idle: Option<Duration>,
    pub(super) weigher: Option<Weigher>,
}

/// Builds a cache from [`Settings`]. moka's two builders have the same methods, but no common trait.
macro_rules! build {
    ($builder:expr, $settings:expr) => {{
        // The default policy may refuse a new entry when the cache is full, although its reader is about to ask for it.
        let mut builder = $builder.eviction_policy(EvictionPolicy::lru());
        if let Some(capacity) = $settings.max_capacity {
            builder = builder.max_capacity(capacity);
        }
        if let Some(duration) = $settings.time_to_live {
            builder = builder.time_to_live(duration);
        }
        if let Some(duration) = $settings.time_to_idle {
            builder = builder.time_to_idle(duration);
        }
        if let Some(weigher) = $settings.weigher {
            builder = builder.weigher(move |key: &Box<dyn Key>, value| weigher(&**key, value));
        }
        builder.build()
    }};
}

#[derive(Clone)]
pub(super) struct SyncCache(pub(super) moka::sync::Cache<Box<dyn Key>, Value>);

impl SyncCache {
    pub(super) fn new(settings: Settings) -> Self {
        Self(build!(moka::sync::Cache::builder(), settings))
    }

    pub(super) fn get(&self, key: &dyn Key) -> Option<Value> {
        self.0.get(key)
    }

    pub(super) fn contains_key(&self, key: &dyn Key) -> bool {
        self.0.contains_key(key)
    }

    pub(super) fn insert(&self, key: Box<dyn Key>, value: Value) {
        self.0.insert(key, value);
    }

    pub(super) fn get_with(&self, key: Box<dyn Key>, create: &mut dyn FnMut() -> Value) -> Value {
        self.0.get_with(key, create)
    }

    pub(super) fn run_pending_tasks(&self) {
        self.0.run_pending_tasks();
    }
}

/// The futures are boxed, which also keeps moka's large ones out of the future of every request handler.
#[derive(Clone)]
pub(super) struct AsyncCache(pub(super) moka::future::Cache<Box<dyn Key>, Value>);

impl AsyncCache {
    pub(super) fn new(settings: Settings) -> Self {
        Self(build!(moka::future::Cache::builder(), settings))
    }

    pub(super) fn get<'a>(&'a self, key: &'a dyn Key) -> BoxFuture<'a, Option<Value>> {
        Box::pin(self.0.get(key))
    }

    pub(super) fn insert(&self, key: Box<dyn Key>, value: Value) -> BoxFuture<'_, ()> {
        Box::pin(self.0.insert(key, value))
    }

    pub(super) fn try_get_with<'a>(
        &'a self,
        key: Box<dyn Key>,
        load: Load<'a>,
    ) -> BoxFuture<'a, Result<Value, Arc<Value>>> {
        Box::pin(self.0.try_get_with(key, load))
    }
}
