//! Queries for the permissions and queues that a person's role and teams give them.

use std::collections::BTreeSet;
use std::sync::Arc;

use policy::resources::{CustomRole, Resource as ResourceKind, Team};
use protocol::access::{Permissions, QueueScope, built_in_role};
use routing::ids::{AgentId, QueueId};
use routing::settings::AgentSettings;
use routing::settings::resources::ResourceId;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::replica::Replica;
use super::resources::Resource;

/// A person's settings, with what their role and teams allow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AgentAccess {
    /// The person's agent ID.
    pub agent: AgentId,
    /// The person's agent settings.
    pub settings: Arc<AgentSettings>,
    /// The permissions of the person's role. An unknown role has none.
    pub permissions: Permissions,
    /// The queues that the person's teams limit them to, including their own, or `None` if there is no limit.
    pub queues: Option<BTreeSet<QueueId>>,
    /// The value of [`access_fingerprint`] for the role and teams that were read.
    pub fingerprint: u64,
}

impl AgentAccess {
    /// Returns the queues that the person may see.
    pub fn scope(&self) -> QueueScope {
        (self.queues.clone()).map_or(QueueScope::All, |queues| QueueScope::Only(Arc::new(queues)))
    }
}

/// Returns a person with the permissions of their role and the queues of their teams. It reads no rows for a person who
/// has a built-in role and no teams.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Access {
    /// Finds the person by agent ID.
    ById(AgentId),
    /// Finds the person by name.
    ByName(String),
}

impl Access {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<AgentAccess>, EngineError> {
        let found = replica.with_tenant(|tenant| {
            let agent = match &self {
                Self::ById(agent) => *agent,
                Self::ByName(name) => tenant.agent_named(name)?,
            };
            let settings = tenant.agent(agent)?.settings;
            let fingerprint = access_fingerprint(&settings, |id| tenant.resource(id));
            let is_hidden = settings.shares_inbox() && tenant.resource(&id_of::<CustomRole>(&settings.role)).is_some();
            Some((agent, settings, fingerprint, is_hidden))
        })?;
        let Some((agent, mut settings, fingerprint, is_hidden)) = found else {
            return Ok(None);
        };
        let permissions = match built_in_role(&settings.role).filter(|_| !is_hidden) {
            Some(permissions) => permissions,
            None => read::<CustomRole>(replica, &settings.role)?
                .map_or(Permissions::NONE, |role| role.permissions.into_iter().collect()),
        };
        if is_hidden {
            // A custom role from 1.0 has the built-in role's name. An upgrade must not give its members a shared inbox.
            Arc::make_mut(&mut settings).role.push_str(" (custom)");
        }
        let own = || -> BTreeSet<QueueId> { settings.queues.keys().copied().collect() };
        let mut queues = settings.is_always_limited().then(own);
        for name in &settings.teams {
            // A missing team counts as one with no queues, so that losing it cannot lift its members' limit.
            if let Some(listed) = read::<Team>(replica, name)?.map_or(Some(Vec::new()), |team| team.queues) {
                queues.get_or_insert_with(own).extend(listed);
            }
        }
        Ok(Some(AgentAccess {
            agent,
            settings,
            permissions,
            queues,
            fingerprint,
        }))
    }
}

/// Returns the current version of each of the tenant's custom roles and teams.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AccessVersions;

impl AccessVersions {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<(ResourceId, u64)>, EngineError> {
        replica.with_tenant(|tenant| {
            let all = tenant
                .resources(CustomRole::KIND, "")
                .chain(tenant.resources(Team::KIND, ""));
            all.map(|(id, version)| (id.clone(), version)).collect()
        })
    }
}

/// Returns a number that changes when the custom role or one of the teams in `settings` changes. It is 0 for a built-in
/// role without teams. `version_of` returns a resource's current version.
pub fn access_fingerprint(settings: &AgentSettings, version_of: impl Fn(&ResourceId) -> Option<u64>) -> u64 {
    let is_custom = built_in_role(&settings.role).is_none();
    let role = is_custom.then(|| id_of::<CustomRole>(&settings.role));
    let ids = role
        .into_iter()
        .chain(settings.teams.iter().map(|name| id_of::<Team>(name)));
    ids.fold(0, |hash, id| {
        xxhash_rust::xxh3::xxh3_64_with_seed(&version_of(&id).unwrap_or(u64::MAX).to_le_bytes(), hash)
    })
}

fn id_of<T: ResourceKind>(name: &str) -> ResourceId {
    ResourceId {
        kind: T::KIND.to_owned(),
        name: name.to_owned(),
    }
}

/// Returns the current version of a resource, or `None` if it does not exist or cannot be parsed.
fn read<T: ResourceKind>(replica: &Replica<'_>, name: &str) -> Result<Option<T>, EngineError> {
    let (id, version) = (id_of::<T>(name), None);
    let current = Resource { id, version }.execute(replica)?;
    Ok(current.and_then(|current| serde_json::from_str(current.body.as_deref()?).ok()))
}
