//! Counts the conversations that a retention rule would erase.
//!
//! It reads the IDs in the stores, not the search index, which can be incomplete. An ID holds both the start time and
//! the rule, so no conversation is decoded.

use std::collections::BTreeSet;

use routing::ids::{ConversationId, Millis};
use routing::platform::keys::RuleNumber;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::replica::Replica;

/// The number of conversations that one query examines.
const IDS_MAX: usize = 20_000;

/// Continues a count of the conversations under a retention rule.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CountRetained {
    /// The rule in the conversations' IDs.
    pub rule: RuleNumber,
    /// The start time before which conversations have expired.
    pub before_ms: Millis,
    /// The output of the previous query, or the default to begin.
    pub progress: RetentionCounts,
}

/// The output of [`CountRetained`]. Each conversation is in one of the counts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionCounts {
    /// The expired conversations that a purge would erase.
    pub erasable: u64,
    /// The expired conversations under a legal hold.
    pub held: u64,
    /// The other expired conversations, which are open or can still be reopened.
    pub open: u64,
    /// The conversations that have not expired.
    pub unexpired: u64,
    /// The start time of the oldest conversation that has not expired.
    pub oldest_unexpired_ms: Option<Millis>,
    /// The ID at which to continue, or `None` if the count is complete.
    pub next: Option<ConversationId>,
}

impl CountRetained {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<RetentionCounts, EngineError> {
        let mut counts = self.progress;
        let from = counts.next.take().unwrap_or(ConversationId(0));
        // Conversations move from memory to the row store and then to the archive, so they are read in that order.
        let (mut ids, held, open) = {
            let state = replica.state.read();
            let tenant = state.tenant(replica.tenant).ok_or(EngineError::UnknownTenant)?;
            let ids: BTreeSet<_> = tenant.conversation_ids(from).take(IDS_MAX + 1).collect();
            let exempt = tenant.exempt_from_purge(self.rule, self.before_ms, state.at_ms());
            let (held, open): (BTreeSet<ConversationId>, _) =
                exempt.into_iter().partition(|id| tenant.is_conversation_held(*id));
            (ids, held, open)
        };
        ids.extend(replica.closed_ids_in((from, ConversationId(u128::MAX)), IDS_MAX + 1)?);
        counts.next = ids.iter().nth(IDS_MAX).copied();
        for id in ids.iter().take(IDS_MAX).filter(|id| RuleNumber::of(**id) == self.rule) {
            let started_at_ms = (id.0 >> 80) as Millis;
            if started_at_ms >= self.before_ms {
                counts.unexpired += 1;
                counts.oldest_unexpired_ms.get_or_insert(started_at_ms);
            } else if held.contains(id) {
                counts.held += 1;
            } else if open.contains(id) {
                counts.open += 1;
            } else {
                counts.erasable += 1;
            }
        }
        Ok(counts)
    }
}
