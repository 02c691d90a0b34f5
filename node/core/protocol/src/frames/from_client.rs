//! The frames that clients send to nodes.

mod accessors;
mod requirements;

use std::collections::BTreeMap;

use routing::command::Role;
use routing::ids::{AgentId, Channel, ConversationId, Epoch, QueueId, Seq};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::VERSION;
use crate::attribute::{Attribute, AttributeOrNull, without_nulls};
use crate::conversation::{ScheduledFor, Text};

/// A frame from a client, together with the ID that correlates it with its response.
///
/// ```
/// use protocol::frames::{ClientFrame, ClientEnvelope};
///
/// let text = r#"{"v": 1, "id": 7, "type": "typing", "conversation": "conv_0000000000000000000000000000002a", "typing": true}"#;
/// let said = ClientEnvelope::parse(text)?;
/// assert!(matches!(said.frame, ClientFrame::Typing { typing: true, .. }));
/// assert_eq!(ClientEnvelope::parse(&said.to_text())?, said);
/// # Ok::<(), protocol::frames::BadFrame>(())
/// ```
#[derive(Clone, Debug, PartialEq)]
pub struct ClientEnvelope {
    /// A client-chosen ID that the node echoes in its `ack`, `error` or `pong` response. Defaults to 0.
    pub id: u64,
    /// The frame's type and fields.
    pub frame: ClientFrame,
}

/// An error from parsing a client's frame. The connection stays open.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{detail}")]
pub struct BadFrame {
    /// The `id` of the invalid frame, if it could be parsed.
    pub id: Option<u64>,
    /// The error code: `malformed`, `unsupported_version`, `unknown_type` or `invalid_frame`.
    pub code: &'static str,
    /// A human-readable description of the error.
    pub detail: String,
}

