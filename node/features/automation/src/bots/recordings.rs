//! The recordings that IVR flows play. They are replicated with the tenant, so they need no file storage.

use std::io::Cursor;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use engine::executor::list_resources;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::service::receipt::Empty;
use engine::service::records::{Batch, Collection, KeyRange};
use engine::{AppState, Reply, routes};
use policy::resources::{Flow, Resource};
use routing::ids::TenantId;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// The WAV files in Base64, by name.
pub const AUDIO: Collection<String> = Collection::new("ivr.audio");
/// The descriptions of the files in [`AUDIO`], which can be listed without reading the audio.
pub(crate) const RECORDINGS: Collection<IvrRecording> = Collection::new("ivr.recordings");
const DURATION_MAX_MS: u64 = 120_000;
const UPLOAD_MAX_BYTES: usize = 3 << 20;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list_ivr_recordings))
        .routes(routes!(get_ivr_recording, put_ivr_recording, delete_ivr_recording))
}

/// A recording that IVR flows can play.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct IvrRecording {
    /// The name by which a step's `play` refers to the recording.
    name: String,
    /// The length, in milliseconds.
    duration_ms: u64,
    /// The time of the latest upload, in Unix milliseconds.
    updated_at_ms: u64,
}

/// A tenant's IVR recordings.
#[derive(Debug, Serialize, ToSchema)]
struct IvrRecordings {
    /// The recordings, ordered by name.
    recordings: Vec<IvrRecording>,
}

/// The audio of an IVR recording.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct IvrRecordingAudio {
    /// A WAV file (8000 Hz, 16-bit, mono) of up to two minutes, in Base64.
    data: String,
}

fn unknown_recording() -> Problem {
    Problem::not_found("unknown_file", "the recording was not found")
}

/// Returns the length of a Base64-encoded WAV file in milliseconds, or `None` if a bridge could not play it.
fn duration_ms(data: &str) -> Option<u64> {
    let mut reader = hound::WavReader::new(Cursor::new(STANDARD.decode(data).ok()?)).ok()?;
    let (format, samples) = (reader.spec(), reader.duration());
    let is_playable = (format.channels, format.sample_rate, format.bits_per_sample) == (1, 8_000, 16)
        && samples > 0
        && reader.samples::<i16>().all(|sample| sample.is_ok());
    is_playable.then(|| u64::from(samples).div_ceil(8))
}

/// Lists the IVR recordings.
///
/// # Errors
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/ivr-recordings", tag = "automation",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = IvrRecordings)),
    extensions(("x-permission" = json!("settings:read | settings:write")), ("x-audit" = json!("none")))
)]
async fn list_ivr_recordings(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<IvrRecordings> {
    let records = state.records(tenant).all(RECORDINGS, KeyRange::all()).await?;
    let recordings = records.into_iter().map(|record| record.value).collect();
    Ok(Json(IvrRecordings { recordings }))
}

/// Returns the audio of an IVR recording.
///
/// # Errors
/// Returns 404 `unknown_file` if the recording does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/ivr-recordings/{name}", tag = "automation",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the recording.")),
    responses((status = 200, body = IvrRecordingAudio)),
    extensions(("x-permission" = json!("settings:read | settings:write")), ("x-audit" = json!("none")))
)]
async fn get_ivr_recording(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
) -> Reply<IvrRecordingAudio> {
    let record = state.records(tenant).get(AUDIO, &name).await?;
    let data = record.ok_or_else(unknown_recording)?.value;
    Ok(Json(IvrRecordingAudio { data }))
}

/// Creates or replaces an IVR recording.
///
/// Callers hear the new audio immediately.
///
/// # Errors
/// Returns 422 `invalid_value` if the name or the format is invalid, and 422 `too_large` if the recording exceeds two
/// minutes.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/ivr-recordings/{name}", tag = "automation", request_body = IvrRecordingAudio,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the recording: up to 64 ASCII letters, digits, `-` and `_`.")),
    responses((status = 200, body = IvrRecording)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("always: put_ivr_recording")))
)]
async fn put_ivr_recording(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    JsonBody(IvrRecordingAudio { data }): JsonBody<IvrRecordingAudio, UPLOAD_MAX_BYTES>,
) -> Reply<IvrRecording> {
    if name.len() > 64 || !name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c)) {
        let detail = "a recording's name must be 1 to 64 ASCII letters, digits, `-` and `_`";
        return Err(Problem::unprocessable("invalid_value", detail));
    }
    let checked = runtime::task::spawn_blocking(move || (duration_ms(&data), data)).await;
    let (Some(duration_ms), data) = checked.map_err(|_| Problem::internal())? else {
        let detail = "the recording must be a WAV file (8000 Hz, 16-bit, mono) in Base64; convert it with: sox IN -r 8000 -b 16 -c 1 OUT.wav";
        return Err(Problem::invalid("invalid_value", "/data", detail));
    };
    if duration_ms > DURATION_MAX_MS {
        return Err(Problem::invalid(
            "too_large",
            "/data",
            "the recording exceeds two minutes",
        ));
    }
    state
        .audit_change(&admin.within(tenant), "put_ivr_recording", &name)
        .await?;
    let recording = IvrRecording {
        name,
        duration_ms,
        updated_at_ms: runtime::clock::now_ms(),
    };
    let mut batch = Batch::default();
    batch.put(AUDIO, &recording.name, &data);
    batch.put(RECORDINGS, &recording.name, &recording);
    state.records(tenant).commit(batch).await?;
    Ok(Json(recording))
}

/// Deletes an IVR recording.
///
/// # Errors
/// Returns 404 `unknown_file` if the recording does not exist, and 409 `in_use` if a flow plays it.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/ivr-recordings/{name}", tag = "automation",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the recording.")),
    responses((status = 200, body = Empty)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("always: delete_ivr_recording")))
)]
async fn delete_ivr_recording(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
) -> Reply<Empty> {
    let records = state.records(tenant);
    if records.version(RECORDINGS, &name).await? == 0 {
        return Err(unknown_recording());
    }
    for stored in list_resources(&*state.backend, tenant, Flow::KIND).await? {
        let flow = stored
            .body
            .as_deref()
            .and_then(|body| serde_json::from_str::<Flow>(body).ok());
        let mut steps = flow.iter().flat_map(|flow| &flow.steps);
        if steps.any(|step| step.play.values().any(|played| *played == name)) {
            let detail = format!("the flow `{}` plays this recording", stored.resource.name);
            return Err(Problem::new(StatusCode::CONFLICT, "in_use", detail));
        }
    }
    state
        .audit_change(&admin.within(tenant), "delete_ivr_recording", &name)
        .await?;
    let mut batch = Batch::default();
    batch.delete(AUDIO, &name).delete(RECORDINGS, &name);
    records.commit(batch).await?;
    Ok(Json(Empty {}))
}
