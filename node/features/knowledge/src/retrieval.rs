//! Finds the articles that answer a question, with a confidence for each. [`nlu::ranking`] describes the ranking.
//!
//! Each node derives its own index from the [`catalog`](crate::catalog), so nothing here is replicated or backed up.

pub(crate) mod indexer;
pub(crate) mod routes;
pub(crate) mod snapshot;
mod vector_cache;

use std::time::Instant;

use engine::AppState;
use nlu::ranking::{Embedding, Match, Query};
use routing::ids::TenantId;
use runtime::metrics::retrieval as metrics;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use utoipa::ToSchema;

use self::snapshot::Snapshot;
use crate::catalog::translate;
use crate::embeddings::Embedder;
use crate::{markdown, search_settings};

const TEXT_MAX_BYTES: usize = 4_000;
const PASSAGE_MAX_BYTES: usize = 1_500;
/// The largest backlog of passages for which a search waits. Behind a larger one, it matches keywords at once.
const AWAITED_PASSAGES_MAX: usize = 2_000;

/// Which articles a search returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = ArticleSearchScope)]
pub enum Scope {
    /// The best matches, however poor they are.
    Ranked,
    /// The articles that are related to the question, for a list from which a person chooses.
    Related,
    /// Only the articles whose confidence reaches the tenant's threshold. Bots answer with these.
    Answers,
}

/// The parameters of [`search`].
#[derive(Clone, Copy, Debug)]
pub struct Search<'a> {
    /// The question.
    pub text: &'a str,
    /// The reader's language code, which applies if the question's language cannot be detected.
    pub language: &'a str,
    /// Whether to include the articles that only staff may see.
    pub internal: bool,
    /// The maximum number of results.
    pub limit: usize,
    /// Which articles to return.
    pub scope: Scope,
}

impl<'a> Search<'a> {
    /// Returns a search for the three best public articles, however poor they are.
    pub fn new(text: &'a str, language: &'a str) -> Self {
        Self {
            text,
            language,
            internal: false,
            limit: 3,
            scope: Scope::Ranked,
        }
    }
}

/// An article that matches a search, in one of its languages.
#[derive(Clone, Debug, PartialEq, Serialize, ToSchema)]
pub struct ArticleHit {
    /// The name of the article.
    pub name: String,
    /// The language code of `title`, `text` and `passage`.
    pub language: String,
    /// The article's title.
    pub title: String,
    /// The article as Markdown for a chat message: without images, and cut after 4,000 bytes.
    pub text: String,
    /// Up to 1,500 bytes of plain text around the sentence that matches best.
    pub passage: String,
    /// Whether the article is visible only to staff.
    pub internal: bool,
    /// How likely the article answers the question, from 0 to 1.
    pub confidence: f32,
    /// Whether `confidence` reaches the tenant's threshold, so that a bot may answer with the article.
    pub confident: bool,
}

/// Returns the articles that match a question, best first. Matches keywords only while the model is unavailable.
///
/// # Errors
/// Fails if the tenant's articles cannot be read, or with 503 `embeddings_unavailable` if the node is overloaded.
pub async fn search(state: &AppState, tenant: TenantId, search: Search<'_>) -> Result<Vec<ArticleHit>, Problem> {
    find(state, tenant, search, false).await
}

/// Like [`search`], for a text that is still being typed. It uses no model, and is left out of the search metrics.
///
/// # Errors
/// Returns the errors of [`search`].
pub(crate) async fn suggest(
    state: &AppState,
    tenant: TenantId,
    search: Search<'_>,
) -> Result<Vec<ArticleHit>, Problem> {
    find(state, tenant, search, true).await
}

async fn find(
    state: &AppState,
    tenant: TenantId,
    search: Search<'_>,
    is_unfinished: bool,
) -> Result<Vec<ArticleHit>, Problem> {
    let started = Instant::now();
    let snapshot = Box::pin(snapshot::current(state, tenant)).await?;
    if snapshot.articles.is_empty() || !search.text.contains(char::is_alphanumeric) {
        return Ok(Vec::new());
    }
    let threshold = Box::pin(search_settings::current(state, tenant)).await?.threshold();
    let embedding = if is_unfinished {
        None
    } else {
        embed(state, tenant, &snapshot, search.text).await
    };
    let mode = if embedding.is_some() { "hybrid" } else { "keyword" };
    let Search {
        internal, limit, scope, ..
    } = search;
    let (text, language) = (search.text.to_owned(), search.language.to_owned());
    let rank = move || {
        let query = Query {
            embedding,
            limit,
            include_restricted: internal,
            ..Query::new(&text, &language)
        };
        let mut matches = snapshot.index.search(&query);
        matches.retain(|found| match scope {
            Scope::Ranked => true,
            Scope::Related => found.is_related || found.confidence >= threshold,
            Scope::Answers => found.confidence >= threshold,
        });
        Vec::from_iter(matches.iter().map(|found| hit(&snapshot, found, threshold)))
    };
    let hits = Embedder::of(state).rank(rank).await?;
    if is_unfinished {
        return Ok(hits);
    }
    let is_confident = hits.first().is_some_and(|best| best.confident);
    metrics::searched(
        mode,
        if is_confident { "confident" } else { "unsure" },
        started.elapsed(),
    );
    Ok(hits)
}

/// Returns the question's embedding if all articles have theirs. Scores with and without one are not comparable.
async fn embed(state: &AppState, tenant: TenantId, snapshot: &Snapshot, text: &str) -> Option<Embedding> {
    let embedder = Embedder::of(state);
    let model = embedder
        .ready()
        .filter(|model| Some(model.fingerprint) == snapshot.fingerprint)?;
    let mut pending = snapshot.pending.subscribe();
    if *pending.borrow() > AWAITED_PASSAGES_MAX {
        return None;
    }
    let started = Instant::now();
    timeout(embedder.timeout(), pending.wait_for(|passages| *passages == 0))
        .await
        .ok()?
        .ok()?;
    model
        .embed_question(
            state,
            tenant,
            text,
            embedder.timeout().saturating_sub(started.elapsed()),
        )
        .await
}

fn hit(snapshot: &Snapshot, found: &Match, threshold: f32) -> ArticleHit {
    let entry = &snapshot.index.entries()[found.entry];
    let (published, language) = (&snapshot.articles[entry.group], entry.document.language());
    ArticleHit {
        name: published.name.clone(),
        language: language.to_owned(),
        title: translate(&published.article.title, language).to_owned(),
        text: markdown::chat_text(translate(&published.article.text, language), TEXT_MAX_BYTES),
        passage: entry.document.excerpt(found.sentence, PASSAGE_MAX_BYTES).to_owned(),
        internal: published.article.internal,
        confidence: found.confidence,
        confident: found.confidence >= threshold,
    }
}
