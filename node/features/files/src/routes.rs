//! Routes for uploading, downloading and deleting attachments.
//!
//! A file is uploaded either in one request or with the tus 1.0 resumable upload protocol
//! (<https://tus.io/protocols/resumable-upload>). An interrupted tus upload can be resumed through any node.

use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{FromRequestParts, Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use engine::http::body_budget::streamed;
use engine::http::caller::Caller;
use engine::http::input::{PathParams, QueryParams};
use engine::query::{self, FileState};
use engine::secrets::Unsealer;
use engine::service::abuse;
use engine::service::privacy::must_not_be_held;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::service::signed::{SignedToken, tenant_of};
use engine::store::tables::{Cipher, FileRef};
use engine::{AppState, Reply, routes};
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use protocol::access::{Action, Identity, Permission};
use protocol::token::unix_now_s;
use routing::command::Command;
use routing::conversation::files::{Blob, FileHead, FileRole, Upload, clean_name, parts};
use routing::event::EntryKind;
use routing::ids::{ConversationId, FileId, TenantId};
use routing::limits::FILE_PART_MAX_BYTES;
use routing::platform::holds::HoldTarget;
use runtime::budgets::Budget;
use runtime::clock;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::sync::Arc;
use tokio::time::timeout;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use crate::FileService;
use crate::scanner::{ScanResult, Scanner};
use crate::store::StoredFileReader;
use crate::widget_limits;

/// The supported version of the tus protocol.
const TUS_VERSION: &str = "1.0.0";
const TUS_RESUMABLE: HeaderName = HeaderName::from_static("tus-resumable");
const UPLOAD_OFFSET: HeaderName = HeaderName::from_static("upload-offset");
const UPLOAD_LENGTH: HeaderName = HeaderName::from_static("upload-length");
const UPLOAD_METADATA: HeaderName = HeaderName::from_static("upload-metadata");
/// How long to wait for more data in an upload's request body. After a timeout, the chunks that were fully received
/// remain stored.
const UPLOAD_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The lifetime of a signed download link, in seconds.
const LINK_TTL_S: u64 = 3_600;
/// The error code for an upload that was rejected because it could not be scanned.
const SCANNER_UNAVAILABLE: &str = "scanner_unavailable";

/// Returns the public routes for uploading, downloading and deleting files.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(create_upload))
        .routes(routes!(download, upload_state, resume_upload, remove))
        .routes(routes!(link))
}

/// The query parameters of a file upload.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct UploadParams {
    /// The file name. A name of more than 255 bytes is shortened. Defaults to the name in the tus metadata, or
    /// `file`.
    pub name: Option<String>,
    /// Whether the file is internal, like a note. Only staff can upload or see such a file. Defaults to `false`.
    pub private: Option<bool>,
    /// Whether to keep the file for an email instead of posting it. Only staff can upload such a file, and only they can
    /// see it until the email is sent. Defaults to `false`.
    pub staged: Option<bool>,
}

/// The result of a completed upload.
#[derive(Debug, Serialize, ToSchema)]
pub struct UploadResponse {
    /// The ID of the new file.
    pub file: FileId,
    /// The receipt for the command that stored the file. It has no `seq` if the file is staged.
    pub receipt: ReceiptBody,
    /// The media type, as detected from the file's contents.
    pub media_type: String,
}

/// A signed link for downloading a file without a token.
#[derive(Debug, Serialize, ToSchema)]
pub struct FileLink {
    /// The link's path and query string, which work on any node.
    pub url: String,
    /// The time at which the link expires, in Unix milliseconds.
    pub until_ms: u64,
}

/// The query parameters of a file download.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct DownloadParams {
    /// The signature from a signed download link. Without it, the request needs a token.
    pub link: Option<String>,
}

/// The claims of a signed download link.
#[derive(Debug, Serialize, Deserialize)]
struct LinkClaims {
    file: FileId,
    /// The position of the attachment to download, if the file is an email.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    part: Option<String>,
    exp: u64,
}

impl SignedToken for LinkClaims {}

fn link_key(tenant: TenantId) -> String {
    format!("files.{tenant}")
}

pub(crate) fn unknown() -> Problem {
    Problem::not_found("unknown_file", "the file was not found")
}

async fn find(state: &AppState, tenant: TenantId, file: FileId) -> Result<FileState, Problem> {
    let found = state.query(tenant, query::File(file)).await?;
    found.ok_or_else(unknown)
}

async fn part(state: &AppState, tenant: TenantId, file: FileId, offset: u64) -> Result<Blob, Problem> {
    let part = state.query(tenant, query::FilePart { file, offset }).await?;
    part.ok_or_else(unknown)
}

fn number(headers: &HeaderMap, name: &HeaderName) -> Option<u64> {
    headers.get(name)?.to_str().ok()?.trim().parse().ok()
}

/// Returns the file name in the tus `Upload-Metadata` header, which contains pairs such as `filename <Base64>`.
fn metadata_filename(headers: &HeaderMap) -> Option<String> {
    let all = headers.get(UPLOAD_METADATA)?.to_str().ok()?;
    let words = all.split(',').filter_map(|pair| pair.trim().split_once(' '));
    let (_, name) = words.into_iter().find(|(key, _)| ["filename", "name"].contains(key))?;
    String::from_utf8(STANDARD.decode(name.trim()).ok()?).ok()
}

