//! The commands of the log, and the identifiers of its format.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::channels::{ChannelAddress, DeliveryStatus, ProviderId, SentMessage};
use crate::contacts::ContactUpdate;
use crate::features::PushSubscription;
use crate::files::Blob;
use crate::ids::{
    AgentId, CalendarId, Channel, ConversationId, CustomerId, Epoch, FileId, Millis, QueueId, Seq, SkillName, TenantId,
};
use crate::keys::{RuleNumber, Seed};
use crate::resources::{ResourceChange, ResourceId};
use crate::settings::{
    AgentSettings, Calendar, Classification, OpenHours, Policy, QueueSettings, Requirement, RoutingSettings, Rule,
};

pub use self::timer::{Due, Timer};
pub use crate::payload::{Body, Principal, Schedule, ScheduleUntil, Value};

mod timer;

/// Schema of the binary form of [`Envelope`].
pub const COMMAND_SCHEMA: u16 = 2;

/// Identifies everything that a build stores or sends to its peers: commands and their effects, snapshots, rows and frames.
///
/// Builds with different formats refuse each other's data directories, backups and connections. Until the first release, increment
/// this for every change of the format. The tests in `node/tests/frozen_format.rs` and `routing/tests/scripts.rs` fail until you do.
/// Builds from before this identifier count as format 1.
pub const FORMAT: u16 = 3;

/// The newest log version of this build.
///
/// A version extends [`FORMAT`] compatibly, so that a cluster can be upgraded node by node. To add one, take the next number and
/// return it from [`Command::since`] for every command that needs it.
pub const VERSION: u16 = 1;

/// So begin the names of attributes that a customer's signed token says, and not whoever sends the command.
pub const TOKEN_ATTRIBUTES: &str = "token.";
/// The prefix of attributes that customers can neither see nor set.
pub const STAFF_ATTRIBUTES: &str = "staff.";

/// What the log carries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    /// [`COMMAND_SCHEMA`].
    pub schema: u16,
    /// Whose.
    pub tenant: TenantId,
    /// Makes a retry safe on any node.
    pub key: Option<IdempotencyKey>,
    /// What.
    pub command: Command,
}

/// Names one command of one client for ever. `number` grows by one with each new command of (principal, instance).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct IdempotencyKey {
    /// Who.
    pub principal: Principal,
    /// Which of their client instances.
    pub instance: u64,
    /// Which command of that instance.
    pub number: u64,
}

/// What a supervisor may change of one conversation, effective at once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Override {
    /// Raise or lower.
    Priority(u8),
    /// To the front, before every priority.
    Expedite,
    /// To another queue; age kept.
    Move(QueueId),
    /// What it asks for from now on, in the place of what it asked for; age and place kept.
    Skills {
        /// Needed.
        required: Vec<Requirement>,
        /// Wished.
        preferred: Vec<Requirement>,
    },
}

/// Where to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TransferTarget {
    /// To one agent: offered to them first, for `wait_ms`, then to the queue it came from.
    Agent {
        /// Who.
        agent: AgentId,
        /// How long only them.
        wait_ms: u64,
    },
    /// To a queue; original age kept.
    Queue(QueueId),
}

/// What an agent says of themself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PresenceChange {
    /// Ready for work.
    Available,
    /// Not ready, for a reason; keeps what is assigned.
    Away(String),
    /// Finishes what is assigned, then away.
    Draining,
}

/// One choice of the queue manager, and why.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    /// Version of the tenant's policy that was in force for whoever chose.
    pub policy_version: u64,
    /// Agents that were considered (members of the queue).
    pub considered: u32,
    /// What removed the others: predicate (`presence`, `skill:billing`, `capacity`, `excluded`, `preference`) and how many.
    pub removed: Vec<(String, u32)>,
    /// The best few, best first, with their scores (higher is better).
    pub best: Vec<(AgentId, i64)>,
    /// What decided among them, in words (`longest idle`, …).
    pub tie_break: String,
    /// What was estimated when it began to wait.
    pub estimate: Option<WaitEstimate>,
    /// How many conversations were matched together (0: it was alone).
    pub batch: u8,
    /// Its part of how much the batch's scores were better than one by one. The parts of a batch's choices add up to that.
    pub batch_gain: u32,
}

