//! The formats of session cookies, session tokens and API keys, and their verification against the cluster metadata.
//!
//! Each credential names its tenant, so a lookup never touches another tenant's data. A session token is a JWT that is
//! signed with its session's own key. That key is not among the tenant's token keys, so no tenant can read or replace it.

mod access_token;

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation};
use protocol::access::Permissions;
use routing::ids::{AgentId, Millis, SessionId, TenantId};
use runtime::problem::Problem;
use runtime::secrets::random_secret;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

pub use self::access_token::{ACCESS_TOKEN_PREFIX, issue_access_token};
use super::auth::TOKEN_MAX_BYTES;
use super::backend::Backend;
use super::sign_in_policy::SecondFactorStatus;
use crate::metadata::accounts::{Accounts, ApiKey, Session, TokenHash};

/// The prefix of every tenant API key, by which secret scanners can recognize one.
pub const API_KEY_PREFIX: &str = "kaiwa_";
/// The lifetime of a session token, in milliseconds.
const SESSION_TOKEN_TTL_MS: Millis = 15 * 60_000;
/// The `typ` header of a session token.
const SESSION_TOKEN_TYPE: &str = "kaiwa-session+jwt";

/// A session that has been authenticated.
#[derive(Clone, Debug)]
pub struct VerifiedSession {
    /// The session's tenant.
    pub tenant: TenantId,
    /// The stored session.
    pub session: Arc<Session>,
}

/// An API key that has been authenticated.
#[derive(Clone, Debug)]
pub struct VerifiedApiKey {
    /// The key's tenant.
    pub tenant: TenantId,
    /// The stored key.
    pub key: Arc<ApiKey>,
    /// The time until which the presented secret is valid, in Unix milliseconds.
    pub valid_until_ms: Millis,
    /// The most that the presented credential permits. Only an access token narrows the key's own scopes.
    pub scopes: Permissions,
}

#[derive(Serialize, Deserialize)]
struct SessionClaims {
    tenant: TenantId,
    sub: AgentId,
    sid: SessionId,
    exp: u64,
}

impl VerifiedSession {
    /// Returns whether the session has the second factor that its workspace may require.
    pub fn second_factor_status(&self, backend: &dyn Backend) -> SecondFactorStatus {
        SecondFactorStatus::of(backend, self.tenant, self.session.agent, self.session.method)
    }

    /// Returns the value that requests with this session's cookie must send in `X-CSRF-Token`.
    pub fn csrf_token(&self) -> String {
        let digest = Sha256::new_with_prefix("csrf:").chain_update(&self.session.signing_key);
        URL_SAFE_NO_PAD.encode(digest.finalize())
    }

    /// Issues a short-lived bearer token that is valid only while the session lasts. Returns it with its expiry time in
    /// Unix milliseconds.
    ///
    /// # Errors
    /// Returns `encryption_key_unavailable` (503) if this node lacks the operator's key, and `internal` (500) if signing
    /// fails.
    pub fn issue_token(&self, backend: &dyn Backend, now_ms: Millis) -> Result<(String, Millis), Problem> {
        // Activity moves the end of a session with an idle timeout, which must not leave its token behind.
        let end_ms = match backend.metadata().sign_in_policy(self.tenant).idle_timeout_minutes {
            Some(_) => Millis::MAX,
            None => self.session.expires_at_ms,
        };
        let claims = SessionClaims {
            tenant: self.tenant,
            sub: self.session.agent,
            sid: self.session.id,
            exp: end_ms.min(now_ms + SESSION_TOKEN_TTL_MS) / 1_000,
        };
        let mut header = Header::new(Algorithm::HS256);
        header.typ = Some(SESSION_TOKEN_TYPE.to_owned());
        let key = EncodingKey::from_secret(self.signing_key(backend)?.as_bytes()).map_err(|_| Problem::internal())?;
        let token = jsonwebtoken::encode(&header, &claims, &key).map_err(|_| Problem::internal())?;
        Ok((token, claims.exp * 1_000))
    }

    fn signing_key(&self, backend: &dyn Backend) -> Result<String, Problem> {
        Ok(backend
            .unsealer()
            .data_key(self.tenant)?
            .unseal(&self.session.signing_key)?)
    }
}

/// Generates the value of a session's cookie.
pub fn new_cookie_value(tenant: TenantId, session: SessionId) -> String {
    format!("{tenant}.{session}.{}", random_secret())
}

/// Generates the secret of an API key.
pub fn new_api_key_secret(tenant: TenantId) -> String {
    format!("{API_KEY_PREFIX}{:032x}_{}", { tenant.0 }, random_secret())
}

/// Returns whether a bearer credential has the form of a session token. It does not verify it.
pub fn is_session_token(bearer: &str) -> bool {
    bearer.len() <= TOKEN_MAX_BYTES
        && jsonwebtoken::decode_header(bearer).is_ok_and(|header| header.typ.as_deref() == Some(SESSION_TOKEN_TYPE))
}

/// Returns whether a bearer credential has the form of a tenant's API key or of its access token. It does not verify it.
pub fn is_api_key(bearer: &str) -> bool {
    bearer.starts_with(ACCESS_TOKEN_PREFIX) || tenant_of_api_key(bearer).is_some()
}

fn tenant_of_api_key(secret: &str) -> Option<TenantId> {
    let (digits, _) = secret.strip_prefix(API_KEY_PREFIX)?.split_once('_')?;
    format!("{}_{digits}", TenantId::PREFIX).parse().ok()
}