/// A WebSocket message from a client to a node. Frames with a `number` field are commands, which run only once even if
/// they are resent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
pub enum ClientFrame {
    /// Authenticates the client and resumes its subscriptions. This must be the first frame on a connection.
    Hello {
        /// The JWT that authenticates the client. It may be omitted if it was sent in `Sec-WebSocket-Protocol`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        token: Option<String>,
        /// A random number below 2^53 that identifies this client and stays the same across reconnects. The node
        /// combines it with each command's `number` to detect retries.
        instance: u64,
        /// The last sequence numbers that the client received before it reconnected. The node sends everything after
        /// them.
        #[serde(default)]
        resume: Resume,
    },
    /// Starts a conversation as a customer. Once the command is acknowledged, the client is subscribed to the
    /// conversation's updates.
    Start {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The customer for whom staff or an API key start a web chat. Customers omit it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        customer: Option<String>,
        /// The channel of the new conversation. Defaults to `web_chat`.
        #[serde(default = "web_chat")]
        channel: Channel,
        /// Custom key-value data for routing rules and agents. `null` values are ignored.
        #[serde(default, deserialize_with = "without_nulls")]
        #[schema(value_type = BTreeMap<String, AttributeOrNull>)]
        attributes: BTreeMap<String, Attribute>,
        /// The customer's first message, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        message: Option<Text>,
        /// When the conversation should enter its queue. By default, it does so immediately.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        schedule: Option<ScheduledFor>,
        /// The address at which to call the customer back, such as a phone number.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        callback: Option<String>,
    },
    /// Subscribes to a conversation's transcript entries and updates.
    Follow {
        /// The conversation to subscribe to.
        conversation: ConversationId,
        /// The sequence number of the last entry that the client has. The default, 0, requests the whole transcript.
        #[serde(default)]
        cursor: Seq,
    },
    /// Unsubscribes from a conversation's transcript entries and updates.
    Unfollow {
        /// The conversation to unsubscribe from.
        conversation: ConversationId,
    },
    /// Sends a message that the customer can see.
    Message {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation to which the message is added.
        conversation: ConversationId,
        /// The text of the message.
        body: Text,
        /// The number that identifies the agent's assignment. The command fails if it is outdated. Defaults to the
        /// latest value known to the node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
    },
    /// Adds an internal note that only staff can see.
    Note {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation to which the note is added.
        conversation: ConversationId,
        /// The text of the note.
        body: Text,
        /// The agents to notify about the note. They gain read access to the conversation.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        mentions: Vec<AgentId>,
    },
    /// Marks a conversation's entries as read. It is safe to repeat.
    Read {
        /// The conversation that was read.
        conversation: ConversationId,
        /// The sequence number of the last entry that was read.
        seq: Seq,
    },
    /// Turns the sender's typing indicator on or off. It is neither stored nor acknowledged.
    Typing {
        /// The conversation in which the sender is typing.
        conversation: ConversationId,
        /// Whether the sender is currently typing.
        typing: bool,
    },
    /// Tells the other staff who follow a conversation what the sender is doing in it. Repeat it every 10 seconds. It
    /// is neither stored nor acknowledged.
    Viewing {
        /// A conversation that the sender follows.
        conversation: ConversationId,
        /// What the sender is doing.
        activity: crate::inbox::ViewerActivity,
    },
    /// Subscribes to `inbox_changed` frames until the connection closes. The first one follows the acknowledgment.
    /// Prefer `watch`, which reports only the changes that the client shows.
    WatchInbox {},
    /// Subscribes to a topic, such as a conversation list. The acknowledgment is followed by a `watch_update` with all
    /// of the topic's items, and then by one for each change.
    Watch {
        /// A client-chosen number that identifies the watch on this connection. Using it again replaces the watch.
        watch: u32,
        /// The topic: `views`, `conversations`, `presence`, `settings`, `notifications`, `wallboard` or `adherence`.
        topic: String,
        /// The topic's parameters.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        params: BTreeMap<String, String>,
    },
    /// Ends a watch. It is acknowledged even if there is no such watch.
    Unwatch {
        /// The number of the watch.
        watch: u32,
    },
    /// Relays call signaling or co-browsing data between the customer and the assignee. It is neither stored nor
    /// acknowledged.
    Signal {
        /// The conversation to which the call belongs.
        conversation: ConversationId,
        /// The opaque signaling payload, up to 16 KiB.
        signal: String,
    },
    /// Closes a conversation, optionally recording its result.
    Close {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation to close.
        conversation: ConversationId,
        /// The number that identifies the agent's assignment. The command fails if it is outdated. Defaults to the
        /// latest value known to the node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
        /// The disposition code that records the conversation's result.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        disposition: Option<String>,
        /// Whether the customer's issue was resolved.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        resolved: Option<bool>,
    },
    /// Reopens a closed conversation.
    Reopen {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation to reopen.
        conversation: ConversationId,
        /// The number that identifies the agent's assignment. The command fails if it is outdated. Defaults to the
        /// latest value known to the node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
    },
    /// Sets a conversation aside. It stays assigned to the agent but no longer counts toward their capacity.
    Pause {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation to pause.
        conversation: ConversationId,
        /// The number that identifies the agent's assignment. The command fails if it is outdated. Defaults to the
        /// latest value known to the node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
    },
    /// Resumes a paused conversation.
    Resume {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation to resume.
        conversation: ConversationId,
        /// The number that identifies the agent's assignment. The command fails if it is outdated. Defaults to the
        /// latest value known to the node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
    },
    /// Transfers a conversation to a queue or another agent.
    Transfer {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation to transfer.
        conversation: ConversationId,
        /// The number that identifies the agent's assignment. The command fails if it is outdated. Defaults to the
        /// latest value known to the node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
        /// The queue or agent that receives the conversation.
        to: Target,
    },
    /// Accepts an offer, which assigns the conversation to the agent.
    Accept {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation that was offered.
        conversation: ConversationId,
        /// The number that identifies the offer, copied from the `offered` frame.
        epoch: Epoch,
    },
    /// Declines an offer, so that the conversation can go to another agent.
    Decline {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation that was offered.
        conversation: ConversationId,
        /// The number that identifies the offer, copied from the `offered` frame.
        epoch: Epoch,
        /// The agent's reason for declining, which may be empty.
        #[serde(default)]
        reason: String,
    },
    /// Signs the agent in and sets their initial status, such as available or away.
    SignIn {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The agent's initial presence. Defaults to `available`.
        #[serde(default)]
        presence: RequestedPresence,
    },
    /// Signs the agent out, so that they receive no further offers.
    SignOut {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
    },
    /// Changes the agent's presence, for example from available to away.
    Presence {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The agent's new presence.
        presence: RequestedPresence,
    },
    /// Ends the agent's wrap-up (after-conversation work).
    FinishWrapUp {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation that is in wrap-up.
        conversation: ConversationId,
        /// The number that identifies the agent's assignment, copied from the `wrap_up` frame.
        epoch: Epoch,
        /// The disposition code that records the conversation's result.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        disposition: Option<String>,
    },
    /// Gives the agent more time for wrap-up (after-conversation work).
    ExtendWrapUp {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation that is in wrap-up.
        conversation: ConversationId,
        /// The number that identifies the agent's assignment, copied from the `wrap_up` frame.
        epoch: Epoch,
        /// The additional wrap-up time, in milliseconds.
        by_ms: u64,
    },
    /// Assigns a specific waiting conversation to the agent who sends this command.
    Pull {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The waiting conversation that the agent wants to take.
        conversation: ConversationId,
    },
    /// Invites another agent to join a conversation, either to give private advice or to chat with the customer.
    Invite {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation to which the agent is invited.
        conversation: ConversationId,
        /// The number that identifies the agent's assignment. The command fails if it is outdated. Defaults to the
        /// latest value known to the node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
        /// The agent to invite.
        agent: AgentId,
        /// The invited agent's role: `consult` or `conference`.
        role: Role,
    },
    /// Accepts or declines an invitation to join a conversation.
    AnswerInvitation {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation to which the sender was invited.
        conversation: ConversationId,
        /// Whether the sender accepts the invitation.
        accept: bool,
    },
    /// Joins a conversation as a supervisor, or changes the supervisor's role in it.
    Join {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation to join.
        conversation: ConversationId,
        /// The supervisor's role: `monitor`, `whisper` or `barge`.
        role: Role,
    },
    /// Leaves a conversation that the sender joined as a participant.
    Leave {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation to leave.
        conversation: ConversationId,
    },
    /// Removes an agent or supervisor who joined the conversation, or cancels a pending invitation. Sent by the
    /// assigned agent.
    Remove {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation from which the participant is removed.
        conversation: ConversationId,
        /// The number that identifies the agent's assignment. The command fails if it is outdated. Defaults to the
        /// latest value known to the node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
        /// The participant or invited agent to remove.
        agent: AgentId,
    },
    /// Hands the conversation over to an agent who has already joined it. This is the last step of a warm transfer.
    CompleteTransfer {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation to transfer.
        conversation: ConversationId,
        /// The number that identifies the agent's assignment. The command fails if it is outdated. Defaults to the
        /// latest value known to the node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
        /// The participant who becomes the assignee.
        to: AgentId,
    },
    /// Sends a message that only the staff in the conversation can see.
    Whisper {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation to which the whisper is added.
        conversation: ConversationId,
        /// The text of the whisper.
        body: Text,
    },
    /// Snoozes a conversation until a given time or until an agent is available again.
    Snooze {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation to snooze.
        conversation: ConversationId,
        /// The number that identifies the agent's assignment. The command fails if it is outdated. Defaults to the
        /// latest value known to the node.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
        /// When the snooze ends.
        schedule: ScheduledFor,
    },
    /// Ends a snooze early and returns the conversation to its queue.
    Unsnooze {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The snoozed conversation.
        conversation: ConversationId,
    },
    /// Requests a callback for a waiting customer, who can then disconnect without losing their queue position.
    Callback {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The waiting conversation.
        conversation: ConversationId,
        /// The address at which to call the customer, such as a phone number.
        contact: String,
    },
    /// Requests a handoff to a human agent. The conversation is not routed to a bot again.
    RequestHuman {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation to hand off.
        conversation: ConversationId,
    },
    /// Submits the customer's satisfaction rating.
    Rate {
        /// The client's sequence number for this command. A retry must reuse it, so that the command runs only once.
        number: u64,
        /// The conversation being rated.
        conversation: ConversationId,
        /// The satisfaction rating, from 1 to 5.
        rating: u8,
        /// The customer's free-text comment, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        comment: Option<String>,
    },
    /// Requests a page of the queues and agents to which a conversation can be transferred. The response is a
    /// `targets` frame.
    Targets(TargetFilter),
    /// Checks that the connection is alive. The node responds with `pong`.
    Ping {},
    /// Responds to the node's `ping` frame.
    ///
    /// A client opts in to JSON heartbeats by sending one `pong` after `welcome`. From then on, WebSocket pong control
    /// frames no longer keep the connection open. Web pages need this because browsers send those control frames even
    /// when a page is frozen.
    Pong {},
}

