//! The search index of each tenant. A change analyzes only the changed articles again.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::AppState;
use nlu::ranking::{Content, Document, Entry, Index};
use parking_lot::Mutex;
use policy::resources::Article;
use routing::ids::TenantId;
use runtime::keyed_mutex::KeyedMutex;
use runtime::problem::Problem;
use tokio::sync::{Notify, watch};

use crate::catalog::{self, Catalog, Published, translate};
use crate::embeddings::Embedder;
use crate::{embeddings, markdown};

/// The index of one version of a catalog. It has an entry for each language of each article.
pub(crate) struct Snapshot {
    catalog: Arc<Catalog>,
    /// The articles in order of name. [`Entry::group`] is a position in this list.
    pub articles: Vec<Arc<Published>>,
    pub index: Index,
    /// The model to which the documents' vectors belong.
    pub fingerprint: Option<u64>,
    /// The number of passages without a vector.
    pub pending: watch::Sender<usize>,
}

/// The snapshots of all tenants on this node.
pub(crate) struct Snapshots {
    pub by_tenant: Mutex<BTreeMap<TenantId, Arc<Snapshot>>>,
    /// Wakes the indexer when a snapshot is replaced.
    pub changed: Notify,
    building: KeyedMutex<TenantId>,
}

impl Default for Snapshots {
    fn default() -> Self {
        Self {
            by_tenant: Mutex::default(),
            changed: Notify::new(),
            building: KeyedMutex::new(),
        }
    }
}

impl Snapshots {
    pub(crate) fn of(state: &AppState) -> &Self {
        state.extension::<Arc<Self>>()
    }

    fn get(&self, tenant: TenantId) -> Option<Arc<Snapshot>> {
        self.by_tenant.lock().get(&tenant).cloned()
    }
}

/// Returns the index of [`catalog::current`].
pub(crate) async fn current(state: &AppState, tenant: TenantId) -> Result<Arc<Snapshot>, Problem> {
    let catalog = catalog::current(state, tenant).await?;
    match Snapshots::of(state).get(tenant) {
        Some(snapshot) if snapshot.is_current(state, &catalog) => Ok(snapshot),
        // A task of its own completes a long build even if every caller times out.
        _ => runtime::task::spawn(rebuild(state.clone(), tenant))
            .await
            .map_err(|_| Problem::internal())?,
    }
}

async fn rebuild(state: AppState, tenant: TenantId) -> Result<Arc<Snapshot>, Problem> {
    let snapshots = Snapshots::of(&state);
    let _building = snapshots.building.lock(tenant).await;
    let catalog = catalog::current(&state, tenant).await?;
    let previous = match snapshots.get(tenant) {
        Some(snapshot) if snapshot.is_current(&state, &catalog) => return Ok(snapshot),
        previous => previous,
    };
    let known = previous.as_ref().and_then(|previous| previous.fingerprint);
    let fingerprint = Embedder::of(&state).ready().map(|model| model.fingerprint).or(known);
    let reusable = previous.filter(|_| known.is_none() || known == fingerprint);
    let snapshot =
        Arc::new(embeddings::run_long(move || Snapshot::new(catalog, fingerprint, reusable.as_deref())).await?);
    snapshots.by_tenant.lock().insert(tenant, Arc::clone(&snapshot));
    snapshots.changed.notify_one();
    Ok(snapshot)
}

impl Snapshot {
    fn new(catalog: Arc<Catalog>, fingerprint: Option<u64>, previous: Option<&Self>) -> Self {
        let mut known = BTreeMap::new();
        if let Some(previous) = previous {
            for Entry { document, group, .. } in previous.index.entries() {
                known.insert((Arc::as_ptr(&previous.articles[*group]), document.language()), document);
            }
        }
        let articles: Vec<Arc<Published>> = catalog.articles.values().cloned().collect();
        let mut entries = Vec::new();
        for (group, published) in articles.iter().enumerate() {
            for language in published.article.title.keys() {
                let document = match known.get(&(Arc::as_ptr(published), language.as_str())) {
                    Some(document) => Arc::clone(*document),
                    None => Arc::new(analyze(&published.article, language)),
                };
                entries.push(Entry {
                    document,
                    group,
                    is_restricted: published.article.internal,
                });
            }
        }
        let index = Index::new(entries);
        let pending = watch::Sender::new(index.pending_passages());
        Self {
            catalog,
            articles,
            index,
            fingerprint,
            pending,
        }
    }

    fn is_current(&self, state: &AppState, catalog: &Arc<Catalog>) -> bool {
        let model = Embedder::of(state).ready();
        Arc::ptr_eq(&self.catalog, catalog) && model.is_none_or(|model| self.fingerprint == Some(model.fingerprint))
    }
}

fn analyze(article: &Article, language: &str) -> Document {
    Document::new(&Content {
        language,
        title: translate(&article.title, language),
        text: &markdown::plain_text(translate(&article.text, language)),
        examples: article.questions.get(language).map(Vec::as_slice).unwrap_or_default(),
        keywords: &article.keywords,
    })
}
