//! Detection of permission changes that may affect open connections.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Node-wide counters of the changes that can affect the access of open connections.
///
/// Each open connection remembers the last values that it saw, and rechecks its permissions only after an increase.
/// Clones share the counters.
#[derive(Clone, Debug, Default)]
pub struct RightsVersion(Arc<Counters>);

#[derive(Debug, Default)]
struct Counters {
    settings: AtomicU64,
    revocations: AtomicU64,
}

impl RightsVersion {
    /// Records a change to an agent's settings, a role, a team or a signing key. Call this only after the change is
    /// visible to other threads.
    pub fn grow(&self) {
        self.0.settings.fetch_add(1, Ordering::Release);
    }

    /// Returns the number of calls to [`Self::grow`].
    pub fn now(&self) -> u64 {
        self.0.settings.load(Ordering::Acquire)
    }

    /// Records the end of a session or API key, once it is visible to other threads. It is counted separately, so that
    /// a sign-out does not make anything reload the agents.
    pub fn revoke(&self) {
        self.0.revocations.fetch_add(1, Ordering::Release);
    }

    /// Returns the number of calls to [`Self::revoke`].
    pub fn revocations(&self) -> u64 {
        self.0.revocations.load(Ordering::Acquire)
    }
}
