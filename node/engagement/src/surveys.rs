//! Surveys, as customers are asked them and answer them.

pub mod scheduler;
pub mod token;

use std::collections::BTreeMap;

use axum::extract::State;
use engine::executor::list_resources;
use engine::http::caller::{Caller, check_rate_limit};
use engine::http::input::{JsonBody, PathParams};
use engine::service::reads::lifecycle_entries;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, feedback};
use policy::resources::{Resource, Survey, SurveyQuestion, SurveyQuestionType};
use protocol::access::{Action, Identity, IdentityKind};
use protocol::attribute::{Attribute, Attributes};
use routing::command::Command;
use routing::contacts::{ContactUpdate, Feedback, FeedbackKind};
use routing::event::ConversationView;
use routing::ids::ConversationId;
use runtime::clock;
use runtime::limits::SURVEY_OPEN_MS;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use self::token::{SurveyToken, unknown};

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(post_chat_survey))
        .routes(routes!(get, answer))
}

/// A survey about one conversation.
#[derive(Debug, Serialize, ToSchema)]
pub struct SurveyPrompt {
    /// Whoever has it may answer, at `/v1/surveys/{token}`, or on the page `/survey#TOKEN`.
    pub token: String,
    /// In order.
    pub questions: Vec<SurveyQuestion>,
    /// There are answers already; new ones replace them.
    pub answered: bool,
}

/// What is asked in a chat that has ended.
#[derive(Debug, Serialize, ToSchema)]
pub struct PostChatSurvey {
    /// `null`: nothing.
    pub survey: Option<SurveyPrompt>,
}

/// What a customer answers.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SurveyAnswers {
    /// By the name of the question: a number, or a text of at most 2,000 bytes.
    #[schema(value_type = BTreeMap<String, Attribute>, example = json!({"recommend": 9}))]
    pub answers: Attributes,
}

/// The survey that a customer is asked when their chat has ended: of those for its queue that are not sent later, the first by name. None, as long as no agent
/// has had it.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/survey", tag = "feedback",
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = PostChatSurvey))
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
        let said: Survey = serde_json::from_str(version.body.as_deref()?).ok()?;
        let fits = view.answered_at_ms.is_some() && said.delayed.is_none() && said.is_for(view.queue);
        fits.then_some((version.resource.name, said))
    });
    let survey = match found {
        Some((survey, said)) => Some(
            survey_prompt(
                &state,
                &SurveyToken {
                    tenant,
                    conversation,
                    survey,
                },
                said,
            )
            .await?,
        ),
        None => None,
    };
    Ok(axum::Json(PostChatSurvey { survey }))
}

/// The questions that a ticket is for. It holds for 30 days from the end of its conversation.
#[utoipa::path(
    get, path = "/v1/surveys/{token}", tag = "feedback", security(()),
    params(("token" = String, Path, description = "What the link has behind `#`")),
    responses((status = 200, body = SurveyPrompt))
)]
pub async fn get(State(state): State<AppState>, PathParams(ticket): PathParams<String>) -> Reply<SurveyPrompt> {
    let (ticket, survey, _) = resolve_token(&state, &ticket).await?;
    survey_prompt(&state, &ticket, survey).await.map(axum::Json)
}

/// Answers a survey. Who answers again replaces what they said.
#[utoipa::path(
    post, path = "/v1/surveys/{token}", tag = "feedback", security(()), request_body = SurveyAnswers,
    params(("token" = String, Path, description = "What the link has behind `#`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn answer(
    State(state): State<AppState>,
    PathParams(ticket): PathParams<String>,
    JsonBody(SurveyAnswers { answers }): JsonBody<SurveyAnswers>,
) -> Reply<ReceiptBody> {
    let (ticket, survey, view) = resolve_token(&state, &ticket).await?;
    let customer = Identity {
        tenant: ticket.tenant,
        who: IdentityKind::Customer(view.customer.clone()),
        signed: Default::default(),
    };
    check_rate_limit(&state, &customer)?;
    record(&state, &customer, &view, to_feedback(ticket.survey, &survey, answers)?).await
}

async fn resolve_token(state: &AppState, ticket: &str) -> Result<(SurveyToken, Survey, ConversationView), Problem> {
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

async fn survey_prompt(state: &AppState, ticket: &SurveyToken, survey: Survey) -> Result<SurveyPrompt, Problem> {
    let verdicts = feedback::of(state, ticket.tenant, ticket.conversation).await?;
    Ok(SurveyPrompt {
        token: ticket.signed(state).await?,
        questions: survey.questions,
        answered: verdicts.iter().any(|verdict| verdict.answers(&ticket.survey)),
    })
}

fn to_feedback(name: String, survey: &Survey, answers: Attributes) -> Result<FeedbackKind, Problem> {
    if answers.is_empty() {
        return Err(Problem::invalid(
            "invalid_value",
            "/answers",
            "answer at least one question",
        ));
    }
    let (mut rating, mut nps, mut words) = (None, None, BTreeMap::new());
    for (question, answer) in answers {
        let no = |why: &str| Problem::invalid("invalid_value", "/answers", format!("`{question}` {why}"));
        let asked = survey.questions.iter().find(|asked| asked.name == question);
        let SurveyQuestion { r#type, choices, .. } = asked.ok_or_else(|| no("is no question of this survey"))?;
        match (r#type, answer) {
            (SurveyQuestionType::Satisfaction, Attribute::Number(given @ 1..=5)) => rating = Some(given as u8),
            (SurveyQuestionType::Satisfaction, _) => return Err(no("takes a number from 1 to 5")),
            (SurveyQuestionType::Nps, Attribute::Number(given @ 0..=10)) => nps = Some(given as u8),
            (SurveyQuestionType::Nps, _) => return Err(no("takes a number from 0 to 10")),
            (SurveyQuestionType::Text, Attribute::Text(text)) if choices.is_empty() || choices.contains(&text) => {
                words.insert(question, text);
            }
            (SurveyQuestionType::Text, _) if choices.is_empty() => return Err(no("takes a text")),
            (SurveyQuestionType::Text, _) => return Err(no(&format!("takes one of: {}", choices.join(", ")))),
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

/// Has the log note what came of a conversation, for the agent who had it last.
pub(super) async fn record(
    state: &AppState,
    identity: &Identity,
    view: &ConversationView,
    verdict: FeedbackKind,
) -> Reply<ReceiptBody> {
    let conversation = view.conversation;
    let entries = lifecycle_entries(state, identity.tenant, conversation).await?;
    let agent = entries.iter().rev().find_map(|entry| entry.kind.new_owner());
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
