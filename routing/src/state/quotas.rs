//! Enforces a tenant's quotas on the changes of any command, before they are committed.

use std::collections::BTreeMap;

use super::draft::Changes;
use super::rows::conversation::Conversation;
use super::rows::tenant::Tenant;
use crate::event::Phase;
use crate::platform::quotas::{StateQuotas, StateUsage};
use crate::rejection::Rejection;

impl Tenant {
    /// Returns the quotas that the tenant was last given by `Command::SetQuotas`.
    pub fn quotas(&self) -> StateQuotas {
        self.stored.quotas
    }

    /// Returns how much of its quotas the tenant uses.
    pub fn usage(&self) -> StateUsage {
        let counts = self.counts();
        let open = [
            counts.waiting,
            counts.offered,
            counts.assigned,
            counts.paused,
            counts.scheduled,
        ];
        StateUsage {
            agents: self.stored.agents.len() as u64,
            open_conversations: open.into_iter().map(u64::from).sum(),
            file_bytes: self.stored.files_bytes,
            resources: self.stored.resources.len() as u64,
        }
    }
}

/// Rejects changes that raise a usage above its quota. A tenant that is already above a quota keeps what it has.
pub(super) fn check(tenant: &Tenant, changes: &Changes) -> Result<(), Rejection> {
    let (stored, quotas) = (&tenant.stored, tenant.quotas());
    if quotas == StateQuotas::default() {
        return Ok(());
    }
    let is_open = |row: &Conversation| !matches!(row.stage.phase(), Phase::WrapUp | Phase::Closed);
    let was_open = |id: &_| stored.conversations.get(id).is_some_and(|row| is_open(row));
    let conversations = growth(&changes.conversations, was_open, |row| is_open(row));
    let agents = growth(&changes.agents, |id| stored.agents.contains(id), |_| true);
    let resources = growth(&changes.resources, |id| stored.resources.contains(id), |_| true);
    let bytes = changes
        .files_bytes
        .map_or(0, |bytes| bytes.saturating_sub(stored.files_bytes));
    let used = tenant.usage();
    for (quota, max, used, added) in [
        ("agents", quotas.agents, used.agents, agents),
        (
            "open_conversations",
            quotas.open_conversations,
            used.open_conversations,
            conversations,
        ),
        ("file_bytes", quotas.file_bytes, used.file_bytes, bytes),
        ("resources", quotas.resources, used.resources, resources),
    ] {
        if let Some(max) = max.filter(|max| added > 0 && used.saturating_add(added) > *max) {
            let quota = quota.to_owned();
            return Err(Rejection::QuotaExceeded { quota, max });
        }
    }
    Ok(())
}

/// Returns how many more of the changed rows count toward a quota after the change than before it.
fn growth<K, V>(changed: &BTreeMap<K, Option<V>>, counted: impl Fn(&K) -> bool, counts: impl Fn(&V) -> bool) -> u64 {
    let before = changed.keys().filter(|id| counted(id)).count();
    let after = changed.values().flatten().filter(|row| counts(row)).count();
    after.saturating_sub(before) as u64
}