fn with_tus_headers(status: StatusCode, headers: impl IntoIterator<Item = (HeaderName, String)>) -> Response {
    let mut response = status.into_response();
    response
        .headers_mut()
        .insert(TUS_RESUMABLE, HeaderValue::from_static(TUS_VERSION));
    for (name, value) in headers {
        response
            .headers_mut()
            .extend(value.parse().ok().map(|value| (name, value)));
    }
    response
}

/// Uploads a file to a conversation.
///
/// Send the file as the request body with a `Content-Length`. To start a resumable upload instead, send
/// `Tus-Resumable: 1.0.0` and `Upload-Length`, and then send the contents to the URL in the response's `Location`
/// header.
///
/// # Errors
///
/// - 400 `body_unreadable` if the body is shorter than its declared length.
/// - 411 `length_required` if the length header is missing.
/// - 413 `body_too_large` if the file exceeds 10 MiB, or 25 MiB if it is staged. Widgets can lower the limit for
///   customers.
/// - 422 `file_type_not_allowed` if the caller is a customer and the chat's widget does not accept the file's type.
/// - 422 `file_infected` if the virus scanner detects malware.
/// - 503 `scanner_unavailable` if the file cannot be scanned.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/files", tag = "files",
    params(("conversation" = String, Path, description = "`conv_…`"), UploadParams),
    request_body(content = Vec<u8>, content_type = "application/octet-stream"),
    responses((status = 201, description = "The file was uploaded, or a resumable upload was started", body = UploadResponse, headers(("Location" = String)))),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:write")),
        ("x-audit" = json!("none"))
    )
)]
pub async fn create_upload(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
    QueryParams(UploadParams { name, private, staged }): QueryParams<UploadParams>,
    key: RequestKey,
    request: Request,
) -> Result<Response, Problem> {
    let role = match (staged, private) {
        (Some(true), _) => FileRole::Staged,
        (_, Some(true)) => FileRole::Note,
        _ => FileRole::Message,
    };
    let view = state.authorize(&identity, action_of(&role), conversation).await?;
    let headers = request.headers();
    let is_tus = headers.contains_key(TUS_RESUMABLE);
    let length = if is_tus { UPLOAD_LENGTH } else { header::CONTENT_LENGTH };
    let Some(bytes) = number(headers, &length) else {
        let detail = format!("the `{length}` header must specify the file size in bytes");
        return Err(Problem::new(StatusCode::LENGTH_REQUIRED, "length_required", detail));
    };
    if bytes > role.max_bytes() {
        let detail = format!("the file exceeds the size limit of {} bytes", role.max_bytes());
        return Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "body_too_large", detail));
    }
    let name = clean_name(&name.or_else(|| metadata_filename(headers)).unwrap_or_default());
    widget_limits::check(&state, &identity, &view, &name, bytes, None).await?;
    let file = FileId(clock::new_id());
    let command = Command::BeginFile {
        file,
        conversation,
        by: identity.principal(),
        name,
        bytes,
        role: role.clone(),
    };
    let _ = state.submit(&identity, RequestKey::own(), command).await?;
    let location = |file: FileId| (header::LOCATION, format!("/v1/files/{file}"));
    if is_tus {
        return Ok(with_tus_headers(StatusCode::CREATED, [location(file)]));
    }
    let received = append_body(&state, &identity, (file, bytes, 0), streamed(request)).await?;
    if received != bytes {
        abort_upload(&state, &identity, file).await;
        return Err(Problem::bad_request(
            "body_unreadable",
            "the upload is incomplete: the request body is shorter than its declared length",
        ));
    }
    // A staged file has no transcript entry by which to find it again, and nobody sees a second copy.
    let key = if role == FileRole::Staged {
        RequestKey::own()
    } else {
        key
    };
    let sent = finish_once(&state, &identity, file, key).await;
    let is_undone = |problem: &Problem| [SCANNER_UNAVAILABLE, "overloaded"].contains(&problem.code);
    if sent.as_ref().is_err_and(is_undone) {
        abort_upload(&state, &identity, file).await;
    }
    let mut sent = sent?;
    if let Some(earlier) = posted_file(&state, &identity, &sent.receipt)
        .await?
        .filter(|id| *id != file)
    {
        abort_upload(&state, &identity, file).await;
        sent.file = earlier;
    }
    Ok((StatusCode::CREATED, [location(sent.file)], axum::Json(sent)).into_response())
}

/// Returns the action that posting a file with `role` amounts to.
fn action_of(role: &FileRole) -> Action {
    match role {
        FileRole::Staged | FileRole::Note => Action::PostNote,
        _ => Action::PostMessage,
    }
}

