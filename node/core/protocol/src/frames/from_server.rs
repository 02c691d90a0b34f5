//! The frames that nodes send to clients.

mod fast_path;

use std::collections::BTreeMap;

use routing::command::Role;
use routing::event::{OfferOutcome, UnassignReason};
use routing::ids::{AgentId, Channel, ConversationId, Epoch, Millis, QueueId, Seq};
use routing::view::Presence;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Conversation, Party, TargetId, TranscriptEntry, VERSION, Waiting};

/// A frame that a node sends to a client.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum ServerFrame {
    /// The response to a successful `hello`.
    Welcome(Welcome),
    /// A transcript entry of a conversation that the client subscribes to. Entries arrive exactly once and in order,
    /// even across reconnects.
    Entry(TranscriptEntry),
    /// The current state of a conversation that the client subscribes to.
    Conversation(Conversation),
    /// The queue position and estimated wait of a conversation that the client subscribes to. It is updated
    /// periodically during the wait.
    Waiting {
        /// The conversation that is waiting in a queue.
        conversation: ConversationId,
        /// The conversation's queue position and estimated remaining wait.
        #[serde(flatten)]
        waiting: Waiting,
    },
    /// The client's subscription to a conversation ended because the user lost access to it. No further updates are
    /// sent.
    FollowingEnded {
        /// The conversation that the client can no longer see.
        conversation: ConversationId,
    },
    /// A read receipt: a customer or staff member has read a conversation's transcript up to `seq`.
    Read {
        /// The conversation that was read.
        conversation: ConversationId,
        /// The customer or staff member who read the entries.
        reader: Party,
        /// The sequence number of the last entry that the party has read.
        seq: Seq,
    },
    /// A customer or staff member started or stopped typing in a conversation that the client subscribes to.
    Typing {
        /// The conversation in which the party is typing.
        conversation: ConversationId,
        /// The party whose typing indicator changed.
        who: Party,
        /// Whether the party is currently typing.
        typing: bool,
    },
    /// A colleague has a followed conversation on screen. Discard it unless it is repeated within 25 seconds. Customers
    /// never receive it.
    Viewing {
        /// The conversation that the colleague is viewing.
        conversation: ConversationId,
        /// The colleague.
        agent: AgentId,
        /// What the colleague is doing.
        activity: crate::inbox::ViewerActivity,
    },
    /// The data behind the inbox may have changed. It is throttled, and sent only after `watch_inbox`.
    InboxChanged {
        /// Whether to fetch conversation lists and views again.
        conversations: bool,
        /// Whether to fetch resources and the directory again.
        settings: bool,
    },
    /// The items of a watched topic that have changed.
    WatchUpdate {
        /// The number of the watch.
        watch: u32,
        /// Whether to discard all earlier items first. It is set in the first frame of a watch.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        reset: bool,
        /// The new values of the items that were added or replaced, by key.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        set: BTreeMap<String, serde_json::Value>,
        /// The changes of existing items, by key. Each is a JSON merge patch (RFC 7396).
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        patch: BTreeMap<String, serde_json::Value>,
        /// The keys of the items that were removed.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        remove: Vec<String>,
        /// Whether the update continues in the watch's next frame. Show the items only after the last frame.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        more: bool,
    },
    /// A watch failed, for example because its parameters are invalid or the user lacks a permission. Outages do not
    /// end a watch.
    WatchEnded {
        /// The number of the watch.
        watch: u32,
        /// The error code that the equivalent REST request would return.
        code: String,
        /// A human-readable description of the error.
        detail: String,
    },
    /// Call signaling or co-browsing data from the customer or the assignee.
    Signal {
        /// The conversation to which the call belongs.
        conversation: ConversationId,
        /// The opaque signaling payload, up to 16 KiB.
        signal: String,
    },
    /// A batch of the agent's conversations. When the agent's state is too large for one `snapshot` frame, these
    /// batches are sent before it.
    SnapshotPart {
        /// Some of the agent's conversations. The client combines them with the conversations in the next `snapshot`
        /// frame.
        conversations: Vec<Conversation>,
    },
    /// The agent's complete current state, which replaces all earlier notifications.
    Snapshot {
        /// The sequence number of the last agent notification that the snapshot reflects.
        agent_seq: u64,
        /// When the snapshot was taken, in milliseconds since the Unix epoch.
        at_ms: Millis,
        /// The agent's current presence.
        presence: Presence,
        /// The agent's conversations, including offers, invitations, paused conversations and those in wrap-up.
        conversations: Vec<Conversation>,
    },
    /// A conversation is offered to the agent, who can accept or decline it.
    Offered {
        /// The sequence number of this notification in the agent's stream.
        agent_seq: u64,
        /// When the event occurred, in milliseconds since the Unix epoch.
        at_ms: Millis,
        /// The conversation that is offered.
        conversation: ConversationId,
        /// The number that identifies this offer. The agent includes it in `accept` or `decline`.
        epoch: Epoch,
        /// When the offer expires, in milliseconds since the Unix epoch.
        deadline_ms: Millis,
        /// The queue from which the conversation was routed.
        queue: QueueId,
        /// The conversation's channel, such as `web_chat`.
        channel: Channel,
        /// The ID of the conversation's customer.
        customer: String,
    },
    /// A conversation that was offered to the agent can no longer be accepted. `outcome` gives the reason.
    OfferEnded {
        /// The sequence number of this notification in the agent's stream.
        agent_seq: u64,
        /// When the event occurred, in milliseconds since the Unix epoch.
        at_ms: Millis,
        /// The conversation that was offered.
        conversation: ConversationId,
        /// The number that identifies the offer, as sent in the `offered` frame.
        epoch: Epoch,
        /// The reason why the offer ended.
        outcome: OfferOutcome,
    },
    /// A conversation was assigned to the agent.
    Assigned {
        /// The sequence number of this notification in the agent's stream.
        agent_seq: u64,
        /// When the event occurred, in milliseconds since the Unix epoch.
        at_ms: Millis,
        /// The conversation that was assigned.
        conversation: ConversationId,
        /// The number that identifies this assignment. The agent includes it in commands for the conversation.
        epoch: Epoch,
        /// The queue from which the conversation was routed.
        queue: QueueId,
        /// The conversation's channel, such as `web_chat`.
        channel: Channel,
        /// The ID of the conversation's customer.
        customer: String,
    },
    /// A conversation is no longer assigned to the agent.
    Unassigned {
        /// The sequence number of this notification in the agent's stream.
        agent_seq: u64,
        /// When the event occurred, in milliseconds since the Unix epoch.
        at_ms: Millis,
        /// The conversation that was unassigned.
        conversation: ConversationId,
        /// The number that identifies the assignment, as sent in the `assigned` frame.
        epoch: Epoch,
        /// The reason why the assignment ended.
        reason: UnassignReason,
    },
    /// The agent's wrap-up (after-conversation work) started, or its deadline changed.
    WrapUp {
        /// The sequence number of this notification in the agent's stream.
        agent_seq: u64,
        /// When the event occurred, in milliseconds since the Unix epoch.
        at_ms: Millis,
        /// The conversation that is in wrap-up.
        conversation: ConversationId,
        /// The number that identifies the assignment. The agent includes it in `finish_wrap_up` or `extend_wrap_up`.
        epoch: Epoch,
        /// When the wrap-up ends automatically, in milliseconds since the Unix epoch.
        deadline_ms: Millis,
    },
    /// The agent's wrap-up (after-conversation work) ended.
    WrapUpEnded {
        /// The sequence number of this notification in the agent's stream.
        agent_seq: u64,
        /// When the event occurred, in milliseconds since the Unix epoch.
        at_ms: Millis,
        /// The conversation whose wrap-up ended.
        conversation: ConversationId,
        /// The number that identifies the assignment, as sent in the `wrap_up` frame.
        epoch: Epoch,
    },
    /// The agent's presence changed.
    Presence {
        /// The sequence number of this notification in the agent's stream.
        agent_seq: u64,
        /// When the event occurred, in milliseconds since the Unix epoch.
        at_ms: Millis,
        /// The agent's new presence.
        presence: Presence,
    },
    /// The agent was invited to join a conversation.
    Invited {
        /// The sequence number of this notification in the agent's stream.
        agent_seq: u64,
        /// When the event occurred, in milliseconds since the Unix epoch.
        at_ms: Millis,
        /// The conversation to which the agent is invited.
        conversation: ConversationId,
        /// The role that the agent will have after accepting.
        role: Role,
        /// The agent who sent the invitation.
        by: AgentId,
        /// When the invitation expires, in milliseconds since the Unix epoch.
        deadline_ms: Millis,
    },
    /// The agent's invitation to join a conversation is no longer pending.
    InvitationEnded {
        /// The sequence number of this notification in the agent's stream.
        agent_seq: u64,
        /// When the event occurred, in milliseconds since the Unix epoch.
        at_ms: Millis,
        /// The conversation to which the agent was invited.
        conversation: ConversationId,
        /// The reason why the invitation ended.
        outcome: OfferOutcome,
    },
    /// The agent joined a conversation as a participant.
    JoinedAs {
        /// The sequence number of this notification in the agent's stream.
        agent_seq: u64,
        /// When the event occurred, in milliseconds since the Unix epoch.
        at_ms: Millis,
        /// The conversation that the agent joined.
        conversation: ConversationId,
        /// The agent's role in the conversation.
        role: Role,
    },
    /// The agent is no longer a participant in a conversation.
    LeftAs {
        /// The sequence number of this notification in the agent's stream.
        agent_seq: u64,
        /// When the event occurred, in milliseconds since the Unix epoch.
        at_ms: Millis,
        /// The conversation that the agent left.
        conversation: ConversationId,
        /// The role that the agent had in the conversation.
        role: Role,
        /// The reason why the agent's participation ended.
        #[serde(default)]
        reason: LeftReason,
        /// A description of the reason in English, which may change.
        why: String,
    },
    /// A colleague mentioned the agent in a note.
    Mentioned {
        /// The sequence number of this notification in the agent's stream.
        agent_seq: u64,
        /// When the event occurred, in milliseconds since the Unix epoch.
        at_ms: Millis,
        /// The conversation that contains the note.
        conversation: ConversationId,
        /// The note's sequence number in the transcript.
        seq: Seq,
        /// The agent who wrote the note.
        by: AgentId,
    },
    /// The response to a `targets` request, listing the queues and agents to which a conversation can be transferred.
    Targets {
        /// The `id` of the client's `targets` frame.
        id: u64,
        /// The requested page of queues and agents.
        #[serde(flatten)]
        targets: Targets,
    },
    /// The node is about to shut down, so the client should reconnect to another node.
    Drain {
        /// The URL of the node to reconnect to. If absent, the client chooses another node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        url: Option<String>,
        /// How long the client should wait before reconnecting, in milliseconds.
        after_ms: u64,
    },
    /// The response to a frame that succeeded.
    Ack(Ack),
    /// The response to a frame that failed.
    Error(ErrorFrame),
    /// A liveness check, which the client must answer with `pong`. It is sent only to clients that opted in by sending
    /// `pong`.
    Ping {},
    /// The response to the client's `ping`.
    Pong {
        /// The `id` of the client's `ping` frame.
        id: u64,
        /// The node's current time, in milliseconds since the Unix epoch.
        at_ms: Millis,
    },
    /// A type of frame that was added in a later version. Clients should ignore it.
    #[serde(other)]
    Unknown,
}

