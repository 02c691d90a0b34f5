//! What reports know about a conversation.

use routing::ids::{AgentId, ConversationId, Millis, QueueId};
use routing::platform::contacts::ReviewResult;
use routing::report::{Credit, ResultKind, Results};
use serde::{Deserialize, Serialize};

use super::handoff::HandoffReason;

/// A conversation's row of facts. After changing it, increment `VERSION` in `node/core/search/src/record.rs`, so that indexes
/// are rebuilt.
///
/// The fields with few distinct values come first, because the index stores common prefixes once.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Facts {
    pub channel: String,
    pub queue: Option<QueueId>,
    pub team: Option<String>,
    pub sla_policy: Option<String>,
    /// The current or last assignee.
    pub agent: Option<AgentId>,
    /// The agent whom the latest rating or survey concerns.
    pub rated_agent: Option<AgentId>,
    pub disposition: Option<String>,
    pub tags: Vec<String>,
    /// The `topic` attribute, unless it is also a tag.
    pub topic: Option<String>,
    /// Whether it is spam or was merged into another. Only its results count.
    pub is_discarded: bool,
    pub is_resolved_by_agent: bool,
    /// Whether it was reopened, other than by an undo.
    pub is_reopened: bool,
    /// The first person who transferred the conversation.
    pub transferred_by: Option<AgentId>,
    pub rating: Option<u8>,
    /// Whether staff have taken the ratings and comments out of the reports. Churn risk still counts them.
    pub is_rating_excluded: bool,
    pub nps: Option<u8>,
    pub has_comments: bool,
    pub mentions_cancellation: bool,
    pub is_angry: bool,
    /// Whether a bot recorded a question that the articles did not answer.
    pub has_unanswered: bool,
    pub bot: Option<BotFacts>,
    pub review: Option<ReviewResult>,
    /// The ID of the customer's company at the start.
    pub company: Option<String>,
    /// The value of the customer's cart, unless it is empty.
    pub cart: Option<f64>,
    /// The currency and the total, in thousandths, of each order.
    pub orders: Vec<(String, u64)>,
    /// The number of messages and files that the customer, people and bots sent each other.
    pub messages: u32,
    /// The results that count. Each agent has only their latest rating.
    pub results: Results,
    pub handle_ms: Option<u64>,
    pub started_at_ms: Millis,
    pub closed_at_ms: Option<Millis>,
    /// The time of each earlier closure, and of the reopening or undo that followed it.
    pub closed_periods: Vec<(Millis, Millis)>,
    /// A keyed hash of the contact's primary ID.
    pub contact: u64,
    pub id: ConversationId,
}

/// The part that bots played in a conversation.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct BotFacts {
    /// The first bot that was assigned.
    pub agent: AgentId,
    pub handoff: Option<HandoffReason>,
    /// Whether the bot's last turn left it waiting for the customer.
    pub is_waiting: bool,
    pub handle_ms: u64,
}

impl Facts {
    /// Returns the credit of the metrics that describe the conversation as it is now.
    pub(super) fn credit(&self, agent: Option<AgentId>) -> Credit {
        let queue = self.queue;
        Credit { agent, queue }
    }

    pub(super) fn has_result(&self, test: impl Fn(&ResultKind) -> bool) -> bool {
        self.results.iter().any(|(.., kind)| test(kind))
    }

    /// Returns whether the conversation was open, pending or snoozed just before `until_ms`.
    pub(super) fn was_open_before(&self, until_ms: Millis) -> bool {
        let last = self.closed_at_ms.map(|closed_ms| (closed_ms, Millis::MAX));
        let mut closed = self.closed_periods.iter().copied().chain(last);
        self.started_at_ms < until_ms && !closed.any(|(from_ms, to_ms)| from_ms < until_ms && until_ms <= to_ms)
    }

    /// Returns the total of the orders in a currency, or `None` if there are none.
    pub(super) fn revenue(&self, currency: &str) -> Option<f64> {
        let orders = self.orders.iter().filter(|(code, _)| code == currency);
        orders
            .map(|(_, thousandths)| *thousandths as f64 / 1_000.0)
            .reduce(|sum, total| sum + total)
    }
}
