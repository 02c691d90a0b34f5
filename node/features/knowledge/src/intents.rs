//! Recognizes a message's intent from a few examples per intent. Each intent is ranked like an article.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engine::AppState;
use nlu::ranking::{Content, Document, Entry, Index, Query};
use nlu::vector::Quantized;
use routing::ids::TenantId;
use runtime::cache::Cache;
use runtime::low_priority::Lane;
use runtime::problem::Problem;
use serde::Serialize;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};
use utoipa::ToSchema;
use xxhash_rust::xxh3::xxh3_128;

use crate::embeddings::{Embedder, Ready};
use crate::search_settings;

/// The number of examples that a node keeps classifiers for. Each takes about 1 kB.
const CACHED_EXAMPLES_MAX: u64 = 200_000;
const IDLE_TTL: Duration = Duration::from_secs(24 * 3_600);

/// Example messages by label.
pub type Examples = BTreeMap<String, Vec<String>>;

/// The intent whose examples are most similar to a message.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct IntentMatch {
    /// The intent's label.
    pub label: String,
    /// How likely the label is right, from 0 to 1.
    pub confidence: f32,
    /// Whether `confidence` reaches the tenant's threshold.
    pub confident: bool,
}

pub(crate) struct Classifier {
    index: Index,
    /// Locked while the examples are being embedded.
    embedding: Arc<Mutex<()>>,
}

/// Classifiers by tenant, and by the hash of their examples and model.
#[derive(Clone)]
pub(crate) struct Classifiers(Cache<(TenantId, u128), Arc<Classifier>>);

impl Default for Classifiers {
    fn default() -> Self {
        let cache = Cache::builder()
            .max_capacity(CACHED_EXAMPLES_MAX)
            .weigher(|_, classifier: &Arc<Classifier>| classifier.index.passages())
            .time_to_idle(IDLE_TTL);
        Self(cache.build())
    }
}

/// Returns the intent that matches `text` best, or `None` if no intent has anything in common with it.
///
/// # Errors
/// Fails if the tenant's settings cannot be read, or with 503 `embeddings_unavailable` if the node is overloaded.
pub async fn classify(
    state: &AppState,
    tenant: TenantId,
    examples: &Examples,
    text: &str,
) -> Result<Option<IntentMatch>, Problem> {
    classify_within(state, tenant, examples, text, Embedder::of(state).timeout()).await
}

/// Like [`classify`], but compares only keywords if the model takes longer than `wait`.
///
/// # Errors
/// Fails like [`classify`].
pub async fn classify_within(
    state: &AppState,
    tenant: TenantId,
    examples: &Examples,
    text: &str,
    wait: Duration,
) -> Result<Option<IntentMatch>, Problem> {
    let (embedder, started) = (Embedder::of(state), Instant::now());
    let threshold = search_settings::current(state, tenant).await?.threshold();
    let classifier = prepare(state, tenant, examples).await?;
    let mut embedding = None;
    if let Some(model) = embedder.ready() {
        drop(timeout(wait / 2, classifier.embedding.lock()).await);
        if classifier.index.pending_passages() == 0 {
            embedding = model
                .embed_question(state, tenant, text, wait.saturating_sub(started.elapsed()))
                .await;
        }
    }
    let text = text.to_owned();
    let rank = move || {
        classifier.index.search(&Query {
            embedding,
            limit: 1,
            ..Query::new(&text, "en")
        })
    };
    let best = embedder.rank(rank).await?.pop();
    Ok(best.and_then(|best| {
        Some(IntentMatch {
            label: examples.keys().nth(best.entry)?.clone(),
            confidence: best.confidence,
            confident: best.confidence >= threshold,
        })
    }))
}

/// Returns the classifier for `examples`, and starts to embed them if necessary.
pub(crate) async fn prepare(
    state: &AppState,
    tenant: TenantId,
    examples: &Examples,
) -> Result<Arc<Classifier>, Problem> {
    let (embedder, Classifiers(cache)) = (Embedder::of(state), state.extension::<Classifiers>());
    let model = embedder.ready();
    let fingerprint = model.as_ref().map(|model| model.fingerprint);
    let digest = xxh3_128(format!("{fingerprint:?} {examples:?}").as_bytes());
    let classifier = match cache.get(&(tenant, digest)) {
        Some(cached) => cached,
        None => {
            let examples = examples.clone();
            let index = embedder.rank(move || build(&examples)).await?;
            cache.get_with((tenant, digest), || {
                Arc::new(Classifier {
                    index,
                    embedding: Arc::default(),
                })
            })
        }
    };
    if let Some(model) = model
        && classifier.index.pending_passages() > 0
        && let Ok(guard) = Arc::clone(&classifier.embedding).try_lock_owned()
    {
        let (state, classifier) = (state.clone(), Arc::clone(&classifier));
        // A task of its own outlives a caller that stops waiting.
        runtime::task::spawn(async move {
            if let Err(problem) = embed_examples(&state, tenant, &model, &classifier.index).await {
                tracing::warn!(%tenant, error = %problem.detail, "failed to embed the examples of intents");
            }
            drop(guard);
        });
    }
    Ok(classifier)
}

fn build(examples: &Examples) -> Index {
    let entries = examples.iter().enumerate().map(|(group, (label, examples))| {
        let title = label.replace(['_', '-'], " ");
        let content = Content {
            title: &title,
            examples,
            ..Content::default()
        };
        Entry {
            document: Arc::new(Document::new(&content)),
            group,
            is_restricted: false,
        }
    });
    Index::new(entries.collect())
}

async fn embed_examples(state: &AppState, tenant: TenantId, model: &Ready, index: &Index) -> Result<(), Problem> {
    for Entry { document, .. } in index.entries() {
        if !document.is_embedded() {
            let vectors = model
                .embed(state, tenant, document.passages(), Lane::Background)
                .await?;
            document.set_vectors(vectors.iter().map(|vector| Quantized::new(vector)).collect());
        }
    }
    Ok(())
}
