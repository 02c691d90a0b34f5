//! Connects this crate to a node.

use std::sync::Arc;

use engine::feature::Dependency;
use engine::{AppState, Feature};
use files::FileService;
use utoipa_axum::router::OpenApiRouter;

use crate::{routes, webrtc};

/// Phone calls and WebRTC calls. Needs the files feature for recordings.
pub struct VoiceFeature;

impl Feature for VoiceFeature {
    fn dependencies(&self) -> Vec<Dependency> {
        vec![Dependency::on::<Arc<FileService>>()]
    }

    fn public_routes(&self) -> OpenApiRouter<AppState> {
        routes::routes().merge(webrtc::routes())
    }
}