/// A node's response to a successful `hello`, which completes the WebSocket handshake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Welcome {
    /// The ID of the node that accepted the connection.
    pub node: u64,
    /// The public URLs of the nodes that the client can reconnect to, in no particular order. Nodes that are shutting
    /// down are excluded.
    pub nodes: Vec<String>,
    /// The authenticated role: `customer`, `agent` or `supervisor`.
    pub role: String,
    /// The ID of the authenticated customer or agent.
    pub subject: String,
    /// The agent's display name. For a customer, this is the same as `subject`.
    pub name: String,
    /// The node's current time, in milliseconds since the Unix epoch.
    pub at_ms: Millis,
    /// When the token expires and the node closes the connection, in milliseconds since the Unix epoch.
    pub expires_at_ms: Millis,
    /// How long a client can be silent before the node sends a `ping` frame, in milliseconds. After three times this
    /// long, the client is disconnected.
    ///
    /// This applies only to clients that opted in by sending `pong`. A value of 0 means that the node does not send
    /// `ping` frames.
    #[serde(default)]
    pub ping_ms: u64,
    /// A number that increases when a standby site is promoted or a backup is restored. Recent entries may be lost then, and
    /// their sequence numbers are reused. A client that sees this value change must discard its transcripts and cursors.
    #[serde(default)]
    pub timeline: u64,
}

