//! A cache of agent settings for tenants that have no replica on this node. Agents' names and permissions are needed
//! for every WebSocket frame, which is too often to ask another node.
//!
//! A tenant's agents are loaded on its first request to this node, and reloaded when the shard's leader reports a
//! change. Unused entries expire.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::codec;
use cluster::transport::NodeId;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use routing::ids::{AgentId, TenantId};
use routing::settings::AgentSettings;
use routing::settings::resources::ResourceId;
use tokio::sync::Notify;

use crate::engine::Engine;
use crate::rpc::{PermissionsVersion, RIGHTS};

/// How often shard leaders are polled for changes to agents. It is short enough for a revoked permission to take effect
/// within a second.
const POLL_INTERVAL: Duration = Duration::from_millis(400);
const RPC_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a tenant's cached agents may go unused before they are evicted.
const CACHE_TTL: Duration = Duration::from_secs(600);

/// What determines the permissions of a tenant's agents.
#[derive(Default, PartialEq)]
pub(crate) struct Agents {
    pub(crate) settings: BTreeMap<AgentId, Arc<AgentSettings>>,
    /// The current version of each custom role and team.
    pub(crate) versions: BTreeMap<ResourceId, u64>,
}

/// A cache of agent settings for the tenants that have no replica on this node.
#[derive(Default)]
pub(crate) struct AgentCache {
    by_tenant: Mutex<HashMap<TenantId, TenantAgents>>,
    stored: Notify,
}

struct TenantAgents {
    agents: Agents,
    /// The node that supplied the cached agents, and its permissions version at that time. If either changes, the
    /// agents are reloaded.
    mark: Option<(NodeId, PermissionsVersion)>,
    used: Instant,
}

impl AgentCache {
    /// Returns whether the tenant's agents are cached.
    pub(crate) fn has(&self, tenant: TenantId) -> bool {
        self.by_tenant.lock().contains_key(&tenant)
    }

    fn is_empty(&self) -> bool {
        self.by_tenant.lock().is_empty()
    }

    pub(crate) fn agent(&self, tenant: TenantId, agent: AgentId) -> Option<Arc<AgentSettings>> {
        let mut agent_cache = self.by_tenant.lock();
        let cached = agent_cache.get_mut(&tenant)?;
        cached.used = Instant::now();
        cached.agents.settings.get(&agent).cloned()
    }

    /// Returns the cached version of a custom role or team.
    pub(crate) fn version(&self, tenant: TenantId, id: &ResourceId) -> Option<u64> {
        self.by_tenant.lock().get(&tenant)?.agents.versions.get(id).copied()
    }

    /// Stores a tenant's agents and returns whether they differ from the cached ones.
    pub(crate) fn put(&self, tenant: TenantId, agents: Agents, mark: Option<(NodeId, PermissionsVersion)>) -> bool {
        let mut agent_cache = self.by_tenant.lock();
        let before = agent_cache.get(&tenant);
        let (is_new, used) = before.map_or((true, Instant::now()), |cached| (cached.agents != agents, cached.used));
        agent_cache.insert(tenant, TenantAgents { agents, mark, used });
        self.stored.notify_one();
        is_new
    }

    /// Returns the tenants whose agents may have changed since they were loaded from `leader`.
    fn stale_tenants(&self, leader: NodeId, mark: PermissionsVersion, tenants: &[TenantId]) -> Vec<TenantId> {
        let agent_cache = self.by_tenant.lock();
        let is_behind = |tenant: &&TenantId| {
            let known = agent_cache.get(tenant).map(|cached| cached.mark);
            known.is_some_and(|known| known != Some((leader, mark)))
        };
        tenants.iter().filter(is_behind).copied().collect()
    }

    fn retain(&self, is_needed: impl Fn(TenantId) -> bool) -> Vec<TenantId> {
        let mut agent_cache = self.by_tenant.lock();
        agent_cache.retain(|tenant, cached| cached.used.elapsed() < CACHE_TTL && is_needed(*tenant));
        agent_cache.keys().copied().collect()
    }
}

/// Refreshes the agent cache by polling shard leaders for changes. Runs until the future is dropped.
pub fn run(engine: Engine) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        loop {
            while engine.agent_cache().is_empty() {
                engine.agent_cache().stored.notified().await;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            let directory = engine.metadata();
            let is_needed = |tenant| {
                let shard = directory.shard_of(tenant);
                shard.is_some_and(|shard| !engine.shards().is_here(shard))
            };
            let mut by_leader: BTreeMap<NodeId, Vec<TenantId>> = BTreeMap::new();
            for tenant in engine.agent_cache().retain(is_needed) {
                let leadership = directory
                    .shard_of(tenant)
                    .and_then(|shard| engine.shards().leadership(shard));
                if let Some(leader) = leadership.and_then(|now| now.borrow().leader) {
                    by_leader.entry(leader).or_default().push(tenant);
                }
            }
            for (leader, tenants) in by_leader {
                let asked = engine
                    .shards()
                    .call(leader, RIGHTS, codec::encode(&()), RPC_TIMEOUT)
                    .await;
                let Some(mark) = asked.ok().and_then(|answer| codec::decode(&answer, 64).ok()) else {
                    continue;
                };
                for tenant in engine.agent_cache().stale_tenants(leader, mark, &tenants) {
                    // The agents are read after the version, so they are at least as new.
                    if let Err(error) = engine.load_agents(tenant, Some((leader, mark))).await {
                        tracing::debug!(%tenant, %error, "failed to refresh the agent cache; will retry");
                    }
                }
            }
        }
    })
}
