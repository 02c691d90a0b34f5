//! Registers the reports on conversations and their scheduler with a node.

use std::sync::Arc;

use axum::http::Extensions;
use engine::actors::sink::Sink;
use engine::service::profiles::SAVED_REPORTS;
use engine::service::subjects::{About, Retention, StoredKind};
use engine::{AppState, Feature};
use utoipa_axum::router::OpenApiRouter;

use crate::schedule::Scheduler;
use crate::{insights, routes, saved};

/// The node feature that provides reports on conversations and sends scheduled ones.
pub struct ReportsFeature;

impl Feature for ReportsFeature {
    fn install(&self, extensions: &mut Extensions) {
        extensions.insert(insights::EmbeddingCache::default());
    }

    fn public_routes(&self) -> OpenApiRouter<AppState> {
        routes::public().merge(insights::public()).merge(saved::routes())
    }

    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        routes::admin().merge(insights::admin())
    }

    fn stored_kinds(&self) -> Vec<StoredKind> {
        vec![StoredKind::records(SAVED_REPORTS.name(), About::Staff).kept_for(Retention::UNTIL_DELETED)]
    }

    fn sinks(&self, state: &AppState) -> Vec<Arc<dyn Sink>> {
        vec![Arc::new(Scheduler { state: state.clone() })]
    }
}
