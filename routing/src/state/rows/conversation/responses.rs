//! The response that a conversation owes, the stopwatch that times it, and the results. See [`crate::response`].
//!
//! From log version 2, a row gets its [`Responses`] when a command first changes it. Under version 1 it has none, so
//! code that finds none behaves as release 1.0 did.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Alarm, Conversation, Stage, WaitEnd};
use crate::event::CloseOutcome;
use crate::helpdesk::ConversationStatus;
use crate::ids::{AgentId, CalendarId, Millis};
use crate::report::{Credit, ResultKind, Results, WaitResult, WaitScope};
use crate::sla::SlaMetric;
use crate::state::rows::sla::OwedResponse;
use crate::util::known_bugs;

/// Whose time is passing in a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Turn {
    /// The conversation is open, and is queued or with a person.
    People,
    Bot,
    /// A person has set it to pending.
    Customer,
    /// It is snoozed or closed.
    Nobody,
}

/// Measures the business time of a conversation's queue, by whose turn it was. Every wait, response time and resolution
/// time is the difference of two readings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Stopwatch {
    pub turn: Turn,
    pub calendar: Option<CalendarId>,
    /// The calendar's total business time at the last reading.
    pub business_ms: u64,
    /// The conversation's start time plus the people's time, so it equals the Unix time until the first interruption.
    pub people_ms: u64,
    pub bot_ms: u64,
    pub customer_ms: u64,
}

impl Stopwatch {
    /// Counts the time until the calendar's total is `business_ms`.
    pub(crate) fn advance(&mut self, business_ms: u64) {
        let elapsed_ms = business_ms.saturating_sub(std::mem::replace(&mut self.business_ms, business_ms));
        let total_ms = match self.turn {
            Turn::People => &mut self.people_ms,
            Turn::Bot => &mut self.bot_ms,
            Turn::Customer => &mut self.customer_ms,
            Turn::Nobody => return,
        };
        *total_ms = total_ms.saturating_add(elapsed_ms);
    }
}

/// The moment since which a person has owed a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OwedSince {
    pub at_ms: Millis,
    /// [`Stopwatch::people_ms`] at that moment.
    pub people_ms: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Responses {
    pub stopwatch: Stopwatch,
    /// It is kept while a bot has the conversation or it is closed, but the people's time then stands still.
    pub owed: Option<OwedSince>,
    /// Whether the customer has written since the last response of a person.
    pub has_message: bool,
    /// Whether only a bot has replied since the conversation started or the customer came back.
    pub has_only_bot_reply: bool,
    /// The stopwatch at the latest assignment: `bot_ms` if it was to a bot, and otherwise `people_ms`.
    pub assigned_ms: u64,
    pub results: Option<Arc<Results>>,
}

/// A person's response, as the interval KPIs need it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Answer {
    pub credit: Credit,
    /// [`Stopwatch::people_ms`] at the assignment, or at the response if no person was assigned.
    pub picked_up_ms: u64,
    pub first_response_ms: Option<u64>,
}

/// A change to a customer's rating, as the interval KPIs need it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rating {
    /// The rating that counts from now on.
    pub added: Option<(Credit, u8)>,
    /// The rating that no longer counts, because it was replaced or excluded.
    pub retracted: Option<(Credit, u8)>,
}

impl Responses {
    /// Derives the state at `at_ms` from the fields of log version 1. The caller sets the turn and the calendar.
    /// `closed_since_ms` is the time at which the queue closed, if it is closed.
    pub(crate) fn derive(row: &Conversation, at_ms: Millis, closed_since_ms: Option<Millis>) -> Self {
        // Version 1 deducts an interruption only when it ends.
        let closed_ms = closed_since_ms.filter(|_| row.in_queue());
        let stopped_ms = (row.service.ended_at_ms.or(row.queueing().snoozed_since_ms))
            .or(row.triage().snooze.map(|snooze| snooze.since_ms))
            .or(closed_ms.map(|closed_ms| closed_ms.max(row.queue_since_ms)))
            .unwrap_or(at_ms);
        let people_ms = stopped_ms.saturating_sub(row.queueing().excluded_ms);
        let since = |since_ms: Millis| people_ms.saturating_sub(stopped_ms.saturating_sub(since_ms));
        let message_ms = row.tracking.activity.customer_message_ms;
        let owed = match row.tracking.extended.owed {
            // A campaign's message and a quarantined email begin closed, without an outcome.
            OwedResponse::First if row.open() || row.service.outcome.is_some() => {
                Some((row.started_at_ms, row.started_at_ms))
            }
            OwedResponse::Next => {
                let since_ms = message_ms.max(row.started_at_ms);
                Some((since_ms, since(since_ms)))
            }
            OwedResponse::First | OwedResponse::Nothing => None,
        };
        let assigned_at_ms = row.stage.assigned_at_ms();
        let results = row.results_of_version_1();
        Self {
            stopwatch: Stopwatch {
                turn: Turn::People,
                calendar: None,
                business_ms: at_ms,
                people_ms,
                bot_ms: 0,
                customer_ms: 0,
            },
            owed: owed.map(|(at_ms, people_ms)| OwedSince { at_ms, people_ms }),
            has_message: row.awaiting_reply || (owed.is_some() && message_ms > 0),
            has_only_bot_reply: row.has_agent_reply() && row.tracking.extended.owed == OwedResponse::First,
            assigned_ms: assigned_at_ms.map_or(0, |at_ms| since(at_ms.saturating_add(row.service.snoozed_ms))),
            results: (results != Results::default()).then(|| Arc::new(results)),
        }
    }

