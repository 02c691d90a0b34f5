//! Shares the node's slots for CPU-intensive work fairly between tenants.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use policy::lint::{Agents, Finding};
use policy::rules::{RuleError, check_all};
use routing::ids::{Millis, TenantId};
use routing::settings::{Classification, Policy, Rule};
use runtime::problem::Problem;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit};

/// The slots for checking routing policies.
pub static LINTING: CpuSlots = CpuSlots::new(2);

/// A fixed number of slots. A tenant holds or waits for one at a time, so tenants take turns however many requests
/// each sends.
pub struct CpuSlots {
    slots: Semaphore,
    tenants: Mutex<BTreeMap<TenantId, Weak<Semaphore>>>,
}

/// A slot, which is released on drop.
pub struct CpuSlot<'a> {
    _slot: SemaphorePermit<'a>,
    _turn: OwnedSemaphorePermit,
}

impl CpuSlots {
    /// Creates `count` slots.
    pub const fn new(count: usize) -> Self {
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
    ///
    /// # Errors
    /// Returns `internal` (500) if the slots are closed.
    pub async fn acquire(&self, tenant: TenantId) -> Result<CpuSlot<'_>, Problem> {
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
    ///
    /// # Errors
    /// Returns `internal` (500) if `work` panics.
    pub async fn run<T: Send + 'static>(
        &'static self,
        tenant: TenantId,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Problem> {
        let slot = self.acquire(tenant).await?;
        let task = runtime::task::spawn_blocking(move || {
            let _slot = slot;
            work()
        });
        task.await.map_err(|_| Problem::internal())
    }
}

/// Lints a policy without blocking the async runtime.
///
/// # Errors
/// Returns `internal` (500) if the linter panics.
pub async fn lint(tenant: TenantId, policy: &Policy, agents: &Agents, now_ms: Millis) -> Result<Vec<Finding>, Problem> {
    let (policy, agents) = (policy.clone(), agents.clone());
    LINTING
        .run(tenant, move || policy::lint::lint(&policy, &agents, now_ms))
        .await
}

/// Checks routing rules without blocking the async runtime. Returns each error with the index of its rule.
///
/// # Errors
/// Returns `internal` (500) if the check panics.
pub async fn check_rules(
    tenant: TenantId,
    rules: &[Rule],
    fallback: Option<&Classification>,
) -> Result<Vec<(Option<usize>, RuleError)>, Problem> {
    let (rules, fallback) = (rules.to_vec(), fallback.cloned());
    LINTING.run(tenant, move || check_all(&rules, fallback.as_ref())).await
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn checking_rules_waits_for_the_tenants_slot() {
        let tenant = TenantId(4711);
        let running = LINTING.acquire(tenant).await.unwrap();
        let fallback = Classification::default();
        let mut checking = Box::pin(check_rules(tenant, &[], Some(&fallback)));
        assert!(checking.as_mut().now_or_never().is_none());
        drop(running);
        assert_eq!(checking.await.unwrap().len(), check_all(&[], Some(&fallback)).len());
    }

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
