//! Measures legs. A leg is the period during which one agent is assigned to a conversation, including wrap-up.

use serde::{Deserialize, Serialize};

use super::ReportFold;
use super::undo::HandledLeg;
use crate::command::Principal;
use crate::event::{EntryKind, Event, UnassignReason};
use crate::ids::{AgentId, ConversationId, Millis};
use crate::report::{Credit, Metrics, ResultKind, Subject, quarter_hour_of};
use crate::state::rows::conversation::{Conversation, Stage};

/// The measurements of the current agent's assignment (a leg), stored with the conversation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Leg {
    /// The time when this assignment's measurements were last updated, in Unix milliseconds.
    pub at_ms: Millis,
    /// The agent's running total of time per conversation (`Meter::attention`) at `at_ms`. Subtracting it from the
    /// current total gives this conversation's share of the agent's time since then.
    pub attention_then: u64,
    pub crowd_then_ms: u64,
    pub offline_then_ms: u64,
    /// The time that is not handle time: the agent was offline, or asynchronous work was pending or snoozed.
    pub excluded_ms: u64,
    pub talk_ms: u64,
    pub hold_ms: u64,
    pub wrap_ms: u64,
    /// The conversation's share of the agent's time, in units of 1/[`crate::report::ATTENTION_ONE`] ms.
    pub attention: u64,
    /// The number of conversations that the agent was handling, summed over each millisecond in which this one was not
    /// paused. Dividing it by the unpaused time gives the average concurrency.
    pub crowd_ms: u64,
}

/// The reason that an agent's assignment ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LegEnd {
    Handled,
    TransferredCold,
    TransferredWarm,
    Requeued,
    Reassigned,
    Snoozed,
}

fn owner(row: Option<&Conversation>) -> Option<(AgentId, Millis)> {
    match row?.stage {
        Stage::Assigned { agent, assigned_at_ms }
        | Stage::Paused { agent, assigned_at_ms }
        | Stage::WrapUp {
            agent, assigned_at_ms, ..
        } => Some((agent, assigned_at_ms)),
        _ => None,
    }
}

impl Leg {
    /// Adds the time up to `at_ms` to the assignment's totals. `was` is the conversation during that time.
    fn settle(&mut self, was: &Conversation, at_ms: Millis, (attention, crowd_ms, offline_ms): (u64, u64, u64)) {
        let span_ms = at_ms.saturating_sub(self.at_ms);
        match was.stage {
            Stage::Assigned { .. } => {
                let absent_ms = offline_ms.saturating_sub(self.offline_then_ms).min(span_ms);
                self.talk_ms += span_ms - absent_ms;
                self.excluded_ms += absent_ms;
            }
            Stage::WrapUp { .. } => self.wrap_ms += span_ms,
            _ if was.can_wait() => self.excluded_ms += span_ms,
            _ => self.hold_ms += span_ms,
        }
        if !matches!(was.stage, Stage::Paused { .. }) {
            self.attention += attention.saturating_sub(self.attention_then);
            self.crowd_ms += crowd_ms.saturating_sub(self.crowd_then_ms);
        }
        self.continue_leg(at_ms, (attention, crowd_ms, offline_ms));
    }

    fn continue_leg(&mut self, at_ms: Millis, (attention, crowd_ms, offline_ms): (u64, u64, u64)) {
        self.at_ms = at_ms;
        self.attention_then = attention;
        self.crowd_then_ms = crowd_ms;
        self.offline_then_ms = offline_ms;
    }

    pub(crate) fn all_ms(&self) -> u64 {
        self.talk_ms + self.hold_ms + self.wrap_ms
    }
}

