//! The supervisor of a local shard replica. It starts the shard's actors when this node becomes the leader and stops
//! them when the term ends.

mod agents;
mod conversations;
mod missing_customers;
mod restarts;
mod shard_actors;

use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::shards::Shards;
use cluster::state_machine::ShardId;
use cluster::status::Leadership;
use cluster::transport::NodeId;
use ractor::{Actor, ActorProcessingErr, ActorRef, SupervisionEvent};
use routing::event::{EntryKind, Event};
use routing::ids::{AgentId, ConversationId, TenantId};
use routing::invariants;
use routing::view::Presence;
use runtime::encryption::Keyring;
use runtime::limits::LISTENER_TIMEOUT;
use runtime::workers::Workers;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use self::restarts::Restarts;
use self::shard_actors::{Child, ShardActors};
use super::agent::Agent;
use super::consumer::Consumer;
use super::conversation::{Conversation, ConversationMessage};
use super::fan_out::FanOut;
use super::leader_context::LeaderContext;
use super::mailbox::{Envelope, Mailbox, PostError};
use super::queue_manager::{QueueManager, QueueManagerMessage};
use super::sink::Sinks;
use super::supervisor_mailbox::{SupervisorMessage, post_when_ready, wait_for_capacity};
use super::telemetry::{ActorMetrics, EventMetrics};
use crate::metadata::SharedMetadata;
use crate::rpc::{Followed, ListenCall, ListenCallV2, ListenReply, Listeners};
use crate::store::applied_events::{EventBatch, EventFeed, EventFeedUpdate};
use crate::store::state_machine::SharedState;
use crate::subscriptions::Subscriptions;

/// The value of the `actor_type` metric label for shard supervisors.
pub const ACTOR_TYPE: &str = "supervisor";
/// The interval between checks for nodes that subscribe to live updates but have stopped sending heartbeats.
const TICK: Duration = Duration::from_millis(500);
/// The number of conversations per tenant that each periodic consistency check of the state examines.
const INVARIANT_ROWS: usize = 64;

/// The actor that starts, restarts and stops one shard's actors as leadership changes.
#[derive(Clone)]
pub struct ShardSupervisor {
    /// The handle to the Raft cluster.
    pub shards: Shards,
    /// The live-update subscriptions of the clients connected to this node.
    pub subscriptions: Subscriptions,
    /// The supervised shard.
    pub shard: ShardId,
    /// The shard's replicated state.
    pub state: SharedState,
    /// The stream of events from the shard's applied log entries.
    pub feed: EventFeed,
    /// The cluster metadata, which provides tenant names.
    pub directory: SharedMetadata,
    /// The operator's encryption keys on this node.
    pub keyring: Keyring,
    /// The resources that all reads on this node share.
    pub reads: crate::query::ReadPool,
    /// A receiver that is signaled when the cluster metadata may have changed.
    pub metadata_changes: watch::Receiver<()>,
    /// The actor gauges, which all shards of this node share.
    pub metrics: ActorMetrics,
    /// The node's background workers.
    pub workers: Workers,
    /// The features that react to events with side effects, such as webhook delivery.
    pub sinks: Sinks,
}

/// The state of a shard's supervisor: the current term's actors and the recent failures.
pub struct SupervisorState {
    myself: Mailbox<SupervisorMessage>,
    actors: Option<ShardActors>,
    restarts: Restarts,
    /// The conversation ID where the last periodic consistency check stopped. The next check resumes from here.
    checked_until: ConversationId,
}

impl ShardSupervisor {
    async fn leadership(&self, now: Leadership, state: &mut SupervisorState) {
        let leads = state.actors.as_ref().map(|actors| actors.leader.term);
        match (now.ready, leads) {
            (true, Some(term)) if term == now.term => {}
            (true, _) => {
                self.end_term(state);
                self.begin_term(now.term, state).await;
            }
            (false, Some(_)) => self.end_term(state),
            (false, None) => {}
        }
    }

