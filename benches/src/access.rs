//! The tokens and node settings that let the benchmarks' clients in.

use anyhow::Result;
use protocol::token::{Grant, Role, SigningKey, issue_token, unix_now_s};
use routing::ids::TenantId;

/// Node configuration that raises the connection and rate limits. All clients connect from one address, and would
/// otherwise be throttled.
pub(crate) const RAISED_LIMITS: &str = "
[limits]
connections = 1000000
connections_per_address = 1000000
rate_per_principal = 1000000
burst_per_principal = 1000000
";

/// Issues a token that is valid for 48 hours, signed with the tenant's HS256 key `kid`.
pub(crate) fn token(tenant: TenantId, kid: &str, secret: &str, role: Role, subject: &str) -> Result<String> {
    let grant = Grant::new(tenant, role, subject, unix_now_s() + 48 * 3_600);
    Ok(issue_token(kid, &SigningKey::Hs256(secret.to_owned()), &grant)?)
}
