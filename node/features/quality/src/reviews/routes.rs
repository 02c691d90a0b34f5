//! The routes that read and change one review.

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams, if_match};
use engine::redaction::load_rules;
use engine::service::approvals::check_not_own;
use engine::service::records::Record;
use engine::{AppState, Reply, routes};
use policy::resources::Scorecard;
use protocol::access::Identity;
use routing::ids::ConversationId;
use runtime::clock::now_ms;
use runtime::metrics;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::model::{QualityReview, ReviewAction, ReviewStatus, ReviewStep};
use super::store;
use crate::access::{ReviewedConversation, person, wrong_state};
use crate::evaluation::{ANSWERS_MAX_BYTES, QualityEvaluation, ScorecardAnswer};
use crate::scorecards::ScorecardRef;

pub(super) fn router() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(get_review, submit_review, delete_review))
        .routes(routes!(acknowledge_review))
        .routes(routes!(dispute_review))
        .routes(routes!(resolve_review_dispute))
}

/// A review with its scorecard.
#[derive(Serialize, ToSchema)]
struct ReviewDetails {
    /// The version to send with the next change.
    version: u64,
    /// The review.
    review: QualityReview,
    /// The scorecard as it was when it was answered, or `null` while the review is queued.
    scorecard: Option<Scorecard>,
    /// What the caller may do now.
    actions: Vec<ReviewAction>,
}

async fn details(state: &AppState, caller: &Identity, version: u64, review: QualityReview) -> Reply<ReviewDetails> {
    let scorecard = match &review.scorecard {
        Some(id) => Some(id.load(state, caller.tenant).await?),
        None => None,
    };
    let mut actions = ReviewAction::ALL.to_vec();
    actions.retain(|action| caller.agent().is_some() && review.permit(caller, *action).is_ok());
    Ok(Json(ReviewDetails {
        version,
        review,
        scorecard,
        actions,
    }))
}

/// Returns a conversation's review, or `None` if it has none or the caller may not see it.
async fn find(
    state: &AppState,
    caller: &Identity,
    id: ConversationId,
) -> Result<Option<Record<QualityReview>>, Problem> {
    let Some(record) = store::get(&state.records(caller.tenant), id).await? else {
        return Ok(None);
    };
    Ok(record.value.is_visible_to(state, caller).await?.then_some(record))
}

fn not_found() -> Problem {
    Problem::not_found("unknown_record", "the review was not found")
}

fn stale() -> Problem {
    Problem::new(
        StatusCode::CONFLICT,
        "stale_version",
        "the review has changed since you read it; read it again",
    )
}

/// A request to move a review to another status.
struct Change {
    action: ReviewAction,
    status: ReviewStatus,
    /// The version that the caller has seen.
    version: u64,
    comment: String,
}

impl Change {
    /// Checks the change against `old`, and stores `review` with a new step in its history.
    async fn commit(
        mut self,
        state: &AppState,
        caller: &Identity,
        old: Option<Record<QualityReview>>,
        mut review: QualityReview,
    ) -> Reply<ReviewDetails> {
        let by = person(caller)?;
        load_rules(&*state.backend, caller.tenant)
            .await?
            .redact(&mut self.comment);
        match &old {
            None if self.version != 0 => return Err(stale()),
            None => {}
            Some(Record { version, value, .. }) => {
                // A client repeats its request if a failover swallowed the response.
                let is_same =
                    |step: &ReviewStep| (step.status, step.by, &step.comment) == (self.status, by, &self.comment);
                if value.history.last().is_some_and(is_same) && value.evaluation == review.evaluation {
                    return details(state, caller, *version, value.clone()).await;
                }
                // A queued review has nothing to overwrite, and a rule may queue one that is being scored by hand.
                if *version != self.version && value.status != ReviewStatus::Queued {
                    return Err(stale());
                }
                value.permit(caller, self.action)?;
                if value.scorecard.is_some() && value.scorecard != review.scorecard {
                    return Err(wrong_state(
                        "a review keeps the scorecard version that it was first submitted with",
                    ));
                }
            }
        }
        review.status = self.status;
        review.history.push(ReviewStep {
            status: self.status,
            by,
            at_ms: now_ms(),
            comment: self.comment,
            score: review.score(),
        });
        let version = store::replace(state, caller, review.conversation.id, old.as_ref(), Some(&review)).await?;
        metrics::quality_review_changed(self.status.as_str());
        details(state, caller, version, review).await
    }

