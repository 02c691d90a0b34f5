//! Roles, keys and signing for the JWTs that authenticate customers and staff. The `engine` crate verifies the tokens.

use std::fmt;
use std::time::{SystemTime, UNIX_EPOCH};

use jsonwebtoken::{Algorithm, DecodingKey, EncodingKey, Header};
use routing::ids::TenantId;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::attribute::Attributes;

/// The maximum length of a key ID (`kid`), in bytes.
pub const KID_MAX_BYTES: usize = 64;
/// The minimum length of a shared secret, in bytes. It equals the size of a SHA-256 digest.
pub const SECRET_MIN_BYTES: usize = 32;
/// The maximum length of a secret or a PEM-encoded key, in bytes.
pub const MATERIAL_MAX_BYTES: usize = 4 << 10;

/// Returns the ID of the key that signs a tenant's visitor tokens.
pub fn visitor_key_id(tenant: TenantId) -> String {
    format!("widget.{tenant}")
}

/// The role that a token grants to its bearer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// A customer, who can access only their own conversations.
    Customer,
    /// An agent, who handles conversations.
    Agent,
    /// An agent who can also see and manage all of the tenant's conversations.
    Supervisor,
}

impl Role {
    /// Returns the role's lowercase name, as used in tokens, metric labels and logs.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Customer => "customer",
            Self::Agent => "agent",
            Self::Supervisor => "supervisor",
        }
    }
}

impl std::str::FromStr for Role {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "customer" => Ok(Self::Customer),
            "agent" => Ok(Self::Agent),
            "supervisor" => Ok(Self::Supervisor),
            _ => Err(format!("unknown role `{text}`: expected customer, agent or supervisor")),
        }
    }
}

/// The algorithm with which a token is signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum KeyAlgorithm {
    /// HMAC with SHA-256. The key is a shared secret.
    #[serde(rename = "HS256")]
    Hs256,
    /// Ed25519. The key is a PEM-encoded public key.
    #[serde(rename = "EdDSA")]
    EdDsa,
}

/// A key that verifies a tenant's tokens.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantKey {
    /// The key ID that tokens carry in their `kid` header. It is unique within the tenant.
    pub kid: String,
    /// The only signature algorithm that is accepted with this key.
    pub algorithm: KeyAlgorithm,
    /// The shared secret of at least 32 bytes for HS256, or the PEM-encoded public key for EdDSA.
    pub material: String,
}

impl std::fmt::Debug for TenantKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "TenantKey({}, {:?}, redacted)", self.kid, self.algorithm)
    }
}

/// Converts a tenant's key to the form needed to verify token signatures.
///
/// # Errors
/// Fails if an HS256 secret is too short or looks like a PEM file, or if an EdDSA key is not a PEM-encoded Ed25519
/// public key.
pub fn verifying_key(key: &TenantKey) -> Result<DecodingKey, KeyError> {
    match key.algorithm {
        KeyAlgorithm::Hs256 if key.material.len() < SECRET_MIN_BYTES => Err(KeyError::SecretTooShort),
        // A PEM file was meant for EdDSA. Using a public key as an HMAC secret would let anyone forge tokens.
        KeyAlgorithm::Hs256 if key.material.contains("-----BEGIN") => Err(KeyError::SecretIsPem),
        KeyAlgorithm::Hs256 => DecodingKey::from_secret(key.material.as_bytes()).map_err(|_| KeyError::SecretTooShort),
        KeyAlgorithm::EdDsa => {
            DecodingKey::from_ed_pem(key.material.as_bytes()).map_err(|_| KeyError::NotAnEd25519Pem("public"))
        }
    }
}

