//! OAuth access tokens, which stand in for an API key for up to an hour.
//!
//! A token is a prefixed JWT and is not stored. Its signing key is derived from the tenant's data key and the hash of
//! the secret that obtained it, so the token stops working together with that secret.

use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation};
use protocol::access::Permissions;
use routing::ids::{ApiKeyId, Millis, TenantId};
use runtime::encryption::DataKey;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{Backend, TOKEN_MAX_BYTES, TokenHash, VerifiedApiKey, find, unverified_claims};

/// The prefix of every access token.
pub const ACCESS_TOKEN_PREFIX: &str = "kaiwa_at_";
const TTL_MS: Millis = 3_600_000;

#[derive(Serialize, Deserialize)]
struct Claims {
    tenant: TenantId,
    client_id: ApiKeyId,
    scopes: Permissions,
    exp: u64,
}

/// Sealing is deterministic, so every node derives the same key.
fn signing_key(data_key: &DataKey, secret: &TokenHash) -> String {
    data_key.seal(&json!(["access token", secret]).to_string())
}

/// Issues a token with `scopes` for a key that was verified with `secret`. Returns it with its lifetime in seconds.
///
/// # Errors
/// Returns 503 if the tenant's data key is unavailable, and `internal` (500) if signing fails.
pub async fn issue_access_token(
    backend: &dyn Backend,
    verified: &VerifiedApiKey,
    secret: &str,
    scopes: Permissions,
    now_ms: Millis,
) -> Result<(String, u64), Problem> {
    let lifetime_ms = verified.valid_until_ms.saturating_sub(now_ms).min(TTL_MS);
    let claims = Claims {
        tenant: verified.tenant,
        client_id: verified.key.id,
        scopes,
        exp: (now_ms + lifetime_ms).div_ceil(1_000),
    };
    let data_key = backend.ensure_data_key(verified.tenant).await?;
    let key = EncodingKey::from_secret(signing_key(&data_key, &TokenHash::of(secret)).as_bytes());
    let jwt = key.and_then(|key| jsonwebtoken::encode(&Header::new(Algorithm::HS256), &claims, &key));
    let jwt = jwt.map_err(|_| Problem::internal())?;
    Ok((format!("{ACCESS_TOKEN_PREFIX}{jwt}"), lifetime_ms / 1_000))
}

fn invalid() -> Problem {
    runtime::metrics::auth_failure("unknown_api_key");
    Problem::unauthenticated(
        "token_invalid",
        "the access token is invalid, or its API key was revoked or rotated",
    )
}

/// Verifies the part of an access token after its prefix.
pub(super) async fn verify(backend: &dyn Backend, jwt: &str, now_ms: Millis) -> Result<VerifiedApiKey, Problem> {
    if jwt.len() > TOKEN_MAX_BYTES {
        return Err(invalid());
    }
    // The claims select the key, and are trusted only after that key has verified them.
    let Claims {
        tenant,
        client_id,
        scopes,
        exp,
    } = unverified_claims(jwt).ok_or_else(invalid)?;
    let known = find(backend, |accounts| accounts.api_key(tenant, client_id).cloned()).await?;
    known.ok_or_else(invalid)?;
    let data_key = backend.ensure_data_key(tenant).await?;
    let mut validation = Validation::new(Algorithm::HS256);
    // The expiry is compared with the cluster's clock below, not with this machine's.
    validation.validate_exp = false;
    let has_signed = |secret: &TokenHash| {
        let key = DecodingKey::from_secret(signing_key(&data_key, secret).as_bytes());
        key.is_ok_and(|key| jsonwebtoken::decode::<Claims>(jwt, &key, &validation).is_ok())
    };
    let found = find(backend, |accounts| {
        let key = accounts.api_key(tenant, client_id)?;
        let mut secrets = std::iter::once(key.hash).chain(key.previous.map(|(hash, _)| hash));
        Some(VerifiedApiKey {
            tenant,
            valid_until_ms: key
                .valid_until(&secrets.find(has_signed)?)?
                .min(exp.saturating_mul(1_000)),
            key: key.clone(),
            scopes,
        })
    });
    let verified = found.await?.ok_or_else(invalid)?;
    if verified.valid_until_ms <= now_ms {
        runtime::metrics::auth_failure("expired");
        return Err(Problem::unauthenticated(
            "token_expired",
            "the access token has expired",
        ));
    }
    Ok(verified)
}
