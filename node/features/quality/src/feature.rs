//! Registers this crate's routes and sampler with a node.

use std::sync::Arc;

use engine::actors::sink::Sink;
use engine::service::subjects::{About, Export, StoredKind};
use engine::{AppState, Feature};
use utoipa_axum::router::OpenApiRouter;

use crate::sampler::SamplingSink;
use crate::{calibrations, reviews, scorecards};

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
        vec![
            StoredKind::records(reviews::store::REVIEWS.name(), assessment),
            StoredKind::records(calibrations::CALIBRATIONS.name(), assessment),
            StoredKind::internal_records("quality.review_index", assessment),
            StoredKind::internal_records("quality.sampling_position", About::Nobody),
            StoredKind::internal_records("quality.sampling_counts", About::Staff),
        ]
    }

    fn sinks(&self, state: &AppState) -> Vec<Arc<dyn Sink>> {
        vec![Arc::new(SamplingSink { state: state.clone() })]
    }
}
