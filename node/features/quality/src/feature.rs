//! Registers this crate's routes and sampler with a node.

use std::sync::Arc;

use engine::actors::sink::Sink;
use engine::service::subjects::{About, Export, Retention, StoredKind};
use engine::{AppState, Feature};
use utoipa_axum::router::OpenApiRouter;

use crate::sampler::SamplingSink;
use crate::{calibrations, retention, reviews, scorecards};

/// The node feature that provides quality reviews.
pub struct QualityFeature;

impl Feature for QualityFeature {
    fn public_routes(&self) -> OpenApiRouter<AppState> {
        scorecards::router()
            .merge(reviews::router())
            .merge(calibrations::router())
    }

    fn stored_kinds(&self) -> Vec<StoredKind> {
        let assessment = About::Conversation(Export::Withheld("an assessment of an employee"));
        let with_reviews = Retention::ReportData(Some(retention::expire_reviews));
        let with_calibrations = Retention::ReportData(Some(retention::expire_calibrations));
        vec![
            StoredKind::records(reviews::store::REVIEWS.name(), assessment).kept_for(with_reviews),
            StoredKind::records(calibrations::CALIBRATIONS.name(), assessment).kept_for(with_calibrations),
            StoredKind::internal_records("quality.review_index", assessment).kept_for(with_reviews),
            StoredKind::internal_records("quality.sampling_position", About::Nobody),
            StoredKind::internal_records("quality.sampling_counts", About::Staff)
                .kept_for(Retention::Other("Until the next week's sampling")),
        ]
    }

    fn sinks(&self, state: &AppState) -> Vec<Arc<dyn Sink>> {
        vec![Arc::new(SamplingSink { state: state.clone() })]
    }
}
