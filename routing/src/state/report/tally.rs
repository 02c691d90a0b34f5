//! Metrics that describe a conversation as a whole: its share of the tag report and of the intraday report. Both count
//! in the interval in which the conversation started.
//!
//! A conversation's share of the tag report is a function of its row. When the share or the tags change, the old share
//! is retracted and the new one added. Stored report rows therefore never need to be updated in place.

use super::{ReportFold, counters};
use crate::event::CloseOutcome;
use crate::ids::{Millis, QueueId};
use crate::report::{FinishedWait, Metrics, ResultKind, Results, Subject, WaitScope, quarter_hour_of};
use crate::state::rows::conversation::{Conversation, FirstWait, Stage, WaitEnd};

/// How long after its interval a conversation's load is recorded. An intraday report covers at most 25 hours.
const LOAD_HOURS: u64 = 25;

const WAITING: (i32, i32) = (1, 0);
const ACTIVE: (i32, i32) = (0, 1);

/// Returns the conversation's first queue and whether it is [`WAITING`] or [`ACTIVE`], or `None` if it is neither.
fn load(row: &Conversation) -> Option<(QueueId, (i32, i32))> {
    let queue = row.entered.filter(|_| row.service.ended_at_ms.is_none())?;
    match row.service.answered_at_ms {
        Some(_) => Some((queue, ACTIVE)),
        None => (row.stage != Stage::Scheduled).then_some((queue, WAITING)),
    }
}

/// Returns what the conversation adds to the metrics of each of its tags, or `None` if it adds nothing.
fn share(row: &Conversation) -> Option<Metrics> {
    if row.features().tags.is_empty() {
        return None;
    }
    let Some(state) = row.responses() else {
        return metrics(row);
    };
    let results = state.results.as_deref().map(Results::counted).unwrap_or_default();
    Some(sum_results(row, &results)).filter(|sum| *sum != Metrics::default())
}

/// Returns the metrics of a conversation's `results`, and of its current wait.
fn sum_results(row: &Conversation, results: &Results) -> Metrics {
    let mut sum = Metrics::default();
    for (_, _, kind) in results.iter() {
        match *kind {
            ResultKind::Wait(wait) if wait.scope != WaitScope::Queue => {
                let end = match wait.is_answered {
                    true => WaitEnd::Answered { reply_ms: None },
                    false => WaitEnd::Abandoned { short: false },
                };
                let (waited_ms, within_target) = (wait.waited_ms, wait.within_target);
                let wait = FirstWait {
                    waited_ms,
                    within_target,
                    end,
                };
                add_wait(&mut sum, wait);
            }
            ResultKind::FirstResponse(reply_ms) => add_first_reply(&mut sum, reply_ms),
            ResultKind::Handling {
                talk_ms,
                hold_ms,
                wrap_ms,
                is_handled,
                is_bot: false,
            } => {
                sum.work.talk_ms += talk_ms;
                sum.work.hold_ms += hold_ms;
                sum.work.wrap_ms += wrap_ms;
                if is_handled {
                    sum.work.handled += 1;
                    sum.handle_times.record(talk_ms + hold_ms + wrap_ms);
                }
            }
            ResultKind::Closure {
                resolution_ms,
                has_reply,
            } => counters::add_resolution(&mut sum, resolution_ms, has_reply),
            ResultKind::WaitCanceled => sum.visits.canceled += 1,
            ResultKind::WaitSnoozed => sum.visits.snoozed += 1,
            ResultKind::WaitResumed => sum.visits.canceled = sum.visits.canceled.saturating_sub(1),
            _ => {}
        }
    }
    if !row.extension().is_rating_excluded {
        for (_, _, stars) in results.ratings() {
            counters::add_rating(&mut sum, stars);
        }
    }
    // These have no results, and neither has a wait that log version 1 canceled.
    let (visits, first) = (&mut sum.visits, metrics(row).unwrap_or_default().visits);
    (visits.offline, visits.canceled) = (first.offline, visits.canceled.max(first.canceled));
    visits.short_abandoned = first.short_abandoned.min(visits.abandoned);
    let ended = visits.answered + visits.abandoned + visits.canceled + visits.snoozed;
    visits.arrived = ended + u64::from(row.is_customer_waiting());
    sum
}

/// Returns the metrics of the conversation as a whole, or `None` if it never asked for an agent.
pub(super) fn metrics(row: &Conversation) -> Option<Metrics> {
    let service = &*row.service;
    if row.entered.is_none() && service.outcome.is_none() {
        return None;
    }
    let mut share = Metrics::default();
    match service.outcome {
        Some(CloseOutcome::Offline) => share.visits.offline = 1,
        _ => share.visits.arrived = 1,
    }
    if let Some(wait) = service.first_wait {
        add_wait(&mut share, wait);
    }
    if let Some(ended_ms) = service.ended_at_ms.filter(|_| !row.is_discarded()) {
        counters::add_closure(&mut share, row, ended_ms);
    }
    if matches!(row.stage, Stage::Closed { .. }) && service.served_ms > 0 {
        share.work.handled = 1;
        share.work.talk_ms = service.served_ms;
        share.handle_times.record(service.served_ms);
    }
    if let Some(rating) = row.extras.as_ref().and_then(|extras| extras.rating) {
        counters::add_rating(&mut share, rating);
    }
    Some(share)
}

