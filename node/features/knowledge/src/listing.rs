//! The authors' list of articles and drafts, and the status of the help center.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{PathParams, QueryParams, page_limit};
use engine::service::records::{KeyRange, Record};
use engine::{AppState, Reply, routes};
use routing::ids::TenantId;
use runtime::problem::Problem;
use runtime::task::spawn_blocking;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use crate::catalog::{self, Catalog};
use crate::drafts::{HEADERS, Header};
use crate::site::Site;
use crate::views::VIEWS;
use crate::votes::{ArticleVotes, VOTES};

const PAGE_MAX: usize = 500;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(list)).routes(routes!(status))
}

/// A subset of the articles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum ArticleView {
    /// Articles with a published version.
    Published,
    /// Articles with a draft.
    Drafts,
    /// Articles for staff only.
    Internal,
    /// Articles with "not helpful" votes, ordered by the number of those unless `sort` is given.
    Unhelpful,
}

/// The value by which articles are ordered.
#[derive(Clone, Copy, Debug, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum ArticleSort {
    /// The time of the last change.
    Updated,
    /// The number of views.
    Views,
    /// The number of "helpful" votes minus the number of "not helpful" votes.
    Votes,
}

/// The direction in which articles are ordered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum ArticleOrder {
    /// The lowest value first.
    Asc,
    /// The highest value first.
    Desc,
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct ArticleListParams {
    /// Text that the name or a title must contain, ignoring case.
    q: Option<String>,
    /// The subset to list. Defaults to all articles.
    #[param(inline)]
    view: Option<ArticleView>,
    /// The name of the category to list.
    category: Option<String>,
    /// The value to order by. Defaults to `updated`.
    #[param(inline)]
    sort: Option<ArticleSort>,
    /// The direction of the order. Defaults to `desc`.
    #[param(inline)]
    order: Option<ArticleOrder>,
    /// The `next_cursor` value of the previous page. Omit it to get the first page.
    #[serde(default, deserialize_with = "engine::http::input::optional_integer")]
    cursor: Option<u64>,
    /// The maximum number of results to return, from 1 to 500. Defaults to 100.
    #[param(minimum = 1, maximum = 500)]
    limit: Option<usize>,
}

/// An article in a list. If it has a draft, the title and category are those of the draft.
#[derive(Debug, Serialize, ToSchema)]
struct ArticleSummary {
    /// The name of the article.
    name: String,
    /// The title, by language code.
    title: BTreeMap<String, String>,
    /// The name of the category, if any.
    category: Option<String>,
    /// Whether the published version, or else the draft, is for staff only.
    internal: bool,
    /// Whether a version of the article is published.
    is_published: bool,
    /// Whether the article has a draft.
    has_draft: bool,
    /// The time of the last change, in Unix milliseconds.
    updated_at_ms: u64,
    /// The readers' votes.
    votes: ArticleVotes,
    /// How often customers have opened the article in the help center or the widget. A view is counted after about ten
    /// seconds, once the cluster has enabled log version 2.
    views: u64,
}

/// A page of articles and drafts.
#[derive(Debug, Serialize, ToSchema)]
struct ArticleList {
    /// The articles of this page.
    articles: Vec<ArticleSummary>,
    /// The number of articles that match the filters.
    total: usize,
    /// The value to pass as `cursor` to get the next page, or `null` if there are no more results.
    next_cursor: Option<usize>,
}

fn summarize(
    catalog: &Catalog,
    drafts: Vec<Record<Header>>,
    votes: Vec<Record<ArticleVotes>>,
    views: Vec<Record<u64>>,
) -> Vec<ArticleSummary> {
    let views = BTreeMap::from_iter(views.into_iter().map(|record| (record.key, record.value)));
    let votes = BTreeMap::from_iter(votes.into_iter().map(|record| (record.key, record.value)));
    let mut headers = BTreeMap::new();
    for (name, published) in &catalog.articles {
        headers.insert(
            name.clone(),
            (Header::new(&published.article, published.updated_at_ms), false),
        );
    }
    headers.extend(drafts.into_iter().map(|record| (record.key, (record.value, true))));
    let summaries = headers.into_iter().map(|(name, (header, has_draft))| {
        let published = catalog.articles.get(&name);
        ArticleSummary {
            title: header.title,
            category: header.category,
            internal: published.map_or(header.internal, |published| published.article.internal),
            is_published: published.is_some(),
            has_draft,
            updated_at_ms: header.updated_at_ms,
            votes: votes.get(&name).copied().unwrap_or_default(),
            views: views.get(&name).copied().unwrap_or_default(),
            name,
        }
    });
    summaries.collect()
}

