//! The operator's routes for the history of backup runs.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::JsonBody;
use engine::metadata::{BackupRun, MetadataCommand};
use engine::{AppState, Reply, routes};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

const TEXT_CHARS_MAX: usize = 500;

/// Returns the routes that record and list backup runs.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(list_backups, record_backup))
}

/// A backup run in the cluster's history.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct RecordedBackup {
    /// The time at which the run finished, in Unix milliseconds.
    pub finished_at_ms: u64,
    /// The outcome that the run reported.
    pub run: BackupRun,
}

/// The cluster's recent backup runs.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct BackupList {
    /// Up to 20 runs, newest first. The latest successful run is always included.
    pub backups: Vec<RecordedBackup>,
}

/// Lists the recent backup runs.
///
/// The cluster does not check that their files still exist. Use `kaiwa backup verify` for that.
///
/// # Errors
/// Returns `unauthenticated` or `api_key_invalid` if the API key is missing or invalid.
#[utoipa::path(
    get, path = "/v1/admin/cluster/backups", tag = "cluster",
    responses((status = 200, body = BackupList)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn list_backups(State(state): State<AppState>, _: Administrator) -> Reply<BackupList> {
    let metadata = state.backend.metadata();
    let backups = Vec::from_iter(metadata.backups.runs().map(|(finished_at_ms, run)| RecordedBackup {
        finished_at_ms,
        run: run.clone(),
    }));
    Ok(axum::Json(BackupList { backups }))
}

/// Records the outcome of a backup run.
///
/// This does not take a backup. `kaiwa backup create` calls it when it finishes.
///
/// # Errors
/// Returns `no_leader` if the metadata shard has no leader.
#[utoipa::path(
    post, path = "/v1/admin/cluster/backups", tag = "cluster", request_body = BackupRun,
    responses((status = 204)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn record_backup(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(mut run): JsonBody<BackupRun>,
) -> Result<StatusCode, Problem> {
    for text in run.error.iter_mut().chain([&mut run.location]) {
        *text = text.chars().take(TEXT_CHARS_MAX).collect();
    }
    let finished_at_ms = now_ms();
    let command = MetadataCommand::RecordBackup { finished_at_ms, run };
    state.backend.update_metadata(command).await?;
    Ok(StatusCode::NO_CONTENT)
}
