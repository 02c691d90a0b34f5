//! Admin routes through which a backup copies a tenant's embedded search index.

use std::convert::Infallible;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use engine::http::caller::Administrator;
use engine::http::input::QueryParams;
use engine::{AppState, routes};
use futures::FutureExt;
use futures::future::BoxFuture;
use routing::ids::TenantId;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;

/// The interval at which a response that is not ready gets a space, so that no client or proxy gives up on it.
const KEEPALIVE: Duration = Duration::from_secs(15);

/// Returns the routes that copy an index.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(backup_index))
        .routes(routes!(backup_index_chunk))
}

/// Parameters that select a search index.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct BackupIndexParams {
    /// The ID of the tenant.
    #[param(value_type = String, pattern = "^ten_[0-9a-f]{32}$")]
    pub tenant: TenantId,
    /// Whether to first remove erased text from the index's files, which can take as long as rewriting them.
    pub purge: bool,
}

/// Prepares a search index for a backup.
///
/// The node keeps a checkpoint of the tenant's embedded index readable until ten minutes after its last use. The body
/// lists its files, or says why there is none. Its format is internal to `kaiwa backup create`.
///
/// # Errors
/// Returns `unauthenticated` or `api_key_invalid` if the API key is missing or invalid.
#[utoipa::path(
    get, path = "/v1/admin/cluster/backup-index", tag = "cluster", params(BackupIndexParams),
    responses((status = 200, content_type = "application/octet-stream", body = Vec<u8>)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn backup_index(
    State(state): State<AppState>,
    _: Administrator,
    QueryParams(BackupIndexParams { tenant, purge }): QueryParams<BackupIndexParams>,
) -> Result<Response, Problem> {
    let reply = async move {
        let offer = state.backend.offer_index(tenant, purge).await;
        serde_json::to_vec(&offer.map_err(|error| error.to_string())).unwrap_or_default()
    };
    let body = Body::from_stream(futures::stream::unfold(Some(reply.boxed()), next_part));
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], body).into_response())
}

type PendingReply = Option<BoxFuture<'static, Vec<u8>>>;

/// Returns the reply, or a space if it takes long, and what remains to be sent.
async fn next_part(pending: PendingReply) -> Option<(Result<Vec<u8>, Infallible>, PendingReply)> {
    let mut reply = pending?;
    let ready = tokio::time::timeout(KEEPALIVE, &mut reply).await;
    Some(match ready {
        Ok(body) => (Ok(body), None),
        Err(_) => (Ok(b" ".to_vec()), Some(reply)),
    })
}

/// Parameters that select a part of a search index's checkpoint.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct BackupIndexChunkParams {
    /// The number that the node gave the checkpoint.
    pub lease: u32,
    /// The position of the file in the checkpoint's list, starting at 0.
    pub file: u32,
    /// The offset in the file, in bytes.
    pub offset: u64,
}

/// Downloads a part of a search index for a backup.
///
/// The body has up to 2 MiB of one file. `kaiwa backup create` uses this endpoint for the files that the backup location
/// lacks.
///
/// # Errors
/// Returns `search_unavailable` if the node no longer has the checkpoint, or if the file is damaged or ends before the offset.
#[utoipa::path(
    get, path = "/v1/admin/cluster/backup-index-chunk", tag = "cluster", params(BackupIndexChunkParams),
    responses((status = 200, content_type = "application/octet-stream", body = Vec<u8>)),
    extensions(("x-permission" = json!("operator")), ("x-audit" = json!("none")))
)]
pub async fn backup_index_chunk(
    State(state): State<AppState>,
    _: Administrator,
    QueryParams(BackupIndexChunkParams { lease, file, offset }): QueryParams<BackupIndexChunkParams>,
) -> Result<Response, Problem> {
    let content = state.backend.read_offered_index(lease, file, offset).await?;
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], content).into_response())
}
