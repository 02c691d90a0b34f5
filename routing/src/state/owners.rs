//! Keeps a tenant from losing its last enabled owner.
//!
//! The check looks at a command's changes instead of its kind, so it covers demotion, disabling and removal alike.

use super::draft::Changes;
use super::rows::agent::Agent;
use super::rows::tenant::Tenant;
use crate::rejection::Rejection;
use crate::settings::roles::OWNER;

/// The log version from which the state machine protects the last owner.
pub(super) const LAST_OWNER_SINCE: u16 = 2;

fn is_enabled_owner(row: &Agent) -> bool {
    row.settings.role == OWNER && !row.disabled
}

/// Rejects `changes` if the tenant has an enabled owner before them and none after.
pub(super) fn check(tenant: &Tenant, changes: &Changes) -> Result<(), Rejection> {
    let stored = &tenant.stored.agents;
    let mut loses_one = false;
    for (id, after) in &changes.agents {
        if after.as_deref().is_some_and(is_enabled_owner) {
            return Ok(());
        }
        loses_one |= stored.get(id).is_some_and(|before| is_enabled_owner(before));
    }
    if loses_one
        && !stored
            .iter()
            .any(|(id, row)| is_enabled_owner(row) && !changes.agents.contains_key(id))
    {
        return Err(Rejection::LastOwner);
    }
    Ok(())
}
