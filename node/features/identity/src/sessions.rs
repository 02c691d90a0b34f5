//! Sessions of signed-in people. Every way of signing in ends with [`start`].

pub mod routes;

use std::time::Duration;

use axum::http::header::USER_AGENT;
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode};
use engine::AppState;
use engine::http::caller::staff_identity;
use engine::http::client_address::ClientAddress;
use engine::http::session_cookie::set_cookie;
pub use engine::metadata::accounts::SignInMethod;
use engine::metadata::accounts::{AccountCommand, Session, TokenHash};
use engine::service::credentials::new_cookie_value;
use engine::service::sign_in_policy::{SecondFactorStatus, check_network};
use routing::ids::{AgentId, SessionId, TenantId};
use runtime::problem::Problem;
use runtime::secrets::random_secret;
use runtime::{clock, metrics};

/// The lifetime of a session, unless the way of signing in prescribes another.
pub const DEFAULT_LIFETIME: Duration = Duration::from_secs(14 * 86_400);
/// The number of characters of the `User-Agent` header that a session keeps.
const USER_AGENT_MAX_CHARS: usize = 200;

/// Starts a session for a person whose identity has been proved, and records the sign-in in the audit log. Returns the
/// value of the response's `Set-Cookie` header.
///
/// # Errors
/// Returns 403 if the agent is unknown or disabled, or must use single sign-on, a passkey or another network.
/// Also fails if the cluster is unavailable.
pub async fn start(
    state: &AppState,
    tenant: TenantId,
    agent: AgentId,
    method: SignInMethod,
    lifetime: Duration,
    request: &Parts,
) -> Result<HeaderValue, Problem> {
    let identity = staff_identity(&*state.backend, tenant, agent).await?;
    let metadata = state.backend.metadata();
    let sso = metadata.logins.get(&tenant);
    if method != SignInMethod::Sso && sso.is_some_and(|sso| sso.is_required_for(&identity)) {
        let detail = "this workspace requires single sign-on";
        return Err(Problem::new(StatusCode::FORBIDDEN, "sso_required", detail));
    }
    let ClientAddress(address) = ClientAddress::of(&request.extensions);
    check_network(&*state.backend, &identity, address)?;
    // An account with TOTP has been asked for its code by now.
    if SecondFactorStatus::of(&*state.backend, tenant, agent, method) == SecondFactorStatus::NotUsed {
        let detail = "this workspace requires a second factor; sign in with your passkey";
        return Err(Problem::new(StatusCode::FORBIDDEN, "passkey_required", detail));
    }
    let user_agent = request.headers.get(USER_AGENT).and_then(|value| value.to_str().ok());
    let (id, now_ms) = (SessionId(rand::random()), clock::now_ms());
    let value = new_cookie_value(tenant, id);
    let session = Session {
        id,
        agent,
        cookie_hash: TokenHash::of(&value),
        signing_key: state.seal(tenant, &random_secret()).await?,
        method,
        created_at_ms: now_ms,
        expires_at_ms: now_ms.saturating_add(lifetime.as_millis().try_into().unwrap_or(u64::MAX)),
        address: address.to_string(),
        user_agent: user_agent
            .unwrap_or_default()
            .chars()
            .take(USER_AGENT_MAX_CHARS)
            .collect(),
    };
    let record = format!("{id} by {} from {address}", method.as_str());
    state.audit_change(&identity, "sign_in", record).await?;
    state
        .change_accounts(tenant, AccountCommand::StartSession(session))
        .await?;
    metrics::session_started(method.as_str());
    set_cookie(state, &value, lifetime.as_secs())
}
