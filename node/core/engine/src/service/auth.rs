//! Authentication of customers, agents and supervisors by token, and of administrators by API key.
//!
//! A token is a JWT whose header names a key (`kid`) of the tenant in its `tenant` claim. Each key has exactly one
//! algorithm (HS256 or EdDSA). The header's `alg` is not trusted and must match the key's
//! algorithm.
//!
//! The required claims are `sub`, `tenant` (`ten_…`), `role` (`customer`, `agent` or `supervisor`), `aud` and `exp`.
//! `iss` is required if issuers are configured. The optional claims are `nbf`, `attributes` (trusted values such as
//! `{"vip": true}`) and `origin` (the web origin that may use the token).

#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, Validation};
use parking_lot::RwLock;
use protocol::attribute::{Attributes, without_nulls};
use protocol::token::{KID_MAX_BYTES, KeyAlgorithm, Role, TenantKey, is_personal_key, may_sign, verifying_key};
use routing::ids::{AgentId, TenantId};
use runtime::config::{AdminKey, AuthSettings};
use serde::Deserialize;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use crate::metadata::ClusterMetadata;
use crate::secrets::Unsealer;

/// The maximum length of a token, in bytes.
pub const TOKEN_MAX_BYTES: usize = 4 << 10;

/// The claims of a token whose signature and validity period have been verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VerifiedToken {
    /// The tenant in the token, which also owns the signing key.
    pub tenant: TenantId,
    /// The caller's role: customer, agent or supervisor.
    pub role: Role,
    /// The `sub` claim: a customer's ID, or an agent's name or ID.
    pub subject: String,
    /// The agent's ID, if the `sub` claim is an agent ID (`agt_…`). Otherwise the agent must be looked up by name.
    pub agent: Option<AgentId>,
    /// The trusted values in the `attributes` claim. They are copied to the conversations that a customer starts.
    pub attributes: Attributes,
    /// A web origin that may use the token, in addition to the configured origins.
    pub origin: Option<String>,
    /// The token's expiry time, in Unix seconds. WebSocket connections that use the token are closed with code 1008 at
    /// that time.
    pub expires_at_s: u64,
    /// The key that signed the token. WebSocket connections that use the token are closed when that key is replaced or
    /// removed.
    pub signed_by: SignedBy,
}

/// The ID and fingerprint of the key that verified a token. It is used to detect key rotation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct SignedBy {
    /// The key's ID, from the token's `kid` header.
    pub kid: String,
    /// A fingerprint of the key. It reveals that a key was replaced under the same ID, without storing the secret.
    mark: u64,
    /// The `iat` claim of a staff token, or else its `nbf` claim, in Unix microseconds. It is 0 without either.
    issued_at_us: u64,
}

impl SignedBy {
    fn key(key: &TenantKey) -> Self {
        let mut hasher = DefaultHasher::new();
        (key.algorithm == KeyAlgorithm::Hs256, &key.material).hash(&mut hasher);
        Self {
            kid: key.kid.clone(),
            mark: hasher.finish(),
            issued_at_us: 0,
        }
    }

    /// Returns whether `key` has the same ID, algorithm and material as the key that verified the token.
    pub fn is(&self, key: &TenantKey) -> bool {
        self.kid == key.kid && self.mark == Self::key(key).mark
    }

    /// Returns whether the token has ended with the sessions of `agent`. A personal key is removed instead.
    pub fn has_ended(&self, metadata: &ClusterMetadata, tenant: TenantId, agent: AgentId) -> bool {
        !is_personal_key(&self.kid) && metadata.has_signed_out_since(tenant, agent, self.issued_at_us)
    }
}

