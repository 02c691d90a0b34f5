//! A conversation and its entries as people of each role are shown them: the same JSON over REST and WebSocket.

use std::sync::Arc;

use routing::command::{Body, Principal, Reader, Role};
use routing::event::{CloseOutcome, ConversationView, Entry, EntryKind, Phase, UnassignReason};
use routing::ids::{AgentId, Channel, ConversationId, Epoch, FileId, Millis, QueueId, Seq};
use routing::settings::AgentSettings;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::access::{MessageAuthor, Viewer};
use crate::attribute::{Attribute, Attributes, attributes_out};

/// Who wrote, read or typed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(tag = "role", rename_all = "snake_case")]
pub enum Party {
    /// The conversation's customer.
    Customer,
    /// Its owner, or an agent who takes part beside them.
    Agent {
        /// Which.
        agent: AgentId,
    },
    /// A supervisor or an administrator, from above. Customers are not told which.
    Supervisor {
        /// The supervisor.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        agent: Option<AgentId>,
        /// The administrator, by the name of their API key.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        api_key: Option<String>,
    },
    /// The system itself.
    System,
    /// An external participant, such as a courier or a seller.
    External {
        /// What they are called here.
        name: String,
    },
    /// Of read cursors, for staff: the provider of the customer's channel has taken what was said up to here.
    Provider,
    /// The same: the customer's device has it.
    Device,
}

impl From<MessageAuthor> for Party {
    fn from(writer: MessageAuthor) -> Self {
        match writer {
            MessageAuthor::Customer => Self::Customer,
            MessageAuthor::Agent(agent) | MessageAuthor::Participant(agent) => Self::Agent { agent },
            MessageAuthor::Supervisor(who) => {
                let (agent, api_key) = match who {
                    Some(Principal::Agent(agent)) => (Some(agent), None),
                    Some(Principal::Admin(name)) => (None, Some(name)),
                    Some(Principal::Customer(_)) | None => (None, None),
                };
                Self::Supervisor { agent, api_key }
            }
            MessageAuthor::System => Self::System,
            MessageAuthor::External(name) => Self::External { name },
        }
    }
}

impl From<Reader> for Party {
    fn from(reader: Reader) -> Self {
        match reader {
            Reader::Customer => Self::Customer,
            Reader::Agent(agent) => Self::Agent { agent },
            Reader::Provider => Self::Provider,
            Reader::Device => Self::Device,
        }
    }
}

/// A durable entry of a conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TranscriptEntry {
    /// Which conversation.
    pub conversation: ConversationId,
    /// Its place, from 1; all kinds share it.
    pub seq: Seq,
    /// The last before it that this reader may see (0: none): another one means a gap.
    pub prev: Seq,
    /// When.
    pub at_ms: Millis,
    /// What.
    pub content: EntryContent,
}

