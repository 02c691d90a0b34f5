//! Who calls: tokens of customers, agents and supervisors, and keys of administrators.
//!
//! A token is a JWT. Its header names a key (`kid`); the key belongs to one tenant, has exactly one algorithm (HS256 or
//! EdDSA) and verifies tokens of that tenant alone. What the header says about the algorithm is compared with the key's,
//! never believed. Claims: `sub`, `tenant` (`ten_…`), `role` (`customer`, `agent`, `supervisor`), `aud`, `exp`, and, if
//! there, `nbf`, `iss`, `attributes` (what the tenant vouches for: `{"vip": true}`) and `origin` (of pages that may use it).

#[cfg(test)]
mod tests;

use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, Validation};
use parking_lot::RwLock;
use protocol::attribute::{Attributes, without_nulls};
use protocol::token::{KID_MAX_BYTES, KeyAlgorithm, Role, TenantKey, verifying_key};
use routing::ids::{AgentId, TenantId};
use runtime::config::{AdminKey, AuthSettings};
use serde::Deserialize;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

/// Longest token, in bytes.
pub const TOKEN_MAX_BYTES: usize = 4 << 10;

/// What a token proves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedToken {
    /// The tenant, by the key and the token alike.
    pub tenant: TenantId,
    /// The role.
    pub role: Role,
    /// The `sub`: a customer's id, or an agent's name or id.
    pub subject: String,
    /// The agent, where the `sub` is an id (`agt_…`); a name is looked up by the caller.
    pub agent: Option<AgentId>,
    /// What else it says of them (`attributes`); a customer's conversations have it.
    pub attributes: Attributes,
    /// Pages of this origin may use it, beside those that the configuration allows.
    pub origin: Option<String>,
    /// When the token ends, Unix seconds. A socket closes then (1008).
    pub expires_at_s: u64,
    /// By which key; a socket closes when it is no longer that.
    pub signed_by: SignedBy,
}

/// The key of a token, as it was when the token was checked.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SignedBy {
    /// Its id.
    pub kid: String,
    /// Tells it from another key with the same id, and nothing of its material.
    mark: u64,
}

impl SignedBy {
    fn key(key: &TenantKey) -> Self {
        let mut hasher = DefaultHasher::new();
        (key.algorithm == KeyAlgorithm::Hs256, &key.material).hash(&mut hasher);
        Self {
            kid: key.kid.clone(),
            mark: hasher.finish(),
        }
    }

    /// Whether this is still the key.
    pub fn is(&self, key: &TenantKey) -> bool {
        *self == Self::key(key)
    }
}

/// Why a token, or an admin key, was refused. `reason` is stable; the text tells the caller nothing of keys.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    /// No credentials at all.
    #[error("no token: send `Authorization: Bearer …`")]
    Missing,
    /// Longer than [`TOKEN_MAX_BYTES`].
    #[error("the token is longer than {TOKEN_MAX_BYTES} bytes")]
    TooLong,
    /// Not a JWT.
    #[error("the token is not a JWT: {0}")]
    Malformed(&'static str),
    /// `alg` is neither HS256 nor EdDSA (`none` included).
    #[error("the token's algorithm is not allowed: HS256 and EdDSA are")]
    AlgorithmNotAllowed,
    /// `alg` is not that of the key.
    #[error("the token's algorithm is not that of its key")]
    AlgorithmMismatch,
    /// The header asks for extensions (`crit`).
    #[error("the token asks for extensions (`crit`) that are not understood")]
    CriticalHeader,
    /// No `kid`.
    #[error("the token's header names no key (`kid`)")]
    KeyIdMissing,
    /// No such key.
    #[error("the token's key (`kid`) is not known")]
    UnknownKey,
    /// The key in the directory cannot be used.
    #[error("the token's key cannot be used")]
    UnusableKey,
    /// The signature is wrong.
    #[error("the token's signature is wrong")]
    BadSignature,
    /// The key belongs to another tenant than the token says.
    #[error("the token's key belongs to another tenant")]
    OtherTenant,
    /// Past `exp`.
    #[error("the token has expired")]
    Expired,
    /// Before `nbf`.
    #[error("the token is not valid yet")]
    NotYetValid,
    /// `aud` is another.
    #[error("the token is for another audience (`aud`)")]
    WrongAudience,
    /// `iss` is another.
    #[error("the token is from another issuer (`iss`)")]
    WrongIssuer,
    /// A claim is missing.
    #[error("the token lacks the claim `{0}`")]
    ClaimMissing(&'static str),
    /// A claim is there, but is not what it should be.
    #[error("the token's claim `{0}` is not what it should be")]
    ClaimInvalid(&'static str),
    /// The key of the admin API is not known.
    #[error("the API key is not known")]
    UnknownAdminKey,
    /// Valid, but the agent is not (or no longer) one of the tenant.
    #[error("the tenant has no agent with the name or id in the token's `sub`: add one, also for a supervisor")]
    UnknownAgent,
    /// The agent is one of the tenant, and may do nothing any more.
    #[error("this agent is disabled")]
    Disabled,
}

impl AuthError {
    /// Label of `kaiwa_auth_failures_total`, and detail of the problem document.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Missing => "missing",
            Self::TooLong => "too_long",
            Self::Malformed(_) => "malformed",
            Self::AlgorithmNotAllowed => "algorithm_not_allowed",
            Self::AlgorithmMismatch => "algorithm_mismatch",
            Self::CriticalHeader => "critical_header",
            Self::KeyIdMissing => "key_id_missing",
            Self::UnknownKey => "unknown_key",
            Self::UnusableKey => "unusable_key",
            Self::BadSignature => "bad_signature",
            Self::OtherTenant => "other_tenant",
            Self::Expired => "expired",
            Self::NotYetValid => "not_yet_valid",
            Self::WrongAudience => "wrong_audience",
            Self::WrongIssuer => "wrong_issuer",
            Self::ClaimMissing(_) => "claim_missing",
            Self::ClaimInvalid(_) => "claim_invalid",
            Self::UnknownAdminKey => "unknown_admin_key",
            Self::UnknownAgent => "unknown_agent",
            Self::Disabled => "disabled",
        }
    }
}

