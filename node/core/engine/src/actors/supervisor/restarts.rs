//! Restarts of a shard's supervisor and its children. Too many failures transfer leadership to another node.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use ractor::{Actor, ActorCell, ActorProcessingErr};

use super::shard_actors::Child;
use super::{ACTOR_TYPE, ShardSupervisor, SupervisorState, pump_events, pump_leadership};
use crate::actors::conversation::{self, ConversationMessage};
use crate::actors::mailbox::{Envelope, Mailbox};
use crate::actors::supervisor_mailbox::{SupervisorMessage, post_when_ready};
use crate::actors::{agent, queue_manager};
use crate::rpc::Followed;
use crate::store::applied_events::EventFeedUpdate;

/// The number of restarts allowed within [`RESTART_WINDOW`] before leadership is transferred.
const RESTARTS_MAX: usize = 10;
/// The sliding window in which failures are counted.
const RESTART_WINDOW: Duration = Duration::from_secs(60);
/// The delay before a restart after more than [`RESTARTS_MAX`] failures, or after a child failed to start.
const RESTART_DELAY: Duration = Duration::from_secs(5);

/// The times of the failures within [`RESTART_WINDOW`].
#[derive(Default)]
pub(super) struct Restarts(VecDeque<Instant>);

impl Restarts {
    /// Records a failure and returns whether the restart limit still allows a restart.
    fn may_restart(&mut self) -> bool {
        let now = Instant::now();
        self.0.retain(|at| now.duration_since(*at) < RESTART_WINDOW);
        self.0.push_back(now);
        self.0.len() <= RESTARTS_MAX
    }
}

impl ShardSupervisor {
    /// Runs the supervisor, and the workers that feed it events and leadership changes, until the node's workers stop.
    ///
    /// If the supervisor fails, its children stop and it is rebuilt from the shard's replicated state. Repeated
    /// failures transfer leadership to another node. `started` receives the new mailbox after each start.
    pub async fn run(self, started: impl Fn(Mailbox<SupervisorMessage>)) {
        let mut restarts = Restarts::default();
        loop {
            match Actor::spawn(None, self.clone(), ()).await {
                Ok((actor, ended)) => {
                    let cell = actor.get_cell();
                    let mailbox = Mailbox::new(actor, ACTOR_TYPE);
                    started(mailbox.clone());
                    let pumps = self.workers.child();
                    let (feed, to) = (self.feed.clone(), Mailbox::new(mailbox.actor().clone(), ACTOR_TYPE));
                    pumps.spawn("shard_events", move || pump_events(feed.clone(), to.clone()));
                    let (shards, shard) = (self.shards.clone(), self.shard);
                    pumps.spawn("shard_leadership", move || {
                        pump_leadership(shards.clone(), shard, mailbox.clone())
                    });
                    tokio::select! {
                        // The exit reason has already been logged.
                        _ = ended => pumps.stop(),
                        // Nothing reports the end of the term any longer, and its actors hold the row store.
                        () = self.workers.stopped() => return cell.stop(None),
                    }
                }
                Err(error) => tracing::error!(shard = %self.shard, %error, "failed to start the shard supervisor"),
            }
            tracing::error!(shard = %self.shard, "shard supervisor failed; restarting it from the state");
            runtime::metrics::actor_restart(ACTOR_TYPE, "failed");
            if !restarts.may_restart() {
                tracing::error!(shard = %self.shard, "shard supervisor keeps failing; transferring leadership");
                self.hand_over();
                tokio::time::sleep(RESTART_DELAY).await;
            }
        }
    }

    pub(super) async fn child_failed(&self, cell: &ActorCell, error: &ActorProcessingErr, state: &mut SupervisorState) {
        let Some(actors) = &mut state.actors else { return };
        // By type, so that an actor that fails while it is being passivated does not count against the budget either.
        if cell.is_message_type_of::<Envelope<ConversationMessage>>() == Some(true) {
            tracing::error!(shard = %self.shard, actor_type = conversation::ACTOR_TYPE, %error, "an actor failed");
            runtime::metrics::actor_restart(conversation::ACTOR_TYPE, "failed");
            if let Some(Child::Followed(tenant, Followed::Conversation(id))) = actors.children.remove(&cell.get_id()) {
                actors.conversation_failed(tenant, id, &state.myself);
            }
            return;
        }
        // Actors of earlier terms count too. Otherwise an actor that fails at every start could be restarted forever.
        let child = actors.children.remove(&cell.get_id());
        let actor_type = match child {
            Some(Child::QueueManager(_)) => queue_manager::ACTOR_TYPE,
            Some(Child::Followed(..)) => agent::ACTOR_TYPE,
            None => "former",
        };
        tracing::error!(shard = %self.shard, actor_type, %error, "an actor failed");
        runtime::metrics::actor_restart(actor_type, "failed");
        if let Some(Child::Followed(tenant, Followed::Agent(agent))) = child {
            return state.agent_failed(tenant, agent, cell.get_id());
        }
        if !state.restarts.may_restart() {
            tracing::error!(shard = %self.shard, "actors keep failing; transferring leadership");
            self.hand_over();
            // Restart locally in case no other node takes over.
            self.schedule_restart(&state.myself);
            return;
        }
        if let Some(Child::QueueManager(tenant)) = child {
            self.start_queue_manager(tenant, state).await;
        }
    }

    /// Restarts all actors after [`RESTART_DELAY`] if this node is still the leader.
    pub(super) fn schedule_restart(&self, myself: &Mailbox<SupervisorMessage>) {
        let myself = myself.clone();
        runtime::task::spawn(async move {
            tokio::time::sleep(RESTART_DELAY).await;
            post_when_ready(&myself, SupervisorMessage::Feed(EventFeedUpdate::StartAgain)).await;
        });
    }

    fn hand_over(&self) {
        let (shards, shard) = (self.shards.clone(), self.shard);
        runtime::task::spawn(async move {
            let status = shards.status();
            let others = status
                .shards
                .iter()
                .find(|s| s.shard == shard)
                .map(|s| s.voters.clone())
                .unwrap_or_default();
            if let Some(to) = others.into_iter().find(|n| *n != shards.node())
                && let Err(error) = shards.transfer_leader(shard, to).await
            {
                tracing::warn!(%shard, %error, "failed to transfer leadership");
            }
        });
    }
}