/// What an entry records, by `kind`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum EntryContent {
    /// A message.
    Message {
        /// Whose.
        author: Party,
        /// What it says.
        body: Text,
    },
    /// A note; never shown to customers.
    Note {
        /// Whose.
        agent: AgentId,
        /// What it says.
        body: Text,
    },
    /// An agent has it from now on.
    Joined {
        /// Who.
        agent: AgentId,
        /// How they are called, as long as they are known.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        name: Option<String>,
    },
    /// An agent has it no more.
    Left {
        /// Who.
        agent: AgentId,
        /// Why; customers are not told.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        reason: Option<UnassignReason>,
    },
    /// Moved to a queue; never shown to customers.
    Moved {
        /// Where.
        queue: QueueId,
    },
    /// Paused.
    Paused,
    /// Resumed.
    Resumed,
    /// Closed.
    Closed {
        /// How.
        outcome: CloseOutcome,
    },
    /// Reopened.
    Reopened,
    /// To the agents in the conversation; never shown to customers.
    Whisper {
        /// Whose.
        agent: AgentId,
        /// What it says.
        body: Text,
    },
    /// Somebody came in beside the owner, or changed role; customers see those who may write to them.
    ParticipantJoined {
        /// Who.
        agent: AgentId,
        /// How they are called, as long as they are known.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        name: Option<String>,
        /// As what.
        as_role: Role,
    },
    /// They went.
    ParticipantLeft {
        /// Who.
        agent: AgentId,
        /// What they were.
        as_role: Role,
    },
    /// Put off until `at_ms`, or until `agent` is available again and at the latest until `at_ms`.
    Scheduled {
        /// When, or when at the latest.
        at_ms: Millis,
        /// Who is waited for.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        agent: Option<AgentId>,
        /// Whether it then takes the place of its original age.
        #[serde(default)]
        keep_age: bool,
    },
    /// The customer asked to be called back.
    CallbackRequested {
        /// Where.
        contact: String,
    },
    /// The customer's rating; never shown to customers.
    Rated {
        /// 1–5.
        rating: u8,
        /// In their words.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        comment: Option<String>,
    },
    /// A file. `GET /v1/files/{file}/link` gives an address from which a browser can have it.
    File {
        /// Who sent it.
        author: Party,
        /// Which.
        file: FileId,
        /// As they call it.
        name: String,
        /// What its bytes are.
        media_type: String,
        /// How many.
        bytes: u64,
    },
    /// It is known now who the customer is; for staff only.
    Identified {
        /// Their id until then.
        was: String,
    },
    /// A message did not reach the customer; for staff only.
    Undelivered {
        /// Its place.
        of: Seq,
        /// What their provider says.
        why: String,
    },
    /// An external participant was added or removed.
    ExternalParticipant {
        /// What they are called here.
        name: String,
        /// Whether they take part now.
        joined: bool,
    },
    /// A participant whom the customer already sees (`conference` or `barge`) became the owner. Only staff receive this entry.
    TookOver {
        /// The new owner.
        agent: AgentId,
    },
    /// Of a later version.
    #[serde(other)]
    Unknown,
}

impl TranscriptEntry {
    /// As these eyes see it; `None`: not at all.
    pub fn of(entry: &Entry, eyes: Viewer) -> Option<Self> {
        if !eyes.see(entry) {
            return None;
        }
        let content = match &entry.kind {
            EntryKind::Message { author, body } => EntryContent::Message {
                author: eyes.writer(author).into(),
                body: body.into(),
            },
            EntryKind::Note { agent, body } => EntryContent::Note {
                agent: *agent,
                body: body.into(),
            },
            EntryKind::Joined { agent } => EntryContent::Joined {
                agent: *agent,
                name: None,
            },
            EntryKind::Left { agent, reason } => EntryContent::Left {
                agent: *agent,
                reason: eyes.leave_reason(reason).cloned(),
            },
            EntryKind::TookOver { agent } => EntryContent::TookOver { agent: *agent },
            EntryKind::Moved { queue } => EntryContent::Moved { queue: *queue },
            EntryKind::Paused => EntryContent::Paused,
            EntryKind::Resumed => EntryContent::Resumed,
            EntryKind::Closed { outcome } => EntryContent::Closed { outcome: *outcome },
            EntryKind::Reopened => EntryContent::Reopened,
            EntryKind::Whisper { agent, body } => EntryContent::Whisper {
                agent: *agent,
                body: body.into(),
            },
            EntryKind::ParticipantJoined { agent, role } => EntryContent::ParticipantJoined {
                agent: *agent,
                name: None,
                as_role: *role,
            },
            EntryKind::ParticipantLeft { agent, role } => EntryContent::ParticipantLeft {
                agent: *agent,
                as_role: *role,
            },
            EntryKind::Scheduled { schedule } => {
                let ScheduledFor { at_ms, agent, keep_age } = (*schedule).into();
                EntryContent::Scheduled { at_ms, agent, keep_age }
            }
            EntryKind::CallbackRequested { contact } => EntryContent::CallbackRequested {
                contact: contact.clone(),
            },
            EntryKind::Rated { rating, comment } => EntryContent::Rated {
                rating: *rating,
                comment: comment.clone(),
            },
            EntryKind::File {
                author,
                file,
                name,
                media_type,
                bytes,
            } => EntryContent::File {
                author: eyes.writer(author).into(),
                file: *file,
                name: name.clone(),
                media_type: media_type.clone(),
                bytes: *bytes,
            },
            EntryKind::Identified { was } => EntryContent::Identified { was: was.0.clone() },
            EntryKind::Undelivered { of, why } => EntryContent::Undelivered {
                of: *of,
                why: why.clone(),
            },
            EntryKind::ExternalParticipant { name, joined } => EntryContent::ExternalParticipant {
                name: name.clone(),
                joined: *joined,
            },
        };
        Some(Self {
            conversation: entry.conversation,
            seq: entry.seq,
            prev: eyes.prev(entry),
            at_ms: entry.at_ms,
            content,
        })
    }

