//! Measures how long customers wait for a person.
//!
//! A wait counts as answered when a person responds ([`crate::response`]). The recorded wait time ends earlier, at the
//! start of the current assignment, so it differs from first response time. For example, a customer who is assigned
//! immediately and gets a reply a minute later has a wait of zero and a first response time of one minute. If the
//! assignee never writes, the wait continues until another person does or the customer abandons.
//!
//! Two waits are measured for each conversation. The queue wait restarts in each queue that the conversation enters,
//! even after a reply. The customer wait starts when the customer arrives or returns, and ends with the first reply
//! from any agent. Both count only the people's time on the conversation's stopwatch.
//!
//! In log version 1, a bot's reply answers a wait and a supervisor's does not, and there is no stopwatch.

use serde::{Deserialize, Serialize};

use super::ReportFold;
use crate::event::{CloseOutcome, Event};
use crate::ids::{AgentId, Millis, QueueId};
use crate::report::{Credit, Metrics, ResultKind, RowKey, Subject, WaitResult, WaitScope, quarter_hour_of};
use crate::state::rows::conversation::{Answer, Conversation, FirstWait, Responses, Stage, WaitEnd};

/// A starting point for measuring a customer's wait. Time spent snoozed or outside business hours does not count as
/// waiting, so the mark also stores how much such time had already accumulated.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WaitMark {
    at_ms: Millis,
    rested_ms: u64,
}

/// A wait for an agent's first reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Wait {
    /// The conversation's arrival time, from which first response time is measured. Snoozing the conversation does not
    /// reset it.
    came: WaitMark,
    /// The start of the current wait, or `None` while the conversation is snoozed.
    began: Option<WaitMark>,
}

/// A conversation's ongoing waits for a first reply: the customer's overall wait, and the wait in the current queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Waits {
    customer: Option<Wait>,
    queue: Option<Wait>,
    /// Whether an agent wrote to the customer in the current command. The flag is cleared at the end of the command, so
    /// it is never persisted.
    spoken: bool,
}

/// A compact in-memory form of [`Waits`] with the same serialization. A conversation in its first queue, the common
/// case, needs only one [`WaitMark`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Waits", into = "Waits")]
pub(crate) enum PackedWaits {
    None,
    Since(WaitMark),
    Other(Box<Waits>),
}

impl PackedWaits {
    fn get(&self) -> Waits {
        match self {
            Self::None => Waits::default(),
            Self::Since(mark) => Waits {
                customer: Wait::begin(None, *mark),
                queue: Wait::begin(None, *mark),
                spoken: false,
            },
            Self::Other(waits) => **waits,
        }
    }

    /// Records that an agent has written to the customer. The customer's wait for a first reply is then counted as
    /// answered when the command completes.
    pub(crate) fn end(&mut self) {
        let spoken = true;
        *self = Waits { spoken, ..self.get() }.into();
    }
}

impl From<Waits> for PackedWaits {
    fn from(waits: Waits) -> Self {
        let short = waits.queue.map_or(Self::None, |wait| Self::Since(wait.came));
        match short.get() == waits {
            true => short,
            false => Self::Other(Box::new(waits)),
        }
    }
}

impl From<PackedWaits> for Waits {
    fn from(stored: PackedWaits) -> Self {
        stored.get()
    }
}

/// Rounds a wait estimate up to whole seconds, with a minimum of one second, to match what customers are shown.
fn rounded_estimate(estimate_ms: u64) -> u64 {
    estimate_ms.div_ceil(1_000).max(1).saturating_mul(1_000)
}

impl Wait {
    fn begin(before: Option<Self>, now: WaitMark) -> Option<Self> {
        Some(Self {
            came: before.map_or(now, |before| before.came),
            began: Some(now),
        })
    }
}

