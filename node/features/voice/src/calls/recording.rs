//! Tracks whether a call is being recorded, and stores the audio of calls and voicemails.

use bytes::Bytes;
use call_control::{CallReport, RecordingPlan, RecordingState};
use engine::query;
use engine::service::records::Batch;
use files::inbound::InboundFile;
use policy::resources::RecordingConsent;
use protocol::access::IdentityKind;
use protocol::audio_notes;
use routing::command::{Command, Value};
use routing::conversation::files::FileRole;
use routing::event::{ConversationView, EntryKind};
use routing::ids::{ConversationId, FileId, Seq};
use runtime::limits::ENTRIES_PAGE_MAX;
use runtime::problem::Problem;
use xxhash_rust::xxh3::xxh3_128;

use super::voicemail::VOICEMAIL_LINE;
use super::{AuthenticatedLine, string_attribute};
use crate::audio_retention;
use crate::transcription::Job;

/// The attribute with the [`RecordingState`] that the bridge last reported.
pub(crate) const STATE: &str = protocol::attribute::reserved::RECORDING;
/// The attribute that exists while staff want the recording paused.
pub(crate) const PAUSE_REQUESTED: &str = protocol::attribute::reserved::RECORDING_PAUSE_REQUESTED;

pub(super) fn is_pause_requested(view: &ConversationView) -> bool {
    view.attributes.contains_key(PAUSE_REQUESTED)
}

impl AuthenticatedLine {
    pub(super) fn recording_plan(&self, view: &ConversationView) -> Option<RecordingPlan> {
        self.settings.record.then(|| RecordingPlan {
            opt_in: self.settings.recording_consent == RecordingConsent::OptIn,
            opt_out: self.settings.recording_consent == RecordingConsent::OptOut,
            paused: is_pause_requested(view),
        })
    }

    /// Stores a change of the recording's state, with a note as evidence of consent or of a gap in the audio.
    pub(super) async fn note_recording(&self, view: &ConversationView, report: &CallReport) -> Result<(), Problem> {
        let (conversation, before) = (view.conversation, string_attribute(view, STATE));
        let now = match report.recording {
            Some(RecordingState::On) => "on",
            Some(RecordingState::Paused) => "paused",
            Some(RecordingState::Off) => "off",
            None => return Ok(()),
        };
        let event = match (before, now, self.settings.recording_consent) {
            _ if before == Some(now) => return Ok(()),
            (_, "paused", _) => Some(("recording_paused", "The recording was paused.")),
            (Some("paused"), "on", _) => Some(("recording_resumed", "The recording was resumed.")),
            (_, "on", RecordingConsent::OptIn) => Some(("recording_accepted", "The customer agreed to be recorded.")),
            (_, "off", RecordingConsent::OptOut) => {
                Some(("recording_refused", "The customer did not agree to be recorded."))
            }
            _ => None,
        };
        if let Some((name, text)) = event {
            self.try_to(None, audio_notes::event(conversation, name, text)).await?;
        }
        let attributes = [(STATE.to_owned(), Some(Value::Text(now.to_owned())))].into();
        self.try_to(
            None,
            Command::SetAttributes {
                conversation,
                attributes,
            },
        )
        .await
    }

    /// Stores a voicemail, or the segment of a call recording that started at `at_ms`, and schedules its transcription
    /// and deletion. The bridge resends the audio until all steps are committed, so each is idempotent.
    pub(crate) async fn store_recording(
        &self,
        conversation: ConversationId,
        at_ms: u64,
        wav: Bytes,
    ) -> Result<(), Problem> {
        let (state, tenant, settings) = (&self.state, self.tenant, &self.settings);
        let view = state.view(tenant, conversation).await?;
        let is_voicemail = string_attribute(&view, VOICEMAIL_LINE) == Some(&self.name);
        let mut identity = self.identity(&conversation.to_string());
        let (name, retention_days) = if is_voicemail {
            identity.who = IdentityKind::Customer(view.customer);
            let days = settings
                .voicemail
                .as_ref()
                .and_then(|voicemail| voicemail.retention_days);
            ("voicemail.wav".to_owned(), days)
        } else if !self.has(&view) {
            return Err(Problem::no_such_conversation());
        } else if settings.record {
            (format!("call-{at_ms}.wav"), settings.recording_retention_days)
        } else {
            return Err(Problem::forbidden(
                "recording is disabled for this voice line; set `record = true` in its resource",
            ));
        };
        let file = FileId(xxh3_128(format!("{conversation}/{name}").as_bytes()));
        // This comes first, so that no failure leaves a file that never expires.
        if let Some(days) = retention_days {
            audio_retention::schedule(state, tenant, file, at_ms, days).await?;
        }
        let media_type = files::inbound::media_type("", &wav);
        let audio = InboundFile {
            conversation,
            file,
            name,
            media_type,
            role: FileRole::Message,
            content: wav,
        };
        files::inbound::store(state, &identity, audio).await?;
        let Some(provider) = settings.transcribe_with.clone() else {
            return Ok(());
        };
        let entry = match is_voicemail {
            true => Some(self.entry_of(conversation, file).await?),
            false => None,
        };
        let (language, mut batch) = (settings.language.clone(), Batch::default());
        Job {
            conversation,
            file,
            entry,
            provider,
            language,
            failures: 0,
        }
        .stage(&mut batch, at_ms);
        state.records(tenant).commit(batch).await.map(drop)
    }

    async fn entry_of(&self, conversation: ConversationId, wanted: FileId) -> Result<Seq, Problem> {
        let (mut after, limit) = (0, ENTRIES_PAGE_MAX);
        loop {
            let page = self
                .state
                .query(
                    self.tenant,
                    query::Entries {
                        conversation,
                        after,
                        limit,
                    },
                )
                .await?;
            let is_wanted = |kind: &EntryKind| matches!(kind, EntryKind::File { file, .. } if *file == wanted);
            if let Some(entry) = page.iter().find(|entry| is_wanted(&entry.kind)) {
                return Ok(entry.seq);
            }
            after = page.last().ok_or_else(Problem::no_such_conversation)?.seq;
        }
    }
}
