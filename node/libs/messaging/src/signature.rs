//! The primitives with which services sign their webhooks.

use hmac::digest::KeyInit;
use hmac::{Hmac, Mac};
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use crate::inbound::WebhookError;

/// Returns the HMAC-SHA-256 of the concatenated `parts`.
pub(crate) fn hmac_sha256(key: &str, parts: &[&[u8]]) -> Vec<u8> {
    mac::<Hmac<Sha256>>(key, parts)
}

/// Returns the HMAC-SHA-1 of the concatenated `parts`.
pub(crate) fn hmac_sha1(key: &str, parts: &[&[u8]]) -> Vec<u8> {
    mac::<Hmac<sha1::Sha1>>(key, parts)
}

fn mac<M: Mac + KeyInit>(key: &str, parts: &[&[u8]]) -> Vec<u8> {
    let mut mac = <M as KeyInit>::new_from_slice(key.as_bytes()).expect("HMAC accepts keys of any length");
    parts.iter().for_each(|part| mac.update(part));
    mac.finalize().into_bytes().to_vec()
}

/// Compares the signature or secret in a request with the expected one, in constant time.
pub(crate) fn verify(given: Option<&str>, expected: &str) -> Result<(), WebhookError> {
    match given.is_some_and(|given| given.as_bytes().ct_eq(expected.as_bytes()).into()) {
        true => Ok(()),
        false => Err(WebhookError::BadSignature),
    }
}

/// Returns an ID for an event that has none, derived from its content.
pub(crate) fn content_id(event: &impl ToString) -> String {
    hex::encode(&Sha256::digest(event.to_string())[..16])
}
