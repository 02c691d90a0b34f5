//! Single sign-on for staff, using the OpenID Connect authorization code flow with PKCE (RFC 7636).
//!
//! ```text
//! /v1/login?tenant=…  ──►  provider  ──►  /v1/login/callback?code=…  ──►  /workspace#token=…
//!        └──── cookie: signed login attempt ────┘  code → ID token → agent and role → staff token
//! ```
//!
//! The attempt's state is stored in a cookie, so any node can finish a sign-in that another node started. The result is
//! an ordinary staff token, signed with a dedicated key ([`login_key_id`]). Removing the tenant's SSO configuration
//! removes that key, which revokes all such tokens. If the provider issues a refresh token, staff tokens are
//! short-lived and are renewed through a [`LoginSession`].

mod session;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::{HeaderMap, header};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use engine::service::signed::SignedToken;
use jsonwebtoken::jwk::{AlgorithmParameters, JwkSet};
use jsonwebtoken::{DecodingKey, Validation, decode, decode_header};
use parking_lot::Mutex;
use protocol::login::Login;
use protocol::token::{Grant, Role, SigningKey, TenantKey, issue_token, unix_now_s};
use routing::ids::TenantId;
use runtime::secrets::random_secret;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use sha2::{Digest, Sha256};
use tokio::sync::{OnceCell, Semaphore};

pub use crate::oidc::session::LoginSession;

/// The timeout of each request to an identity provider.
const PROVIDER_TIMEOUT: Duration = Duration::from_secs(10);
/// The time that a user has to complete a sign-in at the identity provider, in seconds.
pub const ATTEMPT_TTL_S: u64 = 600;
/// How long a provider's discovery document is cached.
const METADATA_TTL: Duration = Duration::from_secs(300);
/// The maximum number of concurrent requests to identity providers. It keeps unauthenticated clients from exhausting
/// the node's connections.
const CONCURRENT_REQUESTS_MAX: usize = 32;
/// The clock skew tolerated when validating an ID token, in seconds.
const LEEWAY_S: u64 = 60;

/// Returns the ID of the key that signs a tenant's single sign-on tokens.
pub fn login_key_id(tenant: TenantId) -> String {
    format!("login.{tenant}")
}

/// The state of a sign-in in progress. It is stored in a signed cookie until the identity provider redirects the
/// browser back.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LoginAttempt {
    tenant: TenantId,
    /// The time at which the attempt expires, in Unix seconds.
    exp: u64,
    /// The redirect URI, which must be the same in the authorization and token requests.
    back: String,
    state: String,
    nonce: String,
    verifier: String,
}

impl SignedToken for LoginAttempt {}

/// The reason that a single sign-on attempt or renewal failed.
#[derive(Debug, thiserror::Error)]
pub enum LoginError {
    /// The callback does not match an unexpired sign-in attempt from this browser.
    #[error("this sign-in attempt has expired or was started in another browser: sign in again")]
    InvalidState,
    /// The identity provider or this node declined the sign-in, for the given reason.
    #[error("{0}")]
    Denied(String),
    /// The identity provider is unreachable, or returned an error or an invalid response.
    #[error("single sign-on with your identity provider failed: {0}")]
    Provider(String),
    /// The identity provider authenticated the user, but the user is not allowed to access this tenant.
    #[error("{0}")]
    UnknownUser(String),
}

/// The required fields of a provider's OpenID Connect discovery document.
#[derive(Debug, Deserialize)]
struct ProviderMetadata {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    userinfo_endpoint: Option<String>,
    jwks_uri: String,
    #[serde(default)]
    token_endpoint_auth_methods_supported: Vec<String>,
    #[serde(default)]
    scopes_supported: Vec<String>,
}

#[derive(Deserialize)]
struct TokenResponse {
    /// The ID token, which providers may omit from a refresh response.
    id_token: Option<String>,
    access_token: String,
    refresh_token: Option<String>,
}

