//! Activation and restarts of conversation actors. Their failures never count against the shard's restart budget.

use std::sync::atomic::Ordering;
use std::time::Instant;

use routing::ids::{ConversationId, TenantId};
use runtime::workers::RestartPolicy;

use super::shard_actors::ShardActors;
use super::{ShardSupervisor, SupervisorState};
use crate::actors::conversation::ConversationMessage;
use crate::actors::mailbox::Mailbox;
use crate::actors::supervisor_mailbox::{Effect, SupervisorMessage, post_when_ready};
use crate::rpc::Followed;

impl ShardSupervisor {
    /// Passes a side effect to its conversation's actor, starting the actor if necessary.
    pub(super) async fn route_effect(
        &self,
        tenant: TenantId,
        id: ConversationId,
        effect: Effect,
        state: &mut SupervisorState,
    ) {
        // The sink notices a dropped effect and submits it again.
        self.deliver(tenant, id, ConversationMessage::Effect(effect), state)
            .await;
    }

    /// Has the next few customers whose connections ended with an earlier leader recorded as gone.
    pub(super) async fn sweep_missing_customers(&self, now: Instant, state: &mut SupervisorState) {
        let Some(actors) = &mut state.actors else { return };
        let seen = &actors.customers_seen;
        let is_reported = |key: (TenantId, ConversationId)| seen.get(&key).is_some_and(|is| is.load(Ordering::Relaxed));
        let missing = actors.missing_customers.advance(now, &self.state.read(), is_reported);
        for (tenant, id) in missing {
            self.deliver(tenant, id, ConversationMessage::CustomerMissing, state)
                .await;
        }
    }

    /// Posts a message to a conversation's actor, starting the actor if necessary. A full mailbox drops the message.
    async fn deliver(
        &self,
        tenant: TenantId,
        id: ConversationId,
        message: ConversationMessage,
        state: &mut SupervisorState,
    ) {
        let followed = Followed::Conversation(id);
        if state
            .actors
            .as_ref()
            .is_some_and(|actors| !actors.has_actor(tenant, followed))
        {
            self.start_followed(tenant, followed, state).await;
        }
        if let Some(actor) = state
            .actors
            .as_ref()
            .and_then(|actors| actors.conversations.get(&(tenant, id)))
        {
            let _ = actor.post(message);
        }
    }

    /// Restarts a conversation's failed actor if the conversation has subscribers or its customer still counts as
    /// present. Otherwise, the next side effect starts the actor on demand.
    pub(super) async fn restart_conversation(&self, tenant: TenantId, id: ConversationId, state: &mut SupervisorState) {
        let followed = Followed::Conversation(id);
        let Some(actors) = &mut state.actors else { return };
        if actors.has_actor(tenant, followed) {
            return;
        }
        let seen = actors.customers_seen.get(&(tenant, id));
        if actors.followed_by_nodes(tenant, followed) || seen.is_some_and(|seen| seen.load(Ordering::Relaxed)) {
            self.start_followed(tenant, followed, state).await;
        } else {
            actors.remove_actor(tenant, followed);
        }
    }
}

impl ShardActors {
    /// Schedules the restart of a failed conversation actor. Each conversation has its own backoff.
    pub(super) fn conversation_failed(
        &mut self,
        tenant: TenantId,
        id: ConversationId,
        supervisor: &Mailbox<SupervisorMessage>,
    ) {
        let followed = Followed::Conversation(id);
        self.remove_actor_state(tenant, followed);
        // The actor may have failed before it learned of the customer, who may leave before it is back.
        let mut listeners = self
            .nodes
            .values()
            .filter_map(|node| node.counts.get(&(tenant, followed)));
        if listeners.any(|listeners| listeners.customers > 0) {
            let seen = self.customers_seen.entry((tenant, id)).or_default();
            seen.store(true, Ordering::Relaxed);
        }
        let now = Instant::now();
        let backoff = self.conversation_backoffs.entry((tenant, id));
        let (policy, restarted_at) = backoff.or_insert_with(|| (RestartPolicy::default(), now));
        let delay = policy.failed(now.saturating_duration_since(*restarted_at));
        *restarted_at = now + delay;
        let supervisor = supervisor.clone();
        runtime::task::spawn(async move {
            tokio::time::sleep(delay).await;
            post_when_ready(&supervisor, SupervisorMessage::RestartConversation(tenant, id)).await;
        });
    }
}
