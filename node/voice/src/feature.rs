//! Registers this crate's routes with a node.

use std::sync::Arc;

use engine::feature::Dependency;
use engine::{AppState, Feature};
use files::FileService;
use utoipa_axum::router::OpenApiRouter;

use crate::{routes, webrtc};

/// The feature that adds phone calls and WebRTC calls to a node. It requires the files feature to store recordings.
pub struct VoiceFeature;

impl Feature for VoiceFeature {
    fn dependencies(&self) -> Vec<Dependency> {
        vec![Dependency::on::<Arc<FileService>>()]
    }

    fn public_routes(&self) -> OpenApiRouter<AppState> {
        routes::routes().merge(webrtc::routes())
    }
}
