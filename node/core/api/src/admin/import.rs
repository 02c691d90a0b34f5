//! Imports companies, contacts and conversations from newline-delimited JSON.

mod batches;
mod convert;
mod matching;
mod service;

use axum::body::Body;
use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{PathParams, QueryParams, deadline, whole};
use engine::service::scope;
use engine::{AppState, Reply, routes};
use protocol::import::{ImportCompany, ImportContact, ImportConversation, ImportReport, REQUEST_MAX_BYTES};
use routing::ids::TenantId;
use serde::Deserialize;
use utoipa::IntoParams;
use utoipa_axum::router::OpenApiRouter;

/// Returns the import routes.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(import_conversations))
        .routes(routes!(import_contacts))
        .routes(routes!(import_companies))
}

/// The parameters of an import request.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct ImportParams {
    /// Whether to validate the lines and return their results without storing anything.
    pub dry_run: bool,
}

/// Imports conversations with their original timestamps.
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
    params(("tenant" = String, Path, description = "The ID of the tenant."), ImportParams),
    request_body(content = ImportConversation, content_type = "application/x-ndjson", description = "One conversation per line."),
    responses((status = 200, description = "The result of each line.", body = ImportReport)),
    extensions(("x-permission" = json!("workspace:own")), ("x-audit" = json!("sometimes: import_conversations")))
)]
pub async fn import_conversations(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(params): QueryParams<ImportParams>,
    body: Body,
) -> Reply<ImportReport> {
    let identity = admin.within(tenant);
    scope::require_all_queues(&identity)?;
    let body = whole(body, REQUEST_MAX_BYTES, deadline(REQUEST_MAX_BYTES)).await?;
    service::conversations(&state, &identity, body, params.dry_run)
        .await
        .map(axum::Json)
}

/// Imports contacts from another system.
///
/// Each line of the body is one contact. A request has at most 1,000 lines and 8 MiB. A contact that has the line's ID or
/// verified address gets the fields that it lacks. Unlike `POST /v1/contact-import`, this overwrites nothing and
/// triggers no webhooks.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist, `body_too_large` or `too_large` if the request exceeds a
/// limit, and `overloaded` if other imports into the tenant keep it from progressing.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/import/contacts", tag = "tenants",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ImportParams),
    request_body(content = ImportContact, content_type = "application/x-ndjson", description = "One contact per line."),
    responses((status = 200, description = "The result of each line.", body = ImportReport)),
    extensions(("x-permission" = json!("workspace:own")), ("x-audit" = json!("sometimes: import_contacts")))
)]
pub async fn import_contacts(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(params): QueryParams<ImportParams>,
    body: Body,
) -> Reply<ImportReport> {
    let identity = admin.within(tenant);
    scope::require_all_queues(&identity)?;
    let body = whole(body, REQUEST_MAX_BYTES, deadline(REQUEST_MAX_BYTES)).await?;
    service::contacts(&state, &identity, body, params.dry_run)
        .await
        .map(axum::Json)
}

/// Imports companies from another system.
///
/// Each line of the body is one company. A request has at most 1,000 lines and 8 MiB. A company that has the line's name
/// gets the domains and notes that it lacks. Use a result's `customer` as the `company_id` of the company's contacts.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist, `body_too_large` or `too_large` if the request exceeds a
/// limit, and `overloaded` if other imports into the tenant keep it from progressing.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/import/companies", tag = "tenants",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ImportParams),
    request_body(content = ImportCompany, content_type = "application/x-ndjson", description = "One company per line."),
    responses((status = 200, description = "The result of each line.", body = ImportReport)),
    extensions(("x-permission" = json!("workspace:own")), ("x-audit" = json!("sometimes: import_contacts")))
)]
pub async fn import_companies(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(params): QueryParams<ImportParams>,
    body: Body,
) -> Reply<ImportReport> {
    let identity = admin.within(tenant);
    scope::require_all_queues(&identity)?;
    let body = whole(body, REQUEST_MAX_BYTES, deadline(REQUEST_MAX_BYTES)).await?;
    service::companies(&state, &identity, body, params.dry_run)
        .await
        .map(axum::Json)
}
