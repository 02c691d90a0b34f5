//! Registers this crate's routes and sampler with a node.

use std::sync::Arc;

use engine::actors::sink::Sink;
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

    fn exported_collections(&self) -> Vec<&'static str> {
        vec![reviews::store::REVIEWS.name(), calibrations::CALIBRATIONS.name()]
    }

    fn sinks(&self, state: &AppState) -> Vec<Arc<dyn Sink>> {
        vec![Arc::new(SamplingSink { state: state.clone() })]
    }
}
