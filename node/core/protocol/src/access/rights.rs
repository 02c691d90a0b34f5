//! Detection of permission changes that may affect open connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A node-wide counter that increases whenever an agent's settings, a role, a team or a credential changes.
///
/// Each open connection remembers the last value that it saw, and rechecks its permissions only after an increase.
/// Clones share the counter.
#[derive(Clone, Debug, Default)]
pub struct RightsVersion(Arc<AtomicU64>);

impl RightsVersion {
    /// Increments the counter to make open connections recheck their permissions. Call this only after the changed
    /// agent or key is visible to other threads.
    pub fn grow(&self) {
        self.0.fetch_add(1, Ordering::Release);
    }

    /// Returns the current value of the counter.
    pub fn now(&self) -> u64 {
        self.0.load(Ordering::Acquire)
    }
}
