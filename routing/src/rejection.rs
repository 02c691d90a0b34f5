//! The errors with which the state machine rejects commands.

use serde::{Deserialize, Serialize};

use crate::ids::{AgentId, CalendarId, ConversationId, Epoch, FileId, QueueId};

/// The `why` of [`Rejection::NoCapacity`] for an agent whose capacity lacks the channel. Nodes derive an error code from it.
pub const CHANNEL_NOT_SERVED: &str = "they do not handle this channel";

/// The reason why the state machine rejected a command. A rejected command has no effect.
///
/// Every replica rejects a command for the same reason. Rejections are not stored under the idempotency key, so a retry
/// is evaluated again. Clients should match on [`Rejection::code`], because the messages may change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejection {
    /// The command's tenant does not exist on this shard.
    #[error("the tenant was not found on this shard")]
    UnknownTenant,
    /// The conversation does not exist or has been erased.
    #[error("conversation {0} was not found")]
    UnknownConversation(ConversationId),
    /// The tenant has no agent with this ID.
    #[error("agent {0} was not found")]
    UnknownAgent(AgentId),
    /// The tenant has no queue with this ID.
    #[error("queue {0} was not found")]
    UnknownQueue(QueueId),
    /// The tenant has not defined a skill with this name.
    #[error("skill `{0}` was not found")]
    UnknownSkill(String),
    /// The command would create a duplicate, such as a second queue with the same name.
    #[error("{what} already exists")]
    AlreadyExists {
        /// A description of the existing object, such as its type and name.
        what: String,
    },
    /// An object cannot be deleted, because other objects still refer to it.
    #[error("cannot delete {what}: it is still in use by {by}")]
    InUse {
        /// A description of the object that was to be deleted.
        what: String,
        /// The kind of objects that still refer to the object being deleted, such as `agents` or `rules`.
        by: String,
    },
    /// The command is not allowed in the conversation's current phase.
    #[error("the conversation must be {needs} for this action, but it is {is}")]
    WrongState {
        /// The conversation's current state, such as `closed`.
        is: String,
        /// The state that the command requires, such as `open`.
        needs: String,
    },
    /// The command is not allowed with the agent's current presence status.
    #[error("the agent must be {needs} for this action, but is {is}")]
    WrongPresence {
        /// The agent's current presence status, such as `offline`.
        is: String,
        /// The presence status that the command requires, such as `available`.
        needs: String,
    },
    /// The command refers to an assignment that is not the conversation's current one, for example after a transfer.
    #[error("the conversation's assignment has changed: the command has epoch {}, but the current epoch is {}", given.0, current.0)]
    StaleEpoch {
        /// The epoch (assignment counter) that the command supplied.
        given: Epoch,
        /// The conversation's current epoch, a counter that increases with each offer and assignment.
        current: Epoch,
    },
    /// The offer can no longer be answered, because the conversation is assigned to another agent.
    #[error("the offered conversation was already taken by another agent")]
    OfferTaken,
    /// The offer or invitation has already ended, for example because it expired or was withdrawn.
    #[error("the offer is no longer available: {why}")]
    OfferOver {
        /// A description of why the offer can no longer be answered.
        why: String,
    },
    /// The conversation would exceed the agent's capacity, assignment rate or warm-up limit.
    #[error("the agent has no capacity for this conversation: {why}")]
    NoCapacity {
        /// A description of the limit that was reached.
        why: String,
    },
    /// The agent cannot take or join the conversation, for example because they lack a required skill.
    #[error("not eligible: {why}")]
    NotEligible {
        /// A description of the condition that is not met.
        why: String,
    },
    /// The sender of the command lacks the role or permission that it requires.
    #[error("not permitted: {why}")]
    NotPermitted {
        /// A description of the missing role or permission.
        why: String,
    },
    /// The command arrived too early and can be retried later. For example, a timer has not expired yet, or outbound
    /// messages are rate limited.
    #[error(
        "the command arrived too early: retry at {due_ms} or later (the current time is {at_ms}, in Unix milliseconds)"
    )]
    NotDue {
        /// The earliest time at which to retry, in Unix milliseconds.
        due_ms: u64,
        /// The time of the rejected command, in Unix milliseconds.
        at_ms: u64,
    },
    /// The timer, offer or outbound message that the command refers to does not exist or is no longer pending.
    #[error("the command refers to a timer, offer or outbound message that is not pending")]
    NothingOutstanding,
    /// The queue cannot admit the conversation, because it has reached its maximum length or wait time.
    #[error("the queue is full")]
    QueueFull(QueueId),
    /// The command would take the tenant above a quota that the operator has set.
    #[error("the workspace has reached its `{quota}` quota of {max}")]
    QuotaExceeded {
        /// The name of the quota, such as `agents`.
        quota: String,
        /// The quota's value.
        max: u64,
    },
    /// A size, count or duration exceeds its limit.
    #[error("{what} is too large: {is} exceeds the limit of {max}")]
    TooLarge {
        /// The name of the field or quantity, such as `number of tags`.
        what: String,
        /// The value that exceeded the limit.
        is: u64,
        /// The largest allowed value, in the same unit as the value that exceeded it.
        max: u64,
    },
    /// A field of the command failed validation.
    #[error("{what}: {why}")]
    Invalid {
        /// The name of the invalid field.
        what: String,
        /// A description of what is wrong with the value.
        why: String,
    },
    /// The conversation cannot be reopened, because its queue's reopening window has ended or it was a phone call.
    #[error("the conversation can no longer be reopened: the reopening window ended at {until_ms} (Unix milliseconds)")]
    TooLateToReopen {
        /// The end of the reopening window, in Unix milliseconds.
        until_ms: u64,
    },
    /// The server cannot tell whether the command was already applied, because its idempotency key is older than the
    /// cached results.
    #[error("command number {number} is too old to retry: its result is no longer stored")]
    TooOld {
        /// The sequence number in the command's idempotency key.
        number: u64,
    },
    /// The command uses an unsupported schema version. Contains that version, which differs from
    /// [`crate::command::COMMAND_SCHEMA`].
    #[error("command schema version {0} is not supported by this build")]
    UnsupportedVersion(u16),
    /// The queue is outside its business hours, either now or at the time that a snooze would end.
    #[error("the queue is closed{}", opens_ms.map(|ms| format!(": it opens at {ms} (Unix milliseconds)")).unwrap_or_default())]
    QueueClosed {
        /// The queue that is closed.
        queue: QueueId,
        /// The time at which the queue next opens, in Unix milliseconds, if known.
        opens_ms: Option<u64>,
    },
    /// An optimistic concurrency check failed, because the policy, calendar or transcript has changed since it was read.
    #[error("version conflict: the current version is {current}, but the request expected {expected}")]
    StaleVersion {
        /// The version that the command expected.
        expected: u64,
        /// The version that is actually in effect.
        current: u64,
    },
    /// The tenant has no business hours calendar with this ID.
    #[error("calendar {0} was not found")]
    UnknownCalendar(CalendarId),
    /// The command requires the agent to be a participant in the conversation, and they are not.
    #[error("the agent is not a participant in this conversation")]
    NotAParticipant,
    /// The idempotency key was already used for a different command.
    #[error(
        "command number {number} was already used for a different command: use a new idempotency key unless you are retrying"
    )]
    KeyReused {
        /// The sequence number in the reused idempotency key.
        number: u64,
    },
    /// A configuration resource does not exist. Contains the resource's kind and name.
    #[error("{0} was not found")]
    UnknownResource(String),
    /// An optimistic concurrency check failed, because a configuration resource or its checkpoint has changed since it was read.
    #[error("version conflict: {resource} is at version {current}, but the request expected {expected}")]
    StaleResource {
        /// A description of the resource or checkpoint, including its kind and name.
        resource: String,
        /// The version that the command expected.
        expected: u64,
        /// The actual version, or 0 if the resource does not exist or has no checkpoint yet.
        current: u64,
    },
    /// No upload is in progress for this file. It was never started, has finished or was discarded.
    #[error("no upload is in progress for file {0}")]
    UnknownFile(FileId),
    /// A chunk of a file does not start where the upload left off, or the upload was finished before all chunks
    /// arrived.
    #[error("upload offset mismatch: {received} bytes have been received, but the request assumes {given}")]
    WrongOffset {
        /// The byte offset of the rejected chunk. If the command tried to finish the upload, this is the declared file
        /// size instead.
        given: u64,
        /// The number of bytes received so far, which is the offset at which to resume.
        received: u64,
    },
    /// A closed conversation cannot be reopened, because its queue was deleted. Apply [`crate::command::Command::Reroute`] first.
    #[error("cannot reopen conversation {0}: its queue was deleted, so it must be routed to another queue first")]
    QueueDeleted(ConversationId),
    /// A structured message is malformed. Contains the reason.
    #[error("the rich message is invalid: {0}")]
    InvalidRichMessage(String),
    /// Another upload cannot start until an unfinished one ends.
    #[error("too many uploads are in progress; finish or cancel one, or try again later")]
    TooManyUploads,
    /// The data cannot be erased, redacted or deleted, because a legal hold protects it.
    #[error("the data is under a legal hold; release the hold first")]
    LegalHold,
    /// The command needs a conversation that is not in memory. If it is stored, apply
    /// [`crate::command::Command::Restore`] and repeat the command. Otherwise it does not exist.
    #[error("conversation {conversation} was not found")]
    Evicted {
        /// The conversation to restore.
        conversation: ConversationId,
        /// The time of the rejected command, in Unix milliseconds.
        at_ms: u64,
    },
    /// The conversation was assigned to another agent before the command arrived.
    #[error("the conversation is already assigned to another agent")]
    AlreadyAssigned,
    /// The command would demote, disable or remove the tenant's only enabled owner. It needs log version 2.
    #[error("this is the workspace's last enabled owner; appoint another owner first")]
    LastOwner,
}

