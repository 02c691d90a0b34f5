//! Supervision of agent actors. Each has its own restart policy, so a failing one affects neither other agents nor the
//! shard.
//!
//! A failed actor loses its mailbox, but notifications are not lost, because they are numbered and stored in the
//! agent's stream. The supervisor passes the latest notification to the replacement actor. A client connection that
//! sees a gap in the numbers reads the missing ones from the stream.

use std::sync::Arc;
use std::time::Instant;

use ractor::ActorId;
use routing::event::AgentItem;
use routing::ids::{AgentId, TenantId};

use super::shard_actors::ShardActors;
use super::{ShardSupervisor, SupervisorState};
use crate::actors::agent::AgentMessage;
use crate::actors::mailbox::PostError;
use crate::actors::supervisor_mailbox::{SupervisorMessage, post_when_ready};
use crate::rpc::Followed;

impl ShardActors {
    /// Passes a notification to the agent's actor, if the agent is connected. An agent who connects later reads it from the stream.
    pub(super) fn notify_agent(&mut self, tenant: TenantId, item: &AgentItem) {
        let key = (tenant, item.agent);
        let Some(nodes) = self.listening.get(&(tenant, Followed::Agent(item.agent))) else {
            return;
        };
        let Some(mailbox) = self.agents.get(&key) else { return };
        let item = Arc::new(item.clone());
        self.agent_histories.entry(key).or_default().latest = Some(Arc::clone(&item));
        if mailbox.post(AgentMessage::Notify(item)) == Err(PostError::Full) {
            // These nodes subscribe again, which makes their sockets read from their cursors.
            let subscribed = self.nodes.iter_mut().filter(|(node, _)| nodes.contains(node));
            subscribed.for_each(|(_, listening)| listening.stale = true);
        }
    }
}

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
        if let Some(latest) = history.latest.clone() {
            actors.notify_agent(tenant, &latest);
        }
    }
}
