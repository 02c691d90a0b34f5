//! The provisioning data of agents.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, OnceLock};

use routing::ids::{AgentId, TenantId};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// An agent's provisioning data, as set through SCIM or by an administrator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Whether the agent is denied all access.
    pub disabled: bool,
    /// The agent's ID in the external identity provider, if any.
    pub external_id: Option<String>,
}

/// The [`Member`] of each agent of each tenant. Clones share the map until it changes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Staff {
    members: Arc<BTreeMap<(TenantId, AgentId), Member>>,
    /// Computed on the first use after a change.
    #[serde(skip)]
    disabled_hashes: Arc<OnceLock<BTreeMap<TenantId, u64>>>,
}

impl Staff {
    /// Returns a hash of the IDs of a tenant's disabled agents, or 0 if there are none.
    pub(crate) fn disabled_hash(&self, tenant: TenantId) -> u64 {
        let hashes = self.disabled_hashes.get_or_init(|| {
            let mut hashes: BTreeMap<TenantId, u64> = BTreeMap::new();
            for (&(owner, AgentId(agent)), member) in self.members.iter() {
                if member.disabled {
                    let hash = hashes.entry(owner).or_default();
                    *hash = xxh3_64_with_seed(&agent.to_le_bytes(), *hash);
                }
            }
            hashes
        });
        hashes.get(&tenant).copied().unwrap_or_default()
    }

    pub(super) fn make_mut(&mut self) -> &mut BTreeMap<(TenantId, AgentId), Member> {
        self.disabled_hashes = Arc::default();
        Arc::make_mut(&mut self.members)
    }
}

impl Deref for Staff {
    type Target = BTreeMap<(TenantId, AgentId), Member>;

    fn deref(&self) -> &Self::Target {
        &self.members
    }
}

impl PartialEq for Staff {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.members, &other.members) || self.members == other.members
    }
}

impl Eq for Staff {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_follows_the_disabled_agents_of_its_tenant() {
        let (tenant, mut staff) = (TenantId(1), Staff::default());
        let key = (tenant, AgentId(5));
        staff.make_mut().insert(key, Member::default());
        assert_eq!(staff.disabled_hash(tenant), 0);
        let before = staff.clone();
        staff.make_mut().entry(key).or_default().disabled = true;
        assert_ne!(staff.disabled_hash(tenant), 0);
        assert_eq!(staff.disabled_hash(TenantId(2)), 0);
        assert_eq!(before.disabled_hash(tenant), 0);
    }
}