/// The result of a successful sign-in or token renewal.
pub struct SignedIn {
    /// The staff token that the agent workspace authenticates with.
    pub token: String,
    /// The session for renewing the token. If `None`, the token cannot be renewed and instead lasts for the whole
    /// session duration.
    pub session: Option<LoginSession>,
}

type IdTokenClaims = Map<String, Value>;

/// A cache of OpenID Connect discovery documents and their fetch times, keyed by issuer.
type MetadataCache = HashMap<String, (Instant, Arc<ProviderMetadata>)>;

/// An OpenID Connect client that signs in staff and issues their tokens. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct OidcClient {
    /// The HTTP client, created on first use because loading the system's root certificates is slow.
    http: Arc<OnceCell<reqwest::Client>>,
    audience: String,
    issuer: Option<String>,
    scheme: &'static str,
    metadata: Arc<Mutex<MetadataCache>>,
    permits: Arc<Semaphore>,
}

impl OidcClient {
    /// Creates a client that issues staff tokens with the given `audience` and optional `issuer` claims. `scheme` is
    /// `http` or `https`, as used by browsers to reach this node.
    pub fn new(audience: String, issuer: Option<String>, scheme: &'static str) -> Self {
        Self {
            http: Arc::default(),
            audience,
            issuer,
            scheme,
            metadata: Arc::default(),
            permits: Arc::new(Semaphore::new(CONCURRENT_REQUESTS_MAX)),
        }
    }

    /// Returns whether browsers reach this node over HTTPS, in which case cookies get the `Secure` attribute.
    pub fn is_secure(&self) -> bool {
        self.scheme == "https"
    }

    /// Returns this node's origin as the client sees it, such as `https://chat.example`. Returns `None` if the request
    /// has no valid `Host` header.
    pub fn origin(&self, headers: &HeaderMap) -> Option<String> {
        let host = headers.get(header::HOST)?.to_str().ok()?;
        Some(format!("{}://{host}", self.scheme))
    }

    async fn http(&self) -> Result<&reqwest::Client, LoginError> {
        let client = async {
            reqwest::Client::builder()
                .timeout(PROVIDER_TIMEOUT)
                .redirect(reqwest::redirect::Policy::none())
                .build()
        };
        let client = self.http.get_or_try_init(|| client).await;
        client.map_err(|error| LoginError::Provider(error.to_string()))
    }