/// The reason that a token or admin API key was rejected. The error messages reveal nothing about the configured keys.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    /// The request has no credentials.
    #[error("a token is required: send `Authorization: Bearer …`")]
    Missing,
    /// The token is longer than [`TOKEN_MAX_BYTES`].
    #[error("the token is longer than {TOKEN_MAX_BYTES} bytes")]
    TooLong,
    /// The token is not a well-formed JWT. Holds a description of the defect.
    #[error("the token is not a JWT: {0}")]
    Malformed(&'static str),
    /// The token's `alg` is neither HS256 nor EdDSA. This includes `none`.
    #[error("the token's algorithm is not allowed: use HS256 or EdDSA")]
    AlgorithmNotAllowed,
    /// The token's `alg` differs from the algorithm of its key.
    #[error("the token's algorithm (`alg`) does not match the algorithm of its signing key")]
    AlgorithmMismatch,
    /// The token's header lists critical extensions (`crit`), which are not supported.
    #[error("the token requires unsupported extensions (`crit`)")]
    CriticalHeader,
    /// The token's header has no valid key ID (`kid`).
    #[error("the token's header has no key ID (`kid`)")]
    KeyIdMissing,
    /// The token's tenant has no key with its `kid`.
    #[error(
        "the token's signing key (`kid`) was not found; it may have been revoked, or ended with its person's sessions"
    )]
    UnknownKey,
    /// The stored key's material is not valid for its algorithm.
    #[error("the signing key registered for the token's `kid` cannot be used to verify signatures")]
    UnusableKey,
    /// This node cannot decrypt the key with the token's `kid`.
    #[error("this node cannot decrypt the token's signing key")]
    EncryptionKeyUnavailable,
    /// The token's signature does not match its content and key.
    #[error("the token's signature is invalid")]
    BadSignature,
    /// The time in the token's `exp` claim has passed.
    #[error("the token has expired")]
    Expired,
    /// The time in the token's `nbf` claim has not been reached.
    #[error("the token is not valid yet")]
    NotYetValid,
    /// The token's `aud` claim does not match the configured audience.
    #[error("the token is for another audience (`aud`)")]
    WrongAudience,
    /// The token's `iss` claim is not one of the configured issuers.
    #[error("the token is from another issuer (`iss`)")]
    WrongIssuer,
    /// The token lacks the named required claim.
    #[error("the token is missing the claim `{0}`")]
    ClaimMissing(&'static str),
    /// The named claim has the wrong type or an invalid value.
    #[error("the token's claim `{0}` is invalid")]
    ClaimInvalid(&'static str),
    /// The customer ID in the `sub` claim is of a form that only the cluster generates.
    #[error("the token's claim `sub` is a reserved customer ID: give your own IDs a prefix such as `user:`")]
    ReservedSubject,
    /// The API key matches none of the configured admin keys.
    #[error("the API key is invalid")]
    UnknownAdminKey,
    /// The token is valid, but its subject is not an agent of the tenant.
    #[error("the agent in the token's `sub` claim was not found: create the agent first (supervisors are agents too)")]
    UnknownAgent,
    /// The token is valid, but its agent has been disabled.
    #[error("this agent is disabled")]
    Disabled,
}

impl AuthError {
    /// Returns the stable `reason` label for the `kaiwa_auth_failures_total` metric.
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
            Self::EncryptionKeyUnavailable => "encryption_key_unavailable",
            Self::BadSignature => "bad_signature",
            Self::Expired => "expired",
            Self::NotYetValid => "not_yet_valid",
            Self::WrongAudience => "wrong_audience",
            Self::WrongIssuer => "wrong_issuer",
            Self::ClaimMissing(_) => "claim_missing",
            Self::ClaimInvalid(_) | Self::ReservedSubject => "claim_invalid",
            Self::UnknownAdminKey => "unknown_admin_key",
            Self::UnknownAgent => "unknown_agent",
            Self::Disabled => "disabled",
        }
    }
}

/// A JWT verifier for the configured audience, issuers and clock leeway. It holds no keys.
#[derive(Clone, Debug)]
pub struct Verifier {
    audience: String,
    issuers: Vec<String>,
    leeway_s: u64,
}

/// The JWT header fields that are checked before the signature. Other fields are ignored.
#[derive(Deserialize)]
struct HeaderClaims {
    alg: String,
    kid: Option<String>,
    crit: Option<serde_json::Value>,
}

type Claims = serde_json::Map<String, serde_json::Value>;

impl Verifier {
    /// Creates a verifier from the node's authentication settings.
    pub fn new(settings: &AuthSettings) -> Self {
        Self {
            audience: settings.audience.clone(),
            issuers: settings.issuers.clone(),
            leeway_s: settings.leeway_s,
        }
    }

    /// Verifies a token and returns its claims. `lookup` returns a tenant's key for a `kid`, like
    /// [`crate::secrets::Unsealer::token_key`].
    ///
    /// # Errors
    /// Returns an [`AuthError`] if the token is malformed, its key is unknown, or its signature, validity period or
    /// claims are invalid.
    pub fn verify(
        &self,
        token: &str,
        lookup: impl Fn(TenantId, &str) -> Option<TenantKey>,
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
        let kid = kid.ok_or(AuthError::KeyIdMissing)?;
        // The claim selects the key, and is trusted only after that key has verified it.
        let unverified = unverified_claims(token).ok_or(AuthError::Malformed("its claims are not a JSON object"))?;
        let tenant: TenantId = text(&unverified, "tenant")?
            .parse()
            .map_err(|_| AuthError::ClaimInvalid("tenant"))?;
        let key = lookup(tenant, &kid).ok_or(AuthError::UnknownKey)?;
        if key.algorithm != algorithm {
            return Err(AuthError::AlgorithmMismatch);
        }
        let verifying = verifying_key(&key).map_err(|_| AuthError::UnusableKey)?;
        let decoded = jsonwebtoken::decode::<Claims>(token, &verifying, &self.validation(key.algorithm));
        let claims = decoded.map_err(|error| refusal(error.kind()))?.claims;
        self.verified(tenant, SignedBy::key(&key), &claims)
    }

