//! Imports closed conversations from newline-delimited JSON.

use axum::body::Body;
use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{PathParams, deadline, whole};
use engine::service::{import, scope};
use engine::{AppState, Reply};
use protocol::import::{ImportConversation, ImportReport, REQUEST_MAX_BYTES};
use routing::ids::TenantId;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

/// Returns the route that imports conversations.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(import_conversations))
}

/// Imports closed conversations with their original timestamps.
///
/// Each line of the body is one conversation. A request has at most 1,000 lines and 8 MiB. The response has a result for
/// each line, and an invalid line does not affect the others. Imported conversations can be searched, count in reports
/// and are archived like any other, but they trigger no webhooks, bots, surveys or outbound messages. A conversation is
/// stored only once, so a request that failed can be sent again.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist, `body_too_large` or `too_large` if the request exceeds a
/// limit, and `overloaded` if other imports into the tenant keep it from progressing.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/import/conversations", tag = "tenants",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    request_body(content = ImportConversation, content_type = "application/x-ndjson", description = "One conversation per line."),
    responses((status = 200, description = "The result of each line.", body = ImportReport)),
    extensions(("x-permission" = json!("workspace:own")))
)]
pub async fn import_conversations(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    body: Body,
) -> Reply<ImportReport> {
    let identity = admin.within(tenant);
    scope::require_all_queues(&identity)?;
    let body = whole(body, REQUEST_MAX_BYTES, deadline(REQUEST_MAX_BYTES)).await?;
    Ok(axum::Json(import::import(&state, &identity, body).await?))
}