impl Rejection {
    /// Returns the stable `snake_case` error code that clients receive, such as `queue_full`.
    pub fn code(&self) -> &'static str {
        match self {
            Self::UnknownTenant => "unknown_tenant",
            Self::UnknownConversation(_) | Self::Evicted { .. } => "unknown_conversation",
            Self::UnknownAgent(_) => "unknown_agent",
            Self::UnknownQueue(_) => "unknown_queue",
            Self::UnknownSkill(_) => "unknown_skill",
            Self::AlreadyExists { .. } => "already_exists",
            Self::InUse { .. } => "in_use",
            Self::WrongState { .. } => "wrong_state",
            Self::WrongPresence { .. } => "wrong_presence",
            Self::StaleEpoch { .. } => "stale_epoch",
            Self::OfferTaken => "offer_taken",
            Self::OfferOver { .. } => "offer_over",
            Self::NoCapacity { .. } => "no_capacity",
            Self::NotEligible { .. } => "not_eligible",
            Self::NotPermitted { .. } => "not_permitted",
            Self::NotDue { .. } => "not_due",
            Self::NothingOutstanding => "nothing_outstanding",
            Self::QueueFull(_) => "queue_full",
            Self::QuotaExceeded { .. } => "quota_exceeded",
            Self::InvalidRichMessage(_) => "invalid_rich_message",
            Self::TooManyUploads => "too_many_uploads",
            Self::TooLarge { .. } => "too_large",
            Self::Invalid { .. } => "invalid",
            Self::TooLateToReopen { .. } => "too_late_to_reopen",
            Self::TooOld { .. } => "too_old",
            Self::UnsupportedVersion(_) => "unsupported_version",
            Self::QueueClosed { .. } => "queue_closed",
            Self::StaleVersion { .. } => "stale_version",
            Self::UnknownCalendar(_) => "unknown_calendar",
            Self::NotAParticipant => "not_a_participant",
            Self::KeyReused { .. } => "key_reused",
            Self::UnknownResource(_) => "unknown_resource",
            Self::StaleResource { .. } => "stale_version",
            Self::UnknownFile(_) => "unknown_file",
            Self::WrongOffset { .. } => "wrong_offset",
            Self::QueueDeleted(_) => "queue_deleted",
            Self::LegalHold => "legal_hold",
            Self::AlreadyAssigned => "already_assigned",
            Self::LastOwner => "last_owner",
        }
    }
}