/// The last sequence numbers that a client received before it reconnected. The node sends everything after them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Resume {
    /// The sequence number of the last transcript entry that the client received, by conversation.
    #[serde(default)]
    pub conversations: BTreeMap<ConversationId, Seq>,
    /// The sequence number of the last agent notification that the client received, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent_seq: Option<u64>,
    /// The `timeline` of the last `welcome` frame. If it is outdated, the node sends everything from the start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<u64>,
}

impl Resume {
    /// Rewinds the cursors if they belong to another timeline than `current`, which they then adopt.
    pub fn enter_timeline(&mut self, current: u64) {
        if self.timeline.replace(current).is_some_and(|known| known != current) {
            self.conversations.values_mut().for_each(|seq| *seq = 0);
            self.agent_seq = None;
        }
    }
}

/// The destination of a transfer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum Target {
    /// Transfers the conversation to a queue. It keeps its original arrival time, so the customer does not start over
    /// at the back.
    Queue {
        /// The ID of the destination queue.
        queue: QueueId,
    },
    /// Transfers the conversation to a specific agent. If the agent does not take it within `wait_ms`, it returns to
    /// its queue.
    Agent {
        /// The ID of the destination agent.
        agent: AgentId,
        /// How long the conversation is reserved for the agent, in milliseconds. Defaults to 30,000.
        #[serde(default = "transfer_wait_ms")]
        wait_ms: u64,
    },
}

