//! The admin API for a tenant's single sign-on (SSO) configuration.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, unknown_tenant};
use engine::metadata::MetadataCommand;
use engine::service::signed::new_key;
use engine::{AppState, Reply};
use protocol::login::Login;
use routing::ids::TenantId;
use runtime::problem::Problem;
use runtime::secrets::hash_token;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::oidc::login_key_id;

/// Returns the admin routes that get, set and remove a tenant's single sign-on configuration.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(get, put, remove))
}

fn no_login() -> Problem {
    Problem::not_found("unknown_login", "single sign-on is not configured for this tenant")
}

/// Returns a tenant's single sign-on (SSO) configuration.
///
/// The values of `client_secret` and `scim_token` are never returned.
///
/// # Errors
/// Returns 404 `unknown_login` if the tenant has no single sign-on configuration.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/login", tag = "tenants",
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)")),
    responses((status = 200, body = Login)),
    extensions(("x-permission" = json!("security:write")))
)]
pub async fn get(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<Login> {
    let login = state
        .backend
        .metadata()
        .logins
        .get(&tenant)
        .cloned()
        .ok_or_else(no_login)?;
    Ok(axum::Json(Login {
        client_secret: None,
        scim_token: None,
        ..login
    }))
}

/// Configures single sign-on (SSO) with an OpenID Connect provider.
///
/// Staff then sign in at `/v1/login?tenant=…`. Register `/v1/login/callback` on the cluster's public address as the
/// redirect URI with the provider.
///
/// # Errors
/// Returns 404 `unknown_tenant` if the tenant does not exist, and 422 `invalid` if a setting is invalid.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/login", tag = "tenants", request_body = Login,
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)")),
    responses((status = 204)),
    extensions(("x-permission" = json!("security:write")))
)]
pub async fn put(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(mut login): JsonBody<Login>,
) -> Result<StatusCode, Problem> {
    let directory = state.backend.metadata();
    if !directory.tenants.contains_key(&tenant) {
        return Err(unknown_tenant());
    }
    if let Some((field, why)) = login.validation_error() {
        return Err(Problem::invalid("invalid", format!("/{field}"), why));
    }
    state
        .audit_change(&admin.within(tenant), "put_login", &login.issuer)
        .await?;
    if let Some(secret) = &mut login.client_secret {
        *secret = state.seal(tenant, secret).await?;
    }
    login.scim_token = login.scim_token.as_deref().map(hash_token);
    let login = Some(login);
    state
        .backend
        .update_metadata(MetadataCommand::PutLogin { tenant, login })
        .await?;
    if !state.backend.metadata().keys.contains_key(&login_key_id(tenant)) {
        state.backend.put_key(tenant, new_key(login_key_id(tenant))).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Removes a tenant's single sign-on (SSO) configuration.
///
/// All staff who signed in through it are signed out immediately.
///
/// # Errors
/// Returns 404 `unknown_login` if the tenant has no single sign-on configuration.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/login", tag = "tenants",
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)")),
    responses((status = 204)),
    extensions(("x-permission" = json!("security:write")))
)]
pub async fn remove(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Result<StatusCode, Problem> {
    let directory = state.backend.metadata();
    if !directory.logins.contains_key(&tenant) {
        return Err(no_login());
    }
    state.audit_change(&admin.within(tenant), "remove_login", "").await?;
    if directory.keys.contains_key(&login_key_id(tenant)) {
        state.backend.remove_key(tenant, login_key_id(tenant)).await?;
    }
    let login = None;
    state
        .backend
        .update_metadata(MetadataCommand::PutLogin { tenant, login })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