/// The acknowledgment that a command was applied and is durably stored on a quorum of nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Ack {
    /// The `id` of the client frame that is acknowledged.
    pub id: u64,
    /// The conversation that the command created or changed, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub conversation: Option<ConversationId>,
    /// The sequence number of the transcript entry that the command created, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seq: Option<Seq>,
    /// The number that identifies the offer or assignment that the command created or confirmed, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epoch: Option<Epoch>,
    /// When the command was recorded in the replicated log, in milliseconds since the Unix epoch.
    pub at_ms: Millis,
    /// Whether the command was a retry, in which case this acknowledgment repeats the original result.
    #[serde(default)]
    pub repeated: bool,
}

/// The reason why an agent is no longer a participant in a conversation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum LeftReason {
    /// The agent is now the conversation's assignee, and keeps their access to it.
    BecameAssignee,
    /// Someone removed the agent.
    Removed,
    /// Any other reason. For example, the agent left, or the conversation was closed.
    #[default]
    Other,
}

/// An error response to a client's frame. The frame had no effect, unless the code is `outcome_unknown`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ErrorFrame {
    /// The `id` of the client frame that failed, if it could be parsed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<u64>,
    /// A stable, machine-readable error code, such as `stale_epoch`.
    pub code: String,
    /// A more specific stable code, such as `channel_not_served` for `no_capacity`. Absent for most errors.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// A human-readable description of the error.
    pub detail: String,
    /// The delay in milliseconds after which the client should resend the frame with the same `number`. Absent if the
    /// error is permanent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_after_ms: Option<u64>,
}

