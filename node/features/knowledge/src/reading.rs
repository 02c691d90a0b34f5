//! The routes from which the widget and the inbox get articles to read.

use axum::Json;
use axum::extract::State;
use axum::http::header;
use axum::response::IntoResponse;
use engine::http::caller::Caller;
use engine::http::input::{PathParams, QueryParams};
use engine::service::abuse;
use engine::{AppState, Reply, routes};
use runtime::budgets::Budget;
use runtime::problem::Problem;
use runtime::task::spawn_blocking;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use crate::catalog::{self, Published, best_language, translate, unknown_article};
use crate::site::Site;
use crate::{markdown, views};

/// Leaves room for a greeting within the size limit of a message.
const MESSAGE_MAX_BYTES: usize = 24_000;
const FEATURED_MAX: usize = 4;
/// Bounds the response that an anonymous visitor can request.
const CATEGORY_ARTICLES_MAX: usize = 100;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(get))
        .routes(routes!(list_featured_articles))
        .routes(routes!(list_article_categories))
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct ArticleContentParams {
    /// The reader's language code. Without such a translation, the English or else the first one is returned.
    language: Option<String>,
}

/// One translation of a published article, ready for display.
#[derive(Debug, Serialize, ToSchema)]
struct ArticleContent {
    /// The language code of the translation.
    language: String,
    /// The title, as plain text.
    title: String,
    /// The body as its author wrote it. Relative links refer to `url`, and relative images to this server.
    markdown: String,
    /// The body, as an HTML fragment with absolute URLs and without scripts or styles.
    html: String,
    /// The body as the Markdown of a chat message: without images, and cut with an ellipsis at 24,000 bytes.
    message: String,
    /// The article's page in the help center, or `null` if the article is internal or the help center is offline.
    url: Option<String>,
}

/// Retrieves a published article for display.
///
/// A customer's request counts as a view.
///
/// # Errors
/// Returns 404 `unknown_article` if no such article is published, or if a customer requests an internal article.
#[utoipa::path(
    get, path = "/v1/articles/{name}/content", tag = "knowledge",
    params(("name" = String, Path, description = "The name of the article."), ArticleContentParams),
    responses((status = 200, body = ArticleContent)),
    extensions(("x-permission" = json!("authenticated")), ("x-audit" = json!("none")))
)]
async fn get(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(name): PathParams<String>,
    QueryParams(params): QueryParams<ArticleContentParams>,
) -> Reply<ArticleContent> {
    abuse::charge(Budget::Searches)?;
    let site = Site::current(&state, identity.tenant).await?;
    let catalog = catalog::current(&state, identity.tenant).await?;
    let found = match identity.customer() {
        Some(_) => catalog.public(&name),
        None => catalog.articles.get(&name),
    };
    let published = found.cloned().ok_or_else(|| unknown_article(&name))?;
    if identity.customer().is_some() {
        views::note(&state, identity.tenant, &name);
    }
    let content = spawn_blocking(move || {
        let article = &published.article;
        let language = best_language(&article.title, params.language.as_deref().unwrap_or_default());
        let (text, url) = (translate(&article.text, language), site.article_url(&name, language));
        ArticleContent {
            language: language.to_owned(),
            title: translate(&article.title, language).to_owned(),
            markdown: text.to_owned(),
            html: markdown::render(text, &state.public_url, url.as_deref()).html,
            message: markdown::chat_text(text, MESSAGE_MAX_BYTES),
            url: url.filter(|_| !article.internal),
        }
    });
    content.await.map(Json).map_err(|_| Problem::internal())
}