    /// Starts a sign-in. Returns the provider's authorization URL and the attempt to store in the browser. `back` is
    /// the redirect URI.
    ///
    /// # Errors
    /// Returns [`LoginError::Provider`] if the provider's discovery document is unavailable or invalid, and
    /// [`LoginError::Denied`] if too many requests to providers are in flight.
    pub async fn begin(
        &self,
        tenant: TenantId,
        login: &Login,
        back: String,
    ) -> Result<(String, LoginAttempt), LoginError> {
        let provider = self.provider(login).await?;
        let attempt = LoginAttempt {
            tenant,
            exp: unix_now_s() + ATTEMPT_TTL_S,
            back,
            state: random_secret(),
            nonce: random_secret(),
            verifier: random_secret(),
        };
        // Many providers issue a refresh token only for this scope.
        let offline = provider.scopes_supported.iter().any(|scope| scope == "offline_access");
        let scope = if offline {
            "openid email profile offline_access"
        } else {
            "openid email profile"
        };
        let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(&attempt.verifier));
        let wanted = [
            ("response_type", "code"),
            ("client_id", &login.client_id),
            ("redirect_uri", &attempt.back),
            ("scope", scope),
            ("state", &attempt.state),
            ("nonce", &attempt.nonce),
            ("code_challenge", &challenge),
            ("code_challenge_method", "S256"),
        ];
        let to = reqwest::Url::parse_with_params(&provider.authorization_endpoint, wanted);
        let to = to.map_err(|error| LoginError::Provider(error.to_string()))?;
        Ok((to.into(), attempt))
    }

    /// Completes a sign-in by exchanging the authorization `code`, and issues a staff token signed with `key`.
    ///
    /// # Errors
    /// - [`LoginError::InvalidState`] if `state` does not match the attempt.
    /// - [`LoginError::Provider`] if a request to the provider fails or its ID token is missing or invalid.
    /// - [`LoginError::UnknownUser`] if the user's email address is unverified or the user is in no allowed group.
    /// - [`LoginError::Denied`] if too many requests to providers are in flight.
    pub async fn finish(
        &self,
        attempt: &LoginAttempt,
        (state, code): (&str, &str),
        login: &Login,
        key: &TenantKey,
    ) -> Result<SignedIn, LoginError> {
        if attempt.state != state {
            return Err(LoginError::InvalidState);
        }
        let provider = self.provider(login).await?;
        let form = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &attempt.back),
            ("code_verifier", &attempt.verifier),
        ];
        let tokens = self.exchange(&provider, login, form).await?;
        if tokens.id_token.is_none() {
            return Err(LoginError::Provider("the provider returned no ID token".to_owned()));
        }
        let until_s = unix_now_s() + u64::from(login.session_hours) * 3_600;
        let (subject, role) = self.who(&provider, login, &tokens, Some(&attempt.nonce)).await?;
        let session = tokens.refresh_token.map(|refresh_token| LoginSession {
            refresh_token,
            subject: subject.clone(),
            until_s,
        });
        // A session that is too large for a cookie cannot be renewed.
        let session = session.filter(|session| session.seal(attempt.tenant, key).is_some());
        let token = self.token((attempt.tenant, key), (subject, role), session.is_some(), until_s)?;
        Ok(SignedIn { token, session })
    }

    /// Issues a new staff token using the session's refresh token. The user's identity and groups are checked again.
    ///
    /// # Errors
    /// - [`LoginError::Provider`] if the provider is unavailable, rejects the refresh token or sends an invalid
    ///   response.
    /// - [`LoginError::UnknownUser`] if the provider identifies a different user, or the user no longer has access.
    /// - [`LoginError::Denied`] if too many requests to providers are in flight.
    pub async fn renew(
        &self,
        (tenant, key): (TenantId, &TenantKey),
        session: LoginSession,
        login: &Login,
    ) -> Result<SignedIn, LoginError> {
        let provider = self.provider(login).await?;
        let form = vec![
            ("grant_type", "refresh_token"),
            ("refresh_token", &session.refresh_token),
        ];
        let tokens = self.exchange(&provider, login, form).await?;
        let (subject, role) = self.who(&provider, login, &tokens, None).await?;
        if subject != session.subject {
            return Err(LoginError::UnknownUser(format!(
                "this session belongs to {}, but the identity provider returned a different user",
                session.subject
            )));
        }
        let token = self.token((tenant, key), (subject, role), true, session.until_s)?;
        // Many providers rotate refresh tokens and invalidate the previous one.
        let refresh_token = tokens.refresh_token.unwrap_or(session.refresh_token);
        let session = Some(LoginSession {
            refresh_token,
            ..session
        });
        Ok(SignedIn { token, session })
    }

    /// Verifies the identity provider's tokens. Returns the agent's identifier (a name or an ID) and the agent's role.
    async fn who(
        &self,
        provider: &ProviderMetadata,
        login: &Login,
        tokens: &TokenResponse,
        nonce: Option<&str>,
    ) -> Result<(String, Role), LoginError> {
        let mut claims = match &tokens.id_token {
            Some(token) => {
                let keys: JwkSet = self.ask(self.http().await?.get(&provider.jwks_uri)).await?;
                verify_id_token(token, &keys, login, nonce)?
            }
            None => IdTokenClaims::new(),
        };
        let wanted = [&login.agent_claim, &login.groups_claim];
        // Some providers put only the subject in the ID token, and return the other claims from the UserInfo endpoint.
        if let Some(endpoint) = &provider.userinfo_endpoint
            && wanted.iter().any(|name| !claims.contains_key(*name))
        {
            let more: IdTokenClaims = self
                .ask(self.http().await?.get(endpoint).bearer_auth(&tokens.access_token))
                .await?;
            if tokens.id_token.is_some() && more.get("sub") != claims.get("sub") {
                return Err(LoginError::Provider(
                    "the provider's UserInfo response and ID token have different subjects".to_owned(),
                ));
            }
            more.into_iter()
                .for_each(|(name, value)| _ = claims.entry(name).or_insert(value));
        }
        who(&claims, login)
    }

    fn token(
        &self,
        (tenant, key): (TenantId, &TenantKey),
        (subject, role): (String, Role),
        is_renewed: bool,
        until_s: u64,
    ) -> Result<String, LoginError> {
        let now_s = unix_now_s();
        let life_s = if is_renewed { session::TOKEN_TTL_S } else { u64::MAX };
        let grant = Grant {
            tenant,
            role,
            subject,
            audience: self.audience.clone(),
            attributes: Default::default(),
            issuer: self.issuer.clone(),
            origin: None,
            not_before_s: now_s,
            expires_at_s: until_s.min(now_s.saturating_add(life_s)),
        };
        let token = issue_token(&key.kid, &SigningKey::Hs256(key.material.clone()), &grant);
        token.map_err(|error| LoginError::Provider(error.to_string()))
    }

    async fn provider(&self, login: &Login) -> Result<Arc<ProviderMetadata>, LoginError> {
        let known = self.metadata.lock().get(&login.issuer).cloned();
        if let Some((_, provider)) = known.filter(|(since, _)| since.elapsed() < METADATA_TTL) {
            return Ok(provider);
        }
        let url = format!(
            "{}/.well-known/openid-configuration",
            login.issuer.trim_end_matches('/')
        );
        let provider: ProviderMetadata = self.ask(self.http().await?.get(url)).await?;
        if provider.issuer != login.issuer {
            let why = format!(
                "the provider reports the issuer {}, but {} is configured",
                provider.issuer, login.issuer
            );
            return Err(LoginError::Provider(why));
        }
        let provider = Arc::new(provider);
        let described = (Instant::now(), Arc::clone(&provider));
        self.metadata.lock().insert(login.issuer.clone(), described);
        Ok(provider)
    }

    async fn exchange<'a>(
        &self,
        provider: &ProviderMetadata,
        login: &'a Login,
        mut form: Vec<(&str, &'a str)>,
    ) -> Result<TokenResponse, LoginError> {
        let methods = &provider.token_endpoint_auth_methods_supported;
        let knows = |method: &str| methods.iter().any(|known| known == method);
        let mut request = self.http().await?.post(&provider.token_endpoint);
        match &login.client_secret {
            // `client_secret_basic` is the default if the provider lists no methods.
            Some(secret) if methods.is_empty() || knows("client_secret_basic") => {
                // The ID and secret are form-encoded before they are joined (RFC 6749, section 2.3.1).
                request = request.basic_auth(form_encode(&login.client_id), Some(form_encode(secret)));
            }
            Some(secret) => form.extend([("client_id", login.client_id.as_str()), ("client_secret", secret)]),
            None => form.push(("client_id", &login.client_id)),
        }
        self.ask(request.form(&form)).await
    }

    async fn ask<T: DeserializeOwned>(&self, request: reqwest::RequestBuilder) -> Result<T, LoginError> {
        let Ok(_permit) = self.permits.try_acquire() else {
            return Err(LoginError::Denied(
                "too many sign-ins are in progress: try again in a moment".to_owned(),
            ));
        };
        let failed = |error: reqwest::Error| {
            let error = anyhow::Error::from(error.without_url());
            LoginError::Provider(format!("{error:#}"))
        };
        let answer = request
            .header("accept", "application/json")
            .send()
            .await
            .map_err(failed)?;
        let status = answer.status();
        let text = answer.text().await.map_err(failed)?;
        if !status.is_success() {
            let told: IdTokenClaims = serde_json::from_str(&text).unwrap_or_default();
            let word = |name| told.get(name).and_then(Value::as_str).unwrap_or_default();
            let why = format!("{status} {} {}", word("error"), word("error_description"));
            return Err(LoginError::Provider(why.trim_end().to_owned()));
        }
        serde_json::from_str(&text)
            .map_err(|error| LoginError::Provider(format!("failed to parse the provider's response: {error}")))
    }
}

