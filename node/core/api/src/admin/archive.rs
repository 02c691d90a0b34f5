//! The operator's routes for the archive. Each acts on the whole cluster.

use axum::extract::State;
use engine::archive::Archive;
use engine::archive::status::ArchiveStatus;
use engine::http::caller::Administrator;
use engine::http::input::JsonBody;
use engine::{AppState, Reply, routes};
use runtime::error::EngineError;
use utoipa_axum::router::OpenApiRouter;

use crate::handling::EmptyRequest;
use crate::health::NodeControl;

/// Returns the operator's routes for the archive.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(archive_status))
        .routes(routes!(seal_archive))
        .routes(routes!(scrub_archive))
}

fn archive_of(state: &AppState) -> Result<&Archive, EngineError> {
    state
        .extension::<NodeControl>()
        .archive
        .as_ref()
        .ok_or(EngineError::NoLeader)
}

/// Returns the state of the archive on every node, with the objects that are missing or corrupt.
///
/// # Errors
/// Returns `unauthenticated` or `api_key_invalid` if the API key is missing or invalid.
#[utoipa::path(
    get, path = "/v1/admin/archive", tag = "cluster",
    responses((status = 200, body = ArchiveStatus)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn archive_status(State(state): State<AppState>, _: Administrator) -> Reply<ArchiveStatus> {
    Ok(axum::Json(archive_of(&state)?.status().await))
}

/// Seals all closed conversations that have left memory, and waits until they are in the archive.
///
/// It also rewrites the segments that hold erased, expired or redacted data. The request is idempotent.
///
/// # Errors
/// Returns `archive_unavailable` if the archive cannot be written or the work takes more than eight minutes, and
/// `no_leader` if a shard has no leader.
#[utoipa::path(
    post, path = "/v1/admin/archive/seal", tag = "cluster", request_body = EmptyRequest,
    responses((status = 200, body = ArchiveStatus)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn seal_archive(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(EmptyRequest {}): JsonBody<EmptyRequest>,
) -> Reply<ArchiveStatus> {
    let archive = archive_of(&state)?;
    archive.seal().await?;
    Ok(axum::Json(archive.status().await))
}

/// Verifies all objects against their checksums, and repairs damaged ones from another copy.
///
/// The response waits a few seconds at most. Nodes that have not finished by then report `scrubbing`.
///
/// # Errors
/// Returns `unauthenticated` or `api_key_invalid` if the API key is missing or invalid.
#[utoipa::path(
    post, path = "/v1/admin/archive/scrub", tag = "cluster", request_body = EmptyRequest,
    responses((status = 200, body = ArchiveStatus)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn scrub_archive(
    State(state): State<AppState>,
    _: Administrator,
    JsonBody(EmptyRequest {}): JsonBody<EmptyRequest>,
) -> Reply<ArchiveStatus> {
    Ok(axum::Json(archive_of(&state)?.scrub().await))
}
