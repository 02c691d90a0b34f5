//! The actor of one conversation on any channel. It runs the conversation's side effects, tracks whether the customer
//! is present, and relays typing and call signals. Transcript entries bypass it (`subscriptions.rs`).
//!
//! The actor starts when a client subscribes or a side effect is submitted, and stops when it has neither. Its handler
//! never waits for I/O: each side effect runs in a child task that reports back with a message.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster::transport::NodeId;
use protocol::access::other_end;
use protocol::inbox::ViewerActivity;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use routing::command::{Command, Reader};
use routing::event::Phase;
use routing::ids::{AgentId, ConversationId, TenantId};
use routing::settings::resources::ResourceId;
use tokio_util::task::AbortOnDropHandle;

use super::leader_context::LeaderContext;
use super::mailbox::{Envelope, Mailbox};
use super::presence::{PresenceWriter, reconnect_grace};
use super::supervisor_mailbox::{Effect, SupervisorMessage};
use crate::rpc::{LISTEN_V2_SINCE, Listeners, WirePushKind, WirePushRef};

/// The value of the `actor_type` metric label for conversation actors.
pub const ACTOR_TYPE: &str = "conversation";

/// How long a disconnected customer has to reconnect before being marked as gone. It is long enough for a page reload.
const CUSTOMER_GRACE: Duration = Duration::from_secs(2);
/// The delay before a change of the customer's presence is tried again while the tenant moves.
const MOVE_RETRY_DELAY: Duration = Duration::from_millis(500);
/// How long an idle conversation actor keeps running after its last side effect. Side effects come in bursts, so this
/// avoids repeated starts.
const LINGER: Duration = Duration::from_secs(5);
/// The maximum number of a conversation's side effects that can be queued for one destination, such as a webhook. Any
/// more are dropped and must be submitted again.
const QUEUED_EFFECTS_MAX: usize = 16;

/// A message to a conversation's actor.
pub enum ConversationMessage {
    /// An updated count of the client connections on the given node that subscribe to this conversation.
    Listeners(NodeId, Listeners),
    /// A participant started (`true`) or stopped (`false`) typing.
    Typing(Reader, bool),
    /// An agent has the conversation on screen.
    Viewing(AgentId, ViewerActivity),
    /// A WebRTC signaling message from the given participant, to be relayed to the other browser.
    Signal(Reader, Arc<str>),
    /// The customer connected. The value is a counter of connects and disconnects, used to ignore the message if the
    /// customer has since disconnected.
    ///
    /// This happens after a leader change, when nodes report each recently departed customer as a connect followed by a
    /// disconnect.
    CustomerConnected(u64),
    /// A disconnected customer's time to reconnect has run out. The value is a counter of connects and disconnects,
    /// used to ignore the message if the customer has since reconnected.
    CustomerGraceOver(u64),
    /// The customer was connected under an earlier leader, and has not been reported to this one in time.
    CustomerMissing,
    /// The conversation was reopened, so the customer's connection must be recorded again.
    Reopened,
    /// A change of the customer's presence has been applied.
    PresenceRecorded,
    /// A side effect to run, such as an outbound delivery.
    Effect(Effect),
    /// The side effect that was running for this destination, such as a webhook, has finished. The next one can start.
    EffectDone(Arc<ResourceId>),
    /// The idle period after the last effect has passed, so the actor may be stopped.
    LingerOver,
}

/// The actor that runs one conversation's side effects, tracks the customer's presence, and relays typing and call
/// signals.
pub struct Conversation {
    leader: Arc<LeaderContext>,
    tenant: TenantId,
    conversation: ConversationId,
    supervisor: Mailbox<SupervisorMessage>,
    /// Whether a customer has connected and has not been reported as gone. It survives a restart of the actor, so that
    /// a disconnect during the restart is noticed.
    customer_seen: Arc<AtomicBool>,
}

