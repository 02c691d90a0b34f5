//! The simulator's record of an open conversation, and the actions planned for its customer and agent.

use super::outcome::{End, Outcome};
use super::workload::{Arrival, Patience, StepAction};
use crate::ids::{AgentId, ConversationId, Epoch, Millis, QueueId};

/// An action that a simulated customer or agent will take at a known time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PlannedAction {
    /// The customer runs out of patience and leaves.
    Leaves,
    /// The conversation's scripted step at index `step` is due. `begun` is a copy of the conversation's generation
    /// counter. If that counter has since changed, this action is stale and is ignored.
    NextStep { step: usize, begun: u32 },
    /// The agent sends a greeting. Reports count a conversation as answered only after an agent's message.
    Greets { agent: AgentId, epoch: Epoch },
    /// The agent finishes handling the conversation and closes it. This is ignored if the conversation has been
    /// reassigned in the meantime.
    EndsService { agent: AgentId, epoch: Epoch },
    /// The agent accepts or declines an offer. `number` identifies which of the conversation's offers it is, counting
    /// from 0.
    Replies { agent: AgentId, epoch: Epoch, number: u32 },
    /// The agent finishes their after-contact work (wrap-up) for the conversation.
    FinishesWrapUp { agent: AgentId, epoch: Epoch },
}

/// The simulator's record of an open conversation.
#[derive(Clone, Debug)]
pub(super) struct Visit {
    pub arrival: Arrival,
    pub arrived_at_ms: Millis,
    /// The value of the simulator's step counter when the conversation arrived. It is used to detect offers made
    /// immediately on arrival.
    pub arrival_step: u64,
    pub waits: bool,
    pub queue: Option<QueueId>,
    pub offered_at_ms: Option<Millis>,
    pub offers: u32,
    pub answered_at_ms: Option<Millis>,
    pub offered_at_once: bool,
    pub waited_ms: u64,
    pub agent: Option<(AgentId, Epoch)>,
    /// The start of the agent's handling time that has not yet been added to `served_ms`, or `None` if no agent is
    /// assigned.
    pub serving_since_ms: Option<Millis>,
    pub served_ms: u64,
    /// The index of the next scripted step.
    pub step: usize,
    /// The elapsed part of the delay before the next scripted step, in milliseconds. This lets the delay continue where
    /// it left off after the conversation is reassigned.
    pub step_over_ms: u64,
    /// A generation counter for detecting stale scheduled steps. It increases whenever the delay before a scripted step
    /// starts, ends or is interrupted.
    pub begun: u32,
    /// Whether the conversation's outcome has been reported. This prevents a second report when a reopened conversation
    /// closes again.
    pub is_reported: bool,
}

impl Visit {
    pub(super) fn new(arrival: Arrival, arrived_at_ms: Millis, arrival_step: u64) -> Self {
        Self {
            arrival,
            arrived_at_ms,
            arrival_step,
            waits: false,
            queue: None,
            offered_at_ms: None,
            offers: 0,
            answered_at_ms: None,
            offered_at_once: false,
            waited_ms: 0,
            agent: None,
            serving_since_ms: None,
            served_ms: 0,
            step: 0,
            step_over_ms: 0,
            begun: 0,
            is_reported: false,
        }
    }

    pub(super) fn id(&self) -> ConversationId {
        self.arrival.conversation
    }

    /// Marks the conversation as waiting. On the first call, returns the customer's patience in milliseconds if it is
    /// finite.
    pub(super) fn begins_to_wait(&mut self) -> Option<u64> {
        match (std::mem::replace(&mut self.waits, true), self.arrival.patience) {
            (false, Patience::Closes(ms) | Patience::Disconnects(ms)) => Some(ms),
            _ => None,
        }
    }

    /// Records an offer of the conversation, and returns the offer's zero-based index. `happened` is the number of the
    /// current simulation step.
    pub(super) fn offered(&mut self, at_ms: Millis, happened: u64) -> u32 {
        if self.offers == 0 {
            self.offered_at_ms = Some(at_ms);
            self.offered_at_once = self.arrival_step == happened;
        }
        self.offers += 1;
        self.offers - 1
    }

    /// Records an assignment, and returns the remaining service time in milliseconds.
    pub(super) fn assigned(&mut self, at_ms: Millis, agent: AgentId, epoch: Epoch) -> u64 {
        self.agent = Some((agent, epoch));
        self.serving_since_ms = Some(at_ms);
        self.arrival.service.ms(agent).saturating_sub(self.served_ms)
    }

    /// Records that the simulated conversation's agent was unassigned. Adds the time that they spent to its total
    /// handling time, and cancels its pending scripted step. Does nothing if no agent is assigned.
    pub(super) fn unassigned(&mut self, at_ms: Millis) {
        if let Some(since_ms) = self.serving_since_ms.take() {
            let lasted_ms = at_ms.saturating_sub(since_ms);
            self.served_ms += lasted_ms;
            self.step_over_ms += lasted_ms;
            self.begun += 1;
        }
    }

    /// Starts or resumes the delay before the next scripted step. Returns the remaining delay in milliseconds and the
    /// action to plan, or `None` if no steps remain.
    pub(super) fn next_step(&mut self) -> Option<(u64, PlannedAction)> {
        let step = self.arrival.story.get(self.step)?;
        self.begun += 1;
        let planned = PlannedAction::NextStep {
            step: self.step,
            begun: self.begun,
        };
        Some((step.after_ms.saturating_sub(self.step_over_ms), planned))
    }

    /// Advances past the scripted step that is due and returns its action, or `None` if no steps remain.
    pub(super) fn takes_step(&mut self, at_ms: Millis) -> Option<StepAction> {
        let step = self.arrival.story.get(self.step)?;
        self.step += 1;
        self.step_over_ms = 0;
        self.begun += 1;
        if let Some(since_ms) = &mut self.serving_since_ms {
            self.served_ms += at_ms.saturating_sub(*since_ms);
            *since_ms = at_ms;
        }
        Some(step.what.clone())
    }

    pub(super) fn outcome(mut self, at_ms: Millis, end: End) -> Outcome {
        self.unassigned(at_ms);
        let known = match self.arrival.patience {
            Patience::AtLeast(ms) => self.waited_ms <= ms,
            _ => true,
        };
        Outcome {
            conversation: self.id(),
            arrived_at_ms: self.arrived_at_ms,
            queue: self.queue,
            offered_at_ms: self.offered_at_ms,
            offers: self.offers,
            answered_at_ms: self.answered_at_ms,
            offered_at_once: self.offered_at_once,
            agent: self.agent.map(|(agent, _)| agent),
            waited_ms: self.waited_ms,
            served_ms: self.served_ms,
            ended_at_ms: at_ms,
            end,
            beyond_known_patience: !known,
        }
    }
}