/// How long a conversation will wait from when it began to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WaitEstimate {
    /// Half wait no longer.
    pub p50_ms: u64,
    /// Nine of ten wait no longer.
    pub p90_ms: u64,
}

/// What somebody beside customer and owner may do in a conversation. The state enforces it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = ParticipantRole)]
pub enum Role {
    /// An agent asked for advice: reads all, writes to agents only; the customer does not see them. Takes capacity.
    Consult,
    /// An agent who joined: reads all, writes to everybody; the customer sees them. Takes capacity.
    Conference,
    /// A supervisor who reads all and writes nothing; the customer does not see them.
    Monitor,
    /// A supervisor who reads all and writes to agents only; the customer does not see them.
    Whisper,
    /// A supervisor who writes to everybody; the customer sees them.
    Barge,
}

/// A command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)] // fields repeat the words of the design
pub enum Command {
    // ---- settings
    /// Makes the tenant, or renames it.
    PutTenant { name: String },
    /// Makes or replaces a queue.
    PutQueue { queue: QueueId, settings: QueueSettings },
    /// Removes a queue that nothing waits in and nobody serves.
    RemoveQueue { queue: QueueId },
    /// Makes a skill known.
    PutSkill { skill: SkillName, description: String },
    /// Forgets a skill that nobody has or asks for.
    RemoveSkill { skill: SkillName },
    /// Makes or replaces an agent; what is assigned stays.
    PutAgent { agent: AgentId, settings: AgentSettings },
    /// Removes an agent who is offline and owns nothing.
    RemoveAgent { agent: AgentId },
    /// Replaces the ordered list of rules, and the fallback.
    PutRules {
        rules: Vec<Rule>,
        fallback: Option<Classification>,
    },

    // ---- conversations
    /// A customer comes.
    StartConversation {
        conversation: ConversationId,
        channel: Channel,
        customer: CustomerId,
        attributes: BTreeMap<String, Value>,
        tags: BTreeSet<String>,
        classification: Classification,
        /// The first message, if there is one.
        message: Option<Body>,
        /// Begins to wait later.
        schedule: Option<Schedule>,
        /// Where the customer can be called back; who waits for a call need not stay connected.
        callback: Option<String>,
    },
    /// Customer's message, or an agent's (fenced by the epoch of the assignment).
    PostMessage {
        conversation: ConversationId,
        author: Author,
        body: Body,
    },
    /// An agent's or supervisor's note; customers never see it.
    PostNote {
        conversation: ConversationId,
        agent: AgentId,
        body: Body,
    },
    /// Read cursor: never goes back.
    MarkRead {
        conversation: ConversationId,
        reader: Reader,
        seq: Seq,
    },
    /// Sets attributes; `None` removes one.
    SetAttributes {
        conversation: ConversationId,
        attributes: BTreeMap<String, Option<Value>>,
    },
    /// Keeps the owner, frees the capacity.
    Pause {
        conversation: ConversationId,
        agent: AgentId,
        epoch: Epoch,
    },
    /// Back to the owner, also beyond their capacity? No: refused when they have no room, then it waits for them first (preference), then anybody.
    Resume { conversation: ConversationId, by: Author },
    /// Ends it: by its agent (epoch), its customer, or a supervisor.
    Close {
        conversation: ConversationId,
        by: Author,
        disposition: Option<String>,
        /// Whether the customer was helped, for first contact resolution; `None`: if an agent had answered.
        resolved: Option<bool>,
    },
    /// Within the queue's window; waits again, with the last agent preferred.
    Reopen { conversation: ConversationId, by: Author },
    /// The customer's connections are gone.
    CustomerLeft { conversation: ConversationId },
    /// They are back.
    CustomerReturned { conversation: ConversationId },
    /// By a supervisor or an administrator.
    OverrideConversation {
        conversation: ConversationId,
        by: Principal,
        change: Override,
    },
    /// Cold transfer.
    Transfer {
        conversation: ConversationId,
        by: AgentId,
        epoch: Epoch,
        target: TransferTarget,
    },
    /// An agent with the permission takes a waiting conversation.
    Pull {
        conversation: ConversationId,
        agent: AgentId,
    },
    /// A supervisor or administrator gives it to an agent, by hand.
    AssignManually {
        conversation: ConversationId,
        agent: AgentId,
        by: Principal,
    },