fn select(mut articles: Vec<ArticleSummary>, params: &ArticleListParams, limit: usize) -> ArticleList {
    let wanted = params.q.as_deref().unwrap_or_default().trim().to_lowercase();
    articles.retain(|article| {
        let is_in_view = params.view.is_none_or(|view| match view {
            ArticleView::Published => article.is_published,
            ArticleView::Drafts => article.has_draft,
            ArticleView::Internal => article.internal,
            ArticleView::Unhelpful => article.votes.did_not_help > 0,
        });
        let mut texts = article.title.values().chain([&article.name]);
        is_in_view
            && (params.category.is_none() || params.category == article.category)
            && texts.any(|text| text.to_lowercase().contains(&wanted))
    });
    let direction: i128 = if params.order == Some(ArticleOrder::Asc) { 1 } else { -1 };
    articles.sort_by_key(|article| {
        let value = match (params.sort, params.view) {
            (Some(ArticleSort::Views), _) => i128::from(article.views),
            (Some(ArticleSort::Votes), _) => i128::from(article.votes.helped) - i128::from(article.votes.did_not_help),
            (None, Some(ArticleView::Unhelpful)) => i128::from(article.votes.did_not_help),
            (Some(ArticleSort::Updated) | None, _) => i128::from(article.updated_at_ms),
        };
        direction * value
    });
    let total = articles.len();
    let start = params.cursor.unwrap_or(0).min(total as u64) as usize;
    ArticleList {
        articles: articles.into_iter().skip(start).take(limit).collect(),
        total,
        next_cursor: (start + limit < total).then_some(start + limit),
    }
}

/// Lists articles and drafts, by default most recently changed first.
///
/// # Errors
/// Returns 400 `bad_parameter` if `limit` is out of range.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/knowledge/articles", tag = "knowledge",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ArticleListParams),
    responses((status = 200, body = ArticleList)),
    extensions(("x-permission" = json!("content:write | settings:read")), ("x-audit" = json!("none")))
)]
async fn list(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(params): QueryParams<ArticleListParams>,
) -> Reply<ArticleList> {
    let (limit, records) = (page_limit(params.limit, PAGE_MAX)?, state.records(tenant));
    let drafts = records.all(HEADERS, KeyRange::all()).await?;
    let votes = records.all(VOTES, KeyRange::all()).await?;
    let views = records.all(VIEWS, KeyRange::all()).await?;
    let catalog = catalog::refresh(&state, tenant).await?;
    let page = spawn_blocking(move || select(summarize(&catalog, drafts, votes, views), &params, limit));
    page.await.map(Json).map_err(|_| Problem::internal())
}

/// The address and content of a tenant's help center.
#[derive(Debug, Serialize, ToSchema)]
struct HelpCenterStatus {
    /// Whether the site is online.
    published: bool,
    /// The URL that the site has while it is online, without a trailing slash.
    url: String,
    /// The number of public articles, by language code.
    languages: BTreeMap<String, usize>,
    /// The number of published articles, including internal ones, by category name. Empty categories are left out.
    categories: BTreeMap<String, usize>,
}

/// Retrieves the status of the help center.
///
/// To change its settings, save a `help_center` resource.
///
/// # Errors
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/knowledge/help-center", tag = "knowledge",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = HelpCenterStatus)),
    extensions(("x-permission" = json!("content:write | settings:read")), ("x-audit" = json!("none")))
)]
async fn status(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<HelpCenterStatus> {
    let site = Site::refresh(&state, tenant).await?;
    let catalog = catalog::refresh(&state, tenant).await?;
    let (mut languages, mut categories) = (BTreeMap::<String, usize>::new(), BTreeMap::<String, usize>::new());
    for (language, sections) in &catalog.contents {
        languages.insert(language.clone(), sections.values().map(Vec::len).sum());
    }
    for category in catalog
        .articles
        .values()
        .filter_map(|published| published.article.category.clone())
    {
        *categories.entry(category).or_default() += 1;
    }
    Ok(Json(HelpCenterStatus {
        published: site.settings.published,
        url: site.url.clone(),
        languages,
        categories,
    }))
}