/// A presence state that an agent can choose.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "state", rename_all = "snake_case", deny_unknown_fields)]
pub enum RequestedPresence {
    /// The agent is ready to receive conversations.
    #[default]
    Available,
    /// The agent receives no new conversations but keeps those already assigned.
    Away {
        /// The reason for being away, such as `lunch`. Defaults to `away`.
        #[serde(default = "away")]
        #[schema(min_length = 1, max_length = 64)]
        reason: String,
    },
    /// The agent receives no new conversations. Their status changes to away once they finish their current ones.
    Draining,
}

/// The filter and paging options for listing the queues and agents to which a conversation can be transferred.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TargetFilter {
    /// A case-insensitive substring of the target's name, or its exact ID. An empty string matches all targets.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub search: String,
    /// Whether to exclude agents who are not available.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub available: bool,
    /// The `next` value of the previous page, or `None` for the first page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<TargetId>,
    /// The page size, from 1 to 500. Defaults to the maximum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
}

/// The ID of a transfer target, which is a queue or an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum TargetId {
    /// The ID of a queue.
    Queue(QueueId),
    /// The ID of an agent.
    Agent(AgentId),
}

/// Returns the `web_chat` channel, which is the default for conversations started over WebSocket.
pub fn web_chat() -> Channel {
    Channel("web_chat".to_owned())
}

