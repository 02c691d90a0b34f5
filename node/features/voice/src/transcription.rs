//! Transcribes call recordings, voicemails and voice messages in the background.
//!
//! Each pending transcription is a record, so it survives a failover and an outage of the provider. A new leader may
//! send a file to the provider again, but an idempotency key adds its transcript only once.

pub(crate) mod voice_messages;

use std::time::Duration;

use engine::AppState;
use engine::actors::sink::{Sink, Subscription};
use engine::query::{self, FileState};
use engine::service::records::{Batch, Collection, KeyRange, Record};
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use protocol::access::Identity;
use protocol::audio_notes;
use protocol::frames::Text;
use routing::command::{Author, Command};
use routing::ids::{ConversationId, FileId, Millis, Seq, TenantId};
use routing::limits::BODY_MAX_BYTES;
use routing::rejection::Rejection;
use runtime::clock::now_ms;
use runtime::error::EngineError;
use runtime::metrics;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};

use crate::speech::{Speech, SpeechError};

/// The pending transcriptions. Their keys sort by the time of the next attempt.
const JOBS: Collection<Job> = Collection::new("voice.transcriptions");
const KIND: &str = "transcription";
/// The attempts span about 40 minutes, because a call accepts a transcript for only an hour after it ends.
const ATTEMPTS_MAX: u32 = 12;
const RETRY_MAX_MS: u64 = 10 * 60_000;
/// The number of a tenant's files that are transcribed at once. Each is held in memory.
const CONCURRENCY: usize = 8;
const PAGE_SIZE: usize = 64;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A file that awaits transcription.
#[derive(Serialize, Deserialize)]
pub(crate) struct Job {
    pub conversation: ConversationId,
    pub file: FileId,
    /// The file's entry, to which a note with the transcript refers. `None` for a call recording. Its transcript is a
    /// message, so that it is included when the conversation is emailed.
    pub entry: Option<Seq>,
    pub provider: String,
    pub language: Option<String>,
    pub failures: u32,
}

impl Job {
    /// Adds the job to `batch`, to run at `due_ms`.
    pub(crate) fn stage(&self, batch: &mut Batch, due_ms: Millis) {
        batch.put(JOBS, &format!("{due_ms:016}/{}", self.file), self);
    }

    /// Returns the command that adds the transcript, or `None` if the file is deleted or has no speech.
    async fn transcribe(&self, state: &AppState, tenant: TenantId) -> Result<Option<Command>, SpeechError> {
        let Some(FileState::Whole(head)) = state.query(tenant, query::File(self.file)).await? else {
            return Ok(None);
        };
        let speech = Speech::load(state, tenant, &self.provider).await?;
        let audio = files::routes::read_content(state, tenant, self.file).await?;
        let text = speech
            .transcribe(&audio, &head.media_type, self.language.as_deref())
            .await?;
        // The file may have been redacted in the meantime.
        if text.is_empty() || state.query(tenant, query::File(self.file)).await?.is_none() {
            return Ok(None);
        }
        let text = &text[..text.floor_char_boundary(BODY_MAX_BYTES)];
        Ok(Some(match self.entry {
            Some(entry) => audio_notes::transcript(self.conversation, entry, text),
            None => Command::PostMessage {
                conversation: self.conversation,
                author: Author::System,
                body: Text::plain(text).into(),
            },
        }))
    }

    /// Commits the job's outcome, unless an earlier attempt did.
    async fn finish(&self, state: &AppState, tenant: TenantId, outcome: Command) -> Result<(), Problem> {
        let key = Identity::operator(tenant, format!("{KIND} {}", self.file)).key(0, 1);
        match state.backend.command(tenant, Some(key), outcome).await {
            Ok(_) | Err(EngineError::Rejected(Rejection::KeyReused { .. })) => Ok(()),
            Err(EngineError::Rejected(rejection)) => {
                metrics::effect_skipped(KIND);
                tracing::warn!(%tenant, conversation = %self.conversation, "failed to add a transcript: {rejection}");
                Ok(())
            }
            Err(error) => Err(error.into()),
        }
    }
}

async fn attempt(state: &AppState, tenant: TenantId, record: Record<Job>) -> Result<(), Problem> {
    let (mut job, mut batch) = (record.value, Batch::default());
    // The provider charges for each attempt, so make none while the result would be refused, as on a nearly full disk.
    let mut unchanged = Batch::default();
    unchanged.put(JOBS, &record.key, &job);
    state.records(tenant).commit(unchanged).await?;
    batch.delete(JOBS, &record.key);
    match job.transcribe(state, tenant).await {
        Ok(Some(transcript)) => job.finish(state, tenant, transcript).await?,
        Ok(None) => {}
        Err(error) => {
            job.failures += 1;
            tracing::warn!(%tenant, conversation = %job.conversation, attempt = job.failures, "transcription failed: {error}");
            if job.failures < ATTEMPTS_MAX && !matches!(error, SpeechError::Rejected(_)) {
                job.stage(&mut batch, now_ms() + RETRY_MAX_MS.min(1_000 << job.failures));
            } else {
                metrics::effect_skipped(KIND);
                let text = "The audio could not be transcribed.";
                let note = audio_notes::event(job.conversation, "transcription_failed", text);
                job.finish(state, tenant, note).await?;
            }
        }
    }
    state.records(tenant).commit(batch).await.map(drop)
}

/// Attempts a page of the jobs that are due at `at_ms`, and returns their number.
pub(crate) async fn run_due(state: &AppState, tenant: TenantId, at_ms: Millis) -> Result<usize, Problem> {
    let due = KeyRange::between("", format!("{:016}", at_ms + 1));
    let jobs = state.records(tenant).list(JOBS, due, PAGE_SIZE).await?;
    let count = jobs.len();
    stream::iter(jobs)
        .map(Ok)
        .try_for_each_concurrent(CONCURRENCY, |job| attempt(state, tenant, job))
        .await?;
    Ok(count)
}

/// Runs a tenant's pending transcriptions on its leader.
pub(crate) struct TranscriptionSink(pub AppState);

impl Sink for TranscriptionSink {
    fn kind(&self) -> &'static str {
        KIND
    }

    fn collection(&self) -> Option<&'static str> {
        Some(JOBS.name())
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            while !subscription.is_stopping() {
                let attempted = run_due(&self.0, subscription.tenant, now_ms()).await;
                if attempted.map_err(|problem| anyhow::anyhow!(problem.detail))? == 0 {
                    subscription.sleep(POLL_INTERVAL).await;
                }
            }
            Ok(())
        })
    }
}