/// Encodes `text` as `application/x-www-form-urlencoded`, for use in a form, query string or URL fragment.
pub(crate) fn form_encode(text: &str) -> String {
    reqwest::Url::parse_with_params("a:", [(text, "")])
        .ok()
        .and_then(|url| Some(url.query()?.trim_end_matches('=').to_owned()))
        .unwrap_or_default()
}

/// Validates an ID token and returns its claims (OpenID Connect Core 1.0, section 3.1.3.7). `nonce` is `None` for a
/// renewal.
fn verify_id_token(
    token: &str,
    keys: &JwkSet,
    login: &Login,
    nonce: Option<&str>,
) -> Result<IdTokenClaims, LoginError> {
    let wrong = |why: String| LoginError::Provider(format!("the provider's ID token is invalid: {why}"));
    let header = decode_header(token).map_err(|error| wrong(error.to_string()))?;
    let fits = |kid: &Option<String>| header.kid.is_none() || *kid == header.kid;
    // Reject symmetric keys, because anyone who knows the shared secret could forge tokens.
    let is_public = |algorithm: &AlgorithmParameters| !matches!(algorithm, AlgorithmParameters::OctetKey(_));
    let mut candidates = keys
        .keys
        .iter()
        .filter(|key| fits(&key.common.key_id) && is_public(&key.algorithm));
    let mut validation = Validation::new(header.alg);
    validation.leeway = LEEWAY_S;
    validation.set_audience(&[&login.client_id]);
    validation.set_issuer(&[&login.issuer]);
    validation.set_required_spec_claims(&["exp", "aud", "iss", "sub"]);
    let mut why = "its signing key is not in the provider's key set".to_owned();
    let claims = candidates.find_map(|key| {
        let claims = DecodingKey::from_jwk(key).and_then(|key| decode::<IdTokenClaims>(token, &key, &validation));
        claims.map_err(|error| why = error.to_string()).ok()
    });
    let claims = claims.ok_or_else(|| wrong(why))?.claims;
    let text = |name| claims.get(name).and_then(Value::as_str);
    if nonce.is_some() && text("nonce") != nonce {
        return Err(wrong("its nonce does not match this sign-in attempt".to_owned()));
    }
    if text("azp").is_some_and(|party| party != login.client_id) {
        return Err(wrong("it was issued to another client".to_owned()));
    }
    Ok(claims)
}

