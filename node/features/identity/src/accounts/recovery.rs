//! Account recovery: password reset links, and the removal of lost second factors.

use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use engine::http::caller::{Administrator, staff_identity};
use engine::http::input::{JsonBody, PathParams};
use engine::metadata::accounts::{Account, SignInMethod, TokenPurpose};
use engine::service::members::check_can_manage;
use engine::service::sign_in_policy::check_network;
use engine::{AppState, routes};
use protocol::access::{Identity, IdentityKind};
use routing::ids::{AgentId, TenantId};
use runtime::clock::now_ms;
use runtime::metrics;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::factors::check_one_remains;
use super::login::{SignInOutcome, counted, pass_first_factor};
use super::mail::{Email, Template, language_of};
use super::service::{
    AccountLink, LinkDelivery, account_of, admit, deliver_link, find_password_account, hash_new_password, send_email,
    service, session_owner, settings_of,
};
use super::tokens::{self, Holder};
use super::totp;

pub(super) fn public_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(request_password_reset))
        .routes(routes!(confirm_password_reset))
}

pub(super) fn admin_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(create_password_reset_link))
        .routes(routes!(reset_second_factors))
}

fn reset_url(state: &AppState, token: &str) -> String {
    format!("{}/sign-in#reset={token}", state.public_url)
}

/// A request for a password reset email.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PasswordResetRequest {
    /// The workspace's ID or name. It can be omitted if the cluster has only one.
    workspace: Option<String>,
    /// The account's email address.
    email: String,
}

/// Requests an email with a password reset link.
///
/// The response is the same whether or not the account exists. The email's language follows `Accept-Language`.
#[utoipa::path(
    post, path = "/v1/password-reset", tag = "accounts", request_body = PasswordResetRequest,
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none"))),
    responses((status = 202, description = "If the account exists, an email is on its way."))
)]
async fn request_password_reset(
    State(state): State<AppState>,
    request: Parts,
    JsonBody(body): JsonBody<PasswordResetRequest>,
) -> Result<StatusCode, Problem> {
    match admit(&state, &request) {
        Ok(_) => {}
        Err(problem) if problem.code == "rate_limited" => return Ok(StatusCode::ACCEPTED),
        Err(problem) => return Err(problem),
    }
    let language = language_of(None, &request.headers).to_owned();
    // In the background, so that the response time does not show whether the account exists.
    runtime::task::spawn(async move {
        if let Err(problem) = email_reset_link(&state, &body, &language).await {
            metrics::account_email(Template::PasswordReset.as_str(), "failed");
            tracing::warn!(code = problem.code, "failed to create a password reset link");
        }
    });
    Ok(StatusCode::ACCEPTED)
}

async fn email_reset_link(state: &AppState, body: &PasswordResetRequest, language: &str) -> Result<(), Problem> {
    state.backend.refresh_metadata().await?;
    let metadata = state.backend.metadata();
    let Some((person, account)) = find_password_account(&metadata, body.workspace.as_deref(), &body.email) else {
        return Ok(());
    };
    if service(state).throttle.reset_emails.take(&person).is_err() {
        return Ok(());
    }
    let (tenant, agent) = person;
    if service(state).mailer.is_none() {
        metrics::account_email(Template::PasswordReset.as_str(), "not_configured");
        tracing::warn!(%tenant, %agent, "cannot send a password reset email, because `mail.smtp_url` is not set");
        return Ok(());
    }
    let (token, mut record) = tokens::generate(tenant, TokenPurpose::PasswordReset);
    // Only the mailbox sees this link, so using it verifies the address.
    record.state.clone_from(&account.email);
    let store = |account: &mut Account| {
        account.add_token(record.clone(), now_ms());
        Ok(())
    };
    state.update_account(tenant, agent, store).await?;
    let url = reset_url(state, &token);
    let email = Email {
        template: Template::PasswordReset,
        language,
        to: account.email.as_deref().unwrap_or_default(),
        url: &url,
    };
    // A failure is already logged and counted, and must not reach the requester.
    _ = send_email(state, tenant, &email).await;
    Ok(())
}

