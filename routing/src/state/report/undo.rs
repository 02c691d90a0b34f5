//! Takes a closure out of the reports when staff undo it.
//!
//! Only report rows in memory can be reduced. The undo period is shorter than their retention, so the rows that counted
//! the closure are normally still there.

use serde::{Deserialize, Serialize};

use super::waits::Waits;
use super::{ReportFold, counters};
use crate::event::CloseOutcome;
use crate::ids::{AgentId, Millis, QueueId};
use crate::report::{Metrics, ResultKind, Results, RowKey, Subject, quarter_hour_of};
use crate::state::rows::conversation::Conversation;

/// What the reports counted when staff closed a conversation.
///
/// The closing command stores an empty value, which [`super::fold`] fills in. A command that reopens the conversation
/// and keeps the value asks for the closure to be undone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Closure {
    queue: Option<QueueId>,
    is_discarded: bool,
    canceled_waits: Waits,
    handled: Option<HandledLeg>,
}

/// The assignment that a closure completed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct HandledLeg {
    pub agent: AgentId,
    pub queue: Option<QueueId>,
    pub ended_at_ms: Millis,
    pub handle_ms: u64,
}

impl ReportFold<'_> {
    /// Records or undoes a closure by staff. `handled` is the assignment that this command completed, if any. Returns
    /// whether a closure was undone.
    pub(super) fn track_closure(
        &mut self,
        before: &Conversation,
        after: &mut Conversation,
        handled: Option<HandledLeg>,
    ) -> bool {
        let Some(mut closure) = after.triage().closure.clone() else {
            if !before.open() && after.open() && after.triage().has_resolution_mark {
                after.update_triage(|triage| triage.has_resolution_mark = false);
            }
            return false;
        };
        closure.handled = handled.or(closure.handled);
        if after.open() {
            self.undo(&closure, before, after);
            return true;
        }
        if before.open() {
            (closure.queue, closure.is_discarded) = (after.queue, after.is_discarded());
            let gave_up = matches!(
                self.outcome(after),
                Some(CloseOutcome::Abandoned | CloseOutcome::ShortAbandoned)
            );
            if !gave_up && before.queue == after.queue {
                closure.canceled_waits = before.waits().clone().into();
            }
        }
        after.update_triage(|triage| triage.closure = Some(closure));
        false
    }

    fn undo(&mut self, closure: &Closure, before: &Conversation, after: &mut Conversation) {
        let ended_at_ms = before.service.ended_at_ms.filter(|_| !closure.is_discarded);
        if let Some(at_ms) = ended_at_ms {
            let mut counted = Metrics::default();
            counters::add_closure(&mut counted, before, at_ms);
            // Staff can change the assignee of a closed conversation.
            let results = before.responses().and_then(|state| state.results.as_deref());
            let mut recorded = results.into_iter().flat_map(Results::iter);
            let recorded = recorded.rfind(|(.., kind)| matches!(kind, ResultKind::Closure { .. }));
            let agent = recorded.map_or(counters::credited_agent(before), |(_, credit, _)| credit.agent);
            self.retract(before, at_ms, Some(closure.queue), agent, &counted);
        }
        if let Some(leg) = closure.handled {
            // The time was spent, so it stays, as it does for an assignment that was requeued.
            let mut counted = Metrics::default();
            counted.work.handled = 1;
            counted.handle_times.record(leg.handle_ms);
            let queue = (!self.is_bot(after, leg.agent)).then_some(leg.queue);
            self.retract(before, leg.ended_at_ms, queue, Some(leg.agent), &counted);
        }
        let undo = ResultKind::Undo {
            closure: ended_at_ms.is_some(),
            handling: closure.handled.is_some(),
        };
        after.record_result(self.at_ms, after.credit(), undo);
        if closure.queue == after.queue {
            self.restore_waits(after, &closure.canceled_waits);
        }
        after.update_triage(|triage| {
            triage.closure = None;
            triage.has_resolution_mark |= before.resolved;
        });
    }

    fn retract(
        &mut self,
        row: &Conversation,
        at_ms: Millis,
        queue: Option<Option<QueueId>>,
        agent: Option<AgentId>,
        counted: &Metrics,
    ) {
        let (quarter_ms, channel) = (quarter_hour_of(at_ms), row.reported_channel().clone());
        let of_agent = agent.map(|agent| Subject::Agent {
            agent,
            channel: channel.clone(),
        });
        let of_queue = queue.map(|queue| Subject::Queue { queue, channel });
        for subject in of_queue.into_iter().chain(of_agent) {
            self.report.rows.change(RowKey { quarter_ms, subject }, |metrics| {
                metrics.work.subtract(&counted.work);
                metrics.handle_times.subtract(&counted.handle_times);
                metrics.resolutions.subtract(&counted.resolutions);
            });
        }
    }
}
