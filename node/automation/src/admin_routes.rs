//! Admin routes for testing flows and knowledge base articles, and for reading customers' feedback on articles.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::message_text::text_and_choices;
use engine::{AppState, Reply, counters, query};
use policy::language::{detect, folded};
use policy::resources::{Article, Flow, Resource, id_of};
use protocol::attribute::{Attribute, attributes_in, attributes_out};
use protocol::frames::{Text, web_chat};
use routing::command::Value;
use routing::features::FlowState;
use routing::ids::{QueueId, TenantId};
use routing::turn::{BotActions, BotOutcome};
use runtime::limits::SEARCH_RESPONSE_BUDGET;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::bots::flow;
use crate::bots::talk::{BotTurn, attribute};
use crate::bots::turn::{language_of, requests_human};
use crate::knowledge_base::{self, ArticleVotes, UNANSWERED};
use crate::routes::{ArticleSearchRequest, ArticleSearchResponse, Translation, TranslationRequest};

/// The total time that a bot flow's HTTP requests may take during one turn of a test run.
const FLOW_TEST_TIMEOUT: Duration = Duration::from_secs(20);
/// The maximum number of recent conversations that are scanned for unanswered questions.
const SCANNED_CONVERSATIONS_MAX: usize = 10_000;
/// The maximum number of unanswered questions in a response.
const QUESTIONS_MAX: usize = 100;

/// Returns the admin routes for flow tests, the knowledge base and translation.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(test_flow))
        .routes(routes!(find))
        .routes(routes!(votes))
        .routes(routes!(unanswered))
        .routes(routes!(translate))
}

/// A request to test one turn of a bot flow.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowTestRequest {
    /// The definition of the flow to test. It does not need to be saved.
    pub flow: Flow,
    /// The customer's message.
    #[serde(default)]
    #[schema(max_length = 8000)]
    pub text: String,
    /// The `flow_state` of the previous response. Omit it to start the flow from its first step.
    pub flow_state: Option<FlowState>,
    /// The conversation attributes. To continue a test, pass the `attributes` of the previous response.
    #[serde(default)]
    pub attributes: BTreeMap<String, Attribute>,
    /// If `true`, the test behaves as if the queue for handoffs to human agents is closed and has no agents.
    #[serde(default)]
    pub closed: bool,
}

/// The actions that the bot would take in the tested turn.
#[derive(Debug, Serialize, ToSchema)]
pub struct FlowTestResponse {
    /// The messages that the bot would send, in order.
    pub say: Vec<String>,
    /// The reply options offered with the bot's last message.
    pub choices: Vec<String>,
    /// The action that ends the turn: `wait` for a reply, `handoff` to a human agent, or `end` the conversation.
    pub then: &'static str,
    /// An internal note that explains an unplanned handoff, such as a flow error or the customer's request for a human
    /// agent.
    pub note: Option<String>,
    /// The state to pass in the next request. `null` unless `then` is `wait`.
    pub flow_state: Option<FlowState>,
    /// The conversation attributes after the turn.
    pub attributes: BTreeMap<String, Attribute>,
}

/// Tests one turn of a bot flow.
///
/// No conversation is created, but the flow's HTTP requests are really sent.
///
/// # Errors
///
/// Returns 422 `invalid_value` if the flow is invalid.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/flows/try", tag = "automation", request_body = FlowTestRequest,
    params(("tenant" = String, Path, description = "`ten_…`")), responses((status = 200, body = FlowTestResponse)),
    extensions(("x-permission" = json!("settings:write")))
)]
pub async fn test_flow(
    State(state): State<AppState>,
    by: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(trial): JsonBody<FlowTestRequest>,
) -> Reply<FlowTestResponse> {
    if let Some((field, why)) = trial.flow.nested_error() {
        return Err(Problem::invalid("invalid_value", format!("/flow/{field}"), why));
    }
    if !trial.flow.secrets.is_empty() {
        // They go where no saved resource says.
        let names: Vec<_> = trial.flow.secrets.values().cloned().collect();
        state
            .audit_change(&by.within(tenant), "try_flow_with_secrets", names.join(", "))
            .await?;
    }
    knowledge_base::refresh(&state, tenant).await?;
    let mut attributes = attributes_in(trial.attributes);
    if let Some(language) = detect(&trial.text).filter(|_| trial.flow_state.is_none()) {
        attributes.insert("language".to_owned(), attribute(language));
    }
    let mut talk = BotTurn {
        tenant,
        channel: web_chat().0,
        language: language_of(&attributes).to_owned(),
        people: QueueId(0),
        messages: vec![trial.text],
        attributes,
        moves: BotActions::default(),
        vote: None,
    };
    let place = match requests_human(&talk) {
        true => Err("the customer requested a human agent".to_owned()),
        false => {
            flow::run(
                &state,
                &trial.flow,
                (!trial.closed, !trial.closed),
                (trial.flow_state, FLOW_TEST_TIMEOUT),
                &mut talk,
            )
            .await?
        }
    };
    let place = place.map_err(|why| talk.hand_off_with_error(&why)).ok();
    let said = talk.moves.messages.into_iter().map(|body| {
        text_and_choices(&Text {
            media_type: body.media_type,
            text: body.text,
        })
    });
    let (say, mut choices): (Vec<_>, Vec<_>) = said.unzip();
    Ok(axum::Json(FlowTestResponse {
        say,
        choices: choices.pop().unwrap_or_default(),
        then: match talk.moves.then {
            BotOutcome::Wait => "wait",
            BotOutcome::Handoff { .. } => "handoff",
            BotOutcome::Close { .. } => "end",
        },
        note: talk.moves.note.map(|note| note.text),
        flow_state: place.filter(|_| talk.moves.then == BotOutcome::Wait),
        attributes: attributes_out(&talk.attributes),
    }))
}

