//! The queues and agents of the tenant that is being planned.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::service::records::RecordStore;
use engine::{AppState, query};
use routing::ids::{AgentId, QueueId, TenantId};
use routing::settings::{AgentSettings, Policy};
use runtime::problem::Problem;

/// A tenant's records, with a snapshot of its routing configuration.
///
/// The API and the algorithms name queues. Records hold their IDs instead, so that renaming a queue changes no plan.
#[derive(Clone)]
pub(crate) struct Workspace {
    pub state: AppState,
    pub tenant: TenantId,
    pub store: RecordStore,
    pub policy: Arc<Policy>,
    /// All agents except bots.
    pub agents: BTreeMap<AgentId, Arc<AgentSettings>>,
}

impl Workspace {
    pub(crate) async fn load(state: &AppState, tenant: TenantId) -> Result<Self, Problem> {
        let query::TenantSettings { policy, agents } = state.query(tenant, query::Settings).await?;
        Ok(Self {
            state: state.clone(),
            tenant,
            store: state.records(tenant),
            policy: policy.into(),
            agents: agents.into_iter().filter(|(_, agent)| !agent.is_bot()).collect(),
        })
    }

    pub(crate) fn queue_id(&self, name: &str) -> Result<QueueId, Problem> {
        let found = self.policy.queues.iter().find(|(_, queue)| queue.name == name);
        found.map(|(id, _)| *id).ok_or_else(|| {
            let detail = format!("no queue is named `{name:.64}`; correct the name or create the queue");
            Problem::unprocessable("unknown_name", detail)
        })
    }

    pub(crate) fn queue_name(&self, queue: QueueId) -> Option<&String> {
        self.policy.queues.get(&queue).map(|queue| &queue.name)
    }

    /// Replaces a stored queue ID with the queue's name. Returns `false` if the queue was deleted.
    pub(crate) fn restore_queue_name(&self, stored: &mut String) -> bool {
        let name = stored.parse().ok().and_then(|queue| self.queue_name(queue));
        name.map(|name| stored.clone_from(name)).is_some()
    }

    /// Returns the agent whose ID is `id`, unless the agent was removed.
    pub(crate) fn agent(&self, id: &str) -> Option<&Arc<AgentSettings>> {
        self.agents.get(&id.parse().ok()?)
    }
}
