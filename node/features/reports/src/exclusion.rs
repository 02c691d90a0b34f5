//! The route that excludes a rating from reports.
//!
//! Each change is a transcript entry, from which the index derives the conversation's facts. A command in the same
//! transaction corrects the interval KPIs. The rating itself does not change.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams};
use engine::index::RatingExclusion;
use engine::service::receipt::ReceiptBody;
use engine::service::records::Transaction;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, query, routes};
use protocol::access::Action;
use routing::command::Command;
use routing::ids::ConversationId;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(set_rating_exclusion))
}

/// A request to exclude a rating from reports, or to include it again.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct RatingExclusionRequest {
    /// Whether to exclude the rating.
    excluded: bool,
    /// The reason, which an exclusion requires. Staff see it in the transcript.
    #[schema(max_length = 500, example = "The rating is about the carrier.")]
    reason: Option<String>,
}

/// Excludes a conversation's rating from reports, or includes it again.
///
/// This applies to all of the conversation's ratings and comments, including later ones. It also corrects the interval
/// KPIs. The conversation's NPS answer and churn risk do not change.
///
/// # Errors
/// Returns 409 `wrong_state` if the conversation has no rating, 409 `feature_not_enabled` before log version 2, and 422
/// `invalid_value` if an exclusion has no reason.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/rating-exclusion", tag = "reports", request_body = RatingExclusionRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("quality:manage")), ("x-audit" = json!("always: exclude_rating | include_rating")))
)]
async fn set_rating_exclusion(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    PathParams(conversation): PathParams<ConversationId>,
    JsonBody(RatingExclusionRequest { excluded, reason }): JsonBody<RatingExclusionRequest>,
) -> Reply<ReceiptBody> {
    state.authorize(&identity, Action::Read, conversation).await?;
    let reason = reason
        .map(|text| text.trim().to_owned())
        .filter(|text| !text.is_empty());
    if excluded && reason.is_none() {
        return Err(Problem::invalid("invalid_value", "/reason", "must not be empty"));
    }
    let described = query::DescribeConversations {
        ids: vec![conversation],
        scope: None,
        reader: (&identity).into(),
    };
    let found = state.query(identity.tenant, described).await?;
    if found.iter().all(|one| one.rating.is_none()) {
        let detail = "the conversation has no rating";
        return Err(Problem::new(StatusCode::CONFLICT, "wrong_state", detail));
    }
    let mut transaction = Transaction::with_command(Command::SetRatingExcluded { conversation, excluded });
    let agent = identity.agent();
    transaction.add_entry(
        conversation,
        &RatingExclusion {
            excluded,
            reason,
            agent,
        },
    );
    let command = state.records(identity.tenant).prepare(transaction).await?;
    // The audit log cannot be erased, so the reason is only in the transcript.
    let action = if excluded { "exclude_rating" } else { "include_rating" };
    state.audit_change(&identity, action, conversation).await?;
    state.submit(&identity, key, command).await
}
