//! KPIs: counters and integer sums per quarter hour, that add up, and exact ratios of them.
//!
//! The state folds them from what happens ([`crate::state::Tenant::report`]), so that they survive a change of leader and are
//! equal on every replica. A row belongs to a quarter hour and a [`Subject`]. Rows of equal key add up ([`Metrics::add`]): the
//! state gives out a row when its quarter hour is old ([`crate::event::Event::ReportClosed`]), and gives out another one with
//! the difference should something of that quarter hour become known later (an answer to who had waited for hours, a repeat
//! within days). Whoever keeps the rows adds them.
//!
//! Two rules say which quarter hour something belongs to:
//!
//! - **Visits** are of the quarter hour in which the customer began to wait ([`Visits`]): offered, answered and abandoned are
//!   of one cohort, so that their ratios are ratios of the same people.
//! - **Work** is of the quarter hour in which it was done, or ended ([`Work`], [`AgentTime`]).
//!
//! Words: a *visit* is a wait for an agent's first word: of a conversation in one queue ([`Subject::Visits`]), or of a customer in
//! all of them ([`Subject::Customers`]). A queue's figures are the sum of its `Queue` and `Visits` rows, and the tenant's are the sum of
//! all `Queue` and `Customers` rows. A *leg* is one agent's having of a conversation: from the assignment to the end of
//! wrap-up, or to the hand-over.
//!
//! No floats: ratios are pairs ([`Ratio`]); who shows them divides.

mod formulas;
mod histogram;
mod metrics;

pub use formulas::{ATTENTION_ONE, Ratio, jain_index};
pub use histogram::Histogram;
pub use metrics::{AgentTime, Metrics, Visits, Work};

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::ids::{AgentId, Channel, Millis, QueueId};

/// A quarter hour, in milliseconds.
pub const QUARTER_HOUR_MS: u64 = 15 * 60_000;

/// First moment of the quarter hour (UTC) that `at_ms` is in.
pub fn quarter_hour_of(at_ms: Millis) -> Millis {
    at_ms - at_ms % QUARTER_HOUR_MS
}

/// What a row tells of. Rows of queues and rows of agents tell of the same things in two ways: never add up both.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// A queue's (`None`: what was never admitted to one), by channel. [`Metrics::time`] is empty. The waits are in the rows
    /// of [`Subject::Visits`] and [`Subject::Customers`].
    Queue {
        /// Which.
        queue: Option<QueueId>,
        /// Channel of the conversations.
        channel: Arc<Channel>,
    },
    /// An agent's work, by channel. Of [`Metrics::visits`] only what they answered, at the time of the answer.
    Agent {
        /// Who.
        agent: AgentId,
        /// Channel of the conversations.
        channel: Arc<Channel>,
    },
    /// An agent's time, which has no channel: only [`Metrics::time`].
    Time {
        /// Who.
        agent: AgentId,
    },
    /// Of a queue, by channel: what it tells of the waits for a first word ([`Metrics::visits`] and the replies), each stay in the queue
    /// for itself. The rest is in its [`Subject::Queue`].
    Visits {
        /// Which.
        queue: Option<QueueId>,
        /// Channel of the conversations.
        channel: Arc<Channel>,
    },
    /// The same of the whole tenant, each customer once, whatever queues they went through.
    Customers {
        /// Channel of the conversations.
        channel: Arc<Channel>,
    },
}

/// Which row.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RowKey {
    /// First moment of the quarter hour.
    pub quarter_ms: Millis,
    /// Of what.
    pub subject: Subject,
}
