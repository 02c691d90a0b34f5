//! Files in conversations. They come in one request, or in several by tus 1.0 (<https://tus.io/protocols/resumable-upload>), which many
//! libraries speak: an upload that was broken off goes on by way of any node.

use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{FromRequestParts, Request, State};
use axum::http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use engine::http::caller::Caller;
use engine::http::input::{PathParams, QueryParams};
use engine::metadata::ClusterMetadata;
use engine::query::{self, FileState};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::service::signed::{SignedToken, tenant_of};
use engine::store::tables::{Cipher, FileRef};
use engine::{AppState, Reply};
use futures::{StreamExt, stream};
use protocol::access::{Action, Identity};
use protocol::token::unix_now_s;
use routing::command::Command;
use routing::files::{Blob, FileHead, Upload, parts};
use routing::ids::{ConversationId, FileId, TenantId};
use routing::limits::{FILE_MAX_BYTES, FILE_PART_MAX_BYTES};
use runtime::clock;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::sync::Arc;
use tokio::time::timeout;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::FileService;
use crate::scanner::ScanResult;
use crate::store::StoredFileReader;

/// The version of tus that is spoken here.
const TUS_VERSION: &str = "1.0.0";
const TUS_RESUMABLE: HeaderName = HeaderName::from_static("tus-resumable");
const UPLOAD_OFFSET: HeaderName = HeaderName::from_static("upload-offset");
const UPLOAD_LENGTH: HeaderName = HeaderName::from_static("upload-length");
const UPLOAD_METADATA: HeaderName = HeaderName::from_static("upload-metadata");
/// The next bytes of an upload have to come in this time; what has come by then is kept.
const UPLOAD_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a link can be used.
const LINK_TTL_S: u64 = 3_600;
/// Code of the refusal of a file that could not be scanned.
const SCANNER_UNAVAILABLE: &str = "scanner_unavailable";

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(create_upload))
        .routes(routes!(download, upload_state, resume_upload, remove))
        .routes(routes!(link))
}

/// How a file is called.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct UploadParams {
    /// Its name, at most 64 bytes; `file` unless given.
    pub name: Option<String>,
}

/// A file that is there.
#[derive(Debug, Serialize, ToSchema)]
pub struct UploadResponse {
    /// Which.
    pub file: FileId,
    /// The acknowledgement of its entry in the conversation.
    pub receipt: ReceiptBody,
    /// What its bytes are, told from themselves.
    pub media_type: String,
}

/// An address from which a browser has a file without a token.
#[derive(Debug, Serialize, ToSchema)]
pub struct FileLink {
    /// At any node.
    pub url: String,
    /// Until then, Unix milliseconds.
    pub until_ms: u64,
}

/// Proof of who may have a file.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct DownloadParams {
    /// Of a link; otherwise a token is needed.
    pub link: Option<String>,
}

/// What a link says.
#[derive(Debug, Serialize, Deserialize)]
struct LinkClaims {
    file: FileId,
    exp: u64,
}

impl SignedToken for LinkClaims {}

fn link_key(tenant: TenantId) -> String {
    format!("files.{tenant}")
}

