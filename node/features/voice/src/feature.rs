//! Registers this crate's routes and sinks with a node.

use std::sync::Arc;

use engine::feature::Dependency;
use engine::service::privacy::ContactRecords;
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
        let records: &mut Vec<Arc<dyn ContactRecords>> = extensions.get_or_insert_default();
        records.push(Arc::new(outbound::ListEntries));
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

    fn exported_collections(&self) -> Vec<&'static str> {
        vec![destinations::DO_NOT_CALL.name(), outbound::CONTACTS.name()]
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
