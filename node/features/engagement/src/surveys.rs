//! Routes for showing surveys to customers and recording their responses.

pub mod scheduler;
pub mod token;

use std::collections::BTreeMap;

use axum::extract::State;
use engine::executor::list_resources;
use engine::http::caller::{Caller, check_rate_limit};
use engine::http::input::{JsonBody, PathParams};
use engine::service::abuse;
use engine::service::reads::lifecycle_entries;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, feedback, routes};
use policy::language::language_of;
use policy::resources::{Resource, Survey, SurveyQuestion, SurveyQuestionType};
use protocol::access::{Action, Identity};
use protocol::attribute::{Attribute, Attributes};
use routing::command::Command;
use routing::event::{ConversationView, Entry, EntryKind};
use routing::ids::ConversationId;
use routing::platform::contacts::{ContactUpdate, Feedback, FeedbackKind};
use runtime::budgets::Budget;
use runtime::clock;
use runtime::limits::SURVEY_OPEN_MS;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use self::token::{SurveyToken, unknown};

/// Returns the public routes for reading and answering surveys.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(post_chat_survey))
        .routes(routes!(get, answer))
}

/// The questions of a survey about one conversation, and the token for answering them.
#[derive(Debug, Serialize, ToSchema)]
pub struct SurveyPrompt {
    /// The survey token. It lets its holder respond at `/v1/surveys/{token}` or on the page `/survey#TOKEN` without
    /// signing in.
    pub token: String,
    /// The survey's questions, in display order.
    pub questions: Vec<SurveyQuestion>,
    /// The translations of the questions' choices, by choice and then by language code. Answer with the choice itself.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub translations: BTreeMap<String, BTreeMap<String, String>>,
    /// The code of the conversation's language, if it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub language: Option<String>,
    /// Whether the survey has already been answered. A new response replaces the previous one.
    pub answered: bool,
}

/// The survey to show after a chat has ended.
#[derive(Debug, Serialize, ToSchema)]
pub struct PostChatSurvey {
    /// The survey, or `null` if none applies to the conversation.
    pub survey: Option<SurveyPrompt>,
}

/// A customer's response to a survey.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SurveyAnswers {
    /// The answers, keyed by question name. Each is a number or a string of at most 2,000 bytes.
    #[schema(value_type = BTreeMap<String, Attribute>, example = json!({"recommend": 9}))]
    pub answers: Attributes,
}

/// Returns the post-chat survey for a conversation.
///
/// If several surveys apply to the conversation's queue, the first in name order is returned. Surveys that are sent
/// after a delay are excluded. There is no survey if no agent answered the conversation.
///
/// # Errors
///
/// Returns 404 `unknown_conversation` if the conversation does not exist or is not visible to the caller.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/survey", tag = "feedback",
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = PostChatSurvey)),
    extensions(("x-permission" = json!("customer")), ("x-audit" = json!("none")))
)]
pub async fn post_chat_survey(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
) -> Reply<PostChatSurvey> {
    let tenant = identity.tenant;
    let view = state.authorize(&identity, Action::Rate, conversation).await?;
    let all = list_resources(&*state.backend, tenant, Survey::KIND).await?;
    let found = all.into_iter().find_map(|version| {
        let definition: Survey = serde_json::from_str(version.body.as_deref()?).ok()?;
        let is_discarded = view.spam || view.merged_into.is_some();
        let fits = view.answered_at_ms.is_some()
            && !is_discarded
            && definition.delayed.is_none()
            && definition.is_for(view.queue);
        fits.then_some((version.resource.name, definition))
    });
    let survey = match found {
        Some((survey, definition)) => Some(
            survey_prompt(
                &state,
                &SurveyToken {
                    tenant,
                    conversation,
                    survey,
                },
                definition,
                &view,
            )
            .await?,
        ),
        None => None,
    };
    Ok(axum::Json(PostChatSurvey { survey }))
}

/// Returns the survey for a survey token.
///
/// The token is valid until 30 days after its conversation ends.
///
/// # Errors
///
/// Returns 404 `unknown_survey` if the token is invalid or expired, or if its survey or conversation no longer exists.
#[utoipa::path(
    get, path = "/v1/surveys/{token}", tag = "feedback", security(()),
    params(("token" = String, Path, description = "The survey token, which follows `#` in the survey link")),
    responses((status = 200, body = SurveyPrompt)),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
pub async fn get(State(state): State<AppState>, PathParams(ticket): PathParams<String>) -> Reply<SurveyPrompt> {
    let (ticket, survey, view) = resolve_token(&state, &ticket).await?;
    survey_prompt(&state, &ticket, survey, &view).await.map(axum::Json)
}

