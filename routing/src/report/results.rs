//! The results of one conversation, each recorded when it happens.
//!
//! The interval KPIs count a result at that moment, and the reports on conversations read it later, so both show the
//! same numbers. A merge, transfer, reopening or undo adds results and changes none.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::ids::{AgentId, Millis, QueueId};
use crate::limits::RESULTS_MAX;
use crate::report::quarter_hour_of;
use crate::sla::SlaMetric;

/// The agent and the queue for which a result counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credit {
    /// The person who responded, or else the assignee.
    pub agent: Option<AgentId>,
    /// The conversation's queue at the time.
    pub queue: Option<QueueId>,
}

/// The reports in which a wait counts. The two differ after a move to another queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WaitScope {
    /// The customer's wait across all queues, which counts in the tenant's totals.
    Customer,
    /// The wait in one queue, which counts for that queue and for the agent.
    Queue,
    /// Both waits, which were the same.
    Both,
}

/// A finished wait for a person.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WaitResult {
    /// The start of the wait, in Unix milliseconds.
    pub began_ms: Millis,
    /// The business time until a person picked the conversation up or the customer gave up, in milliseconds.
    pub waited_ms: u64,
    /// Whether a person responded. Otherwise the customer gave up.
    pub is_answered: bool,
    /// Whether the wait was no longer than the queue's `sla_threshold_ms`.
    pub within_target: bool,
    /// The reports in which the wait counts.
    pub scope: WaitScope,
}

/// What happened. Durations are in milliseconds. Except for handling, they count only the queue's business hours.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ResultKind {
    /// A wait ended with an answer, or was abandoned.
    Wait(WaitResult),
    /// A person responded for the first time, after the response had been owed for this long.
    FirstResponse(u64),
    /// A person gave later responses. Those of one reporting interval share a result.
    NextResponses {
        /// The number of responses.
        count: u32,
        /// The sum of the times for which they had been owed.
        total_ms: u64,
    },
    /// A bot handed off after it had the conversation for this long.
    BotTime(u64),
    /// An SLA target was met or breached. An equal result is recorded only once.
    Sla {
        /// The target.
        metric: SlaMetric,
        /// Whether the target was met.
        is_met: bool,
        /// The name of the policy that set the target.
        policy: String,
    },
    /// An assignment ended.
    Handling {
        /// The time for which the conversation was active.
        talk_ms: u64,
        /// The time for which it was paused.
        hold_ms: u64,
        /// The time in wrap-up.
        wrap_ms: u64,
        /// Whether the agent finished by closing or transferring the conversation.
        is_handled: bool,
        /// Whether the agent is a bot. A bot's time does not count for the queue.
        is_bot: bool,
    },
    /// The conversation was closed, other than as spam or a duplicate.
    Closure {
        /// The time since its start, if it was resolved.
        resolution_ms: Option<u64>,
        /// Whether a person or a bot had replied.
        has_reply: bool,
    },
    /// Staff undid a closure.
    Undo {
        /// Whether the latest [`Self::Closure`] no longer counts.
        closure: bool,
        /// Whether the latest [`Self::Handling`] no longer counts as handled.
        handling: bool,
    },
    /// The customer came back to the conversation after it was closed.
    Return,
    /// The customer gave a rating from 1 to 5, in the chat or in a survey. It replaces an earlier one of the same agent.
    Rating(u8),
    /// The customer's wait ended without an answer, although they had not given up.
    WaitCanceled,
    /// An undo continued the wait that was canceled last.
    WaitResumed,
    /// A snooze ended the customer's wait.
    WaitSnoozed,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Recorded {
    at_ms: Millis,
    /// An index into [`Results::credits`]. Most conversations have one or two, and many results.
    credit: u16,
    kind: ResultKind,
}

/// A conversation's first [`RESULTS_MAX`] results, in order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Results {
    /// Each credit with the conversation's team at the time.
    credits: Vec<(Credit, Option<String>)>,
    recorded: Vec<Recorded>,
}

impl Results {
    /// Returns each result with its time in Unix milliseconds and its credit.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (Millis, Credit, &ResultKind)> {
        self.with_teams().map(|(result, _)| result)
    }

    /// Works like [`Self::iter`], and adds the team that had the conversation at the time.
    pub fn with_teams(&self) -> impl DoubleEndedIterator<Item = ((Millis, Credit, &ResultKind), Option<&str>)> {
        self.recorded.iter().map(|one| {
            let known = self.credits.get(usize::from(one.credit));
            let (credit, team) = known.map_or_else(Default::default, |(credit, team)| (*credit, team.as_deref()));
            ((one.at_ms, credit, &one.kind), team)
        })
    }

    /// Returns the latest rating of each agent, with its time in Unix milliseconds and its credit. The newest comes first.
    pub fn ratings(&self) -> impl Iterator<Item = (Millis, Credit, u8)> {
        let mut rated = BTreeSet::new();
        self.iter().rev().filter_map(move |(at_ms, credit, kind)| match kind {
            ResultKind::Rating(stars) if rated.insert(credit.agent) => Some((at_ms, credit, *stars)),
            _ => None,
        })
    }

    /// Adds a result, which counts for `credit` and `team`.
    pub fn record(&mut self, at_ms: Millis, credit: Credit, team: Option<&str>, kind: ResultKind) {
        let known = (self.credits.iter()).position(|other| (other.0, other.1.as_deref()) == (credit, team));
        let index = known.unwrap_or(self.credits.len()) as u16;
        let is_full = self.recorded.len() >= RESULTS_MAX;
        let mut earlier = self.recorded.iter_mut().rev().filter(|one| one.credit == index);
        match &kind {
            ResultKind::Sla { .. } if earlier.any(|one| one.kind == kind) => return,
            ResultKind::NextResponses { count, total_ms } => {
                for one in earlier.take_while(|one| is_full || quarter_hour_of(one.at_ms) == quarter_hour_of(at_ms)) {
                    if let ResultKind::NextResponses {
                        count: counted,
                        total_ms: sum_ms,
                    } = &mut one.kind
                    {
                        (*counted, *sum_ms) = (counted.saturating_add(*count), sum_ms.saturating_add(*total_ms));
                        return;
                    }
                }
            }
            _ => {}
        }
        if is_full {
            return;
        }
        if known.is_none() {
            self.credits.push((credit, team.map(str::to_owned)));
        }
        let credit = index;
        self.recorded.push(Recorded { at_ms, credit, kind });
    }

    /// Returns the results that count, which are those that no [`ResultKind::Undo`] has taken back.
    #[must_use]
    pub fn counted(&self) -> Self {
        let mut recorded: Vec<Recorded> = Vec::with_capacity(self.recorded.len());
        for one in &self.recorded {
            let ResultKind::Undo { closure, handling } = one.kind else {
                recorded.push(one.clone());
                continue;
            };
            let is_closure = |one: &Recorded| matches!(one.kind, ResultKind::Closure { .. });
            if let Some(index) = recorded.iter().rposition(is_closure).filter(|_| closure) {
                recorded.remove(index);
            }
            let handled = recorded.iter_mut().rev().find_map(|one| match &mut one.kind {
                ResultKind::Handling { is_handled, .. } => Some(is_handled),
                _ => None,
            });
            if let Some(is_handled) = handled.filter(|_| handling) {
                *is_handled = false;
            }
        }
        let credits = self.credits.clone();
        Self { credits, recorded }
    }
}
