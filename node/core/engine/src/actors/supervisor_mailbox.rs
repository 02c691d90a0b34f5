//! The messages that a shard's supervisor accepts, and how to post them with backpressure.

use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::status::Leadership;
use cluster::transport::NodeId;
use futures::future::BoxFuture;
use ractor::ActorId;
use routing::ids::{AgentId, ConversationId, TenantId};
use routing::settings::resources::ResourceId;
use tokio::sync::oneshot;

use super::mailbox::Mailbox;
use super::queue_manager::QueueManagerMessage;
use crate::rpc::{ListenCallV2, ListenReply, SignalFrame, TypingFrame, ViewingFrame};
use crate::store::applied_events::EventFeedUpdate;

/// A message to a shard's supervisor.
pub enum SupervisorMessage {
    /// The shard's leader or term changed.
    Leadership(Leadership),
    /// The events of newly applied log entries, or a request to rebuild the actors from the replicated state.
    Feed(EventFeedUpdate),
    /// A node's report of the conversations and agents that its clients subscribe to.
    Listen(NodeId, ListenCallV2, oneshot::Sender<ListenReply>),
    /// A typing indicator to relay to the clients that subscribe to a conversation.
    Typing(TypingFrame),
    /// A WebRTC signaling message to relay to the clients that subscribe to a conversation.
    Signal(SignalFrame),
    /// A viewer's activity to relay to the staff who subscribe to a conversation.
    Viewing(ViewingFrame),
    /// A side effect for a conversation's actor.
    Effect(TenantId, ConversationId, Effect),
    /// The restart delay of a conversation's failed actor has passed, so the actor can be restarted.
    RestartConversation(TenantId, ConversationId),
    /// A conversation's actor has no subscribers or pending side effects and can be stopped.
    ConversationIdle(TenantId, ConversationId),
    /// An agent has no connections, so the agent's actor can be stopped.
    AgentIdle(TenantId, AgentId),
    /// The restart delay of the failed agent actor with this ID has passed.
    RestartAgent(TenantId, AgentId, ActorId),
    /// A request to forward to a tenant's queue manager.
    Ask(TenantId, QueueManagerMessage),
    /// Asks whether any of a tenant's subscriptions or side effects is still running.
    HasEffects(TenantId, oneshot::Sender<bool>),
    /// Drops the subscriptions and side effects that delay a tenant's move.
    CancelEffects(TenantId),
    /// A periodic timer that expires unresponsive nodes and missing customers, updates metrics and checks a sample of
    /// the state for consistency. It holds the time at which it was posted.
    Tick(Instant),
}

/// A side effect, such as a webhook delivery, that is queued for a conversation's actor. If it is dropped before it
/// runs, the caller submits it again.
pub struct Effect {
    /// The resource that the effect belongs to. Effects of one conversation and destination run one at a time, in order.
    pub(super) destination: Arc<ResourceId>,
    /// The future that performs the side effect and sends the result to the sink that submitted it. It catches the
    /// effect's panics.
    pub(super) work: BoxFuture<'static, ()>,
}

/// Posts an indicator that clients repeat, or drops it if a quarter of the mailbox is in use. A flood of indicators
/// then cannot displace the nodes' heartbeats.
pub(crate) fn post_indicator(to: &Mailbox<SupervisorMessage>, message: SupervisorMessage) {
    if to.depth() < runtime::limits::MAILBOX_MAX / 4 {
        let _ = to.post(message);
    } else {
        runtime::metrics::actor_mailbox_rejected("supervisor");
    }
}

pub(super) async fn wait_for_capacity(to: &Mailbox<SupervisorMessage>) {
    while to.depth() >= runtime::limits::MAILBOX_MAX / 2 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

pub(super) async fn post_when_ready(to: &Mailbox<SupervisorMessage>, message: SupervisorMessage) {
    wait_for_capacity(to).await;
    // If the supervisor has failed, its replacement starts from the state and does not need the message.
    let _ = to.post(message);
}