fn unknown() -> Problem {
    Problem::not_found("unknown_file", "there is no such file")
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

/// The name in the metadata of tus: `filename <Base64>`, among others.
fn metadata_filename(headers: &HeaderMap) -> Option<String> {
    let all = headers.get(UPLOAD_METADATA)?.to_str().ok()?;
    let words = all.split(',').filter_map(|pair| pair.trim().split_once(' '));
    let (_, name) = words.into_iter().find(|(key, _)| ["filename", "name"].contains(key))?;
    String::from_utf8(STANDARD.decode(name.trim()).ok()?).ok()
}

/// So that it has room: the end, where its kind is, stays.
fn truncate_name(name: &str) -> String {
    let name: String = name
        .chars()
        .filter(|c| !c.is_control() && *c != '/' && *c != '\\')
        .collect();
    let mut from = name.len().saturating_sub(routing::limits::NAME_MAX_BYTES);
    while !name.is_char_boundary(from) {
        from += 1;
    }
    match &name[from..] {
        "" => "file".to_owned(),
        name => name.to_owned(),
    }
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

/// Sends a file into a conversation. The body is the file, with its `Content-Length`. With `Tus-Resumable: 1.0.0` and `Upload-Length` it only
/// begins: the answer's `Location` takes the bytes.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/files", tag = "files",
    params(("conversation" = String, Path, description = "`conv_…`"), UploadParams),
    request_body(content = Vec<u8>, content_type = "application/octet-stream"),
    responses((status = 201, description = "All of it is there, or the upload has begun", body = UploadResponse, headers(("Location" = String))))
)]
pub async fn create_upload(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
    QueryParams(UploadParams { name }): QueryParams<UploadParams>,
    request: Request,
) -> Result<Response, Problem> {
    state.authorize(&identity, Action::PostMessage, conversation).await?;
    let headers = request.headers();
    let is_tus = headers.contains_key(TUS_RESUMABLE);
    let length = if is_tus { UPLOAD_LENGTH } else { header::CONTENT_LENGTH };
    let Some(bytes) = number(headers, &length) else {
        let detail = format!("say how long the file is, in `{length}`");
        return Err(Problem::new(StatusCode::LENGTH_REQUIRED, "length_required", detail));
    };
    if bytes > FILE_MAX_BYTES {
        let detail = format!("a file has at most {FILE_MAX_BYTES} bytes");
        return Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "body_too_large", detail));
    }
    let file = FileId(clock::new_id());
    let command = Command::BeginFile {
        file,
        conversation,
        by: identity.principal(),
        name: truncate_name(&name.or_else(|| metadata_filename(headers)).unwrap_or_default()),
        bytes,
    };
    let _ = state.submit(&identity, RequestKey::own(), command).await?;
    let location = (header::LOCATION, format!("/v1/files/{file}"));
    if is_tus {
        return Ok(with_tus_headers(StatusCode::CREATED, [location]));
    }
    let received = append_body(&state, &identity, (file, bytes, 0), request.into_body()).await?;
    if received != bytes {
        abort_upload(&state, &identity, file).await;
        return Err(Problem::bad_request("body_unreadable", "the body ended early"));
    }
    let sent = finish(&state, &identity, file).await;
    let is_undone = |problem: &Problem| [SCANNER_UNAVAILABLE, "overloaded"].contains(&problem.code);
    if sent.as_ref().is_err_and(is_undone) {
        abort_upload(&state, &identity, file).await;
    }
    Ok((StatusCode::CREATED, [location], axum::Json(sent?)).into_response())
}

/// Has a file said in a conversation that is here as a whole.
pub async fn store_attachment(
    state: &AppState,
    identity: &Identity,
    conversation: ConversationId,
    name: &str,
    content: Bytes,
) -> Result<(), Problem> {
    let (file, bytes) = (FileId(clock::new_id()), content.len() as u64);
    if !(1..=FILE_MAX_BYTES).contains(&bytes) {
        return Err(Problem::unprocessable(
            "too_large",
            format!("a file has 1 to {FILE_MAX_BYTES} bytes"),
        ));
    }
    let command = Command::BeginFile {
        file,
        conversation,
        by: identity.principal(),
        name: truncate_name(name),
        bytes,
    };
    let _ = state.submit(identity, RequestKey::own(), command).await?;
    append_body(state, identity, (file, bytes, 0), Body::from(content)).await?;
    let sent = finish(state, identity, file).await;
    if sent.is_err() {
        abort_upload(state, identity, file).await;
    }
    sent.map(drop)
}

/// Removes an upload that nobody is to finish: it is refused, or its sender was not told which file it is and will send it anew.
async fn abort_upload(state: &AppState, identity: &Identity, file: FileId) {
    let command = Command::RemoveFile { file, bytes: 0 };
    if let Err(problem) = state.submit(identity, RequestKey::own(), command).await {
        tracing::debug!(%file, why = problem.detail, "an upload that nobody is to finish stays for a day");
    }
}

/// Appends what comes, from `offset` on; so many bytes are there at the end.
async fn append_body(
    state: &AppState,
    identity: &Identity,
    (file, bytes, offset): (FileId, u64, u64),
    body: Body,
) -> Result<u64, Problem> {
    let (mut received, mut part) = (offset, Vec::new());
    let mut body = body.into_data_stream();
    loop {
        let wanted = (bytes - received).min(FILE_PART_MAX_BYTES as u64) as usize;
        if wanted == 0 {
            return Ok(received);
        }
        if part.len() >= wanted {
            let rest = part.split_off(wanted);
            let (offset, content) = (received, Blob(std::mem::replace(&mut part, rest).into()));
            let command = Command::AppendFile { file, offset, content };
            let _ = state.submit(identity, RequestKey::own(), command).await?;
            received += wanted as u64;
            continue;
        }
        match timeout(UPLOAD_IDLE_TIMEOUT, body.next()).await {
            Ok(Some(Ok(some))) => part.extend_from_slice(&some),
            // What is whole is kept: the rest may come with another request.
            Ok(Some(Err(_)) | None) | Err(_) => return Ok(received),
        }
    }
}

