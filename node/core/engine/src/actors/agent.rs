//! The actor of a signed-in or connected agent. It tracks the agent's connections, and marks the agent as disconnected
//! when none are left. The agent's notifications, such as offers, do not pass through it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::transport::NodeId;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use routing::command::Command;
use routing::ids::{AgentId, TenantId};
use routing::view::Presence;

use super::leader_context::LeaderContext;
use super::mailbox::{Envelope, Mailbox};
use super::presence::{FAILOVER_GRACE, PresenceWriter, reconnect_grace};
use super::supervisor_mailbox::SupervisorMessage;

/// The value of the `actor_type` metric label for agent actors.
pub const ACTOR_TYPE: &str = "agent";

/// How long to wait after an agent's last connection closes before marking the agent as disconnected. The delay allows
/// for a page reload.
const CONNECTION_GRACE: Duration = Duration::from_secs(1);

/// A message to an agent's actor.
#[derive(Debug)]
pub enum AgentMessage {
    /// The number of connections that the agent now has on the given node.
    Connections(NodeId, u32),
    /// The timer that waits for the agent to reconnect has expired. The number identifies the timer, so that a canceled
    /// or replaced one is ignored.
    GraceOver(u64),
    /// The agent is connected, and may have to be marked as back.
    Connected,
    /// A change of the agent's presence has been applied.
    PresenceRecorded,
}

/// The actor that tracks one agent's connections.
pub struct Agent {
    leader: Arc<LeaderContext>,
    tenant: TenantId,
    agent: AgentId,
    supervisor: Mailbox<SupervisorMessage>,
}

/// The mutable state of an agent actor: the agent's connection count on each node, and the ID of the latest reconnect
/// timer.
#[derive(Default)]
pub struct AgentState {
    nodes: BTreeMap<NodeId, u32>,
    graces: u64,
    /// Whether the time to reconnect has run out.
    has_left: bool,
    /// Whether the agent was signed in when the actor started.
    was_present: bool,
    presence: PresenceWriter<AgentMessage>,
}

impl Agent {
    /// Creates the actor for `agent`. It is valid only for the current term of the shard leader `leader`.
    pub fn new(
        leader: Arc<LeaderContext>,
        tenant: TenantId,
        agent: AgentId,
        supervisor: Mailbox<SupervisorMessage>,
    ) -> Self {
        Self {
            leader,
            tenant,
            agent,
            supervisor,
        }
    }

    fn presence(&self) -> Presence {
        let state = self.leader.state.read();
        state
            .tenant(self.tenant)
            .and_then(|t| t.agent(self.agent))
            .map_or(Presence::Offline, |a| a.presence.clone())
    }

    fn start_grace(&self, grace: Duration, myself: &ActorRef<Envelope<AgentMessage>>, state: &mut AgentState) {
        state.graces += 1;
        let (number, mailbox) = (state.graces, Mailbox::new(myself.clone(), ACTOR_TYPE));
        runtime::task::spawn(async move {
            tokio::time::sleep(grace).await;
            // The actor may have stopped in the meantime.
            let _ = mailbox.post(AgentMessage::GraceOver(number));
        });
    }

    fn connections(&self, node: NodeId, count: u32, myself: &ActorRef<Envelope<AgentMessage>>, state: &mut AgentState) {
        let before = state.nodes.len();
        if count == 0 {
            state.nodes.remove(&node);
        } else {
            state.nodes.insert(node, count);
        }
        if !state.nodes.is_empty() {
            state.graces += 1; // cancels a running grace period
            state.has_left = false;
            self.connected(myself, state);
        } else if before > 0 {
            let grace = reconnect_grace(&self.leader, state.was_present, CONNECTION_GRACE);
            self.start_grace(grace, myself, state);
        }
    }

    fn connected(&self, myself: &ActorRef<Envelope<AgentMessage>>, state: &mut AgentState) {
        if state.presence.is_busy() {
            state.presence.defer(AgentMessage::Connected);
        } else if matches!(self.presence(), Presence::Disconnected { .. }) {
            self.record(Command::ConnectionsBack { agent: self.agent }, myself, state);
        }
    }

    fn grace_over(&self, myself: &ActorRef<Envelope<AgentMessage>>, state: &mut AgentState) {
        state.has_left = true;
        if state.presence.is_busy() {
            return state.presence.defer(AgentMessage::GraceOver(state.graces));
        }
        let is_hosted =
            (self.leader.state.read().tenant(self.tenant)).is_some_and(|tenant| tenant.is_hosted_bot(self.agent));
        if is_hosted || matches!(self.presence(), Presence::Offline | Presence::Disconnected { .. }) {
            self.report_idle();
        } else {
            self.record(Command::ConnectionsLost { agent: self.agent }, myself, state);
        }
    }

    fn record(&self, command: Command, myself: &ActorRef<Envelope<AgentMessage>>, state: &mut AgentState) {
        let (to, done) = (Mailbox::new(myself.clone(), ACTOR_TYPE), AgentMessage::PresenceRecorded);
        state.presence.start(&self.leader, self.tenant, command, to, done);
    }

    fn report_idle(&self) {
        // If the mailbox is full, the actor is merely stopped later.
        let _ = self
            .supervisor
            .post(SupervisorMessage::AgentIdle(self.tenant, self.agent));
    }
}

impl Actor for Agent {
    type Msg = Envelope<AgentMessage>;
    type State = AgentState;
    type Arguments = ();

    async fn pre_start(&self, myself: ActorRef<Self::Msg>, (): ()) -> Result<AgentState, ActorProcessingErr> {
        let mut state = AgentState {
            was_present: self.presence() != Presence::Offline,
            ..AgentState::default()
        };
        // A new leader gives every signed-in agent a fresh lease.
        self.start_grace(FAILOVER_GRACE, &myself, &mut state);
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut AgentState,
    ) -> Result<(), ActorProcessingErr> {
        cluster::fail_point!("actors::agent");
        let (message, _handling) = message.open(ACTOR_TYPE);
        match message {
            AgentMessage::Connections(node, count) => self.connections(node, count, &myself, state),
            AgentMessage::GraceOver(number) => {
                if number == state.graces && state.nodes.is_empty() {
                    self.grace_over(&myself, state);
                }
            }
            AgentMessage::Connected => {
                if !state.nodes.is_empty() {
                    self.connected(&myself, state);
                }
            }
            AgentMessage::PresenceRecorded => {
                let decides_again = state.presence.finish(&Mailbox::new(myself, ACTOR_TYPE));
                if state.has_left && !decides_again {
                    self.report_idle();
                }
            }
        }
        Ok(())
    }
}