/// Returns the file that an earlier attempt of the same request posted, if `receipt` is that attempt's.
async fn posted_file(state: &AppState, identity: &Identity, receipt: &ReceiptBody) -> Result<Option<FileId>, Problem> {
    let (true, Some(conversation), Some(seq)) = (receipt.repeated, receipt.conversation, receipt.seq) else {
        return Ok(None);
    };
    let (after, limit) = (seq - 1, 1);
    let mut entries = state
        .query(
            identity.tenant,
            query::Entries {
                conversation,
                after,
                limit,
            },
        )
        .await?;
    match entries.pop().map(|entry| entry.kind) {
        Some(EntryKind::File { file, .. }) => Ok(Some(file)),
        _ => Err(unknown()),
    }
}

/// Makes the rejection of a new file retryable if the tenant has no room for it. Check the file's own size first.
pub(crate) fn retry_if_full(problem: Problem) -> Problem {
    match problem.code {
        "too_large" | "too_many_uploads" | "quota_exceeded" => Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "file_store_unavailable",
            problem.detail,
        ),
        _ => problem,
    }
}

/// Deletes an upload that can never be finished, either because it was rejected or because the client never received
/// its ID.
pub(crate) async fn abort_upload(state: &AppState, identity: &Identity, file: FileId) {
    let command = Command::RemoveFile { file };
    if let Err(problem) = state.submit(identity, RequestKey::own(), command).await {
        tracing::debug!(%file, why = problem.detail, "failed to delete an aborted upload; it expires after a day");
    }
}

/// Appends `body` at `offset` to an upload whose total size is `bytes`. Returns the new offset.
async fn append_body(
    state: &AppState,
    identity: &Identity,
    (file, bytes, offset): (FileId, u64, u64),
    body: Body,
) -> Result<u64, Problem> {
    let (mut received, mut part) = (offset, Vec::new());
    let (mut body, mut has_ended) = (body.into_data_stream(), false);
    loop {
        let missing = bytes - received;
        if part.len() as u64 > missing {
            let detail = format!("the data exceeds the upload's declared length of {bytes} bytes");
            return Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "body_too_large", detail));
        }
        let wanted = missing.min(FILE_PART_MAX_BYTES as u64) as usize;
        if wanted == 0 {
            return Ok(received);
        }
        // The last part completes the file, so it is stored only when no excess data can follow.
        if part.len() >= wanted && (has_ended || (wanted as u64) < missing) {
            let rest = part.split_off(wanted);
            let (offset, content) = (received, Blob(std::mem::replace(&mut part, rest).into()));
            let command = Command::AppendFile { file, offset, content };
            let _ = state.submit(identity, RequestKey::own(), command).await?;
            received += wanted as u64;
            continue;
        }
        match timeout(UPLOAD_IDLE_TIMEOUT, body.next()).await {
            Ok(Some(Ok(some))) => part.extend_from_slice(&some),
            Ok(None) if part.len() == wanted => has_ended = true,
            // Complete parts stay stored, so that another request can resume the upload.
            Ok(Some(Err(_)) | None) | Err(_) => return Ok(received),
        }
    }
}

/// Scans a fully received upload, copies it to the object store if there is one, and posts it to its conversation. Safe
/// to retry after a failure.
async fn finish(state: &AppState, identity: &Identity, file: FileId) -> Result<UploadResponse, Problem> {
    finish_once(state, identity, file, RequestKey::own()).await
}

/// Like [`finish`], but posts nothing if a file was already posted under `key`.
async fn finish_once(
    state: &AppState,
    identity: &Identity,
    file: FileId,
    key: RequestKey,
) -> Result<UploadResponse, Problem> {
    let FileState::Uploading(upload) = find(state, identity.tenant, file).await? else {
        return Err(unknown());
    };
    // An upload can stay open for a day, so the access that began it may have ended.
    let permitted = state.authorize(identity, action_of(&upload.role), upload.conversation);
    let view = match permitted.await {
        Ok(view) => view,
        Err(problem) => {
            if problem.status == 403 || problem.status == 404 {
                abort_upload(state, identity, file).await;
            }
            return Err(problem);
        }
    };
    let turn = state.extension::<Arc<FileService>>().acquire_permit().await?;
    let (mut sum, mut kept) = (Sha256::new(), Vec::new());
    for offset in parts(upload.bytes) {
        let part = part(state, identity.tenant, file, offset).await?;
        sum.update(&part.0);
        if offset == 0 || turn.is_some() {
            kept.push(part);
        }
    }
    let whose = FileRef {
        tenant: identity.tenant,
        conversation: upload.conversation,
        file,
    };
    let first: &[u8] = kept.first().map_or(&[], |Blob(first)| first);
    if let Err(problem) = widget_limits::check(state, identity, &view, &upload.name, upload.bytes, Some(first)).await {
        if problem.retry_after_ms.is_none() {
            abort_upload(state, identity, file).await;
        }
        return Err(problem);
    }
    scan(state, identity, &whose, &kept).await?;
    let elsewhere = copy_to_store(state, &whose, &kept).await?;
    let media_type = media_type(first);
    drop((kept, turn));
    let command = Command::FinishFile {
        file,
        media_type: media_type.to_owned(),
        sha256: sum.finalize().into(),
        elsewhere,
    };
    let axum::Json(receipt) = state.submit(identity, key, command).await?;
    Ok(UploadResponse {
        file,
        receipt,
        media_type: media_type.to_owned(),
    })
}

