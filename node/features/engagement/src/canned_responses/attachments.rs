//! The files of canned responses.
//!
//! A file is a record under the digest of its content, and belongs to no conversation. To send it, a client downloads it
//! and uploads a copy to the conversation, where it is scanned, erased and expired like any other attachment. Files are
//! never listed, so only those who can read a response know its digests.
//!
//! The leader deletes a file that no response has used for [`UNUSED_MAX_MS`]. Until then, an earlier version of a
//! response can be restored with its files.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Request, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use engine::actors::sink::{Sink, Subscription};
use engine::executor::list_resources;
use engine::http::body_budget::opaque;
use engine::http::caller::Caller;
use engine::http::input::{PathParams, deadline, whole};
use engine::service::profiles::PERSONAL_RESPONSES;
use engine::service::records::{Batch, Collection, KeyRange, retry_on_conflict};
use engine::{AppState, Reply, routes};
use files::FileService;
use futures::future::BoxFuture;
use policy::resources::{CannedResponse, Resource};
use routing::ids::TenantId;
use routing::limits::FILE_MAX_BYTES;
use runtime::clock::now_ms;
use runtime::metrics;
use runtime::problem::Problem;
use runtime::task::spawn_blocking;
use serde::Serialize;
use sha2::{Digest, Sha256};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// The contents in Base64, by digest.
pub(crate) const FILES: Collection<String> = Collection::new("canned.files");
/// When a sweep first found a file unused, in Unix milliseconds, by digest.
pub(crate) const UNUSED: Collection<u64> = Collection::new("canned.unused_files");
pub(crate) const UNUSED_MAX_MS: u64 = 7 * 86_400_000;
/// The size of all of a tenant's files. It leaves most of the record store to other features.
const TOTAL_MAX_BYTES: u64 = 512 << 20;
const FILES_MAX: usize = 5_000;
const SWEEP_INTERVAL: Duration = Duration::from_secs(3_600);

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(upload_canned_file))
        .routes(routes!(download_canned_file))
}

/// A stored file that canned responses can refer to.
#[derive(Debug, Serialize, ToSchema)]
struct CannedFileUpload {
    /// The SHA-256 digest of the content, in lowercase hexadecimal.
    sha256: String,
}

/// Uploads a file for canned responses.
///
/// Add the result to a response's `files`. A file that no response uses is deleted after seven days.
///
/// # Errors
///
/// - 409 `feature_not_enabled` before log version 2.
/// - 409 `quota_exceeded` if the tenant's canned responses would have more than 5,000 files or 512 MiB.
/// - 413 `body_too_large` if the file exceeds 10 MiB.
/// - 422 `invalid_value` if the file is empty.
/// - 422 `file_infected` if the virus scanner detects malware.
/// - 503 `scanner_unavailable` if the file cannot be scanned.
#[utoipa::path(
    post, path = "/v1/canned-responses/files", tag = "resources",
    request_body(content = Vec<u8>, content_type = "application/octet-stream"),
    responses((status = 200, body = CannedFileUpload)),
    extensions(("x-permission" = json!("conversations:handle | content:write")), ("x-audit" = json!("none")))
)]
async fn upload_canned_file(
    State(state): State<AppState>,
    Caller(identity): Caller,
    request: Request,
) -> Reply<CannedFileUpload> {
    state.backend.require_version(identity.tenant, super::SINCE).await?;
    let most = FILE_MAX_BYTES as usize;
    let content = whole(opaque(request), most, deadline(most)).await?;
    if content.is_empty() {
        return Err(Problem::unprocessable("invalid_value", "the file is empty"));
    }
    state.extension::<Arc<FileService>>().scan(&content).await?;
    let bytes = content.len() as u64;
    let encoded = spawn_blocking(move || {
        let digest: String = Sha256::digest(&content)
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        let mut batch = Batch::default();
        batch.put(FILES, &digest, &STANDARD.encode(&content));
        (digest, batch)
    });
    let (sha256, batch) = encoded.await.map_err(|_| Problem::internal())?;
    let records = state.records(identity.tenant);
    // This comes first, so that a sweep cannot delete the file after it was found below.
    if records.version(UNUSED, &sha256).await? > 0 {
        records.delete(UNUSED, &sha256).await?;
    }
    let stored = records.all_heads(FILES, KeyRange::all()).await?;
    if !stored.iter().any(|(key, _)| *key == sha256) {
        let total: u64 = stored.iter().map(|(_, head)| head.value.bytes).sum();
        if stored.len() >= FILES_MAX || total + bytes > TOTAL_MAX_BYTES {
            let detail = "the files of canned responses have reached their limit; remove some, and wait seven days";
            return Err(Problem::new(StatusCode::CONFLICT, "quota_exceeded", detail));
        }
        records.commit(batch).await?;
        metrics::inbox::canned_file("stored");
    }
    Ok(Json(CannedFileUpload { sha256 }))
}

