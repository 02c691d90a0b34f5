//! Contact center metrics (KPIs): integer counters and sums per 15-minute interval, and exact ratios of them.
//!
//! The replicated state computes the metrics ([`crate::state::Tenant::report`]), so they survive a failover and are
//! equal on every replica. Each row covers one interval and one [`Subject`]. The state flushes the rows of old
//! intervals as [`crate::event::Event::ReportClosed`]. If an interval changes later, for example because a customer is
//! answered after hours of waiting, the state flushes another row with the difference. Consumers must sum rows with
//! equal keys ([`Metrics::add`]), and then subtract the retractions ([`Subject::is_retraction`]).
//!
//! # Terms
//!
//! - A *visit* is a wait for a person's response, either in one queue ([`Subject::Visits`]) or across all queues
//!   ([`Subject::Customers`]). It counts in the interval in which the wait began, so that the offered, answered and
//!   abandoned counts describe the same customers ([`Visits`]).
//! - A *leg* is one agent's handling of a conversation, from assignment until wrap-up ends or the conversation leaves
//!   the agent. Legs and other work count in the interval in which they happen or end ([`Work`], [`AgentTime`]).
//!
//! A queue's metrics are the sum of its `Queue` and `Visits` rows. A tenant's metrics are the sum of all `Queue` and
//! `Customers` rows.
//!
//! To avoid floating point, ratios are returned as a numerator and a denominator ([`Ratio`]).

mod formulas;
mod histogram;
mod load;
mod metrics;
mod results;

pub use formulas::{ATTENTION_ONE, Ratio, jain_index};
pub use histogram::Histogram;
pub use load::{FinishedWait, LONGEST_WAITS, Load};
pub use metrics::{AgentTime, Metrics, Visits, Work};
pub use results::{Credit, ResultKind, Results, WaitResult, WaitScope};

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::ids::{AgentId, Channel, Millis, QueueId};

/// The length of a reporting interval (15 minutes), in milliseconds.
pub const QUARTER_HOUR_MS: u64 = 15 * 60_000;

/// Returns the start of the 15-minute reporting interval that contains `at_ms`, in Unix milliseconds.
pub fn quarter_hour_of(at_ms: Millis) -> Millis {
    at_ms - at_ms % QUARTER_HOUR_MS
}

/// The queue, agent or tenant that a row of metrics describes. Queue rows and agent rows count the same work, so they
/// must not be added together.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// The work done in one queue on one channel. [`Metrics::time`] is empty. Customer wait times are reported
    /// separately, under [`Subject::Visits`] and [`Subject::Customers`].
    Queue {
        /// The queue, or `None` for conversations that no queue admitted.
        queue: Option<QueueId>,
        /// The channel of the counted conversations.
        channel: Arc<Channel>,
    },
    /// The work done by one agent on one channel. [`Metrics::visits`] covers only the customers that this agent
    /// answered, counted in the interval of the first reply.
    Agent {
        /// The agent who did the work.
        agent: AgentId,
        /// The channel of the counted conversations.
        channel: Arc<Channel>,
    },
    /// How one agent spent their time, across all channels. Only [`Metrics::time`] is filled in.
    Time {
        /// The agent whose time is measured.
        agent: AgentId,
    },
    /// How long customers waited for an agent's first reply in one queue on one channel. Each stay in the queue counts
    /// separately. The queue's other metrics are in [`Subject::Queue`].
    Visits {
        /// The queue, or `None` for conversations that no queue admitted.
        queue: Option<QueueId>,
        /// The channel of the counted conversations.
        channel: Arc<Channel>,
    },
    /// How long customers waited for an agent's first reply on one channel, across the whole tenant. A customer who is
    /// moved between queues while waiting counts only once.
    Customers {
        /// The channel of the counted conversations.
        channel: Arc<Channel>,
    },
    /// The conversations that started in the interval and have a tag. The tag's metrics are the sum of its rows less
    /// the sum of its retracted rows ([`Metrics::subtract`]).
    Tag {
        /// The tag's name.
        tag: String,
        /// The conversations' last queue.
        queue: Option<QueueId>,
        /// The channel of the counted conversations.
        channel: Arc<Channel>,
        /// Whether the row takes back earlier metrics, because a conversation changed or lost the tag.
        retracted: bool,
    },
    /// When the conversations that started in the interval waited and were served. Only [`Metrics::load`] is filled in.
    Load {
        /// The first queue that the conversations entered.
        queue: QueueId,
        /// The hour, counted from the start of the interval, that the row covers. It bounds the size of a row.
        hour: u8,
    },
    /// What must be subtracted from a [`Subject::Queue`] row that has left the state, because a rating was replaced.
    RetractedQueue {
        /// The row's queue.
        queue: Option<QueueId>,
        /// The row's channel.
        channel: Arc<Channel>,
    },
    /// Like [`Subject::RetractedQueue`], for a [`Subject::Agent`] row.
    RetractedAgent {
        /// The row's agent.
        agent: AgentId,
        /// The row's channel.
        channel: Arc<Channel>,
    },
}

impl Subject {
    /// Returns whether the row's metrics must be subtracted instead of added.
    pub fn is_retraction(&self) -> bool {
        matches!(
            self,
            Self::Tag { retracted: true, .. } | Self::RetractedQueue { .. } | Self::RetractedAgent { .. }
        )
    }
}

/// The key of a row of metrics: a 15-minute interval and a subject.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RowKey {
    /// The start of the 15-minute interval, in Unix milliseconds.
    pub quarter_ms: Millis,
    /// The queue, agent or tenant that the row describes.
    pub subject: Subject,
}