/// Looks at a file that has come, brings it to where it is to be, and has it said in its conversation. May be done again.
async fn finish(state: &AppState, identity: &Identity, file: FileId) -> Result<UploadResponse, Problem> {
    let FileState::Uploading(upload) = find(state, identity.tenant, file).await? else {
        return Err(unknown());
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
    scan(state, identity, &whose, &kept).await?;
    let elsewhere = match &state.extension::<Arc<FileService>>().store {
        Some(store) => store.put(&whose, &key(state, &whose).await?, &kept).await,
        None => false,
    };
    let media_type = media_type(kept.first().map_or(&[], |Blob(first)| first));
    drop((kept, turn));
    let command = Command::FinishFile {
        file,
        media_type: media_type.to_owned(),
        sha256: sum.finalize().into(),
        elsewhere,
    };
    let axum::Json(receipt) = state.submit(identity, RequestKey::own(), command).await?;
    Ok(UploadResponse {
        file,
        receipt,
        media_type: media_type.to_owned(),
    })
}

/// Refuses what must not come to anybody. It is gone then.
async fn scan(state: &AppState, identity: &Identity, whose: &FileRef, parts: &[Blob]) -> Result<(), Problem> {
    let Some(scanner) = &state.extension::<Arc<FileService>>().scanner else {
        return Ok(());
    };
    let FileRef { tenant, file, .. } = whose;
    match scanner.scan(parts).await {
        ScanResult::Clean => Ok(()),
        ScanResult::Infected(found) => {
            tracing::warn!(%tenant, conversation = %whose.conversation, %file, found, "a file was refused: the scanner has found something");
            abort_upload(state, identity, *file).await;
            let detail = format!("the file is not safe: the scanner has found {found}");
            Err(Problem::unprocessable("file_infected", detail))
        }
        ScanResult::Unavailable(why) => {
            let taken = scanner.clamd_fail_open;
            tracing::warn!(%tenant, %file, why, taken, "a file was not scanned");
            let detail = "files cannot be scanned at the moment: try again";
            let refusal = Problem::new(StatusCode::SERVICE_UNAVAILABLE, SCANNER_UNAVAILABLE, detail);
            if taken { Ok(()) } else { Err(refusal) }
        }
    }
}

/// What the bytes are: nobody is believed who says it.
fn media_type(first: &[u8]) -> &'static str {
    match infer::get(first) {
        Some(known) => known.mime_type(),
        None if std::str::from_utf8(first).is_ok_and(|text| !text.contains('\0')) => "text/plain",
        None => "application/octet-stream",
    }
}

/// FileRef upload it is, as far as it has come.
async fn own_upload(state: &AppState, identity: &Identity, file: FileId) -> Result<Upload, Problem> {
    match find(state, identity.tenant, file).await? {
        FileState::Uploading(upload) if upload.by == identity.principal() => Ok(upload),
        _ => Err(unknown()),
    }
}

/// How much of an upload has come, by tus 1.0.
#[utoipa::path(
    head, path = "/v1/files/{file}", tag = "files",
    params(("file" = String, Path, description = "`file_…`")),
    responses((status = 200, description = "In `Upload-Offset`", headers(("Upload-Offset" = u64), ("Upload-Length" = u64))))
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
        // Whoever was to look at it has died before.
        finish(&state, &identity, file).await?;
    }
    let (received, bytes) = match found {
        FileState::Uploading(upload) if upload.by == identity.principal() => (upload.received, upload.bytes),
        // The answer to the last part may have been lost.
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

/// The next bytes of an upload, by tus 1.0. With the last of them the file is in its conversation.
#[utoipa::path(
    patch, path = "/v1/files/{file}", tag = "files",
    params(("file" = String, Path, description = "`file_…`"), ("Upload-Offset" = u64, Header, description = "Where they begin")),
    request_body(content = Vec<u8>, content_type = "application/offset+octet-stream"),
    responses((status = 204, description = "So many are there: `Upload-Offset`", headers(("Upload-Offset" = u64))))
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
            "the file has {} bytes so far: go on there, in `Upload-Offset`",
            upload.received
        );
        return Err(Problem::new(StatusCode::CONFLICT, "wrong_offset", detail));
    }
    let at = (file, upload.bytes, upload.received);
    let received = append_body(&state, &identity, at, request.into_body()).await?;
    if received == upload.bytes {
        finish(&state, &identity, file).await?;
    }
    Ok(with_tus_headers(
        StatusCode::NO_CONTENT,
        [(UPLOAD_OFFSET, received.to_string())],
    ))
}

