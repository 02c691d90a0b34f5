//! Changing the address with which a person signs in.
//!
//! People cannot do this for themselves without `members:write`, because single sign-on finds accounts by address.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::metadata::accounts::Account;
use engine::service::members::check_can_manage;
use engine::{AppState, routes};
use protocol::access::IdentityKind;
use routing::ids::{AgentId, TenantId};
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::invitations::valid_email;
use super::service::{reauthenticate, session_owner, settings_of};

pub(super) fn admin_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(change_account_email))
}

/// A change of an account's email address.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct AccountEmailChange {
    /// The new address.
    #[schema(example = "mia@example.com")]
    email: String,
    /// The caller's password, if the account is their own. It can be omitted for 10 minutes after signing in.
    #[schema(format = Password)]
    password: Option<String>,
}

/// Changes the email address of an agent's account.
///
/// The agent's outstanding invitation and password reset links stop working. API keys cannot call this operation.
///
/// # Errors
/// Returns 409 `already_exists` if another account has the address, 403 `forbidden` if the agent has access that the
/// caller lacks, and 422 `password_required` or `wrong_password` if the account is the caller's own.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/agents/{agent}/email", tag = "accounts", request_body = AccountEmailChange,
    extensions(("x-permission" = json!("members:write")), ("x-audit" = json!("always: change_email"))),
    params(
        ("tenant" = String, Path, description = "The tenant ID (`ten_…`)"),
        ("agent" = String, Path, description = "The agent ID (`agt_…`)"),
    ),
    responses((status = 204, description = "The agent signs in with the new address."))
)]
async fn change_account_email(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, agent)): PathParams<(TenantId, AgentId)>,
    JsonBody(body): JsonBody<AccountEmailChange>,
) -> Result<StatusCode, Problem> {
    let by = admin.within(tenant);
    // Setting the address allows requesting a password reset email, so the rules of account recovery apply.
    if !matches!(by.who, IdentityKind::Operator(_)) && session_owner(&by)?.1 == agent {
        reauthenticate(&state, &by, body.password.as_deref()).await?;
    }
    settings_of(&state, (tenant, agent)).await?;
    check_can_manage(&state, &by, agent).await?;
    let email = valid_email(&body.email)?;
    state.audit_change(&by, "change_email", agent).await?;
    let change = |account: &mut Account| {
        account.set_email(Some(email.clone()));
        Ok(())
    };
    state.update_account(tenant, agent, change).await?;
    Ok(StatusCode::NO_CONTENT)
}
