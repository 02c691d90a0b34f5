//! Registers this crate's routes, job runner and cleanup with a node.

use std::sync::Arc;

use axum::http::Extensions;
use engine::actors::sink::Sink;
use engine::{AppState, Feature};
use utoipa_axum::router::OpenApiRouter;

use crate::cleanup::Cleanup;
use crate::jobs::JobRunner;
use crate::published::WeekCache;
use crate::{adherence, calendar_feed, my_schedule, requests, routes};

/// The node feature that provides workforce management.
pub struct WorkforceFeature;

impl Feature for WorkforceFeature {
    fn install(&self, extensions: &mut Extensions) {
        extensions.insert(WeekCache::default());
    }

    fn public_routes(&self) -> OpenApiRouter<AppState> {
        routes::planning()
            .merge(my_schedule::routes())
            .merge(calendar_feed::routes())
            .merge(requests::routes())
            .merge(adherence::routes())
    }

    fn sinks(&self, state: &AppState) -> Vec<Arc<dyn Sink>> {
        vec![
            Arc::new(JobRunner::new(state.clone())),
            Arc::new(Cleanup::Requests(state.clone())),
            Arc::new(Cleanup::Calendars(state.clone())),
        ]
    }
}