impl WaitMark {
    fn now(row: &Conversation, at_ms: Millis) -> Self {
        let rested_ms = match row.responses() {
            Some(state) => at_ms.saturating_sub(state.stopwatch.people_ms),
            None => row.queueing().excluded_ms,
        };
        Self { at_ms, rested_ms }
    }

    /// Returns the wait until the stopwatch showed `people_ms`.
    fn until_reading(self, people_ms: u64) -> u64 {
        people_ms.saturating_add(self.rested_ms).saturating_sub(self.at_ms)
    }

    /// Returns the wait time from this starting point to `until_ms`, in log version 1. `excluded_ms` is the
    /// conversation's total time spent snoozed, closed or outside business hours.
    fn until(self, excluded_ms: u64, until_ms: Millis) -> u64 {
        let rested_ms = excluded_ms.saturating_sub(self.rested_ms);
        until_ms.saturating_sub(self.at_ms).saturating_sub(rested_ms)
    }
}

impl Conversation {
    /// Returns whether an agent has written to the customer since the conversation started or was reopened. For voice
    /// calls, an assignment counts as a reply.
    pub(crate) fn has_agent_reply(&self) -> bool {
        self.replied && (self.answered || self.responses().is_some())
    }

    /// Returns whether the conversation is a voice call or a callback, in which the agent speaks instead of writing.
    pub(crate) fn is_voice_call(&self) -> bool {
        self.channel.is_spoken() || self.callback().is_some()
    }

    /// Returns whether the customer is waiting for a first reply, either in a queue or from an assignee who has not
    /// written yet. A customer who is talking to a bot is not.
    pub(crate) fn awaits_first_reply(&self) -> bool {
        self.began_to_wait().is_some() && !(self.is_with_bot() && self.replied)
    }

    /// Returns whether the customer's wait across all queues is running.
    pub(crate) fn is_customer_waiting(&self) -> bool {
        self.waits().get().customer.is_some_and(|wait| wait.began.is_some())
    }

    /// Returns whether a response would end a wait, including one that a bot or a snooze has interrupted.
    pub(crate) fn has_open_wait(&self) -> bool {
        self.waits().get().queue.is_some()
    }

    fn began_to_wait(&self) -> Option<WaitMark> {
        self.waits().get().queue.and_then(|wait| wait.began)
    }

    /// Returns how long the customer will have waited in this queue if they abandon at `at_ms`, in milliseconds.
    /// Returns 0 if they are not waiting for a first reply.
    ///
    /// `closed_since_ms` is the time at which the queue closed, or `None` if it is open.
    pub(crate) fn unserved_wait_ms(&self, at_ms: Millis, closed_since_ms: Option<Millis>) -> u64 {
        let began = self.began_to_wait();
        began.map_or(0, |began| {
            self.wait_until_abandoned_ms(self, began, at_ms, closed_since_ms)
        })
    }

    /// Returns how long the customer waited before abandoning, in milliseconds. The wait normally ends at `at_ms`. It
    /// ends earlier if the queue closed, or if the customer disconnected and the conversation was put on hold.
    /// `current` is the same conversation, with its stopwatch at `at_ms`.
    fn wait_until_abandoned_ms(
        &self,
        current: &Self,
        began: WaitMark,
        at_ms: Millis,
        closed_since_ms: Option<Millis>,
    ) -> u64 {
        let gave_up_ms = self.absent_since_ms().filter(|_| self.held()).unwrap_or(at_ms);
        let closed_ms = closed_since_ms.filter(|_| self.in_queue()).unwrap_or(at_ms);
        match current.responses() {
            Some(state) => {
                let absent_ms = closed_ms.saturating_sub(gave_up_ms);
                began.until_reading(state.stopwatch.people_ms).saturating_sub(absent_ms)
            }
            None => began.until(self.queueing().excluded_ms, gave_up_ms.min(closed_ms)),
        }
    }