/// The state of a conversation actor: subscriber counts per node and queued side effects per destination.
#[derive(Default)]
pub struct ConversationState {
    nodes: BTreeMap<NodeId, Listeners>,
    absences: u64,
    /// Whether the state counted on the customer's connection when the actor started.
    was_present: bool,
    presence: PresenceWriter<ConversationMessage>,
    /// The queued side effects of each destination, such as a webhook. A destination has an entry only while one of its
    /// side effects is running.
    effects: BTreeMap<Arc<ResourceId>, VecDeque<Effect>>,
    linger: Option<AbortOnDropHandle<()>>,
}

impl ConversationState {
    fn customers(&self) -> u32 {
        self.nodes.values().map(|l| l.customers).sum()
    }
}

impl Conversation {
    /// Creates the actor for `conversation` in the leadership term of `leader`.
    pub fn new(
        leader: Arc<LeaderContext>,
        tenant: TenantId,
        conversation: ConversationId,
        supervisor: Mailbox<SupervisorMessage>,
        customer_seen: Arc<AtomicBool>,
    ) -> Self {
        Self {
            leader,
            tenant,
            conversation,
            supervisor,
            customer_seen,
        }
    }

    fn listeners(
        &self,
        node: NodeId,
        listeners: Listeners,
        myself: &ActorRef<Envelope<ConversationMessage>>,
        state: &mut ConversationState,
    ) {
        let before = state.customers();
        if listeners.none() {
            state.nodes.remove(&node);
        } else {
            state.nodes.insert(node, listeners);
        }
        let after = state.customers();
        if after > 0 {
            self.customer_seen.store(true, Ordering::Relaxed);
            if before == 0 {
                state.absences += 1;
                let _ = Mailbox::new(myself.clone(), ACTOR_TYPE)
                    .post(ConversationMessage::CustomerConnected(state.absences));
            }
        } else if before > 0 {
            self.start_grace(myself, state);
        }
        self.report_if_idle(state);
    }

    fn start_grace(&self, myself: &ActorRef<Envelope<ConversationMessage>>, state: &mut ConversationState) {
        let grace = reconnect_grace(&self.leader, state.was_present, CUSTOMER_GRACE);
        state.absences += 1;
        let (absence, mailbox) = (state.absences, Mailbox::new(myself.clone(), ACTOR_TYPE));
        runtime::task::spawn(async move {
            tokio::time::sleep(grace).await;
            // The actor may have stopped in the meantime.
            let _ = mailbox.post(ConversationMessage::CustomerGraceOver(absence));
        });
    }

    /// Returns the command that records whether the customer is present, or `None` if it would change nothing.
    fn presence_command(&self, is_present: bool) -> Option<Command> {
        let conversation = self.conversation;
        let shared = self.leader.state.read();
        let tenant = shared.tenant(self.tenant);
        if is_present && tenant.is_some_and(|of| of.is_customer_connected(conversation)) {
            return None;
        }
        let view = tenant.and_then(|of| of.conversation(conversation));
        if !is_present {
            // Most customers leave after the conversation has closed.
            let is_closed = view.is_some_and(|view| view.phase == Phase::Closed);
            return (!is_closed).then_some(Command::CustomerLeft { conversation });
        }
        let (view, connected) = (view?, Command::CustomerConnected { conversation });
        if connected.since() <= shared.version() {
            (!matches!(view.phase, Phase::WrapUp | Phase::Closed)).then_some(connected)
        } else {
            (!view.customer_present).then_some(Command::CustomerReturned { conversation })
        }
    }

    fn is_recorded_as_connected(&self) -> bool {
        (self.leader.state.read().tenant(self.tenant)).is_some_and(|of| of.is_customer_connected(self.conversation))
    }

