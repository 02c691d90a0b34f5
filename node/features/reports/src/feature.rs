//! Registers the reports on conversations and their scheduler with a node.

use std::sync::Arc;

use axum::http::Extensions;
use engine::actors::sink::Sink;
use engine::feature::{EntryType, HistoryType};
use engine::index::RatingExclusion;
use engine::service::subjects::{About, Export, Store, StoredKind};
use engine::{AppState, Feature};
use utoipa_axum::router::OpenApiRouter;

use crate::schedule::Scheduler;
use crate::{exclusion, insights, routes, usage};

/// The node feature that provides reports on conversations and sends scheduled ones.
pub struct ReportsFeature;

impl Feature for ReportsFeature {
    fn install(&self, extensions: &mut Extensions) {
        extensions.insert(insights::EmbeddingCache::default());
    }

    fn public_routes(&self) -> OpenApiRouter<AppState> {
        routes::public()
            .merge(insights::public())
            .merge(exclusion::routes())
            .merge(usage::routes())
    }

    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        routes::admin().merge(insights::admin())
    }

    fn stored_kinds(&self) -> Vec<StoredKind> {
        vec![StoredKind::new(
            Store::History,
            RatingExclusion::KIND,
            About::Conversation(Export::Included),
        )]
    }

    fn history_types(&self) -> Vec<HistoryType> {
        vec![HistoryType::entry::<RatingExclusion>()]
    }

    fn sinks(&self, state: &AppState) -> Vec<Arc<dyn Sink>> {
        vec![Arc::new(Scheduler { state: state.clone() })]
    }
}