/// An error from validating a token key or signing a token.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The key ID is empty, is too long or contains an invalid character.
    #[error("the key ID (`kid`) must consist of 1 to {KID_MAX_BYTES} ASCII letters, digits, `-`, `_` or `.`")]
    KidInvalid,
    /// The key ID is reserved for a key that the cluster generates. See [`reserved_key`].
    #[error("key IDs that contain `.ten_` are reserved for keys that the cluster generates")]
    KidReserved,
    /// The HS256 secret was copied from a sample.
    #[error("the secret is a placeholder; generate one with `openssl rand -hex 32`")]
    SecretIsPlaceholder,
    /// The secret or key is longer than [`MATERIAL_MAX_BYTES`].
    #[error("the key material must be at most {MATERIAL_MAX_BYTES} bytes long")]
    MaterialTooLong,
    /// The HS256 secret is shorter than [`SECRET_MIN_BYTES`].
    #[error("an HS256 secret must be at least {SECRET_MIN_BYTES} bytes long")]
    SecretTooShort,
    /// A PEM file was given as an HS256 secret.
    #[error("the key is a PEM file, not an HS256 secret; did you mean the algorithm `EdDSA`?")]
    SecretIsPem,
    /// The EdDSA key is not a PEM-encoded Ed25519 key. Contains the expected kind of key, `public` or `private`.
    #[error("an EdDSA key must be a PEM-encoded Ed25519 {0} key")]
    NotAnEd25519Pem(&'static str),
    /// The token could not be signed. Contains the JWT library's error message.
    #[error("the token could not be signed: {0}")]
    Signing(String),
}

/// Splits the ID of a key that the cluster generates, `PURPOSE.ten_…`, into its purpose and its tenant's ID. Returns
/// `None` for the IDs that tenants may choose.
pub fn reserved_key(kid: &str) -> Option<(&str, &str)> {
    let dot = kid.find(".ten_")?;
    Some((&kid[..dot], &kid[dot + 1..]))
}

/// The purpose in the ID of a key that signs the tokens that the cluster issues for staff.
pub const STAFF_KEY_PURPOSE: &str = "staff";

/// Returns whether `kid` names the key that signs one person's tokens. Their ID follows [`STAFF_KEY_PURPOSE`].
pub fn is_personal_key(kid: &str) -> bool {
    let person = reserved_key(kid).and_then(|(purpose, _)| purpose.strip_prefix(STAFF_KEY_PURPOSE));
    person.is_some_and(|person| !person.is_empty())
}

/// Returns whether the key `kid` may sign bearer tokens with this role. A reserved key serves only its purpose.
pub fn may_sign(kid: &str, role: Role) -> bool {
    match reserved_key(kid) {
        None => true,
        Some(("widget", _)) => role == Role::Customer,
        Some((STAFF_KEY_PURPOSE | "session", _)) => role != Role::Customer,
        Some(_) => is_personal_key(kid) && role != Role::Customer,
    }
}

/// Validates a tenant's token verification key before it is stored.
///
/// # Errors
/// Fails if the key ID is invalid or reserved, or if the key material is too long or unsuitable for the algorithm.
pub fn check_key(key: &TenantKey) -> Result<(), KeyError> {
    let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    if key.kid.is_empty() || key.kid.len() > KID_MAX_BYTES || !key.kid.chars().all(fits) {
        return Err(KeyError::KidInvalid);
    }
    if reserved_key(&key.kid).is_some() {
        return Err(KeyError::KidReserved);
    }
    if key.material.len() > MATERIAL_MAX_BYTES {
        return Err(KeyError::MaterialTooLong);
    }
    verifying_key(key)?;
    if key.algorithm == KeyAlgorithm::Hs256 && crate::weak_secret::is_placeholder(&key.material) {
        return Err(KeyError::SecretIsPlaceholder);
    }
    Ok(())
}

/// A secret or private key for signing tokens. Its `Debug` output is redacted.
#[derive(Clone)]
pub enum SigningKey {
    /// A shared secret for HMAC with SHA-256.
    Hs256(String),
    /// An Ed25519 private key in PEM-encoded PKCS#8 format.
    EdDsa(String),
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Hs256(_) => "SigningKey(HS256, redacted)",
            Self::EdDsa(_) => "SigningKey(EdDSA, redacted)",
        })
    }
}

