//! Registers webhook delivery with a node, including its admin routes and its event cache.

use std::sync::Arc;

use axum::http::Extensions;
use engine::actors::sink::{PerTenant, Sink};
use engine::{AppState, Feature};
use utoipa_axum::router::OpenApiRouter;

use crate::pages::FeedCaches;
use crate::routes;
use crate::sink::WebhookSink;

/// The feature that adds webhook delivery to a node. It also provides the event cache that messaging channels use to
/// send outbound messages.
pub struct WebhooksFeature;

impl Feature for WebhooksFeature {
    fn install(&self, extensions: &mut Extensions) {
        extensions.insert(FeedCaches::default());
    }

    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        routes::routes()
    }

    fn sinks(&self, state: &AppState) -> Vec<Arc<dyn Sink>> {
        vec![Arc::new(WebhookSink {
            egress: state.egress.clone(),
            pages: state.extension::<FeedCaches>().clone(),
            requests: PerTenant::default(),
        })]
    }
}