    /// Returns the people's time for which the response has been owed, in milliseconds.
    pub(crate) fn owed_ms(&self) -> Option<u64> {
        Some(self.stopwatch.people_ms.saturating_sub(self.owed?.people_ms))
    }
}

impl Conversation {
    pub(crate) fn responses(&self) -> Option<&Responses> {
        self.extension().responses.as_ref()
    }

    pub(crate) fn responses_mut(&mut self) -> Option<&mut Responses> {
        self.responses()?;
        self.extension_mut().responses.as_mut()
    }

    /// Returns whose time is passing. `is_bot` tells whether the assignee is a bot.
    pub(crate) fn turn(&self, is_bot: bool) -> Turn {
        match self.status() {
            ConversationStatus::Resolved | ConversationStatus::Snoozed => Turn::Nobody,
            _ if is_bot => Turn::Bot,
            ConversationStatus::Pending => Turn::Customer,
            ConversationStatus::Open => Turn::People,
        }
    }

    /// Returns whether a bot had the conversation after the previous command. It is always `false` in version 1.
    pub(crate) fn is_with_bot(&self) -> bool {
        self.responses().is_some_and(|state| state.stopwatch.turn == Turn::Bot)
    }

    /// Returns the time since which a person has owed the customer a response. It is always `None` in version 1.
    pub(crate) fn owed_since_ms(&self) -> Option<Millis> {
        let owed = self.responses()?.owed.filter(|_| self.open() && !self.is_with_bot());
        Some(owed?.at_ms)
    }

    /// Returns whether a program started the conversation, and neither the customer nor anyone else has written since.
    pub(crate) fn is_unasked(&self) -> bool {
        let is_first = self.tracking.extended.owed == OwedResponse::First && !self.replied;
        is_first && self.responses().is_some_and(|state| state.owed.is_none())
    }

    /// Returns the agent and the queue for a result that happens now.
    pub(crate) fn credit(&self) -> Credit {
        let (agent, queue) = (self.assignee(), self.queue);
        Credit { agent, queue }
    }

    /// Records that a person owes the customer a response from `at_ms` on, unless they already do.
    pub(crate) fn owe_response(&mut self, at_ms: Millis) {
        if self.tracking.extended.owed == OwedResponse::Nothing {
            self.tracking.extended.owed = OwedResponse::Next;
        }
        let has_message = self.awaiting_reply;
        if let Some(state) = self.responses_mut() {
            let people_ms = state.stopwatch.people_ms;
            state.owed.get_or_insert(OwedSince { at_ms, people_ms });
            state.has_message |= has_message;
        }
    }

    /// Records that a person has responded, and how long that took unless `is_spoken`. `agent` is `None` if they used the
    /// messaging service's own app. Returns `None` in version 1, where only SLAs count the response.
    pub(crate) fn record_response(&mut self, agent: Option<AgentId>, is_spoken: bool, at_ms: Millis) -> Option<Answer> {
        let is_first =
            std::mem::replace(&mut self.tracking.extended.owed, OwedResponse::Nothing) == OwedResponse::First;
        let (credit, is_assigned) = (Credit { agent, ..self.credit() }, self.owner().is_some());
        let state = self.responses_mut()?;
        // Release 1.0 recorded a bot's reply as the first response, and that result stays.
        let is_recorded =
            |results: &Results| (results.iter()).any(|(.., kind)| matches!(kind, ResultKind::FirstResponse(_)));
        let is_first = is_first && !state.results.as_deref().is_some_and(is_recorded);
        let owed_ms = state.owed_ms().filter(|_| !is_spoken);
        let picked_up_ms = match is_assigned && state.stopwatch.turn != Turn::Bot {
            true => state.assigned_ms,
            false => state.stopwatch.people_ms,
        };
        (state.owed, state.has_message, state.has_only_bot_reply) = (None, false, false);
        self.awaiting_reply = false;
        self.clear_alarm(Alarm::NoReply);
        match owed_ms {
            Some(owed_ms) if is_first => self.record_result(at_ms, credit, ResultKind::FirstResponse(owed_ms)),
            Some(total_ms) => self.record_result(at_ms, credit, ResultKind::NextResponses { count: 1, total_ms }),
            None => {}
        }
        Some(Answer {
            credit,
            picked_up_ms,
            first_response_ms: owed_ms.filter(|_| is_first),
        })
    }

