//! Staff signs in with their company's account: OpenID Connect, by an authorization code with PKCE (RFC 7636).
//!
//! ```text
//!   /v1/login?tenant=…  ──►  provider  ──►  /v1/login/callback?code=…  ──►  /workspace#token=…
//!          └── cookie: what this browser has begun ──┘  code → ID token → agent and role → token of ours
//! ```
//!
//! Any node may finish what another has begun: the browser keeps it. The token is like every other of the tenant, and signed with a key
//! of its own ([`login_key_id`]); whoever removes the login removes the key, and everybody who came by it is gone. Where the provider lets it be renewed, it is
//! short ([`LoginSession`]).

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

/// Each question to a provider.
const PROVIDER_TIMEOUT: Duration = Duration::from_secs(10);
/// As long as somebody may take to type a password.
pub const ATTEMPT_TTL_S: u64 = 600;
/// How long a provider's description and keys are believed.
const METADATA_TTL: Duration = Duration::from_secs(300);
/// Questions to providers at a time: whoever asks us must not use up the connections of the node.
const CONCURRENT_REQUESTS_MAX: usize = 32;
/// Clocks of different companies.
const LEEWAY_S: u64 = 60;

/// Id of the key that signs the tokens of a tenant's logins.
pub fn login_key_id(tenant: TenantId) -> String {
    format!("login.{tenant}")
}

/// What a browser has begun, and brings back.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LoginAttempt {
    tenant: TenantId,
    /// Until when it may be finished, Unix seconds.
    exp: u64,
    /// Where the provider sends them back to: it must be the same in both steps.
    back: String,
    state: String,
    nonce: String,
    verifier: String,
}

impl SignedToken for LoginAttempt {}

/// Why somebody is not signed in.
#[derive(Debug, thiserror::Error)]
pub enum LoginError {
    /// Nothing of it, or another one, was begun in this browser.
    #[error("this sign-in was not begun in this browser, or too long ago: begin again")]
    InvalidState,
    /// The provider says no.
    #[error("{0}")]
    Denied(String),
    /// It does not answer, or not as the standard wants it.
    #[error("the login of your company does not work: {0}")]
    Provider(String),
    /// Signed in there, and nobody here.
    #[error("{0}")]
    UnknownUser(String),
}

/// What is needed of the provider's own description.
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
    /// Not always with a renewal.
    id_token: Option<String>,
    access_token: String,
    refresh_token: Option<String>,
}

/// Somebody is signed in.
pub struct SignedIn {
    /// For the desk.
    pub token: String,
    /// To get another one; without it the token lasts as long as the sign-in.
    pub session: Option<LoginSession>,
}

type IdTokenClaims = Map<String, Value>;

/// What providers say of themselves, by issuer, and since when.
type MetadataCache = HashMap<String, (Instant, Arc<ProviderMetadata>)>;

/// Signs staff in. Cheap to clone.
#[derive(Clone, Debug)]
pub struct OidcClient {
    /// Made when somebody signs in: the certificates of the machine take their time.
    http: Arc<OnceCell<reqwest::Client>>,
    audience: String,
    issuer: Option<String>,
    scheme: &'static str,
    metadata: Arc<Mutex<MetadataCache>>,
    permits: Arc<Semaphore>,
}

impl OidcClient {
    /// Tokens will be for `audience`, and from `issuer` if the node wants one named. Browsers reach this node by `scheme`.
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

    /// Whether cookies may travel by HTTPS alone.
    pub fn is_secure(&self) -> bool {
        self.scheme == "https"
    }

    /// Where the client of a request reaches this node, without a slash at the end; `None`: it names no host.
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

    /// Where to send the browser, and what it has to keep. `back` is where the provider sends it then.
    ///
    /// # Errors
    /// The provider cannot be asked.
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
        // Without it many providers renew nothing.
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