/// Copies a file to the object store. Returns `false` if it must stay in the cluster.
pub(crate) async fn copy_to_store(state: &AppState, whose: &FileRef, parts: &[Blob]) -> Result<bool, Problem> {
    Ok(match &state.extension::<Arc<FileService>>().store {
        // An empty object has no byte range to read.
        Some(store) if !parts.is_empty() => store.put(whose, &key(state, whose).await?, parts).await,
        _ => false,
    })
}

/// Scans an upload if a virus scanner is configured. An infected upload is deleted and rejected.
pub(crate) async fn scan(
    state: &AppState,
    identity: &Identity,
    whose: &FileRef,
    parts: &[Blob],
) -> Result<(), Problem> {
    let Some(scanner) = &state.extension::<Arc<FileService>>().scanner else {
        return Ok(());
    };
    let FileRef { tenant, file, .. } = whose;
    let result = scanner.scan(parts).await;
    match &result {
        ScanResult::Clean => {}
        ScanResult::Infected(found) => {
            tracing::warn!(%tenant, conversation = %whose.conversation, %file, found, "rejected an infected file");
            abort_upload(state, identity, *file).await;
        }
        ScanResult::Unavailable(why) => {
            tracing::warn!(%tenant, %file, why, taken = scanner.clamd_fail_open, "virus scan failed");
        }
    }
    verdict(scanner, &result)
}

/// Returns the error, if any, with which a scan's result rejects an upload.
pub(crate) fn verdict(scanner: &Scanner, result: &ScanResult) -> Result<(), Problem> {
    match result {
        ScanResult::Infected(found) => {
            let detail = format!("the file was rejected because the virus scanner detected {found}");
            Err(Problem::unprocessable("file_infected", detail))
        }
        ScanResult::Unavailable(_) if !scanner.clamd_fail_open => {
            let detail = "the virus scanner is unavailable; try again later";
            Err(Problem::new(
                StatusCode::SERVICE_UNAVAILABLE,
                SCANNER_UNAVAILABLE,
                detail,
            ))
        }
        ScanResult::Clean | ScanResult::Unavailable(_) => Ok(()),
    }
}

/// Detects a file's media type from its leading bytes. The type that the client declares is not trusted.
pub(crate) fn media_type(first: &[u8]) -> &'static str {
    match infer::get(first) {
        Some(known) => crate::audio::audio_type(known.mime_type(), first).unwrap_or(known.mime_type()),
        None if std::str::from_utf8(first).is_ok_and(|text| !text.contains('\0')) => "text/plain",
        None => "application/octet-stream",
    }
}

/// Looks up an unfinished upload. Fails with `unknown_file` if it does not exist or `identity` did not start it.
async fn own_upload(state: &AppState, identity: &Identity, file: FileId) -> Result<Upload, Problem> {
    match find(state, identity.tenant, file).await? {
        FileState::Uploading(upload) if upload.by == identity.principal() => Ok(upload),
        _ => Err(unknown()),
    }
}

/// Returns the offset of a resumable upload (tus 1.0).
///
/// If all bytes have been received but the upload is not finished, this request finishes it.
///
/// # Errors
///
/// Returns 404 if the upload does not exist or belongs to another caller. Finishing the upload fails with 422 if the
/// file is infected, or 503 if it cannot be scanned.
#[utoipa::path(
    head, path = "/v1/files/{file}", tag = "files",
    params(("file" = String, Path, description = "`file_…`")),
    responses((status = 200, description = "`Upload-Offset` is the number of bytes stored", headers(("Upload-Offset" = u64), ("Upload-Length" = u64)))),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:write")),
        ("x-audit" = json!("none"))
    )
)]
pub async fn upload_state(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(file): PathParams<FileId>,
) -> Result<Response, Problem> {
    let found = find(&state, identity.tenant, file).await?;
    if let FileState::Uploading(upload) = &found
        && upload.by == identity.principal()
        && upload.received == upload.bytes
    {
        // An earlier request stored the last part but failed before finishing the upload.
        finish(&state, &identity, file).await?;
    }
    let (received, bytes) = match found {
        FileState::Uploading(upload) if upload.by == identity.principal() => (upload.received, upload.bytes),
        // The response to the last part may have been lost.
        FileState::Whole(head) if head.by == identity.principal() => (head.bytes, head.bytes),
        _ => return Err(unknown()),
    };
    let headers = [
        (UPLOAD_OFFSET, received.to_string()),
        (UPLOAD_LENGTH, bytes.to_string()),
        (header::CACHE_CONTROL, "no-store".to_owned()),
    ];
    Ok(with_tus_headers(StatusCode::OK, headers))
}

