//! The client for OpenAI-compatible speech endpoints: `/audio/speech` and `/audio/transcriptions`.

mod resample;

use std::time::{Duration, Instant};

use axum::http::{Method, StatusCode, header};
use bytes::Bytes;
use engine::AppState;
use policy::resources::{LlmProvider, Secret};
use reqwest::RequestBuilder;
use routing::ids::TenantId;
use runtime::egress::{Egress, EgressError};
use runtime::http_client::read_limited;
use runtime::problem::Problem;
use runtime::template_secrets::check_destination;
use serde::Deserialize;
use serde_json::json;

const DEFAULT_VOICE: &str = "alloy";
const TRANSCRIPT_MAX_BYTES: usize = 1 << 20;
/// The maximum size of synthesized audio, which is over five minutes at 24 kHz.
const AUDIO_MAX_BYTES: usize = 16 << 20;

/// A failure to synthesize or transcribe speech.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SpeechError {
    #[error("{}", .0.detail)]
    Cluster(Problem),
    /// The same request would fail again.
    #[error("the speech provider cannot serve the request: {0}")]
    Rejected(String),
    #[error("the speech provider is unavailable: {0}")]
    Unavailable(String),
}

impl From<Problem> for SpeechError {
    fn from(problem: Problem) -> Self {
        Self::Cluster(problem)
    }
}

impl From<EgressError> for SpeechError {
    fn from(error: EgressError) -> Self {
        match error.is_permanent() {
            true => Self::Rejected(error.to_string()),
            false => Self::Unavailable(error.to_string()),
        }
    }
}

impl From<SpeechError> for Problem {
    fn from(error: SpeechError) -> Self {
        match error {
            SpeechError::Cluster(problem) => problem,
            error => Self::new(StatusCode::BAD_GATEWAY, "llm_unavailable", error.to_string()),
        }
    }
}

/// A client for one of a tenant's `llm_provider` resources.
pub(crate) struct Speech {
    egress: Egress,
    provider: LlmProvider,
    key: Option<Secret>,
}

impl Speech {
    /// Reads the provider `name` and its key.
    pub(crate) async fn load(state: &AppState, tenant: TenantId, name: &str) -> Result<Self, SpeechError> {
        let provider: Option<LlmProvider> = state.resource(tenant, name).await?;
        let provider = provider.ok_or_else(|| SpeechError::Rejected(format!("`{name}` does not exist")))?;
        let key = match &provider.key {
            Some(key) => state.resource(tenant, key).await?,
            None => None,
        };
        let egress = state.egress.clone();
        Ok(Self { egress, provider, key })
    }

    /// Returns `text` spoken, as a WAV file (8000 Hz, 16-bit mono).
    pub(crate) async fn synthesize(&self, text: &str, voice: Option<&str>) -> Result<Bytes, SpeechError> {
        let body = json!({
            "model": self.provider.model,
            "input": text,
            "voice": voice.unwrap_or(DEFAULT_VOICE),
            "response_format": "wav",
        });
        measured("synthesize", async {
            let wav = send(self.request("audio/speech")?.json(&body), AUDIO_MAX_BYTES).await?;
            let converted = runtime::task::spawn_blocking(move || resample::to_narrowband(wav)).await;
            let converted = converted.map_err(|_| Problem::internal())?;
            converted
                .map(Bytes::from)
                .map_err(|error| SpeechError::Rejected(format!("its response is not usable WAV audio: {error}")))
        })
        .await
    }

    /// Returns the words in `audio` as one line, which is empty if there are none. `language` is an ISO 639 code.
    pub(crate) async fn transcribe(
        &self,
        audio: &[u8],
        media_type: &str,
        language: Option<&str>,
    ) -> Result<String, SpeechError> {
        #[derive(Deserialize)]
        struct Transcription {
            text: String,
        }
        let boundary = format!("{:032x}", rand::random::<u128>());
        let field = format!("--{boundary}\r\nContent-Disposition: form-data; name=");
        let mut head = format!("{field}\"model\"\r\n\r\n{}\r\n", self.provider.model);
        if let Some(language) = language {
            head += &format!("{field}\"language\"\r\n\r\n{language}\r\n");
        }
        let extension = extension(media_type);
        head += &format!("{field}\"file\"; filename=\"audio.{extension}\"\r\nContent-Type: {media_type}\r\n\r\n");
        let body = [head.as_bytes(), audio, format!("\r\n--{boundary}--\r\n").as_bytes()].concat();
        let content_type = format!("multipart/form-data; boundary={boundary}");
        measured("transcribe", async {
            let request = self.request("audio/transcriptions")?;
            let request = request.header(header::CONTENT_TYPE, content_type).body(body);
            let Transcription { text } = serde_json::from_slice(&send(request, TRANSCRIPT_MAX_BYTES).await?)
                .map_err(|_| SpeechError::Unavailable("its response has no `text`".to_owned()))?;
            Ok(text.split_whitespace().collect::<Vec<_>>().join(" "))
        })
        .await
    }

    fn request(&self, path: &str) -> Result<RequestBuilder, SpeechError> {
        let (url, timeout) = (self.provider.endpoint(path), self.provider.timeout_ms);
        let mut request = self.egress.request(Method::POST, &url)?;
        if let Some(key) = &self.key {
            check_destination(key, &url).map_err(SpeechError::Rejected)?;
            request = request.bearer_auth(&key.value);
        }
        Ok(request.timeout(Duration::from_millis(timeout)))
    }
}

/// Returns the file extension for an audio media type. Providers choose their decoder by the extension.
fn extension(media_type: &str) -> &str {
    match media_type.trim_start_matches("audio/").trim_start_matches("x-") {
        "mpeg" => "mp3",
        "mp4" => "m4a",
        subtype => subtype,
    }
}

/// Returns the body of a successful response. An error omits the body, which can repeat the key or a caller's words.
async fn send(request: RequestBuilder, max_bytes: usize) -> Result<Vec<u8>, SpeechError> {
    let response = request.send().await.map_err(EgressError::from)?;
    let status = response.status();
    match status.as_u16() {
        200..300 => read_limited(response, max_bytes)
            .await
            .map_err(SpeechError::Unavailable),
        400 | 413 | 415 | 422 => Err(SpeechError::Rejected(format!("HTTP {status}"))),
        _ => Err(SpeechError::Unavailable(format!("HTTP {status}"))),
    }
}

async fn measured<T>(
    operation: &'static str,
    request: impl Future<Output = Result<T, SpeechError>>,
) -> Result<T, SpeechError> {
    let started = Instant::now();
    let result = request.await;
    let outcome = if result.is_ok() { "ok" } else { "failed" };
    runtime::metrics::speech_request(operation, outcome, started.elapsed());
    result
}
