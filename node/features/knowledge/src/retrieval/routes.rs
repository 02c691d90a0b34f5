//! The routes that search articles, report the state of the index and test intents.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use engine::http::caller::{Administrator, Caller};
use engine::http::input::{JsonBody, PathParams};
use engine::service::abuse;
use engine::{AppState, Reply, routes};
use policy::resources::Assistant;
use routing::ids::TenantId;
use runtime::budgets::Budget;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::{ArticleHit, Scope, Search, search, snapshot};
use crate::embeddings::{Embedder, Status};
use crate::intents::{self, IntentMatch};
use crate::{catalog, failed_searches, search_settings};

const RESULTS_MAX: usize = 20;

pub(crate) fn public() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(search_articles))
}

pub(crate) fn admin() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(search_all_articles))
        .routes(routes!(article_index_status))
        .routes(routes!(test_intents))
}

/// A knowledge base search. The question is in the request body to keep customers' text out of proxy logs.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ArticleSearchRequest {
    /// The question, in natural language. Only the first 1,500 bytes count.
    #[schema(max_length = 8000)]
    text: String,
    /// The reader's language code, used if the language of `text` cannot be detected. Defaults to `en`.
    #[schema(max_length = 12, example = "ja")]
    language: Option<String>,
    /// The maximum number of articles. Defaults to 3.
    #[schema(minimum = 1, maximum = 20)]
    limit: Option<usize>,
    /// Which articles to return. Defaults to `related`.
    scope: Option<Scope>,
    /// Whether to leave out internal articles, as for a customer or a bot.
    public_only: Option<bool>,
    /// Whether a customer's search counts in the report of failed searches if it finds nothing. Set it for the text of a
    /// search field, but not for a message that is still being written.
    report_failure: Option<bool>,
}

/// The results of a knowledge base search.
#[derive(Debug, Serialize, ToSchema)]
struct ArticleSearchResponse {
    /// The matching articles, best match first.
    articles: Vec<ArticleHit>,
}

impl ArticleSearchRequest {
    async fn run(&self, state: &AppState, tenant: TenantId, is_staff: bool) -> Reply<ArticleSearchResponse> {
        let defaults = Search::new(&self.text, self.language.as_deref().unwrap_or("en"));
        let limit = self.limit.unwrap_or(defaults.limit);
        if !(1..=RESULTS_MAX).contains(&limit) {
            return Err(Problem::invalid(
                "invalid_value",
                "/limit",
                format!("`limit` must be 1 to {RESULTS_MAX}"),
            ));
        }
        let internal = is_staff && self.public_only != Some(true);
        let wanted = Search {
            internal,
            limit,
            scope: self.scope.unwrap_or(Scope::Related),
            ..defaults
        };
        Ok(Json(ArticleSearchResponse {
            articles: search(state, tenant, wanted).await?,
        }))
    }
}

/// Searches the knowledge base.
///
/// Internal articles are returned only to staff. To answer a customer automatically, use the scope `answers`, which
/// returns nothing when no article is likely to be right.
///
/// # Errors
///
/// Returns 503 `embeddings_unavailable` if too many searches are waiting.
#[utoipa::path(
    post, path = "/v1/articles/search", tag = "knowledge", request_body = ArticleSearchRequest,
    responses((status = 200, body = ArticleSearchResponse)),
    extensions(("x-permission" = json!("authenticated")), ("x-audit" = json!("none")))
)]
async fn search_articles(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(request): JsonBody<ArticleSearchRequest>,
) -> Reply<ArticleSearchResponse> {
    abuse::charge(Budget::Searches)?;
    let response = request
        .run(&state, identity.tenant, identity.customer().is_none())
        .await?;
    if let Some(customer) = identity.customer()
        && request.report_failure == Some(true)
    {
        let (searcher, has_failed) = (Some(customer.0.clone()), response.0.articles.is_empty());
        failed_searches::note(&state, identity.tenant, searcher, &request.text, has_failed);
    }
    Ok(response)
}

/// Searches the knowledge base as an administrator.
///
/// The results include internal articles and reflect the latest edits.
///
/// # Errors
///
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/articles/search", tag = "knowledge", request_body = ArticleSearchRequest,
    params(("tenant" = String, Path, description = "`ten_…`")), responses((status = 200, body = ArticleSearchResponse)),
    extensions(("x-permission" = json!("content:write | settings:read")), ("x-audit" = json!("none")))
)]
async fn search_all_articles(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(request): JsonBody<ArticleSearchRequest>,
) -> Reply<ArticleSearchResponse> {
    catalog::refresh(&state, tenant).await?;
    search_settings::refresh(&state, tenant).await?;
    request.run(&state, tenant, true).await
}