    /// Records that the customer has left if the state counts on a connection that no node has reported.
    fn customer_missing(&self, myself: &ActorRef<Envelope<ConversationMessage>>, state: &mut ConversationState) {
        let is_tracked = self.customer_seen.load(Ordering::Relaxed) || state.presence.is_busy();
        if self.is_recorded_as_connected() && !is_tracked {
            self.record_presence(false, myself, state);
        }
        self.report_if_idle(state);
    }

    /// Records whether the customer is present, unless that would change nothing.
    fn record_presence(
        &self,
        is_present: bool,
        myself: &ActorRef<Envelope<ConversationMessage>>,
        state: &mut ConversationState,
    ) {
        let Some(command) = self.presence_command(is_present) else {
            return;
        };
        let (to, done) = (
            Mailbox::new(myself.clone(), ACTOR_TYPE),
            ConversationMessage::PresenceRecorded,
        );
        state.presence.start(&self.leader, self.tenant, command, to, done);
    }

    fn relay_signal(&self, from: Reader, signal: Arc<str>, state: &ConversationState) {
        let (tenant, id, shared) = (self.tenant, self.conversation, self.leader.state.read());
        let view = shared.tenant(tenant).and_then(|of| of.conversation(id));
        let what = match view.and_then(|view| other_end(from, &view)) {
            None => return,
            Some(to) if shared.version() >= LISTEN_V2_SINCE => WirePushKind::SignalTo(id, from, to, signal),
            Some(_) => WirePushKind::Signal(id, from, signal),
        };
        drop(shared);
        let nodes = state.nodes.keys().copied();
        self.leader.fan_out.gather().push(nodes, &WirePushRef { tenant, what });
    }

    fn enqueue(effect: Effect, myself: &ActorRef<Envelope<ConversationMessage>>, state: &mut ConversationState) {
        state.linger = None;
        match state.effects.get_mut(&effect.destination) {
            Some(queue) if queue.len() < QUEUED_EFFECTS_MAX => queue.push_back(effect),
            Some(_) => runtime::metrics::actor_mailbox_rejected(ACTOR_TYPE),
            None => {
                state.effects.insert(effect.destination.clone(), VecDeque::new());
                Self::start_effect(effect, myself);
            }
        }
    }

    /// Runs a side effect in its own task and notifies the actor when it ends. The task continues if the actor fails,
    /// because canceling a delivery would leave its outcome unknown.
    fn start_effect(effect: Effect, myself: &ActorRef<Envelope<ConversationMessage>>) {
        // A new `Mailbox` has its own count, so the report is never rejected as overflow.
        let mailbox = Mailbox::new(myself.clone(), ACTOR_TYPE);
        let Effect { destination, work } = effect;
        runtime::task::spawn(async move {
            work.await;
            let _ = mailbox.post(ConversationMessage::EffectDone(destination));
        });
    }

    fn effect_done(
        destination: &ResourceId,
        myself: &ActorRef<Envelope<ConversationMessage>>,
        state: &mut ConversationState,
    ) {
        if let Some(next) = state.effects.get_mut(destination).and_then(VecDeque::pop_front) {
            Self::start_effect(next, myself);
            return;
        }
        state.effects.remove(destination);
        if state.effects.is_empty() {
            let mailbox = Mailbox::new(myself.clone(), ACTOR_TYPE);
            state.linger = Some(AbortOnDropHandle::new(runtime::task::spawn(async move {
                tokio::time::sleep(LINGER).await;
                let _ = mailbox.post(ConversationMessage::LingerOver);
            })));
        }
    }

    /// Asks the supervisor to stop this actor if it has no subscribers, no pending or recent side effects, and no
    /// customer to track.
    fn report_if_idle(&self, state: &ConversationState) {
        let has_effects = !state.effects.is_empty() || state.linger.is_some();
        let has_customer = self.customer_seen.load(Ordering::Relaxed) || state.presence.is_busy();
        if !has_effects && state.nodes.is_empty() && !has_customer {
            // If the mailbox is full, the actor is merely stopped later.
            let _ = self
                .supervisor
                .post(SupervisorMessage::ConversationIdle(self.tenant, self.conversation));
        }
    }
}

