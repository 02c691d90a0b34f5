//! Registers this crate's routes, job runner and cleanup with a node.

use std::sync::Arc;

use axum::http::Extensions;
use engine::actors::sink::Sink;
use engine::{AppState, Feature};
use utoipa_axum::router::OpenApiRouter;

use crate::catalog::PlanKind;
use crate::cleanup::Cleanup;
use crate::history::imported;
use crate::jobs::JobRunner;
use crate::published::{PUBLISHED, WeekCache};
use crate::{adherence, adjustments, calendar_feed, my_schedule, requests, routes, settings};

/// The node feature that provides workforce management.
pub struct WorkforceFeature;

impl Feature for WorkforceFeature {
    fn install(&self, extensions: &mut Extensions) {
        extensions.insert(WeekCache::default());
        extensions.insert(adherence::LiveCache::default());
    }

    fn topics(&self) -> Vec<engine::watch::Topic> {
        vec![adherence::TOPIC]
    }

    fn public_routes(&self) -> OpenApiRouter<AppState> {
        routes::planning()
            .merge(my_schedule::routes())
            .merge(calendar_feed::routes())
            .merge(requests::routes())
            .merge(adherence::routes())
    }

    fn exported_collections(&self) -> Vec<&'static str> {
        let mut names = vec![
            settings::SETTINGS.name(),
            settings::PROFILES.name(),
            imported::INDEX.name(),
            imported::OBSERVATIONS.name(),
            adjustments::ADJUSTMENTS.name(),
            PUBLISHED.name(),
            requests::COLLECTION_NAME,
        ];
        for kind in [
            PlanKind::Forecast,
            PlanKind::Staffing,
            PlanKind::Schedule,
            PlanKind::Prediction,
        ] {
            names.extend([kind.summaries().name(), kind.contents::<()>().name()]);
        }
        names
    }

    fn sinks(&self, state: &AppState) -> Vec<Arc<dyn Sink>> {
        vec![
            Arc::new(JobRunner::new(state.clone())),
            Arc::new(Cleanup::Requests(state.clone())),
            Arc::new(Cleanup::Calendars(state.clone())),
        ]
    }
}
