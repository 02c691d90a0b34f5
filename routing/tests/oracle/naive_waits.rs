//! A reference model of the wait metrics. It recomputes each wait for a first reply from the conversation's complete
//! history.

use std::collections::BTreeMap;
use std::sync::Arc;

use routing::event::{CloseOutcome, Phase};
use routing::ids::{Channel, ConversationId, Millis, QueueId};
use routing::report::{Metrics, RowKey, Subject, quarter_hour_of};

/// A conversation's state after one command.
#[derive(Clone, Debug)]
pub(super) struct Step {
    pub at_ms: Millis,
    pub phase: Phase,
    pub queue: Option<QueueId>,
    pub channel: Channel,
    /// The time at which the latest assignment began.
    pub met_ms: Option<Millis>,
    pub left_at_ms: Option<Millis>,
    pub callback: bool,
    /// Whether the customer's last message has no reply.
    pub unanswered: bool,
    /// Whether an agent sent the customer a message in this command.
    pub word: bool,
    pub outcome: Option<CloseOutcome>,
}

impl Step {
    fn is_active_in_queue(&self) -> bool {
        matches!(
            self.phase,
            Phase::Waiting | Phase::Offered | Phase::Assigned | Phase::Paused
        )
    }

    fn answers(&self) -> bool {
        let telephone = self.callback || self.channel.0 == "voice";
        self.word || (telephone && matches!(self.phase, Phase::Assigned | Phase::Paused))
    }
}

pub(super) type Courses = BTreeMap<ConversationId, Vec<Step>>;

pub(super) fn count(courses: &Courses, targets: &BTreeMap<QueueId, u64>, rows: &mut BTreeMap<RowKey, Metrics>) {
    for steps in courses.values() {
        for by_queue in [true, false] {
            count_one(steps, by_queue, targets, rows);
        }
    }
}

fn count_one(steps: &[Step], by_queue: bool, targets: &BTreeMap<QueueId, u64>, rows: &mut BTreeMap<RowKey, Metrics>) {
    let together =
        |a: &Step, b: &Step| a.is_active_in_queue() && b.is_active_in_queue() && (!by_queue || a.queue == b.queue);
    let channel = Arc::new(steps[0].channel.clone());
    let mut row = |at_ms: Millis, queue: Option<QueueId>, add: &dyn Fn(&mut Metrics)| {
        let channel = channel.clone();
        let subject = match by_queue {
            true => Subject::Visits { queue, channel },
            false => Subject::Customers { channel },
        };
        let quarter_ms = quarter_hour_of(at_ms);
        add(rows.entry(RowKey { quarter_ms, subject }).or_default());
    };
    // Whether the previous stay went unanswered, and the step and queue in which the first-reply time started.
    let (mut open_before, mut arrival) = (false, None);
    let mut answered_in_life = false;
    let mut first = 0;
    while first < steps.len() {
        let begun = &steps[first];
        if !begun.is_active_in_queue() {
            if begun.phase != Phase::Scheduled {
                (open_before, arrival, answered_in_life) = (false, None, false);
            }
            first += 1;
            continue;
        }
        let mut last = first;
        while last + 1 < steps.len() && together(&steps[last], &steps[last + 1]) {
            last += 1;
        }
        let next = steps.get(last + 1);
        let answer = steps[first..=last].iter().position(Step::answers).map(|at| at + first);
        let counts = by_queue || !answered_in_life;
        answered_in_life |= answer.is_some();
        let moved = by_queue && first > 0 && steps[first - 1].is_active_in_queue();
        if moved || arrival.is_some_and(|(_, queue)| by_queue && queue != begun.queue) {
            arrival = None;
        }
        let since = arrival.map_or(first, |(since, _)| since);
        let (stay, was_open) = (first, std::mem::replace(&mut open_before, answer.is_none()));
        arrival = answer.is_none().then_some((since, begun.queue));
        first = last + 1;
        if !counts {
            continue;
        }
        row(begun.at_ms, begun.queue, &|row| {
            match moved && was_open {
                true => row.visits.moved_in += 1,
                false => row.visits.arrived += 1,
            };
        });
        let end = answer.map(|at| &steps[at]).or(next);
        let Some(end) = end else { continue };
        let queue = if answer.is_some() {
            begun.queue
        } else {
            steps[last].queue
        };
        let target_ms = end.queue.and_then(|queue| targets.get(&queue)).copied().unwrap_or(0);
        if let Some(at) = answer {
            let waited_ms = end.met_ms.expect("it was assigned").saturating_sub(begun.at_ms);
            let rested = (since..at).filter(|at| steps[*at].phase == Phase::Scheduled);
            let rested_ms: u64 = rested.map(|at| steps[at + 1].at_ms - steps[at].at_ms).sum();
            let reply_ms = end.at_ms - steps[since].at_ms - rested_ms;
            let answered = |row: &mut Metrics| {
                row.visits.answered += 1;
                row.visits.answered_within += u64::from(waited_ms <= target_ms);
                row.visits.answered_wait_ms += waited_ms;
                row.wait_max_ms = row.wait_max_ms.max(waited_ms);
                row.waits.record(waited_ms);
            };
            let replied = |row: &mut Metrics| {
                row.work.replied += u64::from(end.word);
                row.work.first_reply_ms += if end.word { reply_ms } else { 0 };
            };
            row(steps[stay].at_ms, queue, &answered);
            row(end.at_ms, queue, &replied);
            continue;
        }
        let outcome = end.outcome;
        let gave_up = matches!(outcome, Some(CloseOutcome::Abandoned | CloseOutcome::ShortAbandoned));
        // The customer need not stay if the conversation was scheduled, has a callback, or was queued with an unanswered message.
        let life = steps[..=last]
            .iter()
            .rev()
            .take_while(|step| step.is_active_in_queue() || step.phase == Phase::Scheduled);
        let is_kept = |step: &Step| match step.phase {
            Phase::Scheduled => true,
            Phase::Waiting | Phase::Offered => {
                (step.unanswered || step.channel.is_asynchronous()) && step.left_at_ms.is_some()
            }
            _ => false,
        };
        let is_served_when_absent = steps[last].callback || life.into_iter().any(is_kept);
        let left_at_ms = end.left_at_ms.filter(|_| !is_served_when_absent);
        let waited_ms = left_at_ms.unwrap_or(end.at_ms).saturating_sub(begun.at_ms);
        row(begun.at_ms, queue, &|row| match end.phase {
            Phase::Scheduled => row.visits.snoozed += 1,
            _ if end.is_active_in_queue() => row.visits.moved_out += 1,
            _ if gave_up => {
                row.visits.abandoned += 1;
                row.visits.short_abandoned += u64::from(outcome == Some(CloseOutcome::ShortAbandoned));
                row.visits.abandoned_within += u64::from(waited_ms <= target_ms);
                row.visits.abandoned_wait_ms += waited_ms;
                row.wait_max_ms = row.wait_max_ms.max(waited_ms);
            }
            _ => row.visits.canceled += 1,
        });
    }
}
