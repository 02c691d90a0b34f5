//! The routes with which people manage their authenticator app and recovery codes.

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use engine::http::caller::Caller;
use engine::http::input::JsonBody;
use engine::metadata::accounts::{Account, SignInMethod, TokenPurpose};
use engine::{AppState, routes};
use qrcode::QrCode;
use qrcode::render::svg;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::factors::{check_one_remains, record_enrollment};
use super::service::{
    PasswordConfirmation, account_of, private, reauthenticate, service, session_owner, workspace_title,
};
use super::totp;

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(enroll_totp))
        .routes(routes!(confirm_totp))
        .routes(routes!(disable_totp))
        .routes(routes!(regenerate_recovery_codes))
}

fn wrong_state(detail: &str) -> Problem {
    Problem::new(StatusCode::CONFLICT, "wrong_totp_state", detail)
}

fn require_enabled(account: &Account) -> Result<(), Problem> {
    account
        .totp_secret
        .as_ref()
        .map(|_| ())
        .ok_or_else(|| wrong_state("TOTP is not enabled"))
}

/// A new TOTP secret, in the forms that authenticator apps accept.
#[derive(Serialize, ToSchema)]
struct TotpEnrollment {
    /// The secret in Base32, for typing.
    secret: String,
    /// The `otpauth://` URL.
    otpauth_url: String,
    /// The URL as a QR code, in an SVG document.
    qr_svg: String,
}

/// Creates a TOTP secret for the caller.
///
/// It takes effect once `POST /v1/me/totp/confirm` has accepted a code.
///
/// # Errors
/// Returns 422 `password_required` or `wrong_password`, and 409 `wrong_totp_state` if TOTP is already enabled.
#[utoipa::path(
    post, path = "/v1/me/totp", tag = "accounts", request_body = PasswordConfirmation,
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none"))),
    responses((status = 200, body = TotpEnrollment))
)]
async fn enroll_totp(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(body): JsonBody<PasswordConfirmation>,
) -> Result<Response, Problem> {
    let ((tenant, agent), account) = reauthenticate(&state, &identity, body.password.as_deref()).await?;
    let secret = totp::new_secret();
    let label = account.email.unwrap_or_else(|| agent.to_string());
    let issuer = workspace_title(&state, tenant).await;
    let generator = totp::generator(&secret, &issuer, &label)?;
    let otpauth_url = generator.to_url().map_err(|_| Problem::internal())?;
    let qr_svg = QrCode::new(&otpauth_url)
        .map_err(|_| Problem::internal())?
        .render::<svg::Color<'_>>()
        .build();
    let sealed = state.seal(tenant, &secret).await?;
    let store = |account: &mut Account| {
        if account.totp_secret.is_some() {
            return Err(wrong_state("TOTP is already enabled: disable it first"));
        }
        account.pending_totp_secret = Some(sealed.clone());
        Ok(())
    };
    state.update_account(tenant, agent, store).await?;
    Ok(private(TotpEnrollment {
        secret,
        otpauth_url,
        qr_svg,
    }))
}

/// Proof that the authenticator app has the new secret.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct TotpConfirmation {
    /// The code that the app shows.
    code: String,
}

/// New recovery codes. They cannot be retrieved again.
#[derive(Serialize, ToSchema)]
struct RecoveryCodes {
    /// Ten codes, each of which can replace a TOTP code once.
    recovery_codes: Vec<String>,
}

/// Enables TOTP for the caller, and returns their recovery codes.
///
/// # Errors
/// Returns 422 `wrong_code` if the code is wrong, and 409 `wrong_totp_state` if there is no new secret to confirm.
#[utoipa::path(
    post, path = "/v1/me/totp/confirm", tag = "accounts", request_body = TotpConfirmation,
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("always: enable_totp"))),
    responses((status = 200, body = RecoveryCodes))
)]
async fn confirm_totp(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(body): JsonBody<TotpConfirmation>,
) -> Result<Response, Problem> {
    let (tenant, agent) = session_owner(&identity)?;
    service(&state).throttle.confirmations.take(&(tenant, agent))?;
    state.backend.refresh_metadata().await?;
    let nothing_pending = || wrong_state("there is no new TOTP secret to confirm");
    let sealed = account_of(&state, (tenant, agent))
        .pending_totp_secret
        .ok_or_else(nothing_pending)?;
    let step = totp::matching_step(&state.unseal(tenant, &sealed)?, &body.code, now_ms())?;
    let step = step.ok_or_else(|| Problem::invalid("wrong_code", "/code", "the code is wrong or has expired"))?;
    let (recovery_codes, hashes) = totp::new_recovery_codes();
    state.audit_change(&identity, "enable_totp", agent).await?;
    let enable = |account: &mut Account| {
        if account.pending_totp_secret.as_ref() != Some(&sealed) {
            return Err(nothing_pending());
        }
        totp::clear(account);
        account.totp_secret = Some(sealed.clone());
        account.totp_last_step = step;
        account.recovery_codes.clone_from(&hashes);
        Ok(())
    };
    state.update_account(tenant, agent, enable).await?;
    record_enrollment(&state, &identity, SignInMethod::Totp).await;
    Ok(private(RecoveryCodes { recovery_codes }))
}

/// Disables TOTP for the caller, and deletes their recovery codes.
///
/// # Errors
/// Returns 422 `password_required` or `wrong_password`, and 409 `wrong_totp_state` if TOTP is not enabled. Returns 409
/// `last_second_factor` if the workspace requires one and the caller has no passkey.
#[utoipa::path(
    post, path = "/v1/me/totp/disable", tag = "accounts", request_body = PasswordConfirmation,
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("always: disable_totp"))),
    responses((status = 204, description = "TOTP is disabled."))
)]
async fn disable_totp(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(body): JsonBody<PasswordConfirmation>,
) -> Result<StatusCode, Problem> {
    let ((tenant, agent), account) = reauthenticate(&state, &identity, body.password.as_deref()).await?;
    require_enabled(&account)?;
    let disable = |account: &mut Account| {
        totp::clear(account);
        account.clear_tokens(TokenPurpose::SecondFactor);
        check_one_remains(&state, tenant, account)
    };
    // The trial keeps a refused change out of the audit log.
    let mut trial = account;
    disable(&mut trial)?;
    state.audit_change(&identity, "disable_totp", agent).await?;
    state.update_account(tenant, agent, disable).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Replaces the caller's recovery codes.
///
/// # Errors
/// Returns 422 `password_required` or `wrong_password`, and 409 `wrong_totp_state` if TOTP is not enabled.
#[utoipa::path(
    post, path = "/v1/me/recovery-codes", tag = "accounts", request_body = PasswordConfirmation,
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("always: regenerate_recovery_codes"))),
    responses((status = 200, body = RecoveryCodes))
)]
async fn regenerate_recovery_codes(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(body): JsonBody<PasswordConfirmation>,
) -> Result<Response, Problem> {
    let ((tenant, agent), account) = reauthenticate(&state, &identity, body.password.as_deref()).await?;
    require_enabled(&account)?;
    let (recovery_codes, hashes) = totp::new_recovery_codes();
    state
        .audit_change(&identity, "regenerate_recovery_codes", agent)
        .await?;
    let replace = |account: &mut Account| {
        require_enabled(account)?;
        account.recovery_codes.clone_from(&hashes);
        Ok(())
    };
    state.update_account(tenant, agent, replace).await?;
    Ok(private(RecoveryCodes { recovery_codes }))
}