    async fn begin_term(&self, term: u64, state: &mut SupervisorState) {
        tracing::info!(shard = %self.shard, term, "became leader; starting actors");
        self.feed.open();
        let leader = Arc::new(LeaderContext {
            shards: self.shards.clone(),
            shard: self.shard,
            term,
            began_at: Instant::now(),
            state: self.state.clone(),
            feed: self.feed.clone(),
            fan_out: FanOut::new(self.shards.clone(), self.subscriptions.clone(), self.shard, term),
            ended: CancellationToken::new(),
            workers: self.workers.child(),
            tenant_added: Notify::new(),
            directory: self.directory.clone(),
            keyring: self.keyring.clone(),
            reader: self.reads.reader(self.state.clone(), self.shards.rows(), self.shard),
        });
        let (tenants, signed_in, measures) = {
            let shared = self.state.read();
            let tenants: Vec<TenantId> = shared.tenants().map(|(id, _)| id).collect();
            let signed_in: Vec<(TenantId, AgentId)> = shared
                .tenants()
                .flat_map(|(id, tenant)| {
                    tenant
                        .agents()
                        .filter(|a| a.presence != Presence::Offline)
                        .map(move |a| (id, a.agent))
                })
                .collect();
            (tenants, signed_in, EventMetrics::of(&shared))
        };
        let workers = &leader.workers;
        workers.spawn_with("calendars", leader.clone(), crate::actors::calendars::run);
        workers.spawn_with("repeat_contacts", leader.clone(), crate::actors::repeats::run);
        workers.spawn_with("retention", leader.clone(), crate::actors::retention::run);
        workers.spawn_with("shard_tick", state.myself.clone(), post_ticks);
        let consumer = Consumer::start(
            self.sinks.clone(),
            self.metadata_changes.clone(),
            leader.clone(),
            state.myself.clone(),
        );
        state.actors = Some(ShardActors::new(leader, consumer, measures));
        for &tenant in &tenants {
            self.start_queue_manager(tenant, state).await;
        }
        for (tenant, agent) in signed_in {
            self.start_followed(tenant, Followed::Agent(agent), state).await;
        }
        // Nodes cannot register until now, so the customers' time to reconnect begins last.
        let Some(actors) = &mut state.actors else { return };
        for tenant in tenants {
            actors.missing_customers.schedule(tenant, Instant::now());
        }
    }

    fn end_term(&self, state: &mut SupervisorState) {
        let Some(actors) = state.actors.take() else { return };
        tracing::info!(shard = %self.shard, term = actors.leader.term, "leadership term ended; stopping actors");
        drop(actors);
        self.report(None);
    }

    /// Starts a tenant's queue manager from the state, in place of any that is running.
    async fn start_queue_manager(&self, tenant: TenantId, state: &mut SupervisorState) {
        let supervisor = state.myself.actor().get_cell();
        let Some(actors) = &mut state.actors else { return };
        actors.stop_queue_manager(tenant);
        match Actor::spawn_linked(None, QueueManager::new(actors.leader.clone(), tenant), (), supervisor).await {
            Ok((actor, _)) => {
                actors.children.insert(actor.get_id(), Child::QueueManager(tenant));
                actors
                    .queue_managers
                    .insert(tenant, Mailbox::new(actor, crate::actors::queue_manager::ACTOR_TYPE));
            }
            Err(error) => {
                tracing::error!(shard = %self.shard, %error, "failed to start a queue manager");
                self.schedule_restart(&state.myself);
            }
        }
    }

