//! The OpenID Connect exchange with a tenant's identity provider.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use engine::AppState;
use openidconnect::core::{
    CoreAuthenticationFlow, CoreClient, CoreClientAuthMethod, CoreGenderClaim, CoreIdToken, CoreIdTokenVerifier,
    CoreProviderMetadata,
};
use openidconnect::{
    AdditionalClaims, AuthType, AuthorizationCode, ClaimsVerificationError, ClientId, ClientSecret, CsrfToken,
    EndpointMaybeSet, EndpointNotSet, EndpointSet, IssuerUrl, Nonce, OAuth2TokenResponse as _, PkceCodeChallenge,
    PkceCodeVerifier, RedirectUrl, Scope, SignatureVerificationError, SubjectIdentifier, TokenResponse as _,
    UserInfoClaims,
};
use protocol::login::Login;
use runtime::metrics;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::attempt::Attempt;
use super::discovery::Discovery;
use super::error::SsoError;
use super::http::HttpClient;

/// The maximum number of a tenant's sign-ins that use its provider at once, and how long others wait for their turn.
const CONCURRENT_MAX: usize = 32;
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

type Client =
    CoreClient<EndpointSet, EndpointNotSet, EndpointNotSet, EndpointNotSet, EndpointMaybeSet, EndpointMaybeSet>;

/// Claims by name. The settings choose which ones matter.
pub(super) type Claims = Map<String, Value>;

#[derive(Debug, Serialize, Deserialize)]
struct OtherClaims {
    #[serde(flatten)]
    claims: Claims,
}

impl AdditionalClaims for OtherClaims {}

/// A user whom the provider has authenticated.
pub(super) struct User {
    pub(super) subject: String,
    pub(super) claims: Claims,
}

/// One tenant's connection to its provider.
pub(super) struct Provider {
    discovery: Discovery<CoreProviderMetadata>,
    permits: Semaphore,
}

impl Default for Provider {
    fn default() -> Self {
        Self {
            discovery: Discovery::default(),
            permits: Semaphore::new(CONCURRENT_MAX),
        }
    }
}

impl Provider {
    /// Returns the URL at which the user signs in.
    pub(super) async fn authorization_url(
        &self,
        state: &AppState,
        login: &Login,
        attempt: &Attempt,
    ) -> Result<String, SsoError> {
        let _permit = self.permit().await?;
        let http = HttpClient::new(&state.egress, &login.issuer);
        let metadata = self.metadata(&http, &login.issuer, false).await?;
        let mut scopes = vec!["email", "profile"];
        // Some providers return groups only for this scope, and others reject scopes that they do not know.
        let mut supported = metadata.scopes_supported().into_iter().flatten();
        if login.uses_groups() && supported.any(|scope| scope.as_str() == "groups") {
            scopes.push("groups");
        }
        let (csrf, nonce) = (CsrfToken::new(attempt.state.clone()), Nonce::new(attempt.nonce.clone()));
        let verifier = PkceCodeVerifier::new(attempt.verifier.clone());
        let client = client(state, login, None, metadata.clone())?;
        let (url, _, _) = client
            .authorize_url(CoreAuthenticationFlow::AuthorizationCode, move || csrf, move || nonce)
            .add_scopes(scopes.into_iter().map(|scope| Scope::new(scope.to_owned())))
            .set_pkce_challenge(PkceCodeChallenge::from_code_verifier_sha256(&verifier))
            .url();
        // A page navigates to this URL when it links an account, which would run a `javascript:` URL.
        if !matches!(url.scheme(), "https" | "http") {
            return Err(SsoError::Provider(
                "the authorization endpoint is not an HTTP URL".to_owned(),
            ));
        }
        Ok(url.into())
    }

    /// Exchanges an authorization code, and returns the user whom the verified ID token names.
    pub(super) async fn authenticate(
        &self,
        state: &AppState,
        (login, secret): (&Login, Option<String>),
        attempt: &Attempt,
        code: String,
    ) -> Result<User, SsoError> {
        let _permit = self.permit().await?;
        let http = HttpClient::new(&state.egress, &login.issuer);
        let metadata = self.metadata(&http, &login.issuer, false).await?;
        let client = client(state, login, secret, metadata.clone())?;
        let exchange = client.exchange_code(AuthorizationCode::new(code));
        let exchange = exchange.map_err(SsoError::provider)?;
        let exchange = exchange.set_pkce_verifier(PkceCodeVerifier::new(attempt.verifier.clone()));
        let tokens = exchange.request_async(&http).await.map_err(SsoError::provider)?;
        let invalid = |reason: &str| SsoError::InvalidToken(reason.to_owned());
        let id_token = tokens.id_token().ok_or_else(|| invalid("it is missing"))?;

        let mut verified = verify(id_token, &metadata, login, attempt);
        if matches!(
            verified,
            Err(ClaimsVerificationError::SignatureVerification(
                SignatureVerificationError::NoMatchingKey
            ))
        ) {
            let metadata = self.metadata(&http, &login.issuer, true).await?;
            verified = verify(id_token, &metadata, login, attempt);
        }
        let subject = verified.map_err(|error| invalid(&error.to_string()))?;
        let mut claims = payload(id_token).ok_or_else(|| invalid("its payload is not an object"))?;

        if lacks_claims(&claims, login) && metadata.userinfo_endpoint().is_some() {
            let expected = SubjectIdentifier::new(subject.clone());
            let request = client.user_info(tokens.access_token().clone(), Some(expected));
            let request = request.map_err(SsoError::provider)?;
            let info: UserInfoClaims<OtherClaims, CoreGenderClaim> =
                request.request_async(&http).await.map_err(SsoError::provider)?;
            if let Ok(Value::Object(info)) = serde_json::to_value(info) {
                merge(&mut claims, info);
            }
        }
        Ok(User { subject, claims })
    }

