//! Signing in with a password and a second factor.

use std::net::IpAddr;

use axum::Json;
use axum::extract::State;
use axum::http::header::SET_COOKIE;
use axum::http::request::Parts;
use axum::response::Response;
use cookie::Cookie;
use engine::http::caller::staff_identity;
use engine::http::client_address::ClientAddress;
use engine::http::input::JsonBody;
use engine::metadata::accounts::{Account, AccountCommand, SignInMethod, TokenPurpose};
use engine::service::credentials::verify_cookie;
use engine::service::sign_in_policy::SecondFactorStatus;
use engine::{AppState, routes};
use runtime::clock::now_ms;
use runtime::metrics;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::service::{account_of, admit, find_password_account, private, relying_party, service, settings_of};
use super::throttle::{Person, too_many_attempts};
use super::tokens::{self, Holder};
use super::totp::{self, Attempt};
use crate::sessions::routes::CurrentSession;
use crate::sessions::{self, DEFAULT_LIFETIME};

pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(sign_in_options))
        .routes(routes!(sign_in_with_password))
        .routes(routes!(sign_in_with_second_factor))
}

/// What a sign-in page can offer.
#[derive(Serialize, ToSchema)]
struct SignInOptions {
    /// Whether people must name their workspace, because the cluster has several.
    workspace_required: bool,
    /// Whether the node can send password reset emails.
    password_reset: bool,
    /// Whether `auth.public_url` allows passkeys.
    passkeys: bool,
    /// Whether any workspace has single sign-on. It does not reveal which one.
    sso: bool,
}

/// Returns what a sign-in page can offer.
#[utoipa::path(
    get, path = "/v1/sign-in-options", tag = "accounts",
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none"))),
    responses((status = 200, body = SignInOptions))
)]
async fn sign_in_options(State(state): State<AppState>) -> Json<SignInOptions> {
    Json(SignInOptions {
        workspace_required: state.backend.metadata().tenants.len() > 1,
        password_reset: service(&state).mailer.is_some(),
        passkeys: relying_party(&state).is_ok(),
        sso: !state.backend.metadata().logins.is_empty(),
    })
}

/// A sign-in with a password.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PasswordSignIn {
    /// The workspace's ID or name. It can be omitted if the cluster has only one.
    workspace: Option<String>,
    /// The account's email address.
    email: String,
    /// The account's password.
    #[schema(format = Password)]
    password: String,
}

/// A sign-in that needs a second factor.
#[derive(Serialize, ToSchema)]
pub(super) struct SecondFactorRequired {
    /// The token to send to `POST /v1/login/second-factor` within 5 minutes.
    second_factor: String,
}

/// A new session, or a request for a second factor.
#[derive(Serialize, ToSchema)]
#[serde(untagged)]
pub(super) enum SignInOutcome {
    /// The person is signed in, and the response sets the session cookie.
    SignedIn(CurrentSession),
    /// The person must enter a code.
    SecondFactor(SecondFactorRequired),
}

pub(super) fn invalid_credentials() -> Problem {
    Problem::unauthenticated("invalid_credentials", "the credentials are incorrect")
}

/// Counts the outcome of a sign-in attempt, and passes it on.
pub(super) fn counted(method: &'static str, result: Result<Response, Problem>) -> Result<Response, Problem> {
    let outcome = match result.as_ref().map_err(|problem| problem.status) {
        Ok(response) if response.headers().contains_key(SET_COOKIE) => "success",
        Ok(_) => "second_factor_required",
        Err(429) => "throttled",
        Err(500..) => "error",
        Err(_) => "failure",
    };
    metrics::sign_in_attempt(method, outcome);
    result
}

/// Records a failed sign-in in the background, so that the response time does not show that the account exists.
pub(super) fn audit_failure(state: &AppState, person: Person, method: &'static str, address: IpAddr) {
    if service(state).throttle.failure_records.take(&person).is_err() {
        return;
    }
    let (state, (tenant, agent)) = (state.clone(), person);
    runtime::task::spawn(async move {
        let record = async {
            let identity = staff_identity(&*state.backend, tenant, agent).await?;
            state
                .audit_change(
                    &identity,
                    "sign_in_failed",
                    format!("{agent} by {method} from {address}"),
                )
                .await
        };
        if let Err(problem) = record.await {
            tracing::warn!(%tenant, %agent, code = problem.code, "failed to record a failed sign-in");
        }
    });
}