    /// Starts the actor of a conversation or an agent and sends it each node's current subscriber count.
    async fn start_followed(&self, tenant: TenantId, followed: Followed, state: &mut SupervisorState) {
        let (supervisor, myself) = (state.myself.actor().get_cell(), state.myself.clone());
        let Some(actors) = &mut state.actors else { return };
        let leader = actors.leader.clone();
        let started = match followed {
            Followed::Conversation(id) => {
                let seen = actors.customers_seen.entry((tenant, id)).or_default().clone();
                Actor::spawn_linked(
                    None,
                    Conversation::new(leader, tenant, id, myself, seen),
                    (),
                    supervisor,
                )
                .await
                .map(|(actor, _)| {
                    actors
                        .children
                        .insert(actor.get_id(), Child::Followed(tenant, followed));
                    actors.conversations.insert(
                        (tenant, id),
                        Mailbox::new(actor, crate::actors::conversation::ACTOR_TYPE),
                    );
                })
            }
            Followed::Agent(id) => Actor::spawn_linked(None, Agent::new(leader, tenant, id, myself), (), supervisor)
                .await
                .map(|(actor, _)| {
                    actors
                        .children
                        .insert(actor.get_id(), Child::Followed(tenant, followed));
                    actors
                        .agents
                        .insert((tenant, id), Mailbox::new(actor, crate::actors::agent::ACTOR_TYPE));
                }),
        };
        if let Err(error) = started {
            tracing::error!(shard = %self.shard, %error, "failed to start an actor");
            self.schedule_restart(&state.myself);
        }
        let listeners: Vec<_> = actors
            .nodes
            .iter()
            .filter_map(|(node, listening)| Some((*node, *listening.counts.get(&(tenant, followed))?)))
            .collect();
        for (node, listeners) in listeners {
            actors.notify_listeners(tenant, followed, node, listeners);
        }
    }

    async fn fed(&self, fed: EventFeedUpdate, state: &mut SupervisorState) {
        match fed {
            EventFeedUpdate::StartAgain => {
                let Some(term) = state.actors.as_ref().map(|actors| actors.leader.term) else {
                    return;
                };
                tracing::warn!(shard = %self.shard, "actors may have missed events; restarting them from the state");
                self.end_term(state);
                self.begin_term(term, state).await;
            }
            EventFeedUpdate::Batches(batches) => {
                if let Some(actors) = &state.actors {
                    actors.consumer.offer(&batches);
                    actors.push(&batches);
                }
                for batch in batches {
                    self.batch(batch, state).await;
                }
            }
        }
    }

    /// Stops or starts a tenant's routing after a step of its move, without disturbing the shard's other tenants. The
    /// actors of its conversations and agents stay for as long as they have listeners.
    async fn tenant_moved(&self, tenant: TenantId, state: &mut SupervisorState) {
        let Some(actors) = &mut state.actors else { return };
        actors.stop_queue_manager(tenant);
        let signed_in: Vec<Followed> = {
            let shared = self.state.read();
            let Some(served) = shared.tenant(tenant) else { return };
            actors.measures = EventMetrics::of(&shared);
            let agents = served.agents().filter(|agent| agent.presence != Presence::Offline);
            agents.map(|agent| Followed::Agent(agent.agent)).collect()
        };
        let (running, missing): (Vec<_>, Vec<_>) = signed_in
            .into_iter()
            .partition(|agent| actors.has_actor(tenant, *agent));
        for agent in running {
            // An agent may have reconnected while the tenant was frozen.
            let mut nodes = actors.nodes.iter();
            let connected = nodes.find_map(|(node, listening)| Some((*node, *listening.counts.get(&(tenant, agent))?)));
            if let Some((node, listeners)) = connected {
                actors.notify_listeners(tenant, agent, node, listeners);
            }
        }
        actors.missing_customers.schedule(tenant, Instant::now());
        actors.leader.tenant_added.notify_one();
        self.start_queue_manager(tenant, state).await;
        for agent in missing {
            self.start_followed(tenant, agent, state).await;
        }
    }

