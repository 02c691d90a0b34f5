//! The admin API for a workspace's sign-in policy. The `engine` crate enforces it.

use std::net::IpAddr;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::client_address::ClientAddress;
use engine::http::input::{JsonBody, PathParams, unknown_tenant};
use engine::metadata::MetadataCommand;
use engine::metadata::sign_in::{SignInCommand, SignInPolicy, parse_network};
use engine::service::credentials::local_session;
use engine::{AppState, Reply, routes};
use protocol::access::Identity;
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use utoipa_axum::router::OpenApiRouter;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(get_sign_in_policy, put_sign_in_policy))
}

/// Returns a workspace's sign-in policy.
///
/// # Errors
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/sign-in-policy", tag = "tenants",
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)")),
    responses((status = 200, body = SignInPolicy)),
    extensions(("x-permission" = json!("security:write")), ("x-audit" = json!("none")))
)]
async fn get_sign_in_policy(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<SignInPolicy> {
    state.backend.refresh_metadata().await?;
    let metadata = state.backend.metadata();
    if !metadata.tenants.contains_key(&tenant) {
        return Err(unknown_tenant());
    }
    Ok(Json(metadata.sign_in_policy(tenant).clone()))
}

/// Replaces a workspace's sign-in policy.
///
/// It also applies to existing sessions and open connections. An empty object lifts all rules. The policy never applies
/// on the admin port, so the operator can always do that.
///
/// # Errors
/// Returns 409 `would_lock_out` if the policy would refuse the caller, 422 `invalid_value` if a network is malformed, and
/// 409 `feature_not_enabled` before log version 2.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/sign-in-policy", tag = "tenants", request_body = SignInPolicy,
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)")),
    responses((status = 200, body = SignInPolicy)),
    extensions(("x-permission" = json!("security:write")), ("x-audit" = json!("always: put_sign_in_policy")))
)]
async fn put_sign_in_policy(
    State(state): State<AppState>,
    admin: Administrator,
    ClientAddress(address): ClientAddress,
    PathParams(tenant): PathParams<TenantId>,
    JsonBody(policy): JsonBody<SignInPolicy>,
) -> Reply<SignInPolicy> {
    if let Some(index) = policy
        .allowed_networks
        .iter()
        .position(|text| parse_network(text).is_none())
    {
        let detail = "expected an IP address or a CIDR range, such as `203.0.113.0/24`";
        return Err(Problem::invalid(
            "invalid_value",
            format!("/allowed_networks/{index}"),
            detail,
        ));
    }
    if let Administrator::Workspace(author) = &admin {
        check_keeps_access(&state, author, address, &policy)?;
    }
    let record = serde_json::to_string(&policy).map_err(|_| Problem::internal())?;
    state
        .audit_change(&admin.within(tenant), "put_sign_in_policy", record)
        .await?;
    let command = SignInCommand::PutPolicy {
        policy: policy.clone(),
        at_ms: now_ms(),
    };
    state
        .backend
        .update_metadata(MetadataCommand::SignIn { tenant, command })
        .await?;
    Ok(Json(policy))
}

fn check_keeps_access(
    state: &AppState,
    author: &Identity,
    address: IpAddr,
    policy: &SignInPolicy,
) -> Result<(), Problem> {
    let lockout = |detail: String| Problem::new(StatusCode::CONFLICT, "would_lock_out", detail);
    if !policy.allows(address) {
        return Err(lockout(format!("the list must include your own address, {address}")).at("/allowed_networks"));
    }
    if let Some(id) = author.session
        && !policy.accepts(
            local_session(&*state.backend, author.tenant, id, now_ms())?
                .session
                .method,
        )
    {
        let detail = "set up a second factor for your own account first, or sign in with it";
        return Err(lockout(detail.to_owned()).at("/require_second_factor"));
    }
    Ok(())
}
