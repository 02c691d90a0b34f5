//! What failed is started again, but not without end: then another node shall lead.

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

/// Restarts of children within [`RESTART_WINDOW`] before the shard is handed over.
const RESTARTS_MAX: usize = 10;
/// See [`RESTARTS_MAX`].
const RESTART_WINDOW: Duration = Duration::from_secs(60);
/// Past [`RESTARTS_MAX`], and after a child that did not even start, so long goes by before the next start.
const RESTART_DELAY: Duration = Duration::from_secs(5);

/// Failures within [`RESTART_WINDOW`].
#[derive(Default)]
pub(super) struct Restarts(VecDeque<Instant>);

impl Restarts {
    /// Notes a failure; false as long as there were too many of them.
    fn may_restart(&mut self) -> bool {
        let now = Instant::now();
        self.0.retain(|at| now.duration_since(*at) < RESTART_WINDOW);
        self.0.push_back(now);
        self.0.len() <= RESTARTS_MAX
    }
}

impl ShardSupervisor {
    /// Runs the supervisor, the watch of leadership and the pump of events, as long as the node lives; `started` gets each
    /// way in. A supervisor that fails takes its children with it and is started again, from the state; when it fails
    /// again and again, another node shall lead.
    pub async fn run(self, started: impl Fn(Mailbox<SupervisorMessage>)) {
        let mut restarts = Restarts::default();
        loop {
            match Actor::spawn(None, self.clone(), ()).await {
                Ok((actor, ended)) => {
                    let mailbox = Mailbox::new(actor, ACTOR_TYPE);
                    started(mailbox.clone());
                    let pumps = self.workers.child();
                    let (feed, to) = (self.feed.clone(), mailbox.clone());
                    pumps.spawn("shard_events", move || pump_events(feed.clone(), to.clone()));
                    let (shards, shard) = (self.shards.clone(), self.shard);
                    pumps.spawn("shard_leadership", move || {
                        pump_leadership(shards.clone(), shard, mailbox.clone())
                    });
                    // How it ended the actor has told.
                    let _ = ended.await;
                    pumps.stop();
                }
                Err(error) => tracing::error!(shard = %self.shard, %error, "the supervisor of a shard did not start"),
            }
            tracing::error!(shard = %self.shard, "the supervisor of a shard failed: it starts again, from the state");
            runtime::metrics::actor_restart(ACTOR_TYPE, "failed");
            if !restarts.may_restart() {
                tracing::error!(shard = %self.shard, "the supervisor fails again and again: another node shall lead");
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
        // One of a time of leading before counts as well: what fails at every start must not be started without end.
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
            tracing::error!(shard = %self.shard, "actors fail again and again: another node shall lead");
            self.hand_over();
            // In case that nobody takes over.
            self.schedule_restart(&state.myself);
            return;
        }
        if let Some(Child::QueueManager(tenant)) = child {
            self.start_queue_manager(tenant, state).await;
        }
    }

    /// Begins the leadership anew after a pause, if it still lasts.
    pub(super) fn schedule_restart(&self, myself: &Mailbox<SupervisorMessage>) {
        let myself = myself.clone();
        tokio::spawn(async move {
            tokio::time::sleep(RESTART_DELAY).await;
            post_when_ready(&myself, SupervisorMessage::Feed(EventFeedUpdate::StartAgain)).await;
        });
    }

    fn hand_over(&self) {
        let (shards, shard) = (self.shards.clone(), self.shard);
        tokio::spawn(async move {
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
                tracing::warn!(%shard, %error, "leadership was not handed over");
            }
        });
    }
}
