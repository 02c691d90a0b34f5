//! The records of jobs: submitting, listing and canceling them.

use std::cmp::Reverse;

use axum::http::StatusCode;
use engine::service::records::{Batch, Collection, KeyRange, Record, RecordStore};
use engine::service::request_key::RequestKey;
use planning::schedule::ScheduleConflict;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use xxhash_rust::xxh3::xxh3_128;

use super::task::Task;
use crate::catalog::{PlanKind, PlanSummary};
use crate::planner::Planner;

pub(super) const JOBS: Collection<PlanningJob> = Collection::new("workforce.jobs");
/// The requests of the unfinished jobs. They are written once, so their versions give the order of submission.
pub(super) const TASKS: Collection<Task> = Collection::new("workforce.tasks");
pub(crate) const UNFINISHED_MAX: usize = 10;
const FINISHED_KEPT: usize = 50;

/// The state of a planning job. The last three are final.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PlanningJobStatus {
    Queued,
    Running,
    Succeeded,
    Failed,
    Canceled,
}

/// The computation of a forecast, staffing plan, schedule or prediction.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct PlanningJob {
    /// The ID of the job and, once it has succeeded, of its result.
    pub id: String,
    /// The kind of result.
    pub kind: PlanKind,
    /// The description of the result.
    pub summary: PlanSummary,
    /// The state.
    pub status: PlanningJobStatus,
    /// The progress of the current attempt, from 0 to 100.
    pub percent: u8,
    /// How often the job was started. A failover starts it again.
    pub attempts: u32,
    /// When the job reached its final state, in Unix milliseconds.
    pub finished_at_ms: Option<u64>,
    /// The reason why the job failed.
    pub error: Option<PlanningJobError>,
}

/// The reason why a planning job failed.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct PlanningJobError {
    /// A stable error code, such as `too_little_history`, `schedule_infeasible` or `planning_failed`.
    pub code: String,
    /// An explanation in English.
    pub detail: String,
    /// For `schedule_infeasible`, the rules that conflict.
    pub conflicts: Vec<ScheduleConflict>,
}

impl PlanningJob {
    /// Gives the job a final status, and adds the writes for that to `batch`.
    pub(super) fn finish(&mut self, status: PlanningJobStatus, version: u64, batch: &mut Batch) {
        (self.status, self.finished_at_ms) = (status, Some(now_ms()));
        batch
            .expect(JOBS, &self.id, version)
            .put(JOBS, &self.id, self)
            .delete(TASKS, &self.id);
    }
}

pub(crate) async fn get(store: &RecordStore, id: &str) -> Result<Record<PlanningJob>, Problem> {
    store
        .get(JOBS, id)
        .await?
        .ok_or_else(|| Problem::not_found("unknown_record", "the job was not found"))
}

/// Returns all jobs, newest first.
pub(crate) async fn list(store: &RecordStore) -> Result<Vec<PlanningJob>, Problem> {
    let mut jobs = Vec::from_iter(
        store
            .all(JOBS, KeyRange::all())
            .await?
            .into_iter()
            .map(|record| record.value),
    );
    jobs.sort_by_key(|job| Reverse(job.summary.created_at_ms));
    Ok(jobs)
}

/// Queues a job. A repeated request has the same ID, and returns the job that the first one created.
pub(crate) async fn submit(planner: &Planner, key: RequestKey, task: &Task) -> Result<PlanningJob, Problem> {
    let request = serde_json::to_vec(&(planner.identity.principal(), task)).map_err(|_| Problem::internal())?;
    let (id, store, mut batch) = (
        format!("pln_{:032x}", key.digest(xxh3_128(&request))),
        &planner.store,
        Batch::default(),
    );
    batch.expect_revision(TASKS, store.revision(TASKS).await?);
    let jobs = list(store).await?;
    if let Some(earlier) = jobs.iter().find(|job| job.id == id) {
        return Ok(earlier.clone());
    }
    let (kind, summary) = task.describe(&planner.workspace().await?, &id).await?;
    if store.version(kind.summaries(), &id).await? != 0 {
        let detail = format!("a request with this idempotency key has already created {id}");
        return Err(Problem::new(StatusCode::CONFLICT, "already_exists", detail));
    }
    kind.next_to_expire(store).await?;
    let (mut finished, unfinished): (Vec<_>, Vec<_>) = jobs.into_iter().partition(|job| job.finished_at_ms.is_some());
    if unfinished.len() >= UNFINISHED_MAX {
        let detail = format!("{UNFINISHED_MAX} planning jobs are unfinished; wait for one or cancel it");
        return Err(Problem::new(StatusCode::CONFLICT, "quota_exceeded", detail));
    }
    finished.sort_by_key(|job| Reverse(job.finished_at_ms));
    for old in finished.iter().skip(FINISHED_KEPT) {
        batch.delete(JOBS, &old.id);
    }
    let job = PlanningJob {
        id,
        kind,
        summary,
        status: PlanningJobStatus::Queued,
        percent: 0,
        attempts: 0,
        finished_at_ms: None,
        error: None,
    };
    batch.put(JOBS, &job.id, &job).put(TASKS, &job.id, task);
    planner
        .commit(batch, "start_planning_job", &format!("{} {}", kind.as_str(), job.id))
        .await?;
    Ok(job)
}

/// Cancels a job. A finished job is returned unchanged.
pub(crate) async fn cancel(planner: &Planner, id: &str) -> Result<PlanningJob, Problem> {
    let Record {
        value: mut job,
        version,
        ..
    } = get(&planner.store, id).await?;
    if job.finished_at_ms.is_none() {
        let mut batch = Batch::default();
        job.finish(PlanningJobStatus::Canceled, version, &mut batch);
        planner.commit(batch, "cancel_planning_job", id).await?;
    }
    Ok(job)
}