/// Appends data to a resumable upload (tus 1.0).
///
/// When the last byte arrives, the file is posted to its conversation. If the caller may no longer post there, the upload
/// is deleted, and the request fails with 403 `forbidden` or 404 `unknown_conversation`.
///
/// # Errors
///
/// - 404 `unknown_file` if the upload does not exist or belongs to another caller.
/// - 409 `wrong_offset` if `Upload-Offset` differs from the number of bytes stored.
/// - 413 `body_too_large` if the data exceeds the upload's `Upload-Length`.
/// - 422 `file_type_not_allowed` if widgets limit the types of files, and the content does not match the file's name.
/// - 422 `file_infected` if the virus scanner detects malware.
/// - 503 `scanner_unavailable` if the file cannot be scanned.
#[utoipa::path(
    patch, path = "/v1/files/{file}", tag = "files",
    params(("file" = String, Path, description = "`file_…`"), ("Upload-Offset" = u64, Header, description = "The byte offset at which the body starts")),
    request_body(content = Vec<u8>, content_type = "application/offset+octet-stream"),
    responses((status = 204, description = "`Upload-Offset` is the number of bytes stored", headers(("Upload-Offset" = u64)))),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:write")),
        ("x-audit" = json!("none"))
    )
)]
pub async fn resume_upload(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(file): PathParams<FileId>,
    request: Request,
) -> Result<Response, Problem> {
    let offset = number(request.headers(), &UPLOAD_OFFSET);
    let upload = own_upload(&state, &identity, file).await?;
    if offset != Some(upload.received) {
        let detail = format!(
            "`Upload-Offset` must be {}, the number of bytes stored so far",
            upload.received
        );
        return Err(Problem::new(StatusCode::CONFLICT, "wrong_offset", detail));
    }
    let at = (file, upload.bytes, upload.received);
    let received = append_body(&state, &identity, at, streamed(request)).await?;
    if received == upload.bytes {
        finish(&state, &identity, file).await?;
    }
    Ok(with_tus_headers(
        StatusCode::NO_CONTENT,
        [(UPLOAD_OFFSET, received.to_string())],
    ))
}

/// Returns a signed download link that is valid for one hour.
///
/// # Errors
///
/// Returns 404 `unknown_file` if the file does not exist or the caller cannot see its conversation.
#[utoipa::path(
    get, path = "/v1/files/{file}/link", tag = "files",
    params(("file" = String, Path, description = "`file_…`")),
    responses((status = 200, body = FileLink)),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:read")),
        ("x-audit" = json!("read: download_file"))
    )
)]
pub async fn link(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(file): PathParams<FileId>,
) -> Reply<FileLink> {
    visible_file(&state, &identity, file).await?;
    sign_link(&state, identity.tenant, file, None).await.map(axum::Json)
}

/// Returns a download link for a file, or for the attachment `part` inside a file that is an email.
pub(crate) async fn sign_link(
    state: &AppState,
    tenant: TenantId,
    file: FileId,
    part: Option<String>,
) -> Result<FileLink, Problem> {
    let key = state.signing_key(tenant, link_key(tenant)).await?;
    let exp = unix_now_s() + LINK_TTL_S;
    let signed = LinkClaims { file, part, exp }.sign(tenant, &key);
    let signed = signed.map_err(|_| Problem::internal())?;
    Ok(FileLink {
        url: format!("/v1/files/{file}?link={signed}"),
        until_ms: exp * 1_000,
    })
}

/// Creates the tenant's key for signing download links, unless it already exists.
///
/// Call this before messaging a recipient through a channel. Channels send files as links from [`signed_url`], which
/// cannot create the key.
///
/// # Errors
///
/// Returns an error if the key cannot be stored in the cluster metadata.
pub async fn ensure_link_key(state: &AppState, tenant: TenantId) -> Result<(), Problem> {
    state.signing_key(tenant, link_key(tenant)).await.map(drop)
}

/// Returns the content of a complete file, without checking access.
///
/// # Errors
///
/// Returns an error if the file does not exist, or if the cluster or the object store is unavailable.
pub async fn read_content(state: &AppState, tenant: TenantId, file: FileId) -> Result<Vec<u8>, Problem> {
    let FileState::Whole(head) = find(state, tenant, file).await? else {
        return Err(unknown());
    };
    let range = (0, head.bytes);
    let stored = match head.elsewhere {
        true => Some(open(state, tenant, &head, range).await?),
        false => None,
    };
    let mut chunks = Box::pin(stream(state.clone(), tenant, file, stored, range));
    let mut content = Vec::new();
    while let Some(chunk) = chunks.next().await {
        content.extend_from_slice(&chunk.map_err(|error| store_unavailable(&error.to_string()))?);
    }
    Ok(content)
}

/// Returns an absolute download URL for `file` that works without a token for `for_s` seconds.
///
/// `origin` has no trailing slash. Returns `None` if the tenant has no signing key yet.
pub fn signed_url(keys: &Unsealer, origin: &str, tenant: TenantId, file: FileId, for_s: u64) -> Option<String> {
    let key = keys.token_key(tenant, &link_key(tenant)).ok()??;
    let exp = unix_now_s() + for_s;
    let signed = LinkClaims { file, part: None, exp }.sign(tenant, &key).ok()?;
    Some(format!("{origin}/v1/files/{file}?link={signed}"))
}

