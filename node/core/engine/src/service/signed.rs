//! Short-lived tokens, such as download links, that the cluster both signs and verifies.

use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation, decode, encode};
use protocol::token::{KeyAlgorithm, TenantKey};
use routing::ids::TenantId;
use runtime::secrets::random_secret;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A value that the cluster signs as a JWT, hands to a browser and verifies when it comes back. It must have an `exp`
/// field in Unix seconds.
pub trait SignedToken: Serialize + DeserializeOwned {
    /// Signs the value with HS256 and returns `<tenant>~<JWT>`. The prefix identifies the tenant that owns `key`.
    ///
    /// # Errors
    /// Returns an error if the value cannot be serialized or signed.
    fn sign(&self, tenant: TenantId, key: &TenantKey) -> Result<String, jsonwebtoken::errors::Error> {
        let key = EncodingKey::from_secret(key.material.as_bytes())?;
        let signed = encode(&Header::default(), self, &key)?;
        Ok(format!("{tenant}~{signed}"))
    }

    /// Verifies and decodes the JWT part of a value from [`Self::sign`]. Returns `None` if it is invalid or expired.
    fn read(signed: &str, key: &TenantKey) -> Option<Self> {
        let mut validation = Validation::new(Algorithm::HS256);
        validation.validate_aud = false;
        let key = DecodingKey::from_secret(key.material.as_bytes()).ok()?;
        decode(signed, &key, &validation).ok().map(|decoded| decoded.claims)
    }
}

/// Splits a signed value into its tenant and the JWT to pass to [`SignedToken::read`]. Returns `None` if it is
/// malformed.
pub fn tenant_of(text: &str) -> Option<(TenantId, &str)> {
    let (tenant, signed) = text.split_once('~')?;
    Some((tenant.parse().ok()?, signed))
}

/// Generates a random HS256 key for values that only the cluster signs and verifies.
pub fn new_key(kid: String) -> TenantKey {
    TenantKey {
        kid,
        algorithm: KeyAlgorithm::Hs256,
        material: random_secret(),
    }
}
