//! One attempt to run a job.

use std::time::Duration;

use engine::AppState;
use engine::service::records::{Batch, KeyRange, Record, RecordStore};
use routing::ids::TenantId;
use runtime::metrics;
use runtime::problem::Problem;
use tokio::time::{Instant, sleep};

use super::queue::{self, JOBS, PlanningJob, PlanningJobError, PlanningJobStatus, TASKS};
use crate::compute::{Computation, Failure};
use crate::planner::check_version;
use crate::workspace::Workspace;

/// How often progress is stored and cancellation is noticed.
const HEARTBEAT: Duration = Duration::from_millis(500);
const DURATION_MAX: Duration = Duration::from_secs(30 * 60);
/// It keeps a job that crashes its node from doing so forever.
pub(crate) const ATTEMPTS_MAX: u32 = 5;

/// A claimed job.
pub(crate) struct Attempt {
    state: AppState,
    tenant: TenantId,
    store: RecordStore,
    job: PlanningJob,
    /// The version of the job that this attempt wrote last.
    version: u64,
    began: Instant,
    /// The label in metrics.
    outcome: &'static str,
}

/// Returns whether an error is about the cluster or the claim, and not about the job.
fn is_interruption(problem: &Problem) -> bool {
    matches!(problem.status, 429 | 502..) || problem.code == "stale_version"
}

impl Attempt {
    /// Claims the oldest unfinished job, even if another node has claimed it before.
    pub(crate) async fn claim_next(state: &AppState, tenant: TenantId) -> Result<Option<Self>, Problem> {
        let store = state.records(tenant);
        loop {
            let tasks = store.keys(TASKS, KeyRange::all()).await?;
            let Some((id, _)) = tasks.into_iter().min_by_key(|(_, version)| *version) else {
                return Ok(None);
            };
            let Record {
                value: mut job,
                version,
                ..
            } = queue::get(&store, &id).await?;
            if job.finished_at_ms.is_some() {
                continue;
            }
            (job.status, job.percent, job.attempts) = (PlanningJobStatus::Running, 0, job.attempts + 1);
            let mut attempt = Self {
                state: state.clone(),
                tenant,
                store,
                job,
                version,
                began: Instant::now(),
                outcome: "interrupted",
            };
            attempt.save().await?;
            return Ok(Some(attempt));
        }
    }

    async fn save(&mut self) -> Result<(), Problem> {
        let mut batch = Batch::default();
        batch
            .expect(JOBS, &self.job.id, self.version)
            .put(JOBS, &self.job.id, &self.job);
        self.version = self.store.commit(batch).await?;
        Ok(())
    }

    /// Runs the job until it is finished or canceled. After an error, it must be claimed again.
    pub(crate) async fn run(mut self, computation: Computation) -> Result<(), Problem> {
        let ended = match self.complete(computation).await {
            Ok(()) => Ok(()),
            Err(failure) if is_interruption(&failure.problem) => Err(*failure.problem),
            Err(failure) => self.fail(failure).await,
        };
        if ended.is_err() && queue::get(&self.store, &self.job.id).await?.value.status == PlanningJobStatus::Canceled {
            self.outcome = "canceled";
            return Ok(());
        }
        ended
    }

    async fn complete(&mut self, computation: Computation) -> Result<(), Failure> {
        if self.job.attempts > ATTEMPTS_MAX {
            let detail =
                format!("the job was interrupted {ATTEMPTS_MAX} times; start it again when the cluster is stable");
            return Err(Problem {
                detail,
                ..Problem::internal()
            }
            .into());
        }
        let (kind, summary) = (self.job.kind, self.job.summary.clone());
        let task = kind.read(&self.store, TASKS, &summary.id).await?.value;
        let workspace = Workspace::load(&self.state, self.tenant).await?;
        let mut work = Box::pin(task.run(workspace, summary.clone(), &computation));
        let mut batch = loop {
            tokio::select! {
                result = &mut work => break result?,
                () = sleep(HEARTBEAT) => self.heartbeat(computation.percent()).await?,
            }
        };
        if let Some(expired) = kind.next_to_expire(&self.store).await? {
            kind.add_deletion(&self.store, &expired, &mut batch).await?;
        }
        batch.put(kind.summaries(), &summary.id, &summary);
        self.job.percent = 100;
        self.job.finish(PlanningJobStatus::Succeeded, self.version, &mut batch);
        self.store.commit(batch).await?;
        self.outcome = "succeeded";
        Ok(())
    }

    async fn heartbeat(&mut self, percent: u8) -> Result<(), Problem> {
        if self.began.elapsed() > DURATION_MAX {
            let minutes = DURATION_MAX.as_secs() / 60;
            let detail =
                format!("the job took more than {minutes} minutes; choose fewer days, a smaller sample or less effort");
            return Err(Problem::unprocessable("planning_failed", detail));
        }
        if percent == self.job.percent {
            return check_version(self.version, self.store.version(JOBS, &self.job.id).await?);
        }
        self.job.percent = percent;
        self.save().await
    }

    async fn fail(&mut self, Failure { problem, conflicts }: Failure) -> Result<(), Problem> {
        let Problem {
            status, code, detail, ..
        } = *problem;
        if status >= 500 {
            tracing::error!(tenant = %self.tenant, job = self.job.id, code, detail, "a planning job failed");
        }
        let mut batch = Batch::default();
        self.job.error = Some(PlanningJobError {
            code: code.to_owned(),
            detail,
            conflicts,
        });
        self.job.finish(PlanningJobStatus::Failed, self.version, &mut batch);
        self.store.commit(batch).await?;
        self.outcome = if status >= 500 { "failed" } else { "rejected" };
        Ok(())
    }
}

impl Drop for Attempt {
    // The end of a leadership term, or a move of the tenant, drops the attempt's future.
    fn drop(&mut self) {
        metrics::workforce::job_ended(self.job.kind.as_str(), self.outcome, self.began.elapsed());
    }
}