    /// For whom the provider has sent back with `code`.
    ///
    /// # Errors
    /// What was begun is not this, the provider's answer proves nobody, or who it is may not work here.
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
            return Err(LoginError::Provider("it sent no ID token".to_owned()));
        }
        let until_s = unix_now_s() + u64::from(login.session_hours) * 3_600;
        let (subject, role) = self.who(&provider, login, &tokens, Some(&attempt.nonce)).await?;
        let session = tokens.refresh_token.map(|refresh_token| LoginSession {
            refresh_token,
            subject: subject.clone(),
            until_s,
        });
        // What no browser would keep cannot be asked with again.
        let session = session.filter(|session| session.seal(attempt.tenant, key).is_some());
        let token = self.token((attempt.tenant, key), (subject, role), session.is_some(), until_s)?;
        Ok(SignedIn { token, session })
    }

    /// Another token, if the provider still vouches for them.
    ///
    /// # Errors
    /// It does not, or they may not work here any more.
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
                "this was the sign-in of {}",
                session.subject
            )));
        }
        let token = self.token((tenant, key), (subject, role), true, session.until_s)?;
        // Many providers give another one each time, and take the old one no more.
        let refresh_token = tokens.refresh_token.unwrap_or(session.refresh_token);
        let session = Some(LoginSession {
            refresh_token,
            ..session
        });
        Ok(SignedIn { token, session })
    }

    /// Whom the provider vouches for.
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
        // Some providers tell only whom they signed in, and the rest when they are asked for it.
        if let Some(endpoint) = &provider.userinfo_endpoint
            && wanted.iter().any(|name| !claims.contains_key(*name))
        {
            let more: IdTokenClaims = self
                .ask(self.http().await?.get(endpoint).bearer_auth(&tokens.access_token))
                .await?;
            if tokens.id_token.is_some() && more.get("sub") != claims.get("sub") {
                return Err(LoginError::Provider("it told of somebody else".to_owned()));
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
            let why = format!("it calls itself {}, and not {}", provider.issuer, login.issuer);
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
            // What it must know when it does not say what it knows.
            Some(secret) if methods.is_empty() || knows("client_secret_basic") => {
                // Both are encoded like a form before they are put together (RFC 6749, 2.3.1).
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
                "too many sign in at once: try again in a moment".to_owned(),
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
            .map_err(|error| LoginError::Provider(format!("its answer is not readable: {error}")))
    }
}

/// A text as forms, queries and the fragments of our pages have it.
pub(crate) fn form_encode(text: &str) -> String {
    reqwest::Url::parse_with_params("a:", [(text, "")])
        .ok()
        .and_then(|url| Some(url.query()?.trim_end_matches('=').to_owned()))
        .unwrap_or_default()
}

/// The claims of an ID token that the provider has signed, for us, for this attempt if it is the first (OpenID Connect Core 1.0, 3.1.3.7).
fn verify_id_token(
    token: &str,
    keys: &JwkSet,
    login: &Login,
    nonce: Option<&str>,
) -> Result<IdTokenClaims, LoginError> {
    let wrong = |why: String| LoginError::Provider(format!("its ID token is not accepted: {why}"));
    let header = decode_header(token).map_err(|error| wrong(error.to_string()))?;
    let fits = |kid: &Option<String>| header.kid.is_none() || *kid == header.kid;
    // Never a shared secret: whoever knows ours could sign for everybody.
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
    let mut why = "its key is not among those of the provider".to_owned();
    let claims = candidates.find_map(|key| {
        let claims = DecodingKey::from_jwk(key).and_then(|key| decode::<IdTokenClaims>(token, &key, &validation));
        claims.map_err(|error| why = error.to_string()).ok()
    });
    let claims = claims.ok_or_else(|| wrong(why))?.claims;
    let text = |name| claims.get(name).and_then(Value::as_str);
    if nonce.is_some() && text("nonce") != nonce {
        return Err(wrong("it is of another sign-in".to_owned()));
    }
    if text("azp").is_some_and(|party| party != login.client_id) {
        return Err(wrong("it is for another application".to_owned()));
    }
    Ok(claims)
}

/// Some providers write truth as a text.
fn is_true(value: &Value) -> bool {
    value.as_bool().unwrap_or(value.as_str() == Some("true"))
}

/// The agent's name or id, and what they are here.
fn who(claims: &IdTokenClaims, login: &Login) -> Result<(String, Role), LoginError> {
    let Some(subject) = claims.get(&login.agent_claim).and_then(Value::as_str) else {
        let why = format!(
            "it does not tell `{}` of you, by which agents are known here",
            login.agent_claim
        );
        return Err(LoginError::Provider(why));
    };
    // Who may write any address there could be anybody here.
    if login.agent_claim == "email" && claims.get("email_verified").is_some_and(|verified| !is_true(verified)) {
        return Err(LoginError::UnknownUser(format!(
            "{subject} is an address that nobody has confirmed"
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
    let why = format!("{subject} is in none of the groups that may work here");
    Err(LoginError::UnknownUser(why))
}
