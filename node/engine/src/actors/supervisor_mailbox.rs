//! The messages that a shard's supervisor accepts, and how to post them with backpressure.

use std::sync::Arc;
use std::time::Duration;

use cluster::status::Leadership;
use cluster::transport::NodeId;
use futures::future::BoxFuture;
use ractor::ActorId;
use routing::ids::{AgentId, ConversationId, TenantId};
use routing::resources::ResourceId;
use tokio::sync::oneshot;

use super::mailbox::Mailbox;
use super::queue_manager::QueueManagerMessage;
use crate::rpc::{ListenCall, ListenReply, SignalFrame, TypingFrame};
use crate::store::applied_events::EventFeedUpdate;

/// Messages of a shard's supervisor.
pub enum SupervisorMessage {
    /// Leadership changed.
    Leadership(Leadership),
    /// Events, or a reason to start again.
    Feed(EventFeedUpdate),
    /// What a node listens to.
    Listen(NodeId, ListenCall, oneshot::Sender<ListenReply>),
    /// Somebody types.
    Typing(TypingFrame),
    /// For the other end of a call between browsers.
    Signal(SignalFrame),
    /// A side effect for a conversation's actor.
    Effect(TenantId, ConversationId, Effect),
    /// The backoff after the failure of a conversation's actor has passed.
    RestartConversation(TenantId, ConversationId),
    /// Nobody listens to a conversation and its actor drives nothing.
    ConversationIdle(TenantId, ConversationId),
    /// An agent has no connection.
    AgentIdle(TenantId, AgentId),
    /// The backoff of this failed agent actor is over.
    RestartAgent(TenantId, AgentId, ActorId),
    /// A question to a tenant's queue manager.
    Ask(TenantId, QueueManagerMessage),
    /// Look for silent nodes.
    Tick,
}

/// An effect on its way through the conversation's actor. Dropping it tells the sink to submit it again.
pub struct Effect {
    /// The resource that the effect belongs to. Effects of one conversation and destination run one at a time, in order.
    pub(super) destination: Arc<ResourceId>,
    /// Performs the effect and sends the result to the sink. It catches the effect's panics.
    pub(super) work: BoxFuture<'static, ()>,
}

pub(super) async fn wait_for_capacity(to: &Mailbox<SupervisorMessage>) {
    while to.depth() >= runtime::limits::MAILBOX_MAX / 2 {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

pub(super) async fn post_when_ready(to: &Mailbox<SupervisorMessage>, message: SupervisorMessage) {
    wait_for_capacity(to).await;
    // To one that failed there is nothing to say: its successor begins from the state.
    let _ = to.post(message);
}