/// Returns whether the credentials of `checked` are still those of `current`.
fn keeps_credentials(checked: &Account, current: &Account) -> bool {
    let is_kept = |id: &str| current.passkeys.iter().any(|passkey| passkey.id == id);
    current.password_hash == checked.password_hash
        && current.totp_secret == checked.totp_secret
        && checked.passkeys.iter().all(|passkey| is_kept(&passkey.id))
}

/// Starts a session, and returns the response that sets its cookie. `account` is the state in which the person's
/// credentials were checked.
pub(super) async fn start_session(
    state: &AppState,
    person: Person,
    account: &Account,
    method: SignInMethod,
    request: &Parts,
) -> Result<Response, Problem> {
    let (tenant, agent) = person;
    let started = sessions::start(state, tenant, agent, method, DEFAULT_LIFETIME, request).await;
    let header = started.inspect_err(|problem| {
        // The credentials were right, so they may have been stolen.
        if problem.code == "network_not_allowed" {
            let ClientAddress(address) = ClientAddress::of(&request.extensions);
            audit_failure(state, person, method.as_str(), address);
        }
    })?;
    let cookie = header.to_str().ok().and_then(|text| Cookie::parse(text).ok());
    let value = cookie.ok_or_else(Problem::internal)?.value().to_owned();
    let verified = verify_cookie(&*state.backend, &value, now_ms()).await?;
    // A reset changes the account and then ends its sessions. It therefore either ends this one, or is visible here.
    if !keeps_credentials(account, &account_of(state, person)) {
        state
            .change_accounts(tenant, AccountCommand::EndSession(verified.session.id))
            .await?;
        return Err(invalid_credentials());
    }
    service(state)
        .throttle
        .remember(person, ClientAddress::of(&request.extensions).0);
    let identity = staff_identity(&*state.backend, tenant, agent).await?;
    let settings = settings_of(state, person).await?;
    let must_enroll = verified.second_factor_status(&*state.backend) == SecondFactorStatus::MustEnroll;
    let has_idle_timeout = state
        .backend
        .metadata()
        .sign_in_policy(tenant)
        .idle_timeout_minutes
        .is_some();
    let mut response = private(SignInOutcome::SignedIn(CurrentSession {
        tenant,
        agent,
        name: settings.name.clone(),
        email: account.email.clone(),
        role: settings.role.clone(),
        permissions: identity.permissions.iter().filter(|_| !must_enroll).collect(),
        all_queues: identity.queues.is_all(),
        queues: identity.queues.limit(),
        inbox: crate::sessions::routes::InboxAccess::of(&identity).filter(|_| !must_enroll),
        csrf_token: Some(verified.csrf_token()),
        must_enroll,
        has_idle_timeout,
    }));
    response.headers_mut().insert(SET_COOKIE, header);
    Ok(response)
}

/// Continues a sign-in whose first factor was accepted: asks for the second factor, or starts a session.
pub(super) async fn pass_first_factor(
    state: &AppState,
    person: Person,
    account: &Account,
    method: SignInMethod,
    request: &Parts,
) -> Result<Response, Problem> {
    if account.totp_secret.is_none() {
        return start_session(state, person, account, method, request).await;
    }
    let (second_factor, record) = tokens::generate(person.0, TokenPurpose::SecondFactor);
    let store = |current: &mut Account| {
        if current.password_hash != account.password_hash {
            return Err(invalid_credentials());
        }
        current.add_token(record.clone(), now_ms());
        Ok(())
    };
    state.update_account(person.0, person.1, store).await?;
    Ok(private(SignInOutcome::SecondFactor(SecondFactorRequired {
        second_factor,
    })))
}