    /// Commits a change that leaves the answers as they are.
    async fn respond(self, state: &AppState, caller: &Identity, id: ConversationId) -> Reply<ReviewDetails> {
        let old = find(state, caller, id).await?.ok_or_else(not_found)?;
        let review = old.value.clone();
        self.commit(state, caller, Some(old), review).await
    }
}

/// Retrieves the review of a conversation.
///
/// # Errors
/// Returns `unknown_record` if there is none, or the caller is neither its agent nor a reviewer of its queue.
#[utoipa::path(
    get, path = "/v1/quality/reviews/{conversation}", tag = "quality",
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReviewDetails)),
    extensions(
        ("x-permission" = json!("conversations:handle | quality:review | quality:manage")),
        ("x-audit" = json!("none"))
    )
)]
async fn get_review(
    State(state): State<AppState>,
    Caller(caller): Caller,
    PathParams(id): PathParams<ConversationId>,
) -> Reply<ReviewDetails> {
    let record = find(&state, &caller, id).await?.ok_or_else(not_found)?;
    details(&state, &caller, record.version, record.value).await
}

/// A reviewer's answers.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SubmitReviewRequest {
    /// The version of the review to edit. Omit it for the first submission.
    #[serde(default)]
    version: u64,
    /// The scorecard that was answered.
    scorecard: ScorecardRef,
    /// One answer for each question, in order.
    #[schema(max_items = 40)]
    answers: Vec<ScorecardAnswer>,
    /// Overall feedback for the agent.
    #[serde(default)]
    #[schema(max_length = 4000)]
    comment: String,
}

/// Submits or edits the review of a conversation.
///
/// The agent sees it at once, and is asked to respond again after an edit. Editing another reviewer's answers needs
/// `quality:manage`.
///
/// # Errors
/// Returns `invalid_value` if the answers do not fit the scorecard, `stale_version` if another person changed the review,
/// `wrong_state` if it was disputed or the conversation is unresolved, and `forbidden` for the caller's own conversation.
#[utoipa::path(
    put, path = "/v1/quality/reviews/{conversation}", tag = "quality", request_body = SubmitReviewRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReviewDetails)),
    extensions(("x-permission" = json!("quality:review | quality:manage")), ("x-audit" = json!("none")))
)]
async fn submit_review(
    State(state): State<AppState>,
    Caller(caller): Caller,
    PathParams(id): PathParams<ConversationId>,
    JsonBody(request): JsonBody<SubmitReviewRequest, ANSWERS_MAX_BYTES>,
) -> Reply<ReviewDetails> {
    let old = find(&state, &caller, id).await?;
    let mut review = match &old {
        Some(old) => old.value.clone(),
        None => QualityReview::new(ReviewedConversation::select(&state, &caller, id).await?, None),
    };
    let scorecard = request.scorecard.load(&state, caller.tenant).await?;
    let redactor = load_rules(&*state.backend, caller.tenant).await?;
    review.evaluation = Some(QualityEvaluation::new(
        &scorecard,
        request.answers,
        request.comment,
        &redactor,
    )?);
    review.scorecard = Some(request.scorecard);
    let change = Change {
        action: ReviewAction::Submit,
        status: ReviewStatus::Submitted,
        version: request.version,
        comment: String::new(),
    };
    change.commit(&state, &caller, old, review).await
}

/// Deletes a review, or removes a conversation from the review queue.
///
/// Deleting a submitted review needs `quality:manage`. Both are recorded in the audit log.
///
/// # Errors
/// Returns `unknown_record` if there is no review, `stale_version` if `If-Match` does not match its version, and
/// `legal_hold` if it is submitted and its conversation is under a legal hold.
#[utoipa::path(
    delete, path = "/v1/quality/reviews/{conversation}", tag = "quality",
    params(
        ("conversation" = String, Path, description = "The ID of the conversation."),
        ("If-Match" = Option<String>, Header, description = "The version that the review must have.", pattern = "^\"?[0-9]{1,15}\"?$")
    ),
    responses((status = 204, description = "The review is deleted.")),
    extensions(
        ("x-permission" = json!("quality:review | quality:manage")),
        ("x-audit" = json!("always: delete_review"))
    )
)]
async fn delete_review(
    State(state): State<AppState>,
    Caller(caller): Caller,
    PathParams(id): PathParams<ConversationId>,
    headers: HeaderMap,
) -> Result<StatusCode, Problem> {
    person(&caller)?;
    let old = find(&state, &caller, id).await?.ok_or_else(not_found)?;
    if if_match(&headers)?.is_some_and(|version| version != old.version) {
        return Err(stale());
    }
    old.value.permit(&caller, ReviewAction::Delete)?;
    if old.value.status != ReviewStatus::Queued {
        old.value.conversation.check_not_held(&state, &caller).await?;
    }
    state.audit_change(&caller, "delete_review", id).await?;
    store::replace(&state, &caller, id, Some(&old), None).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// An agent's acceptance of a review.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct AcknowledgeReviewRequest {
    /// The version of the review that the agent has read.
    version: u64,
    /// A reply to the reviewer.
    #[serde(default)]
    #[schema(max_length = 4000)]
    comment: String,
}

