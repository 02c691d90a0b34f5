//! The routes that save drafts, and publish, unpublish, move and delete articles.
//!
//! A resource and a record cannot change in one command. Publishing and unpublishing therefore write the new copy
//! before they delete the old one, and repeating an interrupted request completes it.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::service::receipt::Empty;
use engine::service::records::Record;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, query, routes};
use policy::resources::{Article, ArticleCategory, Resource, id_of};
use routing::command::Command;
use routing::ids::TenantId;
use routing::limits::NAME_MAX_BYTES;
use routing::settings::resources::{ResourceChange, ResourceContent};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::catalog::{self, Published, unknown_article};
use crate::drafts::{self, DRAFTS, Draft};
use crate::reasons::REASONS;
use crate::views::VIEWS;
use crate::votes::{self, ArticleVotes, VOTES};

const POSITION_MAX: u32 = 1_000_000;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(get, delete))
        .routes(routes!(save_draft, discard_draft))
        .routes(routes!(publish))
        .routes(routes!(unpublish))
        .routes(routes!(set_article_category))
        .routes(routes!(set_article_position))
}

async fn read_published(state: &AppState, tenant: TenantId, name: &str) -> Result<Option<Published>, Problem> {
    let id = id_of::<Article>(name);
    let resource = state.query(tenant, query::Resource { id, version: None }).await?;
    resource.map(Published::decode).transpose()
}

/// Both copies of an article.
struct Stored {
    published: Option<Published>,
    draft: Option<Record<Draft>>,
}

impl Stored {
    async fn read(state: &AppState, tenant: TenantId, name: &str) -> Result<Self, Problem> {
        let draft = state.records(tenant).get(DRAFTS, name).await?;
        let published = read_published(state, tenant, name).await?;
        Ok(Self { published, draft })
    }

    fn published_version(&self) -> u64 {
        self.published.as_ref().map_or(0, |published| published.version)
    }

    fn draft_version(&self) -> u64 {
        self.draft.as_ref().map_or(0, |draft| draft.version)
    }

    /// Returns the draft's content, or else the published one.
    fn latest(&self, name: &str) -> Result<&Article, Problem> {
        let draft = self.draft.as_ref().map(|draft| &draft.value.article);
        let published = self.published.as_ref().map(|published| &published.article);
        draft.or(published).ok_or_else(|| unknown_article(name))
    }
}

/// Returns an article's draft, or else its published content.
pub(crate) async fn read_latest(state: &AppState, tenant: TenantId, name: &str) -> Result<Article, Problem> {
    Stored::read(state, tenant, name).await?.latest(name).cloned()
}

fn conflict(name: &str) -> Problem {
    let detail = format!("article `{name}` was created or changed in the meantime; retrieve it and try again");
    Problem::new(StatusCode::CONFLICT, "stale_version", detail)
}

/// An article as its authors see it.
#[derive(Debug, Serialize, ToSchema)]
struct EditableArticle {
    /// The draft if there is one, and otherwise the published content.
    article: Article,
    /// The version of the `article` resource, or 0 if the article is not published.
    published_version: u64,
    /// The version of the draft, or 0 if there is none.
    draft_version: u64,
    /// The published version from which `article` derives. It differs from `published_version` if the resource was
    /// changed directly after the draft was begun.
    base_version: u64,
    /// Whether customers can currently read a version of the article.
    is_public: bool,
    /// The readers' votes on all translations and versions.
    votes: ArticleVotes,
}

async fn respond(state: &AppState, tenant: TenantId, name: &str, stored: Stored) -> Reply<EditableArticle> {
    let votes = votes::read(state, tenant, name).await?;
    let published_version = stored.published_version();
    Ok(Json(EditableArticle {
        article: stored.latest(name)?.clone(),
        published_version,
        draft_version: stored.draft_version(),
        base_version: stored.draft.map_or(published_version, |draft| draft.value.base_version),
        is_public: stored.published.is_some_and(|published| !published.article.internal),
        votes,
    }))
}