/// Signs in with an email address and a password.
///
/// # Errors
/// Returns 401 `invalid_credentials` if the workspace, account or password does not match, without saying which, and
/// 429 `rate_limited` after too many attempts.
#[utoipa::path(
    post, path = "/v1/login/password", tag = "accounts", request_body = PasswordSignIn,
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("sometimes: sign_in | sign_in_failed"))),
    responses((status = 200, body = SignInOutcome))
)]
async fn sign_in_with_password(
    State(state): State<AppState>,
    request: Parts,
    JsonBody(body): JsonBody<PasswordSignIn>,
) -> Result<Response, Problem> {
    counted("password", check_password(&state, &request, &body).await)
}

async fn check_password(state: &AppState, request: &Parts, body: &PasswordSignIn) -> Result<Response, Problem> {
    let address = admit(state, request)?;
    state.backend.refresh_metadata().await?;
    let metadata = state.backend.metadata();
    let found = find_password_account(&metadata, body.workspace.as_deref(), &body.email);
    let throttle = &service(state).throttle;
    let is_familiar = found.is_some_and(|(person, _)| {
        let mut sessions = metadata.accounts.sessions(person.0, person.1, now_ms());
        throttle.is_familiar(person, address) || sessions.any(|session| session.address == address.to_string())
    });
    throttle.password(body.email.trim(), address, is_familiar)?;
    let stored = found.and_then(|(_, account)| account.password_hash.clone());
    let hasher = &service(state).hasher;
    let is_correct = if is_familiar {
        hasher.verify(&body.password, stored).await?
    } else {
        hasher.verify_unfamiliar(&body.password, stored).await?
    };
    let (person, account) = found.ok_or_else(invalid_credentials)?;
    if !is_correct {
        audit_failure(state, person, "password", address);
        return Err(invalid_credentials());
    }
    pass_first_factor(state, person, account, SignInMethod::Password, request).await
}

/// The second step of a sign-in.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SecondFactorSignIn {
    /// The value of `second_factor` from the first step.
    token: String,
    /// A code from the authenticator app, or a recovery code.
    code: String,
}

/// Completes a sign-in with a TOTP code or a recovery code.
///
/// Each code works once. After five consecutive wrong codes, further attempts must wait.
///
/// # Errors
/// Returns 401 `invalid_credentials` if the code is wrong, 401 `token_invalid` if the sign-in must start over, and 429
/// `rate_limited` after too many attempts.
#[utoipa::path(
    post, path = "/v1/login/second-factor", tag = "accounts", request_body = SecondFactorSignIn,
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("sometimes: sign_in | sign_in_failed"))),
    responses((status = 200, body = CurrentSession))
)]
async fn sign_in_with_second_factor(
    State(state): State<AppState>,
    request: Parts,
    JsonBody(body): JsonBody<SecondFactorSignIn>,
) -> Result<Response, Problem> {
    counted("second_factor", check_second_factor(&state, &request, &body).await)
}

async fn check_second_factor(
    state: &AppState,
    request: &Parts,
    body: &SecondFactorSignIn,
) -> Result<Response, Problem> {
    let address = admit(state, request)?;
    let Holder { tenant, agent, account } = tokens::holder(state, TokenPurpose::SecondFactor, &body.token).await?;
    // The outcome is returned only once it is committed, so concurrent guesses on any node all count.
    let check = |current: &mut Account| -> Result<Attempt, Problem> {
        let pending = current.tokens.clone();
        tokens::redeem(current, TokenPurpose::SecondFactor, &body.token)?;
        let secret = state.unseal(tenant, current.totp_secret.as_deref().ok_or_else(tokens::invalid)?)?;
        let attempt = totp::attempt(current, &secret, &body.code, now_ms())?;
        if !matches!(attempt, Attempt::Accepted(_)) {
            current.tokens = pending;
        }
        Ok(attempt)
    };
    match state.update_account(tenant, agent, check).await? {
        Attempt::Accepted(method) => start_session(state, (tenant, agent), &account, method, request).await,
        Attempt::Delayed(wait_ms) => Err(too_many_attempts(wait_ms)),
        Attempt::Wrong => {
            audit_failure(state, (tenant, agent), "second_factor", address);
            Err(invalid_credentials())
        }
    }
}
