//! What was made of a tenant's documents a moment ago: for whoever is called often, and may be late by as much.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use routing::ids::TenantId;

use crate::limits::{MADE_KEPT_FOR, MADE_KEPT_MAX};

type Kept<T> = HashMap<(TenantId, String), (Instant, Arc<T>)>;

/// By tenant and name of their document. A cheap clone.
pub struct Lately<T>(Arc<Mutex<Kept<T>>>);

impl<T> Clone for Lately<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> Default for Lately<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T> Lately<T> {
    pub(crate) fn find(&self, at: &(TenantId, String)) -> Option<Arc<T>> {
        let known = self.0.lock().get(at).cloned();
        let known = known.filter(|(since, _)| since.elapsed() < MADE_KEPT_FOR);
        known.map(|(_, made)| made)
    }

    /// Also if it is older: for what counts calls, which goes on.
    pub(crate) fn last(&self, at: &(TenantId, String)) -> Option<Arc<T>> {
        self.0.lock().get(at).map(|(_, made)| Arc::clone(made))
    }

    pub(crate) fn keep(&self, at: (TenantId, String), made: T) -> Arc<T> {
        let made = Arc::new(made);
        let mut kept = self.0.lock();
        if kept.len() >= MADE_KEPT_MAX {
            kept.clear();
        }
        kept.insert(at, (Instant::now(), Arc::clone(&made)));
        made
    }
}
