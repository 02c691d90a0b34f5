//! The lists of reviews, and of the conversations that a reviewer can pick.

use axum::Json;
use axum::extract::State;
use engine::http::caller::Caller;
use engine::http::input::{QueryParams, page_limit};
use engine::query::{self, AssigneeFilter, Direction, SearchCriteria, SearchHit, Sort, SortKey};
use engine::service::scope::search_scope;
use engine::{AppState, Reply, routes};
use futures::future::try_join_all;
use protocol::access::{Identity, Permission};
use routing::conditions::{Condition, Conditions, Field, Operator};
use routing::helpdesk::ConversationStatus;
use routing::ids::{AgentId, ConversationId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use super::model::{QualityReview, ReviewStatus};
use super::store;
use crate::access::{ReviewedConversation, may_review};
use crate::evaluation::{QualityEvaluation, QualityScore};
use crate::listing::{PAGE_MAX, collect_page};

pub(super) fn router() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list_reviews))
        .routes(routes!(list_reviewable_conversations))
}

/// A review in a list.
#[derive(Serialize, ToSchema)]
struct ReviewSummary {
    /// The conversation and its agent.
    conversation: ReviewedConversation,
    /// The current stage.
    status: ReviewStatus,
    /// The title of the sampling rule that selected the conversation, if any.
    rule: Option<String>,
    /// The person who submitted the review last.
    reviewer: Option<AgentId>,
    /// The current score, or `null` while the review is queued.
    score: Option<QualityScore>,
    /// The answers and comments. Only an export has them.
    #[serde(skip_serializing_if = "Option::is_none")]
    details: Option<ExportedReview>,
}

/// What an export adds to a submitted review.
#[derive(Serialize, ToSchema)]
struct ExportedReview {
    /// The time of the last submission, in Unix milliseconds.
    submitted_at_ms: u64,
    /// The text of each question, in the scorecard's order.
    questions: Vec<String>,
    /// The answers in the same order, and the overall comment.
    evaluation: QualityEvaluation,
}

async fn exported(
    state: &AppState,
    caller: &Identity,
    review: &QualityReview,
) -> Result<Option<ExportedReview>, Problem> {
    let (Some(scorecard), Some(evaluation), Some(submission)) =
        (&review.scorecard, &review.evaluation, review.submission())
    else {
        return Ok(None);
    };
    let questions = scorecard.load(state, caller.tenant).await?.questions;
    Ok(Some(ExportedReview {
        submitted_at_ms: submission.at_ms,
        questions: questions.into_iter().map(|question| question.text).collect(),
        evaluation: evaluation.clone(),
    }))
}

