//! The results of a simulation.

use std::collections::BTreeMap;

use crate::event::{CloseOutcome, Event};
use crate::ids::{AgentId, ConversationId, Millis, QueueId};
use crate::state::Tenant;

/// An observer that receives results while a simulation runs.
pub trait Sink {
    /// Receives a conversation's outcome when it closes, is rejected on arrival, or is still open at the end of the
    /// simulation.
    fn ended(&mut self, outcome: &Outcome);

    /// Receives the tenant's state for an interval during which it did not change. Use this to compute time-weighted
    /// averages.
    fn stood(&mut self, _from_ms: Millis, _until_ms: Millis, _tenant: &Tenant) {}

    /// Receives each event that the simulated state machine emits, along with the virtual time of the event.
    fn event(&mut self, _at_ms: Millis, _event: &Event) {}

    /// Returns whether to abort the run with [`super::SimulationError::GivenUp`]. It is called before each step.
    fn gives_up(&self) -> bool {
        false
    }
}

/// The result of one simulated conversation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The ID that the conversation had in the workload.
    pub conversation: ConversationId,
    /// The virtual time at which the customer arrived.
    pub arrived_at_ms: Millis,
    /// The queue that the conversation was in when it was first assigned to an agent. If it was never assigned, this is
    /// the queue that it was in when it closed.
    pub queue: Option<QueueId>,
    /// The virtual time in milliseconds of the first offer or auto-accepted assignment, or `None` if there was neither.
    pub offered_at_ms: Option<Millis>,
    /// The number of times that the conversation was offered to an agent. If its first assignment was accepted
    /// automatically, that counts as one offer.
    pub offers: u32,
    /// The virtual time in milliseconds of the first assignment, or `None` if no agent was assigned.
    pub answered_at_ms: Option<Millis>,
    /// Whether the conversation was offered immediately on arrival, because an agent was free.
    pub offered_at_once: bool,
    /// The last agent to be assigned, or `None` if no agent was.
    pub agent: Option<AgentId>,
    /// How long the customer waited for the first agent, in milliseconds. If no agent was assigned, the wait ends when
    /// the conversation was abandoned or closed.
    pub waited_ms: u64,
    /// The total time that the conversation was assigned to agents, in milliseconds, excluding wrap-up.
    pub served_ms: u64,
    /// The virtual time in milliseconds at which the conversation ended. For a conversation that was still open, this
    /// is the end of the simulation.
    pub ended_at_ms: Millis,
    /// Whether the conversation was closed, rejected or left open.
    pub end: End,
    /// Whether the simulated customer waited longer than the real customer on whom they are modeled. If so, this
    /// outcome is uncertain, because the real customer might have given up. See [`super::Patience::AtLeast`].
    pub beyond_known_patience: bool,
}

/// The way in which a simulated conversation ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// The conversation closed with this outcome.
    Closed(CloseOutcome),
    /// The conversation was rejected on arrival, with this error code.
    Refused(&'static str),
    /// The conversation was still open when the simulation ended.
    LeftOver,
}

/// The totals of arrivals, commands, offers and rejections in one simulation run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// The number of conversations that arrived, including rejected ones.
    pub arrivals: u64,
    /// The number of commands applied, including rejected ones.
    pub commands: u64,
    /// The number of offers that the queue manager proposed. These are included in `commands`.
    pub offers: u64,
    /// The number of routing decisions that the state machine rejected, by error code. This should be empty, because
    /// nothing in a simulation can race with a decision.
    pub refused_decisions: BTreeMap<&'static str, u64>,
    /// The number of customer, agent and workload commands that the state rejected, by error code.
    pub rejected_actions: BTreeMap<&'static str, u64>,
}