    // ---- agents
    /// First connection of an agent: lease granted, presence as given.
    SignIn { agent: AgentId, presence: PresenceChange },
    /// Goes offline at once: what is assigned is requeued with its age and top priority.
    SignOut { agent: AgentId },
    /// An agent is ready, away, or finishing.
    SetPresence { agent: AgentId, presence: PresenceChange },
    /// All connections gone: suspect until the hold ends.
    ConnectionsLost { agent: AgentId },
    /// Back in time.
    ConnectionsBack { agent: AgentId },
    /// An agent takes what they were offered.
    AcceptOffer {
        conversation: ConversationId,
        agent: AgentId,
        epoch: Epoch,
    },
    /// An agent does not take it.
    DeclineOffer {
        conversation: ConversationId,
        agent: AgentId,
        epoch: Epoch,
        reason: String,
    },
    /// By hand.
    FinishWrapUp {
        conversation: ConversationId,
        agent: AgentId,
        epoch: Epoch,
        disposition: Option<String>,
    },
    /// Wrap-up takes longer.
    ExtendWrapUp {
        conversation: ConversationId,
        agent: AgentId,
        epoch: Epoch,
        by_ms: u64,
    },

    // ---- decisions of the queue manager
    /// Offers the conversation (or assigns it at once, where the queue says so).
    Offer {
        conversation: ConversationId,
        agent: AgentId,
        explanation: Explanation,
    },
    /// A deadline has passed: do what it calls for. Refused with `not_due` when it has not, `nothing_outstanding` when it is gone.
    Fire { timer: Timer },
    /// Offers the conversation to several agents at once, all under one epoch; the first to accept has it.
    OfferToMany {
        conversation: ConversationId,
        agents: Vec<AgentId>,
        explanation: Explanation,
    },
    /// A ring of a queue is shared from now on, or no longer.
    ShareRing {
        queue: QueueId,
        ring: u8,
        shared: bool,
        why: String,
    },

    // ---- policies
    /// Replaces the whole policy at this index; refused (`stale_version`) when `expected` is not the version in force.
    ActivatePolicy {
        policy: Box<Policy>,
        expected: Option<u64>,
        by: Principal,
        note: String,
    },
    /// What holds for the whole tenant.
    PutRouting { settings: RoutingSettings },
    /// Makes or replaces a calendar.
    PutCalendar { calendar: CalendarId, given: Calendar },
    /// Removes a calendar that no queue has.
    RemoveCalendar { calendar: CalendarId },
    /// More of the same calendar's future; refused when its settings are no longer `zone`'s of `version`.
    ExtendCalendar {
        calendar: CalendarId,
        /// Of the calendar, as its view has it.
        version: u64,
        hours: Vec<OpenHours>,
        covered_until_ms: Millis,
    },
    /// More of the tenant's days.
    ExtendDays { starts_ms: Vec<Millis> },

