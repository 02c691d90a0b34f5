//! A person's sign-in credentials.

use std::fmt;

use routing::ids::Millis;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use crate::metadata::author::Author;

/// The maximum number of one-time tokens per account and purpose.
const TOKENS_PER_PURPOSE_MAX: usize = 5;

/// The SHA-256 hash of a random secret. It is not suitable for passwords. Equality is checked in constant time.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub struct TokenHash([u8; 32]);

impl TokenHash {
    /// Hashes a secret.
    pub fn of(secret: &str) -> Self {
        Self(Sha256::digest(secret.as_bytes()).into())
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl PartialEq for TokenHash {
    fn eq(&self, other: &Self) -> bool {
        self.0[..].ct_eq(&other.0[..]).into()
    }
}

impl Eq for TokenHash {}

impl fmt::Debug for TokenHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenHash(..)")
    }
}

/// The credentials of one agent. Change it with `AppState::update_account`. Its `Debug` output omits all secrets.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// The revision, which the cluster increases with every change. It is 0 if the account is not stored yet.
    pub revision: u64,
    /// The email address. It is unique within the tenant, ignoring case.
    pub email: Option<String>,
    /// Whether the person has proved that they receive mail at `email`.
    pub email_verified: bool,
    /// The password's hash, as a PHC string.
    pub password_hash: Option<String>,
    /// The sealed TOTP secret. If it is set, signing in with a password needs a second factor.
    pub totp_secret: Option<String>,
    /// A sealed TOTP secret that the person has not yet confirmed with a code.
    pub pending_totp_secret: Option<String>,
    /// The time step of the last accepted TOTP code, which prevents its reuse.
    pub totp_last_step: u64,
    /// The number of consecutive wrong second-factor codes.
    pub failed_second_factors: u32,
    /// The time before which no TOTP code is checked, after too many wrong ones, in Unix milliseconds.
    pub second_factor_retry_at_ms: Millis,
    /// The hashes of the unused recovery codes.
    pub recovery_codes: Vec<TokenHash>,
    /// The registered passkeys.
    pub passkeys: Vec<Passkey>,
    /// The outstanding one-time tokens.
    pub tokens: Vec<OneTimeToken>,
    /// The person's identity at the single sign-on provider. It is unique within the tenant.
    pub sso: Option<SsoBinding>,
}

impl fmt::Debug for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Account")
            .field("revision", &self.revision)
            .finish_non_exhaustive()
    }
}

impl Account {
    /// Returns whether the account has TOTP or a passkey.
    pub fn has_second_factor(&self) -> bool {
        self.totp_secret.is_some() || !self.passkeys.is_empty()
    }

    /// Returns whether the account has this email address, ignoring case.
    pub fn has_email(&self, email: &str) -> bool {
        // Unicode case folding would differ between builds, and would let the Kelvin sign stand in for `k`.
        self.email.as_ref().is_some_and(|own| own.eq_ignore_ascii_case(email))
    }

    /// Sets the email address. A different address is unverified, and invalidates the links that went to the old one.
    pub fn set_email(&mut self, email: Option<String>) {
        if !email.as_deref().is_some_and(|email| self.has_email(email)) {
            self.email_verified = false;
            self.tokens.clear();
        }
        self.email = email;
    }

    /// Returns the unexpired one-time token with this purpose and hash, without using it up.
    pub fn token(&self, purpose: TokenPurpose, hash: &TokenHash, now_ms: Millis) -> Option<&OneTimeToken> {
        let mut tokens = self.tokens.iter();
        tokens.find(|token| token.purpose == purpose && token.hash == *hash && now_ms < token.expires_at_ms)
    }

    /// Removes and returns the unexpired one-time token with this purpose and hash.
    pub fn take_token(&mut self, purpose: TokenPurpose, hash: &TokenHash, now_ms: Millis) -> Option<OneTimeToken> {
        let token = self.token(purpose, hash, now_ms)?.clone();
        self.tokens.retain(|other| other.hash != *hash);
        Some(token)
    }

    /// Adds a one-time token. Drops expired tokens, and the oldest one with the same purpose if there are too many.
    pub fn add_token(&mut self, token: OneTimeToken, now_ms: Millis) {
        self.tokens.retain(|other| now_ms < other.expires_at_ms);
        let is_alike = |other: &OneTimeToken| other.purpose == token.purpose;
        if self.tokens.iter().filter(|other| is_alike(other)).count() >= TOKENS_PER_PURPOSE_MAX
            && let Some(oldest) = self.tokens.iter().position(is_alike)
        {
            self.tokens.remove(oldest);
        }
        self.tokens.push(token);
    }

    /// Removes all one-time tokens with this purpose.
    pub fn clear_tokens(&mut self, purpose: TokenPurpose) {
        self.tokens.retain(|token| token.purpose != purpose);
    }
}

/// A registered WebAuthn credential.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Passkey {
    /// The credential ID, in URL-safe Base64 without padding.
    pub id: String,
    /// The name that its owner gave it.
    pub name: String,
    /// The public key and counter, as JSON that only the WebAuthn library interprets.
    pub credential: String,
    /// The time of registration, in Unix milliseconds.
    pub created_at_ms: Millis,
    /// The time of the last sign-in with it, in Unix milliseconds.
    pub last_used_at_ms: Option<Millis>,
}

/// A secret that can be used once, such as the one in an invitation link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OneTimeToken {
    /// What the token allows.
    pub purpose: TokenPurpose,
    /// The hash of the secret.
    pub hash: TokenHash,
    /// The expiry time, in Unix milliseconds.
    pub expires_at_ms: Millis,
    /// Data that only the token's issuer interprets, such as the state of a passkey ceremony.
    pub state: Option<String>,
    /// Who created the token for the account's owner, or `None` if the owner requested it.
    pub author: Option<Author>,
}

/// What a [`OneTimeToken`] allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TokenPurpose {
    /// Accepting an invitation.
    Invitation,
    /// Choosing a new password.
    PasswordReset,
    /// Completing a sign-in with a second factor, after the password was accepted.
    SecondFactor,
    /// Completing the registration of a passkey, or a sign-in with one.
    PasskeyCeremony,
}

/// A person's identity at a single sign-on provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SsoBinding {
    /// The provider's issuer identifier (`iss`), or what [`protocol::login::Login::link_issuer`] returns for SAML.
    pub issuer: String,
    /// The person's ID at the provider (`sub` or `NameID`).
    pub subject: String,
}
