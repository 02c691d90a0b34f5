//! Updates report counters when a conversation moves to another lifecycle stage. Waiting times are measured in
//! [`super::waits`].

use std::sync::Arc;

use super::ReportFold;
use crate::event::CloseOutcome;
use crate::platform::repeats::Mark;
use crate::report::{ResultKind, Subject, quarter_hour_of};
use crate::state::rows::conversation::{Conversation, Stage};

impl ReportFold<'_> {
    pub(super) fn visit(&mut self, before: Option<&Conversation>, after: Option<&mut Conversation>, is_undo: bool) {
        let Some(after) = after else { return };
        if self.outcome(after) == Some(CloseOutcome::Offline) {
            let (queue, channel) = (after.queue, after.reported_channel().clone());
            let subject = Subject::Queue { queue, channel };
            self.book(quarter_hour_of(after.since_ms), subject, |row| row.visits.offline += 1);
        }
        // If staff reopen an unanswered conversation, its response has been owed since an earlier time.
        let asks_now = after.responses().is_none() || after.owed_since_ms() == Some(self.at_ms);
        let is_reopened = after.open() && before.is_some_and(|before| !before.open());
        if is_reopened && asks_now && !is_undo && !after.has_agent_reply() {
            self.mark(after, Mark::Contacted);
            after.record_result(self.at_ms, after.credit(), ResultKind::Return);
        }
        self.batch(before, after);
        self.waits(before, after);
    }

    /// Updates the batch matching metrics if this conversation was just matched as part of a batch. They record how
    /// much the batch improved the match score over matching conversations one at a time.
    fn batch(&mut self, before: Option<&Conversation>, after: &Conversation) {
        let (Some(why), chosen) = (&after.notes.explanation, !matches!(after.stage, Stage::Waiting)) else {
            return;
        };
        let previous = before.and_then(|row| row.notes.explanation.as_ref());
        // Accepting an offer may extend its explanation, but it is still the same choice.
        let chosen = chosen && !before.is_some_and(|row| matches!(row.stage, Stage::Offered { .. }));
        let is_new = previous.is_none_or(|previous| !Arc::ptr_eq(previous, why));
        if is_new && chosen && why.batch > 1 {
            let gain = u64::from(why.batch_gain);
            self.book_work(after, None, |metrics| {
                metrics.work.batched += 1;
                metrics.work.batch_gain += gain;
            });
        }
    }

    pub(super) fn outcome(&self, row: &Conversation) -> Option<CloseOutcome> {
        self.outcomes.get(&row.id).copied()
    }
}
