//! The audio of IVR prompts: uploaded recordings, and synthesized speech with a cache.

use std::time::Duration;

use automation::bots::recordings::AUDIO;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use call_control::ivr::PromptSource;
use engine::http::input::JsonBody;
use futures::TryFutureExt;
use policy::resources::LlmProvider;
use routing::ids::TenantId;
use runtime::cache::{Cache, TtlCache};
use runtime::problem::Problem;

use crate::calls::AuthenticatedLine;
use crate::speech::Speech;

/// How long a caller waits for synthesis. It must be shorter than the bridge's request timeout.
const SYNTHESIS_TIMEOUT: Duration = Duration::from_secs(6);
/// The size of the cache, which is about 70 minutes of speech.
const CACHE_MAX_BYTES: u64 = 64 << 20;
const CACHE_IDLE_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);

/// Everything that determines synthesized audio.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Utterance {
    tenant: TenantId,
    url: String,
    model: String,
    voice: Option<String>,
    text: String,
}

/// A node's in-memory cache of synthesized WAV files. Concurrent requests for one text share a synthesis.
#[derive(Clone)]
pub(crate) struct SpeechCache(TtlCache<Utterance, Bytes>);

impl Default for SpeechCache {
    fn default() -> Self {
        let size = |key: &Utterance, wav: &Bytes| key.text.len() + wav.len();
        Self(
            Cache::builder()
                .max_capacity(CACHE_MAX_BYTES)
                .time_to_idle(CACHE_IDLE_MAX)
                .weigher(size)
                .build_async(),
        )
    }
}

/// Returns the audio of a prompt as a WAV file (8000 Hz, 16-bit, mono).
///
/// `kaiwa bridge` uses this endpoint. The status is 204 if there is no such recording and the text cannot be synthesized.
///
/// # Errors
/// Returns `unauthenticated` if the voice line does not exist or the bearer token is not its secret.
#[utoipa::path(
    post, path = "/v1/voice-lines/{tenant}/{line}/prompts", tag = "channels", request_body = PromptSource,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("line" = String, Path, description = "The name of the voice line.")),
    responses((status = 200, body = Vec<u8>, content_type = "audio/wav"), (status = 204)),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
pub(crate) async fn get_prompt_audio(
    line: AuthenticatedLine,
    JsonBody(source): JsonBody<PromptSource>,
) -> Result<Response, Problem> {
    Ok(match line.prompt_audio(source).await? {
        Some(wav) => ([(header::CONTENT_TYPE, "audio/wav")], wav).into_response(),
        None => StatusCode::NO_CONTENT.into_response(),
    })
}

impl AuthenticatedLine {
    /// Returns a prompt as a WAV file. If it is unavailable, logs why and returns `None`.
    pub(crate) async fn prompt_audio(&self, source: PromptSource) -> Result<Option<Bytes>, Problem> {
        if let Some(name) = &source.recording
            && let Some(record) = self.state.records(self.tenant).get(AUDIO, name).await?
        {
            return Ok(Some(
                STANDARD.decode(record.value).map_err(|_| Problem::internal())?.into(),
            ));
        }
        let result = match (&source.text, &self.settings.speak_with) {
            (Some(text), Some(provider)) => self.synthesize_prompt(provider, text, &source).await?,
            _ if source.recording.is_some() => Err("the recording does not exist".to_owned()),
            _ => Err("the voice line has no `speak_with`".to_owned()),
        };
        if let Err(error) = &result {
            runtime::metrics::voice::event("ivr_prompt_failed");
            tracing::warn!(tenant = %self.tenant, line = self.name, recording = source.recording, %error, "cannot play a prompt");
        }
        Ok(result.ok())
    }

    /// Synthesizes `text`. The outer error is a cluster failure, and the inner one is the provider's.
    async fn synthesize_prompt(
        &self,
        name: &str,
        text: &str,
        source: &PromptSource,
    ) -> Result<Result<Bytes, String>, Problem> {
        let provider: LlmProvider = self
            .state
            .resource(self.tenant, name)
            .await?
            .ok_or_else(Problem::internal)?;
        let speech = Speech::load(&self.state, self.tenant, name).await?;
        let voice = self
            .settings
            .ivr
            .as_ref()
            .and_then(|ivr| ivr.voices.get(&source.language));
        let utterance = Utterance {
            tenant: self.tenant,
            url: provider.url,
            model: provider.model,
            voice: voice.or(self.settings.voice.as_ref()).cloned(),
            text: text.to_owned(),
        };
        let cache = self
            .state
            .extensions
            .get::<SpeechCache>()
            .filter(|_| !source.personalized)
            .cloned();
        // The task outlives the timeout, so that the next caller finds a slow prompt in the cache.
        let task = runtime::task::spawn(async move {
            let synthesis = speech.synthesize(&utterance.text, utterance.voice.as_deref());
            let synthesis = synthesis.map_err(|error| error.to_string());
            match cache {
                Some(SpeechCache(cache)) => cache.try_get_with(utterance.clone(), synthesis).await,
                None => synthesis.await,
            }
        });
        match tokio::time::timeout(SYNTHESIS_TIMEOUT, task).await {
            Ok(joined) => joined.map_err(|_| Problem::internal()),
            Err(_) => Ok(Err("speech synthesis timed out".to_owned())),
        }
    }
}
