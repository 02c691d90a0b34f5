//! Public routes for suggested replies and translation.

use axum::extract::State;
use engine::http::caller::Staff;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::{AppState, Reply, routes};
use knowledge::retrieval::{self, ArticleHit, Scope, Search};
use routing::ids::{ConversationId, TenantId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use crate::bots::talk::message_text;
use crate::bots::turn::{detect_language, language_of, recent};
use crate::llm::{LlmClient, Prompt, TEXT_MAX_BYTES, language_name, transcript};

/// The number of recent customer messages to try as knowledge base queries when suggesting a reply. Several are tried
/// because the last one may be just "yes".
const QUESTIONS_MAX: usize = 5;

/// Returns the public routes for suggested replies and translation.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(suggest)).routes(routes!(translate))
}

/// The query parameters for a suggested reply.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct SuggestionParams {
    /// Whether to return the best article's text without calling the language model or using its budget.
    pub articles_only: bool,
}

/// A suggested reply that an agent can review, edit and send.
#[derive(Debug, Serialize, ToSchema)]
pub struct Suggestion {
    /// The text of the suggested reply. `null` if no article matches the customer's question.
    pub text: Option<String>,
    /// The knowledge base articles on which the reply is based, best match first.
    pub sources: Vec<ArticleHit>,
    /// The language model that wrote the reply. `null` if no model was used, in which case `text` is taken from the
    /// first source.
    pub model: Option<String>,
    /// The error message if the language model call failed. `text` then falls back to the first source.
    pub error: Option<String>,
}

/// Suggests a reply based on knowledge base articles.
///
/// The reply is not sent to the customer.
///
/// # Errors
///
/// Returns 403 `forbidden` if the caller is not staff, or 404 `unknown_conversation` if the conversation does not exist
/// or is not visible to the caller.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/suggestion", tag = "automation",
    params(("conversation" = String, Path, description = "`conv_…`"), SuggestionParams),
    responses((status = 200, body = Suggestion)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:write")),
        ("x-audit" = json!("sometimes: view"))
    )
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
        let search = Search {
            scope: Scope::Related,
            ..Search::new(question, language)
        };
        sources = retrieval::search(&state, tenant, search).await?;
        if !sources.is_empty() {
            break;
        }
    }
    let (mut text, mut model, mut trouble) = (sources.first().map(|best| best.text.clone()), None, None);
    // Without a source article, the model would invent an answer.
    if text.is_some()
        && !articles_only
        && let Some(helper) = LlmClient::find(&state, tenant)
            .await?
            .filter(|helper| helper.settings.suggestions)
    {
        let mut pieces = vec!["Articles:".to_owned()];
        for one in &sources {
            let room = one.passage.floor_char_boundary(TEXT_MAX_BYTES / 2 / sources.len());
            pieces.push(format!("\n{}: {}", one.title, &one.passage[..room]));
        }
        pieces.push("\n\nConversation:".to_owned());
        pieces.extend(transcript(&entries, TEXT_MAX_BYTES / 3));
        // The instruction comes last, because a small model tends to continue the text that it read last.
        pieces.push("\n\nAnswer the customer.".to_owned());
        let mut detected = None;
        for (_, text) in &questions {
            if detected.is_none() {
                detected = detect_language(text).await;
            }
        }
        let language = language_name(detected.unwrap_or(language));
        let prompt = Prompt {
            task: format!(
                "You are a support agent. Write your next reply to the customer, briefly, in {language}. Use only facts from the articles."
            ),
            text: pieces,
            tokens_max: 300,
            schema: None,
        };
        match helper.ask(prompt).await {
            Ok(completion) => (text, model) = (Some(completion.text), Some(completion.model)),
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

/// A request to translate text with the tenant's language model.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TranslationRequest {
    /// The text to translate.
    #[schema(min_length = 1, max_length = 3000)]
    pub text: String,
    /// The code of the language to translate into.
    #[schema(pattern = "^[A-Za-z0-9-]{2,12}$", example = "ja")]
    pub target_language: String,
}

/// The result of a translation.
#[derive(Debug, Serialize, ToSchema)]
pub struct Translation {
    /// The translated text. Data that was redacted before the model call remains redacted.
    pub text: String,
    /// The language model that translated the text. `null` if the text was returned unchanged because it is already in
    /// the target language or contains no letters.
    pub model: Option<String>,
    /// The code of the original text's language. `null` if it could not be detected.
    pub source_language: Option<String>,
}

impl TranslationRequest {
    pub(super) async fn ask(self, state: &AppState, tenant: TenantId) -> Reply<Translation> {
        let Self { text, target_language } = self;
        let helper = LlmClient::find(state, tenant)
            .await?
            .filter(|helper| helper.settings.translation);
        let right = "translation is not enabled; set `translation = true` in the tenant's `assistant` resource";
        let helper = helper.ok_or_else(|| Problem::unprocessable("no_translation", right))?;
        let source_language = detect_language(&text).await.map(str::to_owned);
        if source_language.as_ref() == Some(&target_language) || !text.contains(char::is_alphabetic) {
            return Ok(axum::Json(Translation {
                text,
                model: None,
                source_language,
            }));
        }
        let completion = helper.translate(text, &target_language).await?;
        Ok(axum::Json(Translation {
            text: completion.text,
            model: Some(completion.model),
            source_language,
        }))
    }
}

/// Translates text with the tenant's language model.
///
/// # Errors
///
/// Returns 403 `forbidden` if the caller is not staff, 422 `no_translation` if translation is not enabled, 422
/// `budget_exhausted` if the daily request limit is reached, or 502 `llm_unavailable` if the request to the model
/// fails.
#[utoipa::path(
    post, path = "/v1/translations", tag = "automation", request_body = TranslationRequest, responses((status = 200, body = Translation)),
    extensions(("x-permission" = json!("conversations:handle | conversations:write")), ("x-audit" = json!("none")))
)]
pub async fn translate(
    State(state): State<AppState>,
    Staff(identity): Staff,
    JsonBody(request): JsonBody<TranslationRequest>,
) -> Reply<Translation> {
    request.ask(&state, identity.tenant).await
}
