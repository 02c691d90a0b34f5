//! The actor of one conversation on any channel. It runs the conversation's side effects, tracks whether the customer is
//! present, and relays typing and call signals. Entries go to listeners directly from the supervisor.
//!
//! A listener or an effect activates the actor, and it is passivated when it has neither. Its handler never waits for I/O: each
//! effect runs in a child task that reports back with a message.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster::transport::NodeId;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use routing::command::{Command, Reader};
use routing::ids::{ConversationId, TenantId};
use routing::resources::ResourceId;
use tokio_util::task::AbortOnDropHandle;

use super::leader_context::LeaderContext;
use super::mailbox::{Envelope, Mailbox};
use super::supervisor_mailbox::{Effect, SupervisorMessage};
use crate::rpc::{Listeners, WirePushKind, WirePushRef};

/// Name in metrics.
pub const ACTOR_TYPE: &str = "conversation";

/// How long a customer's last connection may be gone before the customer counts as gone: a page reload is no leaving.
const CUSTOMER_GRACE: Duration = Duration::from_secs(2);
/// How long the actor stays active after its last effect, because effects come in bursts.
const LINGER: Duration = Duration::from_secs(5);
/// The number of effects that can wait for one destination. Further ones are dropped, and their sink submits them again.
const QUEUED_EFFECTS_MAX: usize = 16;

/// Messages of the actor.
pub enum ConversationMessage {
    /// How many sockets of a node listen.
    Listeners(NodeId, Listeners),
    /// Somebody types.
    Typing(Reader, bool),
    /// For the other end of a call between browsers.
    Signal(Reader, Arc<str>),
    /// A customer came, when this was the count of comings and goings: back, unless they went again at once. A new leader is told of
    /// those who left a moment ago as if they came and went.
    CustomerCame(u64),
    /// The grace of an absent customer is over.
    CustomerGraceOver(u64),
    /// A side effect to run.
    Effect(Effect),
    /// The running effect for this destination has ended.
    EffectDone(Arc<ResourceId>),
    /// No effect has arrived for a while.
    LingerOver,
}

/// The actor of one conversation.
pub struct Conversation {
    leader: Arc<LeaderContext>,
    tenant: TenantId,
    conversation: ConversationId,
    supervisor: Mailbox<SupervisorMessage>,
    /// A customer has listened here and was not given up since. Outlives an actor that fails: who left just then is noticed.
    customer_seen: Arc<AtomicBool>,
}

/// State of the actor.
#[derive(Default)]
pub struct ConversationState {
    nodes: BTreeMap<NodeId, Listeners>,
    absences: u64,
    /// For each destination with a running effect, the effects that wait behind it.
    effects: BTreeMap<Arc<ResourceId>, VecDeque<Effect>>,
    linger: Option<AbortOnDropHandle<()>>,
}

impl ConversationState {
    fn customers(&self) -> u32 {
        self.nodes.values().map(|l| l.customers).sum()
    }
}

impl Conversation {
    /// The actor of one conversation under a time of leading.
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
                let _ =
                    Mailbox::new(myself.clone(), ACTOR_TYPE).post(ConversationMessage::CustomerCame(state.absences));
            }
        } else if before > 0 {
            Self::start_grace(myself, state);
        }
        self.report_if_idle(state);
    }

    fn start_grace(myself: &ActorRef<Envelope<ConversationMessage>>, state: &mut ConversationState) {
        state.absences += 1;
        let (absence, mailbox) = (state.absences, Mailbox::new(myself.clone(), ACTOR_TYPE));
        tokio::spawn(async move {
            tokio::time::sleep(CUSTOMER_GRACE).await;
            // An actor that ended meanwhile has nobody to tell.
            let _ = mailbox.post(ConversationMessage::CustomerGraceOver(absence));
        });
    }

    fn customer_reconnected(&self) {
        let away = self
            .leader
            .state
            .read()
            .tenant(self.tenant)
            .and_then(|t| t.conversation(self.conversation))
            .is_some_and(|c| !c.customer_present);
        if away {
            self.leader.propose(
                self.tenant,
                Command::CustomerReturned {
                    conversation: self.conversation,
                },
            );
        }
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

    /// The task outlives a failure of the actor: canceling a delivery would leave its outcome unknown.
    fn start_effect(effect: Effect, myself: &ActorRef<Envelope<ConversationMessage>>) {
        // A new `Mailbox` has its own count, so the report is never rejected as overflow.
        let mailbox = Mailbox::new(myself.clone(), ACTOR_TYPE);
        let Effect { destination, work } = effect;
        tokio::spawn(async move {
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
            state.linger = Some(AbortOnDropHandle::new(tokio::spawn(async move {
                tokio::time::sleep(LINGER).await;
                let _ = mailbox.post(ConversationMessage::LingerOver);
            })));
        }
    }

    /// Nobody listens and nothing is driven: the supervisor may end this actor.
    fn report_if_idle(&self, state: &ConversationState) {
        let has_effects = !state.effects.is_empty() || state.linger.is_some();
        if !has_effects && state.nodes.is_empty() && !self.customer_seen.load(Ordering::Relaxed) {
            // A full mailbox only delays the end.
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
        let mut state = ConversationState::default();
        if self.customer_seen.load(Ordering::Relaxed) {
            // The actor before this one failed; a customer who is still there is told of at once.
            Self::start_grace(&myself, &mut state);
        }
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut ConversationState,
    ) -> Result<(), ActorProcessingErr> {
        fail::fail_point!("actors::conversation");
        let (message, _handling) = message.open(ACTOR_TYPE);
        match message {
            ConversationMessage::Listeners(node, listeners) => self.listeners(node, listeners, &myself, state),
            ConversationMessage::Effect(effect) => {
                fail::fail_point!(&format!("actors::conversation::{}", self.conversation));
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
            ConversationMessage::Signal(who, signal) => {
                let (tenant, what) = (self.tenant, WirePushKind::Signal(self.conversation, who, signal));
                let nodes = state.nodes.keys().copied();
                self.leader.fan_out.gather().push(nodes, &WirePushRef { tenant, what });
            }
            ConversationMessage::CustomerCame(coming) => {
                if coming == state.absences && state.customers() > 0 {
                    self.customer_reconnected();
                }
            }
            ConversationMessage::CustomerGraceOver(absence) => {
                if absence == state.absences && state.customers() == 0 {
                    self.customer_seen.store(false, Ordering::Relaxed);
                    self.leader.propose(
                        self.tenant,
                        Command::CustomerLeft {
                            conversation: self.conversation,
                        },
                    );
                    self.report_if_idle(state);
                }
            }
        }
        Ok(())
    }
}
