//! Enforces a workspace's [sign-in policy](crate::metadata::sign_in) on authenticated callers.

use std::net::IpAddr;

use axum::http::StatusCode;
use protocol::access::Identity;
use routing::ids::{AgentId, TenantId};
use runtime::metrics;
use runtime::problem::Problem;

use super::backend::Backend;
use crate::metadata::accounts::{Account, SignInMethod};

/// The only paths that a session can use while its person has yet to enroll a required second factor.
pub(crate) const ENROLLMENT_PATHS: [&str; 7] = [
    "/v1/session",
    "/v1/logout",
    "/v1/me/account",
    "/v1/me/totp",
    "/v1/me/totp/confirm",
    "/v1/me/passkeys/options",
    "/v1/me/passkeys",
];

/// How a way of signing in compares with the workspace's requirement of a second factor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecondFactorStatus {
    /// A second factor was used, or none is required.
    Satisfied,
    /// The person has no second factor, and may only enroll one.
    MustEnroll,
    /// The person has a second factor and did not use it. They must not be able to enroll another instead.
    NotUsed,
}

impl SecondFactorStatus {
    /// Returns the status of a person who signed in with `method`.
    pub fn of(backend: &dyn Backend, tenant: TenantId, agent: AgentId, method: SignInMethod) -> Self {
        let metadata = backend.metadata();
        if metadata.sign_in_policy(tenant).accepts(method) {
            return Self::Satisfied;
        }
        match metadata
            .accounts
            .account(tenant, agent)
            .is_some_and(Account::has_second_factor)
        {
            true => Self::NotUsed,
            false => Self::MustEnroll,
        }
    }

    /// Checks that a session with this status has full access.
    pub(crate) fn check(self) -> Result<(), Problem> {
        let problem = match self {
            Self::Satisfied => return Ok(()),
            Self::MustEnroll => {
                let detail = "this workspace requires a second factor; set up an authenticator app or a passkey";
                Problem::new(StatusCode::FORBIDDEN, "second_factor_required", detail)
            }
            Self::NotUsed => Problem::unauthenticated("session_expired", "sign in again with your second factor"),
        };
        metrics::auth_failure("second_factor");
        Err(problem)
    }
}

/// Checks that a caller on the public port may connect from `address`. Customers always pass.
///
/// # Errors
/// Returns `network_not_allowed` (403) if the address is outside the workspace's allowed networks.
pub fn check_network(backend: &dyn Backend, identity: &Identity, address: IpAddr) -> Result<(), Problem> {
    if identity.customer().is_some() || backend.metadata().sign_in_policy(identity.tenant).allows(address) {
        return Ok(());
    }
    metrics::auth_failure("network");
    let detail = format!("this workspace does not allow access from {address}; connect from an allowed network");
    Err(Problem::new(StatusCode::FORBIDDEN, "network_not_allowed", detail))
}
