//! The RPCs and one-way frames that engines exchange between nodes, in addition to those of the Raft layer. Each has a
//! kind number, which must never be changed or reused.

use std::ops::Deref;
use std::sync::Arc;

use bytes::Bytes;
use cluster::codec;
use futures::future::BoxFuture;
use protocol::inbox::ViewerActivity;
use routing::command::Reader;
use routing::event::{AgentItem, ConversationView, Entry, Event, TenantEvent};
use routing::ids::{AgentId, ConversationId, Seq, TenantId};
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use crate::query::{AnyOutput, AnyQuery};

/// The RPC that runs a query on another node. It takes a [`QueryCall`] and returns a [`QueryReply`].
pub const QUERY: u16 = 1000;
/// The RPC that tells a shard's leader which conversations and agents a node's clients subscribe to. It takes a
/// [`ListenCall`] and returns a [`ListenReply`].
pub const LISTEN: u16 = 1001;
/// The one-way frame that carries a [`TypingFrame`] to a shard's leader.
pub const TYPING: u16 = 1003;
/// The one-way frame that carries live updates from a shard's leader to a subscribed node. It holds a [`PushHead`],
/// then each [`WirePush`] with a length prefix.
pub const PUSHES: u16 = 1004;

/// The RPC for a query whose output contains settings. It takes a [`QueryCall`] and returns a [`QueryReply`] as
/// deflated JSON, because settings have no binary encoding.
pub const QUERY_SETTINGS: u16 = 1005;

/// The RPC that polls a node for changes to agents. It takes `()` and returns a [`PermissionsVersion`].
pub const RIGHTS: u16 = 1006;

/// The RPC that makes a node reload a tenant's redaction rules. It takes a [`TenantId`] and returns an empty reply
/// after the reload.
pub const REDACTION_RULES: u16 = 1007;

/// The RPC that waits for new events in a tenant's feed. It takes the [`TenantId`] and the last known event number, and
/// returns `false` if the called node is unable to wait.
///
/// The caller treats any failure as `false`, including a node that does not support this RPC.
pub const WAIT_FOR_FEED: u16 = 1008;

/// The one-way frame that carries a WebRTC [`SignalFrame`] to a shard's leader.
pub const SIGNAL: u16 = 1010;

/// The one-way frame that carries a [`ViewingFrame`] to a shard's leader.
pub const VIEWING: u16 = 1011;

/// The RPC that copies objects of the archive between nodes and controls its workers.
pub const ARCHIVE: u16 = 1020;

/// The RPC that copies a tenant's embedded search index from another node. It takes an [`IndexCall`].
///
/// An empty reply means that the node cannot provide it, which is also what a node replies that lacks this RPC.
pub const INDEX: u16 = 1025;

/// A request of the RPC [`INDEX`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum IndexCall {
    /// Returns a [`crate::index::Offer`] as JSON, or `null` if the node has no complete index.
    Offer(TenantId),
    /// Returns a chunk, given an offer's lease, the file's position in its manifest, and an offset in bytes.
    Read(u32, u32, u64),
}

/// The RPC that forwards a client's HTTP request to the node that holds its connection. `kaiwa-gateway` defines the
/// request and the reply.
pub const GATEWAY: u16 = 1030;

/// The RPC that reports the tenants' traffic through a node. It takes optional `TenantLimits` and returns a
/// `TrafficReport`.
pub const TRAFFIC: u16 = 1012;

/// The RPC that works like [`QUERY`], but without a read barrier.
pub const QUERY_STALE: u16 = 1013;
/// The log version from which every node answers [`QUERY_STALE`].
pub const QUERY_STALE_SINCE: u16 = 2;

/// The RPC that replaces [`LISTEN`]. It takes a [`ListenCallV2`] and returns a [`ListenReply`].
pub const LISTEN_V2: u16 = 1014;
/// The log version from which every node answers [`LISTEN_V2`].
pub const LISTEN_V2_SINCE: u16 = 2;

/// A function that answers [`GATEWAY`] calls.
pub type GatewayHandler = Arc<dyn Fn(Bytes) -> BoxFuture<'static, Bytes> + Send + Sync>;

/// The version of the agent permissions on a node, as `(process run ID, change counter)`. If it differs from an earlier
/// value, permissions may have changed.
pub type PermissionsVersion = (u64, u64);

/// A query that is forwarded to another node.
#[derive(Debug, Serialize, Deserialize)]
pub struct QueryCall {
    /// The tenant whose state is queried.
    pub tenant: TenantId,
    /// The tenant's shard according to the calling node's metadata.
    pub shard: u32,
    /// The query to run.
    pub query: AnyQuery,
}

/// The reply to a [`QueryCall`].
pub type QueryReply = Result<AnyOutput, EngineError>;

/// A source of live updates that a socket can subscribe to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Followed {
    /// A conversation's entries, state changes and typing indicators.
    Conversation(ConversationId),
    /// An agent's stream of notifications, such as offers and assignments.
    Agent(AgentId),
}

