//! Validation and ID generation that the routes for contacts and companies share.

use std::fmt::Debug;

use axum::http::StatusCode;
use engine::service::request_key::RequestKey;
use protocol::access::Identity;
use routing::limits::ADDRESS_MAX_BYTES;
use runtime::problem::Problem;
use sha2::{Digest, Sha256};

/// The channel of email addresses.
pub(crate) const EMAIL: &str = "email";
/// The channels whose addresses are phone numbers. An imported number is stored on the first.
pub(crate) const PHONE_CHANNELS: [&str; 2] = ["sms", "voice"];

/// Returns the number for a new record's ID. A retry with the same idempotency key and body gets the same number.
pub(crate) fn new_record_number(identity: &Identity, key: RequestKey, body: &impl Debug) -> u128 {
    let hash = Sha256::digest(format!(
        "{} {:?} {key:?} {body:?}",
        identity.tenant,
        identity.principal()
    ));
    hash.iter().fold(0, |number, byte| (number << 8) | u128::from(*byte))
}

pub(crate) fn conflict(code: &'static str, detail: String) -> Problem {
    Problem::new(StatusCode::CONFLICT, code, detail)
}

pub(crate) fn is_domain(text: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && label.chars().all(|c| c.is_alphanumeric() || c == '-');
    text.len() <= ADDRESS_MAX_BYTES && text.contains('.') && text.split('.').all(is_label)
}

/// Returns whether text has the shape of one email address. Dots are not checked, because Japanese carriers have issued
/// addresses that violate RFC 5322.
pub(crate) fn is_email(text: &str) -> bool {
    let is_foreign = |c: char| c.is_whitespace() || c.is_control() || "<>(),;:\"".contains(c);
    let (local, domain) = text.split_once('@').unwrap_or_default();
    text.len() <= ADDRESS_MAX_BYTES && !local.is_empty() && !local.contains(is_foreign) && is_domain(domain)
}
