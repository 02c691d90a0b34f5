//! Agents of tenants whose shard is held by other nodes, as its leader has them. What they are called and what they may do is asked with
//! every frame, which cannot wait for another node.
//!
//! A roster is read when something of the tenant is asked for here, and again when its leader says that agents have changed there. It is
//! forgotten when nobody has asked for a while.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::codec;
use cluster::transport::NodeId;
use parking_lot::Mutex;
use routing::ids::{AgentId, TenantId};
use routing::settings::AgentSettings;
use tokio::sync::Notify;

use crate::engine::Engine;
use crate::rpc::{PermissionsVersion, RIGHTS};

/// Between two questions to the leaders: what an agent may do no longer ends within a second.
const POLL_INTERVAL: Duration = Duration::from_millis(400);
/// For a leader to answer.
const RPC_TIMEOUT: Duration = Duration::from_secs(1);
/// Since somebody asked last.
const CACHE_TTL: Duration = Duration::from_secs(600);

pub(crate) type Agents = BTreeMap<AgentId, Arc<AgentSettings>>;

/// Those that are known here.
#[derive(Default)]
pub(crate) struct AgentCache {
    by_tenant: Mutex<HashMap<TenantId, TenantAgents>>,
    stored: Notify,
}

struct TenantAgents {
    agents: Agents,
    /// Who had them so, and as of when.
    mark: Option<(NodeId, PermissionsVersion)>,
    used: Instant,
}

impl AgentCache {
    /// Whether the tenant's is known.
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
        cached.agents.get(&agent).cloned()
    }

    /// Whether anything is other than it was.
    pub(crate) fn put(&self, tenant: TenantId, agents: Agents, mark: Option<(NodeId, PermissionsVersion)>) -> bool {
        let mut agent_cache = self.by_tenant.lock();
        let before = agent_cache.get(&tenant);
        let (is_new, used) = before.map_or((true, Instant::now()), |cached| (cached.agents != agents, cached.used));
        agent_cache.insert(tenant, TenantAgents { agents, mark, used });
        self.stored.notify_one();
        is_new
    }

    /// Tenants whose agents may have changed since they were read from `leader`.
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

/// Keeps them as their leaders have them.
pub async fn run(engine: Engine) {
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
                // Read after the mark: it is at least as new.
                if let Err(error) = engine.load_agents(tenant, Some((leader, mark))).await {
                    tracing::debug!(%tenant, %error, "its agents are not known anew yet");
                }
            }
        }
    }
}