/// Returns the metadata of a complete file that `identity` may read.
///
/// # Errors
///
/// Returns 404 `unknown_file` if the file does not exist or is not visible. Also fails if the cluster is unavailable.
pub async fn visible_file(state: &AppState, identity: &Identity, file: FileId) -> Result<FileHead, Problem> {
    let FileState::Whole(head) = find(state, identity.tenant, file).await? else {
        return Err(unknown());
    };
    let permitted = state.authorize_read(identity, head.conversation).await;
    permitted.map_err(|problem| if problem.status == 404 { unknown() } else { problem })?;
    match head.staff_only && identity.customer().is_some() {
        true => Err(unknown()),
        false => Ok(head),
    }
}

/// Downloads a file or a byte range of it.
///
/// Audio, video, and PNG, JPEG, GIF and WebP images are served inline. All other types are served as attachments.
///
/// # Errors
///
/// - 401 `link_invalid` if the signed link is invalid or expired.
/// - 404 `unknown_file` if the file does not exist or the caller cannot see its conversation.
/// - 416 `bad_range` if `Range` is outside the file.
/// - 503 `file_store_unavailable` if the object store is unavailable.
#[utoipa::path(
    get, path = "/v1/files/{file}", tag = "files",
    params(("file" = String, Path, description = "`file_…`"), DownloadParams),
    responses(
        (status = 200, description = "The whole file", content_type = "application/octet-stream", body = Vec<u8>),
        (status = 206, description = "The requested byte range", content_type = "application/octet-stream", body = Vec<u8>)
    ),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("sometimes: download_file")))
)]
pub async fn download(
    State(state): State<AppState>,
    PathParams(file): PathParams<FileId>,
    QueryParams(DownloadParams { link }): QueryParams<DownloadParams>,
    request: Request,
) -> Result<Response, Problem> {
    let (mut parts, _) = request.into_parts();
    let (tenant, head) = match link {
        Some(link) => {
            // A link needs no token, so a visitor could otherwise download through it without limit.
            abuse::charge_address(None, Budget::Requests)?;
            let wrong = || {
                Problem::unauthenticated(
                    "link_invalid",
                    "the download link has expired or is not valid for this file; request a new link",
                )
            };
            let (tenant, signed) = tenant_of(&link).ok_or_else(wrong)?;
            let key = state.token_key(tenant, &link_key(tenant))?;
            let decoded = key.and_then(|key| LinkClaims::read(signed, &key));
            let claims = decoded.filter(|decoded| decoded.file == file).ok_or_else(wrong)?;
            if let Some(part) = claims.part {
                return download_part(&state, tenant, file, part).await;
            }
            match find(&state, tenant, file).await? {
                FileState::Whole(head) => (tenant, head),
                FileState::Uploading(_) => return Err(unknown()),
            }
        }
        None => {
            let Caller(identity) = Caller::from_request_parts(&mut parts, &state).await?;
            let head = visible_file(&state, &identity, file).await?;
            state.audit_read(&identity, "download_file", file.to_string()).await?;
            (identity.tenant, head)
        }
    };
    let etag = format!(
        "\"{}\"",
        head.sha256.iter().map(|byte| format!("{byte:02x}")).collect::<String>()
    );
    let same = |name| {
        parts
            .headers
            .get(name)
            .is_none_or(|value| value.as_bytes() == etag.as_bytes())
    };
    let wanted = parts.headers.get(header::RANGE).filter(|_| same(header::IF_RANGE));
    let range = wanted.and_then(|value| range(value.to_str().ok()?, head.bytes));
    let Some((from, until)) = range.unwrap_or(Some((0, head.bytes))) else {
        let detail = format!(
            "the requested byte range is outside the file, which is {} bytes long",
            head.bytes
        );
        return Err(Problem::new(StatusCode::RANGE_NOT_SATISFIABLE, "bad_range", detail));
    };
    let stored = match head.elsewhere {
        true => Some(open(&state, tenant, &head, (from, until)).await?),
        false => None,
    };
    let mut response = Response::new(Body::from_stream(stream(state, tenant, file, stored, (from, until))));
    if range.is_some() {
        *response.status_mut() = StatusCode::PARTIAL_CONTENT;
    }
    let place = format!("bytes {from}-{}/{}", until.saturating_sub(1), head.bytes);
    let headers = [
        (header::CONTENT_LENGTH, (until - from).to_string()),
        (header::ETAG, etag.clone()),
        (header::ACCEPT_RANGES, "bytes".to_owned()),
    ];
    let headers = headers.into_iter().chain(content_headers(&head.name, &head.media_type));
    let of_range = range.map(|_| (header::CONTENT_RANGE, place));
    for (name, value) in headers.chain(of_range) {
        response
            .headers_mut()
            .extend(value.parse().ok().map(|value| (name, value)));
    }
    Ok(response)
}

/// Serves the attachment `part` inside a file that is an email.
async fn download_part(state: &AppState, tenant: TenantId, file: FileId, part: String) -> Result<Response, Problem> {
    let found = inspect(state, tenant, file, move |raw| crate::eml::attachment(raw, &part)).await?;
    let headers = content_headers(&clean_name(&found.name), media_type(&found.content));
    Ok((headers, found.content).into_response())
}

