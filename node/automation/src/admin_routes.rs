//! For those who write flows and articles: trying them out, and what customers made of them.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::service::message_text::text_and_choices;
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

/// For the look-ups of a flow that is tried.
const FLOW_TEST_TIMEOUT: Duration = Duration::from_secs(20);
/// The newest conversations in which questions are looked for, and the questions that are listed.
const SCANNED_CONVERSATIONS_MAX: usize = 10_000;
const QUESTIONS_MAX: usize = 100;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(test_flow))
        .routes(routes!(find))
        .routes(routes!(votes))
        .routes(routes!(unanswered))
        .routes(routes!(translate))
}

/// One turn of a flow, which need not be saved.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FlowTestRequest {
    /// It.
    pub flow: Flow,
    /// What the customer says.
    #[serde(default)]
    #[schema(max_length = 8000)]
    pub text: String,
    /// Of the last answer; left out: it begins.
    pub flow_state: Option<FlowState>,
    /// Of the last answer.
    #[serde(default)]
    pub attributes: BTreeMap<String, Attribute>,
    /// As if the queue for people were closed.
    #[serde(default)]
    pub closed: bool,
}

/// What the bot would do.
#[derive(Debug, Serialize, ToSchema)]
pub struct FlowTestResponse {
    /// Its messages.
    pub say: Vec<String>,
    /// Answers to the last one.
    pub choices: Vec<String>,
    /// `wait`, `handoff` or `end`.
    pub then: &'static str,
    /// Why it gave up.
    pub note: Option<String>,
    /// For the next turn.
    pub flow_state: Option<FlowState>,
    /// As they would be.
    pub attributes: BTreeMap<String, Attribute>,
}

/// Runs one turn of a flow without a conversation. Its look-ups are really made.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/flows/try", tag = "automation", request_body = FlowTestRequest,
    params(("tenant" = String, Path, description = "`ten_…`")), responses((status = 200, body = FlowTestResponse))
)]
pub async fn test_flow(
    State(state): State<AppState>,
    by: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(trial): JsonBody<FlowTestRequest>,
) -> Reply<FlowTestResponse> {
    if let Some((field, why)) = trial.flow.validation_error() {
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
        true => Err("the customer asked for a person".to_owned()),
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

/// What staff would find, in the articles as they are at this moment.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/articles/search", tag = "automation", request_body = ArticleSearchRequest,
    params(("tenant" = String, Path, description = "`ten_…`")), responses((status = 200, body = ArticleSearchResponse))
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

/// Which article.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ArticleVotesParams {
    /// Its name.
    pub article: String,
}

/// How often an article has helped, and how often not.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/articles/votes", tag = "automation",
    params(("tenant" = String, Path, description = "`ten_…`"), ArticleVotesParams), responses((status = 200, body = ArticleVotes))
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

/// A question for which there was no article, or one that did not help.
#[derive(Debug, Serialize, ToSchema)]
pub struct UnansweredQuestion {
    /// As it was last written.
    pub text: String,
    /// In so many conversations.
    pub times: usize,
}

/// What is still to be written.
#[derive(Debug, Serialize, ToSchema)]
pub struct UnansweredQuestions {
    /// At most 100, the most frequent first.
    pub questions: Vec<UnansweredQuestion>,
    /// So many of the newest conversations were looked at: 10,000, or as many as some seconds allow.
    pub conversations: usize,
}

/// Questions that no article has answered.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/articles/unanswered", tag = "automation",
    params(("tenant" = String, Path, description = "`ten_…`")), responses((status = 200, body = UnansweredQuestions))
)]
pub async fn unanswered(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<UnansweredQuestions> {
    let (mut all, mut conversations, mut before, began) = (BTreeMap::new(), 0, None, Instant::now());
    loop {
        let question = query::Search {
            text: String::new(),
            before,
            limit: protocol::limits::PAGE_MAX,
            reach: None,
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
        (conversations, before) = (conversations + page.found.len(), page.before);
        if before.is_none() || conversations >= SCANNED_CONVERSATIONS_MAX || began.elapsed() > SEARCH_RESPONSE_BUDGET {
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

/// Has the tenant's model translate a text, of an article say.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/translations", tag = "automation", request_body = TranslationRequest,
    params(("tenant" = String, Path, description = "`ten_…`")), responses((status = 200, body = Translation))
)]
pub async fn translate(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(asked): JsonBody<TranslationRequest>,
) -> Reply<Translation> {
    asked.ask(&state, tenant).await
}