/// Returns whether a claim is `true` or `"true"`. Some providers encode booleans as strings.
fn is_true(value: &Value) -> bool {
    value.as_bool().unwrap_or(value.as_str() == Some("true"))
}

/// Maps a user's claims to an agent identifier (a name or an ID) and a role.
fn who(claims: &IdTokenClaims, login: &Login) -> Result<(String, Role), LoginError> {
    let Some(subject) = claims.get(&login.agent_claim).and_then(Value::as_str) else {
        let why = format!(
            "the provider did not return the `{}` claim, which identifies the agent",
            login.agent_claim
        );
        return Err(LoginError::Provider(why));
    };
    // An unverified address would let a user impersonate any agent.
    if login.agent_claim == "email" && claims.get("email_verified").is_some_and(|verified| !is_true(verified)) {
        return Err(LoginError::UnknownUser(format!(
            "the identity provider has not verified the email address {subject}"
        )));
    }
    let groups: Vec<&str> = match claims.get(&login.groups_claim) {
        Some(Value::Array(groups)) => groups.iter().filter_map(Value::as_str).collect(),
        Some(Value::String(group)) => vec![group],
        _ => Vec::new(),
    };
    let is_in = |wanted: &[String]| wanted.iter().any(|group| groups.contains(&group.as_str()));
    if is_in(&login.supervisors) {
        return Ok((subject.to_owned(), Role::Supervisor));
    }
    if login.agents.is_empty() || is_in(&login.agents) {
        return Ok((subject.to_owned(), Role::Agent));
    }
    let why = format!("{subject} is not a member of any group that is allowed to sign in");
    Err(LoginError::UnknownUser(why))
}