/// Returns the headers of a list of articles, whose URL is the same for every tenant.
fn list_headers() -> [(header::HeaderName, &'static str); 2] {
    [
        (header::CACHE_CONTROL, "private, max-age=300"),
        (header::VARY, "authorization, cookie"),
    ]
}

/// A few public articles to browse.
#[derive(Debug, Serialize, ToSchema)]
struct FeaturedArticles {
    /// Up to four articles, in display order.
    articles: Vec<FeaturedArticle>,
    /// The help center's home page, which has all articles, or `null` if the help center is offline.
    url: Option<String>,
}

/// An article whose content is not loaded yet.
#[derive(Debug, Serialize, ToSchema)]
struct FeaturedArticle {
    /// The name of the article.
    name: String,
    /// The language code of `title`.
    language: String,
    /// The title, as plain text.
    title: String,
}

impl FeaturedArticle {
    fn new(published: &Published, language: &str) -> Self {
        Self {
            name: published.name.clone(),
            language: language.to_owned(),
            title: translate(&published.article.title, language).to_owned(),
        }
    }
}

/// Lists a few public articles to show before a search.
///
/// They are the first articles of the help center's categories. Those with the lowest `position` come first. A client may
/// cache the list for five minutes.
///
/// # Errors
/// Returns 401 if the request has no valid credential.
#[utoipa::path(
    get, path = "/v1/articles/featured", tag = "knowledge", params(ArticleContentParams),
    responses((status = 200, body = FeaturedArticles)),
    extensions(("x-permission" = json!("authenticated")), ("x-audit" = json!("none")))
)]
async fn list_featured_articles(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<ArticleContentParams>,
) -> Result<impl IntoResponse, Problem> {
    let catalog = catalog::current(&state, identity.tenant).await?;
    let language = best_language(&catalog.contents, params.language.as_deref().unwrap_or_default());
    let mut first = Vec::new();
    if let Some(sections) = catalog.contents.get(language) {
        for section in sections.values() {
            first.extend(section.iter().take(FEATURED_MAX).enumerate());
        }
    }
    first.sort_by_key(|(rank, published)| (*rank, published.article.position.unwrap_or(u32::MAX)));
    let articles = (first.iter().take(FEATURED_MAX))
        .map(|(_, published)| FeaturedArticle::new(published, language))
        .collect();
    let url = Site::current(&state, identity.tenant).await?.home_url(language);
    Ok((list_headers(), Json(FeaturedArticles { articles, url })))
}

/// The public articles, by category.
#[derive(Debug, Serialize, ToSchema)]
struct ArticleSections {
    /// The categories that have public articles, in display order. The articles without a category come last.
    categories: Vec<ArticleSection>,
}

/// A category and its public articles.
#[derive(Debug, Serialize, ToSchema)]
struct ArticleSection {
    /// The category's title, as plain text.
    title: String,
    /// The first 100 articles, in display order.
    articles: Vec<FeaturedArticle>,
}

/// Lists the categories and their public articles.
///
/// The help center need not be published. A client may cache the list for five minutes.
///
/// # Errors
/// Returns 401 if the request has no valid credential.
#[utoipa::path(
    get, path = "/v1/articles/categories", tag = "knowledge", params(ArticleContentParams),
    responses((status = 200, body = ArticleSections)),
    extensions(("x-permission" = json!("authenticated")), ("x-audit" = json!("none")))
)]
async fn list_article_categories(
    State(state): State<AppState>,
    Caller(identity): Caller,
    QueryParams(params): QueryParams<ArticleContentParams>,
) -> Result<impl IntoResponse, Problem> {
    abuse::charge(Budget::Searches)?;
    let site = Site::current(&state, identity.tenant).await?;
    let catalog = catalog::current(&state, identity.tenant).await?;
    let language = best_language(&catalog.contents, params.language.as_deref().unwrap_or_default());
    let mut categories = Vec::new();
    if let Some(sections) = catalog.contents.get(language) {
        let rest = match sections.len() {
            1 => i18n::text(language, "help.all_articles"),
            _ => i18n::text(language, "help.more_articles"),
        };
        let named = site.categories.iter();
        let named = named.map(|(name, category)| (Some(name.clone()), translate(&category.title, language)));
        for (name, title) in named.chain([(None, rest.as_str())]) {
            let Some(section) = sections.get(&name) else { continue };
            let first = section.iter().take(CATEGORY_ARTICLES_MAX);
            categories.push(ArticleSection {
                title: title.to_owned(),
                articles: first
                    .map(|published| FeaturedArticle::new(published, language))
                    .collect(),
            });
        }
    }
    Ok((list_headers(), Json(ArticleSections { categories })))
}
