//! The HTTP routes for voicemail, pausing a recording, and previewing synthesized speech.

use std::time::Duration;

use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use call_control::{NewVoicemail, StartedVoicemail};
use engine::http::caller::{Administrator, Staff};
use engine::http::input::{JsonBody, PathParams};
use engine::{AppState, Reply, routes};
use protocol::access::Action;
use routing::command::{Command, Value};
use routing::ids::{ConversationId, TenantId};
use runtime::problem::Problem;
use serde::Deserialize;
use tokio::time::{Instant, sleep};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::calls::recording::{PAUSE_REQUESTED, STATE};
use crate::calls::{AuthenticatedLine, string_attribute};
use crate::speech::{Speech, SpeechError};

/// How long the bridge has to confirm that it paused or resumed a recording.
const CONFIRMATION_WAIT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(start_voicemail))
        .routes(routes!(voicemail_greeting))
        .routes(routes!(update_call_recording))
}

pub(crate) fn admin_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(preview_speech))
}

fn wav_response(wav: Bytes) -> Response {
    ([(header::CONTENT_TYPE, "audio/wav")], wav).into_response()
}

/// Starts the conversation of a voicemail.
///
/// `kaiwa bridge` uses this endpoint, and then uploads the audio. A repeated request returns the same conversation.
///
/// # Errors
/// Returns `unauthenticated` if the bearer token is not the voice line's secret, and `blocked` if the caller is blocked.
#[utoipa::path(
    post, path = "/v1/voice-lines/{tenant}/{line}/voicemails", tag = "channels", request_body = NewVoicemail,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("line" = String, Path, description = "The name of the voice line.")),
    responses((status = 200, body = StartedVoicemail)),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
async fn start_voicemail(
    line: AuthenticatedLine,
    JsonBody(voicemail): JsonBody<NewVoicemail>,
) -> Reply<StartedVoicemail> {
    let conversation = line.start_voicemail(&voicemail).await?;
    Ok(axum::Json(StartedVoicemail { conversation }))
}

/// Retrieves a voice line's synthesized voicemail greeting.
///
/// `kaiwa bridge` uses this endpoint. The status is 204 if the line has no greeting text or it cannot be synthesized.
///
/// # Errors
/// Returns `unauthenticated` if the bearer token is not the voice line's secret.
#[utoipa::path(
    get, path = "/v1/voice-lines/{tenant}/{line}/voicemail-greeting", tag = "channels",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("line" = String, Path, description = "The name of the voice line.")),
    responses((status = 200, body = Vec<u8>, content_type = "audio/wav"), (status = 204)),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
async fn voicemail_greeting(line: AuthenticatedLine) -> Result<Response, Problem> {
    let wav = match line.settings.voicemail.as_ref().and_then(|it| it.greeting.as_deref()) {
        Some(text) => {
            line.prompt_audio(call_control::ivr::PromptSource {
                text: Some(text.to_owned()),
                ..Default::default()
            })
            .await?
        }
        None => None,
    };
    Ok(wav.map_or_else(|| StatusCode::NO_CONTENT.into_response(), wav_response))
}

/// A request to pause or resume the recording of a call.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct CallRecordingUpdate {
    /// Whether the recording is paused.
    paused: bool,
}

/// Pauses or resumes the recording of a phone call.
///
/// The request succeeds only after the bridge has confirmed the change, so the customer can then safely read out a card
/// number. The conversation's attribute `token.recording` is `on`, `paused`, or `off` if the customer has not consented.
///
/// # Errors
/// Returns `wrong_state` if the conversation is not a call that is being recorded. Returns `bridge_unavailable` with
/// status 502 if the bridge does not confirm within ten seconds. The change may then still take effect.
#[utoipa::path(
    put, path = "/v1/conversations/{conversation}/recording", tag = "conversations", request_body = CallRecordingUpdate,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 204)),
    extensions(
        ("x-permission" = json!("conversations:handle")),
        ("x-audit" = json!("always: pause_recording | resume_recording"))
    )
)]
async fn update_call_recording(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(conversation): PathParams<ConversationId>,
    JsonBody(CallRecordingUpdate { paused }): JsonBody<CallRecordingUpdate>,
) -> Result<StatusCode, Problem> {
    let view = state.authorize(&identity, Action::SetAttributes, conversation).await?;
    if view.ended_at_ms.is_some() || !matches!(string_attribute(&view, STATE), Some("on" | "paused")) {
        let detail = "the conversation is not a phone call that is being recorded";
        return Err(Problem::new(StatusCode::CONFLICT, "wrong_state", detail));
    }
    let (action, wanted) = match paused {
        true => ("pause_recording", "paused"),
        false => ("resume_recording", "on"),
    };
    state.audit_change(&identity, action, conversation).await?;
    let attributes = [(PAUSE_REQUESTED.to_owned(), paused.then_some(Value::Bool(true)))].into();
    let command = Command::SetAttributes {
        conversation,
        attributes,
    };
    state.backend.command(identity.tenant, None, command).await?;
    let until = Instant::now() + CONFIRMATION_WAIT;
    while string_attribute(&state.view(identity.tenant, conversation).await?, STATE) != Some(wanted) {
        if Instant::now() >= until {
            let detail = "the voice bridge has not confirmed the change; assume that the call is being recorded";
            return Err(Problem::new(StatusCode::BAD_GATEWAY, "bridge_unavailable", detail));
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(StatusCode::NO_CONTENT)
}

/// A text to synthesize.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SpeechPreview {
    /// The name of the LLM provider, as in a voice line's `speak_with`.
    #[schema(min_length = 1, max_length = 64)]
    provider: String,
    /// The provider's name for the voice. The default is `alloy`.
    #[serde(default)]
    #[schema(min_length = 1, max_length = 200)]
    voice: Option<String>,
    /// The text to speak.
    #[schema(min_length = 1, max_length = 2000)]
    text: String,
}

/// Synthesizes a text as a caller would hear it.
///
/// The response is a WAV file (8000 Hz, 16-bit mono).
///
/// # Errors
/// Returns `invalid_value` if the provider does not exist, and `llm_unavailable` with status 502 if it fails.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/speech/try", tag = "channels", request_body = SpeechPreview,
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = Vec<u8>, content_type = "audio/wav")),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("none")))
)]
async fn preview_speech(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(preview): JsonBody<SpeechPreview>,
) -> Result<Response, Problem> {
    let speech = match Speech::load(&state, tenant, &preview.provider).await {
        Err(SpeechError::Rejected(why)) => return Err(Problem::invalid("invalid_value", "/provider", why)),
        loaded => loaded?,
    };
    Ok(wav_response(
        speech.synthesize(&preview.text, preview.voice.as_deref()).await?,
    ))
}