    /// With the name of who comes in.
    pub fn named(mut self, name_of: impl Fn(AgentId) -> Option<String>) -> Self {
        if let EntryContent::Joined { agent, name } | EntryContent::ParticipantJoined { agent, name, .. } =
            &mut self.content
        {
            *name = name_of(*agent);
        }
        self
    }
}

impl From<&Body> for Text {
    fn from(body: &Body) -> Self {
        Self {
            text: body.text.clone(),
            media_type: body.media_type.clone(),
        }
    }
}

/// A conversation. What is absent is not known, or not for this reader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Conversation {
    /// Which.
    pub conversation: ConversationId,
    /// Its channel.
    #[schema(value_type = String, example = "web_chat")]
    pub channel: Channel,
    /// Whose.
    pub customer: String,
    /// Where in its life.
    pub phase: Phase,
    /// Who owns it; for staff also to whom it is offered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<AgentId>,
    /// How that agent is called.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent_name: Option<String>,
    /// That agent is a program: the customer may ask for a person.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub with_bot: bool,
    /// Last entry that this reader may see.
    pub last_seq: Seq,
    /// Began.
    pub started_at_ms: Millis,
    /// The customer is here.
    pub customer_present: bool,
    /// What rules look at, and agents see.
    #[serde(default)]
    #[schema(value_type = std::collections::BTreeMap<String, Attribute>)]
    pub attributes: Attributes,
    /// Its tags; for staff only.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Vec<String>,
    /// Third parties who take part through channels; for staff only.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub external_participants: Vec<ExternalParticipant>,
    /// Agents whom notes have asked to look; for staff only.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mentioned: Vec<AgentId>,
    /// Read cursors: for customers, theirs and those of who speaks to them.
    pub read: Vec<ReadCursor>,
    /// Who takes part beside customer and owner; customers are told of those who speak to them.
    #[serde(default)]
    pub participants: Vec<Participant>,
    /// Put off until then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schedule: Option<ScheduledFor>,
    /// Where the customer wants to be called back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub callback: Option<String>,
    /// The customer's rating, 1–5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rating: Option<u8>,
    /// Where it stands, as long as it waits. Only where one conversation is asked for; a connection is told in frames of their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waiting: Option<Waiting>,
    /// Which queue; absent: never admitted to one. From here on for staff only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueueId>,
    /// 0–9, 9 first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<u8>,
    /// Of the offer or assignment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    pub epoch: Option<Epoch>,
    /// When the offer or the wrap-up ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline_ms: Option<Millis>,
    /// Original age: when it first began to wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since_ms: Option<Millis>,
    /// What came of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disposition: Option<String>,
    /// To whom else it is offered.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub also_offered: Vec<AgentId>,
    /// Who is asked in.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub invited: Vec<Invited>,
    /// The rule that classified it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rule: Option<String>,
    /// How many steps of relaxation were taken in this queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub relaxed: Option<u8>,
}

/// A third party, such as a courier, who takes part in a conversation through a channel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ExternalParticipant {
    /// What they are called here.
    pub name: String,
    /// The account that tells them what is said: a resource of the kind `channel`.
    pub account: String,
    /// Theirs there.
    pub address: String,
}

/// Somebody beside customer and owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Participant {
    /// Who.
    pub agent: AgentId,
    /// As what.
    pub role: Role,
}

/// Somebody who is asked in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Invited {
    /// Who.
    pub agent: AgentId,
    /// As what.
    pub role: Role,
    /// Until when they may answer.
    pub deadline_ms: Millis,
}

