//! Connects this crate to a node.

use engine::{AppState, Feature};
use utoipa_axum::router::OpenApiRouter;

use crate::{routes, webrtc};

/// Phone calls and WebRTC calls. Needs the files feature for recordings.
pub struct VoiceFeature;

impl Feature for VoiceFeature {
    fn public_routes(&self) -> OpenApiRouter<AppState> {
        routes::routes().merge(webrtc::routes())
    }
}
