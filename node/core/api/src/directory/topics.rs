//! The topics `presence` and `settings`.

use std::sync::Arc;
use std::time::Duration;

use engine::watch::{Items, Periodic, Topic, WatchRequest, settings_version};
use protocol::access::{IdentityKind, Requirement};
use routing::ids::TenantId;
use routing::view::Presence;
use runtime::cache::TtlCache;
use runtime::problem::Problem;
use serde::Serialize;

use super::{agents, names, status_of, statuses};

const PRESENCE_INTERVAL: Duration = Duration::from_secs(1);

/// The presence of every agent who is not offline.
pub(crate) const PRESENCE_TOPIC: Topic = Topic {
    name: "presence",
    requirement: Requirement::Staff,
    open: |request| {
        let source = Periodic {
            interval: Some(PRESENCE_INTERVAL),
            load: |request| Box::pin(presence(request)),
        };
        source.open(request)
    },
};

/// The versions of the settings that clients keep a copy of.
pub(crate) const SETTINGS_TOPIC: Topic = Topic {
    name: "settings",
    requirement: Requirement::Staff,
    open: |request| {
        let source = Periodic {
            interval: None,
            load: |request| Box::pin(settings(request)),
        };
        source.open(request)
    },
};

/// The items of [`PRESENCE_TOPIC`], which all of a tenant's watches share.
#[derive(Clone)]
pub(crate) struct PresenceCache(TtlCache<TenantId, Arc<Items>>);

impl Default for PresenceCache {
    fn default() -> Self {
        Self(TtlCache::new(PRESENCE_INTERVAL))
    }
}

#[derive(Serialize)]
struct AgentPresence {
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<String>,
    presence: Presence,
}

async fn presence(WatchRequest { state, identity, .. }: &WatchRequest) -> Result<Arc<Items>, Problem> {
    let tenant = identity.tenant;
    let build = async {
        let (agents, statuses) = futures::future::try_join(agents(state, tenant), statuses(state, tenant)).await?;
        let mut items = Items::default();
        for record in agents.into_iter().filter(|record| record.presence != Presence::Offline) {
            let (status, presence) = (status_of(&record.presence, &statuses), record.presence);
            items.insert(&record.agent, &AgentPresence { status, presence });
        }
        Ok(Arc::new(items))
    };
    state.extension::<PresenceCache>().0.get_or_load(tenant, build).await
}

async fn settings(WatchRequest { state, identity, .. }: &WatchRequest) -> Result<Arc<Items>, Problem> {
    let version = settings_version(&*state.backend, identity.tenant).await?;
    let mut items = Items::default();
    items.insert("names", &names::cached(state, identity.tenant, version).await?.version);
    items.insert("configuration", &format!("{:016x}", version.configuration));
    items.insert("members", &format!("{:016x}", version.members));
    let own = match &identity.who {
        IdentityKind::Agent { settings, .. } => {
            let inbox = (Vec::from_iter(settings.queues.keys()), settings.can_self_assign);
            Some((&settings.name, &settings.role, &settings.teams, inbox))
        }
        _ => None,
    };
    let access = cluster::codec::encode(&(own, &identity.queues, identity.fingerprint));
    items.insert("access", &format!("{:016x}", xxhash_rust::xxh3::xxh3_64(&access)));
    Ok(Arc::new(items))
}