    /// Adds a result that counts for the conversation's team. Does nothing in version 1.
    pub(crate) fn record_result(&mut self, at_ms: Millis, credit: Credit, kind: ResultKind) {
        let team = self.triage().team.clone();
        self.record_result_for(team.as_deref(), at_ms, credit, kind);
    }

    pub(crate) fn record_result_for(&mut self, team: Option<&str>, at_ms: Millis, credit: Credit, kind: ResultKind) {
        if let Some(state) = self.responses_mut() {
            Arc::make_mut(state.results.get_or_insert_default()).record(at_ms, credit, team, kind);
        }
    }

    /// Returns the results that count in reports.
    pub(crate) fn results(&self) -> Results {
        match self.responses() {
            // Injected bug, used to verify the tests.
            _ if self.triage().merged_into.is_some() && known_bugs::is_injected("routing::merge_drops_results") => {
                Results::default()
            }
            Some(state) => state.results.as_deref().map(Results::counted).unwrap_or_default(),
            None => self.results_of_version_1(),
        }
    }

    /// Returns the results as release 1.0 reported them. It did not record who answered, so that agent is `None`.
    fn results_of_version_1(&self) -> Results {
        let (mut results, service, started_ms) = (Results::default(), &*self.service, self.started_at_ms);
        if self.triage().spam || self.triage().merged_into.is_some() {
            return results;
        }
        let team = self.triage().team.as_deref();
        let credit = Credit {
            agent: self.assignee().or(self.offers.last_agent),
            queue: self.queue,
        };
        if let Some(wait) = service.first_wait.filter(|wait| wait.end != WaitEnd::Canceled) {
            let is_answered = matches!(wait.end, WaitEnd::Answered { .. });
            let agent = credit.agent.filter(|_| !is_answered);
            let result = WaitResult {
                began_ms: started_ms,
                waited_ms: wait.waited_ms,
                is_answered,
                within_target: wait.within_target,
                scope: WaitScope::Both,
            };
            results.record(started_ms, Credit { agent, ..credit }, team, ResultKind::Wait(result));
            if let WaitEnd::Answered { reply_ms: Some(ms) } = wait.end {
                results.record(
                    started_ms,
                    Credit { agent, ..credit },
                    team,
                    ResultKind::FirstResponse(ms),
                );
            }
        }
        for (sla, metric) in self
            .sla()
            .into_iter()
            .flat_map(|sla| SlaMetric::ALL.map(|one| (sla, one)))
        {
            if let Some(is_met) = sla.clock(metric).is_met() {
                let policy = sla.reported_policy().to_owned();
                let result = ResultKind::Sla { metric, is_met, policy };
                results.record(started_ms, credit, team, result);
            }
        }
        if let (Some(ended_ms), Some(outcome)) = (service.ended_at_ms, service.outcome) {
            if matches!(self.stage, Stage::Closed { .. }) && service.served_ms > 0 {
                let handling = ResultKind::Handling {
                    talk_ms: service.served_ms,
                    hold_ms: 0,
                    wrap_ms: 0,
                    is_handled: true,
                    is_bot: false,
                };
                results.record(ended_ms, credit, team, handling);
            }
            let is_resolved = self.resolved || outcome == CloseOutcome::Canceled;
            let closure = ResultKind::Closure {
                resolution_ms: is_resolved.then(|| self.active_ms(ended_ms)),
                has_reply: self.resolved && self.has_agent_reply(),
            };
            results.record(ended_ms, credit, team, closure);
        }
        if let Some(rating) = self.extras.as_ref().and_then(|extras| extras.rating) {
            results.record(started_ms, credit, team, ResultKind::Rating(rating));
        }
        results
    }
}
