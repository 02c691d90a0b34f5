//! Validation and ID generation that the routes for contacts and companies share.

use std::fmt::Debug;

use axum::http::StatusCode;
use engine::service::request_key::RequestKey;
use protocol::access::Identity;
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
