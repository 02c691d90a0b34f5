//! The route from which the widget and the inbox get a formatted article.

use axum::Json;
use axum::extract::State;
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

use crate::catalog::{self, best_language, translate, unknown_article};
use crate::markdown;
use crate::site::Site;

/// Leaves room for a greeting within the size limit of a message.
const MESSAGE_MAX_BYTES: usize = 24_000;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(get))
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