/// An address of a file for a browser, for an hour.
#[utoipa::path(
    get, path = "/v1/files/{file}/link", tag = "files",
    params(("file" = String, Path, description = "`file_…`")),
    responses((status = 200, body = FileLink))
)]
pub async fn link(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(file): PathParams<FileId>,
) -> Reply<FileLink> {
    visible_file(&state, &identity, file).await?;
    let key = state.signing_key(identity.tenant, link_key(identity.tenant)).await?;
    let exp = unix_now_s() + LINK_TTL_S;
    let signed = LinkClaims { file, exp }.sign(identity.tenant, &key);
    let signed = signed.map_err(|_| Problem::internal())?;
    Ok(axum::Json(FileLink {
        url: format!("/v1/files/{file}?link={signed}"),
        until_ms: exp * 1_000,
    }))
}

/// Before somebody is written to by a channel: it tells them where files are ([`signed_url`]), and makes no keys.
pub async fn require_public_url(state: &AppState, tenant: TenantId) -> Result<(), Problem> {
    state.signing_key(tenant, link_key(tenant)).await.map(drop)
}

/// Where anybody can have a file for so many seconds, from this node if it has a public address; `None`: the tenant has no key for it yet, or no node has one.
pub fn signed_url(
    (directory, near): (&ClusterMetadata, u64),
    tenant: TenantId,
    file: FileId,
    for_s: u64,
) -> Option<String> {
    let (_, key) = directory.keys.get(&link_key(tenant))?;
    let staying = |(node, _): &(&u64, &String)| !directory.draining.contains(node);
    let mut staying = directory.nodes.iter().filter(staying);
    let first = staying.clone().next();
    let (_, node) = staying.find(|(node, _)| **node == near).or(first)?;
    let exp = unix_now_s() + for_s;
    let signed = LinkClaims { file, exp }.sign(tenant, key).ok()?;
    Some(format!("{}/v1/files/{file}?link={signed}", node.trim_end_matches('/')))
}

/// The file, if they may see its conversation.
async fn visible_file(state: &AppState, identity: &Identity, file: FileId) -> Result<FileHead, Problem> {
    let FileState::Whole(head) = find(state, identity.tenant, file).await? else {
        return Err(unknown());
    };
    let permitted = state.authorize_read(identity, head.conversation).await;
    permitted.map_err(|problem| if problem.status == 404 { unknown() } else { problem })?;
    Ok(head)
}

/// A file, or a part of it (`Range`). What browsers can show without harm is shown; everything else is saved.
#[utoipa::path(
    get, path = "/v1/files/{file}", tag = "files",
    params(("file" = String, Path, description = "`file_…`"), DownloadParams),
    responses(
        (status = 200, description = "All of it", content_type = "application/octet-stream", body = Vec<u8>),
        (status = 206, description = "What `Range` asks for", content_type = "application/octet-stream", body = Vec<u8>)
    )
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
            let wrong = || {
                Problem::unauthenticated(
                    "link_invalid",
                    "this link is over, or not of this file: ask for another",
                )
            };
            let (tenant, signed) = tenant_of(&link).ok_or_else(wrong)?;
            let key = state.backend.metadata().keys.get(&link_key(tenant)).cloned();
            let said = key.and_then(|(_, key)| LinkClaims::read(signed, &key));
            said.filter(|said| said.file == file).ok_or_else(wrong)?;
            match find(&state, tenant, file).await? {
                FileState::Whole(head) => (tenant, head),
                FileState::Uploading(_) => return Err(unknown()),
            }
        }
        None => {
            let Caller(identity) = Caller::from_request_parts(&mut parts, &state).await?;
            (identity.tenant, visible_file(&state, &identity, file).await?)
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
        let detail = format!("the file has {} bytes", head.bytes);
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
    let place = format!("bytes {from}-{}/{}", until - 1, head.bytes);
    let headers = [
        (header::CONTENT_TYPE, head.media_type.clone()),
        (header::CONTENT_LENGTH, (until - from).to_string()),
        (header::CONTENT_DISPOSITION, disposition(&head)),
        (header::ETAG, etag.clone()),
        (header::ACCEPT_RANGES, "bytes".to_owned()),
        (header::CACHE_CONTROL, "private, max-age=3600, immutable".to_owned()),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff".to_owned()),
        (
            header::CONTENT_SECURITY_POLICY,
            "default-src 'none'; sandbox".to_owned(),
        ),
    ];
    let of_range = range.map(|_| (header::CONTENT_RANGE, place));
    for (name, value) in headers.into_iter().chain(of_range) {
        response
            .headers_mut()
            .extend(value.parse().ok().map(|value| (name, value)));
    }
    Ok(response)
}