/// Replaces or deletes the `article` resource, which must have the version `expected`.
async fn write_resource(
    state: &AppState,
    admin: Administrator,
    tenant: TenantId,
    name: &str,
    expected: u64,
    article: Option<&Article>,
) -> Result<(), Problem> {
    let identity = admin.within(tenant);
    let current = read_published(state, tenant, name).await?;
    let note = current.and_then(|current| current.note_of_move(article?));
    let change = ResourceChange {
        resource: id_of::<Article>(name),
        expected: Some(expected),
        content: article.map(|article| ResourceContent {
            body: json!(article).to_string().into(),
            needs: article.needs(),
        }),
    };
    let command = Command::ChangeResources {
        changes: vec![change],
        by: identity.principal(),
        note: note.unwrap_or_default(),
    };
    let Json(_) = state.submit(&identity, RequestKey::own(), command).await?;
    // Authors look at the result right away.
    catalog::refresh(state, tenant).await.map(drop)
}

/// Retrieves an article for editing.
///
/// # Errors
/// Returns 404 `unknown_article` if the article is neither published nor a draft.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/knowledge/articles/{name}", tag = "knowledge",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the article.")),
    responses((status = 200, body = EditableArticle)),
    extensions(("x-permission" = json!("content:write | settings:read")), ("x-audit" = json!("none")))
)]
async fn get(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
) -> Reply<EditableArticle> {
    let stored = Stored::read(&state, tenant, &name).await?;
    respond(&state, tenant, &name, stored).await
}

/// The new content of an article's draft.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ArticleDraftRequest {
    /// The content. Its titles, size and category are checked only when it is published.
    article: Article,
    /// The `draft_version` that you last saw, or 0 for a new article.
    draft_version: u64,
    /// The `base_version` that you last saw, or 0 for a new article. To overwrite a direct change of the resource, send
    /// `published_version` instead.
    base_version: u64,
}

/// Creates or replaces an article's draft.
///
/// The published version does not change.
///
/// # Errors
/// Returns 409 `stale_version` if the article has other versions than the request expects, and 422 `invalid_value` if
/// the name is invalid.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/knowledge/articles/{name}/draft", tag = "knowledge", request_body = ArticleDraftRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the article.")),
    responses((status = 200, body = EditableArticle)),
    extensions(("x-permission" = json!("content:write")), ("x-audit" = json!("none")))
)]
async fn save_draft(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    JsonBody(request): JsonBody<ArticleDraftRequest>,
) -> Reply<EditableArticle> {
    if name.trim().is_empty() || name.len() > NAME_MAX_BYTES || name.chars().any(char::is_control) {
        let detail = format!("the article's name must have 1 to {NAME_MAX_BYTES} bytes, without control characters");
        return Err(Problem::unprocessable("invalid_value", detail));
    }
    let ArticleDraftRequest {
        article,
        draft_version,
        base_version,
    } = request;
    let mut stored = Stored::read(&state, tenant, &name).await?;
    let is_retry = (stored.draft.as_ref())
        .is_some_and(|draft| draft.value.article == article && draft.value.base_version == base_version);
    if !is_retry {
        if (draft_version, base_version) != (stored.draft_version(), stored.published_version()) {
            return Err(conflict(&name));
        }
        let value = Draft { article, base_version };
        let batch = drafts::replace(&name, draft_version, Some(&value));
        let version = state.records(tenant).commit(batch).await?;
        stored.draft = Some(Record {
            key: name.clone(),
            version,
            value,
        });
    }
    respond(&state, tenant, &name, stored).await
}

/// Discards an article's draft.
///
/// # Errors
/// Returns 404 `unknown_article` if the article is neither published nor a draft.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/knowledge/articles/{name}/draft", tag = "knowledge",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the article.")),
    responses((status = 200, body = Empty)),
    extensions(("x-permission" = json!("content:write")), ("x-audit" = json!("none")))
)]
async fn discard_draft(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
) -> Reply<Empty> {
    let stored = Stored::read(&state, tenant, &name).await?;
    stored.latest(&name)?;
    let batch = drafts::replace(&name, stored.draft_version(), None);
    state.records(tenant).commit(batch).await?;
    Ok(Json(Empty {}))
}

