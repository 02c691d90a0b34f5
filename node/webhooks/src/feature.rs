//! Registers this crate's state, routes and sink with a node.

use std::sync::Arc;

use axum::http::Extensions;
use engine::actors::sink::Sink;
use engine::{AppState, Feature};
use utoipa_axum::router::OpenApiRouter;

use crate::pages::FeedCaches;
use crate::{WebhookSink, routes};

/// The node feature that delivers webhooks. It also installs the feed cache that outbound channels use.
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
            pages: state.extension::<FeedCaches>().clone(),
        })]
    }
}