/// Acknowledges a review of the caller's work.
///
/// # Errors
/// Returns `unknown_record` if there is no review, `stale_version` if it has changed, and `wrong_state` if the caller has
/// already responded.
#[utoipa::path(
    post, path = "/v1/quality/reviews/{conversation}/acknowledge", tag = "quality", request_body = AcknowledgeReviewRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReviewDetails)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn acknowledge_review(
    State(state): State<AppState>,
    Caller(caller): Caller,
    PathParams(id): PathParams<ConversationId>,
    JsonBody(request): JsonBody<AcknowledgeReviewRequest>,
) -> Reply<ReviewDetails> {
    let change = Change {
        action: ReviewAction::Acknowledge,
        status: ReviewStatus::Acknowledged,
        version: request.version,
        comment: request.comment,
    };
    change.respond(&state, &caller, id).await
}

/// An agent's objection to a review.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct DisputeReviewRequest {
    /// The version of the review that the agent has read.
    version: u64,
    /// What the agent disagrees with, and why.
    #[schema(min_length = 1, max_length = 4000)]
    comment: String,
}

/// Disputes a review of the caller's work.
///
/// # Errors
/// Returns `unknown_record` if there is no review, `stale_version` if it has changed, and `wrong_state` if the caller has
/// already responded.
#[utoipa::path(
    post, path = "/v1/quality/reviews/{conversation}/dispute", tag = "quality", request_body = DisputeReviewRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReviewDetails)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn dispute_review(
    State(state): State<AppState>,
    Caller(caller): Caller,
    PathParams(id): PathParams<ConversationId>,
    JsonBody(request): JsonBody<DisputeReviewRequest>,
) -> Reply<ReviewDetails> {
    let change = Change {
        action: ReviewAction::Dispute,
        status: ReviewStatus::Disputed,
        version: request.version,
        comment: request.comment,
    };
    change.respond(&state, &caller, id).await
}

/// The decision on a dispute.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ResolveDisputeRequest {
    /// The version of the review that the manager has read.
    version: u64,
    /// The explanation for the agent.
    #[schema(min_length = 1, max_length = 4000)]
    comment: String,
    /// New answers to all questions of the review's scorecard. Omit them to uphold the score.
    #[schema(max_items = 40)]
    answers: Option<Vec<ScorecardAnswer>>,
}

/// Resolves a dispute, which makes the review final.
///
/// # Errors
/// Returns `unknown_record` if there is no review, `stale_version` if it has changed, `wrong_state` unless it is disputed,
/// `self_approval` if the dispute is the caller's own, and `invalid_value` if the answers do not fit its scorecard.
#[utoipa::path(
    post, path = "/v1/quality/reviews/{conversation}/resolve", tag = "quality", request_body = ResolveDisputeRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReviewDetails)),
    extensions(("x-permission" = json!("quality:manage")), ("x-audit" = json!("none")))
)]
async fn resolve_review_dispute(
    State(state): State<AppState>,
    Caller(caller): Caller,
    PathParams(id): PathParams<ConversationId>,
    JsonBody(request): JsonBody<ResolveDisputeRequest, ANSWERS_MAX_BYTES>,
) -> Reply<ReviewDetails> {
    let old = find(&state, &caller, id).await?.ok_or_else(not_found)?;
    check_not_own(&state, &caller, &[old.value.conversation.agent])?;
    let mut review = old.value.clone();
    if let (Some(answers), Some(scorecard), Some(evaluation)) =
        (request.answers, &review.scorecard, &mut review.evaluation)
    {
        let scorecard = scorecard.load(&state, caller.tenant).await?;
        let redactor = load_rules(&*state.backend, caller.tenant).await?;
        *evaluation = QualityEvaluation::new(&scorecard, answers, evaluation.comment.clone(), &redactor)?;
    }
    let change = Change {
        action: ReviewAction::Resolve,
        status: ReviewStatus::Resolved,
        version: request.version,
        comment: request.comment,
    };
    change.commit(&state, &caller, Some(old), review).await
}