/// The number of client connections on one node that subscribe to a conversation or agent. The counts are totals rather
/// than deltas, so they can safely be reported twice.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listeners {
    /// The number of customer connections that subscribe to the conversation.
    pub customers: u32,
    /// The number of agent and supervisor sockets. For an agent's stream, this is the number of the agent's
    /// connections.
    pub staff: u32,
}

impl Listeners {
    /// Returns whether the customer and staff subscriber counts are both zero.
    pub fn none(self) -> bool {
        self.customers == 0 && self.staff == 0
    }
}

/// A node's report to a shard's leader of how many clients subscribe to each conversation and agent. It also serves as
/// a heartbeat.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListenCall {
    /// The shard whose leader receives the report.
    pub shard: u32,
    /// The ID of the reporting process, which changes when the node restarts.
    pub incarnation: u64,
    /// Whether this is the first of the calls in which the node registers all of its subscriptions. After the last,
    /// the leader discards the earlier counts that they did not repeat.
    pub reset: bool,
    /// The new subscriber counts of the conversations and agents whose counts have changed.
    pub changes: Vec<(TenantId, Followed, Listeners)>,
}

impl ListenCall {
    /// The maximum number of conversations and agents in one call, each of which can start an actor within the call's
    /// deadline. A call with fewer changes is the last of a registration.
    pub const CHANGES_MAX: usize = 500;
}

/// The reply to a [`ListenCall`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ListenReply {
    /// The leader recorded the node's subscriber counts.
    Noted {
        /// The leader's term.
        term: u64,
        /// The sequence number of the last frame of live updates sent to the node in this term, or 0. The node uses it
        /// to detect lost frames.
        sent: u64,
    },
    /// The called node is not the shard's leader, or is not ready yet.
    NotLeader,
    /// The leader does not know the node's subscriptions, or failed to send it a live update. The node must register
    /// all of its subscriptions again, with `reset` set.
    Unknown,
}

/// A [`ListenCall`] that also tells the leader which updates the node needs.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListenCallV2 {
    /// The node's report.
    pub call: ListenCall,
    /// Whether the node takes [`durable_updates`] from its own replica, so that the leader must not send them. It can
    /// change only in a call with `reset`.
    pub is_local: bool,
}

/// The header of a frame of live updates. It lets the receiver detect lost frames and frames from a former leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushHead {
    /// The shard whose leader sent the frame.
    pub shard: u32,
    /// The sending leader's Raft term.
    pub term: u64,
    /// The frame's sequence number for this node and term. Numbers start at 1 and have no gaps.
    pub number: u64,
}

/// A live update that a shard's leader sends to a node for its subscribed clients. The type parameters allow a borrowed
/// form, [`WirePushRef`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WirePush<E = Arc<Entry>, V = Arc<ConversationView>, I = Arc<AgentItem>> {
    /// The tenant that the update belongs to.
    pub tenant: TenantId,
    /// The content of the update.
    pub what: WirePushKind<E, V, I>,
}

/// The content of a [`WirePush`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum WirePushKind<E = Arc<Entry>, V = Arc<ConversationView>, I = Arc<AgentItem>> {
    /// A new transcript entry.
    Entry(E),
    /// The new state of a conversation.
    Conversation(V),
    /// A participant has read the conversation up to this sequence number.
    Read(ConversationId, Reader, Seq),
    /// A participant started (`true`) or stopped (`false`) typing.
    Typing(ConversationId, Reader, bool),
    /// A new notification for an agent, such as an offer or an assignment.
    AgentItem(I),
    /// A WebRTC signaling message from a participant.
    Signal(ConversationId, Reader, Arc<str>),
    /// An agent has the conversation on screen. Only staff may receive this.
    Viewing(ConversationId, AgentId, ViewerActivity),
    /// A [`Self::Signal`] with its sender and its recipient, because a node's replica may not know of a transfer yet.
    SignalTo(ConversationId, Reader, Reader, Arc<str>),
}

/// A [`WirePush`] that borrows its content. Both have the same encoding.
pub type WirePushRef<'a> = WirePush<&'a Entry, &'a ConversationView, &'a AgentItem>;

impl WirePushRef<'_> {
    /// Clones the borrowed content into an owned [`WirePush`].
    pub fn owned(&self) -> WirePush {
        let what = match self.what {
            WirePushKind::Entry(entry) => WirePushKind::Entry(entry.clone().into()),
            WirePushKind::Conversation(view) => WirePushKind::Conversation(view.clone().into()),
            WirePushKind::Read(id, reader, seq) => WirePushKind::Read(id, reader, seq),
            WirePushKind::Typing(id, who, typing) => WirePushKind::Typing(id, who, typing),
            WirePushKind::Viewing(id, agent, activity) => WirePushKind::Viewing(id, agent, activity),
            WirePushKind::AgentItem(item) => WirePushKind::AgentItem(item.clone().into()),
            WirePushKind::Signal(id, who, ref signal) => WirePushKind::Signal(id, who, signal.clone()),
            WirePushKind::SignalTo(id, who, to, ref signal) => WirePushKind::SignalTo(id, who, to, signal.clone()),
        };
        WirePush {
            tenant: self.tenant,
            what,
        }
    }
}

