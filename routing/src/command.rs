//! The commands that change the replicated state, and the format and version numbers of the log that stores them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::conversation::channels::{ChannelAddress, DeliveryStatus, ProviderId, SentMessage};
use crate::conversation::features::PushChange;
use crate::conversation::files::{Blob, FileRole, SmallFile, StoredFile};
use crate::helpdesk::{Editor, TRASH_SINCE, Update};
use crate::ids::{
    AgentId, CalendarId, Channel, ConversationId, CustomerId, Epoch, FileId, Millis, QueueId, Seq, SkillName, TenantId,
};
use crate::platform::appearances::APPEARANCES_SINCE;
use crate::platform::automation::STATE_RULES_SINCE;
use crate::platform::contacts::ContactUpdate;
use crate::platform::grants::Grantee;
use crate::platform::holds::HoldTarget;
use crate::platform::keys::{RuleNumber, Seed};
use crate::settings::references::TYPED_REFERENCES_SINCE;
use crate::settings::resources::{ResourceChange, ResourceId};
use crate::settings::{
    AgentSettings, Calendar, Classification, OpenHours, Policy, QueueSettings, Requirement, RoutingSettings, Rule,
};

pub use self::email::{RecordEmail, SendEmail};
pub use self::import::{Import, ImportSummary, ImportedConversation, ImportedEntry, OpenImport};
pub use self::privacy::PrivacyCommand;
pub use self::redaction::{RedactedKind, Redaction, Revision};
pub use self::ticket::{CustomerChange, NewTicket, TICKETS_SINCE, TicketCommand, TicketOrigin};
pub use self::timer::{Due, Timer};
pub use self::transaction::Transaction;
pub use crate::payload::{Author, Body, Principal, Schedule, ScheduleUntil, Value};
pub use crate::trust::STAFF_ATTRIBUTES;

mod email;
pub mod factor;
mod import;
mod privacy;
mod redaction;
mod ticket;
mod timer;
mod transaction;

/// The version number of the binary encoding of [`Envelope`]. An envelope with any other number is rejected.
pub const COMMAND_SCHEMA: u16 = 2;

/// The version of the data format that this build uses for storage and for communication between nodes. It covers
/// commands and their effects, snapshots, database rows and network frames.
///
/// Builds with different formats refuse each other's data directories, backups and connections. The number is
/// the same in all 1.x releases, which change the format only by adding a [`VERSION`]. The tests in
/// `node/tests/frozen_format.rs` and `routing/tests/scripts.rs` enforce this. Builds that predate this constant count as
/// format 1.
pub const FORMAT: u16 = 15;

/// The newest version of the replicated log's format that this build supports.
///
/// Each version is a backward-compatible extension of [`FORMAT`], which lets a cluster be upgraded one node at a time.
/// To add a version, increment this number and return it from [`Command::since`] for every command that needs it.
///
/// | Version | Release | Adds |
/// |---|---|---|
/// | 1 | 1.0 | |
/// | 2 | 1.1 | [`Transaction`], with the records of conversations and the entries and events of features; [`Command::CustomerConnected`]; [`Command::ChangeGrant`]; [`Command::Privacy`]; [`Command::Revise`]; [`Command::Ticket`]; [`Command::SetRatingExcluded`]; [`Reader::Inbox`]; a compact encoding of messages and read receipts |
pub const VERSION: u16 = 2;

/// The log version that introduced [`Transaction`].
pub const TRANSACTIONS_VERSION: u16 = 2;

/// The name prefix of conversation attributes that come from the customer's signed token instead of from the request.
pub const TOKEN_ATTRIBUTES: &str = "token.";

/// A command together with its tenant and idempotency key, as stored in the replicated log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    /// The schema number of the encoding. Must be [`COMMAND_SCHEMA`].
    pub schema: u16,
    /// The tenant that the command applies to.
    pub tenant: TenantId,
    /// The idempotency key, which makes it safe to retry the command on any node. Commands without a key are not
    /// deduplicated.
    pub key: Option<IdempotencyKey>,
    /// The command to apply.
    pub command: Command,
}

/// Uniquely identifies one command of one client. A retry with the same key returns the original result without
/// applying the command again.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct IdempotencyKey {
    /// The customer, agent or administrator who sent the command.
    pub principal: Principal,
    /// A number that distinguishes the clients of one user, such as two browser tabs.
    pub instance: u64,
    /// The command's sequence number. The client increments it for each new command and reuses it for a retry.
    pub number: u64,
}

impl IdempotencyKey {
    /// The upper half of the `number` of an opaque key. No client counts this far.
    const OPAQUE_TAG: u64 = 0xffff_0001;

    /// Returns the `number` of an opaque key, which stands for a string that a REST client chose. Its `instance` is a
    /// hash of that string. `fingerprint` is a hash of the request, and is compared instead of the command.
    pub fn opaque_number(fingerprint: u32) -> u64 {
        Self::OPAQUE_TAG << 32 | u64::from(fingerprint)
    }

    /// Returns whether `number` comes from [`Self::opaque_number`].
    pub fn is_opaque_number(number: u64) -> bool {
        number >> 32 == Self::OPAQUE_TAG
    }

    pub(crate) fn is_opaque(&self) -> bool {
        Self::is_opaque_number(self.number)
    }
}

/// A supervisor's change to the routing of one conversation. It takes effect immediately.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Override {
    /// Sets the conversation's priority, from 0 (lowest) to 9 (highest).
    Priority(u8),
    /// Moves a waiting conversation to the front of its queue, ahead of conversations of any priority.
    Expedite,
    /// Moves a waiting conversation to another queue. It keeps its accumulated wait time.
    Move(QueueId),
    /// Replaces the skill requirements of a waiting conversation. It keeps its wait time and queue position.
    Skills {
        /// The skills that an agent must have.
        required: Vec<Requirement>,
        /// The skills that make an agent a better match but are not required.
        preferred: Vec<Requirement>,
    },
}