/// A new password, with the link's permission to set it.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PasswordResetConfirmation {
    /// The token in the reset link.
    token: String,
    /// The new password, 10 to 256 characters.
    #[schema(format = Password)]
    password: String,
    /// Whether to remove all of the account's passkeys, which someone who took over the account may have added.
    #[serde(default)]
    remove_passkeys: bool,
}

/// Sets a new password with a reset link.
///
/// This ends all of the person's sessions, and then signs in as the new password would. An account with TOTP still needs
/// its second factor.
///
/// # Errors
/// Returns 401 `token_invalid` if the link is not valid, and 422 `weak_password` if the password is too weak. If the
/// workspace requires a second factor and the account has only passkeys, `remove_passkeys` fails with 409
/// `last_second_factor`. Without it, the password is set and the sign-in fails with 403 `passkey_required`.
#[utoipa::path(
    post, path = "/v1/password-reset/confirm", tag = "accounts", request_body = PasswordResetConfirmation,
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("always: reset_password | remove_passkey"))),
    responses((status = 200, body = SignInOutcome))
)]
async fn confirm_password_reset(
    State(state): State<AppState>,
    request: Parts,
    JsonBody(body): JsonBody<PasswordResetConfirmation>,
) -> Result<Response, Problem> {
    counted("password_reset", reset_password(&state, &request, &body).await)
}

async fn reset_password(
    state: &AppState,
    request: &Parts,
    body: &PasswordResetConfirmation,
) -> Result<Response, Problem> {
    let address = admit(state, request)?;
    let Holder { tenant, agent, account } = tokens::holder(state, TokenPurpose::PasswordReset, &body.token).await?;
    let hash = hash_new_password(state, (tenant, agent), account.email.clone(), &body.password).await?;
    let identity = staff_identity(&*state.backend, tenant, agent).await?;
    check_network(&*state.backend, &identity, address)?;
    let remove_passkeys = |account: &mut Account| -> Result<(), Problem> {
        if !body.remove_passkeys || account.passkeys.is_empty() {
            return Ok(());
        }
        account.passkeys.clear();
        // Otherwise the link alone would be enough to enroll a new second factor.
        check_one_remains(state, tenant, account)
    };
    // The trial keeps a refused change out of the audit log.
    let mut trial = account.clone();
    remove_passkeys(&mut trial)?;
    state.audit_change(&identity, "reset_password", agent).await?;
    if body.remove_passkeys {
        for passkey in &account.passkeys {
            state.audit_change(&identity, "remove_passkey", &passkey.id).await?;
        }
    }
    let reset = |account: &mut Account| {
        if let Some(recipient) = tokens::redeem(account, TokenPurpose::PasswordReset, &body.token)?.state {
            if !account.has_email(&recipient) {
                return Err(tokens::invalid());
            }
            account.email_verified = true;
        }
        account.password_hash = Some(hash.clone());
        account.pending_totp_secret = None;
        account.tokens.clear();
        remove_passkeys(account)?;
        Ok(account.clone())
    };
    let account = state.update_account(tenant, agent, reset).await?;
    state.end_sessions(tenant, agent, None).await?;
    pass_first_factor(state, (tenant, agent), &account, SignInMethod::PasswordReset, request).await
}