/// A request to publish a draft.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ArticlePublishRequest {
    /// The version of the draft that you have reviewed.
    draft_version: u64,
}

/// Publishes an article's draft, with all of its translations.
///
/// # Errors
/// Returns 409 `stale_version` if the draft or the published article has changed, 422 `invalid_value` or `too_large` if
/// the draft is not a valid article, and 404 `unknown_resource` if its category does not exist.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/knowledge/articles/{name}/publish", tag = "knowledge", request_body = ArticlePublishRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the article.")),
    responses((status = 200, body = EditableArticle)),
    extensions(("x-permission" = json!("content:write")), ("x-audit" = json!("always: change_resources")))
)]
async fn publish(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    JsonBody(request): JsonBody<ArticlePublishRequest>,
) -> Reply<EditableArticle> {
    let stored = Stored::read(&state, tenant, &name).await?;
    let article = stored.latest(&name)?;
    let draft = stored
        .draft
        .as_ref()
        .filter(|draft| draft.version == request.draft_version);
    let draft = draft.ok_or_else(|| conflict(&name))?;
    if let Some((field, detail)) = article.validation_error() {
        return Err(Problem::invalid("invalid_value", format!("/{field}"), detail));
    }
    if stored
        .published
        .as_ref()
        .is_none_or(|published| published.article != *article)
    {
        write_resource(&state, admin, tenant, &name, draft.value.base_version, Some(article)).await?;
    }
    let batch = drafts::replace(&name, draft.version, None);
    state.records(tenant).commit(batch).await?;
    let stored = Stored::read(&state, tenant, &name).await?;
    respond(&state, tenant, &name, stored).await
}

/// A request to unpublish an article. It has no fields.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ArticleUnpublishRequest {}

/// Turns a published article into a draft.
///
/// An existing draft, the votes and the version history are kept.
///
/// # Errors
/// Returns 404 `unknown_article` if the article is neither published nor a draft.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/knowledge/articles/{name}/unpublish", tag = "knowledge", request_body = ArticleUnpublishRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the article.")),
    responses((status = 200, body = EditableArticle)),
    extensions(("x-permission" = json!("content:write")), ("x-audit" = json!("always: change_resources")))
)]
async fn unpublish(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    _: JsonBody<ArticleUnpublishRequest>,
) -> Reply<EditableArticle> {
    let stored = Stored::read(&state, tenant, &name).await?;
    let draft = Draft {
        article: stored.latest(&name)?.clone(),
        base_version: 0,
    };
    if let Some(published) = &stored.published {
        let batch = drafts::replace(&name, stored.draft_version(), Some(&draft));
        state.records(tenant).commit(batch).await?;
        write_resource(&state, admin, tenant, &name, published.version, None).await?;
    }
    let stored = Stored::read(&state, tenant, &name).await?;
    respond(&state, tenant, &name, stored).await
}

/// Applies `change` to both copies of an article. The draft's other changes stay unpublished.
async fn amend(
    state: &AppState,
    admin: Administrator,
    tenant: TenantId,
    name: &str,
    change: &(dyn Fn(&mut Article) + Sync),
) -> Reply<EditableArticle> {
    let amended = |article: &Article| {
        let mut article = article.clone();
        change(&mut article);
        article
    };
    let before = Stored::read(state, tenant, name).await?;
    before.latest(name)?;
    let wanted = before.published.as_ref().map(|published| amended(&published.article));
    if wanted.as_ref() != before.published.as_ref().map(|published| &published.article) {
        write_resource(state, admin, tenant, name, before.published_version(), wanted.as_ref()).await?;
    }
    let stored = Stored::read(state, tenant, name).await?;
    if let Some(draft) = &stored.draft {
        // A draft that was already outdated must stay so, or publishing it would overwrite that other change.
        let is_current = draft.value.base_version == before.published_version()
            && wanted.as_ref() == stored.published.as_ref().map(|published| &published.article);
        let value = Draft {
            article: amended(&draft.value.article),
            base_version: match is_current {
                true => stored.published_version(),
                false => draft.value.base_version,
            },
        };
        let batch = drafts::replace(name, draft.version, Some(&value));
        state.records(tenant).commit(batch).await?;
    }
    let stored = Stored::read(state, tenant, name).await?;
    respond(state, tenant, name, stored).await
}

