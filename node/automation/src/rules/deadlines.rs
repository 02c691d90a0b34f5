//! Finds the moments at which elapsed-time rules are due.
//!
//! A timer per rule and conversation would have to be reset by every message. Instead, a periodic scan collects the
//! deadlines up to a horizon. The horizon is less than the shortest period ahead of the log's time, so no period that starts
//! after the scan can end before it.

use std::collections::VecDeque;

use engine::store::state_machine::SharedState;
use policy::resources::AutomationTrigger;
use routing::automation::{Cause, ElapsedSince};
use routing::ids::{ConversationId, Millis, TenantId};

use super::occurrence::{Occurrence, Signal, Subject};
use super::rule::Rule;

const LOOKAHEAD_MAX_MS: u64 = 30_000;
/// The number of conversations that are read under one lock of the state.
const SCAN_PAGE: usize = 1_000;

pub(super) struct Deadlines {
    /// The lengths of the rules' periods for each of [`ElapsedSince::ALL`], sorted.
    periods_ms: [Vec<u64>; 4],
    horizon_ms: Millis,
    /// The deadlines up to the horizon, earliest first.
    pending: VecDeque<Occurrence>,
}

impl Deadlines {
    /// Creates a schedule of the deadlines after `from_ms`.
    pub(super) fn new(rules: &[Rule], from_ms: Millis) -> Self {
        let mut periods_ms: [Vec<u64>; 4] = Default::default();
        for rule in rules {
            if let AutomationTrigger::Elapsed { since, after_ms } = rule.definition.trigger
                && let Err(index) = periods_ms[since as usize].binary_search(&after_ms)
            {
                periods_ms[since as usize].insert(index, after_ms);
            }
        }
        let horizon_ms = if periods_ms.iter().all(Vec::is_empty) {
            Millis::MAX
        } else {
            from_ms
        };
        Self {
            periods_ms,
            horizon_ms,
            pending: VecDeque::new(),
        }
    }

    /// Returns the latest time up to which no deadline remains.
    pub(super) fn clear_until_ms(&self) -> Millis {
        self.pending.front().map_or(self.horizon_ms, |next| next.at_ms - 1)
    }

    /// Removes and returns up to `limit` deadlines that have passed at the log time `at_ms`.
    pub(super) fn take(&mut self, at_ms: Millis, limit: usize) -> Vec<Occurrence> {
        let due = self.pending.partition_point(|next| next.at_ms <= at_ms);
        self.pending.drain(..due.min(limit)).collect()
    }

    /// Scans the conversations if the log time `at_ms` is beyond the horizon.
    pub(super) async fn refill(&mut self, replica: &SharedState, tenant: TenantId, at_ms: Millis) {
        if at_ms <= self.horizon_ms || !self.pending.is_empty() {
            return;
        }
        let lookahead_ms = self
            .periods_ms
            .iter()
            .flatten()
            .copied()
            .fold(LOOKAHEAD_MAX_MS, u64::min);
        let until_ms = at_ms + lookahead_ms - 1;
        let mut from = ConversationId(0);
        while let Some(next) = self.scan_page(replica, tenant, from, until_ms) {
            from = next;
            tokio::task::yield_now().await;
        }
        self.pending
            .make_contiguous()
            .sort_unstable_by_key(|deadline| deadline.cause);
        self.horizon_ms = until_ms;
    }

    /// Returns the first conversation of the next page, if there is one.
    fn scan_page(
        &mut self,
        replica: &SharedState,
        tenant: TenantId,
        from: ConversationId,
        until_ms: Millis,
    ) -> Option<ConversationId> {
        let page: Vec<_> = replica
            .read()
            .tenant(tenant)?
            .period_starts(from)
            .take(SCAN_PAGE + 1)
            .collect();
        for &(conversation, starts) in page.iter().take(SCAN_PAGE) {
            for since in ElapsedSince::ALL {
                let Some(since_ms) = starts[since as usize] else {
                    continue;
                };
                let periods_ms = &self.periods_ms[since as usize];
                let ended_by = |time_ms: Millis| periods_ms.partition_point(|after_ms| since_ms + after_ms <= time_ms);
                for &after_ms in &periods_ms[ended_by(self.horizon_ms)..ended_by(until_ms)] {
                    let due_ms = since_ms + after_ms;
                    self.pending.push_back(Occurrence {
                        cause: Cause::Elapsed {
                            due_ms,
                            conversation,
                            since,
                            since_ms,
                        },
                        at_ms: due_ms,
                        subject: Subject::Conversation(conversation),
                        signal: Signal::Elapsed { since, after_ms },
                    });
                }
            }
        }
        page.get(SCAN_PAGE).map(|(next, _)| *next)
    }
}
