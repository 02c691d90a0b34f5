//! Registers this crate's routes and scheduler with a node.

use std::sync::Arc;

use engine::actors::sink::Sink;
use engine::{AppState, Feature};
use utoipa_axum::router::OpenApiRouter;

use crate::routes;
use crate::schedule::Scheduler;

/// The node feature that provides reports on conversations and sends scheduled ones.
pub struct ReportsFeature;

impl Feature for ReportsFeature {
    fn public_routes(&self) -> OpenApiRouter<AppState> {
        routes::public()
    }

    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        routes::admin()
    }

    fn sinks(&self, state: &AppState) -> Vec<Arc<dyn Sink>> {
        vec![Arc::new(Scheduler { state: state.clone() })]
    }
}
