//! The browser-facing routes of single sign-on.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{AppendHeaders, IntoResponse, Response};
use engine::http::caller::Staff;
use engine::http::client_address::ClientAddress;
use engine::http::input::{JsonBody, QueryParams};
use engine::http::session_cookie;
use engine::metadata::SsoConfig;
use engine::service::credentials::{live_session, verify_cookie};
use engine::{AppState, routes};
use routing::ids::{AgentId, Millis, SessionId, TenantId};
use runtime::problem::Problem;
use runtime::{clock, metrics};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use super::attempt::{Attempt, clear_cookie, read_cookie};
use super::error::SsoError;
use super::linking::Admission;
use super::provider::User;
use super::settings::not_configured;
use super::{Sso, saml};
use crate::sessions::{self, SignInMethod};

/// How recently a person must have signed in to link their account. A stolen session must not become permanent access.
const LINK_WITHIN_MS: Millis = 15 * 60_000;

/// Returns the public routes that sign in with, and link an account to, the tenant's identity provider.
pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(begin))
        .routes(routes!(callback))
        .routes(routes!(link))
}

/// The query parameters for starting single sign-on. Unknown parameters, which some providers add, are ignored.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
struct LoginParams {
    /// The ID (`ten_…`) or name of the workspace to sign in to. It can be omitted if the cluster has only one.
    workspace: Option<String>,
    /// An alias of `workspace`.
    tenant: Option<String>,
    /// The path on this site to open after signing in. The default is `/inbox`.
    return_to: Option<String>,
}

/// Starts single sign-on (SSO) with the workspace's identity provider.
///
/// Redirects the browser to the provider, or to `/sign-in#error=CODE` on failure.
#[utoipa::path(
    get, path = "/v1/login", tag = "me", params(LoginParams), security(()),
    responses((status = 303, description = "A redirect to the identity provider, or to the sign-in page on failure")),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
async fn begin(State(state): State<AppState>, QueryParams(params): QueryParams<LoginParams>, parts: Parts) -> Response {
    let workspace = params.workspace.or(params.tenant).unwrap_or_default();
    let Some(tenant) = find_tenant(&state, workspace.trim()) else {
        return failure(None, &SsoError::NotConfigured);
    };
    match start_attempt(&state, tenant, &parts, params.return_to, None).await {
        Ok((url, cookie)) => redirect(&url, vec![cookie]),
        Err(error) => failure(Some(tenant), &error),
    }
}

/// Finds a tenant by its ID, or by its name if no other tenant has the same one. An empty name means the only tenant.
fn find_tenant(state: &AppState, workspace: &str) -> Option<TenantId> {
    workspace.parse().ok().or_else(|| {
        let metadata = state.backend.metadata();
        let all = metadata.tenants.values();
        let mut named = all.filter(|record| workspace.is_empty() || record.name.eq_ignore_ascii_case(workspace));
        let first = named.next()?.tenant;
        named.next().is_none().then_some(first)
    })
}

/// Returns the tenant's settings, and counts the request against its budgets.
pub(super) fn admit(state: &AppState, tenant: TenantId, parts: &Parts) -> Result<SsoConfig, SsoError> {
    let config = state.backend.metadata().logins.get(&tenant).cloned();
    let config = config.ok_or(SsoError::NotConfigured)?;
    let ClientAddress(address) = ClientAddress::of(&parts.extensions);
    let address = Some(address).filter(|address| !state.budgets.is_exempt(*address));
    state.extension::<Sso>().budgets.take(tenant, address)?;
    Ok(config)
}

