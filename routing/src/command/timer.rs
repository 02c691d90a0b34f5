//! Timers, which are stored in the replicated state so that they survive a failover.

use serde::{Deserialize, Serialize};

use crate::ids::{AgentId, CalendarId, ConversationId, Epoch, Millis, QueueId};

/// Identifies a timer in the replicated state. Each timer has at most one deadline at a time.
///
/// When the deadline passes, the queue manager proposes [`crate::command::Command::Fire`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Timer {
    /// Expires an offer that no agent has accepted.
    OfferDeadline {
        /// The conversation that is offered.
        conversation: ConversationId,
        /// The epoch of the offer that expires.
        epoch: Epoch,
    },
    /// Ends an agent's wrap-up (after-contact work) at its deadline and frees their capacity.
    WrapUpEnd {
        /// The conversation that is in wrap-up.
        conversation: ConversationId,
        /// The epoch of the assignment that is being wrapped up.
        epoch: Epoch,
    },
    /// Runs a time-based escalation step for a waiting conversation.
    Escalation {
        /// The waiting conversation to escalate.
        conversation: ConversationId,
        /// The escalation step to run, as a zero-based index into the queue's `escalations`.
        step: u8,
    },
    /// Requeues a conversation whose assignee has not replied to the customer in time.
    NoReply {
        /// The conversation that is waiting for a reply.
        conversation: ConversationId,
        /// The epoch of the assignment for which the timer was set.
        epoch: Epoch,
    },
    /// Closes a waiting conversation as abandoned if its customer has not reconnected.
    AbandonHold {
        /// The conversation whose customer disconnected.
        conversation: ConversationId,
    },
    /// Ends a conversation's reservation for a preferred agent, so that any eligible agent can take it.
    PreferenceEnd {
        /// The conversation that is reserved.
        conversation: ConversationId,
    },
    /// Makes an agent eligible for a conversation again after a temporary exclusion. If several agents are excluded,
    /// the timer fires when the earliest exclusion ends.
    ExclusionEnd {
        /// The conversation from which agents are excluded.
        conversation: ConversationId,
    },
    /// Evicts a closed conversation from the replicated state once it has not been needed for a while.
    Archive {
        /// The closed conversation to evict.
        conversation: ConversationId,
    },
    /// Signs out a disconnected agent who has not reconnected within the grace period.
    LeaseEnd {
        /// The agent who has not reconnected.
        agent: AgentId,
    },
    /// Discards the cached command results of clients that have been inactive for a day. These results are kept only to
    /// deduplicate retries.
    ExpireIdempotency,
    /// Runs a step that relaxes a waiting conversation's skill requirements.
    Relaxation {
        /// The waiting conversation whose requirements are relaxed.
        conversation: ConversationId,
        /// The relaxation step to run, as a zero-based index into the queue's `relaxations`.
        step: u8,
    },
    /// Makes a group of backup agents (an overflow ring) eligible for a waiting conversation.
    RingOpens {
        /// The waiting conversation for which the backup agents become eligible.
        conversation: ConversationId,
        /// The number of the overflow ring (group of backup agents) that opens, starting at 1.
        ring: u8,
    },
    /// Pauses an assigned conversation that has had no messages for the queue's `idle_pause_ms`.
    IdlePause {
        /// The idle conversation to pause.
        conversation: ConversationId,
        /// The epoch of the assignment for which the timer was set.
        epoch: Epoch,
    },
    /// Closes a conversation whose customer has not responded to the agent's first message within the queue's
    /// `silent_abandon_ms`.
    SilentAbandon {
        /// The conversation whose customer has not responded.
        conversation: ConversationId,
        /// The epoch of the assignment for which the timer was set.
        epoch: Epoch,
    },
    /// Returns a snoozed conversation to its assignee or its queue.
    Scheduled {
        /// The conversation whose snooze ends.
        conversation: ConversationId,
    },
    /// Expires an unanswered invitation to take part in a conversation.
    InvitationEnd {
        /// The conversation that the agent was invited to.
        conversation: ConversationId,
        /// The agent who received the invitation.
        agent: AgentId,
    },
    /// Opens or closes the queues that use a business hours calendar.
    CalendarEdge {
        /// The calendar that reaches an opening or closing time.
        calendar: CalendarId,
    },
    /// Ends a 15-minute reporting interval.
    QuarterHour,
    /// Moves deferred conversations into a queue. They were put on hold earlier because the queue was full or closed.
    AdmitDeferred {
        /// The queue that can admit conversations again.
        queue: QueueId,
    },
    /// Marks outbound messages as failed if the channel provider has not accepted them in time.
    DeliveryDeadline {
        /// The conversation that has unsent messages.
        conversation: ConversationId,
    },
    /// Returns an asynchronous conversation to its queue because its assignee has been offline for too long.
    AssigneeAbsent {
        /// The conversation whose assignee is offline.
        conversation: ConversationId,
    },
    /// Records a conversation's SLA warnings and breaches that are due. It may fire when none is.
    Sla {
        /// The conversation whose clocks are read.
        conversation: ConversationId,
    },
    /// Applies changed SLA policies or business hours to the next batch of open conversations.
    SlaReview {
        /// The lowest conversation ID that has not been reviewed.
        from: ConversationId,
    },
    /// Lets a new conversation be assigned although the automation rules have not been evaluated on it in time. It exists
    /// from log version 2.
    RuleHold {
        /// The conversation that is withheld from agents.
        conversation: ConversationId,
    },
}

/// A timer and its deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Due {
    /// The time at which the timer is due, in Unix milliseconds.
    pub at_ms: Millis,
    /// The timer that fires at the deadline.
    pub timer: Timer,
}