    async fn batch(&self, batch: Arc<EventBatch>, state: &mut SupervisorState) {
        if let Some(tenant) = batch.moved {
            return Box::pin(self.tenant_moved(tenant, state)).await;
        }
        let Some(actors) = &mut state.actors else { return };
        // Transcript entries and read cursors do not affect routing, so they do not wake a queue manager.
        let deciding = batch
            .events
            .iter()
            .filter(|e| !matches!(e.event, Event::Entry(_) | Event::Read { .. }));
        let mut tenants: Vec<TenantId> = deciding.map(|e| e.tenant).chain(batch.mark).collect();
        tenants.sort_unstable();
        tenants.dedup();
        let (mut behind, mut unknown) = (Vec::new(), Vec::new());
        for tenant in tenants {
            match actors.queue_managers.get(&tenant) {
                // A manager that has failed is about to be restarted anyway.
                Some(manager) => {
                    behind.extend((post_events(manager, &batch) == Err(PostError::Full)).then_some(tenant))
                }
                None if self.state.read().tenant(tenant).is_none() => {}
                None => unknown.push(tenant),
            }
        }
        for event in &batch.events {
            if let Event::Entry(entry) = &event.event {
                runtime::traces::committed(event.tenant, entry);
            }
            if let Event::Entry(entry) = &event.event
                && matches!(entry.kind, EntryKind::Reopened)
                && let Some(actor) = actors.conversations.get(&(event.tenant, entry.conversation))
            {
                // An actor that has failed records the connection when it restarts.
                let _ = actor.post(ConversationMessage::Reopened);
            }
            actors.measures.count(event, || actors.leader.tenant_name(event.tenant));
        }
        if !unknown.is_empty() {
            actors.leader.tenant_added.notify_one();
        }
        for tenant in unknown {
            self.start_queue_manager(tenant, state).await;
        }
        for tenant in behind {
            // A queue manager that missed an event has stale indexes.
            tracing::warn!(shard = %self.shard, %tenant, "a queue manager has fallen behind; restarting it from the state");
            runtime::metrics::actor_restart(crate::actors::queue_manager::ACTOR_TYPE, "behind");
            self.start_queue_manager(tenant, state).await;
        }
    }

    async fn listen(&self, node: NodeId, call: ListenCallV2, state: &mut SupervisorState) -> ListenReply {
        let ListenCallV2 { call, is_local } = call;
        let Some(actors) = &mut state.actors else {
            return ListenReply::NotLeader;
        };
        if call.reset {
            actors.begin_registration(node, call.incarnation, is_local);
        }
        let (sent, lost) = actors.leader.fan_out.sent_to(node);
        let term = actors.leader.term;
        let has_missed_updates = lost && !is_local && !call.reset;
        match actors.nodes.get_mut(&node) {
            Some(listening)
                if listening.incarnation == call.incarnation
                    && listening.is_local == is_local
                    && !listening.stale
                    && !has_missed_updates =>
            {
                listening.heard_at = Instant::now();
            }
            _ => return ListenReply::Unknown,
        }
        let is_last_part = call.changes.len() < ListenCall::CHANGES_MAX;
        for (tenant, followed, listeners) in call.changes {
            self.changed(node, tenant, followed, listeners, state).await;
        }
        match &mut state.actors {
            Some(actors) if is_last_part => actors.end_registration(node),
            Some(actors) => actors.missing_customers.pause(Instant::now()),
            None => {}
        }
        ListenReply::Noted { term, sent }
    }

    async fn changed(
        &self,
        node: NodeId,
        tenant: TenantId,
        followed: Followed,
        listeners: Listeners,
        state: &mut SupervisorState,
    ) {
        let Some(actors) = &mut state.actors else { return };
        let Some(listening) = actors.nodes.get_mut(&node) else {
            return;
        };
        listening.unconfirmed.remove(&(tenant, followed));
        let listens = !listeners.none();
        let listened = if listens {
            listening.counts.insert((tenant, followed), listeners)
        } else {
            listening.counts.remove(&(tenant, followed))
        };
        if listened.is_some() != listens {
            actors.record_listeners(tenant, followed, node, listens);
        }
        if actors.has_actor(tenant, followed) {
            actors.notify_listeners(tenant, followed, node, listeners);
        } else if !listeners.none() {
            self.start_followed(tenant, followed, state).await;
        }
    }

    fn tick(&self, posted_at: Instant, state: &mut SupervisorState) {
        let Some(actors) = &mut state.actors else { return };
        // Heartbeats may be waiting behind this tick, so a stall of the supervisor must not count as their absence.
        let silent: Vec<NodeId> = actors
            .nodes
            .iter()
            .filter(|(_, listening)| posted_at.saturating_duration_since(listening.heard_at) > LISTENER_TIMEOUT)
            .map(|(node, _)| *node)
            .collect();
        for node in silent {
            tracing::info!(shard = %self.shard, %node, "listening node timed out; treating its connections as closed");
            actors.forget(node);
        }
        self.report(state.actors.as_ref());
        self.sample_invariants(state);
    }

