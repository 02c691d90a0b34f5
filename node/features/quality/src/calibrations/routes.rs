//! The routes of calibrations.

use std::collections::BTreeSet;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams, QueryParams, page_limit};
use engine::redaction::load_rules;
use engine::service::records::{Batch, Collection, Record, retry_on_conflict};
use engine::{AppState, Reply, routes};
use futures::future::try_join_all;
use policy::resources::Scorecard;
use protocol::access::{Identity, Permission};
use routing::ids::{AgentId, ConversationId};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use super::model::{Calibration, CalibrationParticipant};
use crate::access::{ReviewedConversation, person, wrong_state};
use crate::evaluation::{ANSWERS_MAX_BYTES, QualityEvaluation, ScorecardAnswer};
use crate::listing::{PAGE_MAX, collect_page, newest_first};
use crate::scorecards::ScorecardRef;

/// The calibrations, by conversation.
pub(crate) const CALIBRATIONS: Collection<Calibration> = Collection::new("quality.calibrations");

pub(crate) fn router() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list_calibrations))
        .routes(routes!(get_calibration, start_calibration, delete_calibration))
        .routes(routes!(list_eligible_reviewers))
        .routes(routes!(submit_calibration_answers))
        .routes(routes!(close_calibration))
}

/// A calibration with its scorecard.
#[derive(Serialize, ToSchema)]
struct CalibrationDetails {
    /// The calibration.
    calibration: Calibration,
    /// The scorecard as it was when the calibration started.
    scorecard: Scorecard,
}

async fn details(state: &AppState, caller: &Identity, mut calibration: Calibration) -> Reply<CalibrationDetails> {
    if calibration.result.is_none() {
        calibration.hide_answers(caller.agent());
    }
    let scorecard = calibration.scorecard.load(state, caller.tenant).await?;
    Ok(Json(CalibrationDetails { calibration, scorecard }))
}

async fn load(state: &AppState, caller: &Identity, id: ConversationId) -> Result<Record<Calibration>, Problem> {
    match state.records(caller.tenant).get(CALIBRATIONS, &id.to_string()).await? {
        Some(record) if record.value.conversation.is_open_to(state, caller).await? => Ok(record),
        _ => Err(Problem::not_found("unknown_record", "the calibration was not found")),
    }
}

async fn save(
    state: &AppState,
    caller: &Identity,
    version: u64,
    calibration: Calibration,
) -> Reply<CalibrationDetails> {
    let id = calibration.conversation.id;
    let (mut batch, key) = (Batch::default(), id.to_string());
    batch
        .expect(CALIBRATIONS, &key, version)
        .put_for_conversation(CALIBRATIONS, &key, &calibration, id);
    state.records(caller.tenant).commit(batch).await?;
    details(state, caller, calibration).await
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct CalibrationListParams {
    /// The `next_cursor` of the previous page.
    cursor: Option<ConversationId>,
    /// The maximum page size.
    #[param(minimum = 1, maximum = 100, default = 100)]
    limit: Option<usize>,
}

/// A page of calibrations.
#[derive(Serialize, ToSchema)]
struct CalibrationPage {
    /// The calibrations without their answers, newest conversation first.
    calibrations: Vec<Calibration>,
    /// The cursor of the next page, or `null` at the end. A page with a cursor can be short or empty.
    next_cursor: Option<ConversationId>,
}

/// Lists the calibrations in the caller's queues.
#[utoipa::path(
    get, path = "/v1/quality/calibrations", tag = "quality", params(CalibrationListParams),
    responses((status = 200, body = CalibrationPage)),
    extensions(("x-permission" = json!("quality:review | quality:manage")), ("x-audit" = json!("none")))
)]
async fn list_calibrations(
    State(state): State<AppState>,
    Caller(caller): Caller,
    QueryParams(params): QueryParams<CalibrationListParams>,
) -> Reply<CalibrationPage> {
    caller.require(Permission::ConversationsRead)?;
    let (state, caller) = (&state, &caller);
    let read = |cursor| async move {
        let records = state
            .records(caller.tenant)
            .list(CALIBRATIONS, newest_first("", cursor), PAGE_MAX)
            .await?;
        let visible = records.into_iter().map(|Record { mut value, .. }| async move {
            value.hide_answers(None);
            let is_visible = value.conversation.is_open_to(state, caller).await?;
            Ok::<_, Problem>((value.conversation.id, is_visible.then_some(value)))
        });
        try_join_all(visible).await
    };
    let (calibrations, next_cursor) = collect_page(params.cursor, page_limit(params.limit, PAGE_MAX)?, read).await?;
    Ok(Json(CalibrationPage {
        calibrations,
        next_cursor,
    }))
}