    /// Waits for one of the tenant's turns to use its provider.
    pub(super) async fn permit(&self) -> Result<SemaphorePermit<'_>, SsoError> {
        let permit = tokio::time::timeout(QUEUE_TIMEOUT, self.permits.acquire()).await;
        permit.ok().and_then(Result::ok).ok_or_else(|| {
            metrics::rate_limited("sso");
            SsoError::RateLimited
        })
    }

    /// Returns the discovery document with the signing keys. Concurrent callers share one fetch.
    async fn metadata(
        &self,
        http: &HttpClient,
        issuer: &str,
        is_key_unknown: bool,
    ) -> Result<CoreProviderMetadata, SsoError> {
        let fetch = Box::pin(discover(http, issuer));
        self.discovery.get(issuer, is_key_unknown, fetch).await
    }
}

async fn discover(http: &HttpClient, issuer: &str) -> Result<CoreProviderMetadata, SsoError> {
    let issuer = IssuerUrl::new(issuer.to_owned()).map_err(SsoError::provider)?;
    let metadata = CoreProviderMetadata::discover_async(issuer, http).await;
    metadata.map_err(SsoError::provider)
}

fn client(
    state: &AppState,
    login: &Login,
    secret: Option<String>,
    metadata: CoreProviderMetadata,
) -> Result<Client, SsoError> {
    let auth_type = match metadata.token_endpoint_auth_methods_supported() {
        Some(methods) if !methods.is_empty() && !methods.contains(&CoreClientAuthMethod::ClientSecretBasic) => {
            AuthType::RequestBody
        }
        _ => AuthType::BasicAuth,
    };
    let redirect = RedirectUrl::new(format!("{}/v1/login/callback", state.public_url));
    let redirect = redirect.map_err(|error| SsoError::Unavailable(format!("`auth.public_url` is invalid: {error}")))?;
    let id = ClientId::new(login.client_id.clone());
    let client: Client = CoreClient::from_provider_metadata(metadata, id, secret.map(ClientSecret::new));
    Ok(client.set_auth_type(auth_type).set_redirect_uri(redirect))
}

/// Validates an ID token (OpenID Connect Core 1.0, section 3.1.3.7) and returns its subject.
fn verify(
    token: &CoreIdToken,
    metadata: &CoreProviderMetadata,
    login: &Login,
    attempt: &Attempt,
) -> Result<String, ClaimsVerificationError> {
    // A verifier without the client secret refuses symmetric signatures, which the settings' author could forge.
    let id = ClientId::new(login.client_id.clone());
    let verifier = CoreIdTokenVerifier::new_public_client(id, metadata.issuer().clone(), metadata.jwks().clone())
        .set_allowed_algs(metadata.id_token_signing_alg_values_supported().clone())
        .set_other_audience_verifier_fn(|_| true);
    let claims = token.claims(&verifier, &Nonce::new(attempt.nonce.clone()))?;
    // The library leaves `azp` to its caller.
    let is_ours = match claims.authorized_party() {
        Some(party) => party.as_str() == login.client_id,
        None => claims.audiences().len() == 1,
    };
    if !is_ours {
        let reason = "`azp` does not name this client";
        return Err(ClaimsVerificationError::InvalidAudience(reason.to_owned()));
    }
    match claims.subject().as_str() {
        subject if (1..=255).contains(&subject.len()) => Ok(subject.to_owned()),
        _ => Err(ClaimsVerificationError::InvalidSubject(
            "it must have 1 to 255 bytes".to_owned(),
        )),
    }
}

/// Returns all claims of a token that has been verified, including those that the library does not know.
fn payload(token: &CoreIdToken) -> Option<Claims> {
    let json = URL_SAFE_NO_PAD.decode(token.to_string().split('.').nth(1)?).ok()?;
    serde_json::from_slice(&json).ok()
}

fn lacks_claims(claims: &Claims, login: &Login) -> bool {
    let lacks = |name: &str| !claims.contains_key(name);
    let proof = login.external_id_claim.as_deref().unwrap_or("email_verified");
    lacks(&login.agent_claim)
        || (login.uses_groups() && lacks(&login.groups_claim))
        || (login.matches_email() && lacks("email_verified") && lacks(proof))
}

/// Adds the claims from the UserInfo endpoint that the ID token lacks.
fn merge(claims: &mut Claims, mut info: Claims) {
    // `email_verified` vouches only for the address that it came with.
    if !claims.contains_key("email") {
        claims.remove("email_verified");
    } else if claims.get("email") != info.get("email") {
        info.remove("email_verified");
    }
    for (name, value) in info {
        claims.entry(name).or_insert(value);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn verification_applies_only_to_its_own_address() {
        let verified = |token: Value, info: Value| {
            let mut claims: Claims = serde_json::from_value(token).unwrap();
            merge(&mut claims, serde_json::from_value(info).unwrap());
            claims.contains_key("email_verified")
        };
        let ann = json!({"email": "ann@example.org", "email_verified": true});
        assert!(verified(json!({}), ann.clone()));
        assert!(verified(json!({"email": "ann@example.org"}), ann.clone()));
        assert!(!verified(json!({"email": "eve@example.org"}), ann));
        assert!(!verified(
            json!({"email_verified": true}),
            json!({"email": "eve@example.org"})
        ));
    }
}
