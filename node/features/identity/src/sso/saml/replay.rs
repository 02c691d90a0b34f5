//! Lets each SAML request be answered once, whichever node receives the response.
//!
//! A valid response names its request under the signature, so remembering the request also stops every copy of the
//! response. The requests are spread over a fixed number of records, and each write drops those that have expired.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use engine::service::records::{Collection, RecordStore};
use routing::ids::Millis;
use routing::platform::records::SAML_ATTEMPTS_COLLECTION;
use runtime::clock;
use runtime::problem::Problem;
use sha2::{Digest as _, Sha256};

use crate::sso::error::SsoError;

/// The expiry of each answered request, by its ID. The key is the first byte of the ID's hash.
const ANSWERED: Collection<BTreeMap<String, Millis>> = Collection::new(SAML_ATTEMPTS_COLLECTION);
/// How long a request is remembered after its expiry, for a node whose clock is behind or that is still verifying.
const GRACE_MS: Millis = 5 * 60_000;

/// Records that a request has been answered. Fails if it already was.
pub(super) async fn spend(records: &RecordStore, request_id: &str, expires_at_ms: Millis) -> Result<(), SsoError> {
    let (key, now_ms) = (format!("{:02x}", Sha256::digest(request_id)[0]), clock::now_ms());
    let update = records.update(ANSWERED, &key, |answered| {
        let mut answered = answered.unwrap_or_default();
        answered.retain(|_, expiry_ms| now_ms < *expiry_ms + GRACE_MS);
        match answered.insert(request_id.to_owned(), expires_at_ms) {
            Some(_) => Err(Problem::new(StatusCode::CONFLICT, "already_exists", "a replay")),
            None => Ok(answered),
        }
    });
    match update.await {
        Ok(_) => Ok(()),
        Err(problem) if problem.code == "already_exists" => Err(SsoError::Replayed),
        Err(problem) => Err(SsoError::Unavailable(problem.detail)),
    }
}
