//! Conversations of a tenant, from above: to look, and to set right.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::query::ConversationFilter;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply};
use protocol::conversation::{Conversation, ConversationPage};
use routing::command::{Author, Command};
use routing::ids::{ConversationId, TenantId};
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::conversations::{ConversationListParams, ExplanationParams, detailed_view, explain_routing, page};
use crate::handling::{AssignBody, OverrideBody};
use crate::model::explanation::ExplanationResponse;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(get))
        .routes(routes!(why))
        .routes(routes!(change))
        .routes(routes!(assign))
        .routes(routes!(close))
}

/// Conversations of a tenant.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/conversations", tag = "supervision",
    params(("tenant" = String, Path, description = "`ten_…`"), ConversationListParams),
    responses((status = 200, body = ConversationPage))
)]
pub async fn list(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(wanted): QueryParams<ConversationListParams>,
) -> Reply<ConversationPage> {
    let filter = wanted.filter()?.unwrap_or(ConversationFilter::All);
    page(&state, &admin.within(tenant), filter, &wanted).await
}

/// One conversation.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/conversations/{conversation}", tag = "supervision",
    params(
        ("tenant" = String, Path, description = "`ten_…`"),
        ("conversation" = String, Path, description = "`conv_…`"),
    ),
    responses((status = 200, body = Conversation))
)]
pub async fn get(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, conversation)): PathParams<(TenantId, ConversationId)>,
) -> Reply<Conversation> {
    detailed_view(&state, &admin.within(tenant), conversation).await
}

/// Why it went to whom it went, or why it still waits.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/conversations/{conversation}/explanation", tag = "supervision",
    params(
        ("tenant" = String, Path, description = "`ten_…`"),
        ("conversation" = String, Path, description = "`conv_…`"),
        ExplanationParams,
    ),
    responses((status = 200, body = ExplanationResponse))
)]
pub async fn why(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, conversation)): PathParams<(TenantId, ConversationId)>,
    QueryParams(ExplanationParams { agent }): QueryParams<ExplanationParams>,
) -> Reply<ExplanationResponse> {
    explain_routing(&state, &admin.within(tenant), conversation, agent).await
}

/// Changes its priority, its queue or the skills that it asks for at once, or puts it in front.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/conversations/{conversation}/override", tag = "supervision",
    request_body = OverrideBody,
    params(
        ("tenant" = String, Path, description = "`ten_…`"),
        ("conversation" = String, Path, description = "`conv_…`"),
    ),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn change(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, conversation)): PathParams<(TenantId, ConversationId)>,
    key: RequestKey,
    JsonBody(OverrideBody { change }): JsonBody<OverrideBody>,
) -> Reply<ReceiptBody> {
    let identity = admin.within(tenant);
    let command = Command::OverrideConversation {
        conversation,
        by: identity.principal(),
        change: change.into(),
    };
    state.submit(&identity, key, command).await
}

/// Gives it to an agent by hand.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/conversations/{conversation}/assign", tag = "supervision",
    request_body = AssignBody,
    params(
        ("tenant" = String, Path, description = "`ten_…`"),
        ("conversation" = String, Path, description = "`conv_…`"),
    ),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn assign(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, conversation)): PathParams<(TenantId, ConversationId)>,
    key: RequestKey,
    JsonBody(AssignBody { agent }): JsonBody<AssignBody>,
) -> Reply<ReceiptBody> {
    let identity = admin.within(tenant);
    let command = Command::AssignManually {
        conversation,
        agent,
        by: identity.principal(),
    };
    state.submit(&identity, key, command).await
}

/// How it ends.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AdminCloseRequest {
    /// What came of it.
    #[schema(min_length = 1, max_length = 64)]
    pub disposition: Option<String>,
    /// Whether the customer was helped; unless given, whether an agent has answered.
    pub resolved: Option<bool>,
}

/// Ends it.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/conversations/{conversation}/close", tag = "supervision",
    request_body = AdminCloseRequest,
    params(
        ("tenant" = String, Path, description = "`ten_…`"),
        ("conversation" = String, Path, description = "`conv_…`"),
    ),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn close(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, conversation)): PathParams<(TenantId, ConversationId)>,
    key: RequestKey,
    JsonBody(AdminCloseRequest { disposition, resolved }): JsonBody<AdminCloseRequest>,
) -> Reply<ReceiptBody> {
    let identity = admin.within(tenant);
    let command = Command::Close {
        conversation,
        by: Author::Supervisor(identity.principal()),
        disposition,
        resolved,
    };
    state.submit(&identity, key, command).await
}