/// Retrieves the calibration of a conversation.
///
/// # Errors
/// Returns `unknown_record` if there is none, or the caller may not review the conversation.
#[utoipa::path(
    get, path = "/v1/quality/calibrations/{conversation}", tag = "quality",
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = CalibrationDetails)),
    extensions(("x-permission" = json!("quality:review | quality:manage")), ("x-audit" = json!("none")))
)]
async fn get_calibration(
    State(state): State<AppState>,
    Caller(caller): Caller,
    PathParams(id): PathParams<ConversationId>,
) -> Reply<CalibrationDetails> {
    details(&state, &caller, load(&state, &caller, id).await?.value).await
}

/// The people who may review a conversation.
#[derive(Serialize, ToSchema)]
struct EligibleReviewers {
    /// Their agent IDs.
    reviewers: BTreeSet<AgentId>,
}

/// Lists the people who can take part in a calibration of a conversation.
///
/// # Errors
/// Returns `unknown_conversation` if it is outside the caller's queues, and `wrong_state` if it is not resolved.
#[utoipa::path(
    get, path = "/v1/quality/conversations/{conversation}/reviewers", tag = "quality",
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = EligibleReviewers)),
    extensions(("x-permission" = json!("quality:manage")), ("x-audit" = json!("none")))
)]
async fn list_eligible_reviewers(
    State(state): State<AppState>,
    Caller(caller): Caller,
    PathParams(id): PathParams<ConversationId>,
) -> Reply<EligibleReviewers> {
    let conversation = ReviewedConversation::select(&state, &caller, id).await?;
    Ok(Json(EligibleReviewers {
        reviewers: conversation.eligible_reviewers(&state, caller.tenant).await?,
    }))
}

/// The setup of a calibration.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct StartCalibrationRequest {
    /// The scorecard to answer.
    scorecard: ScorecardRef,
    /// The participants.
    #[schema(min_items = 2, max_items = 20)]
    reviewers: Vec<AgentId>,
}

/// Starts a calibration of a resolved conversation.
///
/// # Errors
/// Returns `already_exists` if the conversation has a different calibration, `wrong_state` if it is not resolved, and
/// `invalid_value` if a participant is repeated or may not review it.
#[utoipa::path(
    put, path = "/v1/quality/calibrations/{conversation}", tag = "quality", request_body = StartCalibrationRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = CalibrationDetails)),
    extensions(("x-permission" = json!("quality:manage")), ("x-audit" = json!("none")))
)]
async fn start_calibration(
    State(state): State<AppState>,
    Caller(caller): Caller,
    PathParams(id): PathParams<ConversationId>,
    JsonBody(request): JsonBody<StartCalibrationRequest>,
) -> Reply<CalibrationDetails> {
    let conversation = ReviewedConversation::select(&state, &caller, id).await?;
    if state
        .records(caller.tenant)
        .version(CALIBRATIONS, &id.to_string())
        .await?
        != 0
    {
        let existing = load(&state, &caller, id).await?.value;
        let has_same_reviewers = existing
            .participants
            .iter()
            .map(|one| one.reviewer)
            .eq(request.reviewers);
        return match has_same_reviewers && existing.scorecard == request.scorecard {
            true => details(&state, &caller, existing).await,
            false => Err(Problem::new(
                StatusCode::CONFLICT,
                "already_exists",
                "the conversation already has a calibration",
            )),
        };
    }
    request.scorecard.load(&state, caller.tenant).await?;
    let mut eligible = conversation.eligible_reviewers(&state, caller.tenant).await?;
    if let Some(index) = request.reviewers.iter().position(|reviewer| !eligible.remove(reviewer)) {
        let detail = "each participant must be a different person who may review this conversation";
        return Err(Problem::invalid("invalid_value", format!("/reviewers/{index}"), detail));
    }
    let invite = |reviewer| CalibrationParticipant {
        reviewer,
        submitted_at_ms: None,
        evaluation: None,
    };
    let calibration = Calibration {
        conversation,
        scorecard: request.scorecard,
        participants: request.reviewers.into_iter().map(invite).collect(),
        result: None,
    };
    save(&state, &caller, 0, calibration).await
}

