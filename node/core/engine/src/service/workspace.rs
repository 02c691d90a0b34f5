//! The defaults that differ between a new workspace and one that was upgraded from release 1.0.
//!
//! An upgrade must widen nobody's access and send nothing that was not sent before. Release 1.0 did not store its
//! defaults, so a record marks the workspaces that never had them.

use policy::resources::StaffPolicy;
use protocol::access::{Identity, Permissions, needed_to_grant};
use routing::ids::TenantId;
use routing::settings::roles::{AGENT, SHARED_INBOX_AGENT, SHARED_INBOX_SINCE};
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

use super::AppState;
use super::records::Collection;
use crate::query;

/// The log version whose defaults the workspace has. It is absent for version 1.
const ORIGIN: Collection<u16> = Collection::new("workspace.origin");
const KEY: &str = "log_version";

/// Gives a workspace the current defaults, unless its upgrade is not finalized.
///
/// # Errors
/// Fails if the cluster is unavailable. The call can be repeated.
pub async fn mark_as_new(state: &AppState, tenant: TenantId) -> Result<(), Problem> {
    match state.backend.require_version(tenant, SHARED_INBOX_SINCE).await {
        Ok(()) => state
            .records(tenant)
            .put(ORIGIN, KEY, &SHARED_INBOX_SINCE)
            .await
            .map(drop),
        Err(EngineError::NotSwitchedOn { .. }) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Returns whether a workspace has no members yet.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn is_unused(state: &AppState, tenant: TenantId) -> Result<bool, Problem> {
    let first = state.query(tenant, query::Agents { after: None, limit: 1 }).await?;
    Ok(first.is_empty())
}

/// Returns whether a workspace was created with log version 2 or later.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn is_new(state: &AppState, tenant: TenantId) -> Result<bool, Problem> {
    Ok(state.records(tenant).version(ORIGIN, KEY).await? != 0)
}

/// The `staff_policy` resource, with the workspace's defaults for what it omits.
#[derive(Clone, Copy, Debug, Serialize, ToSchema)]
pub struct EffectiveStaffPolicy {
    /// Whether a member who is added without a role gets `shared_inbox_agent` instead of `agent`.
    pub shared_inbox: bool,
    /// Whether supervisors may change agents' queues, teams, skills and capacity without `members:write`.
    pub supervisors_edit_agents: bool,
    /// Whether unread notifications are emailed to members.
    pub notification_emails: bool,
    /// Whether notification emails and push notifications show the customer, the subject and the start of the message.
    pub notification_content: bool,
}

/// Returns the policy that applies to a workspace's members.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn staff_policy(state: &AppState, tenant: TenantId) -> Result<EffectiveStaffPolicy, Problem> {
    let chosen = state.resource::<StaffPolicy>(tenant, StaffPolicy::NAME).await?;
    let (chosen, default) = (chosen.unwrap_or_default(), is_new(state, tenant).await?);
    Ok(EffectiveStaffPolicy {
        shared_inbox: chosen.shared_inbox.unwrap_or(default),
        supervisors_edit_agents: chosen.supervisors_edit_agents.unwrap_or(default),
        notification_emails: chosen.notification_emails.unwrap_or(default),
        notification_content: chosen.notification_content.unwrap_or(default),
    })
}

/// Returns the role of a member whom `by` adds without one. It is `agent` if `by` may not grant the shared inbox.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn default_role(state: &AppState, by: &Identity) -> Result<&'static str, Problem> {
    let may_grant = needed_to_grant(SHARED_INBOX_AGENT, Permissions::default()).is_subset(by.permissions);
    Ok(match may_grant && staff_policy(state, by.tenant).await?.shared_inbox {
        true => SHARED_INBOX_AGENT,
        false => AGENT,
    })
}
