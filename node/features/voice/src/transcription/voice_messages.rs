//! Finds customers' voice messages in the event feed and queues their transcription.
//!
//! The jobs, the daily counts and the position in the feed are one conditional write, so each message counts once.

use std::collections::BTreeMap;
use std::time::Duration;

use engine::AppState;
use engine::actors::sink::{Sink, Subscription};
use engine::executor::list_resources;
use engine::query::{self, FeedRecord};
use engine::service::records::{Batch, Collection};
use futures::future::BoxFuture;
use policy::resources::{Resource, TranscriptionRule};
use protocol::audio_notes;
use routing::command::Author;
use routing::event::EntryKind;
use routing::ids::{Channel, TenantId};
use routing::settings::resources::CheckpointSlot;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};

use super::Job;

const PROGRESS: Collection<Progress> = Collection::new("voice.transcription_progress");
const KEY: &str = "current";
const PAGE_SIZE: usize = 200;
/// The number of irrelevant events after which the position is saved anyway.
const CHECKPOINT_INTERVAL: u64 = 5_000;
/// The pause at the end of the feed, so that a busy tenant's events are read in batches.
const PAUSE: Duration = Duration::from_millis(500);
const DAY_MS: u64 = 86_400_000;

#[derive(Default, Serialize, Deserialize)]
struct Progress {
    /// The number of the last feed event that was read.
    position: u64,
    /// The UTC day of `counts`, in days since the Unix epoch.
    day: u64,
    /// The number of voice messages, by rule name.
    counts: BTreeMap<String, u32>,
}

/// Applies a tenant's transcription rules to its feed.
pub(crate) struct Scanner<'a> {
    state: &'a AppState,
    tenant: TenantId,
    rules: Vec<(String, TranscriptionRule)>,
    progress: Progress,
    saved_position: u64,
    /// The version of the record in [`PROGRESS`].
    version: u64,
}

impl<'a> Scanner<'a> {
    /// Resumes from the saved position, or from the creation of the oldest rule if that is later.
    pub(crate) async fn load(state: &'a AppState, tenant: TenantId) -> Result<Self, Problem> {
        let (mut rules, mut starts) = (Vec::new(), Vec::new());
        for stored in list_resources(&*state.backend, tenant, TranscriptionRule::KIND).await? {
            let rule = stored.body.and_then(|body| serde_json::from_str(&body).ok());
            rules.extend(rule.map(|rule| (stored.resource.name.clone(), rule)));
            let checkpoint = query::Checkpoint(stored.resource, CheckpointSlot::Progress);
            starts.extend(state.query(tenant, checkpoint).await?.map(|it| it.begins_after));
        }
        let saved = state.records(tenant).get(PROGRESS, KEY).await?;
        let (mut progress, version) = saved.map(|record| (record.value, record.version)).unwrap_or_default();
        progress.position = progress.position.max(starts.into_iter().min().unwrap_or(0));
        Ok(Self {
            state,
            tenant,
            rules,
            saved_position: progress.position,
            progress,
            version,
        })
    }

    /// Reads the next page of the feed, and returns whether more events are waiting. After an error, load the scanner
    /// again.
    pub(crate) async fn step(&mut self) -> Result<bool, Problem> {
        let (after, limit) = (self.progress.position, PAGE_SIZE);
        let page = self.state.query(self.tenant, query::Feed { after, limit }).await?;
        let (mut batch, mut has_messages) = (Batch::default(), false);
        for record in &page.items {
            has_messages |= self.stage(record, &mut batch).await?;
            self.progress.position = record.number;
        }
        if has_messages || self.progress.position >= self.saved_position + CHECKPOINT_INTERVAL {
            batch
                .expect(PROGRESS, KEY, self.version)
                .put(PROGRESS, KEY, &self.progress);
            self.version = self.state.records(self.tenant).commit(batch).await?;
            self.saved_position = self.progress.position;
        }
        Ok(!page.items.is_empty() && self.progress.position < page.last)
    }

    /// Returns whether `record` is a voice message that a rule covers, and stages its job if the rule's limit allows.
    async fn stage(&mut self, record: &FeedRecord, batch: &mut Batch) -> Result<bool, Problem> {
        let Some(entry) = &record.entry else { return Ok(false) };
        let file = match &entry.kind {
            EntryKind::File {
                author: Author::Customer,
                file,
                media_type,
                ..
            } if media_type.starts_with("audio/") => *file,
            _ => return Ok(false),
        };
        let conversation = entry.conversation;
        let view = self.state.query(self.tenant, query::Conversation(conversation)).await?;
        let view = view.filter(|view| !view.spam && view.quarantine.is_none() && view.channel.0 != Channel::VOICEMAIL);
        let rule = view.and_then(|view| {
            let mut rules = self.rules.iter();
            rules.find(|(_, rule)| rule.channels.is_empty() || rule.channels.contains(&view.channel))
        });
        let Some((name, rule)) = rule else { return Ok(false) };
        let job = Job {
            conversation,
            file,
            entry: Some(entry.seq),
            provider: rule.provider.clone(),
            language: rule.language.clone(),
            failures: 0,
        };
        if record.at_ms / DAY_MS > self.progress.day {
            self.progress.day = record.at_ms / DAY_MS;
            self.progress.counts.clear();
        }
        let count = self.progress.counts.entry(name.clone()).or_default();
        if *count < rule.daily_limit {
            *count += 1;
            job.stage(batch, record.at_ms);
        } else {
            let text = "The audio was not transcribed because the daily limit was reached.";
            let note = audio_notes::event(conversation, "transcription_limit", text);
            job.finish(self.state, self.tenant, note).await?;
        }
        Ok(true)
    }
}

/// Runs a [`Scanner`] on the leader of each tenant that has transcription rules.
pub(crate) struct VoiceMessageSink(pub AppState);

impl Sink for VoiceMessageSink {
    fn kind(&self) -> &'static str {
        TranscriptionRule::KIND
    }

    fn is_per_tenant(&self) -> bool {
        true
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let failure = |problem: Problem| anyhow::anyhow!(problem.detail);
            let mut scanner = Scanner::load(&self.0, subscription.tenant).await.map_err(failure)?;
            while !subscription.is_stopping() {
                if scanner.step().await.map_err(failure)? {
                    tokio::task::yield_now().await;
                } else {
                    subscription.sleep(PAUSE).await;
                    subscription.changed().await;
                }
            }
            Ok(())
        })
    }
}
