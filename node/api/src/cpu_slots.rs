//! Shares the node's slots for CPU-intensive work fairly between tenants.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use policy::lint::{Agents, Finding};
use routing::ids::{Millis, TenantId};
use routing::settings::Policy;
use runtime::problem::Problem;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// The slots for checking routing policies.
pub(crate) static LINTING: CpuSlots = CpuSlots::new(2);

/// A fixed number of slots. A tenant holds or waits for one at a time, so tenants take turns however many requests
/// each sends.
pub(crate) struct CpuSlots {
    slots: Semaphore,
    tenants: Mutex<BTreeMap<TenantId, Weak<Semaphore>>>,
}

/// A slot, which is released on drop.
pub(crate) struct CpuSlot<'a> {
    _slot: SemaphorePermit<'a>,
    _turn: OwnedSemaphorePermit,
}

impl CpuSlots {
    pub(crate) const fn new(count: usize) -> Self {
        Self {
            slots: Semaphore::const_new(count),
            tenants: Mutex::new(BTreeMap::new()),
        }
    }

    fn queue_of(&self, tenant: TenantId) -> Arc<Semaphore> {
        let mut tenants = self.tenants.lock().unwrap_or_else(PoisonError::into_inner);
        tenants.retain(|_, queue| queue.strong_count() > 0);
        let known = tenants.get(&tenant).and_then(Weak::upgrade);
        let queue = known.unwrap_or_else(|| Arc::new(Semaphore::new(1)));
        tenants.insert(tenant, Arc::downgrade(&queue));
        queue
    }

    /// Waits for the tenant's earlier requests, and then for a slot.
    pub(crate) async fn acquire(&self, tenant: TenantId) -> Result<CpuSlot<'_>, Problem> {
        let turn = self
            .queue_of(tenant)
            .acquire_owned()
            .await
            .map_err(|_| Problem::internal())?;
        let slot = self.slots.acquire().await.map_err(|_| Problem::internal())?;
        Ok(CpuSlot {
            _slot: slot,
            _turn: turn,
        })
    }

    /// Runs `work` on a blocking thread. It keeps its slot even if the request is canceled.
    pub(crate) async fn run<T: Send + 'static>(
        &'static self,
        tenant: TenantId,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Problem> {
        let slot = self.acquire(tenant).await?;
        let task = tokio::task::spawn_blocking(move || {
            let _slot = slot;
            work()
        });
        task.await.map_err(|_| Problem::internal())
    }
}

/// Lints a policy without blocking the async runtime.
pub(crate) async fn lint(
    tenant: TenantId,
    policy: &Policy,
    agents: &Agents,
    now_ms: Millis,
) -> Result<Vec<Finding>, Problem> {
    let (policy, agents) = (policy.clone(), agents.clone());
    LINTING
        .run(tenant, move || policy::lint::lint(&policy, &agents, now_ms))
        .await
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn another_tenant_goes_before_a_backlog() {
        let slots = CpuSlots::new(1);
        let running = slots.acquire(TenantId(1)).await.unwrap();
        let mut backlog = Box::pin(slots.acquire(TenantId(1)));
        let mut other = Box::pin(slots.acquire(TenantId(2)));
        assert!(backlog.as_mut().now_or_never().is_none());
        assert!(other.as_mut().now_or_never().is_none());
        drop(running);
        assert!(backlog.as_mut().now_or_never().is_none());
        drop(other.await.unwrap());
        assert!(backlog.await.is_ok());
    }
}
