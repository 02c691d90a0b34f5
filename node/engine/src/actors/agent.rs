//! The actor of a signed-in or connected agent. It owns the agent's connections and presence lease, and sends the agent's notifications
//! (offers, assignments, invitations, mentions) to those connections in order. Conversation messages do not pass through it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cluster::transport::NodeId;
use ractor::{Actor, ActorProcessingErr, ActorRef};
use routing::command::Command;
use routing::event::AgentItem;
use routing::ids::{AgentId, TenantId};
use routing::view::Presence;

use super::leader_context::LeaderContext;
use super::mailbox::{Envelope, Mailbox};
use super::supervisor_mailbox::SupervisorMessage;
use crate::rpc::{WirePushKind, WirePushRef};

/// The value of the `actor_type` metric label for agent actors.
pub const ACTOR_TYPE: &str = "agent";

/// The delay between the loss of an agent's last connection and the start of the presence lease, the period in which
/// the agent may still reconnect. The delay allows for a page reload.
const CONNECTION_GRACE: Duration = Duration::from_secs(1);
/// The time that nodes have to report an agent's connections after the actor starts, for example after a failover.
const NEW_TERM_GRACE: Duration = Duration::from_secs(6);

/// A message to an agent's actor.
#[derive(Debug)]
pub enum AgentMessage {
    /// The number of connections that the agent now has on the given node.
    Connections(NodeId, u32),
    /// An item of the agent's event stream to push to the agent's connections.
    Notify(Arc<AgentItem>),
    /// The grace period with this number has expired. It is ignored if a newer one has started.
    GraceOver(u64),
}

/// The actor that tracks one agent's connections and sends notifications to them.
pub struct Agent {
    leader: Arc<LeaderContext>,
    tenant: TenantId,
    agent: AgentId,
    supervisor: Mailbox<SupervisorMessage>,
}

/// The state of an agent actor: connection counts per node and the number of the current grace period.
#[derive(Default)]
pub struct AgentState {
    nodes: BTreeMap<NodeId, u32>,
    graces: u64,
}

impl Agent {
    /// Creates the actor for `agent` in the leadership term of `leader`.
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
        tokio::spawn(async move {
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
            if matches!(self.presence(), Presence::Disconnected { .. }) {
                self.leader
                    .propose(self.tenant, Command::ConnectionsBack { agent: self.agent });
            }
        } else if before > 0 {
            self.start_grace(CONNECTION_GRACE, myself, state);
        }
    }

    fn grace_over(&self, state: &AgentState) {
        let is_hosted =
            (self.leader.state.read().tenant(self.tenant)).is_some_and(|tenant| tenant.is_hosted_bot(self.agent));
        match self.presence() {
            _ if is_hosted => {}
            Presence::Offline => {}
            Presence::Disconnected { .. } => {}
            _ => self
                .leader
                .propose(self.tenant, Command::ConnectionsLost { agent: self.agent }),
        }
        if state.nodes.is_empty() {
            // If the mailbox is full, the actor is merely stopped later.
            let _ = self
                .supervisor
                .post(SupervisorMessage::AgentIdle(self.tenant, self.agent));
        }
    }
}

impl Actor for Agent {
    type Msg = Envelope<AgentMessage>;
    type State = AgentState;
    type Arguments = ();

    async fn pre_start(&self, myself: ActorRef<Self::Msg>, (): ()) -> Result<AgentState, ActorProcessingErr> {
        let mut state = AgentState::default();
        // A new leader gives every signed-in agent a fresh lease.
        self.start_grace(NEW_TERM_GRACE, &myself, &mut state);
        Ok(state)
    }

    async fn handle(
        &self,
        myself: ActorRef<Self::Msg>,
        message: Self::Msg,
        state: &mut AgentState,
    ) -> Result<(), ActorProcessingErr> {
        fail::fail_point!("actors::agent");
        let (message, _handling) = message.open(ACTOR_TYPE);
        match message {
            AgentMessage::Connections(node, count) => self.connections(node, count, &myself, state),
            AgentMessage::Notify(item) => {
                let push = WirePushRef {
                    tenant: self.tenant,
                    what: WirePushKind::AgentItem(&*item),
                };
                self.leader.fan_out.gather().push(state.nodes.keys().copied(), &push);
            }
            AgentMessage::GraceOver(number) => {
                if number == state.graces && state.nodes.is_empty() {
                    self.grace_over(state);
                }
            }
        }
        Ok(())
    }
}