impl<E, V, I> WirePushKind<E, V, I>
where
    E: Deref<Target = Entry>,
    V: Deref<Target = ConversationView>,
    I: Deref<Target = AgentItem>,
{
    /// Returns the conversation or agent whose subscribers receive this live update.
    pub fn followed(&self) -> Followed {
        match self {
            Self::Entry(entry) => Followed::Conversation(entry.conversation),
            Self::Conversation(view) => Followed::Conversation(view.conversation),
            Self::Read(id, ..)
            | Self::Typing(id, ..)
            | Self::Signal(id, ..)
            | Self::SignalTo(id, ..)
            | Self::Viewing(id, ..) => Followed::Conversation(*id),
            Self::AgentItem(item) => Followed::Agent(item.agent),
        }
    }

    /// Returns whether this is one of the [`durable_updates`], which every replica derives from the log.
    pub fn is_durable(&self) -> bool {
        !matches!(
            self,
            Self::Typing(..) | Self::Signal(..) | Self::SignalTo(..) | Self::Viewing(..)
        )
    }
}

/// Returns the live updates that the events of one log entry cause. Agents' notifications come last, because one can
/// end a subscription that must first receive the conversation's entries and state.
pub fn durable_updates(events: &[TenantEvent]) -> impl Iterator<Item = WirePushRef<'_>> {
    let of_conversations = events.iter().filter_map(|one| {
        let what = match &one.event {
            Event::Entry(entry) => WirePushKind::Entry(entry),
            Event::Conversation(view) => WirePushKind::Conversation(&**view),
            Event::Read {
                conversation,
                reader,
                seq,
            } => WirePushKind::Read(*conversation, *reader, *seq),
            _ => return None,
        };
        Some(WirePushRef {
            tenant: one.tenant,
            what,
        })
    });
    let of_agents = events.iter().filter_map(|one| match &one.event {
        Event::Agent(item) => Some(WirePushRef {
            tenant: one.tenant,
            what: WirePushKind::AgentItem(item),
        }),
        _ => None,
    });
    of_conversations.chain(of_agents)
}

/// A WebRTC signaling message for the other browser in a call. It is relayed without being written to the Raft log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SignalFrame {
    /// The shard that stores the conversation.
    pub shard: u32,
    /// The tenant that owns the conversation.
    pub tenant: TenantId,
    /// The conversation that the call belongs to.
    pub conversation: ConversationId,
    /// The participant who sent the signal.
    pub who: Reader,
    /// The signaling payload, which is opaque to the server.
    pub signal: Arc<str>,
}

/// A typing indicator that is sent to a shard's leader. It is relayed without being written to the Raft log.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct TypingFrame {
    /// The shard that stores the conversation.
    pub shard: u32,
    /// The tenant that owns the conversation.
    pub tenant: TenantId,
    /// The conversation in which the participant is typing.
    pub conversation: ConversationId,
    /// The participant who started or stopped typing.
    pub who: Reader,
    /// Whether the participant is typing now.
    pub typing: bool,
}

/// A viewer's activity that is sent to a shard's leader. It is relayed without being written to the Raft log.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ViewingFrame {
    /// The shard that stores the conversation.
    pub shard: u32,
    /// The tenant that owns the conversation.
    pub tenant: TenantId,
    /// The conversation that is on screen.
    pub conversation: ConversationId,
    /// The viewer.
    pub agent: AgentId,
    /// What the viewer is doing.
    pub activity: ViewerActivity,
}

/// Decodes a frame from [`crate::actors::fan_out::FanOut`] into its header and live updates. Returns `None` if the
/// header is malformed. The iterator yields `None` for a malformed update and then ends.
pub fn open_pushes(frame: &[u8]) -> Option<(PushHead, impl Iterator<Item = Option<WirePush>>)> {
    let (&length, rest) = frame.split_first()?;
    let (head, mut rest) = rest.split_at_checked(length as usize)?;
    let head = codec::decode(head, 64).ok()?;
    let pushes = std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let (push, after) = take(rest).unzip();
        rest = after.unwrap_or_default();
        Some(push)
    });
    Some((head, pushes))
}

fn take(pushes: &[u8]) -> Option<(WirePush, &[u8])> {
    let (length, rest) = pushes.split_first_chunk::<4>()?;
    let (push, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    let push = codec::decode(push, cluster::limits::FRAME_MAX_BYTES).ok()?;
    Some((push, rest))
}
