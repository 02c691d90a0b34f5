//! Measures imported conversations. Their metrics count in the intervals of their original times, and never stay in
//! memory.

use std::collections::{BTreeMap, BTreeSet};

use super::{Report, ReportFold, counters};
use crate::event::{CloseOutcome, Event};
use crate::ids::Millis;
use crate::platform::repeats::Mark;
use crate::report::{ATTENTION_ONE, Metrics, Subject, quarter_hour_of};
use crate::state::draft::Changes;
use crate::state::rows::conversation::{Conversation, FirstWait, WaitEnd};
use crate::state::rows::tenant::TenantRows;

/// Returns the marks and the summed report rows of imported conversations, each given with the time of its first reply.
/// Also completes the measurements in the conversations, which a later edit needs to correct the tag report.
pub(crate) fn measure_past(stored: &TenantRows, rows: &mut [(Conversation, Option<Millis>)]) -> Vec<Event> {
    let (mut report, mut changes) = (Report::default(), Changes::default());
    let mut fold = ReportFold {
        at_ms: 0,
        report: &mut report,
        agents: &stored.agents,
        queues: &stored.queues,
        calendars: &stored.calendars,
        routing: &stored.routing,
        keys: &stored.keys,
        changes: &mut changes,
        events: &[],
        outcomes: BTreeMap::new(),
        met: BTreeSet::new(),
        emitted: Vec::new(),
    };
    for (row, first_reply_at_ms) in rows {
        fold.at_ms = row.started_at_ms;
        fold.mark(row, Mark::Contacted);
        if row.open() && !row.has_agent_reply() {
            fold.begin_past_wait(row);
        } else {
            row.service.first_wait = Some(fold.past_wait(row, *first_reply_at_ms));
        }
        // The rest of an open conversation is measured like that of any other in the state.
        if !row.open() {
            fold.past_work(row, stored.responses_since_ms.is_some());
            fold.tally(None, Some(row));
        }
    }
    let mut events = fold.emitted;
    events.extend(report.rows.iter().map(|(key, metrics)| Event::ReportClosed {
        key: key.clone(),
        metrics: metrics.clone(),
    }));
    events
}

impl ReportFold<'_> {
    fn past_wait(&mut self, row: &Conversation, first_reply_at_ms: Option<Millis>) -> FirstWait {
        let (queue, channel, started_at_ms) = (row.queue, row.reported_channel(), row.started_at_ms);
        let (mut answered, mut replied) = (Metrics::default(), Metrics::default());
        let mut wait = FirstWait {
            waited_ms: 0,
            within_target: false,
            end: WaitEnd::Canceled,
        };
        let assigned_at_ms = row.service.answered_at_ms.filter(|_| row.has_agent_reply());
        if let Some(assigned_at_ms) = assigned_at_ms {
            let reply_ms = first_reply_at_ms.map(|at_ms| at_ms - started_at_ms);
            wait.waited_ms = assigned_at_ms - started_at_ms;
            wait.within_target = wait.waited_ms <= self.target_ms(queue);
            wait.end = WaitEnd::Answered { reply_ms };
            answered.visits.answered = 1;
            answered.visits.answered_within = u64::from(wait.within_target);
            answered.visits.answered_wait_ms = wait.waited_ms;
            answered.wait_max_ms = wait.waited_ms;
            answered.waits.record(wait.waited_ms);
            if let Some(reply_ms) = reply_ms {
                replied.work.replied = 1;
                replied.work.first_reply_ms = reply_ms;
                replied.first_replies.record(reply_ms);
            }
        }
        let visits = Subject::Visits {
            queue,
            channel: channel.clone(),
        };
        let customers = Subject::Customers {
            channel: channel.clone(),
        };
        for subject in [visits, customers] {
            if let Some(at_ms) = first_reply_at_ms {
                self.book(quarter_hour_of(at_ms), subject.clone(), |sum| sum.add(&replied));
            }
            self.book(quarter_hour_of(started_at_ms), subject, |sum| {
                sum.visits.arrived += 1;
                sum.visits.canceled += u64::from(assigned_at_ms.is_none());
                sum.add(&answered);
            });
        }
        if let (Some(agent), Some(assigned_at_ms)) = (row.offers.last_agent, assigned_at_ms) {
            let (quarter_ms, channel) = (
                quarter_hour_of(first_reply_at_ms.unwrap_or(assigned_at_ms)),
                channel.clone(),
            );
            self.book(quarter_ms, Subject::Agent { agent, channel }, |sum| {
                sum.add(&answered);
                sum.add(&replied);
            });
        }
        wait
    }

    fn past_work(&mut self, row: &Conversation, is_version_2: bool) {
        let (agent, served_ms) = (row.offers.last_agent, row.service.served_ms);
        self.at_ms = row.service.ended_at_ms.unwrap_or(row.started_at_ms);
        if let Some(assigned_at_ms) = row.service.answered_at_ms {
            self.book_both(quarter_hour_of(assigned_at_ms), row, agent, |sum| {
                sum.work.assignments += 1;
            });
            self.book_work(row, agent, |sum| {
                sum.work.handled += 1;
                sum.work.talk_ms += served_ms;
                // The agent's other conversations at the time are unknown.
                let attention = served_ms.saturating_mul(ATTENTION_ONE);
                sum.work.attention = sum.work.attention.saturating_add(attention);
                sum.handle_times.record(served_ms);
            });
        }
        self.closed(row, row.service.outcome.unwrap_or(CloseOutcome::Canceled));
        if let Some(rating) = row.extras.as_ref().and_then(|extras| extras.rating) {
            let quarter_ms = quarter_hour_of(if is_version_2 { row.started_at_ms } else { self.at_ms });
            self.book_both(quarter_ms, row, agent, |sum| counters::add_rating(sum, rating));
        }
    }
}
