//! What clients say.

mod accessors;

use std::collections::BTreeMap;

use routing::command::Role;
use routing::ids::{AgentId, Channel, ConversationId, Epoch, QueueId, Seq};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::VERSION;
use crate::attribute::{Attribute, without_nulls};
use crate::conversation::{ScheduledFor, Text};

/// A frame from a client, with what all of them have.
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
    /// Chosen by the client; comes back in `ack`, `error` and `pong`.
    pub id: u64,
    /// The rest.
    pub frame: ClientFrame,
}

/// Why a frame could not be read. The connection stays.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{detail}")]
pub struct BadFrame {
    /// Of the frame, as far as it could be read.
    pub id: Option<u64>,
    /// `malformed`, `unsupported_version`, `unknown_type` or `invalid_frame`.
    pub code: &'static str,
    /// In a sentence.
    pub detail: String,
}

/// What a client may say.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", deny_unknown_fields)]
#[allow(missing_docs)] // the document has a table
pub enum ClientFrame {
    /// First of all.
    Hello {
        /// Unless it came with `Sec-WebSocket-Protocol`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        token: Option<String>,
        /// Chosen at random by the client (below 2^53) and kept across reconnects: with `number` it names a command for ever.
        instance: u64,
        #[serde(default)]
        resume: Resume,
    },
    /// A customer comes. Its conversation is followed from the ack on.
    Start {
        number: u64,
        #[serde(default = "web_chat")]
        channel: Channel,
        #[serde(default, deserialize_with = "without_nulls")]
        attributes: BTreeMap<String, Attribute>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        message: Option<Text>,
        /// Begins to wait later.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        schedule: Option<ScheduledFor>,
        /// Where the customer can be called back.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        callback: Option<String>,
    },
    /// Follows a conversation from after `cursor` on.
    Follow {
        conversation: ConversationId,
        #[serde(default)]
        cursor: Seq,
    },
    Unfollow {
        conversation: ConversationId,
    },
    Message {
        number: u64,
        conversation: ConversationId,
        body: Text,
        /// An agent's: of the assignment. Left out: the one that the gateway knows.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
    },
    Note {
        number: u64,
        conversation: ConversationId,
        body: Text,
        /// Colleagues who should look at it.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        mentions: Vec<AgentId>,
    },
    /// Everything up to `seq` has been read.
    Read {
        conversation: ConversationId,
        seq: Seq,
    },
    /// Never in the log; not acknowledged.
    Typing {
        conversation: ConversationId,
        typing: bool,
    },
    /// For the other end of a call between browsers: from the customer to the owner, or back. Never in the log; not acknowledged.
    Signal {
        conversation: ConversationId,
        signal: String,
    },
    Close {
        number: u64,
        conversation: ConversationId,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        disposition: Option<String>,
        /// Whether the customer was helped.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        resolved: Option<bool>,
    },
    Reopen {
        number: u64,
        conversation: ConversationId,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
    },
    Pause {
        number: u64,
        conversation: ConversationId,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
    },
    Resume {
        number: u64,
        conversation: ConversationId,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
    },
    Transfer {
        number: u64,
        conversation: ConversationId,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
        to: Target,
    },
    Accept {
        number: u64,
        conversation: ConversationId,
        epoch: Epoch,
    },
    Decline {
        number: u64,
        conversation: ConversationId,
        epoch: Epoch,
        #[serde(default)]
        reason: String,
    },
    SignIn {
        number: u64,
        #[serde(default)]
        presence: RequestedPresence,
    },
    SignOut {
        number: u64,
    },
    Presence {
        number: u64,
        presence: RequestedPresence,
    },
    FinishWrapUp {
        number: u64,
        conversation: ConversationId,
        epoch: Epoch,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        disposition: Option<String>,
    },
    ExtendWrapUp {
        number: u64,
        conversation: ConversationId,
        epoch: Epoch,
        by_ms: u64,
    },
    /// Takes a chosen waiting conversation.
    Pull {
        number: u64,
        conversation: ConversationId,
    },
    /// Asks another agent in, to consult or to confer.
    Invite {
        number: u64,
        conversation: ConversationId,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
        agent: AgentId,
        role: Role,
    },
    /// The invited agent's answer.
    AnswerInvitation {
        number: u64,
        conversation: ConversationId,
        accept: bool,
    },
    /// A supervisor comes in, or changes role.
    Join {
        number: u64,
        conversation: ConversationId,
        role: Role,
    },
    /// A participant goes.
    Leave {
        number: u64,
        conversation: ConversationId,
    },
    /// The owner lets a participant go, or takes an invitation back.
    Remove {
        number: u64,
        conversation: ConversationId,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
        agent: AgentId,
    },
    /// A participant becomes the owner (warm transfer).
    CompleteTransfer {
        number: u64,
        conversation: ConversationId,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
        to: AgentId,
    },
    /// To the agents in the conversation; the customer never sees it.
    Whisper {
        number: u64,
        conversation: ConversationId,
        body: Text,
    },
    /// Puts it off.
    Snooze {
        number: u64,
        conversation: ConversationId,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        epoch: Option<Epoch>,
        schedule: ScheduledFor,
    },
    /// What was put off waits now.
    Unsnooze {
        number: u64,
        conversation: ConversationId,
    },
    /// A waiting customer wants to be called back: keeps the place and need not stay.
    Callback {
        number: u64,
        conversation: ConversationId,
        contact: String,
    },
    /// The customer wants to talk to a person, and to no bot any more.
    RequestHuman {
        number: u64,
        conversation: ConversationId,
    },
    /// The customer's rating, 1–5.
    Rate {
        number: u64,
        conversation: ConversationId,
        rating: u8,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        comment: Option<String>,
    },
    /// Asks for [`super::ServerFrame::Targets`]: where an agent may transfer to.
    Targets(TargetFilter),
    Ping {},
    /// The answer to a node's `ping`, and, said once after the welcome, the promise to give it: from then on only frames are signs of
    /// life. For pages, whose browser answers the WebSocket's own pings also when no script runs any more.
    Pong {},
}

