//! Summarizes single conversations for exports.

use super::tally;
use crate::event::{ClosedConversation, ConversationView};
use crate::ids::{AgentId, ConversationId};
use crate::report::{Metrics, Results};
use crate::state::rows::conversation::Conversation;
use crate::state::rows::conversation::record::Record;
use crate::state::rows::tenant::Tenant;

/// A conversation with the measurements that its view lacks.
#[derive(Clone, Debug)]
pub struct ConversationSummary {
    /// The conversation's status.
    pub view: ConversationView,
    /// The current or last assignee.
    pub last_agent: Option<AgentId>,
    /// What the conversation adds to the tag report for each of its tags.
    pub metrics: Metrics,
    /// The milliseconds from its start to its end, without the time that waits exclude, or `None` until it ends.
    pub duration_ms: Option<u64>,
    /// The results that count in reports.
    pub results: Results,
}

fn summarize(row: &Conversation, view: ConversationView) -> ConversationSummary {
    ConversationSummary {
        view,
        last_agent: row.offers.last_agent,
        metrics: tally::metrics(row).unwrap_or_default(),
        duration_ms: row.service.ended_at_ms.map(|at_ms| row.active_ms(at_ms)),
        results: row.results(),
    }
}

impl Tenant {
    /// Returns the summary of a conversation, or `None` unless it is in memory.
    pub fn summary(&self, id: ConversationId) -> Option<ConversationSummary> {
        let row = self.stored.conversations.get(&id)?;
        Some(summarize(row, row.view()))
    }

    /// Returns the IDs of the conversations in memory in ascending order, starting at `from`.
    pub fn conversation_ids(&self, from: ConversationId) -> impl Iterator<Item = ConversationId> {
        let after = ConversationId(from.0.saturating_sub(1));
        self.stored.conversations.iter_after(after).map(|(_, row)| row.id)
    }
}

impl ClosedConversation {
    /// Returns the summary of the conversation, or `None` if its record is invalid.
    pub fn into_summary(self) -> Option<ConversationSummary> {
        Some(summarize(&Record::decode(&self.record)?.row, self.view))
    }
}