fn add_wait(share: &mut Metrics, wait: FirstWait) {
    let visits = &mut share.visits;
    match wait.end {
        WaitEnd::Answered { reply_ms } => {
            visits.answered += 1;
            visits.answered_within += u64::from(wait.within_target);
            visits.answered_wait_ms += wait.waited_ms;
            share.waits.record(wait.waited_ms);
            if let Some(reply_ms) = reply_ms {
                add_first_reply(share, reply_ms);
            }
        }
        WaitEnd::Abandoned { short } => {
            visits.abandoned += 1;
            visits.abandoned_within += u64::from(wait.within_target);
            visits.short_abandoned += u64::from(short);
            visits.abandoned_wait_ms += wait.waited_ms;
        }
        WaitEnd::Canceled => visits.canceled += 1,
    }
    share.wait_max_ms = share.wait_max_ms.max(wait.waited_ms);
}

fn add_first_reply(share: &mut Metrics, reply_ms: u64) {
    share.work.replied += 1;
    share.work.first_reply_ms += reply_ms;
    share.first_replies.record(reply_ms);
}

fn share_differs(a: &Conversation, b: &Conversation) -> bool {
    a.features().tags != b.features().tags
        || a.queue != b.queue
        || a.reported_channel() != b.reported_channel()
        || share(a) != share(b)
}

/// Returns whether a change to a conversation affects the tag report or the intraday report.
pub(super) fn differs(a: &Conversation, b: &Conversation) -> bool {
    load(a) != load(b) || share_differs(a, b)
}

impl ReportFold<'_> {
    /// Updates the tag report and the intraday report for a changed conversation.
    pub(super) fn tally(&mut self, before: Option<&Conversation>, after: Option<&mut Conversation>) {
        let Some(after) = after else {
            // A conversation that leaves memory keeps its share of the tag report.
            if let Some(before) = before {
                self.book_load(before, self.at_ms, load(before), None);
            }
            return;
        };
        match before {
            None if after.service.ended_at_ms.is_some() => self.book_past_load(after),
            _ => self.book_load(after, self.at_ms, before.and_then(load), load(after)),
        }
        let was_waiting = |row: &Conversation| {
            let service = &row.service;
            !service.has_ended && service.answered_at_ms.is_none() && service.ended_at_ms.is_none()
        };
        if before.is_none_or(was_waiting) {
            self.book_finished_wait(after);
        }
        if before.is_none_or(|before| share_differs(before, after)) {
            if let Some(before) = before {
                self.book_tags(before, true);
            }
            self.book_tags(after, false);
        }
        if after.service.ended_at_ms.is_some() {
            after.service.has_ended = true;
        }
    }

    fn book_tags(&mut self, row: &Conversation, retracted: bool) {
        let Some(share) = share(row) else { return };
        for tag in &row.features().tags {
            let subject = Subject::Tag {
                tag: tag.clone(),
                queue: row.queue,
                channel: row.reported_channel().clone(),
                retracted,
            };
            self.book(quarter_hour_of(row.started_at_ms), subject, |sum| sum.add(&share));
        }
    }

    /// Records that a conversation's load changed from `was` to `is` at `at_ms`.
    fn book_load(
        &mut self,
        row: &Conversation,
        at_ms: Millis,
        was: Option<(QueueId, (i32, i32))>,
        is: Option<(QueueId, (i32, i32))>,
    ) {
        let quarter_ms = quarter_hour_of(row.started_at_ms);
        let second = at_ms.saturating_sub(quarter_ms) / 1_000;
        if was == is || second / 3_600 > LOAD_HOURS {
            return;
        }
        let ended = was.map(|(queue, (waiting, active))| (queue, (-waiting, -active)));
        for (queue, change) in ended.into_iter().chain(is) {
            let hour = (second / 3_600) as u8;
            self.book(quarter_ms, Subject::Load { queue, hour }, |sum| {
                sum.load.change(second as u32, change);
            });
        }
    }

    /// Records the load of a conversation that has already ended when it is created, such as an imported one.
    fn book_past_load(&mut self, row: &Conversation) {
        let (Some(queue), Some(ended_ms)) = (row.entered, row.service.ended_at_ms) else {
            return;
        };
        let mut last = Some((queue, WAITING));
        self.book_load(row, row.started_at_ms, None, last);
        if let Some(answered_ms) = row.service.answered_at_ms {
            self.book_load(row, answered_ms, last, Some((queue, ACTIVE)));
            last = Some((queue, ACTIVE));
        }
        self.book_load(row, ended_ms, last, None);
    }

    fn book_finished_wait(&mut self, row: &Conversation) {
        let answered_ms = row.service.answered_at_ms;
        let (Some(queue), Some(until_ms)) = (row.entered, answered_ms.or(row.service.ended_at_ms)) else {
            return;
        };
        let wait = FinishedWait {
            waited_ms: until_ms.saturating_sub(row.started_at_ms),
            conversation: row.id,
            answered: answered_ms.is_some(),
        };
        let subject = Subject::Load { queue, hour: 0 };
        self.book(quarter_hour_of(row.started_at_ms), subject, |sum| sum.load.record(wait));
    }
}
