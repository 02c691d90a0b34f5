//! Help with answers, for customers and staff: articles, suggested replies, translations.

use axum::extract::State;
use engine::http::caller::{Caller, Staff};
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::service::receipt::Empty;
use engine::{AppState, Reply};
use policy::articles::ArticleHit;
use policy::language::detect;
use policy::resources::Article;
use routing::ids::{ConversationId, TenantId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::bots::talk::message_text;
use crate::bots::turn::{language_of, recent};
use crate::knowledge_base;
use crate::llm::{LlmClient, Prompt, TEXT_MAX_BYTES, language_name, transcript};

/// So many of the customer's last messages are tried as the question: the very last may be "yes".
const QUESTIONS_MAX: usize = 5;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(find))
        .routes(routes!(vote))
        .routes(routes!(suggest))
        .routes(routes!(translate))
}

/// A question. It is sent as a body, so that what customers write is in no proxy's log.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ArticleSearchRequest {
    /// In the customer's words.
    #[schema(max_length = 8000)]
    pub text: String,
    /// The reader's, for a question that does not show its own; English unless given.
    #[schema(max_length = 12, example = "ja")]
    pub language: Option<String>,
}

/// What answers it.
#[derive(Debug, Serialize, ToSchema)]
pub struct ArticleSearchResponse {
    /// At most three, the best first.
    pub articles: Vec<ArticleHit>,
}

impl ArticleSearchRequest {
    pub(super) async fn ask(&self, state: &AppState, tenant: TenantId, internal: bool) -> Reply<ArticleSearchResponse> {
        let question = (self.text.as_str(), self.language.as_deref().unwrap_or("en"));
        let articles = knowledge_base::search(state, tenant, question, internal).await?;
        Ok(axum::Json(ArticleSearchResponse { articles }))
    }
}

/// Articles that answer a question. Customers find none that is internal.
#[utoipa::path(post, path = "/v1/articles/search", tag = "automation", request_body = ArticleSearchRequest, responses((status = 200, body = ArticleSearchResponse)))]
pub async fn find(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(question): JsonBody<ArticleSearchRequest>,
) -> Reply<ArticleSearchResponse> {
    question
        .ask(&state, identity.tenant, identity.customer().is_none())
        .await
}

/// An answer to "Did this help?".
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ArticleVote {
    /// Its name.
    #[schema(min_length = 1, max_length = 64)]
    pub article: String,
    /// Whether it did.
    pub helpful: bool,
}

/// Counts for or against an article, each time that it is called.
#[utoipa::path(post, path = "/v1/articles/votes", tag = "automation", request_body = ArticleVote, responses((status = 200, body = Empty)))]
pub async fn vote(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(ArticleVote { article, helpful }): JsonBody<ArticleVote>,
) -> Reply<Empty> {
    let found: Option<Article> = state.resource(identity.tenant, &article).await?;
    if found.is_none_or(|found| found.internal && identity.customer().is_some()) {
        return Err(Problem::not_found(
            "unknown_article",
            format!("there is no article `{article}`"),
        ));
    }
    knowledge_base::vote(&state, identity.tenant, &article, helpful).await?;
    Ok(axum::Json(Empty {}))
}

/// How a reply is suggested.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct SuggestionParams {
    /// No model is asked, and nothing of the budget is spent.
    pub articles_only: bool,
}

/// A reply for an agent to read, change and send.
#[derive(Debug, Serialize, ToSchema)]
pub struct Suggestion {
    /// Absent: no article answers what the customer asks.
    pub text: Option<String>,
    /// The articles that it is made of.
    pub sources: Vec<ArticleHit>,
    /// The model that worded it; absent: it is the text of the first source.
    pub model: Option<String>,
    /// Why the model did not, though it should.
    pub error: Option<String>,
}

