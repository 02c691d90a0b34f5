//! A sign-in in progress, which the browser holds in a sealed cookie.

use axum::http::header::COOKIE;
use axum::http::{HeaderMap, HeaderValue};
use cookie::{Cookie, SameSite};
use engine::AppState;
use engine::service::signed::tenant_of;
use openidconnect::PkceCodeChallenge;
use protocol::login::Login;
use routing::ids::{Millis, SessionId, TenantId};
use runtime::clock;
use runtime::problem::Problem;
use runtime::secrets::{hash_token, is_same_secret, random_secret};
use serde::{Deserialize, Serialize};

const COOKIE_NAME: &str = "kaiwa_login";
/// The time that a user has to sign in at the identity provider, in seconds.
const LIFETIME_S: u32 = 600;
const RETURN_TO_MAX_BYTES: usize = 1_024;

/// The secrets that tie the provider's callback to the browser that started the sign-in.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Attempt {
    /// The `state` of OpenID Connect, or the ID of the SAML request.
    pub(super) state: String,
    pub(super) nonce: String,
    pub(super) verifier: String,
    pub(super) return_to: String,
    /// The session whose account is to be linked, or `None` for a sign-in.
    pub(super) link: Option<SessionId>,
    /// Identifies the provider, so that a code is never sent to one that was configured in the meantime.
    provider: String,
    pub(super) expires_at_ms: Millis,
}

impl Attempt {
    /// Starts an attempt. A `return_to` that is not a path on this site is ignored.
    pub(super) fn new(login: &Login, return_to: Option<String>, link: Option<SessionId>) -> Self {
        let default = if link.is_some() { "/account" } else { "/inbox" };
        let return_to = return_to.filter(|path| is_local_path(path));
        Self {
            state: random_secret(),
            nonce: random_secret(),
            verifier: PkceCodeChallenge::new_random_sha256().1.secret().clone(),
            return_to: return_to.unwrap_or_else(|| default.to_owned()),
            link,
            provider: fingerprint(login),
            expires_at_ms: clock::now_ms() + u64::from(LIFETIME_S) * 1_000,
        }
    }

    /// Returns the `Set-Cookie` value that stores the attempt.
    pub(super) async fn seal(&self, state: &AppState, tenant: TenantId) -> Result<HeaderValue, Problem> {
        let json = serde_json::to_string(self).map_err(|_| Problem::internal())?;
        let sealed = state.seal(tenant, &json).await?;
        set_cookie(state, &format!("{tenant}~{sealed}"), LIFETIME_S)
    }

    /// Decrypts a value from [`read_cookie`].
    pub(super) fn unseal(state: &AppState, tenant: TenantId, sealed: &str) -> Option<Self> {
        serde_json::from_str(&crate::sealed::open(state, tenant, sealed)?).ok()
    }

    /// Returns whether the attempt is current, and a callback with this `state` parameter belongs to it.
    pub(super) fn matches(&self, login: &Login, state: &str) -> bool {
        is_same_secret(state, &self.state)
            && self.provider == fingerprint(login)
            && clock::now_ms() < self.expires_at_ms
    }
}

fn fingerprint(login: &Login) -> String {
    hash_token(&format!("{}\n{}", login.link_issuer(), login.client_id))
}

/// Browsers treat a backslash as a slash and drop tabs and line breaks, so those could also lead to another site.
fn is_local_path(path: &str) -> bool {
    path.starts_with('/')
        && !path.starts_with("//")
        && path.len() <= RETURN_TO_MAX_BYTES
        && path.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\')
}

/// Returns the tenant and the sealed attempt in the request's cookie.
pub(super) fn read_cookie(headers: &HeaderMap) -> Option<(TenantId, String)> {
    let lines = headers.get_all(COOKIE).into_iter();
    let cookie = lines
        .flat_map(|line| Cookie::split_parse(String::from_utf8_lossy(line.as_bytes())))
        .filter_map(Result::ok)
        .find(|cookie| cookie.name() == COOKIE_NAME)?;
    tenant_of(cookie.value()).map(|(tenant, sealed)| (tenant, sealed.to_owned()))
}

/// Returns the `Set-Cookie` value that deletes the attempt.
pub(super) fn clear_cookie(state: &AppState) -> Result<HeaderValue, Problem> {
    set_cookie(state, "", 0)
}

fn set_cookie(state: &AppState, value: &str, lifetime_s: u32) -> Result<HeaderValue, Problem> {
    let cookie = Cookie::build((COOKIE_NAME, value))
        .path("/v1/login")
        .http_only(true)
        .same_site(SameSite::Lax)
        .secure(state.public_url.starts_with("https://"))
        .max_age(cookie::time::Duration::seconds(lifetime_s.into()))
        .build();
    HeaderValue::try_from(cookie.to_string()).map_err(|_| Problem::internal())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn return_to_stays_on_this_site() {
        assert!(is_local_path("/live?status=away#top"));
        for other in [
            "",
            "https://example.net",
            "//example.net",
            "/\\example.net",
            "/\t/example.net",
        ] {
            assert!(!is_local_path(other), "{other:?}");
        }
    }

    #[test]
    fn an_attempt_expires_and_belongs_to_one_provider() {
        let login = |issuer: &str| -> Login {
            serde_json::from_value(serde_json::json!({"issuer": issuer, "client_id": "kaiwa"})).unwrap()
        };
        let own = login("https://login.example");
        let mut attempt = Attempt::new(&own, None, None);
        assert!(attempt.matches(&own, &attempt.state));
        assert!(!attempt.matches(&login("https://example.net"), &attempt.state));
        attempt.expires_at_ms = 0;
        assert!(!attempt.matches(&own, &attempt.state));
    }
}