/// The destination of a cold transfer, which hands off a conversation without waiting for the recipient to accept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TransferTarget {
    /// Transfers the conversation to a specific agent. If they do not take it in time, it becomes available to any
    /// agent in its current queue.
    Agent {
        /// The agent who should receive the conversation.
        agent: AgentId,
        /// How long the conversation is reserved for the destination agent, in milliseconds.
        wait_ms: u64,
    },
    /// Transfers to a queue. The conversation keeps its accumulated wait time.
    Queue(QueueId),
}

/// A presence status that an agent can select.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PresenceChange {
    /// The agent is ready to receive offers.
    Available,
    /// The agent receives no offers but keeps their assigned conversations. Contains the reason, such as `lunch`.
    Away(String),
    /// The agent receives no offers, and is set to away once their assigned conversations are finished.
    Draining,
}

/// A record of how the queue manager chose an agent for a conversation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Explanation {
    /// The version of the tenant's routing policy that the decision was based on.
    pub policy_version: u64,
    /// The number of queue members that were considered.
    pub considered: u32,
    /// The eligibility checks that ruled agents out, as (name of the check, number of agents). Names include
    /// `presence`, `skill:billing`, `capacity`, `excluded` and `preference`.
    pub removed: Vec<(String, u32)>,
    /// The top candidates as (agent, score), best first. A higher score is better.
    pub best: Vec<(AgentId, i64)>,
    /// A description of the criterion that decided among the candidates, such as `longest idle`.
    pub tie_break: String,
    /// The wait time that was estimated when the conversation was queued, if any.
    pub estimate: Option<WaitEstimate>,
    /// The number of conversations that were matched to agents together in one batch, or 0 if this conversation was
    /// matched alone.
    pub batch: u8,
    /// This decision's share of the improvement in total match score from matching several conversations together
    /// instead of one at a time. Summing this field over a batch gives the batch's total improvement.
    pub batch_gain: u32,
}

/// An estimate of how long a conversation will wait for an agent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WaitEstimate {
    /// The median (50th percentile) wait, in milliseconds.
    pub p50_ms: u64,
    /// The 90th percentile wait, in milliseconds.
    pub p90_ms: u64,
}

/// The role of an agent or supervisor who takes part in a conversation in addition to its assignee. The role determines
/// who receives their messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = ParticipantRole)]
pub enum Role {
    /// An agent who was invited to advise. They are hidden from the customer and can write only to other agents. The
    /// conversation counts against their capacity.
    Consult,
    /// An agent who was invited to join. They are visible to the customer and can write to everyone. The conversation
    /// counts against their capacity.
    Conference,
    /// A supervisor who reads the conversation but cannot write. They are hidden from the customer.
    Monitor,
    /// A supervisor who can write only to agents. They are hidden from the customer.
    Whisper,
    /// A supervisor who can write to everyone. They are visible to the customer.
    Barge,
}

