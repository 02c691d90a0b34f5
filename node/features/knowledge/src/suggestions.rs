//! The route with which an agent who cannot edit articles hands a new draft to the editors.

use axum::Json;
use axum::extract::State;
use engine::http::caller::Caller;
use engine::http::input::JsonBody;
use engine::notifications::{Notice, NotificationKind, Recipients};
use engine::service::records::{KeyRange, retry_on_conflict};
use engine::{AppState, Reply, routes};
use policy::resources::{Article, Resource};
use protocol::access::{Identity, Permission};
use routing::limits::NAME_MAX_BYTES;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use url::form_urlencoded;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::drafts::{self, DRAFTS, Draft, HEADERS};

/// The number of articles whose names may derive from the same title.
const NAMESAKES_MAX: usize = 50;
/// The number of one person's suggestions that can wait for an editor.
const WAITING_MAX: usize = 50;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(suggest_article))
}

/// An article for the editors to review.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ArticleSuggestionRequest {
    /// The language code of the title and the text.
    #[schema(pattern = "^[a-z]{2,3}(-[A-Za-z0-9]{2,8})*$", max_length = 35, example = "en")]
    language: String,
    /// The title.
    #[schema(min_length = 1, max_length = 200, pattern = r"[^\s\x00-\x1f\x7f-\x9f]")]
    title: String,
    /// The body, as Markdown. Erasing a contact does not change it, so leave out customers' details.
    #[schema(min_length = 1, max_length = 20_000, pattern = r"[^\s\x00-\x1f\x7f-\x9f]")]
    text: String,
}

/// The draft that a suggestion has become.
#[derive(Debug, Serialize, ToSchema)]
struct SuggestedArticle {
    /// The name of the article, which derives from its title.
    name: String,
}

/// Returns the words of a title, joined by hyphens. It leaves room for a number within the limit of a name.
fn slug(title: &str) -> String {
    let title = title.to_lowercase();
    let words = title.split(|c: char| !c.is_alphanumeric());
    let slug = Vec::from_iter(words.filter(|word| !word.is_empty())).join("-");
    match slug.is_empty() {
        true => "untitled".to_owned(),
        false => slug[..slug.floor_char_boundary(NAME_MAX_BYTES - 8)].to_owned(),
    }
}

/// Stores `draft` under the first free name and notifies the editors, unless an earlier attempt has done so.
async fn store(state: &AppState, by: &Identity, title: &str, draft: &Draft) -> Result<String, Problem> {
    let (records, stem) = (state.records(by.tenant), slug(title));
    for number in 1..=NAMESAKES_MAX {
        let name = match number {
            1 => stem.clone(),
            _ => format!("{stem}-{number}"),
        };
        match records.get(DRAFTS, &name).await? {
            Some(stored) if stored.value.article == draft.article => return Ok(name),
            Some(_) => continue,
            None => {}
        }
        if state.resource::<Article>(by.tenant, &name).await?.is_some() {
            continue;
        }
        let (author, revision) = (by.principal(), records.revision(HEADERS).await?);
        let mut waiting = records.all(HEADERS, KeyRange::all()).await?;
        waiting.retain(|header| header.value.suggested_by.as_ref() == Some(&author));
        if waiting.len() >= WAITING_MAX {
            let detail = format!("you can have {WAITING_MAX} suggested articles that no editor has reviewed");
            return Err(Problem::unprocessable("too_large", detail));
        }
        let encoded = String::from_iter(form_urlencoded::byte_serialize(name.as_bytes()));
        let editors = Recipients::Permission(Permission::ContentWrite);
        let notice = Notice {
            by: by.agent(),
            reference: name.clone(),
            detail: Some(title.to_owned()),
            path: Some(format!("/knowledge/articles/edit?name={encoded}")),
            ..Notice::new(editors, NotificationKind::ArticleSuggested)
        };
        let mut batch = drafts::suggest(&name, draft, author);
        batch.expect_revision(HEADERS, revision);
        notice.add_to(&mut batch);
        records.commit(batch).await?;
        return Ok(name);
    }
    let detail = "too many articles have this title; choose another one";
    Err(Problem::invalid("invalid_value", "/title", detail))
}

/// Suggests a new article.
///
/// It is saved as a draft, and the members with `content:write` are notified. It never changes an existing article.
/// Repeating the request returns the same draft, until an editor changes it.
///
/// # Errors
/// Returns 422 `invalid_value` if the title or the text is empty or too long, or if `language` is not a language code.
/// Returns 422 `too_large` if 50 of your suggestions have not yet been edited, published or deleted.
#[utoipa::path(
    post, path = "/v1/articles/drafts", tag = "knowledge", request_body = ArticleSuggestionRequest,
    responses((status = 200, body = SuggestedArticle)),
    extensions(("x-permission" = json!("conversations:handle | content:write")), ("x-audit" = json!("none")))
)]
async fn suggest_article(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(request): JsonBody<ArticleSuggestionRequest>,
) -> Reply<SuggestedArticle> {
    let title = request.title.trim();
    let article = Article {
        title: [(request.language.clone(), title.to_owned())].into(),
        text: [(request.language.clone(), request.text.clone())].into(),
        ..Article::default()
    };
    if let Some((_, detail)) = article.validation_error() {
        return Err(Problem::invalid("invalid_value", "/language", detail));
    }
    let draft = Draft {
        article,
        base_version: 0,
    };
    let name = retry_on_conflict(|| store(&state, &identity, title, &draft)).await?;
    Ok(Json(SuggestedArticle { name }))
}
