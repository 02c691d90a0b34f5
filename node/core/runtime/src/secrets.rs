//! Generation and comparison of secrets.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

/// Generates a random 256-bit secret, encoded as URL-safe Base64 without padding.
pub fn random_secret() -> String {
    URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>())
}

/// Returns whether `given` equals `secret`. The comparison runs in constant time to prevent timing attacks.
pub fn is_same_secret(given: &str, secret: &str) -> bool {
    Sha256::digest(given).ct_eq(&Sha256::digest(secret)).into()
}

/// Returns the SHA-256 hash of a long random token, encoded as URL-safe Base64. Store it in place of the token.
pub fn hash_token(token: &str) -> String {
    URL_SAFE_NO_PAD.encode(Sha256::digest(token))
}
