//! Detection of permission changes that may affect open connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A node-wide counter that increases whenever any agent or token key changes.
///
/// Open connections compare it with the last value that they saw, and recheck their permissions only if it has
/// increased. Clones share the counter.
#[derive(Clone, Debug, Default)]
pub struct RightsVersion(Arc<AtomicU64>);

impl RightsVersion {
    /// Increments the counter. Call this once the change to an agent or key is visible to readers.
    pub fn grow(&self) {
        self.0.fetch_add(1, Ordering::Release);
    }

    /// Returns the current value of the counter.
    pub fn now(&self) -> u64 {
        self.0.load(Ordering::Acquire)
    }
}
