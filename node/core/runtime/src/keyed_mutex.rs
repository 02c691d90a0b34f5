//! An asynchronous mutex that locks individual keys. Tasks that lock different keys do not block each other.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use tokio::sync::{Mutex, OwnedMutexGuard};

/// A set of async locks, one per key. A key uses memory only while a task holds its lock or waits for it.
pub struct KeyedMutex<K>(parking_lot::Mutex<BTreeMap<K, Weak<Mutex<()>>>>);

impl<K: Ord> KeyedMutex<K> {
    /// Creates a set with no key locked.
    #[expect(clippy::new_without_default, reason = "only used in statics")]
    pub const fn new() -> Self {
        Self(parking_lot::Mutex::new(BTreeMap::new()))
    }

    /// Locks `key`. Waiters acquire the lock in FIFO order.
    pub async fn lock(&self, key: K) -> OwnedMutexGuard<()> {
        let lock = {
            let mut all = self.0.lock();
            all.retain(|_, lock| lock.strong_count() > 0);
            let lock = all.get(&key).and_then(Weak::upgrade).unwrap_or_default();
            all.insert(key, Arc::downgrade(&lock));
            lock
        };
        lock.lock_owned().await
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn keys_lock_independently_and_unused_keys_are_removed() {
        let locks = KeyedMutex::new();
        let held = locks.lock(1).await;
        assert!(locks.lock(1).now_or_never().is_none() && locks.lock(2).now_or_never().is_some());
        drop(held);
        assert!(locks.lock(1).now_or_never().is_some());
        assert_eq!(locks.0.lock().len(), 1);
    }
}