fn away() -> String {
    "away".to_owned()
}

fn transfer_wait_ms() -> u64 {
    30_000
}

impl ClientEnvelope {
    /// Parses a client's JSON text frame.
    ///
    /// # Errors
    /// Fails if `text` is not a JSON object, has an unsupported version or an unknown type, or has missing, unknown or
    /// invalid fields.
    pub fn parse(text: &str) -> Result<Self, BadFrame> {
        // Fast path for messages, which make up most traffic. Anything else falls through to the general parser, which
        // reports errors.
        if text.contains(r#""type":"message""#)
            && let Ok(message) = serde_json::from_str::<PlainMessage<'_>>(text)
            && (message.kind, message.v) == ("message", VERSION)
        {
            return Ok(message.into());
        }
        let bad = |id, code, detail: String| BadFrame { id, code, detail };
        let mut object: serde_json::Map<String, serde_json::Value> = serde_json::from_str(text).map_err(|e| {
            bad(
                recover_id(text),
                "malformed",
                format!("the frame is not a valid JSON object: {e}"),
            )
        })?;
        let id = match object.remove("id") {
            None => None,
            Some(given) => Some(given.as_u64().ok_or_else(|| {
                bad(
                    None,
                    "invalid_frame",
                    "the frame's `id` must be a non-negative integer".to_owned(),
                )
            })?),
        };
        match object.remove("v").map(|v| v.as_u64()) {
            Some(Some(v)) if v == u64::from(VERSION) => {}
            Some(Some(v)) => {
                return Err(bad(
                    id,
                    "unsupported_version",
                    format!("unsupported protocol version {v}; this node supports version {VERSION}"),
                ));
            }
            _ => {
                return Err(bad(
                    id,
                    "invalid_frame",
                    format!("the protocol version `v` is missing or not an integer; set it to {VERSION}"),
                ));
            }
        }
        let frame = serde_json::from_value(serde_json::Value::Object(object)).map_err(|e| {
            let detail = e.to_string();
            let code = if detail.starts_with("unknown variant") {
                "unknown_type"
            } else {
                "invalid_frame"
            };
            bad(id, code, detail)
        })?;
        Ok(Self {
            id: id.unwrap_or(0),
            frame,
        })
    }

    /// Serializes the frame as JSON text, including the protocol version.
    pub fn to_text(&self) -> String {
        #[derive(Serialize)]
        struct Out<'a> {
            v: u16,
            id: u64,
            #[serde(flatten)]
            frame: &'a ClientFrame,
        }
        serde_json::to_string(&Out {
            v: VERSION,
            id: self.id,
            frame: &self.frame,
        })
        .expect("frames always serialize to JSON")
    }
}

/// Returns the `id` of a frame whose other values cannot be decoded, such as a string with an unpaired surrogate.
/// Without the `id`, the client could not match the error to its command, and would wait for a result forever.
fn recover_id(text: &str) -> Option<u64> {
    #[derive(Deserialize)]
    struct Identified {
        id: u64,
    }
    let Identified { id } = serde_json::from_str(text).ok()?;
    // serde also reads a struct from an array.
    text.trim_start().starts_with('{').then_some(id)
}

/// A `message` frame that is deserialized directly, without the intermediate map that the general parser builds.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PlainMessage<'a> {
    v: u16,
    #[serde(rename = "type")]
    kind: &'a str,
    #[serde(default)]
    id: u64,
    number: u64,
    conversation: ConversationId,
    body: Text,
    #[serde(default)]
    epoch: Option<Epoch>,
}

impl From<PlainMessage<'_>> for ClientEnvelope {
    fn from(message: PlainMessage<'_>) -> Self {
        Self {
            id: message.id,
            frame: ClientFrame::Message {
                number: message.number,
                conversation: message.conversation,
                body: message.body,
                epoch: message.epoch,
            },
        }
    }
}