impl ReportFold<'_> {
    /// Starts, continues or ends the measurement of an agent's assignment (a leg), depending on how the conversation
    /// changed. Returns the leg that closing the conversation completed, if any.
    pub(super) fn leg(
        &mut self,
        before: Option<&Conversation>,
        after: Option<&mut Conversation>,
    ) -> Option<HandledLeg> {
        let (was, is) = (owner(before), owner(after.as_deref()));
        let (mut leg, mut handled, mut excluded_ms, mut result) = (None, None, 0, None);
        if let (Some(row), Some((agent, _))) = (before, was) {
            let mut so_far = row.leg.as_deref().cloned().unwrap_or_default();
            so_far.settle(row, self.at_ms, self.clocks(agent));
            if was == is {
                leg = Some(so_far);
            } else {
                let end = self.end_of(row, is.map(|(agent, _)| agent));
                let is_bot = after.as_deref().is_some_and(|after| self.is_bot(after, agent));
                result = Some((
                    Credit {
                        agent: Some(agent),
                        ..row.credit()
                    },
                    self.end_leg(row, (agent, is_bot), &so_far, end),
                ));
                excluded_ms = so_far.excluded_ms;
                handled = (end == LegEnd::Handled).then_some(HandledLeg {
                    agent,
                    queue: row.queue,
                    ended_at_ms: self.at_ms,
                    handle_ms: so_far.all_ms(),
                });
            }
        }
        let after = after?;
        if let Some((credit, handling)) = result {
            after.record_result(self.at_ms, credit, handling);
        }
        if excluded_ms > 0 {
            after.service.served_ms = after.service.served_ms.saturating_sub(excluded_ms);
        }
        if let (None, Some((agent, _))) = (&leg, is) {
            let mut new = Leg::default();
            new.continue_leg(self.at_ms, self.clocks(agent));
            leg = Some(new);
        }
        after.leg = leg.map(Box::new);
        handled
    }

    /// Returns the agent who applied a macro to the conversation in this command.
    pub(super) fn macro_user(&self, id: ConversationId) -> Option<AgentId> {
        self.events.iter().find_map(|event| {
            if let Event::Entry(entry) = event
                && entry.conversation == id
                && let EntryKind::Automation(run) = &entry.kind
                && let Some(Principal::Agent(agent)) = run.by
            {
                return Some(agent);
            }
            None
        })
    }

    fn end_of(&self, row: &Conversation, next: Option<AgentId>) -> LegEnd {
        let about = |id: &ConversationId| *id == row.id;
        for event in self.events.iter().rev() {
            match event {
                Event::Handled { conversation, .. } if about(conversation) => return LegEnd::Handled,
                Event::Unassigned {
                    conversation, reason, ..
                } if about(conversation) => {
                    return match reason {
                        UnassignReason::Closed => LegEnd::Handled,
                        UnassignReason::Transferred if next.is_some_and(|next| takes_part(row, next)) => {
                            LegEnd::TransferredWarm
                        }
                        UnassignReason::Transferred => LegEnd::TransferredCold,
                        UnassignReason::Reassigned => LegEnd::Reassigned,
                        UnassignReason::Scheduled => LegEnd::Snoozed,
                        UnassignReason::NoReply
                        | UnassignReason::LeaseLost
                        | UnassignReason::SignedOut
                        | UnassignReason::Away
                        | UnassignReason::OutOfOffice
                        | UnassignReason::Deactivated
                        | UnassignReason::OwnerFull => LegEnd::Requeued,
                    };
                }
                _ => {}
            }
        }
        LegEnd::Handled
    }

    /// Returns whether an agent's handle time stays out of the queue's, because they are a bot. Version 1 includes it.
    pub(super) fn is_bot(&self, row: &Conversation, agent: AgentId) -> bool {
        let agent = self.agent(agent).or(self.agents.get(&agent).map(|row| &**row));
        row.responses().is_some() && agent.is_some_and(|agent| agent.settings.is_bot())
    }

    /// Counts a finished leg, and returns its result.
    fn end_leg(&mut self, row: &Conversation, (agent, is_bot): (AgentId, bool), leg: &Leg, end: LegEnd) -> ResultKind {
        let done = matches!(end, LegEnd::Handled | LegEnd::TransferredCold | LegEnd::TransferredWarm);
        let handling = |metrics: &mut Metrics| {
            let work = &mut metrics.work;
            work.talk_ms += leg.talk_ms;
            work.hold_ms += leg.hold_ms;
            work.wrap_ms += leg.wrap_ms;
            work.attention += leg.attention;
            work.handled += u64::from(done);
            if done {
                metrics.handle_times.record(leg.all_ms());
            }
        };
        let channel = row.reported_channel().clone();
        match is_bot {
            true => self.book(quarter_hour_of(self.at_ms), Subject::Agent { agent, channel }, handling),
            false => self.book_work(row, Some(agent), handling),
        }
        self.book_work(row, Some(agent), |metrics| {
            let work = &mut metrics.work;
            work.transferred_cold += u64::from(end == LegEnd::TransferredCold);
            work.transferred_warm += u64::from(end == LegEnd::TransferredWarm);
            work.requeued += u64::from(end == LegEnd::Requeued);
            work.reassigned += u64::from(end == LegEnd::Reassigned);
        });
        // An email can stay open for days, which would distort the wait estimates for chats in the same queue.
        if !row.can_wait() {
            // The leg used the agent's capacity for this long, however it ended.
            self.learn_slot(row, leg);
            if done {
                self.learn_from(agent, leg);
            }
        }
        ResultKind::Handling {
            talk_ms: leg.talk_ms,
            hold_ms: leg.hold_ms,
            wrap_ms: leg.wrap_ms,
            is_handled: done,
            is_bot,
        }
    }
}

fn takes_part(row: &Conversation, agent: AgentId) -> bool {
    let beside = row.extras.iter().flat_map(|extras| &extras.participants);
    beside.into_iter().any(|(who, _)| *who == agent)
}