/// A request to change a tenant's replicated state.
///
/// [`crate::state::State::apply`] either applies a command atomically and emits events, or rejects it with a
/// [`crate::rejection::Rejection`]. Commands that act on an offer or an assignment carry its [`Epoch`], so that a
/// delayed command cannot affect a later one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    // ---- settings
    /// Creates the tenant, or renames it if it exists.
    PutTenant {
        /// The tenant's new name, at most [`crate::limits::NAME_MAX_BYTES`] bytes.
        name: String,
    },
    /// Creates a queue or replaces its settings.
    PutQueue {
        /// The queue to create or update.
        queue: QueueId,
        /// The queue's complete new settings. The name must be unique within the tenant.
        settings: QueueSettings,
    },
    /// Deletes a queue. Rejected with `in_use` if it has open conversations or members, or if other configuration
    /// refers to it.
    RemoveQueue {
        /// The queue to delete.
        queue: QueueId,
    },
    /// Defines a skill or updates its description.
    PutSkill {
        /// The name by which agents and routing rules refer to the skill.
        skill: SkillName,
        /// A human-readable description of the skill. It may be empty.
        description: String,
    },
    /// Deletes a skill. Rejected with `in_use` if an agent, conversation, rule or queue refers to it.
    RemoveSkill {
        /// The name of the skill to delete.
        skill: SkillName,
    },
    /// Creates an agent or replaces their settings. Existing assignments are kept, even if they exceed the new
    /// capacity.
    PutAgent {
        /// The agent to create or update.
        agent: AgentId,
        /// The agent's complete new settings. The name must be unique within the tenant.
        settings: AgentSettings,
    },
    /// Deletes an agent. The agent must be offline and have no live conversations. Their asynchronous conversations
    /// return to their queues.
    RemoveAgent {
        /// The agent to delete.
        agent: AgentId,
    },
    /// Replaces the tenant's routing rules and fallback.
    PutRules {
        /// The new routing rules, in evaluation order.
        rules: Vec<Rule>,
        /// The queues, priority and skills for conversations that match no routing rule, or `None` if there is no
        /// fallback.
        fallback: Option<Classification>,
    },

    // ---- conversations
    /// Starts a conversation and places it in the first candidate queue that admits it.
    ///
    /// A tenant limits how many open conversations a customer may have per channel. If a customer at that limit sends
    /// this command, their newest conversation is continued instead. The receipt identifies the conversation that was
    /// used.
    StartConversation {
        /// The ID for the new conversation. It must not be in use.
        conversation: ConversationId,
        /// The channel of the new conversation, such as `web_chat`.
        channel: Channel,
        /// The customer to be served.
        customer: CustomerId,
        /// The conversation's initial attributes, by name.
        attributes: BTreeMap<String, Value>,
        /// The names of the conversation's initial tags.
        tags: BTreeSet<String>,
        /// The queues, priority and skills that the routing rules selected.
        classification: Classification,
        /// The conversation's first message, if any.
        message: Option<Body>,
        /// When the conversation joins its queue. `None` queues it immediately.
        schedule: Option<Schedule>,
        /// A phone number or address for a callback. If it is set, the customer need not stay connected while waiting.
        callback: Option<String>,
    },
    /// Appends a message to a conversation. A customer's message also resumes a paused or snoozed conversation, or
    /// reopens a closed one.
    PostMessage {
        /// The conversation to post the message in.
        conversation: ConversationId,
        /// The sender of the message. If it is the assignee, they must supply the epoch of their current assignment.
        author: Author,
        /// The text and media type of the message.
        body: Body,
    },
    /// Adds an internal note to a conversation. Customers never see notes.
    PostNote {
        /// The conversation to add the note to.
        conversation: ConversationId,
        /// The author: an agent or an API key.
        by: Principal,
        /// The text and media type of the note.
        body: Body,
    },
    /// Records how far a party has read a conversation's transcript. The read position never moves backward.
    MarkRead {
        /// The conversation that was read.
        conversation: ConversationId,
        /// The party who has read the transcript.
        reader: Reader,
        /// The sequence number of the last entry that was read.
        seq: Seq,
    },
    /// Sets or removes attributes of a conversation. Attributes that are not listed are unchanged.
    SetAttributes {
        /// The conversation to update.
        conversation: ConversationId,
        /// The new values, by attribute name. A value of `None` removes the attribute.
        attributes: BTreeMap<String, Option<Value>>,
    },
    /// Pauses an assigned conversation. It keeps its assignee but no longer counts against their capacity.
    Pause {
        /// The conversation to pause.
        conversation: ConversationId,
        /// The conversation's assignee.
        agent: AgentId,
        /// The epoch of the current assignment. A stale epoch causes the command to be rejected.
        epoch: Epoch,
    },
    /// Resumes a paused conversation.
    ///
    /// If the assignee resumes it and is at capacity, the command is rejected with `no_capacity`. If another party
    /// resumes it while the assignee is at capacity, the queue's `return_when_full` setting decides where it goes.
    Resume {
        /// The paused conversation to resume.
        conversation: ConversationId,
        /// The party who resumes the conversation: the customer, the assignee, a supervisor or the system.
        by: Author,
    },
    /// Closes an open conversation. If it is assigned and its queue has a wrap-up period, wrap-up begins.
    Close {
        /// The conversation to close.
        conversation: ConversationId,
        /// The party who closes the conversation: the customer, the assignee, a supervisor or the system.
        by: Author,
        /// The disposition (wrap-up code) to record, if any.
        disposition: Option<String>,
        /// Whether the customer's issue was resolved, which feeds the first contact resolution metric. If `None`, it is
        /// inferred from whether an agent replied.
        resolved: Option<bool>,
    },
    /// Reopens a recently closed conversation, within the time limit that its queue sets. The conversation is queued
    /// again and briefly reserved for its last agent. If staff reopen it, it is served even while the customer is away.
    Reopen {
        /// The closed conversation to reopen.
        conversation: ConversationId,
        /// The party who reopens the conversation: the customer, the last assignee, a supervisor or the system.
        by: Author,
    },
    /// Records that the customer has disconnected.
    ///
    /// A waiting conversation keeps its position for the queue's `abandon_hold_ms` and is then closed as abandoned. It
    /// stays queued if it still needs an agent, for example because of a callback request or an unanswered message.
    CustomerLeft {
        /// The conversation whose customer disconnected.
        conversation: ConversationId,
    },
    /// Records that the customer has reconnected, which keeps their waiting conversation from being closed as
    /// abandoned.
    CustomerReturned {
        /// The conversation whose customer reconnected.
        conversation: ConversationId,
    },
    /// Changes a conversation's priority, queue or skill requirements on a supervisor's request.
    OverrideConversation {
        /// The open conversation to change.
        conversation: ConversationId,
        /// The supervisor or administrator who makes the change.
        by: Principal,
        /// The change to make to the conversation's routing.
        change: Override,
    },
    /// Transfers a conversation to another agent or queue without waiting for the recipient to accept (cold transfer).
    Transfer {
        /// The assigned or paused conversation to transfer.
        conversation: ConversationId,
        /// The assignee or supervisor who makes the transfer.
        by: AgentId,
        /// The epoch of the current assignment. A stale epoch causes the command to be rejected.
        epoch: Epoch,
        /// The agent or queue that should receive the conversation.
        target: TransferTarget,
        /// Whether `by` is authorized to manage the conversation, and therefore need not be its assignee.
        supervising: bool,
    },
    /// Assigns a waiting or snoozed conversation to the agent who requests it (self-assignment).
    Pull {
        /// The conversation that the agent picked.
        conversation: ConversationId,
        /// The requesting agent, who needs `can_self_assign` and membership in the queue unless `supervising` is set.
        agent: AgentId,
        /// Whether the agent is authorized to manage the conversation.
        supervising: bool,
    },
    /// Assigns a conversation to a specific agent on a supervisor's request, ending any current offer or assignment.
    AssignManually {
        /// The open conversation to assign.
        conversation: ConversationId,
        /// The new assignee, who must be connected and have capacity if the conversation is live.
        agent: AgentId,
        /// The supervisor or administrator who makes the assignment.
        by: Principal,
    },

    // ---- agents
    /// Signs an agent in and sets their presence status.
    SignIn {
        /// The agent who signs in.
        agent: AgentId,
        /// The agent's initial presence status.
        presence: PresenceChange,
    },
    /// Signs an agent out immediately. If another agent is a conference participant in one of their active
    /// conversations, that agent takes it over. Their other live conversations return to the front of their queues.
    /// Asynchronous conversations stay assigned.
    SignOut {
        /// The agent who signs out.
        agent: AgentId,
    },
    /// Changes a signed-in agent's presence status. Any status other than available withdraws their outstanding offers.
    SetPresence {
        /// The agent whose status changes.
        agent: AgentId,
        /// The agent's new presence status.
        presence: PresenceChange,
    },
    /// Records that an agent's last connection has closed. The agent is signed out unless they reconnect within
    /// `disconnect_grace_ms`.
    ConnectionsLost {
        /// The agent who disconnected.
        agent: AgentId,
    },
    /// Records that a disconnected agent reconnected within the grace period, and restores their previous presence
    /// status.
    ConnectionsBack {
        /// The agent who reconnected.
        agent: AgentId,
    },
    /// Accepts an offer, which makes the agent the conversation's assignee.
    AcceptOffer {
        /// The conversation that was offered.
        conversation: ConversationId,
        /// The agent who accepts the offer.
        agent: AgentId,
        /// The epoch that identifies the offer. The resulting assignment has the same epoch.
        epoch: Epoch,
    },
    /// Declines an offer. The conversation keeps its queue position and is not offered to this agent for the queue's
    /// `reoffer_delay_ms`.
    DeclineOffer {
        /// The conversation that was offered.
        conversation: ConversationId,
        /// The agent who declines the offer.
        agent: AgentId,
        /// The epoch of the offer that is declined.
        epoch: Epoch,
        /// The agent's reason for declining. It may be empty.
        reason: String,
    },
    /// Ends an agent's wrap-up (after-contact work) before its deadline and frees their capacity.
    FinishWrapUp {
        /// The conversation that is in wrap-up.
        conversation: ConversationId,
        /// The agent who is doing the wrap-up.
        agent: AgentId,
        /// The epoch of the current assignment. A stale epoch causes the command to be rejected.
        epoch: Epoch,
        /// The disposition (wrap-up code) to record. `None` keeps any earlier one.
        disposition: Option<String>,
    },
    /// Gives an agent more time for wrap-up (after-contact work). The total of all extensions must not exceed the
    /// queue's `extension_max_ms`.
    ExtendWrapUp {
        /// The conversation that is in wrap-up.
        conversation: ConversationId,
        /// The agent who is doing the wrap-up.
        agent: AgentId,
        /// The epoch of the current assignment. A stale epoch causes the command to be rejected.
        epoch: Epoch,
        /// The time to add to the wrap-up deadline, in milliseconds.
        by_ms: u64,
    },

    // ---- decisions of the queue manager
    /// Offers a waiting conversation to the agent that the queue manager chose, or assigns it directly if the queue has
    /// `auto_accept` enabled or the conversation is asynchronous.
    Offer {
        /// The waiting conversation to offer.
        conversation: ConversationId,
        /// The agent chosen for the offer. Their eligibility and capacity are checked again when the command is
        /// applied.
        agent: AgentId,
        /// The record of why this agent was chosen.
        explanation: Explanation,
    },
    /// Performs the action of an expired timer. Rejected with `not_due` before the deadline, or with
    /// `nothing_outstanding` if the timer is no longer set.
    Fire {
        /// The timer whose deadline has passed.
        timer: Timer,
    },
    /// Offers a waiting conversation to several agents at once. The offers share an epoch and a deadline, and the first
    /// agent to accept gets the conversation.
    OfferToMany {
        /// The waiting conversation to offer.
        conversation: ConversationId,
        /// The chosen agents, best first. Those who are no longer eligible are skipped, and the command is rejected if
        /// none remain.
        agents: Vec<AgentId>,
        /// The record of why these agents were chosen.
        explanation: Explanation,
    },
    /// Opens or closes an overflow ring (a group of backup agents) for all conversations in a queue.
    ShareRing {
        /// The queue whose group of backup agents (overflow ring) is opened or closed.
        queue: QueueId,
        /// The number of the overflow ring (group of backup agents), starting at 1. Only rings that open in response to
        /// queue load are allowed, not those that open after a fixed wait.
        ring: u8,
        /// Whether the overflow ring's backup agents are eligible for the queue's conversations from now on.
        shared: bool,
        /// A human-readable reason for opening or closing the overflow ring.
        why: String,
    },

    // ---- policies
    /// Replaces the tenant's entire routing policy atomically.
    ActivatePolicy {
        /// The complete new policy. Queues, skills and calendars that it omits are deleted.
        policy: Box<Policy>,
        /// The expected version of the current routing policy, or `None` to skip the check. A mismatch is rejected with
        /// `stale_version`.
        expected: Option<u64>,
        /// The supervisor or administrator who makes the change.
        by: Principal,
        /// A description of the change for the version history.
        note: String,
    },
    /// Replaces the routing settings that apply to the whole tenant.
    PutRouting {
        /// The complete new tenant-wide settings.
        settings: RoutingSettings,
    },
    /// Creates or replaces a business hours calendar.
    PutCalendar {
        /// The calendar to create or update.
        calendar: CalendarId,
        /// The calendar's definition and its precomputed opening intervals.
        given: Calendar,
    },
    /// Deletes a business hours calendar. Rejected with `in_use` if a queue uses it.
    RemoveCalendar {
        /// The calendar to delete.
        calendar: CalendarId,
    },
    /// Extends a business hours calendar with precomputed future opening intervals, and drops the intervals that have
    /// ended.
    ExtendCalendar {
        /// The calendar to extend.
        calendar: CalendarId,
        /// The calendar version that the intervals were computed from. A mismatch is rejected with `stale_version`.
        version: u64,
        /// The opening intervals to add, in chronological order. None may start within the period that the calendar
        /// already covers.
        hours: Vec<OpenHours>,
        /// The new end of the period that the calendar covers, in Unix milliseconds.
        covered_until_ms: Millis,
    },
    /// Appends to the tenant's precomputed list of day boundaries, which mark the start of each day in its time zone.
    /// Past days are dropped from the list.
    ExtendDays {
        /// The start of each upcoming day in the tenant's time zone, in Unix milliseconds and ascending order. The
        /// first value must equal the last one that is already stored.
        starts_ms: Vec<Millis>,
    },

    // ---- participants
    /// Invites another agent into a conversation, either to advise privately (consult) or to talk with the customer
    /// (conference). The invitation expires after the queue's offer timeout.
    Invite {
        /// The conversation that the agent is invited to.
        conversation: ConversationId,
        /// The assignee, who sends the invitation.
        by: AgentId,
        /// The epoch of the current assignment. A stale epoch causes the command to be rejected.
        epoch: Epoch,
        /// The agent to invite. If they already take part, their role changes immediately.
        agent: AgentId,
        /// The invited agent's role, either [`Role::Consult`] or [`Role::Conference`].
        role: Role,
    },
    /// Accepts or declines an invitation to take part in a conversation.
    AnswerInvitation {
        /// The conversation that the agent was invited to.
        conversation: ConversationId,
        /// The agent who received the invitation.
        agent: AgentId,
        /// Whether the agent accepts the invitation.
        accept: bool,
    },
    /// Adds a supervisor to a conversation without an invitation, or changes the role in which they take part.
    JoinAs {
        /// The open conversation to join.
        conversation: ConversationId,
        /// The supervisor who joins.
        agent: AgentId,
        /// The supervisor's role: [`Role::Monitor`], [`Role::Whisper`] or [`Role::Barge`].
        role: Role,
    },
    /// Removes a participant from a conversation at their own request. The assignee cannot leave this way.
    LeaveConversation {
        /// The conversation to leave.
        conversation: ConversationId,
        /// The participating agent or supervisor who leaves.
        agent: AgentId,
    },
    /// Removes an invited agent from a conversation, or withdraws their pending invitation. Supervisors cannot be
    /// removed.
    RemoveParticipant {
        /// The conversation to remove the agent from.
        conversation: ConversationId,
        /// The assignee, who requests the removal.
        by: AgentId,
        /// The epoch of the current assignment. A stale epoch causes the command to be rejected.
        epoch: Epoch,
        /// The participant or invited agent to remove.
        agent: AgentId,
    },
    /// Completes a warm transfer: an agent who has already joined the conversation becomes its assignee. The new
    /// assignment gets a new epoch.
    CompleteTransfer {
        /// The conversation to transfer.
        conversation: ConversationId,
        /// The current assignee, who hands the conversation over.
        by: AgentId,
        /// The epoch of the current assignment. A stale epoch causes the command to be rejected.
        epoch: Epoch,
        /// The new assignee, who must have the consult or conference role.
        to: AgentId,
    },
    /// Posts a whisper, a message for the agents and supervisors in a conversation. Customers never see whispers.
    PostWhisper {
        /// The open conversation to post the whisper in.
        conversation: ConversationId,
        /// The author of the whisper. They must be the assignee, or a participant whose role is not `Monitor`.
        agent: AgentId,
        /// The text and media type of the whisper.
        body: Body,
    },

    // ---- snoozing, callbacks and ratings
    /// Snoozes an open conversation until a given time or until an agent returns. Any current offer or assignment ends.
    Schedule {
        /// The conversation to snooze.
        conversation: ConversationId,
        /// The party who snoozes the conversation. A customer can do so only while it is unassigned.
        by: Author,
        /// When the conversation returns to its queue, and whether it keeps its position.
        schedule: Schedule,
    },
    /// Ends a snooze early and returns the conversation to its queue.
    CancelSchedule {
        /// The snoozed conversation to return to its queue.
        conversation: ConversationId,
        /// The party who ends the snooze. If it is an agent, the conversation is briefly reserved for them.
        by: Author,
    },
    /// Requests a callback for a queued or snoozed conversation. The customer keeps their queue position and need not
    /// stay connected.
    RequestCallback {
        /// The conversation for which the callback is requested.
        conversation: ConversationId,
        /// The party who makes the request: the customer, a supervisor or the system.
        by: Author,
        /// The phone number or address at which to reach the customer.
        contact: String,
    },
    /// Records the customer's satisfaction (CSAT) rating. A conversation can be rated after it has been assigned to an
    /// agent. From log version 2, another rating replaces the first.
    Rate {
        /// The conversation that the customer rates.
        conversation: ConversationId,
        /// The rating, from 1 (worst) to 5 (best).
        rating: u8,
        /// The customer's optional comment, at most [`crate::limits::SURVEY_COMMENT_MAX_BYTES`] bytes.
        comment: Option<String>,
    },

    // ---- resources
    /// Creates, replaces or deletes configuration resources atomically.
    ChangeResources {
        /// The changes to apply, at most one per resource.
        changes: Vec<ResourceChange>,
        /// The supervisor or administrator who makes the changes.
        by: Principal,
        /// A description of the changes for the version history.
        note: String,
    },
    /// Saves the progress of a consumer of the event feed, such as a webhook.
    Checkpoint {
        /// The configuration resource, such as a webhook, whose progress through the event feed is saved.
        resource: ResourceId,
        /// Which of the resource's checkpoints to save.
        slot: crate::settings::resources::CheckpointSlot,
        /// The expected revision of the stored checkpoint. A mismatch is rejected with `stale_version`.
        expected: u64,
        /// The consumer's progress through the event feed. Each consumer defines its own format.
        content: Arc<str>,
    },

    // ---- contacts
    /// Records updates to customers' contact records, such as profile fields and addresses.
    UpdateContacts {
        /// The updates to record, as (customer, update).
        updates: Vec<(CustomerId, ContactUpdate)>,
        /// The customer, agent or administrator who makes the updates.
        by: Principal,
    },
    /// Merges an anonymous visitor into an authenticated customer. The visitor's conversations and contact data pass to
    /// the customer.
    Identify {
        /// The ID that the person used before they authenticated.
        visitor: CustomerId,
        /// The person's verified customer ID.
        customer: CustomerId,
    },

    // ---- files
    /// Starts the upload of a file attachment.
    BeginFile {
        /// The ID for the new file.
        file: FileId,
        /// The conversation that the file will be posted in.
        conversation: ConversationId,
        /// The sender of the file, who must be allowed to post in the conversation.
        by: Principal,
        /// The file name that the sender provided.
        name: String,
        /// The total size of the file in bytes, at most [`FileRole::max_bytes`].
        bytes: u64,
        /// What the file is for.
        role: FileRole,
    },
    /// Stores a file of at most one chunk. It has the effect of `BeginFile`, `AppendFile` and `FinishFile`.
    StoreFile(Box<SmallFile>),
    /// Appends the next chunk of data to a file upload.
    AppendFile {
        /// The file that is being uploaded.
        file: FileId,
        /// The position of this chunk in the file, in bytes. It must equal the number of bytes received so far.
        offset: u64,
        /// A chunk of the file's content. Every chunk but the last must have exactly
        /// [`crate::limits::FILE_PART_MAX_BYTES`] bytes.
        content: Blob,
    },
    /// Completes a file upload after all of its data has arrived, and posts the file in its conversation.
    FinishFile {
        /// The file whose upload is complete.
        file: FileId,
        /// The media (MIME) type of the content, such as `image/png`.
        media_type: String,
        /// The SHA-256 hash of the whole file.
        sha256: [u8; 32],
        /// Whether the content was copied to an external file store. If so, the cluster deletes its own copy.
        elsewhere: bool,
    },
    /// Cancels an unfinished upload. Does nothing if the upload has finished or does not exist.
    RemoveFile {
        /// The upload to cancel.
        file: FileId,
    },
    /// Deletes a finished file. Rejected if its conversation is under a legal hold.
    DeleteFile {
        /// The file to delete.
        file: StoredFile,
        /// The staff member or API key that deletes the file.
        by: Principal,
    },
    /// Deletes files whose conversations were erased or purged, and releases their share of the storage quota.
    ReleaseFiles {
        /// The files to delete. At most [`crate::limits::RELEASE_BATCH_MAX`].
        files: Vec<StoredFile>,
    },

    // ---- erasure
    /// Creates the tenant's encryption keys. From then on, conversation and contact data is stored encrypted. Rejected
    /// if the tenant already has keys.
    InitializeKeys {
        /// The random root seed from which all of the tenant's keys are derived.
        seed: Seed,
    },
    /// Permanently erases conversations and contact data by discarding their encryption keys. All affected
    /// conversations must be closed.
    Erase {
        /// The conversations whose content is erased.
        conversations: Vec<ConversationId>,
        /// The customers whose contact data is erased. Any of their conversations that are not yet archived are erased
        /// too.
        customers: Vec<CustomerId>,
        /// The supervisor or administrator who requests the erasure.
        by: Principal,
    },
    /// Enforces a retention rule by permanently erasing the archived conversations that started before a cutoff time.
    PurgeBefore {
        /// The retention rule whose conversations are erased.
        rule: RuleNumber,
        /// The cutoff time, in Unix milliseconds. It must not be in the future.
        before_ms: Millis,
    },

    /// Replaces the content of a message, note or file entry, and discards the key of the old content.
    Redact(Box<Redaction>),
    /// Places a legal hold, or updates its reason and adds to the data that it protects.
    PlaceHold {
        /// The contact or conversation to hold.
        target: HoldTarget,
        /// Why the data must be kept.
        reason: String,
        /// The customer IDs that were merged into a held contact.
        customers: Vec<CustomerId>,
        /// The existing conversations of a held contact. The state does not know the archived ones.
        conversations: Vec<ConversationId>,
        /// The staff member or API key that places the hold.
        by: Principal,
    },
    /// Releases a legal hold.
    ReleaseHold {
        /// The contact or conversation on which the hold was placed.
        target: HoldTarget,
        /// The staff member or API key that releases the hold.
        by: Principal,
    },

    // ---- archive
    /// Changes the catalog of the archive atomically. A repeated command that adds objects succeeds without effect.
    UpdateArchive {
        /// The new objects, which must be durable, and no older than [`crate::platform::archive::ADD_WITHIN_MS`].
        add: Vec<crate::platform::archive::ArchiveObject>,
        /// The objects to remove. All must be in the catalog, so that two leaders cannot both rewrite one.
        remove: Vec<crate::platform::archive::ObjectId>,
        /// The redacted conversations that have a new block in `add`, each with the slot of that block's key. The keys
        /// of their earlier blocks, which hold the redacted text, are erased.
        rekeyed: Vec<(ConversationId, crate::platform::keys::Slot)>,
    },

    // ---- tenant lifecycle
    /// Replaces the tenant's quotas, which are a copy of those in the cluster metadata.
    SetQuotas {
        /// The quotas to enforce from now on.
        quotas: crate::platform::quotas::StateQuotas,
    },
    /// Removes the tenant from the shard, with the seeds of its encryption keys. It emits no events.
    DeleteTenant,

    // ---- audit
    /// Records in the audit log that a staff member is about to view someone else's conversation.
    RecordView {
        /// The conversation to be viewed. It may be archived.
        conversation: ConversationId,
        /// The agent or administrator who views the conversation.
        by: Principal,
    },
    /// Adds an audit log record for an administrative change, such as a new token signing key. It is used for changes
    /// and bulk reads that would otherwise not be audited.
    RecordChange {
        /// The name of the action, which becomes the audit record's `action` field.
        did: String,
        /// A description of what was changed, for the audit record.
        to: String,
        /// The supervisor or administrator who makes the change.
        by: Principal,
    },

    // ---- mentions
    /// Adds an internal note that mentions other agents. They are notified and gain read access to the conversation.
    Mention {
        /// The conversation to add the note to.
        conversation: ConversationId,
        /// The agent who writes the note.
        agent: AgentId,
        /// The text and media type of the note.
        body: Body,
        /// The mentioned agents, at most [`crate::limits::MENTIONED_MAX`].
        recipients: Vec<AgentId>,
    },
    /// Removes mentions from an agent's list of unseen mentions.
    MarkMentionsSeen {
        /// The agent who has seen the mentions.
        agent: AgentId,
        /// The position of the last seen mention in the agent's event stream. That mention and all earlier ones are
        /// marked as seen.
        until: u64,
    },

    // ---- saved views
    /// Creates, replaces or deletes a shared view or one of an agent's personal views.
    PutView {
        /// The agent who makes the change. They own the view unless it is shared.
        agent: AgentId,
        /// The ID of the view.
        view: crate::ids::ViewId,
        /// The new definition, or `None` to delete the view.
        saved: Option<crate::settings::saved_views::SavedView>,
    },

    // ---- bot handoff
    /// Hands a conversation off from a bot at the customer's request. From then on, only human agents are eligible for
    /// it.
    RequestHuman {
        /// The open conversation whose customer asked for a human agent.
        conversation: ConversationId,
    },

    // ---- channels
    /// Records an inbound message from an asynchronous channel, such as email or SMS. The message is added to a
    /// matching conversation, or starts a new one. Duplicate deliveries are ignored.
    ReceiveMessage {
        /// The sender's address and the channel account that received the message.
        from: ChannelAddress,
        /// What is known about the sender, or `None` if the channel's provider vouches for their address.
        claim: Option<Box<crate::conversation::email::SenderClaim>>,
        /// The hash of the provider's message ID, which is used to detect redeliveries.
        provider: ProviderId,
        /// The conversation that the message replies to, if the message identifies one.
        thread: Option<ConversationId>,
        /// Whether the message may reopen a recently closed conversation even if it is not a reply in that
        /// conversation's thread.
        continues_recent: bool,
        /// Whether the message is an opt-out request such as STOP. An opt-out reply to a campaign is recorded without
        /// queuing the conversation.
        is_opt_out: bool,
        /// The ID to use if the message starts a new conversation.
        conversation: ConversationId,
        /// The channel on which the message arrived, such as `email`.
        channel: Channel,
        /// The customer that the sender's address belongs to.
        customer: CustomerId,
        /// The attributes derived from the message, such as its subject.
        attributes: BTreeMap<String, Value>,
        /// The queues, priority and skills to use if the message starts a new conversation.
        classification: Classification,
        /// The text and media type of the message.
        body: Body,
        /// The details of a message from a messaging service.
        chat: Option<Box<crate::conversation::chat::ChatInput>>,
    },
    /// Records the delivery status of an outbound message.
    UpdateDelivery {
        /// The message that the status refers to.
        sent: SentMessage,
        /// The new status, such as delivered or failed.
        status: DeliveryStatus,
    },
    /// Sends a proactive message, such as a campaign message, in a new conversation. The conversation starts closed and
    /// is queued only if the customer replies.
    BeginOutbound {
        /// The recipient's address and the channel account to send from.
        to: ChannelAddress,
        /// The ID for the new conversation. It must not be in use.
        conversation: ConversationId,
        /// The channel of the new conversation, such as `sms`.
        channel: Channel,
        /// The customer who receives the message.
        customer: CustomerId,
        /// The conversation's initial attributes, by name.
        attributes: BTreeMap<String, Value>,
        /// The queue that handles the customer's reply.
        queue: QueueId,
        /// The text and media type of the message.
        body: Body,
        /// How long the customer has to reply, in milliseconds. A reply within this time reopens the conversation.
        reply_window_ms: u64,
        /// The minimum time between this outbound message and the queue's next one, in milliseconds. A message sent too
        /// soon is rejected with `not_due`. A value of 0 exempts this message from the rate limit.
        pace_ms: u64,
    },
    /// Applies a bot's response or an LLM's analysis to a conversation atomically.
    ApplyTurn(Box<crate::conversation::turn::Turn>),
    /// Assigns a new queue to a closed conversation whose queue was deleted. This allows the conversation to be
    /// reopened.
    ///
    /// A node proposes this command after another command fails with [`crate::rejection::Rejection::QueueDeleted`]. It
    /// has no effect if the conversation's queue exists.
    Reroute {
        /// The closed conversation that needs a new queue.
        conversation: ConversationId,
        /// The queues, priority and skills that the routing rules selected, or `None` if no rule matches and the tenant
        /// has no fallback.
        classification: Option<Classification>,
    },
    /// Brings an evicted conversation back into memory, unchanged. It has no effect if the conversation is in memory.
    ///
    /// A node proposes this command after another command fails with [`crate::rejection::Rejection::Evicted`]. See
    /// [`crate::event::ClosedConversation::into_restore`].
    Restore {
        /// The closed conversation to restore.
        conversation: ConversationId,
        /// The conversation's stored record.
        record: Blob,
        /// The attributes from the stored view.
        attributes: std::sync::Arc<BTreeMap<String, Value>>,
        /// The feature state from the stored view.
        features: crate::conversation::features::Features,
        /// A log time at which the conversation was not in memory, and after which the record was read. The command is
        /// rejected once this is the tenant's `evict_after_ms` in the past, because the record may then be stale.
        read_at_ms: Millis,
    },
    /// Lets a customer go on without an evicted conversation that cannot be read from the archive. Their messages then
    /// start a new conversation instead of reopening it. Duplicates of its messages and commands still need a restore.
    SkipRestore {
        /// The evicted conversation.
        conversation: ConversationId,
    },
    /// Starts and queues a conversation in which staff contact a customer by email or a messaging service.
    StartOutbound(Box<crate::conversation::channels::OutboundStart>),
    /// Continues a conversation on another channel.
    ChangeChannel(Box<crate::conversation::channels::ChannelChange>),
    /// Sends one email to the customer, or to third parties in a side conversation.
    SendEmail(Box<SendEmail>),
    /// Records the email that carries an ordinary message.
    RecordEmail(Box<RecordEmail>),

    // ---- feature state
    /// Adds and removes a conversation's tags. Removals are applied first.
    ChangeTags {
        /// The conversation to tag. It may be closed.
        conversation: ConversationId,
        /// The names of the tags to add.
        add: BTreeSet<String>,
        /// The names of the tags to remove.
        remove: BTreeSet<String>,
    },
    /// Adds, replaces or removes an external participant in a conversation. This is a third party, such as a courier,
    /// who is reached through a channel such as email.
    SetExternalParticipant {
        /// The conversation to change. It must be open or in wrap-up.
        conversation: ConversationId,
        /// The name that identifies the participant within the conversation.
        name: String,
        /// The participant's address and the ID of the contact record for that address. `None` removes the participant.
        contact: Option<(ChannelAddress, CustomerId)>,
    },
    /// Changes the customer's push subscriptions for a conversation.
    SetPushSubscription {
        /// The conversation for which the customer receives push notifications.
        conversation: ConversationId,
        /// The subscription to add or remove.
        change: PushChange,
    },

    // ---- history
    /// Stores contacts, and conversations with their original timestamps.
    Import(Box<Import>),
    /// Adds repeat contacts to the reports.
    CountRepeats(crate::platform::repeats::RepeatBatch),

    // ---- accounts
    /// Copies from the cluster metadata whether an agent's account is disabled. A disabled agent's asynchronous
    /// conversations return to their queues, and so do those that customers reopen later.
    SetAgentDisabled {
        /// The agent whose account changes.
        agent: AgentId,
        /// Whether the account is disabled.
        disabled: bool,
    },

    // ---- help desk
    /// Changes a conversation's status, assignee and other fields atomically.
    UpdateConversation {
        /// The conversation to change. It may be closed.
        conversation: ConversationId,
        /// The member of staff or API key that makes the change.
        editor: Editor,
        /// The changes to make.
        update: Box<Update>,
    },
    /// Resolves `source` as a duplicate of `conversation`. Both keep their own transcripts.
    MergeConversations {
        /// The conversation that continues.
        conversation: ConversationId,
        /// The duplicate. Reopening it undoes the merge.
        source: ConversationId,
        /// The member of staff or API key that merges them.
        editor: Editor,
    },

    // ---- automation
    /// Runs a rule or macro, or records an external event.
    Automation(Box<crate::platform::automation::AutomationCommand>),

    // ---- messaging services
    /// Records a reaction, an edit or another event that is not a customer's message. Duplicate deliveries are ignored.
    RecordChatEvent(Box<crate::conversation::chat::RecordChatEvent>),
    /// Gives up the download of a file, and reports that in the transcript.
    FailDownload {
        /// The conversation that waits for the file.
        conversation: ConversationId,
        /// The file.
        file: FileId,
        /// Why it cannot be downloaded, at most [`crate::limits::REMARK_MAX_BYTES`] bytes.
        reason: String,
    },

    // ---- records
    /// Stores and deletes records of features atomically.
    WriteRecords(Box<crate::platform::records::RecordWrite>),

    // ---- log version 2
    /// Applies a command together with a feature's records, transcript entries and events.
    Transaction(Box<Transaction>),
    /// Works like [`Self::CustomerReturned`], and also records that the customer's presence depends on a connection. A
    /// new leader that finds no such connection proposes [`Self::CustomerLeft`].
    CustomerConnected {
        /// The conversation whose customer connected.
        conversation: ConversationId,
    },
    /// Sets the expiry time of a [grant](crate::platform::grants), and ends the grant if that time has come. It does
    /// nothing if the grant has ended.
    ChangeGrant {
        /// The conversation, which may be closed.
        conversation: ConversationId,
        /// The holder of the grant.
        grantee: Grantee,
        /// The new expiry time in Unix milliseconds, or `None` to keep it.
        expires_at_ms: Option<Millis>,
    },
    /// Maintains the indexes and legal holds on which erasure depends.
    Privacy(PrivacyCommand),
    /// Edits or deletes a message or note for its author, and keeps the previous version.
    Revise(Box<Revision>),
    /// Logs or splits a conversation, or corrects its customer.
    Ticket(TicketCommand),
    /// Takes a conversation's ratings, including later ones, out of the interval KPIs, or counts them again. It does
    /// nothing if that is already so.
    SetRatingExcluded {
        /// The conversation, which may be closed.
        conversation: ConversationId,
        /// Whether the ratings are excluded from now on.
        excluded: bool,
    },
}