    // ---- participants
    /// The owner asks another agent in, to consult or to confer; offered to them for as long as an offer of the queue.
    Invite {
        conversation: ConversationId,
        by: AgentId,
        epoch: Epoch,
        agent: AgentId,
        /// [`Role::Consult`] or [`Role::Conference`].
        role: Role,
    },
    /// The invited agent's answer.
    AnswerInvitation {
        conversation: ConversationId,
        agent: AgentId,
        accept: bool,
    },
    /// A supervisor comes in, or changes from one role to another.
    JoinAs {
        conversation: ConversationId,
        agent: AgentId,
        /// [`Role::Monitor`], [`Role::Whisper`] or [`Role::Barge`].
        role: Role,
    },
    /// A participant goes.
    LeaveConversation {
        conversation: ConversationId,
        agent: AgentId,
    },
    /// The owner lets a consulted or conferring agent go, or takes an invitation back.
    RemoveParticipant {
        conversation: ConversationId,
        by: AgentId,
        epoch: Epoch,
        agent: AgentId,
    },
    /// Warm transfer: a consulted or conferring agent becomes the owner, under a new epoch.
    CompleteTransfer {
        conversation: ConversationId,
        by: AgentId,
        epoch: Epoch,
        to: AgentId,
    },
    /// To the agents in the conversation: owner, consulted, conferring, supervisors. Customers never see it.
    PostWhisper {
        conversation: ConversationId,
        agent: AgentId,
        body: Body,
    },

    // ---- later
    /// Puts an open conversation off.
    Schedule {
        conversation: ConversationId,
        by: Author,
        schedule: Schedule,
    },
    /// What was put off waits now.
    CancelSchedule { conversation: ConversationId, by: Author },
    /// A waiting customer asks to be called back: keeps the place and need not stay connected.
    RequestCallback {
        conversation: ConversationId,
        by: Author,
        contact: String,
    },
    /// The customer's rating, 1–5 (CSAT); once, after an agent has answered.
    Rate {
        conversation: ConversationId,
        rating: u8,
        comment: Option<String>,
    },

    // ---- resources
    /// Changes resources: all of them, or none.
    ChangeResources {
        changes: Vec<ResourceChange>,
        by: Principal,
        note: String,
    },
    /// How far somebody has come who reads the feed for a resource. Refused when somebody has written one since `expected`.
    Checkpoint {
        resource: ResourceId,
        expected: u64,
        content: Arc<str>,
    },

    // ---- customers
    /// Notes what is known of customers.
    UpdateContacts {
        updates: Vec<(CustomerId, ContactUpdate)>,
        by: Principal,
    },
    /// A visitor has proved to be this customer: theirs is what the visitor has begun.
    Identify { visitor: CustomerId, customer: CustomerId },

    // ---- files
    /// Announces a file for a conversation.
    BeginFile {
        file: FileId,
        conversation: ConversationId,
        by: Principal,
        name: String,
        bytes: u64,
    },
    /// Its next part.
    AppendFile { file: FileId, offset: u64, content: Blob },
    /// All of it is there, and was looked at: it is said in its conversation.
    FinishFile {
        file: FileId,
        media_type: String,
        sha256: [u8; 32],
        /// Its bytes have been brought to where the operator keeps files.
        elsewhere: bool,
    },
    /// Removes a file of so many bytes, or gives one up that is not whole.
    RemoveFile { file: FileId, bytes: u64 },

    // ---- forgetting
    /// What is kept of people is sealed from now on, with keys that follow from this seed.
    InitializeKeys { seed: Seed },
    /// Forgets for good what was said in conversations, and what is known of customers. Nothing of theirs may be open.
    Erase {
        conversations: Vec<ConversationId>,
        customers: Vec<CustomerId>,
        by: Principal,
    },
    /// Forgets all conversations that a rule keeps and that began before a moment, but for those that are still in the state.
    PurgeBefore { rule: RuleNumber, before_ms: Millis },

    // ---- audit
    /// Somebody of the staff is about to read a conversation that is not theirs: noted before it is shown.
    RecordView {
        conversation: ConversationId,
        by: Principal,
    },
    /// An administrator is about to change what is the tenant's and not in its log, a key of tokens say.
    RecordChange { did: String, to: String, by: Principal },

    // ---- colleagues
    /// A note that asks colleagues to look at the conversation, which they may from then on.
    Mention {
        conversation: ConversationId,
        agent: AgentId,
        body: Body,
        recipients: Vec<AgentId>,
    },
    /// An agent has seen where they are mentioned, up to this item of their stream.
    MarkMentionsSeen { agent: AgentId, until: u64 },

    // ---- people and programs
    /// The customer wants to talk to no bot any more.
    RequestHuman { conversation: ConversationId },

