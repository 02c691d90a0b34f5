//! Reads a tenant's routing policy and its versions, for administrators and supervisors.

use axum::extract::State;
use engine::http::caller::Caller;
use engine::query::PolicyVersionRecord;
use engine::{AppState, Reply, query, routes};
use policy::settings::PolicyBody;
use routing::command::Principal;
use routing::ids::TenantId;
use routing::settings::Policy;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// Returns the routes with which supervisors read the routing policy.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(own_policy))
        .routes(routes!(own_versions))
}

/// A tenant's active routing policy and its version number.
#[derive(Debug, Serialize, ToSchema)]
pub struct PolicyView {
    /// The version number, or 0 if no policy has been saved. Send it as `expected_version` or in `If-Match` to avoid
    /// overwriting a concurrent change.
    pub version: u64,
    /// The contents of the routing policy.
    pub policy: PolicyBody,
}

/// The metadata of one version of the routing policy.
#[derive(Debug, Serialize, ToSchema)]
pub struct PolicyVersionSummary {
    /// The version number, starting at 1. Every change to the policy creates a new version, even an edit to a single
    /// queue or skill.
    pub version: u64,
    /// The index of the Raft log entry that activated this version, in the tenant's shard.
    pub index: u64,
    /// The time at which this version became active, in Unix milliseconds.
    pub at_ms: u64,
    /// The author of this version, if known: either an agent ID, or `admin` followed by the name of an API key.
    pub by: Option<String>,
    /// The reason that the author gave for the change.
    pub note: String,
    /// The parts of the policy that changed, such as `queue support` or `rules`.
    pub changed: Vec<String>,
}

/// The list of retained versions of the routing policy.
#[derive(Debug, Serialize, ToSchema)]
pub struct PolicyVersionList {
    /// The versions, newest first.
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

/// Formats the author of a change as `admin NAME`, `customer ID` or an agent ID.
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

/// Fetches a tenant's routing policy at `version`, or the active policy if `version` is `None`. Returns a version
/// number and the policy, which is `None` if the requested version is not retained.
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

/// Retrieves the active routing policy.
///
/// Supervisors can use it as a starting point for `POST /v1/reports/replay`.
///
/// # Errors
/// Returns `forbidden` if the caller is not a supervisor.
#[utoipa::path(
    get, path = "/v1/policy", tag = "policy", responses((status = 200, body = PolicyView)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn own_policy(State(state): State<AppState>, Caller(identity): Caller) -> Reply<PolicyView> {
    current_policy(&state, identity.tenant).await
}

/// Lists the retained versions of the routing policy, newest first.
///
/// # Errors
/// Returns `forbidden` if the caller is not a supervisor.
#[utoipa::path(
    get, path = "/v1/policy/versions", tag = "policy", responses((status = 200, body = PolicyVersionList)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn own_versions(State(state): State<AppState>, Caller(identity): Caller) -> Reply<PolicyVersionList> {
    let records = records(&state, identity.tenant).await?;
    let versions = records.into_iter().rev().map(PolicyVersionSummary::from).collect();
    Ok(axum::Json(PolicyVersionList { versions }))
}