async fn summarize(
    state: &AppState,
    caller: &Identity,
    review: Option<QualityReview>,
    is_export: bool,
) -> Result<Option<ReviewSummary>, Problem> {
    let Some(review) = review else { return Ok(None) };
    if !review.is_visible_to(state, caller).await? {
        return Ok(None);
    }
    let details = match is_export {
        true => exported(state, caller, &review).await?,
        false => None,
    };
    Ok(Some(ReviewSummary {
        details,
        reviewer: review.reviewer(),
        score: review.score(),
        status: review.status,
        rule: review.rule.map(|rule| rule.title),
        conversation: review.conversation,
    }))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ReviewListParams {
    /// The status. By default, the list has all reviews that are not `queued`.
    #[param(inline)]
    status: Option<ReviewStatus>,
    /// The reviewed agent.
    agent: Option<AgentId>,
    /// Whether to include each review's `details`. It needs `data:export`, and is recorded in the audit log.
    export: Option<bool>,
    /// The `next_cursor` of the previous page.
    cursor: Option<ConversationId>,
    /// The maximum page size.
    #[param(minimum = 1, maximum = 100, default = 100)]
    limit: Option<usize>,
}

/// A page of reviews.
#[derive(Serialize, ToSchema)]
struct ReviewPage {
    /// The reviews, newest conversation first.
    reviews: Vec<ReviewSummary>,
    /// The cursor of the next page, or `null` at the end. A page with a cursor can be short or empty.
    next_cursor: Option<ConversationId>,
}

/// Lists reviews.
///
/// Reviewers get those of their queues. Other agents get only their own, once they are submitted.
#[utoipa::path(
    get, path = "/v1/quality/reviews", tag = "quality", params(ReviewListParams),
    responses((status = 200, body = ReviewPage)),
    extensions(
        ("x-permission" = json!("conversations:handle | quality:review | quality:manage")),
        ("x-audit" = json!("sometimes: export_report"))
    )
)]
async fn list_reviews(
    State(state): State<AppState>,
    Caller(caller): Caller,
    QueryParams(params): QueryParams<ReviewListParams>,
) -> Reply<ReviewPage> {
    let (state, caller, status) = (&state, &caller, params.status);
    let agent = match may_review(caller.permissions) {
        true => params.agent,
        false => {
            let own = caller
                .agent()
                .filter(|own| params.agent.is_none_or(|agent| agent == *own));
            let detail = "reading other people's reviews needs `quality:review` and `conversations:read`";
            Some(own.ok_or_else(|| Problem::forbidden(detail))?)
        }
    };
    let is_export = params.export == Some(true);
    if is_export {
        caller.require(Permission::DataExport)?;
        state.audit_change(caller, "export_report", "reviews").await?;
    }
    let has_status =
        move |actual: ReviewStatus| status.map_or(actual != ReviewStatus::Queued, |status| status == actual);
    let read = |cursor| async move {
        let found = store::candidates(&state.records(caller.tenant), (status, agent), cursor).await?;
        let summaries = found.into_iter().map(|(id, review)| async move {
            let review = review.filter(|review| has_status(review.status));
            Ok::<_, Problem>((id, summarize(state, caller, review, is_export).await?))
        });
        try_join_all(summaries).await
    };
    let (reviews, next_cursor) = collect_page(params.cursor, page_limit(params.limit, PAGE_MAX)?, read).await?;
    Ok(Json(ReviewPage { reviews, next_cursor }))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ReviewableParams {
    /// The last assignee.
    agent: Option<AgentId>,
    /// The `next_cursor` of the previous page.
    cursor: Option<String>,
    /// The maximum page size.
    #[param(minimum = 1, maximum = 100, default = 100)]
    limit: Option<usize>,
}

/// A resolved conversation that the caller can review.
#[derive(Serialize, ToSchema)]
struct ReviewableConversation {
    /// The conversation and its agent.
    conversation: ReviewedConversation,
    /// The customer's name or address.
    contact_name: Option<String>,
    /// The subject, or else the start of the latest message.
    title: Option<String>,
    /// The customer's rating in the chat, from 1 to 5.
    rating: Option<u8>,
    /// Its review, if it has one.
    review: Option<ReviewSummary>,
}

/// A page of conversations that the caller can review.
#[derive(Serialize, ToSchema)]
struct ReviewablePage {
    /// The conversations, newest first.
    conversations: Vec<ReviewableConversation>,
    /// The cursor of the next page, or `null` at the end. A page with a cursor can be short or empty.
    next_cursor: Option<String>,
    /// Whether conversations may be missing, because the search index is being rebuilt.
    incomplete: bool,
}

async fn reviewable(
    state: &AppState,
    caller: &Identity,
    hit: SearchHit,
) -> Result<Option<ReviewableConversation>, Problem> {
    let conversation = ReviewedConversation::of(&hit.view);
    let Some(conversation) = conversation.filter(|one| !one.belongs_to(caller) && caller.queues.covers(one.queue))
    else {
        return Ok(None);
    };
    let stored = store::get(&state.records(caller.tenant), conversation.id).await?;
    Ok(Some(ReviewableConversation {
        review: summarize(state, caller, stored.map(|record| record.value), false).await?,
        conversation,
        contact_name: hit.summary.contact_name,
        title: hit
            .view
            .subject()
            .map(str::to_owned)
            .or(hit.summary.preview.map(|preview| preview.text)),
        rating: hit.view.rating,
    }))
}

/// Lists the resolved conversations that the caller can review.
///
/// # Errors
/// Returns `forbidden` if the caller lacks `conversations:read`, and `search_unavailable` if the search index is down.
#[utoipa::path(
    get, path = "/v1/quality/conversations", tag = "quality", params(ReviewableParams),
    responses((status = 200, body = ReviewablePage)),
    extensions(("x-permission" = json!("quality:review | quality:manage")), ("x-audit" = json!("none")))
)]
async fn list_reviewable_conversations(
    State(state): State<AppState>,
    Caller(caller): Caller,
    QueryParams(params): QueryParams<ReviewableParams>,
) -> Reply<ReviewablePage> {
    caller.require(Permission::ConversationsRead)?;
    let search = query::Search {
        criteria: SearchCriteria {
            statuses: vec![ConversationStatus::Resolved],
            assignee: params.agent.map(AssigneeFilter::Agent),
            conditions: Some(Conditions::all([Condition::new(
                Field::Assignee,
                Operator::IsSet,
                None::<String>,
            )])),
            ..SearchCriteria::default()
        },
        scope: search_scope(&*state.backend, &caller).await?,
        sort: Sort {
            key: SortKey::Started,
            direction: Direction::Descending,
        },
        cursor: params.cursor,
        limit: page_limit(params.limit, PAGE_MAX)?,
        reader: Some((&caller).into()),
        ..query::Search::default()
    };
    let result = state.query(caller.tenant, search).await?;
    let found = try_join_all(result.found.into_iter().map(|hit| reviewable(&state, &caller, hit))).await?;
    Ok(Json(ReviewablePage {
        conversations: found.into_iter().flatten().collect(),
        next_cursor: result.page.next,
        incomplete: result.page.incomplete,
    }))
}
