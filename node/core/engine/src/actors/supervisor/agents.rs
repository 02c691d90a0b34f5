//! Supervision of agent actors. Each has its own restart policy, so a failing one affects neither other agents nor the
//! shard.

use std::time::Instant;

use ractor::ActorId;
use routing::ids::{AgentId, TenantId};

use super::{ShardSupervisor, SupervisorState};
use crate::actors::supervisor_mailbox::{SupervisorMessage, post_when_ready};
use crate::rpc::Followed;

impl SupervisorState {
    /// Schedules the restart of a failed agent actor. The actor's closed mailbox stays registered until the restart, so
    /// that no replacement is started earlier.
    pub(super) fn agent_failed(&mut self, tenant: TenantId, agent: AgentId, failed: ActorId) {
        let Some(actors) = &mut self.actors else { return };
        let history = actors.agent_histories.entry((tenant, agent)).or_default();
        let uptime = history.restarted_at.map(|at| at.elapsed()).unwrap_or_default();
        let (delay, myself) = (history.policy.failed(uptime), self.myself.clone());
        runtime::task::spawn(async move {
            tokio::time::sleep(delay).await;
            post_when_ready(&myself, SupervisorMessage::RestartAgent(tenant, agent, failed)).await;
        });
    }
}

impl ShardSupervisor {
    /// Replaces the failed actor of an agent, unless the actor was removed or the leadership term ended in the
    /// meantime.
    pub(super) async fn restart_agent(
        &self,
        tenant: TenantId,
        agent: AgentId,
        failed: ActorId,
        state: &mut SupervisorState,
    ) {
        let key = (tenant, agent);
        let current = state.actors.as_ref().and_then(|actors| actors.agents.get(&key));
        if current.is_none_or(|mailbox| mailbox.actor().get_id() != failed) {
            return;
        }
        self.start_followed(tenant, Followed::Agent(agent), state).await;
        let Some(actors) = &mut state.actors else { return };
        let history = actors.agent_histories.entry(key).or_default();
        history.restarted_at = Some(Instant::now());
    }
}