/// Reads a whole file and passes it to `work` on a blocking thread. It does not check access.
pub(crate) async fn inspect<T: Send + 'static>(
    state: &AppState,
    tenant: TenantId,
    file: FileId,
    work: impl FnOnce(Vec<u8>) -> Result<T, Problem> + Send + 'static,
) -> Result<T, Problem> {
    let _permit = state.extension::<Arc<FileService>>().wait_for_permit().await?;
    let content = read_content(state, tenant, file).await?;
    let result = runtime::task::spawn_blocking(move || work(content)).await;
    result.map_err(|_| Problem::internal())?
}

/// Returns the headers that keep untrusted content from running on this origin.
fn content_headers(name: &str, media_type: &str) -> [(HeaderName, String); 5] {
    [
        (header::CONTENT_TYPE, media_type.to_owned()),
        (header::CONTENT_DISPOSITION, disposition(name, media_type)),
        (header::CACHE_CONTROL, "private, max-age=3600, immutable".to_owned()),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff".to_owned()),
        (
            header::CONTENT_SECURITY_POLICY,
            "default-src 'none'; sandbox".to_owned(),
        ),
    ]
}

/// Parses a `Range` header into a half-open range within a file of size `bytes`.
///
/// Returns `Some(None)` if the range is unsatisfiable, or `None` if the header is unsupported and the whole file should
/// be sent.
fn range(wanted: &str, bytes: u64) -> Option<Option<(u64, u64)>> {
    let (from, last) = wanted.strip_prefix("bytes=")?.split_once('-')?;
    let range = match (from.is_empty(), last.is_empty()) {
        (true, _) => (bytes.saturating_sub(last.parse().ok()?), bytes),
        (false, true) => (from.parse().ok()?, bytes),
        (false, false) => (
            from.parse().ok()?,
            last.parse::<u64>().ok()?.saturating_add(1).min(bytes),
        ),
    };
    Some(Some(range).filter(|(from, until)| from < until))
}

/// Returns the `Content-Disposition` header. Types that may contain scripts are downloaded instead of being rendered on
/// this origin.
fn disposition(name: &str, kind: &str) -> String {
    const INLINE_MEDIA_TYPES: [&str; 4] = ["image/png", "image/jpeg", "image/gif", "image/webp"];
    let shown = INLINE_MEDIA_TYPES.contains(&kind) || kind.starts_with("audio/") || kind.starts_with("video/");
    let how = if shown { "inline" } else { "attachment" };
    let name: String = name
        .bytes()
        .map(|byte| match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'.' | b'-' | b'_' => char::from(byte).to_string(),
            byte => format!("%{byte:02X}"),
        })
        .collect();
    format!("{how}; filename*=UTF-8''{name}")
}

/// Streams the bytes `from..until` of a file. If a read fails, the stream ends with an error, and the client can
/// request the rest from another node.
fn stream(
    state: AppState,
    tenant: TenantId,
    file: FileId,
    stored: Option<StoredFileReader>,
    (from, until): (u64, u64),
) -> impl futures::Stream<Item = Result<Bytes, std::io::Error>> {
    let part_of = FILE_PART_MAX_BYTES as u64;
    stream::try_unfold((state, stored, from), move |(state, mut stored, at)| async move {
        if at >= until {
            return Ok(None);
        }
        let offset = at / part_of * part_of;
        let bytes = match &mut stored {
            Some(stored) => stored.next().await?,
            None => {
                let read = part(&state, tenant, file, offset).await;
                Bytes::from_owner(read.map_err(|problem| std::io::Error::other(problem.detail))?.0)
            }
        };
        let last = (until - offset).min(bytes.len() as u64) as usize;
        let some = bytes.slice((at - offset) as usize..last);
        Ok(Some((some, (state, stored, offset + last as u64))))
    })
}

fn store_unavailable(why: &str) -> Problem {
    tracing::warn!(why, "object store is unavailable");
    let detail = "the object store that holds this file is unavailable; try again later";
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "file_store_unavailable", detail)
}

fn no_store() -> Problem {
    store_unavailable("the file is in an object store, but this node has none configured")
}

/// Opens a reader for a byte range of a file in the object store.
async fn open(
    state: &AppState,
    tenant: TenantId,
    head: &FileHead,
    range: (u64, u64),
) -> Result<StoredFileReader, Problem> {
    let store = state
        .extension::<Arc<FileService>>()
        .store
        .as_ref()
        .ok_or_else(no_store)?;
    let whose = file_owner(tenant, head);
    let key = key(state, &whose).await?;
    let opened = store.open((whose, key), range, head.bytes).await;
    let opened = opened.map_err(|error| store_unavailable(&format!("{error:#}")))?;
    opened.ok_or_else(|| {
        tracing::error!(%tenant, file = %head.file, "file is missing from the object store");
        unknown()
    })
}

/// Returns the cipher that encrypts the file in the object store. It uses the key of the file's conversation.
async fn key(state: &AppState, whose: &FileRef) -> Result<Cipher, Problem> {
    let key = query::ConversationKey(whose.conversation);
    let key = state.query(whose.tenant, key).await?.ok_or_else(unknown)?;
    Ok(Cipher::new(&key))
}

fn file_owner(tenant: TenantId, head: &FileHead) -> FileRef {
    FileRef {
        tenant,
        conversation: head.conversation,
        file: head.file,
    }
}