/// Returns the provider's authorization URL and the cookie that holds the attempt.
pub(super) async fn start_attempt(
    state: &AppState,
    tenant: TenantId,
    parts: &Parts,
    return_to: Option<String>,
    session: Option<SessionId>,
) -> Result<(String, HeaderValue), SsoError> {
    let login = admit(state, tenant, parts)?.settings;
    let mut attempt = Attempt::new(&login, return_to, session);
    let provider = state.extension::<Sso>().provider(tenant);
    let url = if login.saml.is_some() {
        let _permit = provider.permit().await?;
        let metadata = saml::current_metadata(state, tenant, &login, false).await?;
        let (url, id) = saml::ServiceProvider::new(state, tenant, &login.client_id)?.request(&metadata)?;
        attempt.state = id;
        url
    } else {
        provider.authorization_url(state, &login, &attempt).await?
    };
    Ok((url, attempt.seal(state, tenant).await?))
}

/// The query parameters of the identity provider's redirect. Unknown parameters are ignored.
#[derive(Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(default)]
struct CallbackParams {
    /// The `state` value from the authorization request, which identifies the sign-in attempt.
    state: String,
    /// The authorization code to exchange for tokens.
    code: String,
    /// The OAuth error code, which the provider sends instead of `code` if authorization failed.
    error: Option<String>,
    /// The provider's issuer identifier (RFC 9207). If present, it must match the configured issuer.
    iss: Option<String>,
}

/// Completes single sign-on (SSO).
///
/// This is the OpenID Connect redirect URI to register with the identity provider. It starts a session and redirects
/// to `return_to`. On failure it redirects to `/sign-in#error=CODE`, and leaves an existing session as it is.
#[utoipa::path(
    get, path = "/v1/login/callback", tag = "me", params(CallbackParams), security(()),
    responses((status = 303, description = "A redirect that sets the session cookie, or a redirect to the sign-in page")),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("sometimes: sign_in | link_sso | refuse_sso")))
)]
async fn callback(
    State(state): State<AppState>,
    QueryParams(params): QueryParams<CallbackParams>,
    parts: Parts,
) -> Response {
    let Some((tenant, sealed)) = read_cookie(&parts.headers) else {
        return failure(None, &SsoError::InvalidState);
    };
    let outcome = Box::pin(finish(&state, tenant, &sealed, params, &parts)).await;
    outcome.unwrap_or_else(|error| failure(Some(tenant), &error))
}

async fn finish(
    state: &AppState,
    tenant: TenantId,
    sealed: &str,
    params: CallbackParams,
    parts: &Parts,
) -> Result<Response, SsoError> {
    let config = admit(state, tenant, parts)?;
    let login = &config.settings;
    let attempt = Attempt::unseal(state, tenant, sealed).ok_or(SsoError::InvalidState)?;
    let is_other_provider = login.saml.is_some() || params.iss.is_some_and(|issuer| issuer != login.issuer);
    if is_other_provider || !attempt.matches(login, &params.state) {
        return Err(SsoError::InvalidState);
    }
    if params.error.is_some() {
        return Err(SsoError::Denied);
    }
    let secret = login.client_secret.as_ref().map(|secret| state.unseal(tenant, secret));
    let secret = secret.transpose()?;
    let provider = state.extension::<Sso>().provider(tenant);
    let user = provider
        .authenticate(state, (login, secret), &attempt, params.code)
        .await?;
    conclude(state, tenant, &config, &attempt, &user, parts).await
}

/// Signs in or links a user whom the provider has authenticated, with either protocol.
pub(super) async fn conclude(
    state: &AppState,
    tenant: TenantId,
    config: &SsoConfig,
    attempt: &Attempt,
    user: &User,
    parts: &Parts,
) -> Result<Response, SsoError> {
    let login = &config.settings;
    let delegate = crate::author::delegate(state, tenant, config, "sso").await?;
    let admission = Admission::new(state, login, delegate, user)?;
    let mut cookies = vec![clear_cookie(state)?];
    if let Some(session) = attempt.link {
        let agent = linking_agent(state, tenant, session, parts).await;
        admission.link(agent.ok_or(SsoError::InvalidState)?).await?;
    } else {
        let agent = admission.sign_in().await?;
        let lifetime = Duration::from_secs(u64::from(login.session_hours) * 3_600);
        cookies.push(sessions::start(state, tenant, agent, SignInMethod::Sso, lifetime, parts).await?);
    }
    Ok(redirect(&attempt.return_to, cookies))
}

