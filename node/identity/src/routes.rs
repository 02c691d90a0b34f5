//! The browser-facing endpoints of single sign-on. See [`crate::oidc`] for the flow.

use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{AppendHeaders, IntoResponse, Response};
use engine::AppState;
use engine::http::input::QueryParams;
use engine::service::signed::{SignedToken, tenant_of};
use protocol::login::Login;
use protocol::token::{TenantKey, unix_now_s};
use routing::ids::TenantId;
use runtime::metrics;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::oidc::{
    ATTEMPT_TTL_S, LoginAttempt, LoginError, LoginSession, OidcClient, SignedIn, form_encode, login_key_id,
};

/// The name of the cookie that holds the signed [`LoginAttempt`].
const ATTEMPT_COOKIE: &str = "kaiwa_login";
/// The name of the cookie that holds the encrypted [`LoginSession`].
const SESSION_COOKIE: &str = "kaiwa_session";

/// Returns the public routes that start, complete and renew a single sign-on session.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(begin))
        .routes(routes!(callback))
        .routes(routes!(renew))
}

/// The query parameters for starting single sign-on.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct LoginParams {
    /// The ID of the tenant to sign in to (`ten_…`).
    pub tenant: TenantId,
}

/// Starts single sign-on (SSO) with the tenant's identity provider.
///
/// Redirects the browser to the provider. On failure, redirects to the agent workspace, which displays the error.
#[utoipa::path(
    get, path = "/v1/login", tag = "me", params(LoginParams), security(()),
    responses((status = 303, description = "A redirect to the identity provider, or to the agent workspace on failure")),
    extensions(("x-permission" = json!("public")))
)]
pub async fn begin(
    State(state): State<AppState>,
    QueryParams(LoginParams { tenant }): QueryParams<LoginParams>,
    headers: HeaderMap,
) -> Response {
    let begun = async {
        let (login, key) = login_of(&state, tenant)?;
        let origin = state.extension::<OidcClient>().origin(&headers);
        let origin = origin.ok_or_else(|| LoginError::Denied("the request has no valid `Host` header".to_owned()))?;
        let back = format!("{origin}/v1/login/callback");
        let (to, attempt) = state.extension::<OidcClient>().begin(tenant, &login, back).await?;
        let attempt = attempt.sign(tenant, &key);
        Ok::<_, LoginError>((to, attempt.map_err(|error| LoginError::Denied(error.to_string()))?))
    };
    match begun.await {
        Ok((to, attempt)) => redirect(&to, [cookie(&state, ATTEMPT_COOKIE, &attempt, ATTEMPT_TTL_S)]),
        Err(why) => login_error(&state, &why),
    }
}

/// The query parameters of the identity provider's redirect. Unknown parameters are ignored.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(default)]
pub struct CallbackParams {
    /// The `state` value from the authorization request, which identifies the sign-in attempt.
    pub state: String,
    /// The authorization code to exchange for tokens.
    pub code: String,
    /// The OAuth error code, which the provider sends instead of `code` if authorization failed.
    pub error: Option<String>,
    /// The provider's human-readable description of `error`.
    pub error_description: Option<String>,
    /// The provider's issuer identifier (RFC 9207). If present, it must match the configured issuer.
    pub iss: Option<String>,
}

/// Completes single sign-on (SSO).
///
/// This is the OpenID Connect redirect URI to register with the identity provider.
#[utoipa::path(
    get, path = "/v1/login/callback", tag = "me", params(CallbackParams), security(()),
    responses((status = 303, description = "A redirect to the agent workspace, with a token or an error message in the URL fragment")),
    extensions(("x-permission" = json!("public")))
)]
pub async fn callback(
    State(state): State<AppState>,
    QueryParams(back): QueryParams<CallbackParams>,
    headers: HeaderMap,
) -> Response {
    let finished = async {
        let (tenant, signed) = read_cookie(&headers, ATTEMPT_COOKIE)
            .and_then(tenant_of)
            .ok_or(LoginError::InvalidState)?;
        let (login, key) = login_of(&state, tenant)?;
        let attempt = LoginAttempt::read(signed, &key).ok_or(LoginError::InvalidState)?;
        if back.iss.is_some_and(|issuer| issuer != login.issuer) {
            return Err(LoginError::InvalidState);
        }
        if let Some(error) = back.error {
            return Err(LoginError::Denied(back.error_description.unwrap_or(error)));
        }
        let answer = (&back.state[..], &back.code[..]);
        let SignedIn { token, session } = state
            .extension::<OidcClient>()
            .finish(&attempt, answer, &login, &key)
            .await?;
        Ok((token, session_cookie(&state, session, (tenant, &key))))
    };
    match finished.await {
        Ok((token, session)) => {
            let cookies = [cookie(&state, ATTEMPT_COOKIE, "", 0), session];
            redirect(&format!("/workspace#token={token}"), cookies)
        }
        Err(why) => login_error(&state, &why),
    }
}

