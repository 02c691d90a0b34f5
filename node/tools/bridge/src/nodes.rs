//! The bridge's HTTP client for the cluster. It fails over to the next node when a request fails.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use axum::body::Bytes;
use backon::{ExponentialBuilder, Retryable};
use call_control::{AssignedCalls, BridgeHeartbeat, CallPlan, CallReport, NewVoicemail, StartedVoicemail};
use reqwest::{Client, Method, RequestBuilder, Response, StatusCode};
use routing::ids::ConversationId;
use routing::limits::{CALL_RETENTION_MS, IDEMPOTENCY_TTL_MS};
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::{Instant, sleep};

use super::BridgeArgs;

/// The default timeout for requests to a node. It must be longer than the node's long-poll timeout.
const ANSWER_MAX: Duration = Duration::from_secs(8);
/// The timeout for uploading a call recording or a voicemail.
const UPLOAD_MAX: Duration = Duration::from_secs(120);
/// The timeout for a heartbeat. It leaves time to try another node before the bridge's 10-second lease expires.
const HEARTBEAT_MAX: Duration = Duration::from_secs(4);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const UPLOAD_PAUSE_MAX: Duration = Duration::from_secs(30);
/// The maximum total size in bytes of the recordings that wait in memory for upload (about 18 hours of audio).
const UNSENT_MAX_BYTES: usize = 1 << 30;

#[derive(Debug, thiserror::Error)]
#[error("{0}: {1}")]
struct Refused(StatusCode, String);

/// Returns whether an upload failed permanently, because recording is disabled or the call no longer exists.
fn is_final(error: &anyhow::Error) -> bool {
    matches!(
        error.downcast_ref(),
        Some(Refused(StatusCode::FORBIDDEN | StatusCode::NOT_FOUND, _))
    )
}

/// The conversation that receives uploaded audio.
pub(super) enum Destination {
    Call(ConversationId),
    /// A conversation that must be started first.
    Voicemail(NewVoicemail),
}

impl std::fmt::Display for Destination {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Call(conversation) => write!(f, "the recording of {conversation}"),
            Self::Voicemail(voicemail) => write!(f, "the voicemail of call {}", voicemail.call.call),
        }
    }
}

pub(super) struct Nodes {
    client: Client,
    urls: Vec<String>,
    pub secret: String,
    current: AtomicUsize,
    in_trouble: AtomicBool,
    unsent: Semaphore,
}

impl Nodes {
    pub(super) fn new(args: &BridgeArgs, secret: String) -> Result<Self> {
        let mut urls = Vec::new();
        for node in &args.nodes {
            let mut url = node.clone();
            url.path_segments_mut()
                .map_err(|()| anyhow!("invalid --node {node}: expected http://HOST:PORT or https://HOST"))?
                .pop_if_empty()
                .extend(["v1", "voice-lines", &args.tenant, &args.voice_line]);
            urls.push(url.into());
        }
        let client = Client::builder()
            .timeout(ANSWER_MAX)
            .connect_timeout(Duration::from_secs(2));
        Ok(Self {
            client: client.build()?,
            urls,
            secret,
            current: AtomicUsize::new(0),
            in_trouble: AtomicBool::new(false),
            unsent: Semaphore::new(UNSENT_MAX_BYTES),
        })
    }

    /// Sends one request to the current node. After a failure, later requests go to the next node.
    pub(super) async fn ask(
        &self,
        method: Method,
        path: &str,
        with: impl FnOnce(RequestBuilder) -> RequestBuilder,
    ) -> Result<Response> {
        let at = self.current.load(Ordering::Relaxed);
        let request = self.client.request(method, format!("{}/{path}", self.urls[at]));
        let answer = with(request.bearer_auth(&self.secret)).send().await;
        if answer.as_ref().is_ok_and(|answer| answer.status().is_success()) {
            return Ok(answer?);
        }
        // If several requests to this node fail concurrently, only one of them advances the index.
        let _ = (self.current).compare_exchange(at, (at + 1) % self.urls.len(), Ordering::Relaxed, Ordering::Relaxed);
        let answer = answer?;
        let status = answer.status();
        let problem: serde_json::Value = answer.json().await.unwrap_or_default();
        bail!(Refused(
            status,
            problem["detail"].as_str().unwrap_or_default().to_owned()
        ))
    }