    /// Verifies a token against the keys in the cluster metadata.
    ///
    /// # Errors
    /// Fails like [`Self::verify`], or with [`AuthError::EncryptionKeyUnavailable`] if the key cannot be decrypted.
    pub fn verify_stored(&self, token: &str, keys: &Unsealer) -> Result<VerifiedToken, AuthError> {
        let unavailable = Cell::new(false);
        let lookup = |tenant: TenantId, kid: &str| {
            keys.token_key(tenant, kid)
                .inspect_err(|_| unavailable.set(true))
                .ok()
                .flatten()
        };
        let verified = self.verify(token, lookup);
        if unavailable.get() {
            return Err(AuthError::EncryptionKeyUnavailable);
        }
        verified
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

    fn verified(&self, tenant: TenantId, mut signed_by: SignedBy, claims: &Claims) -> Result<VerifiedToken, AuthError> {
        let role: Role = text(claims, "role")?
            .parse()
            .map_err(|_| AuthError::ClaimInvalid("role"))?;
        if !may_sign(&signed_by.kid, role) {
            return Err(AuthError::ClaimInvalid("role"));
        }
        let subject = text(claims, "sub")?;
        if subject.is_empty() || subject.len() > routing::limits::CUSTOMER_MAX_BYTES {
            return Err(AuthError::ClaimInvalid("sub"));
        }
        if role == Role::Customer {
            // Otherwise a user of the tenant's site who can choose their own ID would read someone else's conversations.
            let customer = routing::ids::CustomerId(subject.to_owned());
            let is_forged_visitor = customer.is_visitor() && signed_by.kid != protocol::token::visitor_key_id(tenant);
            if customer.is_address() || customer.is_staff_created() || customer.is_company() || is_forged_visitor {
                return Err(AuthError::ReservedSubject);
            }
        }
        let expires_at_s = claims
            .get("exp")
            .and_then(|exp| exp.as_u64().or(exp.as_f64().map(|s| s as u64)));
        if role != Role::Customer {
            let issued_at_s = claims
                .get("iat")
                .or(claims.get("nbf"))
                .and_then(serde_json::Value::as_f64);
            signed_by.issued_at_us = (issued_at_s.unwrap_or_default() * 1e6).round() as u64;
        }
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

/// Returns a token's `origin` claim without verifying the token. The request's handler must still authenticate it.
pub fn unverified_origin(token: &str) -> Option<String> {
    unverified_claims(token)?.get("origin")?.as_str().map(str::to_owned)
}

fn unverified_claims(token: &str) -> Option<Claims> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?).ok()
}

fn header_of(token: &str) -> Result<HeaderClaims, AuthError> {
    let mut parts = token.split('.');
    let (Some(header), Some(_), Some(_), None) = (parts.next(), parts.next(), parts.next(), parts.next()) else {
        return Err(AuthError::Malformed("expected three parts separated by dots"));
    };
    let json = URL_SAFE_NO_PAD
        .decode(header)
        .map_err(|_| AuthError::Malformed("its header is not base64url"))?;
    serde_json::from_slice(&json).map_err(|_| AuthError::Malformed("its header is not a valid JWT header"))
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
        _ => AuthError::Malformed("its payload or signature cannot be decoded"),
    }
}

fn jwt_algorithm(algorithm: KeyAlgorithm) -> Algorithm {
    match algorithm {
        KeyAlgorithm::Hs256 => Algorithm::HS256,
        KeyAlgorithm::EdDsa => Algorithm::EdDSA,
    }
}

/// The name and SHA-256 digest of each API key.
type Digests = Vec<(String, [u8; 32])>;

/// The set of admin API keys. Only their SHA-256 digests are stored, which lets comparisons take constant time
/// regardless of key length. Clones share the same set.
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
    /// Creates the key set from the configured admin keys.
    pub fn new(keys: &[AdminKey]) -> Self {
        let known = Self {
            digests: Arc::default(),
        };
        known.replace(keys);
        known
    }

    /// Replaces all keys in this set and its clones, for example after a configuration reload.
    pub fn replace(&self, keys: &[AdminKey]) {
        let digest = |key: &AdminKey| (key.name.clone(), Sha256::digest(key.key.as_bytes()).into());
        *self.digests.write() = keys.iter().map(digest).collect();
    }

    /// Returns the name of the API key that matches `presented`. Compares against every key to avoid a timing side
    /// channel.
    ///
    /// # Errors
    /// Returns [`AuthError::Missing`] if `presented` is empty, and [`AuthError::UnknownAdminKey`] if no key matches.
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