    /// Runs the state's consistency checks on the next few conversations, and logs and counts any violation.
    fn sample_invariants(&self, state: &mut SupervisorState) {
        let (checked, next) = invariants::check_some(&self.state.read(), state.checked_until, INVARIANT_ROWS);
        state.checked_until = next;
        if let Err(violation) = checked {
            tracing::error!(shard = %self.shard, %violation, "state invariant violated");
            runtime::metrics::invariant_violation(violation.letter);
        }
    }

    fn report(&self, actors: Option<&ShardActors>) {
        let count = |n: Option<usize>| n.unwrap_or(0);
        let managers = actors.map(|c| {
            (
                c.queue_managers.len(),
                c.queue_managers.values().map(Mailbox::depth).sum(),
            )
        });
        let conversations = actors.map(|c| {
            (
                c.conversations.len(),
                c.conversations.values().map(Mailbox::depth).sum(),
            )
        });
        let agents = actors.map(|c| (c.agents.len(), c.agents.values().map(Mailbox::depth).sum()));
        for (actor_type, metrics) in [
            (crate::actors::queue_manager::ACTOR_TYPE, managers),
            (crate::actors::conversation::ACTOR_TYPE, conversations),
            (crate::actors::agent::ACTOR_TYPE, agents),
        ] {
            self.metrics.report(
                self.shard,
                actor_type,
                count(metrics.map(|f| f.0)),
                count(metrics.map(|f| f.1)),
            );
        }
    }
}

fn post_events(manager: &Mailbox<QueueManagerMessage>, batch: &Arc<EventBatch>) -> Result<(), PostError> {
    cluster::fail_point!("actors::queue_manager_full", |_| Err(PostError::Full));
    manager.post(QueueManagerMessage::Events(Arc::clone(batch)))
}

async fn post_ticks(to: Mailbox<SupervisorMessage>) {
    loop {
        runtime::ticks::sleep_to_tick(TICK).await;
        // A tick that finds the mailbox full is replaced by the next.
        let _ = to.post(SupervisorMessage::Tick(Instant::now()));
    }
}

/// Passes applied events to the supervisor. `to` must have no other sender, so that it cannot fill up.
async fn pump_events(feed: EventFeed, to: Mailbox<SupervisorMessage>) {
    loop {
        // Waits first, so that a restart of this worker drops no events that it has taken.
        wait_for_capacity(&to).await;
        let fed = feed.take().await;
        // If the supervisor has failed, its replacement starts from the state.
        let _ = to.post(SupervisorMessage::Feed(fed));
    }
}

async fn pump_leadership(shards: Shards, shard: ShardId, to: Mailbox<SupervisorMessage>) {
    let mut leadership = loop {
        match shards.leadership(shard) {
            Some(leadership) => break leadership,
            None => tokio::time::sleep(Duration::from_millis(50)).await,
        }
    };
    loop {
        let now = *leadership.borrow_and_update();
        post_when_ready(&to, SupervisorMessage::Leadership(now)).await;
        if leadership.changed().await.is_err() {
            post_when_ready(&to, SupervisorMessage::Leadership(Leadership::default())).await;
            return;
        }
    }
}

impl Actor for ShardSupervisor {
    type Msg = Envelope<SupervisorMessage>;
    type State = SupervisorState;
    type Arguments = ();

    async fn pre_start(&self, myself: ActorRef<Self::Msg>, (): ()) -> Result<SupervisorState, ActorProcessingErr> {
        Ok(SupervisorState {
            myself: Mailbox::new(myself, ACTOR_TYPE),
            actors: None,
            restarts: Restarts::default(),
            checked_until: ConversationId(0),
        })
    }

