//! Registers this crate's routes and sinks with a node.

use std::sync::Arc;

use engine::feature::Dependency;
use engine::service::subjects::{About, Export, Retention, StoredKind};
use engine::{AppState, Feature};
use files::FileService;
use utoipa_axum::router::OpenApiRouter;

use crate::audio_retention::AudioRetentionSink;
use crate::calls::ivr;
use crate::transcription::TranscriptionSink;
use crate::transcription::voice_messages::VoiceMessageSink;
use crate::{audio_routes, destinations, outbound, routes, webrtc};

/// The feature that adds phone calls and WebRTC calls to a node. It requires the files feature to store recordings.
pub struct VoiceFeature;

impl Feature for VoiceFeature {
    fn install(&self, extensions: &mut axum::http::Extensions) {
        extensions.insert(ivr::prompts::SpeechCache::default());
    }

    fn dependencies(&self) -> Vec<Dependency> {
        vec![Dependency::on::<Arc<FileService>>()]
    }

    fn sinks(&self, state: &AppState) -> Vec<Arc<dyn engine::actors::sink::Sink>> {
        vec![
            Arc::new(crate::failover::dispatcher::Dispatcher(state.clone())),
            Arc::new(outbound::ListCleanup(state.clone())),
            Arc::new(TranscriptionSink(state.clone())),
            Arc::new(VoiceMessageSink(state.clone())),
            Arc::new(AudioRetentionSink(state.clone())),
        ]
    }

    fn stored_kinds(&self) -> Vec<StoredKind> {
        let listed = About::Mentioned(outbound::erase_entries, Export::Records(outbound::export_entries));
        let excluded = About::Mentioned(outbound::keep_exclusions, Export::Records(outbound::export_exclusions));
        let call = About::Conversation(Export::Withheld("the name of the bridge that carries a call"));
        vec![
            StoredKind::records(outbound::CONTACTS.name(), listed)
                .kept_for(Retention::Other("The campaign's `retention_days`")),
            StoredKind::records(destinations::DO_NOT_CALL.name(), excluded).kept_for(Retention::UNTIL_DELETED),
            // A position is a key of a campaign's entry, and is deleted with it.
            StoredKind::internal_records("voice.campaign_positions", About::Nobody),
            StoredKind::internal_records("voice.calls", call),
            // These are schedules of work. Recordings and their transcripts are files and entries of a conversation.
            StoredKind::internal_records("voice.expiring_audio", About::Nobody),
            StoredKind::internal_records("voice.transcriptions", About::Nobody),
            StoredKind::internal_records("voice.transcription_progress", About::Nobody),
            StoredKind::internal_records("voice.assignments", About::Nobody),
            StoredKind::internal_records("voice.daily_calls", About::Nobody),
            StoredKind::internal_records("voice.bridges", About::Nobody),
            StoredKind::internal_records("voice.number_keys", About::Nobody),
        ]
    }

    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        crate::trunk::admin_routes().merge(audio_routes::admin_routes())
    }

    fn public_routes(&self) -> OpenApiRouter<AppState> {
        routes::routes()
            .merge(ivr::routes())
            .merge(webrtc::routes())
            .merge(audio_routes::routes())
            .merge(outbound::routes())
            .merge(crate::failover::routes())
    }
}