/// Submits a response to a survey.
///
/// A new response replaces the previous one.
///
/// # Errors
///
/// Returns 404 `unknown_survey` if the token is invalid or expired, 422 `invalid_value` if `answers` is empty or does
/// not match the questions, or 429 `rate_limited` if the customer sends too many requests.
#[utoipa::path(
    post, path = "/v1/surveys/{token}", tag = "feedback", security(()), request_body = SurveyAnswers,
    params(("token" = String, Path, description = "The survey token, which follows `#` in the survey link")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
pub async fn answer(
    State(state): State<AppState>,
    PathParams(ticket): PathParams<String>,
    JsonBody(SurveyAnswers { answers }): JsonBody<SurveyAnswers>,
) -> Reply<ReceiptBody> {
    let (ticket, survey, view) = resolve_token(&state, &ticket).await?;
    let customer = Identity::for_customer(ticket.tenant, view.customer.clone());
    state.admit(&customer).await?;
    check_rate_limit(&state, &customer)?;
    record(&state, &customer, &view, to_feedback(ticket.survey, &survey, answers)?).await
}

async fn resolve_token(state: &AppState, ticket: &str) -> Result<(SurveyToken, Survey, ConversationView), Problem> {
    abuse::charge_address(None, Budget::Requests)?;
    let ticket = SurveyToken::verified(state, ticket).await?;
    let survey = state
        .resource(ticket.tenant, &ticket.survey)
        .await?
        .ok_or_else(unknown)?;
    let view = state.view(ticket.tenant, ticket.conversation).await?;
    match view
        .ended_at_ms
        .is_some_and(|at_ms| at_ms + SURVEY_OPEN_MS < clock::now_ms())
    {
        true => Err(unknown()),
        false => Ok((ticket, survey, view)),
    }
}

async fn survey_prompt(
    state: &AppState,
    ticket: &SurveyToken,
    mut survey: Survey,
    view: &ConversationView,
) -> Result<SurveyPrompt, Problem> {
    let verdicts = feedback::of(state, ticket.tenant, ticket.conversation).await?;
    let translations = state.translations(ticket.tenant).await?;
    for question in &mut survey.questions {
        translations.fill(&mut question.label);
    }
    let translations = translations.table(
        (survey.questions.iter())
            .flat_map(|question| &question.choices)
            .map(String::as_str),
    );
    Ok(SurveyPrompt {
        token: ticket.signed(state).await?,
        translations,
        language: language_of(&view.attributes).map(str::to_owned),
        questions: survey.questions,
        answered: verdicts.iter().any(|verdict| verdict.answers(&ticket.survey)),
    })
}

fn to_feedback(name: String, survey: &Survey, answers: Attributes) -> Result<FeedbackKind, Problem> {
    if answers.is_empty() {
        return Err(Problem::invalid(
            "invalid_value",
            "/answers",
            "a survey response must answer at least one question",
        ));
    }
    let (mut rating, mut nps, mut words) = (None, None, BTreeMap::new());
    for (question, answer) in answers {
        let no = |why: &str| Problem::invalid("invalid_value", "/answers", format!("`{question}` {why}"));
        let asked = survey.questions.iter().find(|asked| asked.name == question);
        let SurveyQuestion { r#type, choices, .. } = asked.ok_or_else(|| no("is not a question in this survey"))?;
        match (r#type, answer) {
            (SurveyQuestionType::Satisfaction, Attribute::Number(given @ 1..=5)) => rating = Some(given as u8),
            (SurveyQuestionType::Satisfaction, _) => return Err(no("must be an integer from 1 to 5")),
            (SurveyQuestionType::Nps, Attribute::Number(given @ 0..=10)) => nps = Some(given as u8),
            (SurveyQuestionType::Nps, _) => return Err(no("must be an integer from 0 to 10")),
            (SurveyQuestionType::Text, Attribute::Text(text)) if choices.is_empty() || choices.contains(&text) => {
                words.insert(question, text);
            }
            (SurveyQuestionType::Text, _) if choices.is_empty() => return Err(no("must be a string")),
            (SurveyQuestionType::Text, _) => return Err(no(&format!("must be one of: {}", choices.join(", ")))),
        }
    }
    let survey = Some(name);
    Ok(FeedbackKind::Survey {
        survey,
        rating,
        nps,
        comments: words,
    })
}

/// Records a survey response or an order for a conversation, and credits it to the agent who was assigned last. A survey asks
/// about the latest closure, so its response ignores anyone who has been assigned since.
pub(super) async fn record(
    state: &AppState,
    identity: &Identity,
    view: &ConversationView,
    verdict: FeedbackKind,
) -> Reply<ReceiptBody> {
    let conversation = view.conversation;
    let entries = lifecycle_entries(state, identity.tenant, conversation).await?;
    let is_closure = |entry: &Entry| matches!(entry.kind, EntryKind::Closed { .. });
    let end = match verdict {
        FeedbackKind::Survey { .. } => entries.iter().rposition(is_closure),
        _ => None,
    };
    let rated = &entries[..end.unwrap_or(entries.len())];
    let agent = rated.iter().rev().find_map(|entry| entry.kind.new_owner());
    let feedback = Box::new(Feedback {
        conversation,
        agent,
        kind: verdict,
    });
    let command = Command::UpdateContacts {
        updates: vec![(view.customer.clone(), ContactUpdate::Feedback(feedback))],
        by: identity.principal(),
    };
    state.submit(identity, RequestKey::own(), command).await
}