/// A participant's answers.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct CalibrationAnswersRequest {
    /// One answer for each question, in order.
    #[schema(max_items = 40)]
    answers: Vec<ScorecardAnswer>,
    /// An overall comment for the other participants.
    #[serde(default)]
    #[schema(max_length = 4000)]
    comment: String,
}

/// Submits or replaces the caller's answers in a calibration.
///
/// The last participant's answers close the calibration.
///
/// # Errors
/// Returns `unknown_record` if there is no calibration, `forbidden` if the caller is not a participant, `wrong_state` if it
/// is closed, and `invalid_value` if the answers do not fit its scorecard.
#[utoipa::path(
    put, path = "/v1/quality/calibrations/{conversation}/answers", tag = "quality", request_body = CalibrationAnswersRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = CalibrationDetails)),
    extensions(("x-permission" = json!("quality:review | quality:manage")), ("x-audit" = json!("none")))
)]
async fn submit_calibration_answers(
    State(state): State<AppState>,
    Caller(caller): Caller,
    PathParams(id): PathParams<ConversationId>,
    JsonBody(request): JsonBody<CalibrationAnswersRequest, ANSWERS_MAX_BYTES>,
) -> Reply<CalibrationDetails> {
    let reviewer = person(&caller)?;
    let redactor = load_rules(&*state.backend, caller.tenant).await?;
    retry_on_conflict(|| async {
        let Record {
            version,
            value: mut calibration,
            ..
        } = load(&state, &caller, id).await?;
        let scorecard = calibration.scorecard.load(&state, caller.tenant).await?;
        let own = calibration.participants.iter_mut().find(|one| one.reviewer == reviewer);
        let own = own.ok_or_else(|| Problem::forbidden("you are not a participant of this calibration"))?;
        let evaluation =
            QualityEvaluation::new(&scorecard, request.answers.clone(), request.comment.clone(), &redactor)?;
        if own.evaluation.as_ref() == Some(&evaluation) {
            return details(&state, &caller, calibration).await;
        }
        if calibration.result.is_some() {
            return Err(wrong_state("the calibration is closed, and its answers are revealed"));
        }
        (own.evaluation, own.submitted_at_ms) = (Some(evaluation), Some(now_ms()));
        if calibration.participants.iter().all(|one| one.evaluation.is_some()) {
            calibration.result = calibration.compare();
        }
        save(&state, &caller, version, calibration).await
    })
    .await
}

/// A request to close a calibration. It has no fields.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct CloseCalibrationRequest {}

/// Closes a calibration without waiting for the remaining participants, and reveals its answers.
///
/// # Errors
/// Returns `unknown_record` if there is no calibration, and `wrong_state` if fewer than two participants have answered.
#[utoipa::path(
    post, path = "/v1/quality/calibrations/{conversation}/close", tag = "quality", request_body = CloseCalibrationRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = CalibrationDetails)),
    extensions(("x-permission" = json!("quality:manage")), ("x-audit" = json!("none")))
)]
async fn close_calibration(
    State(state): State<AppState>,
    Caller(caller): Caller,
    PathParams(id): PathParams<ConversationId>,
    _: JsonBody<CloseCalibrationRequest>,
) -> Reply<CalibrationDetails> {
    retry_on_conflict(|| async {
        let Record { version, mut value, .. } = load(&state, &caller, id).await?;
        value.result = Some(
            value
                .compare()
                .ok_or_else(|| wrong_state("at least two participants must answer first"))?,
        );
        save(&state, &caller, version, value).await
    })
    .await
}

/// Deletes a calibration.
///
/// # Errors
/// Returns `unknown_record` if there is none, and `legal_hold` if its conversation is under a legal hold.
#[utoipa::path(
    delete, path = "/v1/quality/calibrations/{conversation}", tag = "quality",
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 204, description = "The calibration is deleted.")),
    extensions(("x-permission" = json!("quality:manage")), ("x-audit" = json!("always: delete_calibration")))
)]
async fn delete_calibration(
    State(state): State<AppState>,
    Caller(caller): Caller,
    PathParams(id): PathParams<ConversationId>,
) -> Result<StatusCode, Problem> {
    let record = load(&state, &caller, id).await?;
    record.value.conversation.check_not_held(&state, &caller).await?;
    state.audit_change(&caller, "delete_calibration", id).await?;
    state.records(caller.tenant).delete(CALIBRATIONS, &record.key).await?;
    Ok(StatusCode::NO_CONTENT)
}