/// The response to a renewal of a single sign-on token.
#[derive(Debug, Serialize, ToSchema)]
pub struct RenewTokenResponse {
    /// The new staff token. It is valid for 15 minutes, or until the session ends if that is sooner.
    pub token: String,
}

/// Renews the staff token of a single sign-on (SSO) session.
///
/// The agent workspace calls this before its token expires. The session cookie authenticates the request, and the
/// identity provider is asked to confirm that the user still has access.
///
/// # Errors
/// Returns 401 `session_expired` if the session is missing or expired or the user no longer has access, and 502
/// `login_unavailable` if the provider is unreachable or returns an error.
#[utoipa::path(
    post, path = "/v1/login/renew", tag = "me", security(()),
    responses((status = 200, body = RenewTokenResponse)),
    extensions(("x-permission" = json!("public")))
)]
pub async fn renew(State(state): State<AppState>, headers: HeaderMap) -> Result<Response, Problem> {
    let renewed = async {
        let over = || LoginError::Denied("your session has expired: sign in again".to_owned());
        let cookie = read_cookie(&headers, SESSION_COOKIE).ok_or_else(over)?;
        let (tenant, _) = tenant_of(cookie).ok_or_else(over)?;
        let (login, key) = login_of(&state, tenant)?;
        let session = LoginSession::open(cookie, &key).ok_or_else(over)?;
        let SignedIn { token, session } = state
            .extension::<OidcClient>()
            .renew((tenant, &key), session, &login)
            .await?;
        Ok::<_, LoginError>((token, session_cookie(&state, session, (tenant, &key))))
    };
    let (token, session) = renewed.await.map_err(|why| match why {
        // The provider's failure may be temporary.
        LoginError::Provider(why) => Problem::new(StatusCode::BAD_GATEWAY, "login_unavailable", why),
        why => Problem::new(StatusCode::UNAUTHORIZED, "session_expired", why.to_string()),
    })?;
    let headers = [
        (header::SET_COOKIE, session),
        (header::CACHE_CONTROL, "no-store".to_owned()),
    ];
    Ok((headers, axum::Json(RenewTokenResponse { token })).into_response())
}

fn session_cookie(state: &AppState, session: Option<LoginSession>, (tenant, key): (TenantId, &TenantKey)) -> String {
    let sealed = session.as_ref().and_then(|session| session.seal(tenant, key));
    let left_s = session.map_or(0, |session| session.until_s.saturating_sub(unix_now_s()));
    cookie(state, SESSION_COOKIE, sealed.as_deref().unwrap_or_default(), left_s)
}

fn login_of(state: &AppState, tenant: TenantId) -> Result<(Login, TenantKey), LoginError> {
    let directory = state.backend.metadata();
    let unavailable = |problem: runtime::problem::Problem| LoginError::Denied(problem.detail);
    let key = state.token_key(tenant, &login_key_id(tenant)).map_err(unavailable)?;
    let mut login = directory.logins.get(&tenant).cloned();
    if let Some(secret) = login.as_mut().and_then(|login| login.client_secret.as_mut()) {
        *secret = state.unseal(tenant, secret).map_err(unavailable)?;
    }
    login.zip(key).ok_or_else(|| {
        LoginError::Denied(
            "single sign-on is not configured for this workspace: ask an administrator for a sign-in link".to_owned(),
        )
    })
}

fn read_cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let all = headers.get_all(header::COOKIE).into_iter();
    let mut pairs = all
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(';'));
    pairs.find_map(|pair| pair.trim().strip_prefix(name)?.strip_prefix('='))
}

fn cookie(state: &AppState, name: &str, value: &str, seconds: u64) -> String {
    let secure = if state.extension::<OidcClient>().is_secure() {
        "; Secure"
    } else {
        ""
    };
    format!("{name}={value}; Path=/v1/login; Max-Age={seconds}; HttpOnly; SameSite=Lax{secure}")
}

fn redirect<const N: usize>(to: &str, cookies: [String; N]) -> Response {
    let headers = [
        (header::LOCATION, to),
        (header::CACHE_CONTROL, "no-store"),
        (header::REFERRER_POLICY, "no-referrer"),
    ];
    let cookies = cookies.map(|cookie| (header::SET_COOKIE, cookie));
    (StatusCode::SEE_OTHER, headers, AppendHeaders(cookies)).into_response()
}

fn login_error(state: &AppState, why: &LoginError) -> Response {
    metrics::auth_failure("login");
    tracing::info!(%why, "a single sign-on attempt failed");
    let to = format!("/workspace#problem={}", form_encode(&why.to_string()));
    redirect(&to, [cookie(state, ATTEMPT_COOKIE, "", 0)])
}
