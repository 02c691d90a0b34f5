//! Registers the knowledge base's routes and caches with a node.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use axum::Router;
use axum::http::Extensions;
use engine::engine::Engine;
use engine::service::subjects::{About, Retention, StoredKind};
use engine::{AppState, Feature};
use runtime::config::embeddings::EmbeddingSettings;
use runtime::workers::Workers;
use runtime::wrapping::StorageKey;
use utoipa_axum::router::OpenApiRouter;

use crate::retrieval::indexer;
use crate::{
    anonymous_texts, catalog, drafts, editing, embeddings, failed_searches, help_center, images, intents, listing,
    reading, reasons, retrieval, search_settings, site, suggestions, views, votes,
};

/// The node feature that provides articles, their search and the help center.
#[derive(Default)]
pub struct KnowledgeFeature {
    embeddings: EmbeddingSettings,
    data_dir: PathBuf,
    storage_key: Option<StorageKey>,
}

impl KnowledgeFeature {
    /// Creates the feature. It keeps downloaded models and cached vectors under `data_dir`, and encrypts the
    /// vectors with `storage_key`.
    pub fn new(embeddings: &EmbeddingSettings, data_dir: &Path, storage_key: Option<StorageKey>) -> Self {
        Self {
            embeddings: embeddings.clone(),
            data_dir: data_dir.to_owned(),
            storage_key,
        }
    }

    pub(crate) fn start_retrieval(&self, workers: &Workers, state: &AppState) {
        let arguments = (state.clone(), self.data_dir.join("embeddings"));
        if self.embeddings.model.is_some() {
            workers.spawn_with("embedding_model", state.clone(), embeddings::supervise);
            workers.spawn_with("article_indexer", arguments.clone(), indexer::run);
        }
        workers.spawn_with("article_index_sweeper", arguments, indexer::sweep);
    }
}

impl Feature for KnowledgeFeature {
    fn install(&self, extensions: &mut Extensions) {
        extensions.insert(catalog::Catalogs::default());
        extensions.insert(indexer::CacheKey(self.storage_key.clone()));
        extensions.insert(Arc::new(embeddings::Embedder::new(&self.embeddings, &self.data_dir)));
        extensions.insert(Arc::new(retrieval::snapshot::Snapshots::default()));
        extensions.insert(intents::Classifiers::default());
        extensions.insert(search_settings::Cache::default());
        extensions.insert(site::Sites::default());
        extensions.insert(help_center::RecentVotes::default());
        extensions.insert(failed_searches::Pending::default());
        extensions.insert(views::Pending::default());
    }

    fn public_routes(&self) -> OpenApiRouter<AppState> {
        reading::routes()
            .merge(votes::routes())
            .merge(suggestions::routes())
            .merge(retrieval::routes::public())
    }

    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        editing::routes()
            .merge(listing::routes())
            .merge(images::routes())
            .merge(failed_searches::routes())
            .merge(reasons::routes())
            .merge(votes::admin_routes())
            .merge(retrieval::routes::admin())
    }

    fn protocol_routes(&self, state: &AppState) -> Router {
        help_center::router(state)
    }

    fn start(&self, _: &Engine, state: &AppState, workers: &Workers) {
        self.start_retrieval(workers, state);
        workers.spawn_with("failed_searches", state.clone(), failed_searches::run);
        workers.spawn_with("article_views", state.clone(), views::run);
    }

    fn stored_kinds(&self) -> Vec<StoredKind> {
        vec![
            StoredKind::records(drafts::DRAFTS.name(), About::Staff).kept_for(Retention::UNTIL_DELETED),
            StoredKind::records(images::IMAGES.name(), About::Nobody),
            StoredKind::records(votes::VOTES.name(), About::Nobody),
            StoredKind::records(views::VIEWS.name(), About::Nobody),
            StoredKind::records(reasons::REASONS.name(), anonymous_texts::about(reasons::erase))
                .kept_for(Retention::ReportData(Some(reasons::expire))),
            StoredKind::records(
                failed_searches::DAYS.name(),
                anonymous_texts::about(failed_searches::erase),
            )
            .kept_for(Retention::ReportData(Some(failed_searches::expire))),
            StoredKind::internal_records(drafts::HEADERS.name(), About::Staff).kept_for(Retention::UNTIL_DELETED),
        ]
    }
}