/// Checks that the caller may recover an agent's account, and returns the account.
async fn recoverable(state: &AppState, by: &Identity, agent: AgentId) -> Result<Account, Problem> {
    let is_operator = matches!(by.who, IdentityKind::Operator(_));
    // Otherwise a stolen session could replace its own credentials without knowing the password.
    if !is_operator && session_owner(by)?.1 == agent {
        return Err(Problem::forbidden(
            "change your own credentials in your account settings",
        ));
    }
    settings_of(state, (by.tenant, agent)).await?;
    check_can_manage(state, by, agent).await?;
    state.backend.refresh_metadata().await?;
    let account = account_of(state, (by.tenant, agent));
    // Only the operator can add a password to a single sign-on account, for when its provider is gone.
    if account.email.is_none() || (account.password_hash.is_none() && !is_operator) {
        return Err(Problem::not_found(
            "unknown_account",
            "the agent has no account with a password",
        ));
    }
    Ok(account)
}

/// Creates a password reset link for an agent.
///
/// The link works once within 1 hour, and replaces earlier ones. API keys cannot call this operation.
///
/// # Errors
/// Returns 404 `unknown_account` if the agent has no password, and 403 `forbidden` if the agent is the caller or has
/// access that the caller lacks.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/agents/{agent}/password-reset", tag = "accounts", request_body = LinkDelivery,
    extensions(("x-permission" = json!("members:write")), ("x-audit" = json!("always: create_password_reset_link"))),
    params(
        ("tenant" = String, Path, description = "The tenant ID (`ten_…`)"),
        ("agent" = String, Path, description = "The agent ID (`agt_…`)"),
    ),
    responses((status = 200, body = AccountLink))
)]
async fn create_password_reset_link(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, agent)): PathParams<(TenantId, AgentId)>,
    headers: HeaderMap,
    JsonBody(delivery): JsonBody<LinkDelivery>,
) -> Result<Response, Problem> {
    let by = admin.within(tenant);
    let account = recoverable(&state, &by, agent).await?;
    state.audit_change(&by, "create_password_reset_link", agent).await?;
    let (token, mut record) = tokens::generate(tenant, TokenPurpose::PasswordReset);
    record.author = Some(crate::author::of(&state, &by)?);
    let store = |account: &mut Account| {
        account.clear_tokens(TokenPurpose::PasswordReset);
        account.add_token(record.clone(), now_ms());
        Ok(())
    };
    state.update_account(tenant, agent, store).await?;
    let url = reset_url(&state, &token);
    let email = Email {
        template: Template::PasswordReset,
        language: language_of(delivery.language, &headers),
        to: account.email.as_deref().unwrap_or_default(),
        url: &url,
    };
    Ok(deliver_link(
        &state,
        (tenant, agent),
        &email,
        record.expires_at_ms,
        delivery.send_email,
    )
    .await)
}

/// Removes an agent's TOTP secret, recovery codes and passkeys.
///
/// This also ends the agent's sessions, because a lost device may hold one. API keys cannot call this operation.
///
/// # Errors
/// Returns 404 `unknown_account` if the agent has no password, and 403 `forbidden` if the agent is the caller or has
/// access that the caller lacks.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/agents/{agent}/second-factors", tag = "accounts",
    extensions(("x-permission" = json!("members:write")), ("x-audit" = json!("always: reset_second_factors"))),
    params(
        ("tenant" = String, Path, description = "The tenant ID (`ten_…`)"),
        ("agent" = String, Path, description = "The agent ID (`agt_…`)"),
    ),
    responses((status = 204, description = "The agent can sign in with the password alone."))
)]
async fn reset_second_factors(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, agent)): PathParams<(TenantId, AgentId)>,
) -> Result<StatusCode, Problem> {
    let by = admin.within(tenant);
    recoverable(&state, &by, agent).await?;
    state.audit_change(&by, "reset_second_factors", agent).await?;
    let reset = |account: &mut Account| {
        totp::clear(account);
        account.passkeys.clear();
        account.clear_tokens(TokenPurpose::SecondFactor);
        account.clear_tokens(TokenPurpose::PasskeyCeremony);
        Ok(())
    };
    state.update_account(tenant, agent, reset).await?;
    state.end_sessions(tenant, agent, None).await?;
    Ok(StatusCode::NO_CONTENT)
}