    // ---- channels
    /// A customer who is not connected says something: in the conversation that they have, or in a new one.
    ReceiveMessage {
        from: ChannelAddress,
        provider: ProviderId,
        thread: Option<ConversationId>,
        continues_recent: bool,
        /// Nobody has to read it, if it answers a campaign: STOP.
        is_opt_out: bool,
        conversation: ConversationId,
        channel: Channel,
        customer: CustomerId,
        attributes: BTreeMap<String, Value>,
        classification: Classification,
        body: Body,
    },
    /// What became of something that was sent to them.
    UpdateDelivery { sent: SentMessage, status: DeliveryStatus },
    /// Writes to a customer who has not written first. Refused with `not_due` when the queue that has the answers is to be spared.
    BeginOutbound {
        to: ChannelAddress,
        conversation: ConversationId,
        channel: Channel,
        customer: CustomerId,
        attributes: BTreeMap<String, Value>,
        queue: QueueId,
        body: Body,
        /// For so long an answer belongs to it.
        reply_window_ms: u64,
        /// So long after it the next may leave for the same queue.
        pace_ms: u64,
    },
    /// A bot's answer, or what a model has found.
    ApplyTurn(Box<crate::turn::Turn>),
    /// Gives a closed conversation whose queue was deleted a new queue, so that it can be reopened. The node proposes it after
    /// [`crate::rejection::Rejection::QueueDeleted`]. It has no effect if the conversation's queue exists.
    Reroute {
        conversation: ConversationId,
        /// The result of the routing rules, or `None` if no rule matches and the tenant has no fallback.
        classification: Option<Classification>,
    },
    /// Staff start a conversation by email or a messaging service.
    StartOutbound(Box<crate::channels::OutboundStart>),

    // ---- feature state
    /// Removes tags and then adds tags, while the conversation is open or in wrap-up.
    ChangeTags {
        conversation: ConversationId,
        add: BTreeSet<String>,
        remove: BTreeSet<String>,
    },
    /// Adds, replaces or removes the external participant with this name, while the conversation is open or in wrap-up.
    SetExternalParticipant {
        conversation: ConversationId,
        name: String,
        /// The participant's address and the contact that writes from it. `None` removes the participant.
        contact: Option<(ChannelAddress, CustomerId)>,
    },
    /// Replaces the customer's Web Push subscription. `None` removes it.
    SetPushSubscription {
        conversation: ConversationId,
        subscription: Option<PushSubscription>,
    },
}

impl Command {
    /// Returns the first log version that has this command, with every variant and field that it uses. The command is refused until
    /// that version is enabled.
    pub fn since(&self) -> u16 {
        1
    }

    /// Returns whether the command changes settings. The log stores such a command as JSON ([`crate::json_encoding`]).
    pub fn is_settings(&self) -> bool {
        matches!(
            self,
            Self::PutQueue { .. }
                | Self::PutAgent { .. }
                | Self::PutRules { .. }
                | Self::ActivatePolicy { .. }
                | Self::PutRouting { .. }
                | Self::PutCalendar { .. }
                | Self::ChangeResources { .. }
        )
    }
}

/// Whose message, or whose act.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Author {
    /// The conversation's customer.
    Customer,
    /// Its agent, under an epoch; a stale one is refused.
    Agent {
        /// Who.
        agent: AgentId,
        /// Of the assignment.
        epoch: Epoch,
    },
    /// A supervisor, or an administrator.
    Supervisor(Principal),
    /// The system itself.
    System,
    /// Somebody who takes part beside the owner, with the rights of their role.
    Participant {
        /// Who.
        agent: AgentId,
    },
    /// An external participant: a third party who takes part through a channel.
    External {
        /// What they are called in the conversation.
        name: String,
    },
}

/// Whose read cursor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reader {
    /// The customer.
    Customer,
    /// An agent.
    Agent(AgentId),
    /// The provider of the customer's channel, up to where it has taken what was said.
    Provider,
    /// The customer's device.
    Device,
}