impl Actor for Conversation {
    type Msg = Envelope<ConversationMessage>;
    type State = ConversationState;
    type Arguments = ();

    async fn pre_start(&self, myself: ActorRef<Self::Msg>, (): ()) -> Result<ConversationState, ActorProcessingErr> {
        let mut state = ConversationState {
            was_present: self.is_recorded_as_connected(),
            ..ConversationState::default()
        };
        if self.customer_seen.load(Ordering::Relaxed) {
            // The previous actor failed. If the customer is still connected, the supervisor reports that right away.
            self.start_grace(&myself, &mut state);
        }
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut ConversationState,
    ) -> Result<(), ActorProcessingErr> {
        cluster::fail_point!("actors::conversation");
        let (message, _handling) = message.open(ACTOR_TYPE);
        match message {
            ConversationMessage::Listeners(node, listeners) => self.listeners(node, listeners, &myself, state),
            ConversationMessage::Effect(effect) => {
                cluster::fail_point!(&format!("actors::conversation::{}", self.conversation));
                Self::enqueue(effect, &myself, state);
            }
            ConversationMessage::EffectDone(destination) => Self::effect_done(&destination, &myself, state),
            ConversationMessage::LingerOver => {
                state.linger = None;
                self.report_if_idle(state);
            }
            ConversationMessage::Typing(who, typing) => {
                let what = WirePushKind::Typing(self.conversation, who, typing);
                let tenant = self.tenant;
                let nodes = state.nodes.keys().copied();
                self.leader.fan_out.gather().push(nodes, &WirePushRef { tenant, what });
            }
            ConversationMessage::Viewing(agent, activity) => {
                let (tenant, what) = (self.tenant, WirePushKind::Viewing(self.conversation, agent, activity));
                let nodes = state.nodes.keys().copied();
                self.leader.fan_out.gather().push(nodes, &WirePushRef { tenant, what });
            }
            ConversationMessage::Signal(who, signal) => self.relay_signal(who, signal, state),
            // A tenant that is moving cannot record the customer's presence now, but may be served here afterward.
            later @ (ConversationMessage::CustomerConnected(_) | ConversationMessage::CustomerGraceOver(_))
                if self.leader.state.read().parked(self.tenant).is_some() =>
            {
                let mailbox = Mailbox::new(myself.clone(), ACTOR_TYPE);
                runtime::task::spawn(async move {
                    tokio::time::sleep(MOVE_RETRY_DELAY).await;
                    // The actor may have stopped in the meantime.
                    let _ = mailbox.post(later);
                });
            }
            // A later connect or disconnect has replaced it.
            ConversationMessage::CustomerConnected(absences) | ConversationMessage::CustomerGraceOver(absences)
                if absences != state.absences => {}
            later @ (ConversationMessage::CustomerConnected(_) | ConversationMessage::CustomerGraceOver(_))
                if state.presence.is_busy() =>
            {
                state.presence.defer(later);
            }
            ConversationMessage::CustomerConnected(_) => self.record_presence(true, &myself, state),
            ConversationMessage::CustomerGraceOver(_) => {
                self.customer_seen.store(false, Ordering::Relaxed);
                self.record_presence(false, &myself, state);
                self.report_if_idle(state);
            }
            ConversationMessage::CustomerMissing => self.customer_missing(&myself, state),
            ConversationMessage::Reopened if state.customers() == 0 => {}
            ConversationMessage::Reopened => {
                let connected = ConversationMessage::CustomerConnected(state.absences);
                let _ = Mailbox::new(myself, ACTOR_TYPE).post(connected);
            }
            ConversationMessage::PresenceRecorded => {
                state.presence.finish(&Mailbox::new(myself, ACTOR_TYPE));
                self.report_if_idle(state);
            }
        }
        Ok(())
    }
}
