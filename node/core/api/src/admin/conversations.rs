//! Admin routes that inspect a tenant's conversations and override their routing.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use protocol::access::Action;
use protocol::conversation::{Conversation, ConversationPage};
use routing::command::{Author, Command};
use routing::ids::{ConversationId, TenantId};
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::conversation_list::{ConversationListParams, staff_page};
use crate::conversations::{ExplanationParams, detailed_view, explain_routing};
use crate::handling::{AssignBody, OverrideBody};
use crate::model::explanation::ExplanationResponse;

/// Returns the admin routes that inspect and manage conversations.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(get))
        .routes(routes!(why))
        .routes(routes!(change))
        .routes(routes!(assign))
        .routes(routes!(close))
}

/// Lists a tenant's conversations.
///
/// The list covers all history, newest first by default.
///
/// # Errors
/// Returns `bad_parameter` if a parameter is invalid, and `search_unavailable` if the search index is down or too far
/// behind.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/conversations", tag = "supervision",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ConversationListParams),
    responses((status = 200, body = ConversationPage)),
    extensions(("x-permission" = json!("conversations:read")))
)]
pub async fn list(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(params): QueryParams<ConversationListParams>,
) -> Reply<ConversationPage> {
    staff_page(&state, &admin.within(tenant), &params).await
}

/// Retrieves a conversation.
///
/// A waiting conversation includes its queue position and estimated wait.
///
/// # Errors
/// Returns `unknown_conversation` if the conversation does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/conversations/{conversation}", tag = "supervision",
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."),
        ("conversation" = String, Path, description = "The ID of the conversation."),
    ),
    responses((status = 200, body = Conversation)),
    extensions(("x-permission" = json!("conversations:read")))
)]
pub async fn get(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, conversation)): PathParams<(TenantId, ConversationId)>,
) -> Reply<Conversation> {
    detailed_view(&state, &admin.within(tenant), conversation).await
}

/// Explains why a conversation was routed to its agent, or why it is still waiting.
///
/// # Errors
/// Returns `unknown_conversation` if the conversation does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/conversations/{conversation}/explanation", tag = "supervision",
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."),
        ("conversation" = String, Path, description = "The ID of the conversation."),
        ExplanationParams,
    ),
    responses((status = 200, body = ExplanationResponse)),
    extensions(("x-permission" = json!("conversations:read")))
)]
pub async fn why(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, conversation)): PathParams<(TenantId, ConversationId)>,
    QueryParams(ExplanationParams { agent }): QueryParams<ExplanationParams>,
) -> Reply<ExplanationResponse> {
    explain_routing(&state, &admin.within(tenant), conversation, agent).await
}

/// Overrides the routing of a conversation.
///
/// You can change its priority, queue or skill requirements, or move it to the front of its queue. If the conversation
/// is not in a queue, only its priority can be changed.
///
/// # Errors
/// Returns `unknown_conversation` if the conversation does not exist. Returns `wrong_state` if it is closed, or if the
/// change requires it to be in a queue and it is not. Returns `unknown_queue` if the target queue does not exist.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/conversations/{conversation}/override", tag = "supervision",
    request_body = OverrideBody,
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."),
        ("conversation" = String, Path, description = "The ID of the conversation."),
    ),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:manage")))
)]
pub async fn change(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, conversation)): PathParams<(TenantId, ConversationId)>,
    key: RequestKey,
    JsonBody(OverrideBody { change }): JsonBody<OverrideBody>,
) -> Reply<ReceiptBody> {
    let identity = admin.within(tenant);
    state.authorize(&identity, Action::Override, conversation).await?;
    let command = Command::OverrideConversation {
        conversation,
        by: identity.principal(),
        change: change.into(),
    };
    state.submit(&identity, key, command).await
}

/// Assigns a conversation to an agent, bypassing automatic routing.
///
/// # Errors
/// Returns `unknown_conversation` or `unknown_agent` if the conversation or agent does not exist. Returns `wrong_state`
/// if the conversation is closed or already assigned to that agent, `wrong_presence` if the agent is not connected, and
/// `no_capacity` if they are at capacity.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/conversations/{conversation}/assign", tag = "supervision",
    request_body = AssignBody,
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."),
        ("conversation" = String, Path, description = "The ID of the conversation."),
    ),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:manage")))
)]
pub async fn assign(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, conversation)): PathParams<(TenantId, ConversationId)>,
    key: RequestKey,
    JsonBody(AssignBody { agent }): JsonBody<AssignBody>,
) -> Reply<ReceiptBody> {
    let identity = admin.within(tenant);
    state.authorize(&identity, Action::AssignByHand, conversation).await?;
    let command = Command::AssignManually {
        conversation,
        agent,
        by: identity.principal(),
    };
    state.submit(&identity, key, command).await
}

/// The outcome to record when an administrator closes a conversation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AdminCloseRequest {
    /// The disposition code that describes the outcome of the conversation.
    #[schema(min_length = 1, max_length = 64)]
    pub disposition: Option<String>,
    /// Whether the customer's issue was resolved. By default, a conversation counts as resolved if an agent has
    /// replied.
    pub resolved: Option<bool>,
}

/// Closes a conversation.
///
/// # Errors
/// Returns `unknown_conversation` if the conversation does not exist. Returns `wrong_state` if it is already closed.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/conversations/{conversation}/close", tag = "supervision",
    request_body = AdminCloseRequest,
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."),
        ("conversation" = String, Path, description = "The ID of the conversation."),
    ),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:manage")))
)]
pub async fn close(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, conversation)): PathParams<(TenantId, ConversationId)>,
    key: RequestKey,
    JsonBody(AdminCloseRequest { disposition, resolved }): JsonBody<AdminCloseRequest>,
) -> Reply<ReceiptBody> {
    let identity = admin.within(tenant);
    state.authorize(&identity, Action::Close, conversation).await?;
    let command = Command::Close {
        conversation,
        by: Author::Supervisor(identity.principal()),
        disposition,
        resolved,
    };
    state.submit(&identity, key, command).await
}
