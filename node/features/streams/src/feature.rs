//! Registers streams with a node.

use std::sync::Arc;

use engine::actors::sink::Sink;
use engine::feature::Dependency;
use engine::{AppState, Feature};
use utoipa_axum::router::OpenApiRouter;
use webhooks::pages::FeedCaches;

use crate::routes;
use crate::sink::StreamSink;

/// The feature that publishes events to NATS JetStream and Kafka. It requires [`webhooks::WebhooksFeature`].
pub struct StreamsFeature;

impl Feature for StreamsFeature {
    fn dependencies(&self) -> Vec<Dependency> {
        vec![Dependency::on::<FeedCaches>()]
    }

    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        routes::routes()
    }

    fn sinks(&self, state: &AppState) -> Vec<Arc<dyn Sink>> {
        vec![Arc::new(StreamSink {
            egress: state.egress.clone(),
            pages: state.extension::<FeedCaches>().clone(),
        })]
    }
}
