//! The results of a staffing calculation.

use routing::simulation::SimulationError;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::control::Canceled;

/// The reason that a staffing calculation failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StaffingError {
    /// The demand, an option or the schedule is invalid or too large.
    #[error("{0}")]
    Invalid(String),
    /// The router rejected the policy or an agent.
    #[error(transparent)]
    Simulation(#[from] SimulationError),
    /// The calculation was canceled.
    #[error(transparent)]
    Canceled(#[from] Canceled),
}

/// A fraction from 0 to 1 with its 95% interval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct RateEstimate {
    /// The expected value.
    pub mean: f64,
    /// The lower end of the interval.
    pub low: f64,
    /// The upper end of the interval.
    pub high: f64,
}

impl RateEstimate {
    pub(super) fn new(mean: f64, low: f64, high: f64) -> Self {
        Self {
            mean: fraction(mean),
            low: fraction(low),
            high: fraction(high),
        }
    }

    /// Returns whether `value` lies in the interval.
    pub fn contains(&self, value: f64) -> bool {
        (self.low..=self.high).contains(&value)
    }
}

impl std::fmt::Display for RateEstimate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let [mean, low, high] = [self.mean, self.low, self.high].map(|rate| 100.0 * rate);
        write!(f, "{mean:.1}% ({low:.1}% to {high:.1}%)")
    }
}

/// Limits a fraction to its range and to four decimal places, which keeps stored plans small.
pub(super) fn fraction(value: f64) -> f64 {
    (value.clamp(0.0, 1.0) * 1e4).round() / 1e4
}

/// The service that customers are predicted to get.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct PredictedService {
    /// The fraction of all conversations that are answered within the threshold. Abandoned ones count as misses.
    pub service_level: RateEstimate,
    /// The fraction of conversations that are abandoned or turned away.
    pub abandonment: RateEstimate,
}

/// The agents required in each interval. Its estimates have confidence intervals for the simulation's sampling error.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct StaffingPlan {
    /// The start of the first interval, in Unix milliseconds.
    pub start_ms: u64,
    /// The length of an interval.
    pub interval_minutes: u32,
    /// The totals of each interval.
    pub intervals: Vec<StaffingInterval>,
    /// The requirement of each skill group.
    pub groups: Vec<SkillGroupStaffing>,
    /// The results of each queue and channel, in the order of the demand.
    pub queues: Vec<QueueStaffing>,
    /// The service over the whole period, if there is any volume. Overloaded queues count with a service level of 0.
    pub service: Option<PredictedService>,
    /// The assumptions and problems that a planner should know about.
    pub warnings: Vec<StaffingWarning>,
    /// The number of conversations that the router handled in the simulations.
    pub simulated_conversations: u64,
}

/// The requirement of all skill groups in one interval.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct StaffingInterval {
    /// The expected number of arrivals.
    pub volume: f64,
    /// The number of agents who must be taking conversations.
    pub required: u32,
    /// The number of agents to schedule, which allows for shrinkage.
    pub with_shrinkage: u32,
    /// The requirement according to Erlang C, with separate agents for each queue and channel.
    pub erlang_c: u32,
    /// The same according to Erlang A, in which customers abandon.
    pub erlang_a: u32,
    /// The predicted service, or `null` if there is no work or the interval is overloaded.
    pub service: Option<PredictedService>,
    /// The fraction of agent capacity in use.
    pub occupancy: f64,
    /// Whether absences leave a queue without agents, or make it grow without bound.
    pub overloaded: bool,
}

/// The requirement of a skill group: the agents who can take the same conversations. No agent is in two groups.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SkillGroupStaffing {
    /// A unique name, made of the group's queues and, where needed, its skills and channels.
    pub name: String,
    /// The names of the members.
    pub agents: Vec<String>,
    /// The names of the other groups whose work the members can also do in full.
    pub covers: Vec<String>,
    /// The number of agents who must be taking conversations, per interval. It can exceed the number of members.
    pub required: Vec<u32>,
    /// The number of agents to schedule, per interval.
    pub with_shrinkage: Vec<u32>,
}

/// The results of one queue and channel.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct QueueStaffing {
    /// The queue's name.
    pub queue: String,
    /// The channel.
    pub channel: String,
    /// The service level threshold that was applied, in seconds.
    pub threshold_s: f64,
    /// The service over the whole period, if there is any volume.
    pub service: Option<PredictedService>,
    /// The expected service level per interval, or `null` if there is no work or the queue is overloaded.
    pub service_level: Vec<Option<f64>>,
    /// The requirement per interval according to Erlang C, if the queue and channel had their own agents.
    pub erlang_c: Vec<u32>,
    /// The same according to Erlang A.
    pub erlang_a: Vec<u32>,
    /// The planned backlog at the end of each interval. It is empty for chats and calls.
    pub backlog: Vec<u32>,
}

/// An assumption or problem that affects one queue and channel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct StaffingWarning {
    /// The kind of warning.
    pub kind: StaffingWarningKind,
    /// The queue's name.
    pub queue: String,
    /// The channel.
    pub channel: String,
}

/// The kind of a staffing warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum StaffingWarningKind {
    /// No agent has the queue, channel and skills for some conversations. They are left out.
    NoAgents,
    /// Some conversations are expected while the queue is closed, and cannot wait. They are left out.
    Closed,
    /// Routing rules with different skills or priorities lead to the queue. They are assumed to have equal shares.
    AssumedMix,
    /// More agents do not achieve the goals, for example because the target expires while the queue is closed.
    GoalMissed,
}

impl std::fmt::Display for StaffingWarning {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let text = match self.kind {
            StaffingWarningKind::NoAgents => {
                "conversations that no agent can take are left out; check skills and channels"
            }
            StaffingWarningKind::Closed => "conversations outside business hours are left out",
            StaffingWarningKind::AssumedMix => "its routing rules are assumed to have equal shares; set `mix` if not",
            StaffingWarningKind::GoalMissed => {
                "more agents do not achieve the goals; check the policy and the threshold"
            }
        };
        write!(f, "queue `{}`, channel `{}`: {text}", self.queue, self.channel)
    }
}

/// The service that a schedule is predicted to give. Its estimates have prediction intervals: the range in which the
/// result of the actual period is expected to lie.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ScheduleEvaluation {
    /// The service over the whole period, if there is any volume.
    pub service: Option<PredictedService>,
    /// The service of the conversations that arrive in each interval.
    pub intervals: Vec<Option<PredictedService>>,
    /// The service of each queue and channel, in the order of the demand.
    pub queues: Vec<QueueEvaluation>,
    /// The assumptions and problems that a planner should know about.
    pub warnings: Vec<StaffingWarning>,
    /// The number of times that the period was simulated.
    pub replications: u32,
}

/// The service that a schedule is predicted to give to one queue and channel.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct QueueEvaluation {
    /// The queue's name.
    pub queue: String,
    /// The channel.
    pub channel: String,
    /// The service over the whole period, if there is any volume.
    pub service: Option<PredictedService>,
}