/// Verifies tokens. Cheap to make; holds no keys.
#[derive(Clone, Debug)]
pub struct Verifier {
    audience: String,
    issuers: Vec<String>,
    leeway_s: u64,
}

/// Only what decides which key to take; the rest of the header is not believed.
#[derive(Deserialize)]
struct HeaderClaims {
    alg: String,
    kid: Option<String>,
    crit: Option<serde_json::Value>,
}

type Claims = serde_json::Map<String, serde_json::Value>;

impl Verifier {
    /// By the settings.
    pub fn new(settings: &AuthSettings) -> Self {
        Self {
            audience: settings.audience.clone(),
            issuers: settings.issuers.clone(),
            leeway_s: settings.leeway_s,
        }
    }

    /// Verifies a token. `lookup` gives the key of a `kid` and the tenant that owns it
    /// ([`crate::engine::Engine::tenant_key`]).
    pub fn verify(
        &self,
        token: &str,
        lookup: impl Fn(&str) -> Option<(TenantId, TenantKey)>,
    ) -> Result<VerifiedToken, AuthError> {
        if token.is_empty() {
            return Err(AuthError::Missing);
        }
        if token.len() > TOKEN_MAX_BYTES {
            return Err(AuthError::TooLong);
        }
        let header = header_of(token)?;
        let algorithm = match header.alg.as_str() {
            "HS256" => KeyAlgorithm::Hs256,
            "EdDSA" => KeyAlgorithm::EdDsa,
            _ => return Err(AuthError::AlgorithmNotAllowed),
        };
        if header.crit.is_some() {
            return Err(AuthError::CriticalHeader);
        }
        let kid = header.kid.filter(|kid| !kid.is_empty() && kid.len() <= KID_MAX_BYTES);
        let (owner, key) = lookup(&kid.ok_or(AuthError::KeyIdMissing)?).ok_or(AuthError::UnknownKey)?;
        if key.algorithm != algorithm {
            return Err(AuthError::AlgorithmMismatch);
        }
        let verifying = verifying_key(&key).map_err(|_| AuthError::UnusableKey)?;
        let decoded = jsonwebtoken::decode::<Claims>(token, &verifying, &self.validation(key.algorithm));
        let claims = decoded.map_err(|error| refusal(error.kind()))?.claims;
        self.verified(owner, SignedBy::key(&key), &claims)
    }

    fn validation(&self, algorithm: KeyAlgorithm) -> Validation {
        let mut validation = Validation::new(jwt_algorithm(algorithm));
        validation.leeway = self.leeway_s;
        validation.validate_nbf = true;
        validation.set_audience(&[&self.audience]);
        let mut required = vec!["exp", "aud", "sub"];
        if !self.issuers.is_empty() {
            validation.set_issuer(&self.issuers);
            required.push("iss");
        }
        validation.set_required_spec_claims(&required);
        validation
    }