/// Searches the knowledge base as an administrator.
///
/// The results include internal articles and reflect the latest edits.
///
/// # Errors
///
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/articles/search", tag = "automation", request_body = ArticleSearchRequest,
    params(("tenant" = String, Path, description = "`ten_…`")), responses((status = 200, body = ArticleSearchResponse)),
    extensions(("x-permission" = json!("content:write | settings:read")))
)]
pub async fn find(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(question): JsonBody<ArticleSearchRequest>,
) -> Reply<ArticleSearchResponse> {
    knowledge_base::refresh(&state, tenant).await?;
    question.ask(&state, tenant, true).await
}

/// The query parameters for reading an article's votes.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ArticleVotesParams {
    /// The name of the knowledge base article.
    pub article: String,
}

/// Returns the number of helpful and unhelpful votes for a knowledge base article.
///
/// # Errors
///
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/articles/votes", tag = "automation",
    params(("tenant" = String, Path, description = "`ten_…`"), ArticleVotesParams), responses((status = 200, body = ArticleVotes)),
    extensions(("x-permission" = json!("reports:read | content:write")))
)]
pub async fn votes(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(ArticleVotesParams { article }): QueryParams<ArticleVotesParams>,
) -> Reply<ArticleVotes> {
    Ok(axum::Json(
        counters::read(&*state.backend, tenant, &id_of::<Article>(&article))
            .await?
            .0,
    ))
}

/// A customer question that the knowledge base failed to answer. Either no article matched, or the suggested article
/// was voted unhelpful.
#[derive(Debug, Serialize, ToSchema)]
pub struct UnansweredQuestion {
    /// The question, as worded in the most recent conversation.
    pub text: String,
    /// The number of conversations in which the question was asked.
    pub times: usize,
}

/// The questions that the knowledge base failed to answer in recent conversations.
#[derive(Debug, Serialize, ToSchema)]
pub struct UnansweredQuestions {
    /// Up to 100 questions, most frequent first.
    pub questions: Vec<UnansweredQuestion>,
    /// The number of recent conversations that were scanned. The scan stops after about 10,000 conversations or 2
    /// seconds.
    pub conversations: usize,
}

/// Lists customers' questions that the knowledge base failed to answer.
///
/// # Errors
///
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/articles/unanswered", tag = "automation",
    params(("tenant" = String, Path, description = "`ten_…`")), responses((status = 200, body = UnansweredQuestions)),
    extensions(("x-permission" = json!("reports:read | content:write")))
)]
pub async fn unanswered(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<UnansweredQuestions> {
    engine::service::scope::require_all_queues(&admin.within(tenant))?;
    let (mut all, mut conversations, mut cursor, began) = (BTreeMap::new(), 0, None, Instant::now());
    loop {
        let question = query::Search {
            cursor,
            limit: protocol::limits::PAGE_MAX,
            ..query::Search::default()
        };
        let page = state.query(tenant, question).await?;
        for found in &page.found {
            if let Some(Value::Text(text)) = found.view.attributes.get(UNANSWERED) {
                let same = folded(text).replace(|c: char| !c.is_alphanumeric(), "");
                all.entry(same)
                    .or_insert_with(|| UnansweredQuestion {
                        text: text.clone(),
                        times: 0,
                    })
                    .times += 1;
            }
        }
        (conversations, cursor) = (conversations + page.found.len(), page.page.next);
        if cursor.is_none() || conversations >= SCANNED_CONVERSATIONS_MAX || began.elapsed() > SEARCH_RESPONSE_BUDGET {
            break;
        }
    }
    let mut questions: Vec<_> = all.into_values().collect();
    questions.sort_by_key(|question| std::cmp::Reverse(question.times));
    questions.truncate(QUESTIONS_MAX);
    Ok(axum::Json(UnansweredQuestions {
        questions,
        conversations,
    }))
}

/// Translates text, such as an article, with the tenant's language model.
///
/// # Errors
///
/// Returns 422 `no_translation` if translation is not enabled, 422 `budget_exhausted` if the daily request limit is
/// reached, or 502 `llm_unavailable` if the request to the model fails.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/translations", tag = "automation", request_body = TranslationRequest,
    params(("tenant" = String, Path, description = "`ten_…`")), responses((status = 200, body = Translation)),
    extensions(("x-permission" = json!("content:write | settings:write")))
)]
pub async fn translate(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(request): JsonBody<TranslationRequest>,
) -> Reply<Translation> {
    request.ask(&state, tenant).await
}