/// The state of semantic search. In every state except `ready`, search matches keywords only.
#[derive(Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum ArticleIndexState {
    /// No embedding model is configured.
    Disabled,
    /// The node is downloading the model.
    Downloading,
    /// The node is loading the model.
    Loading,
    /// The node is embedding new or changed articles.
    Indexing,
    /// All articles are embedded.
    Ready,
    /// The model does not work. The node keeps retrying.
    Failed,
}

/// The state of a tenant's article index on the node that responds.
#[derive(Debug, Serialize, ToSchema)]
struct ArticleIndexStatus {
    /// The state of semantic search.
    state: ArticleIndexState,
    /// The configured embedding model.
    model: Option<String>,
    /// The progress in percent, while `state` is `downloading` or `indexing`.
    percent: Option<u8>,
    /// The reason, if `state` is `failed`.
    error: Option<String>,
    /// The number of published articles.
    articles: usize,
    /// The number of passages, such as titles, sentences and example questions, in all languages.
    passages: usize,
    /// The confidence that a bot needs to answer with an article, from 0 to 1.
    threshold: f32,
}

/// Returns the state of the article index.
///
/// # Errors
///
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/articles/index", tag = "knowledge",
    params(("tenant" = String, Path, description = "`ten_…`")), responses((status = 200, body = ArticleIndexStatus)),
    extensions(("x-permission" = json!("content:write | settings:read")), ("x-audit" = json!("none")))
)]
async fn article_index_status(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<ArticleIndexStatus> {
    catalog::refresh(&state, tenant).await?;
    let threshold = search_settings::refresh(&state, tenant).await?.threshold();
    let (embedder, snapshot) = (Embedder::of(&state), snapshot::current(&state, tenant).await?);
    let (passages, pending) = (snapshot.index.passages(), *snapshot.pending.borrow());
    let status = embedder.status.borrow().clone();
    let (phase, percent, error) = match status {
        Status::Disabled => (ArticleIndexState::Disabled, None, None),
        Status::Downloading(percent) => (ArticleIndexState::Downloading, Some(percent), None),
        Status::Loading => (ArticleIndexState::Loading, None, None),
        Status::Failed(error) => (ArticleIndexState::Failed, None, Some(error)),
        Status::Ready(_) if pending == 0 => (ArticleIndexState::Ready, None, None),
        Status::Ready(_) => (
            ArticleIndexState::Indexing,
            Some(((passages - pending) * 100 / passages) as u8),
            None,
        ),
    };
    Ok(Json(ArticleIndexStatus {
        state: phase,
        model: embedder.settings.model.clone(),
        percent,
        error,
        articles: snapshot.articles.len(),
        passages,
        threshold,
    }))
}

/// A message to classify.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct IntentTestRequest {
    /// Example messages by label, as in the assistant's `intent_examples`. They do not need to be saved.
    examples: BTreeMap<String, Vec<String>>,
    /// The customer's message.
    #[schema(max_length = 8000)]
    text: String,
}

/// The result of classifying a message.
#[derive(Debug, Serialize, ToSchema)]
struct IntentTestResponse {
    /// The most similar intent, or `null` if no intent has anything in common with the message.
    intent: Option<IntentMatch>,
}

/// Tests intent examples with a message.
///
/// # Errors
///
/// Returns 422 `invalid_value` if there are too many examples, or one is empty or too long.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/intents/try", tag = "knowledge", request_body = IntentTestRequest,
    params(("tenant" = String, Path, description = "`ten_…`")), responses((status = 200, body = IntentTestResponse)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("none")))
)]
async fn test_intents(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(IntentTestRequest { examples, text }): JsonBody<IntentTestRequest>,
) -> Reply<IntentTestResponse> {
    if let Some(why) = Assistant::intent_examples_error(&examples) {
        return Err(Problem::invalid("invalid_value", "/examples", why));
    }
    let intent = intents::classify(&state, tenant, &examples, &text).await?;
    Ok(Json(IntentTestResponse { intent }))
}