    /// Returns how long the customer has waited for the first reply, in milliseconds.
    pub(crate) fn unanswered_ms(&self, at_ms: Millis) -> u64 {
        let came = self.waits().get().customer.map(|wait| wait.came);
        let came = came.unwrap_or(WaitMark {
            at_ms: self.started_at_ms,
            rested_ms: 0,
        });
        came.until(self.queueing().excluded_ms, at_ms)
    }

    /// Returns the conversation's age in milliseconds, excluding time spent snoozed, closed or outside business hours.
    pub(crate) fn active_ms(&self, at_ms: Millis) -> u64 {
        if let Some(Responses { stopwatch, .. }) = self.responses() {
            return (stopwatch.people_ms + stopwatch.bot_ms + stopwatch.customer_ms).saturating_sub(self.started_at_ms);
        }
        let since_ms = at_ms.saturating_sub(self.started_at_ms);
        since_ms.saturating_sub(self.queueing().excluded_ms)
    }

    /// Returns whether the conversation is waiting in a queue or assigned to an agent.
    fn is_active_in_queue(&self) -> bool {
        self.in_queue() || self.owner().is_some()
    }
}

/// Selects whether a customer's wait is recorded in one queue's metrics or in the tenant-wide customer metrics.
#[derive(Clone, Copy)]
enum RowScope {
    Queue(Option<QueueId>),
    Customers,
}

impl RowScope {
    fn key(self, row: &Conversation, at_ms: Millis) -> RowKey {
        let (quarter_ms, channel) = (quarter_hour_of(at_ms), row.reported_channel().clone());
        let subject = match self {
            Self::Queue(queue) => Subject::Visits { queue, channel },
            Self::Customers => Subject::Customers { channel },
        };
        RowKey { quarter_ms, subject }
    }
}