    /// Returns whether a recording or a voicemail is waiting for upload.
    pub(super) fn has_unsent_audio(&self) -> bool {
        self.unsent.available_permits() < UNSENT_MAX_BYTES
    }

    pub(super) fn are_away(&self) -> bool {
        self.in_trouble.load(Ordering::Relaxed)
    }

    /// Returns the value of a successful request, or pauses and returns `None`. Only the start and end of an outage are
    /// logged.
    async fn or_pause<T>(&self, tried: Result<T>) -> Option<T> {
        match (self.in_trouble.swap(tried.is_err(), Ordering::Relaxed), &tried) {
            (false, Err(error)) => tracing::warn!("node request failed, calls keep their current state: {error:#}"),
            (true, Ok(_)) => tracing::info!("connection to the cluster restored"),
            _ => {}
        }
        if tried.is_err() {
            sleep(RETRY_PAUSE).await;
        }
        tried.ok()
    }

    /// Sends a heartbeat. Returns `None` if it must be retried.
    pub(super) async fn heartbeat(&self, heartbeat: &BridgeHeartbeat) -> Option<AssignedCalls> {
        let asked = self.ask(Method::POST, "heartbeat", |request| {
            request.timeout(HEARTBEAT_MAX).json(heartbeat)
        });
        let tried = async { Ok(asked.await?.json().await?) };
        self.or_pause(tried.await).await
    }

    /// Reports a call's state and returns the cluster's instructions for the call, or `None` if the request must be
    /// retried.
    pub(super) async fn report(&self, report: &CallReport) -> Option<CallPlan> {
        let asked = self.ask(Method::POST, "calls", |request| request.json(report));
        let tried = async { Ok(asked.await?.json().await?) };
        self.or_pause(tried.await).await
    }

    /// Long-polls the cluster until its instructions for the call may have changed.
    pub(super) async fn changed(&self, conversation: ConversationId, mark: &str) {
        let path = format!("changes?conversation={conversation}&mark={mark}");
        self.or_pause(self.ask(Method::GET, &path, |request| request).await)
            .await;
    }

    /// Returns the line's synthesized voicemail greeting as a WAV file, or no bytes if there is none.
    pub(super) async fn voicemail_greeting(&self) -> Result<Bytes> {
        Ok(self
            .ask(Method::GET, "voicemail-greeting", |request| request)
            .await?
            .bytes()
            .await?)
    }

    async fn conversation_of(&self, destination: &Destination) -> Result<ConversationId> {
        match destination {
            Destination::Call(conversation) => Ok(*conversation),
            Destination::Voicemail(voicemail) => {
                let response = self
                    .ask(Method::POST, "voicemails", |request| request.json(voicemail))
                    .await?;
                Ok(response.json::<StartedVoicemail>().await?.conversation)
            }
        }
    }

    /// Uploads audio, retrying with backoff. Gives up on a call recording when the cluster no longer expects it, and on
    /// a voicemail when the cluster would no longer recognize a repeated request.
    pub(super) async fn upload(&self, to: &Destination, at_ms: u64, wav: Bytes) -> Result<()> {
        let Ok(_room) = self.unsent.try_acquire_many(wav.len().try_into()?) else {
            bail!("the buffer for unsent recordings is full ({UNSENT_MAX_BYTES} bytes)");
        };
        let retry_ms = match to {
            Destination::Call(_) => CALL_RETENTION_MS,
            Destination::Voicemail(_) => IDEMPOTENCY_TTL_MS,
        };
        let until = Instant::now() + Duration::from_millis(retry_ms);
        let backoff = ExponentialBuilder::new()
            .with_min_delay(RETRY_PAUSE)
            .with_max_delay(UPLOAD_PAUSE_MAX)
            .without_max_times();
        let conversation = OnceCell::new();
        let attempt = || async {
            let conversation = conversation.get_or_try_init(|| self.conversation_of(to)).await?;
            let path = format!("files?conversation={conversation}&at_ms={at_ms}");
            self.ask(Method::POST, &path, |request| {
                request.timeout(UPLOAD_MAX).body(wav.clone())
            })
            .await
        };
        attempt
            .retry(backoff)
            .when(|error| Instant::now() < until && !is_final(error))
            .notify(|error, _| tracing::warn!("failed to upload {to}, retrying: {error:#}"))
            .await
            .map(drop)
    }
}