    fn verified(&self, owner: TenantId, signed_by: SignedBy, claims: &Claims) -> Result<VerifiedToken, AuthError> {
        let tenant: TenantId = text(claims, "tenant")?
            .parse()
            .map_err(|_| AuthError::ClaimInvalid("tenant"))?;
        if tenant != owner {
            return Err(AuthError::OtherTenant);
        }
        let role: Role = text(claims, "role")?
            .parse()
            .map_err(|_| AuthError::ClaimInvalid("role"))?;
        let subject = text(claims, "sub")?;
        if subject.is_empty() || subject.len() > routing::limits::CUSTOMER_MAX_BYTES {
            return Err(AuthError::ClaimInvalid("sub"));
        }
        let expires_at_s = claims
            .get("exp")
            .and_then(|exp| exp.as_u64().or(exp.as_f64().map(|s| s as u64)));
        let agent = if role == Role::Customer {
            None
        } else {
            subject.parse().ok()
        };
        let attributes = claims
            .get("attributes")
            .cloned()
            .unwrap_or_else(|| serde_json::json!({}));
        let attributes = without_nulls(attributes).map_err(|_| AuthError::ClaimInvalid("attributes"))?;
        let origin = claims.contains_key("origin").then(|| text(claims, "origin"));
        Ok(VerifiedToken {
            attributes,
            origin: origin.transpose()?.map(str::to_owned),
            tenant,
            role,
            subject: subject.to_owned(),
            agent,
            expires_at_s: expires_at_s.ok_or(AuthError::ClaimInvalid("exp"))?,
            signed_by,
        })
    }
}

/// The `origin` that a token names. Nothing is checked: whoever answers a request does that.
pub fn unverified_origin(token: &str) -> Option<String> {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    let claims: Claims = serde_json::from_slice(&claims).ok()?;
    claims.get("origin")?.as_str().map(str::to_owned)
}

fn header_of(token: &str) -> Result<HeaderClaims, AuthError> {
    let mut parts = token.split('.');
    let (Some(header), Some(_), Some(_), None) = (parts.next(), parts.next(), parts.next(), parts.next()) else {
        return Err(AuthError::Malformed("it has three parts, separated by dots"));
    };
    let json = URL_SAFE_NO_PAD
        .decode(header)
        .map_err(|_| AuthError::Malformed("its header is not base64url"))?;
    serde_json::from_slice(&json).map_err(|_| AuthError::Malformed("its header is not the JSON of one"))
}

fn text<'a>(claims: &'a Claims, name: &'static str) -> Result<&'a str, AuthError> {
    claims
        .get(name)
        .ok_or(AuthError::ClaimMissing(name))?
        .as_str()
        .ok_or(AuthError::ClaimInvalid(name))
}

fn refusal(kind: &ErrorKind) -> AuthError {
    let known = |name: &str| {
        ["exp", "nbf", "aud", "iss", "sub"]
            .into_iter()
            .find(|known| *known == name)
    };
    match kind {
        ErrorKind::InvalidSignature => AuthError::BadSignature,
        ErrorKind::ExpiredSignature => AuthError::Expired,
        ErrorKind::ImmatureSignature => AuthError::NotYetValid,
        ErrorKind::InvalidAudience => AuthError::WrongAudience,
        ErrorKind::InvalidIssuer => AuthError::WrongIssuer,
        ErrorKind::InvalidAlgorithm | ErrorKind::MissingAlgorithm => AuthError::AlgorithmMismatch,
        ErrorKind::MissingRequiredClaim(name) => AuthError::ClaimMissing(known(name).unwrap_or("?")),
        ErrorKind::InvalidClaimFormat(name) => AuthError::ClaimInvalid(known(name).unwrap_or("?")),
        ErrorKind::InvalidEddsaKey | ErrorKind::InvalidKeyFormat => AuthError::UnusableKey,
        _ => AuthError::Malformed("its payload or signature cannot be read"),
    }
}

fn jwt_algorithm(algorithm: KeyAlgorithm) -> Algorithm {
    match algorithm {
        KeyAlgorithm::Hs256 => Algorithm::HS256,
        KeyAlgorithm::EdDsa => Algorithm::EdDSA,
    }
}

/// Names of keys, and the SHA-256 of each.
type Digests = Vec<(String, [u8; 32])>;

/// Keys of the admin API, as digests: they are compared in constant time, whatever their length.
/// Clones are the same.
#[derive(Clone)]
pub struct AdminKeys {
    digests: Arc<RwLock<Digests>>,
}

impl fmt::Debug for AdminKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list()
            .entries(self.digests.read().iter().map(|(name, _)| name))
            .finish()
    }
}

impl AdminKeys {
    /// By the settings.
    pub fn new(keys: &[AdminKey]) -> Self {
        let known = Self {
            digests: Arc::default(),
        };
        known.replace(keys);
        known
    }

    /// These are the keys from now on.
    pub fn replace(&self, keys: &[AdminKey]) {
        let digest = |key: &AdminKey| (key.name.clone(), Sha256::digest(key.key.as_bytes()).into());
        *self.digests.write() = keys.iter().map(digest).collect();
    }

    /// Name of the key that was presented. Every key is looked at, so that the time tells nothing.
    pub fn check(&self, presented: &str) -> Result<String, AuthError> {
        if presented.is_empty() {
            return Err(AuthError::Missing);
        }
        let digest: [u8; 32] = Sha256::digest(presented.as_bytes()).into();
        let mut found = None;
        for (name, known) in &*self.digests.read() {
            if bool::from(known.ct_eq(&digest)) {
                found = Some(name.clone());
            }
        }
        found.ok_or(AuthError::UnknownAdminKey)
    }
}
