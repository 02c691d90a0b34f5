//! Registers this crate's routes, job runner and cleanup with a node.

use std::sync::Arc;

use axum::http::Extensions;
use engine::actors::sink::Sink;
use engine::service::subjects::{About, Retention, StoredKind};
use engine::{AppState, Feature};
use utoipa_axum::router::OpenApiRouter;

use crate::catalog::PlanKind;
use crate::cleanup::Cleanup;
use crate::history::imported;
use crate::jobs::JobRunner;
use crate::published::{PUBLISHED, WeekCache};
use crate::{absences, adherence, adjustments, calendar_feed, my_schedule, requests, routes, settings};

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

    fn stored_kinds(&self) -> Vec<StoredKind> {
        let one_year = Retention::Other("One year after the period");
        let newest_jobs = Retention::Other("Until 50 newer jobs have finished");
        let mut kinds = vec![
            StoredKind::records(settings::SETTINGS.name(), About::Nobody),
            StoredKind::records(settings::PROFILES.name(), About::Staff).kept_for(Retention::UNTIL_DELETED),
            StoredKind::records(imported::INDEX.name(), About::Nobody),
            StoredKind::records(imported::OBSERVATIONS.name(), About::Nobody),
            StoredKind::records(adjustments::ADJUSTMENTS.name(), About::Nobody),
            StoredKind::records(PUBLISHED.name(), About::Staff).kept_for(Retention::UNTIL_DELETED),
            StoredKind::records(adherence::imported::STATUSES.name(), About::Staff)
                .kept_for(Retention::ReportData(Some(adherence::imported::expire))),
            StoredKind::records(requests::COLLECTION_NAME, About::Staff).kept_for(one_year),
            StoredKind::internal_records(calendar_feed::COLLECTION_NAME, About::Staff)
                .kept_for(Retention::UNTIL_DELETED),
            StoredKind::internal_records("workforce.time_off", About::Staff).kept_for(one_year),
            StoredKind::internal_records(absences::UPCOMING.name(), About::Staff).kept_for(one_year),
            StoredKind::internal_records("workforce.jobs", About::Staff).kept_for(newest_jobs),
            StoredKind::internal_records("workforce.tasks", About::Staff).kept_for(newest_jobs),
        ];
        for kind in [
            PlanKind::Forecast,
            PlanKind::Staffing,
            PlanKind::Schedule,
            PlanKind::Prediction,
        ] {
            let names = [kind.summaries().name(), kind.contents::<()>().name()];
            kinds.extend(names.map(|name| StoredKind::records(name, About::Staff).kept_for(Retention::UNTIL_DELETED)));
        }
        kinds
    }

    fn sinks(&self, state: &AppState) -> Vec<Arc<dyn Sink>> {
        vec![
            Arc::new(JobRunner::new(state.clone())),
            Arc::new(absences::AbsenceStarter(state.clone())),
            Arc::new(Cleanup::Requests(state.clone())),
            Arc::new(Cleanup::Calendars(state.clone())),
        ]
    }
}
