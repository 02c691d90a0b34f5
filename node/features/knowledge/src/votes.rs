//! Readers' votes on whether an article was helpful. They are records, so that they survive unpublishing.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use engine::http::caller::{Administrator, Caller};
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::service::abuse;
use engine::service::receipt::Empty;
use engine::service::records::Collection;
use engine::{AppState, Reply, routes};
use policy::resources::Article;
use protocol::access::Identity;
use routing::ids::TenantId;
use runtime::budgets::Budget;
use runtime::error::EngineError;
use runtime::keyed_mutex::KeyedMutex;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use crate::catalog::unknown_article;
use crate::reasons;

/// The votes by article name.
pub(crate) const VOTES: Collection<ArticleVotes> = Collection::new("knowledge.votes");
/// Serializes this node's votes on an article, which would otherwise conflict with each other.
static COUNTING: KeyedMutex<(TenantId, String)> = KeyedMutex::new();
const WAIT_MAX: Duration = Duration::from_secs(5);

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(create))
        .routes(routes!(create_reason))
}

pub(crate) fn admin_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(get))
}

/// The votes on whether a knowledge base article was helpful.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, ToSchema)]
pub(crate) struct ArticleVotes {
    /// The number of "helpful" votes for the article.
    pub helped: u64,
    /// The number of "not helpful" votes for the article.
    pub did_not_help: u64,
}

/// Counts a vote on the article `name`.
///
/// # Errors
/// Fails if the cluster is unavailable, or if too many votes on the article are waiting.
pub async fn vote(state: &AppState, tenant: TenantId, name: &str, helped: bool) -> Result<(), Problem> {
    let turn = tokio::time::timeout(WAIT_MAX, COUNTING.lock((tenant, name.to_owned()))).await;
    let _turn = turn.map_err(|_| EngineError::Overloaded { retry_after_ms: 1_000 })?;
    let count = |votes: Option<ArticleVotes>| {
        let mut votes = votes.unwrap_or_default();
        votes.helped += u64::from(helped);
        votes.did_not_help += u64::from(!helped);
        Ok(votes)
    };
    Box::pin(state.records(tenant).update(VOTES, name, count)).await?;
    Ok(())
}

pub(crate) async fn read(state: &AppState, tenant: TenantId, name: &str) -> Result<ArticleVotes, Problem> {
    let record = state.records(tenant).get(VOTES, name).await?;
    Ok(record.map(|record| record.value).unwrap_or_default())
}

/// A vote on whether a knowledge base article was helpful.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ArticleVote {
    /// The name of the knowledge base article.
    #[schema(min_length = 1, max_length = 64)]
    article: String,
    /// Whether the article was helpful.
    helpful: bool,
}

/// Records a vote on a knowledge base article.
///
/// Every request counts as a separate vote.
///
/// # Errors
/// Returns 404 `unknown_article` if the article does not exist, or if a customer votes on an internal article.
#[utoipa::path(
    post, path = "/v1/articles/votes", tag = "knowledge", request_body = ArticleVote, responses((status = 200, body = Empty)),
    extensions(("x-permission" = json!("authenticated")), ("x-audit" = json!("none")))
)]
async fn create(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(ArticleVote { article, helpful }): JsonBody<ArticleVote>,
) -> Reply<Empty> {
    admit_feedback(&state, &identity, &article).await?;
    vote(&state, identity.tenant, &article, helpful).await?;
    Ok(Json(Empty {}))
}

/// Charges a visitor for feedback on the article `name`, and checks that the caller can read it.
async fn admit_feedback(state: &AppState, identity: &Identity, name: &str) -> Result<(), Problem> {
    abuse::charge(Budget::Feedback)?;
    let found: Option<Article> = state.resource(identity.tenant, name).await?;
    if found.is_none_or(|found| found.internal && identity.customer().is_some()) {
        return Err(unknown_article(name));
    }
    Ok(())
}

/// A reader's reason why a knowledge base article did not help.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ArticleReasonRequest {
    /// The name of the knowledge base article.
    #[schema(min_length = 1, max_length = 64)]
    article: String,
    /// What was missing or unclear.
    #[schema(max_length = 500)]
    reason: String,
}

/// Records why a knowledge base article did not help.
///
/// The reason is redacted, and stored without its author. It does not count as a vote.
///
/// # Errors
/// Returns 404 `unknown_article` if the article does not exist, or if a customer names an internal article. Returns 400
/// `bad_parameter` if the reason is too long, or before log version 2.
#[utoipa::path(
    post, path = "/v1/articles/reasons", tag = "knowledge", request_body = ArticleReasonRequest,
    responses((status = 200, body = Empty)),
    extensions(("x-permission" = json!("authenticated")), ("x-audit" = json!("none")))
)]
async fn create_reason(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(ArticleReasonRequest { article, reason }): JsonBody<ArticleReasonRequest>,
) -> Reply<Empty> {
    admit_feedback(&state, &identity, &article).await?;
    Box::pin(reasons::add(&state, identity.tenant, &article, &reason)).await?;
    Ok(Json(Empty {}))
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
struct ArticleVotesParams {
    /// The name of the knowledge base article.
    article: String,
}

/// Returns the number of helpful and unhelpful votes for a knowledge base article.
///
/// # Errors
/// Returns 404 `unknown_article` if no such article is published.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/articles/votes", tag = "knowledge",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ArticleVotesParams),
    responses((status = 200, body = ArticleVotes)),
    extensions(("x-permission" = json!("reports:read | content:write")), ("x-audit" = json!("none")))
)]
async fn get(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(ArticleVotesParams { article }): QueryParams<ArticleVotesParams>,
) -> Reply<ArticleVotes> {
    if state.resource::<Article>(tenant, &article).await?.is_none() {
        return Err(unknown_article(&article));
    }
    Ok(Json(read(&state, tenant, &article).await?))
}