/// Until `at_ms`, or until `agent` is available again and at the latest until `at_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ScheduledFor {
    /// When it begins to wait, or when at the latest; milliseconds since the Unix epoch.
    pub at_ms: Millis,
    /// Who is waited for, and has it first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<AgentId>,
    /// Whether it then takes the place of its original age. For staff to say.
    #[serde(default)]
    pub keep_age: bool,
}

/// Where a waiting conversation stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Waiting {
    /// Its place in the order of its queue, from 1.
    pub position: u64,
    /// Half of those in its place wait no longer than this from now on; absent: not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p50_ms: Option<u64>,
    /// Nine of ten wait no longer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p90_ms: Option<u64>,
}

/// How far somebody has read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReadCursor {
    /// Who.
    pub reader: Party,
    /// Up to where.
    pub seq: Seq,
}

impl Conversation {
    /// As these eyes see it.
    pub fn of(view: &ConversationView, eyes: Viewer) -> Self {
        let (view, staff) = (&*eyes.conversation(view), eyes == Viewer::Staff);
        Self {
            conversation: view.conversation,
            channel: view.channel.clone(),
            customer: view.customer.0.clone(),
            phase: view.phase,
            agent: view.agent,
            agent_name: None,
            with_bot: false,
            last_seq: view.last_seq,
            started_at_ms: view.started_at_ms,
            customer_present: view.customer_present,
            attributes: attributes_out(&view.attributes),
            tags: view.features.tags.iter().cloned().collect(),
            external_participants: (view.features.external_participants.iter())
                .map(|participant| ExternalParticipant {
                    name: participant.name.clone(),
                    account: participant.reach.account.to_string(),
                    address: participant.reach.address.to_string(),
                })
                .collect(),
            mentioned: view.features.mentioned.iter().copied().collect(),
            read: (view.read.iter())
                .map(|&(reader, seq)| ReadCursor {
                    reader: reader.into(),
                    seq,
                })
                .collect(),
            participants: (view.participants.iter())
                .map(|&(agent, role)| Participant { agent, role })
                .collect(),
            schedule: view.schedule.map(Into::into),
            callback: view.callback.clone(),
            rating: view.rating,
            waiting: None,
            // Empty for customers: see `Viewer::conversation`.
            queue: view.queue,
            priority: staff.then_some(view.priority),
            epoch: staff.then_some(view.epoch),
            deadline_ms: view.deadline_ms,
            since_ms: staff.then_some(view.since_ms),
            disposition: view.disposition.clone(),
            also_offered: view.also_offered.clone(),
            invited: (view.invited.iter())
                .map(|&(agent, role, deadline_ms)| Invited {
                    agent,
                    role,
                    deadline_ms,
                })
                .collect(),
            rule: view.rule.clone(),
            relaxed: staff.then_some(view.relaxed.count_ones() as u8),
        }
    }

    /// With the name of its agent, and what they are.
    pub fn with_agent(mut self, settings_of: impl Fn(AgentId) -> Option<Arc<AgentSettings>>) -> Self {
        if let Some(settings) = self.agent.and_then(settings_of) {
            self.agent_name = Some(settings.name.clone());
            self.with_bot = settings.is_bot();
        }
        self
    }
}

/// A page of a transcript.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EntryPage {
    /// In order of `seq`.
    pub entries: Vec<TranscriptEntry>,
    /// Give this as `after` to get more; absent: there are no more now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_after: Option<Seq>,
}

/// A page of conversations, in the order of their ids.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ConversationPage {
    /// These.
    pub conversations: Vec<Conversation>,
    /// Give this as `cursor` to get more; absent: there are no more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_cursor: Option<String>,
}

/// What a message or a note says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Text {
    /// At most 32 KiB.
    #[schema(example = "Where is my parcel?", max_length = 32768)]
    pub text: String,
    /// `text/plain` unless said otherwise; at most 64 bytes.
    #[serde(default = "text_plain")]
    #[schema(example = "text/plain", min_length = 1, max_length = 64)]
    pub media_type: String,
}

impl Text {
    /// Plain text.
    pub fn plain(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            media_type: text_plain(),
        }
    }
}

fn text_plain() -> String {
    "text/plain".to_owned()
}
