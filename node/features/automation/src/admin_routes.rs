//! Admin routes for building bots and for translation.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::{AppState, Reply, routes};
use routing::ids::TenantId;
use utoipa_axum::router::OpenApiRouter;

use crate::bots::builder;
use crate::routes::{Translation, TranslationRequest};

/// Returns the admin routes for building bots and for translation.
pub fn routes() -> OpenApiRouter<AppState> {
    builder::routes().routes(routes!(translate))
}

/// Translates text, such as an article, with the tenant's language model.
///
/// # Errors
///
/// Returns 422 `no_translation` if translation is not enabled, 422 `budget_exhausted` if the daily request limit is
/// reached, or 502 `llm_unavailable` if the request to the model fails.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/translations", tag = "automation", request_body = TranslationRequest,
    params(("tenant" = String, Path, description = "`ten_…`")), responses((status = 200, body = Translation)),
    extensions(("x-permission" = json!("content:write | settings:write")), ("x-audit" = json!("none")))
)]
pub async fn translate(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(request): JsonBody<TranslationRequest>,
) -> Reply<Translation> {
    request.ask(&state, tenant).await
}
