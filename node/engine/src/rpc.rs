//! Frames between nodes, beside those of the cluster itself. Kinds are append-only.

use std::ops::Deref;
use std::sync::Arc;

use cluster::codec;
use routing::command::Reader;
use routing::event::{AgentItem, ConversationView, Entry};
use routing::ids::{AgentId, ConversationId, Seq, TenantId};
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use crate::query::{AnyOutput, AnyQuery};

/// Call: a query for who has a replica, or leads. [`QueryCall`] → [`QueryReply`].
pub const QUERY: u16 = 1000;
/// Call: what a node listens to. [`ListenCall`] → [`ListenReply`].
pub const LISTEN: u16 = 1001;
/// Frame: somebody types. [`TypingFrame`].
pub const TYPING: u16 = 1003;
/// Frame: things for a node's listeners. [`PushHead`], then each [`WirePush`] with its length before it.
pub const PUSHES: u16 = 1004;

/// Call: a query whose output contains settings. [`QueryCall`] → [`QueryReply`] as deflated JSON, because settings
/// have no binary encoding.
pub const QUERY_SETTINGS: u16 = 1005;

/// Call: whether agents have changed there. `()` → [`PermissionsVersion`].
pub const RIGHTS: u16 = 1006;

/// Call: the masks of a tenant have changed. Its [`TenantId`] → nothing, once the node has read them.
pub const REDACTION_RULES: u16 = 1007;

/// Call: waits for a tenant's feed to grow. The [`TenantId`] and the last known number → whether the node could wait.
///
/// The caller treats any failure, including an unknown kind, as `false`.
pub const WAIT_FOR_FEED: u16 = 1008;

/// Frame: for the other end of a call between browsers. [`SignalFrame`].
pub const SIGNAL: u16 = 1010;

/// What of the agents a node has applied: its process, and how often its rights have grown since that began. Another one means that
/// something may have changed.
pub type PermissionsVersion = (u64, u64);

/// A forwarded query.
#[derive(Debug, Serialize, Deserialize)]
pub struct QueryCall {
    /// Whose state.
    pub tenant: TenantId,
    /// Where the asking node believes the tenant to be.
    pub shard: u32,
    /// What.
    pub query: AnyQuery,
}

/// The reply to a [`QueryCall`].
pub type QueryReply = Result<AnyOutput, EngineError>;

/// What can be followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Followed {
    /// A conversation.
    Conversation(ConversationId),
    /// An agent's own stream.
    Agent(AgentId),
}

/// How many sockets of a node follow something. Absolute, so that a repeated call does no harm.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listeners {
    /// The conversation's customers.
    pub customers: u32,
    /// Agents and supervisors; for an agent's stream, the agent's connections.
    pub staff: u32,
}

impl Listeners {
    /// Nobody.
    pub fn none(self) -> bool {
        self.customers == 0 && self.staff == 0
    }
}

/// What a node listens to in a shard: a change, or (after `reset`) the first part of all.
#[derive(Debug, Serialize, Deserialize)]
pub struct ListenCall {
    /// Which shard.
    pub shard: u32,
    /// Of the listening process.
    pub incarnation: u64,
    /// Forget what this node listened to before.
    pub reset: bool,
    /// The new counts.
    pub changes: Vec<(TenantId, Followed, Listeners)>,
}

/// The leader's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ListenReply {
    /// Noted. So many pushes have been sent to the node in this term.
    Noted {
        /// The leader's term.
        term: u64,
        /// Number of the last push.
        sent: u64,
    },
    /// This node does not lead the shard, or not yet.
    NotLeader,
    /// The leader knows nothing of this node, or lost pushes for it: send all, with `reset`.
    Unknown,
}

/// Head of a frame of pushes: who sent it, and its number in the row of frames from that leader to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PushHead {
    /// Which shard.
    pub shard: u32,
    /// Term of the leader.
    pub term: u64,
    /// From 1, without gap.
    pub number: u64,
}

/// Something for a node's listeners; what a sender has at hand it lends, see [`WirePushRef`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WirePush<E = Arc<Entry>, V = Arc<ConversationView>, I = Arc<AgentItem>> {
    /// Whose.
    pub tenant: TenantId,
    /// What.
    pub what: WirePushKind<E, V, I>,
}

/// What a [`WirePush`] says.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum WirePushKind<E = Arc<Entry>, V = Arc<ConversationView>, I = Arc<AgentItem>> {
    Entry(E),
    Conversation(V),
    Read(ConversationId, Reader, Seq),
    Typing(ConversationId, Reader, bool),
    AgentItem(I),
    Signal(ConversationId, Reader, Arc<str>),
}

/// A [`WirePush`] as its sender has it, written the same way.
pub type WirePushRef<'a> = WirePush<&'a Entry, &'a ConversationView, &'a AgentItem>;

impl WirePushRef<'_> {
    /// As its receiver has it.
    pub fn owned(&self) -> WirePush {
        let what = match self.what {
            WirePushKind::Entry(entry) => WirePushKind::Entry(entry.clone().into()),
            WirePushKind::Conversation(view) => WirePushKind::Conversation(view.clone().into()),
            WirePushKind::Read(id, reader, seq) => WirePushKind::Read(id, reader, seq),
            WirePushKind::Typing(id, who, typing) => WirePushKind::Typing(id, who, typing),
            WirePushKind::AgentItem(item) => WirePushKind::AgentItem(item.clone().into()),
            WirePushKind::Signal(id, who, ref signal) => WirePushKind::Signal(id, who, signal.clone()),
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
    /// Who follows what gets it.
    pub fn followed(&self) -> Followed {
        match self {
            Self::Entry(entry) => Followed::Conversation(entry.conversation),
            Self::Conversation(view) => Followed::Conversation(view.conversation),
            Self::Read(id, ..) | Self::Typing(id, ..) | Self::Signal(id, ..) => Followed::Conversation(*id),
            Self::AgentItem(item) => Followed::Agent(item.agent),
        }
    }
}

/// For the other end of a call between browsers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SignalFrame {
    /// Which shard.
    pub shard: u32,
    /// Whose.
    pub tenant: TenantId,
    /// Where.
    pub conversation: ConversationId,
    /// From whom.
    pub who: Reader,
    /// What; only browsers read it.
    pub signal: Arc<str>,
}

/// Somebody types, or stopped.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct TypingFrame {
    /// Which shard.
    pub shard: u32,
    /// Whose.
    pub tenant: TenantId,
    /// Where.
    pub conversation: ConversationId,
    /// Who.
    pub who: Reader,
    /// Types, or stopped.
    pub typing: bool,
}

/// Takes a frame of [`crate::actors::fan_out::FanOut`] apart: who sent it, and its pushes; `None` for one of them that cannot be read, which is the last.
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