/// Suggests a reply out of the articles. Nothing is sent.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/suggestion", tag = "automation",
    params(("conversation" = String, Path, description = "`conv_…`"), SuggestionParams),
    responses((status = 200, body = Suggestion))
)]
pub async fn suggest(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(conversation): PathParams<ConversationId>,
    QueryParams(SuggestionParams { articles_only }): QueryParams<SuggestionParams>,
) -> Reply<Suggestion> {
    let (core, tenant) = (&*state.backend, identity.tenant);
    let view = state.authorize_read(&identity, conversation).await?;
    let (entries, language) = (recent(core, tenant, &view).await?, language_of(&view.attributes));
    let questions: Vec<_> = entries
        .iter()
        .rev()
        .filter_map(message_text)
        .filter(|(theirs, _)| *theirs)
        .take(QUESTIONS_MAX)
        .collect();
    let mut sources = Vec::new();
    for (_, question) in &questions {
        sources = knowledge_base::search(&state, tenant, (question, language), false).await?;
        if !sources.is_empty() {
            break;
        }
    }
    let (mut text, mut model, mut trouble) = (sources.first().map(|best| best.text.clone()), None, None);
    // Without a source a model would make something up.
    if text.is_some()
        && !articles_only
        && let Some(helper) = LlmClient::find(core, tenant)
            .await?
            .filter(|helper| helper.settings.suggestions)
    {
        let mut pieces = vec!["Articles:".to_owned()];
        for one in &sources {
            let room = one.text.floor_char_boundary(TEXT_MAX_BYTES / 2 / sources.len());
            pieces.push(format!("\n{}: {}", one.title, &one.text[..room]));
        }
        pieces.push("\n\nConversation:".to_owned());
        pieces.extend(transcript(&entries, TEXT_MAX_BYTES / 3));
        // The request stands last: a small model goes on with whatever it has just read.
        pieces.push("\n\nAnswer the customer.".to_owned());
        let language = language_name(questions.iter().find_map(|(_, text)| detect(text)).unwrap_or(language));
        let prompt = Prompt {
            task: format!(
                "You are a support agent. Write your next reply to the customer, briefly, in {language}. Use only facts from the articles."
            ),
            text: pieces,
            tokens_max: 300,
            schema: None,
        };
        match helper.ask(prompt).await {
            Ok(said) => (text, model) = (Some(said.text), Some(said.model)),
            Err(problem) => trouble = Some(problem.detail),
        }
    }
    Ok(axum::Json(Suggestion {
        text,
        sources,
        model,
        error: trouble,
    }))
}

/// What is to be translated.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TranslationRequest {
    /// It.
    #[schema(min_length = 1, max_length = 3000)]
    pub text: String,
    /// The code of a language.
    #[schema(pattern = "^[A-Za-z0-9-]{2,12}$", example = "ja")]
    pub target_language: String,
}

/// What came of it.
#[derive(Debug, Serialize, ToSchema)]
pub struct Translation {
    /// What masks hide from the model is hidden here, too.
    pub text: String,
    /// Absent: it was in that language already, or has no words.
    pub model: Option<String>,
}

impl TranslationRequest {
    pub(super) async fn ask(self, state: &AppState, tenant: TenantId) -> Reply<Translation> {
        let Self { text, target_language } = self;
        let helper = LlmClient::find(&*state.backend, tenant)
            .await?
            .filter(|helper| helper.settings.translation);
        let right = "nothing is translated here: it needs a resource of the kind `assistant` with `translation = true`";
        let helper = helper.ok_or_else(|| Problem::unprocessable("no_translation", right))?;
        if detect(&text) == Some(target_language.as_str()) || !text.contains(char::is_alphabetic) {
            return Ok(axum::Json(Translation { text, model: None }));
        }
        let said = helper.translate(text, &target_language).await?;
        Ok(axum::Json(Translation {
            text: said.text,
            model: Some(said.model),
        }))
    }
}

/// Has the tenant's model translate a text. 502 `llm_unavailable` when it does not answer, 422 `budget_exhausted` when it may not be asked any more today.
#[utoipa::path(post, path = "/v1/translations", tag = "automation", request_body = TranslationRequest, responses((status = 200, body = Translation)))]
pub async fn translate(
    State(state): State<AppState>,
    Staff(identity): Staff,
    JsonBody(asked): JsonBody<TranslationRequest>,
) -> Reply<Translation> {
    asked.ask(&state, identity.tenant).await
}
