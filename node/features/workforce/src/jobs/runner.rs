//! Runs the jobs of the tenants that this node leads, one at a time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engine::AppState;
use engine::actors::sink::{Sink, Subscription};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use routing::ids::{Millis, TenantId};
use runtime::clock::now_ms;
use runtime::metrics;
use runtime::problem::Problem;
use tokio::sync::Semaphore;

use super::attempt::Attempt;
use super::queue::{self, TASKS};
use crate::compute::Computation;

/// The pause after an interruption, so that a short outage does not use up a job's attempts.
const RETRY_DELAY: Duration = Duration::from_secs(5);
const METRICS_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) struct JobRunner {
    state: AppState,
    /// The node's only slot. It is fair, and a tenant waits for it with one job at a time, so tenants take turns.
    slot: Arc<Semaphore>,
    /// When each unfinished job was submitted.
    backlog: Mutex<BTreeMap<TenantId, Vec<Millis>>>,
}

impl JobRunner {
    pub(crate) fn new(state: AppState) -> Self {
        metrics::workforce::backlog(0, Duration::ZERO);
        Self {
            state,
            slot: Arc::new(Semaphore::new(1)),
            backlog: Mutex::default(),
        }
    }

    /// Runs a tenant's jobs until none is left.
    pub(crate) async fn drain(&self, tenant: TenantId) -> Result<(), Problem> {
        loop {
            let permit = Arc::clone(&self.slot)
                .acquire_owned()
                .await
                .map_err(|_| Problem::internal())?;
            match Attempt::claim_next(&self.state, tenant).await? {
                Some(attempt) => attempt.run(Computation::new(permit)).await?,
                None => return Ok(()),
            }
        }
    }

    async fn serve(&self, subscription: &mut Subscription) {
        let tenant = subscription.tenant;
        loop {
            let seen = subscription.revision(TASKS.name());
            let continues = match self.drain(tenant).await {
                Ok(()) => subscription.records_changed(TASKS.name(), seen).await,
                Err(problem) if problem.code == "unknown_tenant" => false,
                Err(problem) => {
                    tracing::warn!(%tenant, error = problem.detail, "a planning job was interrupted; will retry");
                    subscription.sleep(RETRY_DELAY).await
                }
            };
            if !continues {
                return;
            }
        }
    }

    /// Keeps a tenant's jobs in the metrics until the future is dropped.
    async fn watch_backlog(&self, tenant: TenantId) {
        let share = BacklogShare { runner: self, tenant };
        loop {
            if let Ok(jobs) = queue::list(&self.state.records(tenant)).await {
                let unfinished = jobs.iter().filter(|job| job.finished_at_ms.is_none());
                share.set(unfinished.map(|job| job.summary.created_at_ms).collect());
            }
            tokio::time::sleep(METRICS_INTERVAL).await;
        }
    }
}

/// One tenant's part of the backlog metrics. Dropping it removes that part.
struct BacklogShare<'a> {
    runner: &'a JobRunner,
    tenant: TenantId,
}

impl BacklogShare<'_> {
    fn set(&self, submitted_ms: Vec<Millis>) {
        let mut backlog = self.runner.backlog.lock();
        backlog.insert(self.tenant, submitted_ms);
        backlog.retain(|_, jobs| !jobs.is_empty());
        let age_ms = backlog
            .values()
            .flatten()
            .min()
            .map_or(0, |oldest| now_ms().saturating_sub(*oldest));
        metrics::workforce::backlog(backlog.values().map(Vec::len).sum(), Duration::from_millis(age_ms));
    }
}

impl Drop for BacklogShare<'_> {
    fn drop(&mut self) {
        self.set(Vec::new());
    }
}

impl Sink for JobRunner {
    fn kind(&self) -> &'static str {
        "workforce_job"
    }

    fn collection(&self) -> Option<&'static str> {
        Some(TASKS.name())
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            tokio::select! {
                () = self.watch_backlog(subscription.tenant) => {}
                () = self.serve(subscription) => {}
            }
            Ok(())
        })
    }
}
