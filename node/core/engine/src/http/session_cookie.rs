//! The session cookie, and its protection against cross-site request forgery (CSRF).

use axum::http::header::{COOKIE, HOST, HeaderName, ORIGIN};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use cookie::{Cookie, SameSite};
use runtime::problem::Problem;
use runtime::secrets::is_same_secret;
use runtime::{clock, metrics};

use crate::service::AppState;
use crate::service::credentials::{VerifiedSession, verify_cookie};

/// The name of the session cookie.
pub const SESSION_COOKIE: &str = "kaiwa_session";
/// The `X-CSRF-Token` header, which a request with an unsafe method must send along with the session cookie.
pub const CSRF_TOKEN: HeaderName = HeaderName::from_static("x-csrf-token");

/// Returns a `Set-Cookie` value that stores `value` as the session cookie. A lifetime of 0 deletes the cookie.
///
/// # Errors
/// Returns `internal` (500) if `value` is not valid in a header.
pub fn set_cookie(state: &AppState, value: &str, lifetime_s: u64) -> Result<HeaderValue, Problem> {
    let cookie = Cookie::build((SESSION_COOKIE, value))
        .path("/")
        .http_only(true)
        .same_site(SameSite::Lax)
        .secure(state.public_url.starts_with("https://"))
        .max_age(cookie::time::Duration::seconds(
            lifetime_s.try_into().unwrap_or(i64::MAX),
        ))
        .build();
    let mut header = HeaderValue::try_from(cookie.to_string()).map_err(|_| Problem::internal())?;
    header.set_sensitive(true);
    Ok(header)
}

/// Returns the value of the request's session cookie, if it has one.
pub fn read(headers: &HeaderMap) -> Option<String> {
    // Other applications on the same host may set cookies that are not ASCII.
    let lines = headers.get_all(COOKIE).into_iter();
    lines
        .flat_map(|line| Cookie::split_parse(String::from_utf8_lossy(line.as_bytes())))
        .filter_map(Result::ok)
        .find(|cookie| cookie.name() == SESSION_COOKIE && !cookie.value().is_empty())
        .map(|cookie| cookie.value().to_owned())
}

/// Checks that a request does not come from a page of another origin. Routes that set the session cookie call this too,
/// so that another site cannot sign a browser in.
///
/// # Errors
/// Returns `cross_origin_request` (403) if the `Origin` header is neither `auth.public_url` nor the requested host.
pub fn require_same_origin(state: &AppState, headers: &HeaderMap) -> Result<(), Problem> {
    let Some(origin) = headers.get(ORIGIN) else {
        return Ok(());
    };
    let origin = origin.to_str().unwrap_or_default();
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    // A page that was served over plain HTTP must not act on an HTTPS site.
    let plain = origin.strip_prefix("http://");
    let authority = origin
        .strip_prefix("https://")
        .or(plain.filter(|_| !state.public_url.starts_with("https://")));
    let is_host = authority.zip(host).is_some_and(|(a, b)| a.eq_ignore_ascii_case(b));
    if is_host || origin.eq_ignore_ascii_case(&state.public_url) {
        return Ok(());
    }
    metrics::auth_failure("cross_origin");
    let detail =
        "pages of other origins cannot use the session cookie: send a bearer token, or check `auth.public_url`";
    Err(Problem::new(StatusCode::FORBIDDEN, "cross_origin_request", detail))
}

/// Authenticates a request by its session cookie. Returns `None` if it has none.
///
/// # Errors
/// Returns `session_expired` (401) if the session has ended, `cross_origin_request` or `csrf_token_invalid` (403) if
/// the request may be forged, and 503 if the session cannot be looked up.
pub async fn authenticate(state: &AppState, parts: &Parts) -> Result<Option<VerifiedSession>, Problem> {
    let Some(value) = read(&parts.headers) else {
        return Ok(None);
    };
    require_same_origin(state, &parts.headers)?;
    let verified = verify_cookie(&*state.backend, &value, clock::now_ms()).await?;
    let given = parts.headers.get(CSRF_TOKEN).and_then(|token| token.to_str().ok());
    if parts.method.is_safe() || given.is_some_and(|given| is_same_secret(given, &verified.csrf_token())) {
        return Ok(Some(verified));
    }
    metrics::auth_failure("csrf");
    let detail = "send the `csrf_token` from `GET /v1/session` in the `X-CSRF-Token` header";
    Err(Problem::new(StatusCode::FORBIDDEN, "csrf_token_invalid", detail))
}