/// Finds the copies of a file in other conversations, which are deleted with it. The feature that makes them installs it.
#[derive(Clone, Copy)]
pub struct CopyFinder(pub FindCopies);

/// The function of a [`CopyFinder`].
pub type FindCopies = for<'a> fn(&'a AppState, TenantId, &'a FileHead) -> BoxFuture<'a, Result<Vec<FileHead>, Problem>>;

/// Deletes a file or cancels an upload.
///
/// Supervisors can delete a file's contents. Its entry remains in the transcript. A file that was moved to a new
/// conversation is deleted in both. Any caller can cancel their own
/// unfinished upload (tus 1.0 termination), or delete a file that they staged and have not sent.
///
/// # Errors
///
/// - 403 `forbidden` if the file is finished and the caller is not a supervisor.
/// - 404 `unknown_file` if the file does not exist or is not visible to the caller.
/// - 409 `legal_hold` if the conversation of the file or of a copy is under a legal hold.
/// - 503 `file_store_unavailable` if the object store is unavailable.
#[utoipa::path(
    delete, path = "/v1/files/{file}", tag = "files",
    params(("file" = String, Path, description = "`file_…`")),
    responses((status = 204, description = "The file or upload was deleted")),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:write | data:erase")),
        ("x-audit" = json!("sometimes: delete_file"))
    )
)]
pub async fn remove(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(file): PathParams<FileId>,
) -> Result<Response, Problem> {
    match find(&state, identity.tenant, file).await? {
        FileState::Uploading(upload) if upload.by == identity.principal() => {
            // Only a fully received upload can have been copied to the object store.
            if upload.received == upload.bytes {
                let whose = FileRef {
                    tenant: identity.tenant,
                    conversation: upload.conversation,
                    file,
                };
                remove_object(&state, &whose).await?;
            }
            let command = Command::RemoveFile { file };
            let _ = state.submit(&identity, RequestKey::own(), command).await?;
        }
        FileState::Uploading(_) => return Err(unknown()),
        FileState::Whole(_) => {
            let head = visible_file(&state, &identity, file).await?;
            if !head.staged || head.by != identity.principal() {
                identity.require(Permission::DataErase)?;
            }
            Box::pin(delete_with_copies(&state, &identity, head)).await?;
        }
    }
    Ok(with_tus_headers(StatusCode::NO_CONTENT, []))
}

async fn delete_with_copies(state: &AppState, identity: &Identity, head: FileHead) -> Result<(), Problem> {
    let mut files = match state.extensions.get::<CopyFinder>().copied() {
        Some(CopyFinder(find_copies)) if !head.staged => find_copies(state, identity.tenant, &head).await?,
        _ => Vec::new(),
    };
    // The file itself comes last, so that an interrupted request can be retried.
    files.push(head);
    let affected = Vec::from_iter(files.iter().map(|file| HoldTarget::Conversation(file.conversation)));
    must_not_be_held(state, identity.tenant, &affected).await?;
    for file in &files {
        delete_file(state, identity, file).await?;
    }
    Ok(())
}

/// Deletes a finished file on behalf of `identity`, and records that in the audit log. It does not check access.
///
/// # Errors
///
/// Returns `legal_hold` if the file's conversation is held, and `file_store_unavailable` if the object store is
/// unavailable. Also fails if the cluster is unavailable.
pub async fn delete_file(state: &AppState, identity: &Identity, head: &FileHead) -> Result<(), Problem> {
    must_not_be_held(state, identity.tenant, &[HoldTarget::Conversation(head.conversation)]).await?;
    if head.elsewhere && state.extension::<Arc<FileService>>().store.is_none() {
        return Err(no_store());
    }
    // Delete the object first, so that the request can be retried if that fails. The store may also hold a copy of a
    // file that stayed in the cluster because the write timed out.
    remove_object(state, &file_owner(identity.tenant, head)).await?;
    let command = Command::DeleteFile {
        file: head.into(),
        by: identity.principal(),
    };
    state.submit(identity, RequestKey::own(), command).await.map(drop)
}

async fn remove_object(state: &AppState, whose: &FileRef) -> Result<(), Problem> {
    let Some(store) = &state.extension::<Arc<FileService>>().store else {
        return Ok(());
    };
    let removed = store.remove(whose).await;
    removed.map_err(|error| store_unavailable(&format!("{error:#}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_header_is_parsed() {
        assert_eq!(range("bytes=0-", 10), Some(Some((0, 10))));
        assert_eq!(range("bytes=3-4", 10), Some(Some((3, 5))));
        assert_eq!(range("bytes=-4", 10), Some(Some((6, 10))));
        assert_eq!(range("bytes=3-99", 10), Some(Some((3, 10))));
        assert_eq!(range("bytes=10-", 10), Some(None));
        assert_eq!(range("lines=1-2", 10), None);
    }

    #[test]
    fn media_type_is_detected() {
        assert_eq!(media_type(b"\x89PNG\r\n\x1a\n0000"), "image/png");
        assert_eq!(media_type("grüezi".as_bytes()), "text/plain");
        assert_eq!(media_type(&[0, 1, 2, 255]), "application/octet-stream");
    }
}
