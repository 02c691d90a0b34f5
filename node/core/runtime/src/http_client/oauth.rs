//! Access tokens for external systems, obtained with the OAuth 2.0 client credentials grant (RFC 6749, section 4.4).
//!
//! Tokens stay in the memory of the node that obtained them. Concurrent requests share one token request.

use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use crate::cache::Cache;
use percent_encoding::utf8_percent_encode;
use policy::resources::{OAuthClient, OAuthClientAuthMethod, Secret};
use reqwest::header::{ACCEPT, AUTHORIZATION, HeaderValue};
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use routing::ids::TenantId;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::sync::Mutex;

use super::{IN_ADDRESSES, read_limited};
use crate::egress::{Egress, EgressError};
use crate::limits::CACHE_ENTRIES_MAX;
use crate::metrics;
use crate::template_secrets::check_destination;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
const RESPONSE_MAX_BYTES: usize = 64 * 1024;
/// The assumed lifetime of a token without `expires_in`.
const DEFAULT_LIFETIME: Duration = Duration::from_secs(600);
const LIFETIME_MAX: Duration = Duration::from_secs(86_400);
/// How long before its expiry a token is renewed. A short-lived token is renewed after half of its lifetime.
const RENEWAL_MARGIN: Duration = Duration::from_secs(60);
/// How long a failed token request is not repeated.
const FAILURE_TTL: Duration = Duration::from_secs(5);
/// The shortest interval between discarded tokens. Providers meter tokens, and a server may refuse every one.
const DISCARD_INTERVAL: Duration = Duration::from_secs(30);
/// The error codes of RFC 6749, section 5.2, and RFC 8707. Other text is not shown, because it may repeat the secret.
const ERROR_CODES: [&str; 7] = [
    "invalid_request",
    "invalid_client",
    "invalid_grant",
    "unauthorized_client",
    "unsupported_grant_type",
    "invalid_scope",
    "invalid_target",
];

/// The hash of a tenant, a client's settings and its secret. Changing any of them therefore takes a new token.
type CacheKey = [u8; 32];

static TOKENS: LazyLock<Cache<CacheKey, Arc<Mutex<TokenState>>>> = LazyLock::new(|| {
    Cache::builder()
        .max_capacity(CACHE_ENTRIES_MAX)
        .time_to_idle(LIFETIME_MAX)
        .build()
});

#[derive(Default)]
struct TokenState {
    /// The result of the last token request, and the time until which it is used.
    cached: Option<(Result<String, String>, Instant)>,
    discarded_at: Option<Instant>,
}

/// A source of access tokens for one OAuth client.
pub struct TokenSource {
    egress: Egress,
    tenant: TenantId,
    client: OAuthClient,
    secret: Secret,
    key: CacheKey,
}

impl TokenSource {
    /// Creates a source. It shares its token with the tenant's other sources that have the same settings and secret.
    pub fn new(egress: &Egress, tenant: TenantId, client: &OAuthClient, secret: Secret) -> Self {
        Self {
            key: Sha256::digest(json!([tenant, client, secret]).to_string()).into(),
            egress: egress.clone(),
            tenant,
            client: client.clone(),
            secret,
        }
    }

    /// Sends `request` with an access token. After a 401 response, repeats it once with a new token.
    ///
    /// Returns the response and the token, which the caller must remove from any part of the response that it shows.
    ///
    /// # Errors
    /// Fails like [`Self::token_for`], or if the request cannot be sent.
    pub async fn send(&self, request: RequestBuilder) -> Result<(Response, String), EgressError> {
        let (http, request) = request.build_split();
        let request = request?;
        let retry = request.try_clone();
        let (response, token) = self.send_once(&http, request).await?;
        match retry {
            Some(retry) if response.status() == StatusCode::UNAUTHORIZED && self.discard(&token).await => {
                self.send_once(&http, retry).await
            }
            _ => Ok((response, token)),
        }
    }

    async fn send_once(
        &self,
        http: &reqwest::Client,
        mut request: reqwest::Request,
    ) -> Result<(Response, String), EgressError> {
        // This future is large. Boxing it keeps it out of the futures of callers that use no OAuth.
        let token = Box::pin(self.token_for(request.url().as_str())).await?;
        let value = HeaderValue::try_from(format!("Bearer {token}"));
        let mut value = value.map_err(|error| EgressError::Invalid(error.to_string()))?;
        value.set_sensitive(true);
        request.headers_mut().insert(AUTHORIZATION, value);
        Ok((http.execute(request).await?, token))
    }

    /// Returns an access token for a request to `url`.
    ///
    /// # Errors
    /// Returns [`EgressError::Invalid`] if the client secret's `hosts` exclude `url`. Returns
    /// [`EgressError::Unreachable`] for any failure to obtain a token, because nothing was sent to `url`.
    pub async fn token_for(&self, url: &str) -> Result<String, EgressError> {
        check_destination(&self.secret, url).map_err(EgressError::Invalid)?;
        let state = self.state();
        let mut state = state.lock().await;
        let cached = match state.cached.take() {
            Some((result, until)) if Instant::now() < until => (result, until),
            _ => self.renew().await,
        };
        let result = state.cached.insert(cached).0.clone();
        // A webhook's status keeps only 80 characters, which must include the error code.
        result.map_err(|reason| EgressError::Unreachable(format!("OAuth failed: {reason}")))
    }

