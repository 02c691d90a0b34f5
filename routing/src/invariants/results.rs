//! Checks that results are facts: a command may add to a conversation's results, but neither changes nor removes one.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::ids::ConversationId;
use crate::report::{ResultKind, Results};
use crate::state::Tenant;
use crate::util::violation::{Violation, holds};

/// The results that one tenant's conversations had at the previous check.
#[derive(Clone, Debug, Default)]
pub struct ResultHistory {
    /// The key includes the conversation's number, because a test can use an ID again.
    seen: BTreeMap<(ConversationId, u64), Arc<Results>>,
}

impl ResultHistory {
    /// Compares the results of the conversations in memory with those at the previous call, and remembers them.
    ///
    /// # Errors
    /// Returns a violation of invariant R if an earlier result is missing or has changed.
    pub fn check(&mut self, tenant: &Tenant) -> Result<(), Violation> {
        let mut seen = BTreeMap::new();
        for (id, row) in tenant.stored.conversations.iter() {
            let key = (*id, row.tracking.number);
            let after = row.responses().and_then(|state| state.results.clone());
            if let Some(before) = self.seen.get(&key) {
                holds('R', after.as_ref().is_some_and(|after| extends(after, before)), || {
                    format!("the results of {id} changed from {before:?} to {after:?}")
                })?;
            }
            seen.extend(after.map(|after| (key, after)));
        }
        self.seen = seen;
        Ok(())
    }
}

/// Returns whether `after` begins with the results of `before`.
pub(super) fn extends(after: &Results, before: &Results) -> bool {
    let mut after = after.iter();
    before.iter().all(|(at_ms, credit, kind)| {
        (after.next()).is_some_and(|now| (now.0, now.1) == (at_ms, credit) && includes(now.2, kind))
    })
}

/// Later responses share a result, whose sums can only grow.
fn includes(after: &ResultKind, before: &ResultKind) -> bool {
    let sums = |kind: &ResultKind| match *kind {
        ResultKind::NextResponses { count, total_ms } => Some((count, total_ms)),
        _ => None,
    };
    match (sums(after), sums(before)) {
        (Some(now), Some(then)) if now.0 > then.0 => now.1 >= then.1,
        _ => after == before,
    }
}
