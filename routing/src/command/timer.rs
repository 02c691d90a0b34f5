//! Deadlines.

use serde::{Deserialize, Serialize};

use crate::ids::{AgentId, CalendarId, ConversationId, Epoch, Millis, QueueId};

/// A deadline in the state. At most one of each is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum Timer {
    /// The offer expires.
    OfferDeadline { conversation: ConversationId, epoch: Epoch },
    /// Wrap-up ends.
    WrapUpEnd { conversation: ConversationId, epoch: Epoch },
    /// Step `step` of its queue's escalations.
    Escalation { conversation: ConversationId, step: u8 },
    /// No agent's reply.
    NoReply { conversation: ConversationId, epoch: Epoch },
    /// The hold of a customer who left ends.
    AbandonHold { conversation: ConversationId },
    /// The preferred agent's time is over.
    PreferenceEnd { conversation: ConversationId },
    /// An exclusion after a decline or a timeout ends (the earliest of the conversation's).
    ExclusionEnd { conversation: ConversationId },
    /// The reopening window ended: the conversation leaves the state.
    Archive { conversation: ConversationId },
    /// The presence lease of a suspect agent ends.
    LeaseEnd { agent: AgentId },
    /// Idempotency windows not used for a day are forgotten.
    ExpireIdempotency,
    /// Step `step` of its queue's relaxations.
    Relaxation { conversation: ConversationId, step: u8 },
    /// Ring `ring` opens for it.
    RingOpens { conversation: ConversationId, ring: u8 },
    /// Nobody has said anything for long.
    IdlePause { conversation: ConversationId, epoch: Epoch },
    /// The customer has said nothing since it was assigned.
    SilentAbandon { conversation: ConversationId, epoch: Epoch },
    /// It begins to wait.
    Scheduled { conversation: ConversationId },
    /// An invitation expires.
    InvitationEnd {
        conversation: ConversationId,
        agent: AgentId,
    },
    /// A calendar opens or closes.
    CalendarEdge { calendar: CalendarId },
    /// A quarter hour of the KPIs ends.
    QuarterHour,
    /// A queue has room for those who want in.
    AdmitDeferred { queue: QueueId },
    /// The oldest unsent message of a conversation fails.
    DeliveryDeadline { conversation: ConversationId },
}

/// When a timer is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Due {
    /// When.
    pub at_ms: Millis,
    /// What.
    pub timer: Timer,
}