impl ReportFold<'_> {
    pub(super) fn waits(&mut self, before: Option<&Conversation>, row: &mut Conversation) {
        let mut waits = row.waits().get();
        let spoken = std::mem::take(&mut waits.spoken);
        let answers = self.changes.answers.iter().filter(|(id, _)| *id == row.id);
        let answers: Vec<Answer> = answers.map(|(_, answer)| *answer).collect();
        let mut finished = None;
        // A macro can reply and then move the conversation, which begins another wait.
        let has_moved_on = answers.first().is_some_and(|answer| answer.credit.queue != row.queue);
        if !has_moved_on {
            self.begin(before, row, &mut waits);
        }
        self.inherit(row, &mut waits);
        if let Some(answer) = answers.first() {
            finished = self.end_answered(row, &waits, answer.credit, |began| {
                began.until_reading(answer.picked_up_ms)
            });
            if let Some(reply_ms) = answer.first_response_ms {
                self.count_first_response(row, answer.credit, reply_ms);
                let end = WaitEnd::Answered {
                    reply_ms: Some(reply_ms),
                };
                finished = finished.map(|wait| FirstWait { end, ..wait });
            }
            waits = Waits::default();
            if has_moved_on {
                self.begin(before, row, &mut waits);
            }
        } else if row.responses().is_none() && (spoken || (row.is_voice_call() && row.owner().is_some())) {
            finished = self.end_answered_in_version_1(before, row, &waits, spoken);
            (waits.customer, waits.queue) = (None, None);
        }
        if row.stage == Stage::Scheduled {
            if waits.customer.is_some_and(|wait| wait.began.is_some()) {
                row.record_result(self.at_ms, row.credit(), ResultKind::WaitSnoozed);
            }
            for (of, wait) in [
                (RowScope::Queue(row.queue), &mut waits.queue),
                (RowScope::Customers, &mut waits.customer),
            ] {
                if let Some(began) = wait.as_mut().and_then(|wait| wait.began.take()) {
                    self.book_wait(of, row, began.at_ms, |row| row.visits.snoozed += 1);
                }
            }
        } else if !row.is_active_in_queue() {
            finished = finished.or(self.end_unanswered(before, row, &waits));
            (waits.customer, waits.queue) = (None, None);
        }
        // A conversation that a bot closed can still have a first wait for a person.
        let is_replaced = |wait: FirstWait| wait.end == WaitEnd::Canceled && row.responses().is_some();
        if finished.is_some() && row.service.first_wait.is_none_or(is_replaced) {
            row.service.first_wait = finished;
        }
        if waits != row.waits().get() {
            row.update_waits(|stored| *stored = waits.into());
        }
    }

    /// Counts the arrival of an imported conversation whose customer is still waiting for a first reply.
    pub(super) fn begin_past_wait(&mut self, row: &mut Conversation) {
        let at_ms = row.started_at_ms;
        for scope in [RowScope::Queue(row.queue), RowScope::Customers] {
            self.book_wait(scope, row, at_ms, |sum| sum.visits.arrived += 1);
        }
        row.update_waits(|waits| *waits = PackedWaits::Since(WaitMark { at_ms, rested_ms: 0 }));
    }

    /// Starts measuring the wait for a first reply if the conversation has just entered a queue or moved to a different
    /// one.
    fn begin(&mut self, before: Option<&Conversation>, row: &Conversation, waits: &mut Waits) {
        // An imported conversation has been counted at its original time.
        if before.is_none()
            && self
                .events
                .iter()
                .any(|event| matches!(event, Event::ImportedOpen { .. }))
        {
            return;
        }
        // Counting an outbound call as answered at once would inflate the service level.
        if before.is_none() && row.is_outbound_call() && row.owner().is_some() {
            return;
        }
        // An undo restored the waits that closing had canceled.
        if waits.queue.is_some() && before.is_some_and(|before| !before.open()) {
            return;
        }
        // Staff reopened or moved an answered conversation, so the customer is not waiting for a first reply.
        let is_continued =
            |before: &Conversation| !before.open() || (row.owner().is_some() && before.epoch == row.epoch);
        if row.has_agent_reply() && waits.queue.is_none() && before.is_some_and(is_continued) {
            return;
        }
        // The customer of an outbound conversation is not waiting, and arrives with their first message.
        let owes_nothing = row.responses().is_some_and(|state| state.owed.is_none());
        if owes_nothing && !row.replied {
            return;
        }
        let (now, was) = (
            WaitMark::now(row, self.at_ms),
            before.filter(|before| before.is_active_in_queue() && (owes_nothing || !before.is_unasked())),
        );
        let moved_on = was.filter(|was| was.queue != row.queue);
        // A bot that hands off after a person has responded begins another wait.
        let is_handed_back =
            waits.queue.is_none() && was.is_some_and(|was| was.is_with_bot() && was.owner() != row.owner());
        if let (Some(was), Some(began)) = (moved_on, waits.queue.and_then(|wait| wait.began)) {
            self.book_wait(RowScope::Queue(was.queue), row, began.at_ms, |row| {
                row.visits.moved_out += 1
            });
            self.book_wait(RowScope::Queue(row.queue), row, now.at_ms, |row| {
                row.visits.moved_in += 1
            });
            waits.queue = Wait::begin(None, now);
        } else if row.is_active_in_queue() && (was.is_none() || moved_on.is_some() || is_handed_back) {
            self.book_wait(RowScope::Queue(row.queue), row, now.at_ms, |row| {
                row.visits.arrived += 1
            });
            let here_before = waits
                .queue
                .filter(|_| before.is_some_and(|before| before.queue == row.queue));
            waits.queue = Wait::begin(here_before, now);
        }
        let has_agent_reply = before.is_some_and(|before| before.open() && before.has_agent_reply());
        if row.is_active_in_queue() && was.is_none() && !has_agent_reply {
            self.book_wait(RowScope::Customers, row, now.at_ms, |row| row.visits.arrived += 1);
            waits.customer = Wait::begin(waits.customer, now);
        }
    }

    /// Continues the waits of a merge's source in its target, which keeps the longer of each. The source's own count as
    /// canceled, so a long wait would otherwise vanish from the service level.
    fn inherit(&mut self, row: &mut Conversation, waits: &mut Waits) {
        let reading = |row: &Conversation| row.responses().map(|state| state.stopwatch.people_ms);
        let merge = self.changes.merge.as_ref().filter(|(target, _)| *target == row.id);
        let source = merge.map(|(_, source)| (source.waits().get(), reading(source)));
        let (Some((source, Some(theirs))), Some(ours)) = (source, reading(row).filter(|_| row.is_active_in_queue()))
        else {
            return;
        };
        let (now, began) = (WaitMark::now(row, self.at_ms), |wait: Option<Wait>| wait?.began);
        let own = [waits.customer, waits.queue].into_iter().filter_map(began);
        let own_ms = own.map(|mark| mark.until_reading(ours)).max().unwrap_or(0);
        for (scope, wait, source) in [
            (RowScope::Customers, &mut waits.customer, source.customer),
            (RowScope::Queue(row.queue), &mut waits.queue, source.queue),
        ] {
            let Some(source) = began(source) else { continue };
            if began(*wait).is_none() {
                self.book_wait(scope, row, now.at_ms, |row| row.visits.arrived += 1);
                *wait = Wait::begin(*wait, now);
            }
            if let Some(mark) = wait.as_mut().and_then(|wait| wait.began.as_mut()) {
                mark.rested_ms += source.until_reading(theirs).saturating_sub(mark.until_reading(ours));
            }
        }
        // An assignment picks up a wait no earlier than it began. The time between them would shorten the inherited wait.
        let is_with_bot = row.is_with_bot();
        if let Some(state) = row.responses_mut().filter(|_| !is_with_bot) {
            state.assigned_ms = state.assigned_ms.max(ours.saturating_sub(own_ms));
        }
    }

    /// Counts the waits as answered. `waited` returns the duration of the wait that began at a mark. Returns the
    /// customer's wait across all queues, if there was one.
    fn end_answered(
        &mut self,
        row: &mut Conversation,
        waits: &Waits,
        credit: Credit,
        waited: impl Fn(WaitMark) -> u64,
    ) -> Option<FirstWait> {
        let [in_queue, overall] = self.results(waits, credit.queue, true, waited);
        let add = |wait: WaitResult| {
            move |metrics: &mut Metrics| {
                metrics.visits.answered += 1;
                metrics.visits.answered_within += u64::from(wait.within_target);
                metrics.visits.answered_wait_ms += wait.waited_ms;
                metrics.wait_max_ms = metrics.wait_max_ms.max(wait.waited_ms);
                metrics.waits.record(wait.waited_ms);
            }
        };
        if let Some(wait) = in_queue {
            let (queue, waited_ms) = (credit.queue, wait.waited_ms);
            self.book_wait(RowScope::Queue(queue), row, wait.began_ms, add(wait));
            if let Some(agent) = credit.agent {
                if let Some(queue) = queue {
                    self.emitted.push(Event::Answered {
                        conversation: row.id,
                        queue,
                        agent,
                        waited_ms,
                    });
                }
                let channel = row.reported_channel().clone();
                self.book(
                    quarter_hour_of(self.at_ms),
                    Subject::Agent { agent, channel },
                    add(wait),
                );
            }
            if let Some(estimate) = row.notes.explanation.as_ref().and_then(|why| why.estimate) {
                let channel = row.reported_channel().clone();
                self.book(
                    quarter_hour_of(wait.began_ms),
                    Subject::Queue { queue, channel },
                    |metrics| {
                        metrics.visits.estimated += 1;
                        metrics.visits.within_p50 += u64::from(waited_ms <= rounded_estimate(estimate.p50_ms));
                        metrics.visits.within_p90 += u64::from(waited_ms <= rounded_estimate(estimate.p90_ms));
                    },
                );
            }
            self.learn_wait(queue, waited_ms, false);
        }
        self.record_waits(row, credit, [in_queue, overall]);
        let wait = overall?;
        self.book_wait(RowScope::Customers, row, wait.began_ms, add(wait));
        Some(FirstWait {
            waited_ms: wait.waited_ms,
            within_target: wait.within_target,
            end: WaitEnd::Answered { reply_ms: None },
        })
    }

    /// Returns the results of the wait in the queue and of the customer's wait, if they are running.
    fn results(
        &self,
        waits: &Waits,
        queue: Option<QueueId>,
        is_answered: bool,
        waited: impl Fn(WaitMark) -> u64,
    ) -> [Option<WaitResult>; 2] {
        [(waits.queue, WaitScope::Queue), (waits.customer, WaitScope::Customer)].map(|(wait, scope)| {
            let began = wait?.began?;
            let waited_ms = waited(began);
            Some(WaitResult {
                began_ms: began.at_ms,
                waited_ms,
                is_answered,
                within_target: waited_ms <= self.target_ms(queue),
                scope,
            })
        })
    }

    fn record_waits(&self, row: &mut Conversation, credit: Credit, mut waits: [Option<WaitResult>; 2]) {
        let scope = WaitScope::Both;
        if let [Some(in_queue), Some(overall)] = waits.map(|wait| wait.map(|wait| WaitResult { scope, ..wait }))
            && in_queue == overall
        {
            waits = [Some(overall), None];
        }
        for wait in waits.into_iter().flatten() {
            row.record_result(self.at_ms, credit, ResultKind::Wait(wait));
        }
    }

    fn count_first_response(&mut self, row: &Conversation, credit: Credit, reply_ms: u64) {
        self.count_reply(row, RowScope::Queue(credit.queue), credit.agent, reply_ms);
        self.count_reply(row, RowScope::Customers, None, reply_ms);
    }

    fn count_reply(&mut self, row: &Conversation, of: RowScope, agent: Option<AgentId>, reply_ms: u64) {
        let add = |metrics: &mut Metrics| {
            metrics.work.replied += 1;
            metrics.work.first_reply_ms += reply_ms;
            metrics.first_replies.record(reply_ms);
        };
        self.book_wait(of, row, self.at_ms, add);
        if let Some(agent) = agent {
            let channel = row.reported_channel().clone();
            self.book(quarter_hour_of(self.at_ms), Subject::Agent { agent, channel }, add);
        }
    }

    /// Counts an answer as log version 1 does, where each wait has its own first reply. `spoken` is true if the agent
    /// wrote a message, and false if they answered a call.
    fn end_answered_in_version_1(
        &mut self,
        before: Option<&Conversation>,
        row: &mut Conversation,
        waits: &Waits,
        spoken: bool,
    ) -> Option<FirstWait> {
        // A macro can reply and then resolve or reassign the conversation in the same command.
        let macro_user = self.macro_user(row.id);
        let assigned = before
            .filter(|before| macro_user.is_some() && before.owner() == macro_user)
            .unwrap_or(row);
        // A snooze after the assignment must not shorten the wait before it.
        let met_ms = (assigned.stage.assigned_at_ms())
            .map_or(self.at_ms, |at_ms| at_ms.saturating_add(assigned.service.snoozed_ms));
        let (agent, queue, excluded_ms) = (macro_user.or(row.owner()), row.queue, row.queueing().excluded_ms);
        let finished = self.end_answered(row, waits, Credit { agent, queue }, |began| {
            began.until(excluded_ms, met_ms)
        });
        let mut reply_ms = None;
        for (of, wait, agent) in [
            (RowScope::Queue(queue), waits.queue, agent),
            (RowScope::Customers, waits.customer, None),
        ] {
            let wait = wait.filter(|wait| spoken && wait.began.is_some());
            reply_ms = wait.map(|wait| wait.came.until(excluded_ms, self.at_ms));
            if let Some(reply_ms) = reply_ms {
                self.count_reply(row, of, agent, reply_ms);
            }
        }
        let end = WaitEnd::Answered { reply_ms };
        finished.map(|wait| FirstWait { end, ..wait })
    }

    fn end_unanswered(
        &mut self,
        before: Option<&Conversation>,
        row: &mut Conversation,
        waits: &Waits,
    ) -> Option<FirstWait> {
        let outcome = self.outcome(row);
        let short = outcome == Some(CloseOutcome::ShortAbandoned);
        let gave_up = short || outcome == Some(CloseOutcome::Abandoned);
        let (at_ms, queue, closed_since_ms) = (self.at_ms, row.queue, self.closed_since_ms(row.queue));
        let waited = |began| (before.unwrap_or(row)).wait_until_abandoned_ms(row, began, at_ms, closed_since_ms);
        let [in_queue, overall] = self.results(waits, queue, false, waited);
        for (of, wait) in [(RowScope::Queue(queue), in_queue), (RowScope::Customers, overall)] {
            let Some(wait) = wait else { continue };
            self.book_wait(of, row, wait.began_ms, |metrics| {
                if !gave_up {
                    metrics.visits.canceled += 1;
                    return;
                }
                metrics.visits.abandoned += 1;
                metrics.visits.abandoned_within += u64::from(wait.within_target);
                metrics.visits.short_abandoned += u64::from(short);
                metrics.visits.abandoned_wait_ms += wait.waited_ms;
                metrics.wait_max_ms = metrics.wait_max_ms.max(wait.waited_ms);
            });
        }
        if !gave_up {
            if overall.is_some() {
                row.record_result(at_ms, row.credit(), ResultKind::WaitCanceled);
            }
            return overall.map(|_| FirstWait {
                waited_ms: 0,
                within_target: false,
                end: WaitEnd::Canceled,
            });
        }
        if let Some(wait) = in_queue {
            self.learn_wait(queue, wait.waited_ms, true);
        }
        self.record_waits(row, Credit { agent: None, queue }, [in_queue, overall]);
        overall.map(|wait| FirstWait {
            waited_ms: wait.waited_ms,
            within_target: wait.within_target,
            end: WaitEnd::Abandoned { short },
        })
    }

    /// Continues waits that were counted as canceled. If that count has left memory, the conversation counts as a second
    /// arrival. Log version 1 then also restarts its wait.
    pub(super) fn restore_waits(&mut self, row: &mut Conversation, waits: &Waits) {
        let keys: Vec<RowKey> = [
            (RowScope::Queue(row.queue), waits.queue),
            (RowScope::Customers, waits.customer),
        ]
        .into_iter()
        .filter_map(|(of, wait)| Some(of.key(row, wait?.began?.at_ms)))
        .collect();
        let rows = &mut self.report.rows;
        let is_counted = |key: &RowKey| rows.get(key).is_some_and(|metrics| metrics.visits.canceled > 0);
        if keys.is_empty() || (row.responses().is_none() && !keys.iter().all(is_counted)) {
            return;
        }
        if (keys.iter()).any(|key| matches!(key.subject, Subject::Customers { .. }) && is_counted(key)) {
            row.record_result(self.at_ms, row.credit(), ResultKind::WaitResumed);
        }
        for key in keys {
            rows.change(key, |metrics| match metrics.visits.canceled {
                0 => metrics.visits.arrived += 1,
                _ => metrics.visits.canceled -= 1,
            });
        }
        if waits.customer.is_some() {
            row.service.first_wait = row.service.first_wait.filter(|wait| wait.end != WaitEnd::Canceled);
        }
        row.update_waits(|stored| *stored = (*waits).into());
    }

    fn book_wait(&mut self, of: RowScope, row: &Conversation, at_ms: Millis, add: impl FnOnce(&mut Metrics)) {
        self.report.rows.change(of.key(row, at_ms), add);
    }
}
