//! Reads a tenant's routing policy and its versions, for administrators and supervisors.

use engine::query::PolicyVersionRecord;
use engine::{AppState, Reply, query};
use policy::settings::PolicyBody;
use routing::command::Principal;
use routing::ids::TenantId;
use routing::settings::Policy;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

/// A policy and its version.
#[derive(Debug, Serialize, ToSchema)]
pub struct PolicyView {
    /// Give this as `expected_version` or in `If-Match` when it is changed. 0: none was ever given.
    pub version: u64,
    /// What it says.
    pub policy: PolicyBody,
}

/// A version of the policy.
#[derive(Debug, Serialize, ToSchema)]
pub struct PolicyVersionSummary {
    /// From 1; each change of the policy, whole or in part, is one.
    pub version: u64,
    /// Index of the log at which it came into force.
    pub index: u64,
    /// When.
    pub at_ms: u64,
    /// Who changed it, if that is known: `admin NAME`, or an agent's id.
    pub by: Option<String>,
    /// What for.
    pub note: String,
    /// Which parts.
    pub changed: Vec<String>,
}

/// The last versions.
#[derive(Debug, Serialize, ToSchema)]
pub struct PolicyVersionList {
    /// Newest first.
    pub versions: Vec<PolicyVersionSummary>,
}

impl From<PolicyVersionRecord> for PolicyVersionSummary {
    fn from(from: PolicyVersionRecord) -> Self {
        Self {
            version: from.version,
            index: from.index,
            at_ms: from.at_ms,
            by: from.by.map(author_name),
            note: from.note,
            changed: from.changed,
        }
    }
}

/// `admin NAME`, or an agent's id.
pub(crate) fn author_name(by: Principal) -> String {
    match by {
        Principal::Admin(name) => format!("admin {name}"),
        Principal::Agent(agent) => agent.to_string(),
        Principal::Customer(customer) => format!("customer {}", customer.0),
    }
}

pub(crate) async fn records(state: &AppState, tenant: TenantId) -> Result<Vec<PolicyVersionRecord>, Problem> {
    state.query(tenant, query::PolicyVersions).await
}

/// The one in force, or a version, if that is kept.
pub(crate) async fn policy(
    state: &AppState,
    tenant: TenantId,
    version: Option<u64>,
) -> Result<(u64, Option<Policy>), Problem> {
    let query::VersionedPolicy { version, policy } = state.query(tenant, query::Policy { version }).await?;
    Ok((version, policy.map(|policy| *policy)))
}

pub(crate) async fn current_policy(state: &AppState, tenant: TenantId) -> Reply<PolicyView> {
    let (version, policy) = policy(state, tenant, None).await?;
    let policy = policy.ok_or_else(Problem::internal)?;
    Ok(axum::Json(PolicyView {
        version,
        policy: (&policy).into(),
    }))
}

pub(crate) async fn last_versions(state: &AppState, tenant: TenantId) -> Reply<PolicyVersionList> {
    let records = records(state, tenant).await?;
    let versions = records.into_iter().rev().map(PolicyVersionSummary::from).collect();
    Ok(axum::Json(PolicyVersionList { versions }))
}
