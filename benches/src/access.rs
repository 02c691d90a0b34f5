//! The tokens and node settings that let the benchmarks' clients in.

use anyhow::Result;
use local_cluster::{LocalCluster, LocalOptions};
use protocol::token::{Grant, Role, SigningKey, issue_token, unix_now_s};
use reqwest::Method;
use routing::ids::TenantId;
use serde_json::json;

/// Node configuration that raises the connection and rate limits. All clients connect from one address, and would
/// otherwise be throttled.
pub(crate) const RAISED_LIMITS: &str = "
[limits]
connections = 1000000
connections_per_address = 1000000
rate_per_principal = 1000000
burst_per_principal = 1000000
";

/// Starts a local cluster that neither throttles nor moves a busy tenant, because either would distort a measurement.
pub(crate) async fn start_unthrottled(options: LocalOptions) -> Result<LocalCluster> {
    let cluster = LocalCluster::start(options).await?;
    let (path, off) = (
        "/v1/admin/cluster/balance",
        json!({ "move_above": 0, "throttle_above": 0 }),
    );
    // An older build, such as the baseline of a comparison, may not have these settings.
    if let Err(error) = cluster.admin(1, Method::PATCH, path, Some(&off)).await {
        eprintln!("warning: failed to turn off flood control and tenant moves: {error:#}");
    }
    Ok(cluster)
}

/// Issues a token that is valid for 48 hours, signed with the tenant's HS256 key `kid`.
pub(crate) fn token(tenant: TenantId, kid: &str, secret: &str, role: Role, subject: &str) -> Result<String> {
    let grant = Grant::new(tenant, role, subject, unix_now_s() + 48 * 3_600);
    Ok(issue_token(kid, &SigningKey::Hs256(secret.to_owned()), &grant)?)
}