    /// Discards a token that a server refused. Returns whether the next request will use another one.
    pub async fn discard(&self, token: &str) -> bool {
        let state = self.state();
        let mut state = state.lock().await;
        if !matches!(&state.cached, Some((Ok(current), _)) if current == token) {
            return true;
        }
        if state.discarded_at.is_some_and(|at| at.elapsed() < DISCARD_INTERVAL) {
            return false;
        }
        (state.cached, state.discarded_at) = (None, Some(Instant::now()));
        true
    }

    fn state(&self) -> Arc<Mutex<TokenState>> {
        TOKENS.get_with(self.key, Arc::default)
    }

    async fn renew(&self) -> (Result<String, String>, Instant) {
        let started = Instant::now();
        match self.fetch().await {
            Ok((token, lifetime)) => {
                metrics::oauth_token_fetch("ok");
                (
                    Ok(token),
                    started + lifetime.saturating_sub(RENEWAL_MARGIN).max(lifetime / 2),
                )
            }
            Err(reason) => {
                metrics::oauth_token_fetch("failed");
                let (tenant, client_id) = (self.tenant, &self.client.client_id);
                tracing::warn!(%tenant, client_id, reason, "failed to obtain an OAuth access token");
                (Err(reason), Instant::now() + FAILURE_TTL)
            }
        }
    }

    async fn fetch(&self) -> Result<(String, Duration), String> {
        check_destination(&self.secret, &self.client.token_url)?;
        let response = self.request_token().await.map_err(|error| error.to_string())?;
        let status = response.status();
        let body = read_limited(response, RESPONSE_MAX_BYTES).await?;
        parse_response(status, &serde_json::from_slice(&body).unwrap_or_default())
    }

    async fn request_token(&self) -> Result<Response, EgressError> {
        let client = &self.client;
        let (id, secret) = (client.client_id.as_str(), self.secret.value.as_str());
        let mut form = vec![("grant_type", "client_credentials")];
        form.extend(client.scope.as_deref().map(|scope| ("scope", scope)));
        form.extend(
            client
                .parameters
                .iter()
                .map(|(name, value)| (name.as_str(), value.as_str())),
        );
        let mut request = self.egress.request(Method::POST, &client.token_url)?;
        match client.auth_method {
            OAuthClientAuthMethod::ClientSecretBasic => {
                request = request.basic_auth(
                    utf8_percent_encode(id, IN_ADDRESSES),
                    Some(utf8_percent_encode(secret, IN_ADDRESSES)),
                );
            }
            OAuthClientAuthMethod::ClientSecretPost => form.extend([("client_id", id), ("client_secret", secret)]),
        }
        let request = request.timeout(REQUEST_TIMEOUT).header(ACCEPT, "application/json");
        Ok(request.form(&form).send().await?)
    }
}

/// Returns the token and its lifetime. Unlike RFC 6749, it accepts `expires_in` as a string and a missing `token_type`.
fn parse_response(status: StatusCode, body: &Value) -> Result<(String, Duration), String> {
    if let Some(code) = ERROR_CODES.iter().find(|code| body["error"] == **code) {
        return Err(format!("the token endpoint returned `{code}`"));
    }
    if !status.is_success() {
        return Err(format!("the token endpoint returned {status}"));
    }
    let is_bearer = body["token_type"]
        .as_str()
        .is_none_or(|kind| kind.eq_ignore_ascii_case("bearer"));
    let token = body["access_token"].as_str().unwrap_or_default();
    if !is_bearer || token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err("the token endpoint's response contains no bearer token".to_owned());
    }
    let expires_in = &body["expires_in"];
    let seconds = expires_in.as_u64().or_else(|| expires_in.as_str()?.parse().ok());
    let lifetime = seconds
        .filter(|seconds| *seconds > 0)
        .map_or(DEFAULT_LIFETIME, Duration::from_secs);
    Ok((token.to_owned(), lifetime.min(LIFETIME_MAX)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lifetimes_are_read_leniently_and_capped() {
        for (expires_in, seconds) in [
            (json!(90), 90),
            (json!("3599"), 3_599),
            (json!(null), 600),
            (json!(u64::MAX), 86_400),
        ] {
            let parsed = parse_response(
                StatusCode::OK,
                &json!({ "access_token": "t", "expires_in": expires_in }),
            );
            assert_eq!(parsed, Ok(("t".to_owned(), Duration::from_secs(seconds))));
        }
    }

    #[test]
    fn unusable_responses_are_not_quoted() {
        for (status, body) in [
            (
                StatusCode::OK,
                json!({ "access_token": "sesame", "token_type": "DPoP" }),
            ),
            (StatusCode::OK, json!({ "access_token": "sesame\n" })),
            (StatusCode::OK, json!("sesame")),
            (
                StatusCode::BAD_REQUEST,
                json!({ "error": "sesame", "access_token": "t" }),
            ),
        ] {
            assert!(!parse_response(status, &body).unwrap_err().contains("sesame"));
        }
    }
}