/// A page of the queues and agents to which a conversation can be transferred.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Targets {
    /// The search string from the request.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub search: String,
    /// The matching queues, ordered by ID. All queues are listed before the first agent.
    pub queues: Vec<QueueTarget>,
    /// The matching agents, ordered by ID.
    pub agents: Vec<AgentTarget>,
    /// The value to pass as `after` to fetch the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<TargetId>,
}

/// A queue to which a conversation can be transferred.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct QueueTarget {
    /// The ID to use as the destination of a transfer.
    pub queue: QueueId,
    /// The queue's display name.
    pub name: String,
    /// The number of conversations waiting in the queue.
    pub waiting: u64,
    /// When the longest-waiting conversation started waiting, in milliseconds since the Unix epoch. Absent if the queue
    /// is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oldest_since_ms: Option<Millis>,
}

/// An agent to whom a conversation can be transferred.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AgentTarget {
    /// The ID to use in a transfer or an invitation.
    pub agent: AgentId,
    /// The agent's display name.
    pub name: String,
    /// The agent's current presence, such as available or away.
    pub presence: Presence,
}

impl ServerFrame {
    /// Serializes the frame as JSON text, including the protocol version.
    pub fn to_text(&self) -> String {
        fast_path::serialize(self).unwrap_or_else(|| self.serialize_with_serde())
    }

    pub(super) fn serialize_with_serde(&self) -> String {
        #[derive(Serialize)]
        struct Out<'a> {
            v: u16,
            #[serde(flatten)]
            frame: &'a ServerFrame,
        }
        serde_json::to_string(&Out {
            v: VERSION,
            frame: self,
        })
        .expect("frames always serialize to JSON")
    }

    /// Parses a node's JSON text frame. Unknown fields are ignored, and an unknown type becomes [`Self::Unknown`].
    ///
    /// # Errors
    /// Fails if `text` is not valid JSON, or if a required field is missing or invalid.
    pub fn parse(text: &str) -> Result<Self, serde_json::Error> {
        serde_json::from_str(text)
    }

    /// Returns the frame's sequence number in the agent's notification stream, or `None` if it is neither a
    /// notification nor a snapshot.
    pub fn agent_seq(&self) -> Option<u64> {
        match self {
            Self::Snapshot { agent_seq, .. }
            | Self::Offered { agent_seq, .. }
            | Self::OfferEnded { agent_seq, .. }
            | Self::Assigned { agent_seq, .. }
            | Self::Unassigned { agent_seq, .. }
            | Self::WrapUp { agent_seq, .. }
            | Self::WrapUpEnded { agent_seq, .. }
            | Self::Presence { agent_seq, .. }
            | Self::Invited { agent_seq, .. }
            | Self::InvitationEnded { agent_seq, .. }
            | Self::JoinedAs { agent_seq, .. }
            | Self::LeftAs { agent_seq, .. }
            | Self::Mentioned { agent_seq, .. } => Some(*agent_seq),
            _ => None,
        }
    }
}