/// Where a client stopped reading.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Resume {
    /// Last entry that it has, by conversation.
    #[serde(default)]
    pub conversations: BTreeMap<ConversationId, Seq>,
    /// Last item of the agent's own stream that it has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent_seq: Option<u64>,
}

/// Where a conversation is handed to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum Target {
    /// To a queue; the age is kept.
    Queue {
        /// Which.
        queue: QueueId,
    },
    /// To one agent: offered to them alone for `wait_ms`, then to the queue it came from.
    Agent {
        /// Who.
        agent: AgentId,
        /// How long only them.
        #[serde(default = "transfer_wait_ms")]
        wait_ms: u64,
    },
}

/// What an agent says of their presence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "state", rename_all = "snake_case", deny_unknown_fields)]
pub enum RequestedPresence {
    /// Ready for work.
    #[default]
    Available,
    /// Not ready; keeps what is assigned.
    Away {
        /// Why.
        #[serde(default = "away")]
        #[schema(min_length = 1, max_length = 64)]
        reason: String,
    },
    /// Finishes what is assigned, then away.
    Draining,
}

/// Which targets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TargetFilter {
    /// Those with this in their name, in capitals or not, or with this id; empty: all.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub search: String,
    /// Of the agents only those who are available.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub available: bool,
    /// `next` of the page before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<TargetId>,
    /// Rows: 1 to [`crate::limits::PAGE_MAX`], which it is unless given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
}

/// The id of a queue or of an agent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
#[allow(missing_docs)]
pub enum TargetId {
    Queue(QueueId),
    Agent(AgentId),
}

/// The channel of the pages.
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
    /// Reads a text frame.
    pub fn parse(text: &str) -> Result<Self, BadFrame> {
        // Nearly all that is said. Whatever is not plainly that is read below, and refused with its reason there.
        if text.contains(r#""type":"message""#)
            && let Ok(message) = serde_json::from_str::<PlainMessage<'_>>(text)
            && (message.kind, message.v) == ("message", VERSION)
        {
            return Ok(message.into());
        }
        let bad = |id, code, detail: String| BadFrame { id, code, detail };
        let mut object: serde_json::Map<String, serde_json::Value> =
            serde_json::from_str(text).map_err(|e| bad(None, "malformed", format!("not a JSON object: {e}")))?;
        let id = match object.remove("id") {
            None => None,
            Some(given) => Some(
                given
                    .as_u64()
                    .ok_or_else(|| bad(None, "invalid_frame", "`id` is a whole number from 0".to_owned()))?,
            ),
        };
        match object.remove("v").map(|v| v.as_u64()) {
            Some(Some(v)) if v == u64::from(VERSION) => {}
            Some(Some(v)) => {
                return Err(bad(
                    id,
                    "unsupported_version",
                    format!("version {v}; this node speaks {VERSION}"),
                ));
            }
            _ => {
                return Err(bad(
                    id,
                    "invalid_frame",
                    format!("`v` is missing or no number; it is {VERSION}"),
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

    /// Writes a text frame.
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
        .expect("a frame is JSON")
    }
}

/// A message without detours: the general way builds a map of every frame first.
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