/// Downloads a file of a canned response.
///
/// # Errors
/// Returns 404 `unknown_file` if the file does not exist.
#[utoipa::path(
    get, path = "/v1/canned-responses/files/{sha256}", tag = "resources",
    params(("sha256" = String, Path, description = "The digest in the response's `files`")),
    responses((status = 200, description = "The file", content_type = "application/octet-stream", body = Vec<u8>)),
    extensions(("x-permission" = json!("conversations:handle | content:write")), ("x-audit" = json!("none")))
)]
async fn download_canned_file(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(sha256): PathParams<String>,
) -> Result<Response, Problem> {
    let found = state.records(identity.tenant).get(FILES, &sha256).await?;
    let record = found.ok_or_else(|| Problem::not_found("unknown_file", "the file was not found"))?;
    let decoded = spawn_blocking(move || STANDARD.decode(record.value).ok()).await;
    let content = decoded.ok().flatten().ok_or_else(Problem::internal)?;
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream"),
        (header::CONTENT_DISPOSITION, "attachment"),
        (header::CACHE_CONTROL, "private, max-age=3600, immutable"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    Ok((headers, content).into_response())
}

/// Returns the digests of the files that any shared or personal response has.
async fn used_files(state: &AppState, tenant: TenantId) -> Result<BTreeSet<String>, Problem> {
    let mut responses: Vec<CannedResponse> = Vec::new();
    let shared = list_resources(&*state.backend, tenant, CannedResponse::KIND).await?;
    for body in shared.iter().filter_map(|stored| stored.body.as_deref()) {
        responses.push(serde_json::from_str(body).map_err(|_| Problem::internal())?);
    }
    let records = state.records(tenant);
    for record in records.all(PERSONAL_RESPONSES, KeyRange::all()).await? {
        responses.extend(record.value.into_iter().map(|personal| personal.response));
    }
    let attached = responses.into_iter().flat_map(|response| response.files);
    Ok(attached.map(|file| file.sha256).collect())
}

/// Notes which files are unused at `at_ms`, and deletes those that have been for [`UNUSED_MAX_MS`].
pub(crate) async fn sweep(state: &AppState, tenant: TenantId, at_ms: u64) -> Result<(), Problem> {
    let records = state.records(tenant);
    let marks = records.all(UNUSED, KeyRange::all()).await?.into_iter();
    let marks = BTreeMap::from_iter(marks.map(|mark| (mark.key, (mark.version, mark.value))));
    let used = used_files(state, tenant).await?;
    for (digest, _) in records.keys(FILES, KeyRange::all()).await? {
        match (used.contains(&digest), marks.get(&digest)) {
            (true, Some(_)) => records.delete(UNUSED, &digest).await?,
            (false, None) => _ = records.put(UNUSED, &digest, &at_ms).await?,
            (false, Some(&(version, since_ms))) if at_ms >= since_ms + UNUSED_MAX_MS => {
                let mut batch = Batch::default();
                batch.expect(UNUSED, &digest, version);
                batch.delete(UNUSED, &digest).delete(FILES, &digest);
                records.commit(batch).await?;
                metrics::inbox::canned_file("deleted");
            }
            _ => {}
        }
    }
    Ok(())
}

/// Runs [`sweep`] every hour for each tenant that has files.
pub(crate) struct UnusedFiles(pub AppState);

impl Sink for UnusedFiles {
    fn kind(&self) -> &'static str {
        "canned_files"
    }

    fn collection(&self) -> Option<&'static str> {
        Some(FILES.name())
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let tenant = subscription.tenant;
            while subscription.sleep(SWEEP_INTERVAL).await {
                let swept = retry_on_conflict(|| sweep(&self.0, tenant, now_ms())).await;
                swept.map_err(|problem| anyhow::anyhow!(problem.detail))?;
            }
            Ok(())
        })
    }
}