/// The claims of a token that is about to be issued.
#[derive(Clone, Debug)]
pub struct Grant {
    /// The tenant in which the token is valid.
    pub tenant: TenantId,
    /// The role that the token grants to its bearer.
    pub role: Role,
    /// The `sub` claim, which identifies the customer or agent.
    pub subject: String,
    /// The `aud` claim, which must match the nodes' `auth.audience` setting.
    pub audience: String,
    /// Trusted key-value data about the token's user. It is added to every conversation that the user starts.
    pub attributes: Attributes,
    /// The optional `iss` claim, which identifies the token's issuer.
    pub issuer: Option<String>,
    /// An additional web origin that may use this token, besides the origins allowed in the node's configuration.
    pub origin: Option<String>,
    /// When the token becomes valid (`nbf`), in seconds since the Unix epoch.
    pub not_before_s: u64,
    /// When the token expires (`exp`), in seconds since the Unix epoch.
    pub expires_at_s: u64,
}

impl Grant {
    /// Creates a grant for the default audience, without optional claims. It is valid from a minute ago, which allows
    /// for clock skew, until `expires_at_s`.
    pub fn new(tenant: TenantId, role: Role, subject: &str, expires_at_s: u64) -> Self {
        Self {
            tenant,
            role,
            subject: subject.to_owned(),
            audience: "kaiwa".to_owned(),
            attributes: Attributes::default(),
            issuer: None,
            origin: None,
            not_before_s: unix_now_s().saturating_sub(60),
            expires_at_s,
        }
    }
}

/// Creates a JWT with the claims in `grant`, signed with `key` and labeled with the key ID `kid`.
///
/// Tests, the demo and `kaiwa token issue` use this function. In production, tenants normally sign their own tokens.
///
/// # Errors
/// Fails if an HS256 secret is empty, if an EdDSA key is not a PEM-encoded Ed25519 private key, or if signing fails.
pub fn issue_token(kid: &str, key: &SigningKey, grant: &Grant) -> Result<String, KeyError> {
    let (algorithm, signing) = match key {
        SigningKey::Hs256(secret) => {
            let key = EncodingKey::from_secret(secret.as_bytes()).map_err(|_| KeyError::SecretTooShort)?;
            (Algorithm::HS256, key)
        }
        SigningKey::EdDsa(pem) => {
            let key = EncodingKey::from_ed_pem(pem.as_bytes()).map_err(|_| KeyError::NotAnEd25519Pem("private"))?;
            (Algorithm::EdDSA, key)
        }
    };
    let mut header = Header::new(algorithm);
    header.kid = Some(kid.to_owned());
    let mut claims = serde_json::json!({
        "sub": grant.subject,
        "tenant": grant.tenant,
        "role": grant.role,
        "aud": grant.audience,
        "nbf": grant.not_before_s,
        "exp": grant.expires_at_s,
    });
    if grant.role != Role::Customer {
        // The fraction (RFC 7519, section 2) tells this token from one that a sign-out ended in the same second.
        claims["iat"] = (unix_now_us() as f64 / 1e6).into();
    }
    if let Some(issuer) = &grant.issuer {
        claims["iss"] = issuer.clone().into();
    }
    if let Some(origin) = &grant.origin {
        claims["origin"] = origin.clone().into();
    }
    if !grant.attributes.is_empty() {
        claims["attributes"] = serde_json::json!(grant.attributes);
    }
    jsonwebtoken::encode(&header, &claims, &signing).map_err(|error| KeyError::Signing(error.to_string()))
}

/// Returns the system time in microseconds since the Unix epoch, or 0 if the clock is set before 1970.
pub fn unix_now_us() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
}

/// Returns the system time in seconds since the Unix epoch, or 0 if the clock is set before 1970.
pub fn unix_now_s() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_secs())
}