impl Command {
    /// Returns the minimum version of the replicated log's format that this command requires. The command is rejected
    /// until the cluster has enabled that version.
    pub fn since(&self) -> u16 {
        match self {
            Self::Transaction(transaction) => {
                let of_command = transaction.command.as_ref().map_or(1, Self::since);
                of_command.max(TRANSACTIONS_VERSION)
            }
            // Version 1 would neither check nor delete such a record.
            Self::WriteRecords(write) if write.changes.iter().any(|(id, _)| id.is_of_conversation()) => {
                TRANSACTIONS_VERSION
            }
            Self::CustomerConnected { .. } | Self::ChangeGrant { .. } | Self::SetRatingExcluded { .. } => 2,
            Self::Revise(_) => CORRECTIONS_SINCE,
            Self::MarkRead {
                reader: Reader::Inbox(_),
                ..
            } => CORRECTIONS_SINCE,
            Self::Automation(command) => command.since(),
            Self::Ticket(_) => TICKETS_SINCE,
            // Even a restore that changes nothing adds an audit record, which release 1.0 would not write.
            Self::UpdateConversation { update, .. } if update.deleted().is_some() => TRASH_SINCE,
            Self::Privacy(_) => APPEARANCES_SINCE,
            Self::Redact(redaction) => match redaction.kind {
                RedactedKind::Undelivered { .. } | RedactedKind::ExternalParticipant { .. } => APPEARANCES_SINCE,
                RedactedKind::Feature(_) => CORRECTIONS_SINCE,
                _ => 1,
            },
            Self::Fire {
                timer: Timer::RuleHold { .. },
            } => STATE_RULES_SINCE,
            Self::ChangeResources { changes, .. } => {
                let contents = changes.iter().filter_map(|change| change.content.as_ref());
                let mut needs = contents.flat_map(|content| &content.needs);
                let of_references = match needs.all(|needed| needed.is_in_version_1()) {
                    true => 1,
                    false => TYPED_REFERENCES_SINCE,
                };
                changes.iter().map(ResourceChange::since).fold(of_references, u16::max)
            }
            Self::PutQueue { settings, .. } => settings.since(),
            Self::ActivatePolicy { policy, .. } => policy.since(),
            _ => 1,
        }
    }

    /// Returns whether the command changes settings. The log stores such a command as JSON ([`crate::util::json_encoding`]).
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

/// A party whose progress through a conversation's transcript is tracked. Its cursor marks the last entry that it read
/// or received.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reader {
    /// The customer, whose cursor marks the last entry that they have read.
    Customer,
    /// An agent, whose cursor marks the last entry that they have read.
    Agent(AgentId),
    /// The channel provider, such as an SMS gateway. Its cursor marks the last message that it accepted for delivery.
    Provider,
    /// The customer's device, whose cursor marks the last message that was delivered to it.
    Device,
    /// An agent's list of conversations. Its cursor is not a read receipt, and no client sees it. The conversation
    /// counts as read up to the cursor, or is marked as unread if the cursor is [`MARKED_UNREAD`].
    ///
    /// [`Command::MarkRead`] sets this cursor in either direction, and limits it to the last entry.
    Inbox(AgentId),
}

/// The cursor of a [`Reader::Inbox`] whose agent has marked the conversation as unread.
pub const MARKED_UNREAD: Seq = 0;
/// The log version that adds [`Command::Revise`] and [`Reader::Inbox`].
pub const CORRECTIONS_SINCE: u16 = 2;
