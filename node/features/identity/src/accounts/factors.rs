//! What adding or removing a second factor means under the workspace's sign-in policy.

use axum::http::StatusCode;
use engine::AppState;
use engine::metadata::MetadataCommand;
use engine::metadata::accounts::{Account, SignInMethod};
use engine::metadata::sign_in::SignInCommand;
use protocol::access::Identity;
use routing::ids::TenantId;
use runtime::error::EngineError;
use runtime::problem::Problem;

/// Records that the caller has just enrolled a second factor in their session. Their other sessions gain nothing, because
/// someone who knows only the password may hold them.
pub(super) async fn record_enrollment(state: &AppState, by: &Identity, method: SignInMethod) {
    let (tenant, Some(id)) = (by.tenant, by.session) else {
        return;
    };
    let command = SignInCommand::ProveSecondFactor { id, method };
    match state
        .backend
        .update_metadata(MetadataCommand::SignIn { tenant, command })
        .await
    {
        Ok(()) | Err(EngineError::NotSwitchedOn { .. }) => {}
        // The factor is stored, and its recovery codes must reach the person. At worst they have to sign in again.
        Err(error) => tracing::warn!(%tenant, %error, "failed to record the second factor of a session"),
    }
}

/// Checks an account from which its owner has removed a second factor.
pub(super) fn check_one_remains(state: &AppState, tenant: TenantId, account: &Account) -> Result<(), Problem> {
    if state.backend.metadata().sign_in_policy(tenant).require_second_factor && !account.has_second_factor() {
        let detail =
            "this workspace requires a second factor; add another one first, or ask an administrator to reset yours";
        return Err(Problem::new(StatusCode::CONFLICT, "last_second_factor", detail));
    }
    Ok(())
}
