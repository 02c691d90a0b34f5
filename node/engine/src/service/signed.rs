//! Short-lived values that the cluster signs for itself, such as download links.

use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header, Validation, decode, encode};
use protocol::token::{KeyAlgorithm, TenantKey};
use routing::ids::TenantId;
use runtime::secrets::random_secret;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Something that this cluster tells itself by way of somebody else's browser: signed, with an end (`exp`, Unix seconds).
pub trait SignedToken: Serialize + DeserializeOwned {
    /// With the tenant before it, whose key it is.
    ///
    /// # Errors
    /// The key cannot be used.
    fn sign(&self, tenant: TenantId, key: &TenantKey) -> Result<String, jsonwebtoken::errors::Error> {
        let key = EncodingKey::from_secret(key.material.as_bytes());
        let signed = encode(&Header::default(), self, &key)?;
        Ok(format!("{tenant}~{signed}"))
    }

    /// What [`Self::sign`] gave, but for the tenant, if it is not too old.
    fn read(signed: &str, key: &TenantKey) -> Option<Self> {
        let mut validation = Validation::new(Algorithm::HS256);
        validation.validate_aud = false;
        let said = decode(signed, &DecodingKey::from_secret(key.material.as_bytes()), &validation);
        said.ok().map(|said| said.claims)
    }
}

/// The tenant of something signed, and the rest for [`SignedToken::read`].
pub fn tenant_of(text: &str) -> Option<(TenantId, &str)> {
    let (tenant, signed) = text.split_once('~')?;
    Some((tenant.parse().ok()?, signed))
}

/// A key that nobody outside the cluster has.
pub fn new_key(kid: String) -> TenantKey {
    TenantKey {
        kid,
        algorithm: KeyAlgorithm::Hs256,
        material: random_secret(),
    }
}