    async fn handle(
        &self,
        _: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut SupervisorState,
    ) -> Result<(), ActorProcessingErr> {
        cluster::fail_point!("actors::supervisor");
        let (message, _handling) = message.open(ACTOR_TYPE);
        match message {
            SupervisorMessage::Leadership(now) => self.leadership(now, state).await,
            SupervisorMessage::Feed(fed) => self.fed(fed, state).await,
            SupervisorMessage::Listen(node, call, reply) => {
                let answer = self.listen(node, call, state).await;
                // A node that has timed out calls again.
                let _ = reply.send(answer);
            }
            SupervisorMessage::Typing(frame) => {
                if let Some(actor) = state
                    .actors
                    .as_ref()
                    .and_then(|c| c.conversations.get(&(frame.tenant, frame.conversation)))
                {
                    // Typing indicators are best effort.
                    let _ = actor.post(ConversationMessage::Typing(frame.who, frame.typing));
                }
            }
            SupervisorMessage::Viewing(frame) => {
                let at = (frame.tenant, frame.conversation);
                if let Some(actor) = state.actors.as_ref().and_then(|c| c.conversations.get(&at)) {
                    // Viewers repeat their activity.
                    let _ = actor.post(ConversationMessage::Viewing(frame.agent, frame.activity));
                }
            }
            SupervisorMessage::Signal(frame) => {
                let at = (frame.tenant, frame.conversation);
                if let Some(actor) = state.actors.as_ref().and_then(|c| c.conversations.get(&at)) {
                    // Browsers resend unanswered signals.
                    let _ = actor.post(ConversationMessage::Signal(frame.who, frame.signal));
                }
            }
            SupervisorMessage::Effect(tenant, id, effect) => {
                Box::pin(self.route_effect(tenant, id, effect, state)).await
            }
            SupervisorMessage::RestartConversation(tenant, id) => {
                Box::pin(self.restart_conversation(tenant, id, state)).await
            }
            SupervisorMessage::ConversationIdle(tenant, id) => {
                if let Some(actors) = &mut state.actors
                    && !actors.followed_by_nodes(tenant, Followed::Conversation(id))
                {
                    actors.remove_actor(tenant, Followed::Conversation(id));
                }
            }
            SupervisorMessage::AgentIdle(tenant, id) => {
                if let Some(actors) = &mut state.actors
                    && !actors.followed_by_nodes(tenant, Followed::Agent(id))
                {
                    actors.remove_actor(tenant, Followed::Agent(id));
                }
            }
            SupervisorMessage::RestartAgent(tenant, agent, failed) => {
                self.restart_agent(tenant, agent, failed, state).await
            }
            SupervisorMessage::Ask(tenant, question) => {
                if let Some(manager) = state.actors.as_ref().and_then(|c| c.queue_managers.get(&tenant)) {
                    // A full mailbox drops the request and its reply channel, which the caller sees as an error.
                    let _ = manager.post(question);
                }
            }
            SupervisorMessage::HasEffects(tenant, reply) => {
                if let Some(actors) = &state.actors {
                    // The caller may have stopped waiting for the reply.
                    let _ = reply.send(actors.consumer.has_effects(tenant));
                }
            }
            SupervisorMessage::CancelEffects(tenant) => {
                if let Some(actors) = &state.actors {
                    actors.consumer.cancel_effects(tenant);
                }
            }
            SupervisorMessage::Tick(posted_at) => {
                self.tick(posted_at, state);
                Box::pin(self.sweep_missing_customers(posted_at, state)).await;
            }
        }
        Ok(())
    }

    async fn handle_supervisor_evt(
        &self,
        _: ActorRef<Self::Msg>,
        event: SupervisionEvent,
        state: &mut SupervisorState,
    ) -> Result<(), ActorProcessingErr> {
        match event {
            SupervisionEvent::ActorFailed(cell, error) => self.child_failed(&cell, &error, state).await,
            SupervisionEvent::ActorTerminated(cell, _, _) => {
                if let Some(actors) = &mut state.actors {
                    actors.children.remove(&cell.get_id());
                }
            }
            _ => {}
        }
        Ok(())
    }
}