fn session_expired() -> Problem {
    runtime::metrics::auth_failure("session_ended");
    Problem::unauthenticated("session_expired", "the session has ended: sign in again")
}

fn invalid_token() -> Problem {
    runtime::metrics::auth_failure("bad_signature");
    Problem::unauthenticated("token_invalid", "the session token is invalid")
}

fn invalid_api_key() -> Problem {
    runtime::metrics::auth_failure("unknown_api_key");
    Problem::unauthenticated("api_key_invalid", "the API key is unknown, expired or revoked")
}

/// Looks something up, and tries again with current metadata if it is missing, because another node may have just
/// created it. Refreshes are shared and spaced out, so a flood of invalid credentials cannot multiply them.
async fn find<T>(backend: &dyn Backend, look_up: impl Fn(&Accounts) -> Option<T>) -> Result<Option<T>, Problem> {
    if let Some(found) = look_up(&backend.metadata().accounts) {
        return Ok(Some(found));
    }
    backend.refresh_metadata().await?;
    Ok(look_up(&backend.metadata().accounts))
}

/// Returns a session that this node has already authenticated, if it has not ended since. It checks no secret.
///
/// # Errors
/// Returns `session_expired` (401) if the session has ended.
pub fn local_session(
    backend: &dyn Backend,
    tenant: TenantId,
    id: SessionId,
    now_ms: Millis,
) -> Result<VerifiedSession, Problem> {
    let session = backend.metadata().accounts.session(tenant, id).cloned();
    let session = session.filter(|session| now_ms < session.expires_at_ms);
    let session = session.ok_or_else(session_expired)?;
    Ok(VerifiedSession { tenant, session })
}

/// Like [`local_session`], but refreshes the metadata if this node does not know the session.
///
/// # Errors
/// Returns `session_expired` (401) if the session has ended, and 503 if that cannot be determined.
pub async fn live_session(
    backend: &dyn Backend,
    tenant: TenantId,
    id: SessionId,
    now_ms: Millis,
) -> Result<VerifiedSession, Problem> {
    find(backend, |accounts| accounts.session(tenant, id).cloned()).await?;
    local_session(backend, tenant, id, now_ms)
}

/// Verifies the value of a session cookie.
///
/// # Errors
/// Returns `session_expired` (401) if the value belongs to no current session, and 503 if that cannot be determined.
pub async fn verify_cookie(backend: &dyn Backend, value: &str, now_ms: Millis) -> Result<VerifiedSession, Problem> {
    let (tenant, id) = session_of_cookie(value).ok_or_else(session_expired)?;
    let verified = live_session(backend, tenant, id, now_ms).await?;
    if verified.session.cookie_hash != TokenHash::of(value) {
        return Err(session_expired());
    }
    Ok(verified)
}

fn session_of_cookie(value: &str) -> Option<(TenantId, SessionId)> {
    let mut fields = value.split('.');
    Some((fields.next()?.parse().ok()?, fields.next()?.parse().ok()?))
}

/// Verifies a token from [`VerifiedSession::issue_token`].
///
/// # Errors
/// Returns `session_expired`, `token_expired` or `token_invalid` (401), and 503 if the session cannot be looked up
/// or its key cannot be decrypted.
pub async fn verify_session_token(
    backend: &dyn Backend,
    token: &str,
    now_ms: Millis,
) -> Result<VerifiedSession, Problem> {
    // The claims select the key, and are trusted only after that key has verified them.
    let claims: SessionClaims = unverified_claims(token).ok_or_else(invalid_token)?;
    let verified = live_session(backend, claims.tenant, claims.sid, now_ms).await?;
    let key = DecodingKey::from_secret(verified.signing_key(backend)?.as_bytes()).map_err(|_| invalid_token())?;
    let mut validation = Validation::new(Algorithm::HS256);
    // The expiry is compared with the cluster's clock below, not with this machine's.
    validation.validate_exp = false;
    jsonwebtoken::decode::<SessionClaims>(token, &key, &validation).map_err(|_| invalid_token())?;
    if claims.exp.saturating_mul(1_000) <= now_ms {
        runtime::metrics::auth_failure("expired");
        return Err(Problem::unauthenticated("token_expired", "the token has expired"));
    }
    Ok(verified)
}

fn unverified_claims<T: DeserializeOwned>(token: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?).ok()
}

/// Verifies the secret of a tenant's API key, or an access token that was issued for one.
///
/// # Errors
/// Returns `api_key_invalid` (401) for an invalid secret, `token_invalid` or `token_expired` (401) for an invalid
/// token, and 503 if that cannot be determined.
pub async fn verify_api_key(backend: &dyn Backend, secret: &str, now_ms: Millis) -> Result<VerifiedApiKey, Problem> {
    if let Some(jwt) = secret.strip_prefix(ACCESS_TOKEN_PREFIX) {
        return Box::pin(access_token::verify(backend, jwt, now_ms)).await;
    }
    let tenant = tenant_of_api_key(secret).ok_or_else(invalid_api_key)?;
    let hash = TokenHash::of(secret);
    let found = find(backend, |accounts| {
        accounts.api_keys(tenant).find_map(|key| {
            Some(VerifiedApiKey {
                tenant,
                valid_until_ms: key.valid_until(&hash)?,
                key: Arc::clone(key),
                scopes: Permissions::ALL,
            })
        })
    });
    let found = found.await?.filter(|found| now_ms < found.valid_until_ms);
    found.ok_or_else(invalid_api_key)
}