/// Returns the person who asked to link their account, if this browser still holds the session in which they did.
async fn linking_agent(state: &AppState, tenant: TenantId, session: SessionId, parts: &Parts) -> Option<AgentId> {
    let cookie = session_cookie::read(&parts.headers)?;
    let verified = verify_cookie(&*state.backend, &cookie, clock::now_ms()).await.ok()?;
    (verified.tenant == tenant && verified.session.id == session).then_some(verified.session.agent)
}

/// A request to link the caller's account to the identity provider.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct LinkSsoRequest {
    /// The path on this site to open afterward. The default is `/account`.
    return_to: Option<String>,
}

/// The next step in linking an account to the identity provider.
#[derive(Debug, Serialize, ToSchema)]
struct LinkSsoResponse {
    /// The provider's URL, which the browser must open.
    url: String,
}

/// Starts linking the caller's account to the workspace's identity provider.
///
/// Open the returned URL in the browser that holds the session. The user who signs in there can afterward sign in to
/// this account with single sign-on (SSO).
///
/// # Errors
/// Returns 403 `forbidden` unless the caller's session began in the last 15 minutes, 404 `unknown_login` if the
/// workspace has no single sign-on, and 502 `login_unavailable` if the provider cannot be reached.
#[utoipa::path(
    post, path = "/v1/me/sso", tag = "me", request_body = LinkSsoRequest,
    responses((status = 200, body = LinkSsoResponse)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
async fn link(
    State(state): State<AppState>,
    Staff(person): Staff,
    parts: Parts,
    JsonBody(request): JsonBody<LinkSsoRequest>,
) -> Result<Response, Problem> {
    let sign_in_again = || Problem::forbidden("sign in again, and link your account within 15 minutes");
    let (tenant, now_ms) = (person.tenant, clock::now_ms());
    let id = person.session.ok_or_else(sign_in_again)?;
    let session = live_session(&*state.backend, tenant, id, now_ms).await?.session;
    if session.created_at_ms + LINK_WITHIN_MS < now_ms {
        return Err(sign_in_again());
    }
    let started = start_attempt(&state, tenant, &parts, request.return_to, Some(id)).await;
    let (url, cookie) = started.map_err(|error| match error {
        SsoError::NotConfigured => not_configured(),
        SsoError::RateLimited => Problem::new(StatusCode::TOO_MANY_REQUESTS, "rate_limited", error.to_string()),
        _ => Problem::new(StatusCode::BAD_GATEWAY, "login_unavailable", error.to_string()),
    })?;
    Ok(([(header::SET_COOKIE, cookie)], Json(LinkSsoResponse { url })).into_response())
}

pub(super) fn redirect(to: &str, cookies: Vec<HeaderValue>) -> Response {
    let headers = [
        (header::LOCATION, to.as_bytes()),
        (header::CACHE_CONTROL, b"no-store".as_slice()),
        (header::REFERRER_POLICY, b"no-referrer".as_slice()),
    ];
    let cookies = cookies.into_iter().map(|cookie| (header::SET_COOKIE, cookie));
    (StatusCode::SEE_OTHER, headers, AppendHeaders(cookies)).into_response()
}

/// Sets no cookie, because any site can send a browser here and must not be able to disturb a sign-in or a session.
pub(super) fn failure(tenant: Option<TenantId>, error: &SsoError) -> Response {
    metrics::auth_failure(error.code());
    let tenant = tenant.map(tracing::field::display);
    match error {
        // These precede or exceed the budgets, so anyone could fill the log with them.
        SsoError::NotConfigured | SsoError::InvalidState | SsoError::RateLimited => {
            tracing::debug!(tenant, %error, "a single sign-on attempt failed");
        }
        _ => tracing::info!(tenant, reason = ?error.to_string(), "a single sign-on attempt failed"),
    }
    redirect(&format!("/sign-in#error={}", error.code()), Vec::new())
}
