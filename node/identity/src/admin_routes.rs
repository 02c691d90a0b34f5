//! The login of a tenant's staff: an OpenID provider.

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
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::oidc::login_key_id;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(get, put, remove))
}

fn no_login() -> Problem {
    Problem::not_found("unknown_login", "the tenant has no login of a company")
}

/// How a tenant's staff signs in, without the secrets.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/login", tag = "tenants",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = Login))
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

/// Has a tenant's staff sign in by an OpenID provider, at `/v1/login?tenant=…`. The provider sends them back to `/v1/login/callback` of the
/// public address: register that with it.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/login", tag = "tenants", request_body = Login,
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 204))
)]
pub async fn put(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(login): JsonBody<Login>,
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

/// Ends it: who came by it is signed out at once.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/login", tag = "tenants",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 204))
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
