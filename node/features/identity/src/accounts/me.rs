//! The caller's own account and password.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Caller;
use engine::http::input::JsonBody;
use engine::metadata::accounts::Account;
use engine::{AppState, Reply, routes};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::passkeys::PasskeySummary;
use super::service::{account_of, hash_new_password, reauthenticate, relying_party, session_owner, wrong_password};

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(get_own_account))
        .routes(routes!(change_password))
}

/// How the caller can sign in.
#[derive(Serialize, ToSchema)]
struct OwnAccount {
    /// The account's email address, or `null` if it has none.
    email: Option<String>,
    /// Whether the account has a password. Without one, it can add neither TOTP nor passkeys.
    has_password: bool,
    /// Whether the account is linked to a single sign-on identity.
    sso: bool,
    /// Whether the workspace has single sign-on.
    sso_available: bool,
    /// Whether signing in with the password needs a second factor.
    totp_enabled: bool,
    /// The number of unused recovery codes.
    recovery_codes_left: usize,
    /// The registered passkeys.
    passkeys: Vec<PasskeySummary>,
    /// Whether `auth.public_url` allows passkeys.
    passkeys_available: bool,
}

/// Returns the caller's ways of signing in.
///
/// # Errors
/// Returns 403 `forbidden` if the caller has no session.
#[utoipa::path(
    get, path = "/v1/me/account", tag = "accounts",
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none"))),
    responses((status = 200, body = OwnAccount))
)]
async fn get_own_account(State(state): State<AppState>, Caller(identity): Caller) -> Reply<OwnAccount> {
    let person = session_owner(&identity)?;
    state.backend.refresh_metadata().await?;
    let account = account_of(&state, person);
    let sso_available = state.backend.metadata().logins.contains_key(&identity.tenant);
    Ok(Json(OwnAccount {
        has_password: account.password_hash.is_some(),
        sso: account.sso.is_some(),
        sso_available,
        totp_enabled: account.totp_secret.is_some(),
        recovery_codes_left: account.recovery_codes.len(),
        passkeys: account.passkeys.iter().map(PasskeySummary::from).collect(),
        passkeys_available: relying_party(&state).is_ok(),
        email: account.email,
    }))
}

/// A change of password.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PasswordChange {
    /// The current password.
    #[schema(format = Password)]
    current_password: String,
    /// The new password, 10 to 256 characters.
    #[schema(format = Password)]
    password: String,
}

/// Changes the caller's password, and ends their other sessions.
///
/// # Errors
/// Returns 422 `wrong_password` or `weak_password`, and 403 `forbidden` if the caller has no session or no password.
#[utoipa::path(
    post, path = "/v1/me/password", tag = "accounts", request_body = PasswordChange,
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("always: change_password"))),
    responses((status = 204, description = "The password has changed."))
)]
async fn change_password(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(body): JsonBody<PasswordChange>,
) -> Result<StatusCode, Problem> {
    let ((tenant, agent), checked) = reauthenticate(&state, &identity, Some(body.current_password.as_str())).await?;
    let hash = hash_new_password(&state, (tenant, agent), checked.email.clone(), &body.password).await?;
    state.audit_change(&identity, "change_password", agent).await?;
    let change = |account: &mut Account| {
        if account.password_hash != checked.password_hash {
            return Err(wrong_password());
        }
        account.password_hash = Some(hash.clone());
        account.pending_totp_secret = None;
        account.tokens.clear();
        Ok(())
    };
    state.update_account(tenant, agent, change).await?;
    state.end_sessions(tenant, agent, identity.session).await?;
    Ok(StatusCode::NO_CONTENT)
}
