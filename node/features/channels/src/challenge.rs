//! The widget's proof-of-work challenge, in the ALTCHA format.
//!
//! A challenge is signed and stored nowhere, so any node can verify it. Its nonce determines the new visitor's ID, and
//! the cluster's idempotency records ensure that it is redeemed only once.

use altcha::{CreateChallengeOptions, Payload, VerifySolutionOptions, create_challenge, verify_solution};
use axum::http::StatusCode;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use engine::AppState;
use protocol::token::{TenantKey, unix_now_s};
use routing::command::{Command, IdempotencyKey, Principal};
use routing::ids::{CustomerId, TenantId};
use runtime::metrics;
use runtime::problem::Problem;

/// How long a challenge can be redeemed, in seconds.
const TTL_S: u64 = 600;
/// The number of PBKDF2 iterations per attempt. Verification costs one attempt.
pub(crate) const COST: u32 = 1_000;
/// The hexadecimal prefix that the derived key must have. Finding it takes 4,096 attempts on average.
const KEY_PREFIX: &str = "000";

/// Returns the secret that signs the challenges of one widget.
pub(crate) fn secret(key: &TenantKey, widget: &str) -> String {
    format!("challenge:{widget}:{}", key.material)
}

/// Creates a signed challenge whose attempts take `cost` iterations each.
pub(crate) fn create(secret: String, cost: u32) -> Result<altcha::Challenge, Problem> {
    let options = CreateChallengeOptions {
        cost,
        key_prefix: KEY_PREFIX.to_owned(),
        expires_at: Some((unix_now_s() + TTL_S).cast_signed()),
        hmac_signature_secret: Some(secret),
        ..CreateChallengeOptions::default()
    };
    create_challenge(options).map_err(|_| Problem::internal())
}

fn failed() -> Problem {
    metrics::auth_failure("challenge");
    let detail = "the challenge's solution is wrong, has expired or was already used; request a new challenge";
    Problem::new(StatusCode::FORBIDDEN, "challenge_failed", detail)
}

/// Verifies a Base64-encoded payload, and returns the ID of the visitor that it pays for.
pub(crate) fn verify(secret: String, payload: Option<&str>) -> Result<CustomerId, Problem> {
    let Some(payload) = payload else {
        let detail = "this widget requires a solved challenge in `challenge`";
        return Err(Problem::new(StatusCode::FORBIDDEN, "challenge_required", detail));
    };
    let json = STANDARD.decode(payload).map_err(|_| failed())?;
    let Payload { challenge, solution } = serde_json::from_slice(&json).map_err(|_| failed())?;
    let result = verify_solution(VerifySolutionOptions::new(&challenge, &solution, secret));
    if !result.is_ok_and(|result| result.verified) {
        return Err(failed());
    }
    let nonce = u128::from_str_radix(&challenge.parameters.nonce, 16).map_err(|_| failed())?;
    Ok(CustomerId::visitor(nonce))
}

/// Records that the challenge of `visitor` has been used. Fails with `challenge_failed` if it was used before.
pub(crate) async fn redeem(state: &AppState, tenant: TenantId, visitor: &CustomerId) -> Result<(), Problem> {
    // The principal differs from the visitor's own, whose requests could otherwise displace the record.
    let by = Principal::Customer(CustomerId(format!("challenge:{}", visitor.0)));
    let key = IdempotencyKey {
        principal: by.clone(),
        instance: 0,
        number: 1,
    };
    // An empty update changes nothing but the idempotency record.
    let updates = Vec::new();
    let command = Command::UpdateContacts { updates, by };
    match state.backend.command(tenant, Some(key), command).await?.repeated {
        true => Err(failed()),
        false => Ok(()),
    }
}