/// A request to move an article to a category.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ArticleCategoryRequest {
    /// The name of an `article_category` resource. Omit it for no category.
    #[schema(min_length = 1, max_length = 64)]
    category: Option<String>,
}

/// Moves an article to another category, where it has no position.
///
/// It changes the published version and the draft at once, and publishes nothing else.
///
/// # Errors
/// Returns 404 `unknown_article` or `unknown_resource` if the article or the category does not exist, and 409
/// `stale_version` if the article changes during the request.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/knowledge/articles/{name}/category", tag = "knowledge", request_body = ArticleCategoryRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the article.")),
    responses((status = 200, body = EditableArticle)),
    extensions(("x-permission" = json!("content:write")), ("x-audit" = json!("sometimes: change_resources")))
)]
async fn set_article_category(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    JsonBody(request): JsonBody<ArticleCategoryRequest>,
) -> Reply<EditableArticle> {
    if let Some(category) = &request.category
        && state.resource::<ArticleCategory>(tenant, category).await?.is_none()
    {
        return Err(Problem::not_found("unknown_resource", "the category was not found"));
    }
    let change = |article: &mut Article| {
        if article.category != request.category {
            article.category.clone_from(&request.category);
            article.position = None;
        }
    };
    amend(&state, admin, tenant, &name, &change).await
}

/// A request to change an article's place in its category.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ArticlePositionRequest {
    /// The place, lowest first. Without one, the article follows the others, ordered by title.
    #[schema(maximum = 1_000_000)]
    position: Option<u32>,
}

/// Changes an article's place in its category.
///
/// It changes the published version and the draft at once, and publishes nothing else.
///
/// # Errors
/// Returns 404 `unknown_article` if the article does not exist, 422 `invalid_value` if `position` is too large, and 409
/// `stale_version` if the article changes during the request.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/knowledge/articles/{name}/position", tag = "knowledge", request_body = ArticlePositionRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the article.")),
    responses((status = 200, body = EditableArticle)),
    extensions(("x-permission" = json!("content:write")), ("x-audit" = json!("sometimes: change_resources")))
)]
async fn set_article_position(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    JsonBody(ArticlePositionRequest { position }): JsonBody<ArticlePositionRequest>,
) -> Reply<EditableArticle> {
    if position > Some(POSITION_MAX) {
        let detail = format!("must be at most {POSITION_MAX}");
        return Err(Problem::invalid("invalid_value", "/position", detail));
    }
    let change = |article: &mut Article| article.position = position;
    amend(&state, admin, tenant, &name, &change).await
}

/// Deletes an article with its draft, views and feedback.
///
/// Its published versions remain in the history of the `article` resource.
///
/// # Errors
/// Returns 404 `unknown_article` if the article is neither published nor a draft.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/knowledge/articles/{name}", tag = "knowledge",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the article.")),
    responses((status = 200, body = Empty)),
    extensions(("x-permission" = json!("content:write")), ("x-audit" = json!("sometimes: change_resources")))
)]
async fn delete(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
) -> Reply<Empty> {
    let stored = Stored::read(&state, tenant, &name).await?;
    stored.latest(&name)?;
    if let Some(published) = &stored.published {
        write_resource(&state, admin, tenant, &name, published.version, None).await?;
    }
    let mut batch = drafts::replace(&name, stored.draft_version(), None);
    batch.delete(VOTES, &name).delete(VIEWS, &name).delete(REASONS, &name);
    state.records(tenant).commit(batch).await?;
    Ok(Json(Empty {}))
}
