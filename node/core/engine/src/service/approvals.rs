//! Separation of duties: nobody approves their own request. Every route that grants a person's request calls
//! [`check_not_own`].

use axum::http::StatusCode;
use protocol::access::{Identity, IdentityKind};
use routing::ids::AgentId;
use runtime::problem::Problem;

use super::AppState;

/// Checks that the caller is none of the `parties` who benefit from a request. An API key counts as the members who
/// created it and its parent keys.
///
/// # Errors
/// Returns `self_approval` (403) if the caller is a party.
pub fn check_not_own(state: &AppState, by: &Identity, parties: &[AgentId]) -> Result<(), Problem> {
    let mut people = Vec::from_iter(by.agent());
    if let IdentityKind::ApiKey(name) = &by.who {
        let metadata = state.backend.metadata();
        let mut next = metadata.accounts.api_key_named(by.tenant, name);
        while let Some(key) = next {
            people.extend(key.creator());
            next = key.parent.and_then(|id| metadata.accounts.api_key(by.tenant, id));
        }
    }
    if people.iter().any(|person| parties.contains(person)) {
        let detail = "you cannot approve a request that you are a party to; ask a colleague to decide it";
        return Err(Problem::new(StatusCode::FORBIDDEN, "self_approval", detail));
    }
    Ok(())
}
