//! Admin routes that inspect a tenant's conversations and override their routing.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::http::tenant_routes::for_tenant;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use protocol::access::Action;
use routing::command::{Author, Command};
use routing::ids::{ConversationId, TenantId};
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::{conversations, handling};

/// Returns the admin routes that inspect and manage conversations.
pub fn routes() -> OpenApiRouter<AppState> {
    let shared = |routes, permission| for_tenant(routes, "supervision", permission);
    OpenApiRouter::new()
        .routes(shared(routes!(conversations::list), "conversations:read"))
        .routes(shared(routes!(conversations::get), "conversations:read"))
        .routes(shared(routes!(conversations::why), "conversations:read"))
        .routes(shared(routes!(handling::change), "conversations:manage"))
        .routes(shared(routes!(handling::assign), "conversations:manage"))
        .routes(routes!(close))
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
    extensions(("x-permission" = json!("conversations:manage")), ("x-audit" = json!("none")))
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