/// `Some(None)`: nothing of it is there. `None`: all of it is sent, as for whoever asks in a way that is not known here.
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

/// Whatever may hold a program is saved, and not shown in our name.
fn disposition(head: &FileHead) -> String {
    const INLINE_MEDIA_TYPES: [&str; 4] = ["image/png", "image/jpeg", "image/gif", "image/webp"];
    let kind = head.media_type.as_str();
    let shown = INLINE_MEDIA_TYPES.contains(&kind) || kind.starts_with("audio/") || kind.starts_with("video/");
    let how = if shown { "inline" } else { "attachment" };
    let name: String = head
        .name
        .bytes()
        .map(|byte| match byte {
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'.' | b'-' | b'_' => char::from(byte).to_string(),
            byte => format!("%{byte:02X}"),
        })
        .collect();
    format!("{how}; filename*=UTF-8''{name}")
}

/// Bytes as they are read; it ends early when the node cannot go on, and whoever reads asks another for the rest.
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
    tracing::warn!(why, "the store of files does not serve");
    let detail = "the store that has this file does not answer at the moment: try again";
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "file_store_unavailable", detail)
}

fn no_store() -> Problem {
    store_unavailable("a file is in a store, and none is configured here")
}

/// The bytes of a file that are not in the cluster.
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
        tracing::error!(%tenant, file = %head.file, "the store does not have this file");
        unknown()
    })
}

/// With which its bytes in the store are sealed.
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

/// Removes a file from wherever it is, which supervisors may; that there was one stays in its conversation. Or gives up an upload of one's
/// own, by tus 1.0.
#[utoipa::path(
    delete, path = "/v1/files/{file}", tag = "files",
    params(("file" = String, Path, description = "`file_…`")),
    responses((status = 204, description = "Nobody gets it any more"))
)]
pub async fn remove(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(file): PathParams<FileId>,
) -> Result<Response, Problem> {
    let (whose, bytes) = match find(&state, identity.tenant, file).await? {
        FileState::Uploading(upload) if upload.by == identity.principal() => {
            let whose = FileRef {
                tenant: identity.tenant,
                conversation: upload.conversation,
                file,
            };
            // Only what is whole may have been brought to the store.
            ((upload.received == upload.bytes).then_some(whose), 0)
        }
        FileState::Uploading(_) => return Err(unknown()),
        FileState::Whole(_) => {
            let head = visible_file(&state, &identity, file).await?;
            if !identity.oversees() {
                return Err(Problem::forbidden("only supervisors remove files"));
            }
            if head.elsewhere && state.extension::<Arc<FileService>>().store.is_none() {
                return Err(no_store());
            }
            // What is elsewhere takes no room here.
            let bytes = if head.elsewhere { 0 } else { head.bytes };
            (Some(file_owner(identity.tenant, &head)), bytes)
        }
    };
    // The store comes first: should it fail, the file is still known, and this can be done again. It may also have a copy of what the cluster
    // keeps, if it was slow to answer when that was sent.
    if let (Some(store), Some(whose)) = (&state.extension::<Arc<FileService>>().store, whose) {
        let removed = store.remove(&whose).await;
        removed.map_err(|error| store_unavailable(&format!("{error:#}")))?;
    }
    let command = Command::RemoveFile { file, bytes };
    let _ = state.submit(&identity, RequestKey::own(), command).await?;
    Ok(with_tus_headers(StatusCode::NO_CONTENT, []))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_read_as_browsers_write_them() {
        assert_eq!(range("bytes=0-", 10), Some(Some((0, 10))));
        assert_eq!(range("bytes=3-4", 10), Some(Some((3, 5))));
        assert_eq!(range("bytes=-4", 10), Some(Some((6, 10))));
        assert_eq!(range("bytes=3-99", 10), Some(Some((3, 10))));
        assert_eq!(range("bytes=10-", 10), Some(None));
        assert_eq!(range("lines=1-2", 10), None);
    }

    #[test]
    fn bytes_say_what_they_are_and_names_have_room() {
        assert_eq!(media_type(b"\x89PNG\r\n\x1a\n0000"), "image/png");
        assert_eq!(media_type("grüezi".as_bytes()), "text/plain");
        assert_eq!(media_type(&[0, 1, 2, 255]), "application/octet-stream");
        assert_eq!(truncate_name("../../etc/passwd\n"), "....etcpasswd");
        assert_eq!(
            (truncate_name(""), truncate_name(&"é".repeat(40)).len()),
            ("file".to_owned(), 64)
        );
    }
}
